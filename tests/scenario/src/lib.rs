//! Runs a test of a whole fleet in simulated time. The same function also runs on real Kafka; see [`scenario`].
//!
//! The real controllers, workers and commands run in one process, with their default timers, on Tokio's paused clock. The helpers
//! of `replisome-tests` reach them through [`replisome_tests::simulated`], so a test never knows where it runs.
//!
//! ```text
//!  the test's threads ──> world ──┬─ commands ── each on a thread ──┐
//!          │                      ├─ members: controllers, workers ─┴─ network, disk
//!        turns                    └─ kafka: clusters in memory, their addresses, and the clients of applications
//!          │
//!  one runtime with a paused clock ──> libc: the time and the random numbers of all these threads
//! ```
//!
//! Only one thread runs at a time, and the clock moves only while all of them wait. Each run has a process of its own, with a fixed
//! start time and fixed random numbers. So a scenario does the same in each run, however busy the machine is.
//!
//! It simulates no latency worth the name, no TLS, no second broker and no compaction. A helper that needs one of
//! these says so and fails. `tests/sim` is the other simulation: it draws faults of disks, networks and clocks from seeds.

mod commands;
mod disk;
mod faults;
mod kafka;
mod libc;
mod members;
mod network;
mod runs;
mod turns;
mod world;

pub use faults::Fault;
pub use runs::{run, try_run};
pub use scenario_macros::scenario;
