//! Compares the offset of each partition at the standby with its translation. `docs/design/groups.md` has the usual cases.
//! An offset that is greater than the translation has these further ones:
//!
//! - If it is past the original of an unread late copy, it is set back, unless it is someone else's or is ahead of the
//!   home's.
//! - If it is from before a failover away from the standby, it stays and counts as synced. A planned switch or a move
//!   sets it back.
//! - With `--rewind-groups on`, a running route replaces it, and also a reset offset, if the group's home is the source
//!   and all its translations are exact.

use std::collections::{BTreeMap, BTreeSet};

use common::bug::{self, Bug};
use common::ids::TopicPartition;
use common::offsets::NextOffset;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::{Error, ErrorKind};

use crate::routes::groups::group::{Lead, StandbyOffsets};
use crate::routes::groups::memory::{Author, Offsets, SyncedOffsets};
use crate::routes::groups::status::{GroupState, Position, Standing};

/// With the offset appended, the metadata of a commit that skips purged records and has no other metadata. No later
/// leader can translate that offset again, so only this tells it from the progress of a consumer at the standby.
const PURGE_NOTE: &str = "replisome: purged before ";
/// The same for another commit of a group that nobody has named. By it, a later route or fleet knows that the offset is not
/// that of an application of the standby.
const SYNC_NOTE: &str = "replisome: synced to ";

/// A group at its standby.
pub(crate) struct Standby<'a> {
    pub current: &'a StandbyOffsets,
    pub synced: &'a SyncedOffsets,
    /// For the doubted partitions, as far as their offsets have been translated back.
    pub leads: &'a BTreeMap<TopicPartition, Lead>,
    pub has_members: bool,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Rules {
    /// The offsets that may go back.
    pub rewinds: Commits,
    /// The offsets that are deleted if the home has none.
    pub deletes: Commits,
    /// Whether unchanged offsets are committed again, so that they do not expire.
    pub recommits_unchanged: bool,
    /// Whether a commit without metadata gets `SYNC_NOTE`.
    pub signs_commits: bool,
}

/// A set of commits at the standby. Each includes the previous ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) enum Commits {
    #[default]
    None,
    /// See `Author::Known`.
    Known,
    /// Also those of an unknown author that have no lead, and those from before a failover.
    Presumed,
    All,
}

#[derive(Default)]
pub(crate) struct CommitPlan {
    pub commits: Offsets,
    pub deletions: Vec<TopicPartition>,
    /// The offsets that are right already.
    pub current: Offsets,
    /// The partitions whose offsets stay although they are greater than the translation: the group has read that far.
    pub kept: BTreeSet<TopicPartition>,
    /// The partitions whose `Lead` matters.
    pub doubted: BTreeSet<TopicPartition>,
    /// The state of the group if the commit succeeds.
    pub state: GroupState,
    /// One for each position, if the commit succeeds.
    pub standings: Vec<Standing>,
    /// Whether `commits` sets an offset back.
    pub has_rewinds: bool,
    /// Whether commits of someone else stay at the standby.
    pub has_other_commits: bool,
    /// Whether the home has commits, or may have some, that the standby has never got.
    pub has_home_commits: bool,
}

/// The decision for one partition.
enum Step {
    Current(GroupOffset),
    Commit(GroupOffset),
    Rewind(GroupOffset),
    Keep(GroupOffset),
    Undecided,
    Ahead,
    InUse,
    /// The standby may have withheld its offset.
    Withheld,
}

