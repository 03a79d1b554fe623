//! A *two-way* topic is or was in a rolling switch. Both clusters have the records of two origins, and only those of
//! one origin are in the same order.
//!
//! ```text
//!                   first rolling start
//!   west   w1 w2 w3 │ w4 e1' w5 e2'        ' marks a copy
//!   east   w1'w2'w3'│ e1 w4' e2 w5'
//! ```
//!
//! Before that start, both logs have one order, whoever wrote them. After it, each copy is known by its producer id.

use common::ids::TopicId;
use common::origin_tag::OriginTag;
use common::reason::Side;

/// Where a topic became two-way. The rows of both routes have the same value, so that either route can be removed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FirstRolling {
    /// Source and target are those of the route that was the forward one then.
    pub source_topic_id: TopicId,
    pub target_topic_id: TopicId,
    /// By partition. Further partitions have been two-way from their first offsets on.
    pub starts: Vec<TwoWayStart>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TwoWayStart {
    pub source_offset: i64,
    pub target_offset: i64,
    /// The producer id with which the forward route has continued.
    pub producer: Option<i64>,
}

/// A two-way partition, as one of its routes sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TwoWay {
    pub source: TwoWayLog,
    pub target: TwoWayLog,
}

/// Tells the copies in one log from the records that were written to it directly.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TwoWayLog {
    /// The offset at the first rolling start.
    pub start_offset: i64,
    /// Whether the records before it count as copies. That holds for exactly one of the two logs.
    pub begins_with_copies: bool,
    /// What marks the later copies.
    pub copy_tag: OriginTag,
    pub copy_producers: Vec<i64>,
}

impl FirstRolling {
    /// Whether it belongs to these two topics, in either order.
    pub fn is_between(&self, one: TopicId, other: TopicId) -> bool {
        [(one, other), (other, one)].contains(&(self.source_topic_id, self.target_topic_id))
    }

    /// A partition for the route that reads the topic with this id.
    pub fn partition(&self, index: usize, source_topic_id: TopicId) -> TwoWay {
        let start = self.starts.get(index).copied().unwrap_or_default();
        let forward = TwoWay {
            source: TwoWayLog {
                start_offset: start.source_offset,
                begins_with_copies: false,
                copy_tag: OriginTag::of(self.target_topic_id),
                copy_producers: Vec::new(),
            },
            target: TwoWayLog {
                start_offset: start.target_offset,
                begins_with_copies: true,
                copy_tag: OriginTag::of(self.source_topic_id),
                copy_producers: Vec::from_iter(start.producer),
            },
        };
        if source_topic_id == self.source_topic_id { forward } else { forward.reversed() }
    }
}

impl TwoWay {
    /// Whether a record goes in the route's direction: it is an original at the source, or a copy at the target.
    pub fn is_from_source(&self, side: Side, producer: i64, offset: i64) -> bool {
        match side {
            Side::Source => !self.source.is_copy(producer, offset),
            Side::Target => self.target.is_copy(producer, offset),
        }
    }

    /// As the opposite route sees it.
    #[must_use]
    pub fn reversed(self) -> Self {
        Self { source: self.target, target: self.source }
    }
}

impl TwoWayLog {
    fn is_copy(&self, producer: i64, offset: i64) -> bool {
        if offset < self.start_offset { self.begins_with_copies } else { self.is_copy_producer(producer) }
    }

    fn is_copy_producer(&self, producer: i64) -> bool {
        self.copy_tag.is_on(producer) || self.copy_producers.contains(&producer)
    }

    pub fn add_copy_producers(&mut self, producers: impl IntoIterator<Item = i64>) {
        for producer in producers {
            if !self.is_copy_producer(producer) {
                self.copy_producers.push(producer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_record_belongs_to_exactly_one_direction() {
        let [west, east] = [1, 2].map(|id| TopicId(uuid::Uuid::from_u128(id)));
        let [from_west, from_east] = [west, east].map(|id| OriginTag::of(id).apply(0));
        let untagged = 1 << 62;
        let start = TwoWayStart { source_offset: 10, target_offset: 20, producer: Some(untagged) };
        let first = FirstRolling { source_topic_id: west, target_topic_id: east, starts: vec![start] };
        for (case, side, producer, offset, is_from_west) in [
            ("a copy from an earlier failback", Side::Source, from_east, 9, true),
            ("a copy of the reverse route", Side::Source, from_east, 10, false),
            ("a mirror", Side::Source, untagged + 1, 10, true),
            ("a copy of the engine records", Side::Target, 7, 19, true),
            ("an application", Side::Target, 7, 20, false),
            ("the id that continues", Side::Target, untagged, 20, true),
            ("a new id", Side::Target, from_west, 20, true),
        ] {
            let other_side = if side == Side::Source { Side::Target } else { Side::Source };
            assert_eq!(first.partition(0, west).is_from_source(side, producer, offset), is_from_west, "{case}");
            assert_ne!(first.partition(0, east).is_from_source(other_side, producer, offset), is_from_west, "{case}");
        }
        assert!(!first.partition(1, west).is_from_source(Side::Target, 7, 0), "a partition that was added later");
    }
}
