//! Identifies the owner of a committed offset. The metadata of each commit names the owner and both topics. Kafka
//! accepts offset commits without group membership from any client, so owners compare these identities.
//!
//! The text form is versioned, and limited by Kafka's `offset.metadata.max.bytes` (4,096 by default):
//!
//! ```text
//! rpl1 f=mirror i=1 s=5f0c… t=93ab… e=7 l=3 n=01JD…
//!      fleet    |   |       |       |   |   session
//!               |   |       |       |   source leader epoch, - if unknown
//!               |   |       |       epoch
//!               |   |       target topic id, - if unknown
//!               |   source topic id, - if unknown
//!               route incarnation
//! ```
//!
//! The second version, `rpl2`, has one more field, `p=`: the offset syncs of a partition that is copied in whole
//! batches. The third, `rpl3`, ends with `r=`: the history of the record rules, as JSON. Its `p=` can be `-`. A commit
//! has the lowest version that suffices.

use std::fmt;
use std::str::FromStr;

use crate::ids::{Epoch, FleetId, Revision, SessionId, TopicId};
use crate::offset_syncs::OffsetSyncs;
use crate::offsets::{LeaderEpoch, NextOffset, Position};
use crate::reason::{Reason, Side};
use crate::record_rules::RuleHistory;

/// The first word of the text form: its version.
const FORMAT: &str = "rpl1";
/// The version with offset syncs.
const FORMAT_WITH_OFFSET_SYNCS: &str = "rpl2";
/// The version with record rules.
const FORMAT_WITH_RULES: &str = "rpl3";
/// The greatest valid epoch or incarnation. No real one ever becomes so large.
const COUNTER_MAX: u64 = 1 << 62;

/// The worker session that copies a partition, and the epoch of its assignment. Of two owners, the greater one wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Owner {
    pub epoch: Epoch,
    /// Compared if epochs are equal. The newer session wins.
    pub session: SessionId,
}

/// The owner that committed an offset, and the topics to which the offset applies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    pub fleet: FleetId,
    pub route_incarnation: Revision,
    /// The topic that contains the offset.
    pub source_topic_id: TopicId,
    /// The topic to which the records were copied.
    pub target_topic_id: TopicId,
    pub owner: Owner,
}

/// An offset that was committed to a route's consumer group, with its parsed metadata.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommittedOffset {
    pub position: Position,
    /// The target offsets of the records before the position, if they were copied in whole batches.
    pub offset_syncs: Option<OffsetSyncs>,
    pub rules: RuleHistory,
    pub committed_by: CommittedBy,
}

/// The origin of a committed offset, from its metadata.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CommittedBy {
    /// Replisome committed the offset.
    Us(Identity),
    /// The metadata is empty: another tool committed the offset, such as MirrorMaker or `kafka-consumer-groups`. This
    /// counts as epoch 0.
    OtherTool,
    /// Unknown metadata.
    Unreadable(String),
}

impl CommittedOffset {
    /// An offset without offset syncs and record rules.
    pub fn new(position: Position, committed_by: CommittedBy) -> Self {
        Self { position, offset_syncs: None, rules: RuleHistory::default(), committed_by }
    }

    /// Parses a committed offset. If the commit has no leader epoch, uses the one from Replisome's metadata.
    pub fn parse(next_offset: NextOffset, leader_epoch: Option<LeaderEpoch>, metadata: &str) -> Self {
        let position = Position { next_offset, leader_epoch };
        match metadata.parse() {
            Ok(CommitMetadata { identity, leader_epoch: own_epoch, offset_syncs, rules }) => Self {
                position: Position { next_offset, leader_epoch: leader_epoch.or(own_epoch) },
                offset_syncs,
                rules,
                committed_by: CommittedBy::Us(identity),
            },
            Err(UnknownFormat) if metadata.is_empty() => Self::new(position, CommittedBy::OtherTool),
            Err(UnknownFormat) => Self::new(position, CommittedBy::Unreadable(metadata.to_owned())),
        }
    }

    /// The epoch under which the offset was committed; 0 for other tools.
    pub fn epoch(&self) -> Epoch {
        self.owner().map_or(Epoch(0), |owner| owner.epoch)
    }

    /// The owner that committed the offset, if it was Replisome.
    pub fn owner(&self) -> Option<Owner> {
        match &self.committed_by {
            CommittedBy::Us(identity) => Some(identity.owner),
            CommittedBy::OtherTool | CommittedBy::Unreadable(_) => None,
        }
    }

    /// The metadata for a commit of this offset.
    pub fn metadata(&self) -> String {
        match &self.committed_by {
            CommittedBy::Us(identity) => {
                let identity = identity.clone();
                let leader_epoch = self.position.leader_epoch;
                let offset_syncs = self.offset_syncs;
                CommitMetadata { identity, leader_epoch, offset_syncs, rules: self.rules.clone() }.to_string()
            }
            CommittedBy::OtherTool => String::new(),
            CommittedBy::Unreadable(text) => text.clone(),
        }
    }
}

