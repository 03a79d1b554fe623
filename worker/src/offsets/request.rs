//! The questions of a lane to its committer, and the answers. A lane never waits for an answer: it sends its questions,
//! continues to copy, and receives the answers later.

use std::sync::Arc;

use common::assignment::Grant;
use common::offsets::{NextOffset, Position};
use common::reason::Reason;
use common::trail::Trail;
use kafka::client::record::Slot;

use crate::offsets::limits::Limits;

/// Makes claims and stores offsets for a lane.
pub trait Ledger: Send {
    /// Sends questions. A lane can have only one set of open questions.
    fn ask(&mut self, questions: Vec<Question>);

    /// The answers to the open questions, in the same order; `None` until they have arrived.
    fn answers(&mut self) -> Option<Vec<Answer>>;
}

/// A question about one partition.
#[derive(Clone, PartialEq, Debug)]
pub struct Question {
    /// The slot of the partition in the lane.
    pub slot: Slot,
    pub grant: Arc<Grant>,
    pub ask: Ask,
    /// What to store with the floor, if the partition is copied in whole batches.
    pub trail: Option<Trail>,
    /// Whether to get current values: the target topic's settings without the cache, and the available source offsets.
    pub closely: bool,
    /// Whether the target has not acknowledged records for some time. The committer then looks for the cause.
    pub stalled: bool,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Ask {
    /// Find the start offset and store it under the grant's epoch. Nothing may be read before the answer.
    Claim,
    /// Check that both topics are unchanged and that no other owner has taken over.
    Keep {
        floor: Position,
        /// Whether to store the floor now if it has changed.
        store: bool,
    },
    /// Like `Keep`, for a partition that waits until an operator sets an offset. The operator's offset is not
    /// overwritten.
    Yield {
        /// The floor, which is already stored.
        floor: Position,
    },
}

/// An answer about one partition.
#[derive(Clone, PartialEq, Debug)]
pub struct Answer {
    /// The slot of the partition in the lane.
    pub slot: Slot,
    /// The grant of the question. The slot may belong to another partition by now.
    pub grant: Arc<Grant>,
    pub verdict: AskResult,
    /// The trail that was found or begun by a claim, if the partition is copied in whole batches.
    pub trail: Option<Trail>,
    /// Whether a claim follows an owner that wrote under another producer id.
    pub has_rival: bool,
    /// The limits of the target topic, if they are known.
    pub limits: Option<Limits>,
    /// The available source offsets, if they were requested.
    pub range: Option<SourceRange>,
    /// Why the target may not acknowledge records, if the committer found a cause.
    pub target_trouble: Option<String>,
}

/// The result of a question.
#[derive(Clone, PartialEq, Debug)]
pub enum AskResult {
    /// The claim succeeded. Copying starts at this position.
    Claimed(Position),
    /// The check succeeded, and this offset is stored.
    Stored(NextOffset),
    /// The partition cannot be copied now. Nothing was stored.
    Obstacle(Reason),
    /// The result is unknown, and the offset may have been stored. It is safe to ask again.
    Unanswered(Reason),
}

/// The available offsets of a source partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SourceRange {
    pub start: NextOffset,
    /// One past the last offset that consumers of committed records can read.
    pub last_stable: NextOffset,
    /// One past the last offset.
    pub high_watermark: NextOffset,
}
