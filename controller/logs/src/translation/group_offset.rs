//! The offset of a group that `Pair` is to translate, and its result. `first_unread` defines the terms.

use common::ids::TopicPartition;
use common::reason::Side;

use super::offset::{HomeOffset, OtherOffset};

/// The offset of a group in one partition.
#[derive(Clone, Debug)]
pub struct Request {
    pub group: String,
    /// The partition at the route's source, whichever cluster is the home. `Flows` must have its topic.
    pub source: TopicPartition,
    pub home: Side,
    /// The committed offset at home.
    pub offset: HomeOffset,
    /// The group's offset at the other cluster, if the route or the group's own consumers have committed it. Records of
    /// other producers before it count as read. The result is lower only for an unread record that a route copies.
    pub other_offset: Option<OtherOffset>,
    /// Whether the result may skip records of other producers: an operator has accepted that, or another route syncs the
    /// group.
    pub passes_foreign_records: bool,
    /// Whether other routes write the target partition.
    pub is_shared: bool,
    /// Whether to fetch the end of a busy log, which the route's next commit would explain. A move needs that.
    pub is_thorough: bool,
}

/// Where a group continues at the other cluster, and what that means for it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Translated {
    /// No unread record is before this offset.
    pub offset: OtherOffset,
    pub log_start: OtherOffset,
    /// Set if `offset` skips unread records that the home has deleted: the offset of the first one.
    pub purged_from: Option<OtherOffset>,
    /// Whether the group has read records whose copy or commit is still to come, so that `offset` will advance.
    pub may_improve: bool,
    /// Whether the group is known to repeat no record. Never true together with `may_improve`.
    pub is_exact: bool,
    /// At most so many records after `offset` are read already. It leaves out those of `may_improve`.
    pub repeated_max: u64,
    /// The home offset for which `offset` is the best result: the group's own, or a lower one while `may_improve`.
    /// `None` if the group is held, or a comparison has reached its limit.
    pub translated_until: Option<HomeOffset>,
    /// How many unread records the other cluster lacks and will not get. It can be too high, but not if it should be 0.
    pub missing: u64,
    /// Whether the other cluster has committed copies after `offset`.
    pub has_later_copies: bool,
    /// Whether an unread record of another producer, at `offset`, keeps the group before records that it has read.
    pub is_held: bool,
    /// Whether the group has not read a copy that has reached its home after a failover.
    pub has_unread_late_copy: bool,
    /// The first unread record of another producer, as far as it was searched.
    pub foreign_record: Option<OtherOffset>,
    /// Set if recovered or dismissed records follow `offset`: the home offset that the group must reach to be past them.
    pub settled_until: Option<HomeOffset>,
    /// How many offsets before `offset` the target had before the route began. 0 if such records are expected there.
    pub preexisting_offsets: u64,
    pub skip_reason: Option<SkipReason>,
}

/// Why a translation can have passed records of other producers without noticing them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, thiserror::Error)]
pub enum SkipReason {
    #[error("the cluster has denied Read")]
    ReadDenied,
    #[error("several routes have written there")]
    SeveralRoutes,
    #[error("the route has changed its producer id")]
    NewProducerId,
}
