//! What a switch has left at the old source. *Stranded* records are the committed records there, from the copied
//! position on, that the reverse route did not write.
//!
//! ```text
//!   copied, recovered or dismissed │ stranded, and copies between them │ only copies │ not read yet
//!                                 from                               until        scanned
//! ```

use std::collections::BTreeMap;
use std::fmt;

use common::batch_filter::{BatchFilter, CopiedAhead};
use common::ids::{Partition, Revision, RouteName, TopicId, TopicName};
use common::origin_tag::OriginTag;

use super::checkpoint::ShortOffsetSyncs;

/// The topics that a route has handed over in one switch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Handover {
    /// The revision of the switch.
    pub id: Revision,
    /// The last change that makes earlier scans outdated.
    pub changed: Revision,
    pub reverse: RouteName,
    /// Whether further topics belong to it if the patterns of the route match them.
    pub finds_topics: bool,
    /// Whether an operator has accepted that the records cannot be counted. Counted ones are still reported.
    pub accepts_unknown: bool,
    /// Whether the switch has not waited for the source. Always false before data format 15.
    pub is_failover: bool,
    /// By name at the old source.
    pub topics: BTreeMap<TopicName, HandedTopic>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HandedTopic {
    /// Its name at the target of the route.
    pub target: TopicName,
    /// The topic that the cursors belong to.
    pub source_topic_id: TopicId,
    /// Whether the old source lacks the topic.
    pub is_missing: bool,
    /// Whether a switch back has returned it to the route.
    pub is_returned: bool,
    /// How the old source has lost records that may have been stranded, until an operator dismisses them.
    pub loss: Option<Loss>,
    /// Whether the old source compacts it, or may. Copies would then replace stranded values. Since data format 17.
    pub is_compacted: bool,
    /// By partition.
    pub cursors: Vec<Cursor>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Loss {
    /// It ends if the topic appears again with its id, as when a starting broker had outdated metadata.
    TopicDeleted,
    /// Retention or a truncation has removed offsets. The text names them.
    Offsets(String),
}

/// The stranded records of one partition.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cursor {
    /// Set until both clusters have confirmed the copied position. Nothing is counted before that.
    pub unconfirmed: Option<Box<LastKnown>>,
    pub from: i64,
    pub until: i64,
    pub scanned: i64,
    /// Where the scan ends: the route copies later records itself, or they look like those of the reverse route.
    pub end: Option<i64>,
    pub records: u64,
    /// Whether the other cluster may have some of them.
    pub is_upper_bound: bool,
    /// Retention counts from here: the least of the greatest timestamps of their batches.
    pub oldest_ms: Option<i64>,
    /// The producer ids of the reverse route, the current one last.
    pub reverse_producers: Vec<i64>,
    /// All ids with this tag are those of the reverse route too. Needs data format 15.
    pub reverse_tag: Option<OriginTag>,
    /// The next sequence number of the current one at `scanned`.
    pub reverse_sequence: Option<u64>,
    /// What the reverse route leaves out, because the last owner could still write at the switch.
    pub late_copies: Option<Box<BatchFilter>>,
    /// Set in a compacted topic from a failover until the first complete count. Since data format 17.
    pub awaits_count: bool,
    /// The batches from `from` on that the target has nevertheless. Since data format 17.
    pub copied_ahead: Vec<CopiedAhead>,
}

/// What the table knew of a partition at the switch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LastKnown {
    pub acked_offset: Option<i64>,
    pub source_end: Option<i64>,
    pub offset_syncs: Option<ShortOffsetSyncs>,
    /// How many records of the producer in `offset_syncs` the switch has found at the target.
    pub sequence: Option<u64>,
    /// Whether the last owner had released it cleanly, so that its committed offset is exact.
    pub is_clean: bool,
    /// Set if the topic was rolling: the end offset of the target at the switch, or `i64::MAX` if that is unknown.
    pub rolling_until: Option<i64>,
}

/// The stranded records of a topic that one command has recovered or dismissed. They stay in the topic, so a comparison
/// of the clusters must know them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettledRecords {
    pub topic: TopicName,
    pub topic_id: TopicId,
    /// `None` if they were dismissed.
    pub recovered_into: Option<TopicName>,
    pub ranges: Vec<SettledRange>,
}

/// The fields are those of the partition's `Cursor`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettledRange {
    pub partition: Partition,
    pub from: i64,
    pub until: i64,
    pub reverse_producers: Vec<i64>,
    pub reverse_tag: Option<OriginTag>,
    pub copied_ahead: Vec<CopiedAhead>,
}

/// Marks an internal route that copies stranded records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recovers {
    pub route: RouteName,
    pub handover: Revision,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StrandedAction {
    /// The result of a scan that has started from the table of revision `seen`.
    Note { handover: Revision, seen: Revision, topics: BTreeMap<TopicName, HandedTopic> },
    /// Adds a route that copies the counted records. `sources` has the stranded topic for each topic to write.
    Recover { handover: Revision, sources: BTreeMap<TopicName, TopicName> },
    /// That route has copied them all.
    Finish { recovery: RouteName },
    /// Gives up the counted records and the lost ones. `with_unknown` sets `Handover::accepts_unknown`.
    Dismiss { with_unknown: bool },
}

