//! The protobuf messages of the journal. A later release must read them, so no number may change.

use bytes::Bytes;
use prost::{Enumeration, Message};

/// The value of one record.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Part {
    /// Where it must land.
    #[prost(int64, tag = "1")]
    pub offset: i64,
    #[prost(enumeration = "Kind", tag = "2")]
    pub kind: i32,
    /// Its place among the `count` parts of its message.
    #[prost(uint32, tag = "3")]
    pub index: u32,
    #[prost(uint32, tag = "4")]
    pub count: u32,
    #[prost(bytes = "bytes", tag = "5")]
    pub bytes: Bytes,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Enumeration)]
#[repr(i32)]
pub enum Kind {
    /// It comes from a later release, and counts as `NoPromise`.
    Unknown = 0,
    Batches = 1,
    Cut = 2,
    /// A text that says why earlier cuts no longer hold.
    NoPromise = 3,
    /// A text that says what the next cut waits for.
    Note = 4,
    /// A failover has taken the last cut. No worker may write until `Reopened` follows.
    Closed = 5,
    /// The route runs again. After a cancelled failover, the last cut is still valid.
    Reopened = 6,
}

/// The batches that have joined the cut since the previous message.
#[derive(Clone, PartialEq, Message)]
pub struct Batches {
    #[prost(message, repeated, tag = "1")]
    pub logs: Vec<LogBatches>,
}

#[derive(Clone, PartialEq, Message)]
pub struct LogBatches {
    /// An index into `Cut::partitions`.
    #[prost(uint32, tag = "1")]
    pub log: u32,
    /// As the source stores them.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub batches: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Cut {
    /// It has all that was committed before this time, by the worker's clock.
    #[prost(int64, tag = "1")]
    pub point_ms: i64,
    /// The journal has the batches that the target may lack from this offset on.
    #[prost(int64, tag = "2")]
    pub batches_from: i64,
    #[prost(message, repeated, tag = "3")]
    pub topics: Vec<TopicCut>,
    #[prost(message, repeated, tag = "4")]
    pub groups: Vec<GroupCut>,
    /// Why applications may not stay exact, each with its remedy.
    #[prost(string, repeated, tag = "5")]
    pub flaws: Vec<String>,
    /// `Consistency::last_switch`.
    #[prost(uint64, tag = "6")]
    pub last_switch: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct TopicCut {
    #[prost(string, tag = "1")]
    pub source: String,
    #[prost(string, tag = "2")]
    pub target_id: String,
    #[prost(message, repeated, tag = "3")]
    pub partitions: Vec<PartitionCut>,
}

/// The last four fields are an offset sync that the target has acknowledged.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct PartitionCut {
    #[prost(int64, tag = "1")]
    pub frontier: i64,
    #[prost(sfixed64, tag = "2")]
    pub producer: i64,
    #[prost(int64, tag = "3")]
    pub source_offset: i64,
    #[prost(uint64, tag = "4")]
    pub sequence: u64,
    #[prost(int64, tag = "5")]
    pub target_offset: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct GroupCut {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, repeated, tag = "2")]
    pub offsets: Vec<OffsetCut>,
}

#[derive(Clone, PartialEq, Message)]
pub struct OffsetCut {
    /// An index into `Cut::partitions`.
    #[prost(uint32, tag = "1")]
    pub log: u32,
    #[prost(int64, tag = "2")]
    pub source_offset: i64,
    /// Set only before the offset sync of the partition, if it is known. After that, the journal's records are counted.
    #[prost(int64, optional, tag = "3")]
    pub target_offset: Option<i64>,
    #[prost(string, tag = "4")]
    pub metadata: String,
    #[prost(bool, tag = "5")]
    pub is_transactional: bool,
}

impl Cut {
    /// Those of all topics, each with its number.
    pub fn partitions(&self) -> impl Iterator<Item = (&TopicCut, u32, &PartitionCut)> {
        self.topics.iter().flat_map(|topic| (0..).zip(&topic.partitions).map(move |(number, cut)| (topic, number, cut)))
    }
}
