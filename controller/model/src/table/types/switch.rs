//! What the commands of a switch contain.

use std::collections::{BTreeMap, BTreeSet};

use common::batch_filter::CopiedAhead;
use common::ids::{RouteName, RoutePartition, TopicName};
use common::offsets::NextOffset;

use super::checkpoint::Checkpoint;

/// What an operator has requested of a switch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SwitchPlan {
    /// The source topics. Empty for the whole route.
    pub topics: BTreeSet<TopicName>,
    /// The reverse route.
    pub reverse_route: RouteName,
    pub kind: SwitchKind,
    pub accepted: BTreeSet<Risk>,
    /// The names of single codes that are accepted. Since format 17.
    pub accepted_codes: BTreeSet<String>,
    /// Whether the leader advances the switch without further requests.
    pub detached: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum SwitchKind {
    /// The applications stop, and the switch waits until the target has everything. It also ends a rolling switch.
    #[default]
    Planned,
    /// The source is lost, so nothing is waited for. Only the target must pass its check.
    Failover,
    /// The route continues beside the reverse route, until a later switch of one of them.
    RollingStart,
}

impl SwitchKind {
    /// From the flags `now` and `rolling` of a command or a message. They exclude each other.
    pub fn from_flags(now: bool, rolling: bool) -> Self {
        match (now, rolling) {
            (true, _) => Self::Failover,
            (false, true) => Self::RollingStart,
            (false, false) => Self::Planned,
        }
    }
}

common::named_enums! {
    /// What can lose, skip or repeat records, and does not pass with time. Add new ones at the end: the order tells which data
    /// format has them.
    Risk {
        GroupsAhead = "groups-ahead",
        UnreadRecords = "unread-records",
        LostRecords = "lost-records",
        OtherCluster = "other-cluster",
        SplitGroups = "split-groups",
        OffsetsDiffer = "offsets-differ",
        StrandedRecords = "stranded-records",
        SharedTarget = "shared-target",
        FedSource = "fed-source",
        StaleKeys = "stale-keys",
        MissingSchemas = "missing-schemas",
        OpenTransactions = "open-transactions",
        RepeatedRecords = "repeated-records",
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SwitchChange {
    Pause,
    /// Replaces `Pause` at the start of a rolling switch of a whole route, whose other topics stay one-way.
    PauseTopics {
        topics: BTreeSet<TopicName>,
    },
    /// Resumes copying, because records arrived before the pause took effect.
    Drain,
    /// The first cutover of a partition is final.
    NoteCutovers(Vec<Cutover>),
    /// A consistent failover is about to copy records out of order, or has copied these. Since data format 17.
    CopyAhead {
        copied: BTreeMap<RoutePartition, Vec<CopiedAhead>>,
    },
}

/// Where the route ends in one partition, and the reverse route starts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cutover {
    /// By the name of the source topic. It has no row if only the target has it.
    pub partition: RoutePartition,
    /// An offset of the target.
    pub start_offset: NextOffset,
    /// As the target has confirmed it.
    pub checkpoint: Option<Checkpoint>,
}

impl SwitchPlan {
    /// A planned switch of a whole route, with this reverse route and without flags.
    pub fn whole(reverse_route: RouteName) -> Self {
        let (topics, accepted, accepted_codes) = Default::default();
        Self { topics, reverse_route, kind: SwitchKind::Planned, accepted, accepted_codes, detached: false }
    }

    pub fn is_planned(&self) -> bool {
        self.kind == SwitchKind::Planned
    }

    pub fn is_failover(&self) -> bool {
        self.kind == SwitchKind::Failover
    }

    pub fn starts_rolling(&self) -> bool {
        self.kind == SwitchKind::RollingStart
    }

    pub fn is_whole(&self) -> bool {
        self.topics.is_empty()
    }

    /// The values of `--accept`.
    pub fn accepted_names(&self) -> impl Iterator<Item = &str> {
        self.accepted.iter().map(|risk| risk.name()).chain(self.accepted_codes.iter().map(String::as_str))
    }

    pub fn covers(&self, topic: &TopicName) -> bool {
        self.is_whole() || self.topics.contains(topic)
    }

    /// Whether a switch in progress can continue with this plan. The start of a rolling switch has other checks than a
    /// switch, so only a failover takes over from it.
    pub fn can_replace(&self, known: &Self) -> bool {
        self.topics == known.topics && (self.starts_rolling() == known.starts_rolling() || self.is_failover())
    }

    /// Whether it covers one of these topics. An empty set stands for the whole route.
    pub fn overlaps(&self, topics: &BTreeSet<TopicName>) -> bool {
        topics.is_empty() || topics.iter().any(|topic| self.covers(topic))
    }
}
