//! What the table keeps about the progress of a route, for the day on which its source and the leader are lost together.

use std::time::Duration;

use common::ids::{Epoch, RouteName, RoutePartition};
use common::lag::{Basis, Lag};
use common::offsets::{NextOffset, OptionalOffset};
use common::trail::{Differing, Mark, Trail};

/// How far a partition was copied. Copying never starts from a checkpoint: workers use the committed offsets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Checkpoint {
    /// The target has acknowledged all records before this source offset.
    pub next_offset: NextOffset,
    /// The high watermark of the source.
    pub source_end: OptionalOffset,
    /// `None` with the engine `records`.
    pub trail: Option<ShortTrail>,
    /// How many copies a search of the target has found behind the newest mark. 0 without a search.
    pub records_beyond: u64,
}

/// A `Trail` without its intermediate marks, which would double the size of a checkpoint.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShortTrail {
    pub producer: i64,
    pub first: Mark,
    pub newest: Mark,
    pub differing: Option<Differing>,
    /// Needs data format 13.
    pub hides_sequences: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NotedCheckpoint {
    pub partition: RoutePartition,
    /// The partition's epoch when the checkpoint was taken.
    pub epoch: Epoch,
    pub checkpoint: Checkpoint,
    /// The offset that the owner has committed under this epoch. See `NotedOffset`.
    pub stored: Option<NextOffset>,
}

/// The last response of a route's source. The checkpoints of the route are as of this time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SourceSeen {
    /// Milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// How far the slowest partition was behind then. Zero without lag, and if that was not measured.
    pub lag_time: Duration,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NotedSource {
    pub route: RouteName,
    pub seen: SourceSeen,
}

impl Checkpoint {
    /// A source offset before which all records are at the target. Each copy behind the mark had an offset of its own.
    pub fn copied_until(&self) -> NextOffset {
        let counted = self.trail.map(|trail| trail.newest.source.saturating_add_unsigned(self.records_beyond));
        self.next_offset.max(NextOffset(counted.unwrap_or(0)))
    }

    /// What the target lacked of the source's last known records.
    pub fn lag(&self) -> Lag {
        match self.source_end.get() {
            Some(end) => Lag::new(self.copied_until().lag_to(end), Basis::LastKnown),
            None => Lag::UNKNOWN,
        }
    }
}

impl From<Trail> for ShortTrail {
    fn from(trail: Trail) -> Self {
        Self {
            producer: trail.producer,
            first: trail.first(),
            newest: trail.newest(),
            differing: trail.differing,
            hides_sequences: trail.hides_sequences,
        }
    }
}

impl From<ShortTrail> for Trail {
    fn from(short: ShortTrail) -> Self {
        let mut trail = Self::between(short.producer, short.first, short.newest, short.differing);
        trail.hides_sequences = short.hides_sequences;
        trail
    }
}
