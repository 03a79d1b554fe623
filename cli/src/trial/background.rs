//! A Kafka client in a thread of its own.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use kafka_core::error::Error;

use crate::output::failure::Failure;

/// A thread that waits for a lost cluster is left to itself after this time, so that Ctrl-C works at once.
const DROP_TIMEOUT: Duration = Duration::from_secs(1);

/// Dropping it stops the thread.
pub struct Background {
    must_stop: Arc<AtomicBool>,
    thread: RefCell<Option<JoinHandle<Result<(), Error>>>>,
}

impl Background {
    /// `work` gets a function that says whether it may go on.
    pub fn start(work: impl FnOnce(&dyn Fn() -> bool) -> Result<(), Error> + Send + 'static) -> Self {
        let must_stop = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&must_stop);
        let thread = thread::spawn(move || work(&|| !flag.load(Ordering::Relaxed)));
        Self { must_stop, thread: RefCell::new(Some(thread)) }
    }

    /// Returns the error of the thread if it has ended by itself.
    pub fn check(&self) -> Result<(), Failure> {
        let has_ended = self.thread.borrow().as_ref().is_some_and(JoinHandle::is_finished);
        if has_ended { self.stop() } else { Ok(()) }
    }

    /// Waits for the end of the thread, and returns its error.
    pub fn stop(&self) -> Result<(), Failure> {
        self.must_stop.store(true, Ordering::Relaxed);
        let ended = self.thread.take().map_or(Ok(Ok(())), JoinHandle::join);
        Ok(ended.map_err(|_| Failure::failed("the thread of a Kafka client panicked"))??)
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.must_stop.store(true, Ordering::Relaxed);
        let deadline = Instant::now() + DROP_TIMEOUT;
        while self.thread.borrow().as_ref().is_some_and(|thread| !thread.is_finished()) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(10));
        }
    }
}