impl Identity {
    /// Why this owner cannot start at an offset committed by `other`; `None` if it can. Incarnations before
    /// `offsets_since` do not belong to the route.
    ///
    /// Ignores the epoch and the session of `other`, because a claim continues from any previous owner.
    pub fn mismatch(&self, other: &CommittedBy, offsets_since: Revision) -> Option<Reason> {
        let other = match other {
            CommittedBy::Us(identity) => identity,
            CommittedBy::OtherTool => return None,
            CommittedBy::Unreadable(text) => {
                return Some(Reason::ForeignOffset { text: format!("its metadata is {text:?}") });
            }
        };
        let sides = [
            (Side::Source, other.source_topic_id, self.source_topic_id),
            (Side::Target, other.target_topic_id, self.target_topic_id),
        ];
        for (side, expected, found) in sides {
            if expected.contradicts(found) {
                return Some(Reason::TopicRecreated { side, expected, found });
            }
        }
        if other.fleet != self.fleet {
            return Some(Reason::ForeignOffset { text: format!("fleet {}", other.fleet) });
        }
        if !(offsets_since..=self.route_incarnation).contains(&other.route_incarnation) {
            return Some(Reason::ForeignOffset { text: format!("route incarnation {}", other.route_incarnation) });
        }
        None
    }
}

/// The metadata of a commit. The leader epoch is that of the last record before the offset.
struct CommitMetadata {
    identity: Identity,
    leader_epoch: Option<LeaderEpoch>,
    offset_syncs: Option<OffsetSyncs>,
    rules: RuleHistory,
}

/// The metadata is not in Replisome's format.
struct UnknownFormat;

impl fmt::Display for CommitMetadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Identity { fleet, route_incarnation, source_topic_id, target_topic_id, owner } = &self.identity;
        let format = match self.offset_syncs {
            _ if !self.rules.is_empty() => FORMAT_WITH_RULES,
            Some(_) => FORMAT_WITH_OFFSET_SYNCS,
            None => FORMAT,
        };
        write!(f, "{format} f={fleet} i={route_incarnation}")?;
        for (key, id) in [('s', source_topic_id), ('t', target_topic_id)] {
            match *id {
                TopicId::NONE => write!(f, " {key}=-")?,
                id => write!(f, " {key}={id}")?,
            }
        }
        write!(f, " e={}", owner.epoch)?;
        match self.leader_epoch {
            Some(LeaderEpoch(epoch)) => write!(f, " l={epoch}")?,
            None => f.write_str(" l=-")?,
        }
        write!(f, " n={}", owner.session)?;
        if format != FORMAT {
            write!(f, " p={}", self.offset_syncs.map_or_else(|| "-".to_owned(), OffsetSyncs::to_text))?;
        }
        if format == FORMAT_WITH_RULES {
            write!(f, " r={}", self.rules.to_text())?;
        }
        Ok(())
    }
}

impl FromStr for CommitMetadata {
    type Err = UnknownFormat;

    fn from_str(text: &str) -> Result<Self, UnknownFormat> {
        let (format, text) = text.split_once(' ').ok_or(UnknownFormat)?;
        let (text, rules) = match format {
            FORMAT | FORMAT_WITH_OFFSET_SYNCS => (text, RuleHistory::default()),
            FORMAT_WITH_RULES => {
                let (text, rules) = text.split_once(" r=").ok_or(UnknownFormat)?;
                (text, RuleHistory::parse(rules).ok_or(UnknownFormat)?)
            }
            _ => return Err(UnknownFormat),
        };
        let mut words = text.split(' ');
        let mut field = |key: &str| words.next().and_then(|word| word.strip_prefix(key)).ok_or(UnknownFormat);
        let fleet = FleetId::new(field("f=")?).map_err(|_| UnknownFormat)?;
        let route_incarnation = Revision(parse_counter(field("i=")?)?);
        let source_topic_id = topic_id(field("s=")?)?;
        let target_topic_id = topic_id(field("t=")?)?;
        let epoch = Epoch(parse_counter(field("e=")?)?);
        let leader_epoch = match field("l=")? {
            "-" => None,
            epoch => Some(LeaderEpoch(number(epoch)?)),
        };
        let session = field("n=")?.parse().map_err(|_| UnknownFormat)?;
        let offset_syncs = match (format != FORMAT).then(|| field("p=")).transpose()? {
            None => None,
            Some("-") if format == FORMAT_WITH_RULES => None,
            Some(text) => Some(OffsetSyncs::parse(text).ok_or(UnknownFormat)?),
        };
        if words.next().is_some() {
            return Err(UnknownFormat);
        }
        let owner = Owner { epoch, session };
        Ok(Self {
            identity: Identity { fleet, route_incarnation, source_topic_id, target_topic_id, owner },
            leader_epoch,
            offset_syncs,
            rules,
        })
    }
}

fn number<T: FromStr>(text: &str) -> Result<T, UnknownFormat> {
    text.parse().map_err(|_| UnknownFormat)
}

