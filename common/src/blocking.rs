//! Runs calls that block on a disk or a broker outside of the runtime's threads.

use std::pin::Pin;

use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

/// A blocking call.
pub type Call = Box<dyn FnOnce() + Send>;

/// The future that `Blocking::run` returns.
pub type Made = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A resource whose calls block.
pub trait Blocking: Send + Sync {
    /// Runs a call on a thread that may block. The call completes even if its future is dropped.
    fn run(&self, call: Call) -> Made {
        let made = spawn_blocking(call);
        Box::pin(async move {
            // A panic is detected by the missing result.
            let _ = made.await;
        })
    }
}

/// The call panicked.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the call panicked")]
pub struct Panicked;

/// Runs a blocking call and returns its result.
///
/// # Errors
/// If the call panicked.
pub async fn call<T: Send + 'static>(
    outside: &(impl Blocking + ?Sized),
    call: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Panicked> {
    let (sender, receiver) = oneshot::channel();
    let made = outside.run(Box::new(move || {
        // The caller may have stopped waiting.
        let _ = sender.send(call());
    }));
    made.await;
    receiver.await.map_err(|_| Panicked)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Outside;

    impl Blocking for Outside {}

    #[tokio::test]
    async fn a_call_returns_its_result_or_reports_a_panic() {
        assert_eq!(call(&Outside, || 7).await, Ok(7));
        assert_eq!(call(&Outside, || panic!("as the test wants")).await, Err::<(), _>(Panicked));
    }
}
