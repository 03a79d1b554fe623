//! What each data format has added to the rules of commands. A feature is never removed, and keeps its format.
//!
//! Each leader first enables the format of the previous release, so only commands of old logs are applied without its
//! features. They must still be applied by the rules of their time: controllers have their snapshots at different log
//! indexes, and other rules would give them different tables. Nothing outside the table depends on a feature.

/// A rule that applies once its data format is enabled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Feature {
    /// The table keeps where each partition was last copied, and when its source last responded.
    Checkpoints,
    /// The table keeps the switches in progress, and the leader executes them.
    SwitchesInProgress,
    /// A switch begins an account of the records that remain at its source.
    StrandedRecords,
    /// The table keeps how far the tombstones of a topic were checked.
    TombstoneChecks,
    /// A topic remembers the removed routes that have written its target topic.
    FormerWriters,
    /// A switch can copy in both directions.
    RollingSwitch,
    /// The table keeps at which cluster each consumer group is at home.
    GroupHomes,
    /// The table keeps when a source topic was found, went missing, or was created again.
    TopicHistory,
    /// The table keeps where the copies of a partition begin, until the topic is copied anew.
    FirstCopies,
    /// A reverse route leaves out topics by name, without patterns.
    LeftOutTopics,
    /// A reverse route stays one when its original route is removed.
    OutlivedOriginals,
    /// An account of stranded records tells whether its switch was a failover.
    FailoverAccounts,
    /// A route remembers the stranded records that are settled.
    SettledRecords,
    /// The table keeps which schema ids the copies of a topic have.
    SchemaIds,
    /// A route that translates schema ids holds records whose ids are ambiguous.
    AmbiguousIds,
    /// The table keeps the subjects that a removed topic may have left in IMPORT mode.
    LeftImports,
    /// A rolling switch remembers what its target had at the start, so that a cancel knows what has happened since.
    RollingBaselines,
    /// The reverse route has a topic as soon as that is switched by name, without an inspection.
    ImmediateReverseTopics,
    /// The table keeps what the audit has reported.
    Audits,
    /// The table keeps the ACLs with which the fleet denies writes to a standby.
    Fences,
    /// A request id is refused for another command than its first. Earlier releases compute other fingerprints.
    ComparedRequests,
    /// An election is an event.
    ElectionEvents,
    /// An account of stranded records tells whether a topic is compacted.
    CompactedAccounts,
    /// A route remembers its last switch.
    LastSwitches,
    /// A switch removes those topics from the reverse route that the original route has lost.
    FollowedRemovals,
    /// Each route has a purpose.
    Purposes,
    /// A topic that joins a rolling switch from its target brings the homes of its groups along.
    JoiningHomes,
    /// The table keeps which topics were copied by routes that no longer have them.
    FormerCopies,
}

impl Feature {
    /// The first data format that has it.
    pub const fn format(self) -> u8 {
        match self {
            Self::Checkpoints | Self::SwitchesInProgress | Self::StrandedRecords => 12,
            Self::TombstoneChecks | Self::FormerWriters => 13,
            Self::RollingSwitch
            | Self::GroupHomes
            | Self::TopicHistory
            | Self::FirstCopies
            | Self::LeftOutTopics
            | Self::OutlivedOriginals
            | Self::FailoverAccounts
            | Self::SettledRecords
            | Self::SchemaIds
            | Self::AmbiguousIds
            | Self::LeftImports => 15,
            Self::RollingBaselines | Self::ImmediateReverseTopics | Self::Audits | Self::Fences => 16,
            Self::ComparedRequests
            | Self::ElectionEvents
            | Self::CompactedAccounts
            | Self::LastSwitches
            | Self::FollowedRemovals => 17,
            Self::Purposes | Self::JoiningHomes | Self::FormerCopies => 18,
        }
    }
}
