//! Lets blocking threads take part in a paused runtime. Either the runtime's thread runs, or one of these.
//!
//! Each thread has a task that stands for it. When that task is polled, it hands the turn to the thread, and blocks the runtime until
//! the thread waits again. So the order of all work is that of the runtime's queue, and the clock never moves while a thread works.
//!
//! ```text
//!   Runtime ── its task is woken ──> Thread ── its work returns ──> Ended
//!      ^                               │
//!      └────── its future is pending ──┘
//! ```

use std::cell::OnceCell;
use std::pin::pin;
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use replisome_tests::simulated::Admission;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::libc;

static RUNTIME: OnceLock<Handle> = OnceLock::new();

thread_local! {
    static OWN: OnceCell<Arc<Turn>> = const { OnceCell::new() };
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Holder {
    #[default]
    Runtime,
    Thread,
    Ended,
}

#[derive(Default)]
struct Turn {
    holder: Mutex<Holder>,
    changed: Condvar,
    woken: Notify,
}

/// Creates the runtime of this process, which this thread must then run.
pub fn start_runtime() -> Runtime {
    libc::simulate_this_thread();
    let start = std::time::Instant::now();
    // The paused clock moves only while the runtime is parked.
    let publish_time = move || libc::set_elapsed(Instant::now().into_std() - start);
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).on_thread_unpark(publish_time).build();
    let runtime = runtime.expect("start a runtime");
    RUNTIME.set(runtime.handle().clone()).expect("a process runs only one scenario");
    runtime
}

/// Puts a new thread into the runtime's queue.
pub fn admit_thread() -> Admission {
    let runtime = RUNTIME.get().expect("a scenario runs");
    let turn = Arc::new(Turn::default());
    runtime.spawn(turn.clone().stand_for_thread());
    Box::new(move |work| {
        turn.wait_while(Holder::Runtime);
        libc::simulate_this_thread();
        let _entered = runtime.enter();
        OWN.with(|own| own.get_or_init(|| turn.clone()).clone());
        let _end = EndOfWork(turn);
        work();
    })
}

/// Polls a future in the turns of this thread.
pub fn block_on<F: Future>(future: F) -> F::Output {
    let turn = OWN.with(|own| own.get().cloned());
    let turn = turn.expect("this thread takes no turns: start it with replisome_tests::threads");
    let waker = Waker::from(turn.clone());
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        turn.pass_to(Holder::Runtime);
        turn.wait_while(Holder::Runtime);
    }
}

pub fn sleep(time: Duration) {
    block_on(async { tokio::time::sleep(time).await });
}

impl Turn {
    async fn stand_for_thread(self: Arc<Self>) {
        loop {
            self.pass_to(Holder::Thread);
            if self.wait_while(Holder::Thread) == Holder::Ended {
                return;
            }
            self.woken.notified().await;
        }
    }

    fn pass_to(&self, holder: Holder) {
        *self.holder.lock().expect("no panic with the lock") = holder;
        self.changed.notify_one();
    }

    /// Returns the next holder.
    fn wait_while(&self, holder: Holder) -> Holder {
        let current = self.holder.lock().expect("no panic with the lock");
        *self.changed.wait_while(current, |current| *current == holder).expect("no panic with the lock")
    }
}

impl Wake for Turn {
    fn wake(self: Arc<Self>) {
        self.woken.notify_one();
    }
}

/// Returns the turn for good, also after a panic.
struct EndOfWork(Arc<Turn>);

impl Drop for EndOfWork {
    fn drop(&mut self) {
        self.0.pass_to(Holder::Ended);
    }
}
