//! Limits on wall-clock time in tests. A busy machine can exceed any of them, so [`check`] asserts the exact limit only
//! in a timed run. Other runs assert five times the limit, and allow at least five seconds.
//!
//! `make test-long` finds the tests with limits by their names, and runs them one at a time with `REPLISOME_TIMED=1`.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, thread};

/// The end of the name of each test with a limit.
const SUFFIX: &str = "_timed";

/// Outside a timed run, four tests and their brokers share two cores. A limit is then multiplied by this factor.
const BUSY_FACTOR: u32 = 5;
/// A stall of a broker or a disk does not scale with the limit, so a factor alone does not cover limits below a second.
/// This is still less than the request timeouts that a wrongly blocking call would wait for.
const BUSY_LIMIT_MIN: Duration = Duration::from_secs(5);

static IS_ENFORCED: AtomicBool = AtomicBool::new(false);

/// Makes this process a timed run. For programs that always have the machine to themselves.
pub fn enforce() {
    IS_ENFORCED.store(true, Ordering::Relaxed);
}

/// Whether the exact limits are asserted.
pub fn is_enforced() -> bool {
    IS_ENFORCED.load(Ordering::Relaxed) || env::var("REPLISOME_TIMED").is_ok_and(|value| value == "1")
}

/// Prints a measured time with its limit.
///
/// # Panics
/// If the time exceeds the limit for this kind of run, or if no timed run would find the calling test.
#[track_caller]
pub fn check(what: &str, measured: Duration, limit: Duration) {
    let thread = thread::current();
    match verdict(thread.name().unwrap_or_default(), what, measured, limit, is_enforced()) {
        // The test harness does not capture this handle, so the line also appears if the test passes.
        Ok(line) => drop(io::stderr().write_all(format!("{line}\n").as_bytes())),
        Err(failure) => panic!("{failure}"),
    }
}

fn verdict(test: &str, what: &str, measured: Duration, limit: Duration, is_enforced: bool) -> Result<String, String> {
    let line = format!("time: {what}: {} ms, limit {} ms", measured.as_millis(), limit.as_millis());
    if !is_enforced && !test.split("::").any(|part| part.ends_with(SUFFIX)) {
        return Err(format!("{line}: check it in the thread of a test whose name ends with {SUFFIX}"));
    }
    let busy_limit = BUSY_LIMIT_MIN.max(limit * BUSY_FACTOR);
    if measured <= limit {
        Ok(line)
    } else if is_enforced {
        Err(format!("{line}: exceeded"))
    } else if measured <= busy_limit {
        Ok(format!("{line} (exceeded; a busy machine may take {} ms)", busy_limit.as_millis()))
    } else {
        Err(format!("{line}: exceeded even the {} ms that a busy machine may take", busy_limit.as_millis()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(test: &str, millis: u64, is_enforced: bool) -> Result<String, String> {
        verdict(test, "stop", Duration::from_millis(millis), Duration::from_millis(500), is_enforced)
    }

    #[test]
    fn only_a_timed_run_asserts_the_exact_limit() {
        assert_eq!(of("a_timed", 500, true).unwrap(), "time: stop: 500 ms, limit 500 ms");
        assert_eq!(of("a_timed", 501, true).unwrap_err(), "time: stop: 501 ms, limit 500 ms: exceeded");
        assert!(of("a::b_timed::records", 501, false).unwrap().contains("501 ms, limit 500 ms (exceeded"));
    }

    #[test]
    fn other_runs_assert_five_times_the_limit_and_allow_five_seconds() {
        for (limit_ms, allowed_ms) in [(300, 5_000), (2_000, 10_000)] {
            let limit = Duration::from_millis(limit_ms);
            let passes = |millis| verdict("a_timed", "stop", Duration::from_millis(millis), limit, false).is_ok();
            assert!(passes(allowed_ms), "{limit:?}");
            assert!(!passes(allowed_ms + 1), "{limit:?}");
        }
    }

    #[test]
    fn a_limit_that_no_run_would_assert_is_refused() {
        assert!(of("a::b", 1, false).unwrap_err().contains("ends with _timed"));
    }
}
