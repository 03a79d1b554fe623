//! Threads that also work in simulated time, where only one of them runs at a time. They never know what they run.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle, ScopedJoinHandle};
use std::time::Duration;

use crate::{simulated, wait};

const JOIN_INTERVAL: Duration = Duration::from_millis(10);

/// The threads of an application, which run until they are stopped. A drop tells them to stop, and does not wait for them: their broker can be gone.
#[derive(Debug)]
pub struct Threads<T> {
    is_over: Arc<AtomicBool>,
    running: Vec<(JoinHandle<T>, End)>,
}

impl<T: Send + 'static> Threads<T> {
    /// Runs a function. Its argument tells whether to go on.
    pub fn spawn(&mut self, work: impl FnOnce(&dyn Fn() -> bool) -> T + Send + 'static) {
        let is_over = self.is_over.clone();
        let (work, end) = admitted(move || work(&|| !is_over.load(Ordering::Relaxed)));
        self.running.push((thread::spawn(work), end));
    }

    pub fn has_any_ended(&self) -> bool {
        self.running.iter().any(|(_, end)| end.is_reached())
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
        let join = |(thread, end): (JoinHandle<T>, End)| {
            end.let_simulated_time_pass();
            thread.join()
        };
        self.running.drain(..).map(join).collect()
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

/// Like `std::thread::scope`.
pub fn scope<'env, T>(work: impl for<'scope> FnOnce(&mut Scope<'scope, 'env>) -> T) -> T {
    thread::scope(|threads| work(&mut Scope { threads, ends: Vec::new() }))
}

pub struct Scope<'scope, 'env> {
    threads: &'scope thread::Scope<'scope, 'env>,
    ends: Vec<End>,
}

pub struct ScopedThread<'scope, T>(ScopedJoinHandle<'scope, T>, End);

impl<'scope> Scope<'scope, '_> {
    pub fn spawn<T: Send + 'scope>(&mut self, work: impl FnOnce() -> T + Send + 'scope) -> ScopedThread<'scope, T> {
        let (work, end) = admitted(work);
        self.ends.push(end.clone());
        ScopedThread(self.threads.spawn(work), end)
    }
}

impl Drop for Scope<'_, '_> {
    fn drop(&mut self) {
        self.ends.iter().for_each(End::let_simulated_time_pass);
    }
}

impl<T> ScopedThread<'_, T> {
    pub fn is_finished(&self) -> bool {
        self.1.is_reached()
    }

    pub fn join(self) -> thread::Result<T> {
        self.1.let_simulated_time_pass();
        self.0.join()
    }
}

/// The end of a thread's work. Unlike that of the thread itself, it comes at the same simulated time in each run.
#[derive(Clone, Debug, Default)]
struct End(Arc<AtomicBool>);

impl End {
    fn is_reached(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// A join alone would stop the simulated clock.
    fn let_simulated_time_pass(&self) {
        while simulated::current().is_some() && !self.is_reached() {
            wait::pass(JOIN_INTERVAL);
        }
    }
}

/// Prepares the work of a new thread.
fn admitted<T>(work: impl FnOnce() -> T + Send) -> (impl FnOnce() -> T + Send, End) {
    let admission = simulated::current().map(|simulation| simulation.admit_thread());
    let end = End::default();
    let is_reached = end.0.clone();
    let run = move || {
        let mut work = Some(work);
        let mut result = None;
        let mut run_once = || {
            result = work.take().map(|work| catch_unwind(AssertUnwindSafe(work)));
            is_reached.store(true, Ordering::Relaxed);
        };
        match admission {
            Some(admission) => admission(&mut run_once),
            None => run_once(),
        }
        result.expect("the work has run").unwrap_or_else(|panic| resume_unwind(panic))
    };
    (run, end)
}