impl Handover {
    /// Whether the copied position is still unknown for a partition that was not released cleanly.
    pub fn has_unconfirmed_failure(&self) -> bool {
        let mut cursors = self.topics.values().filter(|topic| !topic.is_missing).flat_map(|topic| &topic.cursors);
        cursors.any(|cursor| cursor.unconfirmed.as_ref().is_some_and(|known| !known.is_clean))
    }

    /// Whether it has no stranded records, and can get none.
    pub fn is_settled(&self) -> bool {
        !self.finds_topics && self.topics.values().all(HandedTopic::is_settled)
    }
}

impl HandedTopic {
    pub fn new(target: TopicName, source_topic_id: TopicId) -> Self {
        Self {
            target,
            source_topic_id,
            is_missing: false,
            is_returned: false,
            loss: None,
            is_compacted: false,
            cursors: Vec::new(),
        }
    }

    /// Whether copies into this partition could make compaction remove stranded records that are not settled.
    pub fn holds_copies(&self, cursor: &Cursor) -> bool {
        self.is_compacted && !self.is_missing && (cursor.records > 0 || cursor.awaits_count)
    }

    /// The stranded records that are counted so far.
    pub fn records(&self) -> u64 {
        if self.is_missing { 0 } else { self.cursors.iter().map(|cursor| cursor.records).sum() }
    }

    /// Passes the counted records, and returns where they are. `None` if there were none.
    pub fn settle(&mut self, name: &TopicName, recovered_into: Option<TopicName>) -> Option<SettledRecords> {
        let mut ranges = Vec::new();
        for (partition, cursor) in (0..).map(Partition).zip(&mut self.cursors) {
            if cursor.records > 0 {
                ranges.push(SettledRange {
                    partition,
                    from: cursor.from,
                    until: cursor.until,
                    reverse_producers: cursor.reverse_producers.clone(),
                    reverse_tag: cursor.reverse_tag,
                    copied_ahead: cursor.copied_ahead.clone(),
                });
            }
            cursor.settle();
        }
        if ranges.is_empty() {
            return None;
        }
        Some(SettledRecords { topic: name.clone(), topic_id: self.source_topic_id, recovered_into, ranges })
    }

    /// Where further stranded records can be, also those that are not counted yet.
    pub fn unsettled(&self, name: &TopicName) -> SettledRecords {
        let range = |(partition, cursor): (u32, &Cursor)| SettledRange {
            partition: Partition(partition),
            from: if cursor.unconfirmed.is_some() { 0 } else { cursor.from },
            until: cursor.end.unwrap_or(i64::MAX),
            reverse_producers: cursor.reverse_producers.clone(),
            reverse_tag: cursor.reverse_tag,
            copied_ahead: cursor.copied_ahead.clone(),
        };
        let ranges = (0..).zip(&self.cursors).map(range).collect();
        SettledRecords { topic: name.clone(), topic_id: self.source_topic_id, recovered_into: None, ranges }
    }

    /// Whether a recovery must know origin tags to leave out the copies between the stranded records.
    pub fn has_tagged_copies(&self) -> bool {
        self.cursors.iter().any(|cursor| cursor.reverse_tag.is_some())
    }

    /// Whether the copied position of each partition is known.
    pub fn is_confirmed(&self) -> bool {
        self.is_missing || !self.cursors.is_empty() && self.cursors.iter().all(|cursor| cursor.unconfirmed.is_none())
    }

    pub fn is_settled(&self) -> bool {
        let is_scanned = self.is_missing || self.cursors.iter().all(Cursor::is_at_end);
        self.is_returned && self.is_confirmed() && is_scanned && self.records() == 0 && self.loss.is_none()
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TopicDeleted => f.write_str("the topic was deleted or the cluster was rebuilt"),
            Self::Offsets(text) => f.write_str(text),
        }
    }
}

impl Cursor {
    /// A cursor for a partition that the table did not know at the switch.
    pub fn unknown() -> Self {
        Self { unconfirmed: Some(Box::default()), ..Self::default() }
    }

    pub fn is_reverse_producer(&self, producer: i64) -> bool {
        self.reverse_tag.is_some_and(|tag| tag.is_on(producer)) || self.reverse_producers.contains(&producer)
    }

    /// Leaves out the copies of the reverse route.
    pub fn reverse_filter(&self) -> BatchFilter {
        BatchFilter { producers: self.reverse_producers.clone(), origin: self.reverse_tag, ..BatchFilter::default() }
    }

    /// At most so many of the counted records are at this offset or later.
    pub fn records_from(&self, offset: i64) -> u64 {
        self.records.min(u64::try_from(self.until - offset).unwrap_or(0))
    }

    fn is_at_end(&self) -> bool {
        self.end.is_some_and(|end| self.scanned >= end)
    }

    /// Forgets the count, and scans from this offset on.
    pub fn restart_at(&mut self, offset: i64) {
        self.scanned = offset;
        self.reverse_sequence = None;
        self.settle();
    }

    /// Passes the counted records.
    pub fn settle(&mut self) {
        self.from = self.scanned;
        self.until = self.scanned;
        self.records = 0;
        self.oldest_ms = None;
    }
}
