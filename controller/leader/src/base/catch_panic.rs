//! Turns the panic of a future into an error.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;

use kafka_core::error::{Error, ErrorKind};

/// The message of a panic can contain any value, so only the log gets it.
pub async fn catch_panic<T>(future: impl Future<Output = T>) -> Result<T, Error> {
    let mut future = pin!(future);
    poll_fn(|context| match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context))) {
        Ok(poll) => poll.map(Ok),
        Err(_) => Poll::Ready(Err(Error::new(ErrorKind::Other, "the task panicked"))),
    })
    .await
}
