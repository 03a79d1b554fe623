//! The user interface of `replisome mirror` on real Kafka: its error messages, exit codes and HTTP endpoint. Other
//! tests check the copied records.
//!
//! Every error message names the problem, the value and the fix, and contains no secret. The process exits in bounded
//! time with the documented code. 1: the attempt failed; 2: wrong command line or file; 4: conflict with the existing
//! state.

mod clusters;
mod credentials;
mod files;
mod http;
mod partitions;

use std::time::{Duration, Instant};

use replisome_tests::kafka_cluster::shared;
use replisome_tests::mirror::Mirror;
use replisome_tests::process::Replisome;

const FAILED: i32 = 1;
const USAGE: i32 = 2;
const CONFLICT: i32 = 4;

/// A password for all tests that need one. It must never appear in any output.
const CANARY: &str = "canary-d41d8cd98f";

/// Longest time until the process exits with an error. It includes the timeout for a broker that does not answer.
const REFUSAL_DEADLINE: Duration = Duration::from_secs(40);
const COPY_DEADLINE: Duration = Duration::from_secs(60);

/// A mirror between the shared clusters.
fn mirror(group: &str, whitelist: &str) -> Mirror {
    let (source, target) = shared();
    Mirror::new(source.bootstrap(), target.bootstrap(), group, whitelist)
}

/// Asserts that the process exits with this code, that its error message contains all these texts, and that it prints
/// nothing to stdout, does not panic and shows no secret. Returns the time it took.
#[track_caller]
fn assert_refused(mut replisome: Replisome, code: i32, texts: &[&str]) -> Duration {
    let started = Instant::now();
    replisome.wait_for_code(code, REFUSAL_DEADLINE);
    let took = started.elapsed();
    let (stdout, stderr) = (replisome.stdout(), replisome.stderr());
    // Log lines may precede the error message, because stderr is not a terminal.
    let error: String =
        stderr.lines().skip_while(|line| !line.starts_with("error: ")).map(|line| format!("{line}\n")).collect();
    for text in texts {
        assert!(error.contains(text), "{text:?} is not in the error:\n{stderr}");
    }
    assert_no_panic_and_no_secret(&stdout, &stderr);
    assert_eq!(stdout, "", "results");
    eprintln!("{code} after {:.1} s: {stderr}", took.as_secs_f64());
    took
}

/// Asserts that the output contains no panic, no backtrace and no secret.
#[track_caller]
fn assert_no_panic_and_no_secret(stdout: &str, stderr: &str) {
    for text in ["panicked", "backtrace", "BACKTRACE", CANARY] {
        assert!(!stderr.contains(text) && !stdout.contains(text), "{text:?} is in:\n{stdout}\n{stderr}");
    }
}
