//! Positions in a partition. Kafka stores the *next* offset, one past the last record. These types prevent off-by-one
//! errors.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The next offset to process: one past the last processed record, as Kafka stores it for a group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NextOffset(pub i64);

impl NextOffset {
    /// The start of a partition without deleted records.
    pub const ZERO: Self = Self(0);

    /// The next offset after the record at `offset`.
    pub fn after(offset: i64) -> Self {
        Self(offset + 1)
    }

    /// The number of offsets from here to `end`, at least 0. This is an upper bound for the number of records, because
    /// of compaction and control records.
    pub fn lag_to(self, end: NextOffset) -> u64 {
        u64::try_from(end.0 - self.0).unwrap_or(0)
    }
}

impl fmt::Display for NextOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for NextOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// An optional offset that needs half the memory of `Option<NextOffset>`, because the controllers' replicated state
/// stores one per partition.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(from = "Option<NextOffset>", into = "Option<NextOffset>")]
pub struct OptionalOffset(i64);

impl OptionalOffset {
    pub const NONE: Self = Self(-1);

    pub fn get(self) -> Option<NextOffset> {
        (self.0 >= 0).then_some(NextOffset(self.0))
    }
}

impl From<Option<NextOffset>> for OptionalOffset {
    fn from(offset: Option<NextOffset>) -> Self {
        offset.filter(|offset| offset.0 >= 0).map_or(Self::NONE, |offset| Self(offset.0))
    }
}

impl From<OptionalOffset> for Option<NextOffset> {
    fn from(offset: OptionalOffset) -> Self {
        offset.get()
    }
}

/// The leader epoch of a source record (KIP-320). Stored with the offset, it lets the broker detect truncation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LeaderEpoch(pub i32);

/// The position from which to continue: the offset, and the leader epoch of the last record before it, if known.
/// Between that record and the offset there may be gaps and control records, which can have later epochs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Position {
    pub next_offset: NextOffset,
    pub leader_epoch: Option<LeaderEpoch>,
}

impl Position {
    /// A position without a leader epoch.
    pub fn at(next_offset: NextOffset) -> Self {
        Self { next_offset, leader_epoch: None }
    }
}

/// Where a partition without a committed offset starts.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StartPosition {
    /// At the first available record.
    Earliest,
    /// After the last record that exists when the partition is first inspected.
    Latest,
    Offset(NextOffset),
    /// At the first record with this timestamp or a later one, in milliseconds since the Unix epoch.
    Time(i64),
}

impl fmt::Display for StartPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Earliest => f.write_str("earliest"),
            Self::Latest => f.write_str("latest"),
            Self::Offset(offset) => write!(f, "offset {offset}"),
            Self::Time(ms) => write!(f, "time {ms} ms"),
        }
    }
}
