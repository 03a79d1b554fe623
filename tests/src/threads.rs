//! The threads of an application. They run until they are stopped or dropped, and never know what they run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

/// A drop tells the threads to stop, and does not wait for them: their broker can be gone.
pub struct Threads<T> {
    is_over: Arc<AtomicBool>,
    running: Vec<JoinHandle<T>>,
}

impl<T: Send + 'static> Threads<T> {
    /// Runs a function. Its argument tells whether to go on.
    pub fn spawn(&mut self, work: impl FnOnce(&dyn Fn() -> bool) -> T + Send + 'static) {
        let is_over = self.is_over.clone();
        self.running.push(thread::spawn(move || work(&|| !is_over.load(Ordering::Relaxed))));
    }

    pub fn has_any_ended(&self) -> bool {
        self.running.iter().any(JoinHandle::is_finished)
    }

    /// Tells the threads to stop, and returns their results.
    pub fn stop(self) -> Vec<T> {
        self.try_stop().expect("the application has failed")
    }

    /// Like [`Self::stop`], but returns the panic of a thread.
    pub fn try_stop(mut self) -> thread::Result<Vec<T>> {
        self.is_over.store(true, Ordering::Relaxed);
        self.try_join()
    }

    /// Waits until the threads end by themselves, and returns their results.
    pub fn join(mut self) -> Vec<T> {
        self.try_join().expect("the application has failed")
    }

    fn try_join(&mut self) -> thread::Result<Vec<T>> {
        self.running.drain(..).map(JoinHandle::join).collect()
    }
}

impl<T> Default for Threads<T> {
    fn default() -> Self {
        Self { is_over: Arc::default(), running: Vec::new() }
    }
}

impl<T> Drop for Threads<T> {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}
