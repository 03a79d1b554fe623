//! Runs the partitions that the supervisor starts. The supervisor uses only the trait `Engine`.
//!
//! A *lane* is a copy thread, and a *set* contains the lanes for one pair of clusters. A *grant* is the controller's
//! assignment of one partition. To *claim* a partition is to commit its start offset as the new owner. To *release* it
//! is to stop copying it, which is *unclean* if records stay unacknowledged or the last offset stays uncommitted.
//!
//! ```text
//!   supervisor ── start, stop ──> sets  ── commands ──> lane threads <──> Kafka
//!        ^                                                │
//!        └────────────────── status map <─────────────────┘
//! ```

mod lane_engine;
mod lane_set;
mod lane_thread;
mod layout;
mod nearest_replica;
mod secrets;
mod status_map;

use std::sync::Arc;

use common::assignment::{Grant, UncleanRelease};
use common::config::RouteConfig;
use common::ids::RoutePartition;
use common::known_clusters::KnownClusters;
use kafka_core::error::Error;
use tokio::time::Instant;

pub use crate::offsets::request::Expected;
pub use lane_engine::LaneEngine;
pub use lane_set::Environment;
pub use layout::Bounds;
pub use status_map::Status;

/// Copies partitions. Calls return immediately; `statuses` shows the results.
pub trait Engine: Send + Sync + 'static {
    /// Lets the clients recognise these clusters.
    fn set_known_clusters(&self, _known: &KnownClusters) {}

    /// Declares all partitions that should run. Call it before each round of starts and stops.
    ///
    /// Closes clients that are no longer needed. Stops partitions whose clients must be replaced, with this deadline:
    /// their secrets have changed, or their share of the memory has shrunk. Creates the missing clients for expected
    /// partitions, and connects them.
    fn prepare(&self, wanted: &[(&RouteConfig, &Grant)], expected: &[Expected], deadline: Instant);

    /// Whether it still connects to the brokers of expected partitions. The timeouts of the clients limit that.
    fn is_preparing(&self) -> bool;

    /// Claims a wanted partition, then copies it. The partition must not be running.
    ///
    /// # Errors
    /// If the route's clients cannot be created from its properties.
    fn start(&self, route: &Arc<RouteConfig>, grant: Grant) -> Result<(), Error>;

    /// Releases a partition, by the deadline at the latest. The partition is released when `statuses` no longer
    /// contains it. This process can then neither write it nor commit its offset.
    fn stop(&self, partition: &RoutePartition, deadline: Instant);

    /// All partitions that this process may still write.
    fn statuses(&self) -> Vec<Status>;

    /// Whether the progress in `statuses` may have changed since the last call.
    fn take_progress_change(&self) -> bool {
        true
    }

    /// The latest unclean releases. When `statuses` omits a partition, its unclean release is already listed here.
    fn unclean_releases(&self) -> Vec<UncleanRelease>;

    /// Waits until a partition has started, was released or has changed its phase, or a preparation has ended. Cancel-safe.
    fn changed(&self) -> impl Future<Output = ()> + Send;

    /// Waits until a thread has panicked, and returns its name. The state of its partitions is then unknown.
    /// Cancel-safe.
    fn panicked_thread(&self) -> impl Future<Output = String> + Send;
}
