//! Values that follow from the table. Each is computed once between two commands, however many routes read it.
//!
//! They are no part of the table: they are not stored, a clone starts without them, and a comparison ignores them.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Derived {
    by_type: Mutex<BTreeMap<TypeId, Box<dyn Any + Send>>>,
    /// While a command changes the rows, no value is kept.
    is_suspended: bool,
}

type Values<K, T> = BTreeMap<K, Arc<OnceLock<Arc<T>>>>;

impl Derived {
    pub fn suspended() -> Self {
        Self { is_suspended: true, ..Self::default() }
    }

    pub fn get<K, T>(&self, key: K, compute: impl FnOnce() -> T) -> Arc<T>
    where
        K: Ord + Send + 'static,
        T: Send + Sync + 'static,
    {
        if self.is_suspended {
            return Arc::new(compute());
        }
        let mut by_type = self.by_type.lock();
        let values = by_type.entry(TypeId::of::<(K, T)>()).or_insert_with(|| Box::new(Values::<K, T>::new()));
        let values: &mut Values<K, T> = values.downcast_mut().expect("the key names the type of the values");
        let value = values.entry(key).or_default().clone();
        // One value can need another one.
        drop(by_type);
        value.get_or_init(|| Arc::new(compute())).clone()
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