/// Parses a number that is later incremented. It needs a limit, because any client that may commit to the group can
/// write any value.
fn parse_counter(text: &str) -> Result<u64, UnknownFormat> {
    number(text).and_then(|number| if number <= COUNTER_MAX { Ok(number) } else { Err(UnknownFormat) })
}

fn topic_id(text: &str) -> Result<TopicId, UnknownFormat> {
    match text {
        "-" => Ok(TopicId::NONE),
        text => uuid::Uuid::try_parse(text).map(TopicId).map_err(|_| UnknownFormat),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity() -> Identity {
        Identity {
            fleet: FleetId::new("f1").expect("legal"),
            route_incarnation: Revision(4),
            source_topic_id: TopicId(uuid::Uuid::from_u128(7)),
            target_topic_id: TopicId::NONE,
            owner: Owner { epoch: Epoch(9), session: SessionId::from_number(77) },
        }
    }

    fn stored(leader_epoch: Option<LeaderEpoch>) -> CommittedOffset {
        let position = Position { next_offset: NextOffset(5), leader_epoch };
        CommittedOffset::new(position, CommittedBy::Us(identity()))
    }

    #[test]
    fn rules_survive_the_round_trip_with_and_without_offset_syncs() {
        let rules = RuleHistory::parse(r#"[{"from":0,"rules":{"filter":{"keep_key":["é r= p="]}}}]"#).unwrap();
        for offset_syncs in [None, Some(OffsetSyncs::begin("t", 5, 9))] {
            let written = CommittedOffset { offset_syncs, rules: rules.clone(), ..stored(None) };
            assert!(written.metadata().starts_with("rpl3 "));
            assert_eq!(CommittedOffset::parse(NextOffset(5), None, &written.metadata()), written);
        }
    }

    #[test]
    fn metadata_survives_the_round_trip() {
        for leader_epoch in [None, Some(LeaderEpoch(0)), Some(LeaderEpoch(31))] {
            let written = stored(leader_epoch);
            assert!(written.metadata().is_ascii());
            assert_eq!(CommittedOffset::parse(NextOffset(5), None, &written.metadata()), written);
            let with_offset_syncs = CommittedOffset { offset_syncs: Some(OffsetSyncs::begin("t", 5, 9)), ..written };
            assert_eq!(CommittedOffset::parse(NextOffset(5), None, &with_offset_syncs.metadata()), with_offset_syncs);
        }
    }

    #[test]
    fn damaged_metadata_is_detected() {
        let text = stored(Some(LeaderEpoch(3))).metadata();
        for end in 0..text.len() - 26 {
            let damaged = &text[..end];
            let parsed = CommittedOffset::parse(NextOffset(5), None, damaged);
            assert_eq!(parsed.epoch(), Epoch(0), "{damaged:?} was taken for ours");
        }
        for (field, value) in [(" e=9", " e=18446744073709551615"), (" i=4", " i=9223372036854775807")] {
            let beyond = text.replace(field, value);
            assert_eq!(
                CommittedOffset::parse(NextOffset(5), None, &beyond).committed_by,
                CommittedBy::Unreadable(beyond)
            );
        }
        let longer = format!("{text} x=1");
        assert_eq!(CommittedOffset::parse(NextOffset(5), None, &longer).committed_by, CommittedBy::Unreadable(longer));
    }

    #[test]
    fn another_tools_offset_is_used_and_counts_as_epoch_zero() {
        let theirs = CommittedOffset::parse(NextOffset(5), None, "");
        assert_eq!(theirs.epoch(), Epoch(0));
        assert_eq!(identity().mismatch(&theirs.committed_by, Revision(4)), None);
    }

    #[test]
    fn re_created_topics_other_fleets_and_other_incarnations_are_distinguished() {
        let mine = identity();
        let mismatch = |other: &Identity| mine.mismatch(&CommittedBy::Us(other.clone()), Revision(2));
        let mut other = identity();
        other.owner.epoch = Epoch(1);
        assert_eq!(mismatch(&other), None, "owners differ at each claim");
        for (incarnation, is_its_own) in [(1, false), (2, true), (3, true), (5, false)] {
            other.route_incarnation = Revision(incarnation);
            let reason = mismatch(&other);
            assert_eq!(reason.is_none(), is_its_own, "{incarnation}");
            assert!(is_its_own || matches!(reason, Some(Reason::ForeignOffset { .. })));
        }
        other.source_topic_id = TopicId(uuid::Uuid::from_u128(8));
        let reason = mismatch(&other);
        assert!(matches!(reason, Some(Reason::TopicRecreated { side: Side::Source, .. })), "{reason:?}");
    }

    #[test]
    fn owners_are_compared_by_epoch_then_by_session() {
        let owner = |epoch, session| Owner { epoch: Epoch(epoch), session: SessionId::from_number(session) };
        assert!(owner(2, 1) > owner(1, 9) && owner(2, 2) > owner(2, 1));
    }
}
