//! Values that follow from the table. Each is computed once between two commands, however many routes read it.
//!
//! They are no part of the table: they are not stored, a clone starts without them, and a comparison ignores them.

use std::any::Any;
use std::sync::{Arc, OnceLock};

/// A list whose links and values are each written once. It has a few entries for each pair of clusters.
#[derive(Debug, Default)]
pub(crate) struct Derived {
    first: OnceLock<Box<Entry>>,
    /// While a command changes the rows, no value is kept.
    is_suspended: bool,
}

#[derive(Debug)]
struct Entry {
    /// A `Keyed`.
    content: Box<dyn Any + Send + Sync>,
    next: OnceLock<Box<Entry>>,
}

type Keyed<K, T> = (K, OnceLock<Arc<T>>);

impl Derived {
    pub fn suspended() -> Self {
        Self { first: OnceLock::new(), is_suspended: true }
    }

    pub fn get<K, T>(&self, key: K, compute: impl FnOnce() -> T) -> Arc<T>
    where
        K: Eq + Clone + Send + Sync + 'static,
        T: Send + Sync + 'static,
    {
        if self.is_suspended {
            return Arc::new(compute());
        }
        let new = || {
            let content: Keyed<K, T> = (key.clone(), OnceLock::new());
            Box::new(Entry { content: Box::new(content), next: OnceLock::new() })
        };
        let mut link = &self.first;
        loop {
            let entry = link.get_or_init(new);
            match entry.content.downcast_ref::<Keyed<K, T>>() {
                Some((other, value)) if *other == key => return value.get_or_init(|| Arc::new(compute())).clone(),
                _ => link = &entry.next,
            }
        }
    }
}

/// Without recursion, however long the list is.
impl Drop for Derived {
    fn drop(&mut self) {
        let mut next = self.first.take();
        while let Some(mut entry) = next {
            next = entry.next.take();
        }
    }
}

impl Clone for Derived {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for Derived {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Derived {}