pub(crate) fn plan(positions: &[Position], standby: &Standby<'_>, rules: Rules) -> CommitPlan {
    let mut plan = CommitPlan::default();
    let mut rewinds = Offsets::new();
    for position in positions {
        let partition = position.target.clone();
        let current = standby.current.known.get(&partition);
        let author = current.map(|current| standby.synced.author(&partition, current));
        let is_own = author.is_none_or(|author| author == Author::Known);
        let Some(translated) = position.next_at_target else {
            plan.standings.push(if is_own { Standing::Follows } else { Standing::Unknown });
            continue;
        };
        let translated = NextOffset(translated + i64::from(bug::is(Bug::GroupAhead)));
        if current.is_some_and(|current| current.next_offset > translated) && author != Some(Author::Other) {
            plan.doubted.insert(partition.clone());
        }
        // A source also returns no offset while its share coordinator is unavailable.
        let step =
            decide(position, translated, standby, if position.is_assumed { Commits::None } else { rules.rewinds });
        if let Step::Current(offset) | Step::Keep(offset) = &step {
            // With its leader epoch, the next leader would take the offset for that of a tester.
            let has_leader_epoch = current.is_some_and(|current| current.leader_epoch.is_some());
            if rules.recommits_unchanged || has_leader_epoch {
                plan.commits.insert(partition.clone(), offset.clone());
            }
        } else {
            plan.has_home_commits |= standby.synced.home_offset(position) != Some(position.next_at_source);
        }
        let standing = match &step {
            Step::InUse => Standing::SetBack,
            Step::Commit(_) if standby.has_members && author == Some(Author::Other) => Standing::SetBack,
            Step::Ahead if !is_own => Standing::Ahead,
            Step::Keep(kept) if !is_own => Standing::Presumed { lead: kept.next_offset.0.abs_diff(translated.0) },
            Step::Undecided => Standing::Unknown,
            _ => Standing::Follows,
        };
        plan.has_other_commits |= matches!(standing, Standing::Ahead | Standing::SetBack);
        plan.standings.push(standing);
        match step {
            Step::Current(offset) => _ = plan.current.insert(partition, offset),
            Step::Commit(offset) => _ = plan.commits.insert(partition, offset),
            Step::Rewind(offset) => _ = rewinds.insert(partition, offset),
            Step::Keep(offset) => {
                if is_own {
                    plan.current.insert(partition.clone(), offset);
                }
                plan.kept.insert(partition);
            }
            Step::Undecided => plan.state.escalate(GroupState::Copying),
            Step::Ahead => plan.state.escalate(GroupState::Ahead),
            Step::InUse => plan.state.escalate(GroupState::InUse),
            Step::Withheld => plan.state.escalate(GroupState::Failing(unknown_offset_error(&partition))),
        }
    }
    plan.add_rewinds(rewinds);
    plan.add_deletions(standby, rules.deletes);
    if rules.signs_commits {
        let unsigned = plan.commits.iter_mut().filter(|(_, offset)| offset.metadata.is_empty());
        for (_, offset) in unsigned.filter(|(partition, _)| !plan.kept.contains(*partition)) {
            offset.metadata = format!("{SYNC_NOTE}{}", offset.next_offset.0);
        }
    }
    if standby.has_members {
        plan.cancel_changes();
        plan.state = GroupState::InUse;
    }
    plan
}

fn decide(position: &Position, translated: NextOffset, standby: &Standby<'_>, rewinds: Commits) -> Step {
    if rewinds < Commits::All && standby.current.unknown.get(&position.target).is_some_and(|end| translated < *end) {
        return Step::Withheld;
    }
    let current = standby.current.known.get(&position.target);
    let new = new_offset(position, translated, current);
    let Some(current) = current else { return Step::Commit(new) };
    if current.next_offset == translated && without_note(&current.metadata) == without_note(&new.metadata) {
        return Step::Current(new);
    }
    if rewinds == Commits::All {
        return Step::Commit(new);
    }
    if current.next_offset > translated {
        return decide_greater(position, current, new, standby, rewinds);
    }
    let last = standby.synced.at_standby.get(&position.target);
    let was_reset = last.is_some_and(|last| current.next_offset < last.next_offset);
    let was_metadata_replaced = current.next_offset == translated && last == Some(&new);
    // A group that reads at the standby must not lose records because retention passes its old offset at home.
    let reads_purged =
        position.purged_from.is_some_and(|from| (from + 1..translated.0).contains(&current.next_offset.0))
            && standby.synced.author(&position.target, current) != Author::Known
            && current.metadata != purge_note(current.next_offset);
    // Neither may it lose the records that the target had before the route began.
    let reads_own_records = position.preexisting_offsets > 0
        && current.next_offset.0 < position.target_start.saturating_add_unsigned(position.preexisting_offsets)
        && standby.synced.author(&position.target, current) != Author::Known;
    if was_reset || was_metadata_replaced || reads_purged || reads_own_records {
        Step::InUse
    } else {
        Step::Commit(new)
    }
}

/// For an offset at the standby that is greater than the translated one.
fn decide_greater(
    position: &Position,
    current: &GroupOffset,
    new: GroupOffset,
    standby: &Standby<'_>,
    rewinds: Commits,
) -> Step {
    let was_reset_at_home = standby.synced.home_offset(position).is_some_and(|last| position.next_at_source < last);
    // A comparison that has reached its limit can be far too early.
    let is_reliable = position.translated_until.is_some() || position.is_held;
    let keep = || Step::Keep(GroupOffset { leader_epoch: None, ..current.clone() });
    let needed = match (standby.synced.author(&position.target, current), standby.leads.get(&position.target)) {
        // An earlier leader can have committed it before that copy arrived.
        (Author::Unknown, Some(Lead::No)) if position.has_unread_late_copy => Commits::Known,
        (Author::Unknown, Some(Lead::BeforeFailover)) if position.has_unread_late_copy && rewinds >= Commits::Known => {
            Commits::Known
        }
        (_, Some(Lead::BeforeFailover)) if rewinds == Commits::Presumed => Commits::Presumed,
        (_, Some(Lead::BeforeFailover)) => return keep(),
        (Author::Other, _) => Commits::All,
        (Author::Known, _) if was_reset_at_home || position.has_unread_late_copy => Commits::Known,
        (_, None) => return Step::Undecided,
        (Author::Unknown, Some(Lead::No)) if rewinds == Commits::Presumed => Commits::Presumed,
        (_, Some(Lead::No)) => return keep(),
        (Author::Known, Some(Lead::Yes)) if is_reliable => Commits::Known,
        (Author::Known, _) => Commits::Presumed,
        (Author::Unknown, _) => Commits::All,
    };
    if rewinds >= needed { Step::Rewind(new) } else { Step::Ahead }
}

