//! Waits for conditions. The only place where tests may sleep; every wait has a deadline and a name.

use std::cell::RefCell;
use std::fmt::Display;
use std::time::{Duration, Instant};

use crate::simulated;

/// The shortest pause between two checks of a condition: short compared with the measured times.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(300);
/// A pause is this many times as long as the check before it. Many checks start a process or a client, and must leave the
/// cores to the processes under test.
const PAUSE_PER_CHECK: u32 = 4;
/// A longer observation would push the failure out of the end of a log.
const OBSERVATION_CHARS_MAX: usize = 8_000;

thread_local! {
    static LAST_OBSERVATION: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Calls `look` until it returns a value, and returns this value.
///
/// # Panics
/// If `deadline` has passed; the message contains `what`, and the last [observation](observe) of `look`.
#[track_caller]
pub fn until<T>(what: &str, deadline: Duration, mut look: impl FnMut() -> Option<T>) -> T {
    observe("none");
    match until_or_none(deadline, &mut look) {
        Some(value) => value,
        None => panic!("condition not met within {deadline:?}: {what}\nlast observation: {}", LAST_OBSERVATION.take()),
    }
}

/// Keeps what this thread has just read, for the message of a wait that fails. The helpers for commands, metrics and committed
/// offsets call it themselves.
pub fn observe(observation: impl Display) {
    LAST_OBSERVATION.set(observation.to_string().chars().take(OBSERVATION_CHARS_MAX).collect());
}

/// Waits for a fixed time, for measurements of a baseline or of the absence of an event.
pub fn pass(time: Duration) {
    std::thread::sleep(time);
}

/// Like [`until`], but for a boolean condition.
#[track_caller]
pub fn until_true(what: &str, deadline: Duration, mut look: impl FnMut() -> bool) {
    until(what, deadline, || look().then_some(()));
}

/// Like [`until`], but returns `None` after the deadline.
pub fn until_or_none<T>(deadline: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let started = Instant::now();
    loop {
        let checked = Instant::now();
        if let Some(value) = look() {
            return Some(value);
        }
        if started.elapsed() >= deadline {
            return None;
        }
        // A check takes no simulated time, so there the pause grows with the whole wait.
        let is_simulated = simulated::current().is_some();
        let pause = if is_simulated { started.elapsed() } else { checked.elapsed() * PAUSE_PER_CHECK };
        std::thread::sleep(pause.clamp(PAUSE_MIN, PAUSE_MAX));
    }
}
