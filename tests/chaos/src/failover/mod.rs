//! Failover scenarios: after each fault of the fleet, exactly the expected partitions move, and within a limit on time. Each
//! cluster has one broker, so that the machine is quiet enough for such limits.
//!
//! ```text
//! scenario ─> scene: brokers, fleet behind relays, a steady load, a watcher of both clusters
//!               ├─ step: act on victims ─> settled ─> caught up ─> silences, moves, duplicates
//!               └─ report: the results of each step over all rounds
//! ```

mod act;
mod report;
mod scenario;
mod scene;
mod step;
mod victims;

pub use scenario::Scenario;
pub use scene::run;