/// The metadata describes all records before the exact offset. If Kafka Streams got it with an earlier offset, it would
/// drop records as late.
fn new_offset(position: &Position, next_offset: NextOffset, current: Option<&GroupOffset>) -> GroupOffset {
    let metadata = match current {
        _ if position.is_exact => without_note(&position.metadata),
        Some(current) if current.next_offset <= next_offset => without_note(&current.metadata),
        _ => "",
    };
    let needs_note = metadata.is_empty() && position.purged_from.is_some();
    let metadata = if needs_note { purge_note(next_offset) } else { metadata.to_owned() };
    GroupOffset { next_offset, leader_epoch: None, metadata }
}

impl CommitPlan {
    pub fn has_changes(&self) -> bool {
        !self.commits.is_empty() || !self.deletions.is_empty()
    }

    pub fn cancel_changes(&mut self) {
        self.commits.clear();
        self.deletions.clear();
        self.has_rewinds = false;
    }

    /// For a group whose offsets at the standby are its own. Even equal ones do not become the route's.
    pub fn leave_alone(&mut self, positions: &[Position], has_members: bool) {
        let standing = |position: &Position| match (position.committed_at_target, position.next_at_target) {
            (_, None) => Standing::Unknown,
            (Some(own), Some(translated)) if own > translated => Standing::Ahead,
            (Some(own), Some(translated)) if own < translated => Standing::SetBack,
            _ => Standing::Follows,
        };
        let differs = |one: &Position| one.next_at_target.is_some() && one.next_at_target != one.committed_at_target;
        let standings = Vec::from_iter(positions.iter().map(standing));
        let has_other_commits = self.has_other_commits || positions.iter().any(differs);
        let state = if standings.contains(&Standing::Ahead) && !has_members {
            GroupState::Ahead
        } else if has_members || positions.iter().any(differs) {
            GroupState::InUse
        } else {
            GroupState::Synced
        };
        *self =
            Self { standings, state, has_other_commits, has_home_commits: self.has_home_commits, ..Self::default() };
    }

    /// A consumer at the standby also needs the offsets of its quiet partitions.
    fn add_rewinds(&mut self, rewinds: Offsets) {
        if rewinds.is_empty() {
            return;
        }
        if self.has_other_commits {
            self.state.escalate(GroupState::Ahead);
        } else {
            self.has_rewinds = true;
            self.commits.extend(rewinds);
        }
    }

    fn add_deletions(&mut self, standby: &Standby<'_>, deletes: Commits) {
        let extra = &standby.current.extra;
        if deletes < Commits::All {
            self.has_other_commits |=
                extra.iter().any(|(partition, offset)| standby.synced.author(partition, offset) != Author::Known);
        }
        if deletes > Commits::None && !self.has_other_commits {
            self.deletions = extra.keys().cloned().collect();
        }
    }
}

fn unknown_offset_error(partition: &TopicPartition) -> Error {
    let text = format!(
        "the target returns no start offset in {partition}, as it also does while a share coordinator is unavailable, \
         so a new one could set the group back; if this lasts, grant ClusterAction at the target, or give the group \
         a start offset there with kafka-share-groups"
    );
    Error::new(ErrorKind::ClusterDenied, text)
}

fn purge_note(offset: NextOffset) -> String {
    format!("{PURGE_NOTE}{}", offset.0)
}

/// Whether a route has committed this offset, as far as its metadata tells.
pub(crate) fn is_signed(offset: &GroupOffset) -> bool {
    let number = [PURGE_NOTE, SYNC_NOTE].into_iter().find_map(|note| offset.metadata.strip_prefix(note));
    number.is_some_and(|number| number.parse() == Ok(offset.next_offset.0))
}

fn without_note(metadata: &str) -> &str {
    if metadata.starts_with(PURGE_NOTE) || metadata.starts_with(SYNC_NOTE) { "" } else { metadata }
}

#[cfg(test)]
#[path = "offsets_test.rs"]
mod tests;
