//! Copies partitions. The supervisor uses only the trait `Engine`. `lanes` is the engine: each route has lanes (copy loops) and a
//! committer (claims and stored offsets). A lane copies records one by one, or in whole batches (`batches`). `ends` requests
//! the end offsets of partitions. `secrets` notices replaced passwords and certificates.
//!
//! ```text
//!   supervisor -> Engine::start / stop -> lane 1..n  <-> source, sink
//!        ^                             |  ^
//!        +----- Board (statuses) <-----+  +--- questions, answers --- committer <-> offsets, topics
//! ```

pub mod board;
pub(crate) mod lane_thread;
pub mod pools;
mod secrets;

use std::collections::BTreeSet;

use common::assignment::{Grant, Progress, Running, UncleanRelease};
use common::config::RouteConfig;
use common::ids::{Epoch, RouteName, RoutePartition};
use kafka::error::Error;
use tokio::time::Instant;

/// Copies partitions. Calls return immediately; `statuses` shows the results.
pub trait Engine: Send + Sync + 'static {
    /// Claims a partition, then copies it. The partition must not be running.
    ///
    /// # Errors
    /// If the route's clients cannot be created from its properties.
    fn start(&self, route: &RouteConfig, grant: Grant) -> Result<(), Error>;

    /// Releases a partition, by the deadline at the latest. The partition is released when `statuses` no longer
    /// contains it. This process can then neither write it nor store its offset.
    fn stop(&self, partition: &RoutePartition, by: Instant);

    /// All partitions that this process may still write.
    fn statuses(&self) -> Vec<Status>;

    /// The latest unclean releases. When `statuses` omits a partition, its unclean release is already listed here.
    fn unclean(&self) -> Vec<UncleanRelease>;

    /// Waits until a partition has started, was released, or has changed its phase. Cancel-safe.
    fn changed(&self) -> impl Future<Output = ()> + Send;

    /// Waits until a thread has panicked, and returns its name. The state of its partitions is then unknown.
    /// Cancel-safe.
    fn broken(&self) -> impl Future<Output = String> + Send;

    /// The running routes whose secrets or certificates were replaced. After all partitions of a route are stopped, the next
    /// start creates new clients.
    fn outdated(&self) -> BTreeSet<RouteName>;

    /// Closes the clients of all other routes. None of their partitions may be running.
    fn keep_only(&self, routes: &BTreeSet<RouteName>);
}

/// A released partition. This process can neither write it nor store its offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Released {
    pub partition: RoutePartition,
    pub epoch: Epoch,
    /// Whether the target has acknowledged all sent records, and the last floor is stored.
    pub clean: bool,
}

/// A running partition.
#[derive(Clone, PartialEq, Debug)]
pub struct Status {
    pub running: Running,
    /// Whether it is being released.
    pub stopping: bool,
    /// `None` before the first report of its lane.
    pub progress: Option<Progress>,
}
