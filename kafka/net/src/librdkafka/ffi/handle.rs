//! Ownership of an object of the C library.

use std::ptr::NonNull;
use std::sync::Arc;

use crate::librdkafka::context::Context;

/// The client of the `rdkafka` crate. It is destroyed with its last handle.
pub type SharedClient = Arc<rdkafka::client::Client<Context>>;

/// A queue, an event or a topic. Keeps its client alive, because the object must be destroyed before the client.
pub struct Handle<T> {
    pointer: NonNull<T>,
    destroy: unsafe extern "C" fn(*mut T),
    _client: SharedClient,
}

// SAFETY: librdkafka binds none of these objects to a thread.
unsafe impl<T> Send for Handle<T> {}

impl<T> Handle<T> {
    /// `None` for a null pointer.
    ///
    /// # Safety
    /// The caller owns the object, it belongs to `client`, and `destroy` is its destructor.
    pub unsafe fn new(client: &SharedClient, pointer: *mut T, destroy: unsafe extern "C" fn(*mut T)) -> Option<Self> {
        Some(Self { pointer: NonNull::new(pointer)?, destroy, _client: client.clone() })
    }

    pub fn as_ptr(&self) -> *mut T {
        self.pointer.as_ptr()
    }
}

impl<T> Drop for Handle<T> {
    fn drop(&mut self) {
        // SAFETY: see `new`.
        unsafe { (self.destroy)(self.as_ptr()) };
    }
}
