//! The journal: a topic with one partition at the target, from which a failover completes the last cut.
//!
//! ```text
//!   Batches Cut  Batches Cut  Cut  Note  Batches Cut  Closed  Reopened  NoPromise  Batches Cut
//! ```
//!
//! A *message* is split into *parts*, one for each record. A part names the offset at which it must land, and counts
//! only there. So a writer that does not know of another one's records can change nothing.

mod format;
mod read;
mod writer;

use common::ids::{Partition, TopicName, TopicPartition};

pub use format::{Batches, Cut, GroupCut, Kind, LogBatches, OffsetCut, PartitionCut, TopicCut};
pub use read::{Journal, Tail, Verdict};
pub(crate) use read::{budget, write_all};
pub(crate) use writer::Writer;

pub fn partition(topic: TopicName) -> TopicPartition {
    TopicPartition::new(topic, Partition(0))
}
