//! Holds values whose drop blocks, and drops them outside of the runtime's threads.

use std::sync::Arc;

use kafka::error::{Error, ErrorKind};
use tokio::runtime::Handle;

use crate::leader::clusters::ClusterAccess;

/// A client of a cluster. Dropping it blocks, because it closes its connections to the brokers.
pub(crate) struct OffRuntime<T: Send + 'static> {
    access: Arc<dyn ClusterAccess>,
    value: Option<T>,
}

impl<T: Send + 'static> OffRuntime<T> {
    /// An empty holder for clients of `access`.
    pub fn new(access: Arc<dyn ClusterAccess>) -> Self {
        Self { access, value: None }
    }

    pub fn take(&mut self) -> Option<T> {
        self.value.take()
    }

    pub fn put(&mut self, value: T) {
        self.value = Some(value);
    }

    /// Like `put`, but drops the client if the cluster has refused its login: the next one uses replaced secrets.
    pub fn put_after<R>(&mut self, value: T, result: &Result<R, Error>) {
        self.put(value);
        if result.as_ref().is_err_and(|error| error.kind == ErrorKind::Authentication) {
            self.clear();
        }
    }

    /// Drops the client in the background.
    pub fn clear(&mut self) {
        if let (Some(value), Ok(runtime)) = (self.value.take(), Handle::try_current()) {
            runtime.spawn(self.access.run(Box::new(move || drop(value))));
        }
    }
}

impl<T: Send + 'static> Drop for OffRuntime<T> {
    fn drop(&mut self) {
        self.clear();
    }
}
