//! Drops a value outside of the runtime's threads. Dropping a Kafka client can block, because it closes connections.

use std::ops::Deref;
use std::sync::Arc;

use common::blocking::Blocking;
use tokio::runtime::Handle;

pub(crate) struct OffRuntime<T: Send + 'static> {
    blocking: Arc<dyn Blocking>,
    /// `None` only during the drop.
    value: Option<T>,
}

impl<T: Send + 'static> OffRuntime<T> {
    pub fn new(blocking: Arc<dyn Blocking>, value: T) -> Self {
        Self { blocking, value: Some(value) }
    }
}

impl<T: Send + 'static> Deref for OffRuntime<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.as_ref().expect("it is not dropped yet")
    }
}

impl<T: Send + 'static> Drop for OffRuntime<T> {
    fn drop(&mut self) {
        if let (Some(value), Ok(runtime)) = (self.value.take(), Handle::try_current()) {
            runtime.spawn(self.blocking.run(Box::new(move || drop(value))));
        }
    }
}
