//! Requests the translations that the groups of a sync need, and enters the results into their positions.
//!
//! Each position is translated from the group's home to its standby. A doubted offset at the standby is also translated
//! back, which gives its `Lead`. So are all offsets there if a move may take them along.

use std::collections::{BTreeMap, BTreeSet};

use common::by_side::BySide;
use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::client::admin::GroupType;
use kafka_core::error::Error;
use logs::translation::group_offset::{Request, Translated};
use logs::translation::offset::{HomeOffset, OtherOffset};
use logs::translation::pair::Outcome;
use model::table::Risk;

use crate::clusters::Cluster;
use crate::routes::groups::group::{Group, Lead};
use crate::routes::groups::memory::Author;
use crate::routes::groups::move_requests::RouteMoves;
use crate::routes::groups::moves::MoveOptions;
use crate::routes::groups::status::{GroupState, Position, RereadReason};
use crate::routes::groups::view::GroupsView;

pub(crate) struct Requests {
    pub all: Vec<Request>,
    /// The indexes of the group and of the position, for each request. An offset that is taken along has no position.
    owners: Vec<(usize, Option<usize>)>,
}

/// High watermarks of one cluster.
type Ends = BTreeMap<TopicPartition, Result<i64, Error>>;

impl Requests {
    /// Blocks if an offset at a standby must be compared with the end of its partition.
    pub fn of(
        view: &GroupsView,
        clusters: BySide<&Cluster>,
        requested: &RouteMoves,
        groups: &mut [Group],
    ) -> Result<Self, Error> {
        let positions = groups.iter().map(|group| group.status.positions.len()).sum();
        let mut requests = Self { all: Vec::with_capacity(positions), owners: Vec::with_capacity(positions) };
        for standby in Side::BOTH {
            let ends = read_ends(clusters[standby], standby, requested, groups)?;
            for (index, group) in groups.iter_mut().enumerate().filter(|(_, group)| group.standby_side() == standby) {
                let request = requested.moves.get(&group.status.name);
                requests.add(view, index, request, &ends, group);
                let home = view.cluster(standby.other());
                if request.is_some_and(|request| request.to == *home && !request.takes_offsets_from(home)) {
                    requests.add_from_standby(view, index, group);
                }
            }
        }
        Ok(requests)
    }

    fn add(
        &mut self,
        view: &GroupsView,
        group_index: usize,
        request: Option<&MoveOptions>,
        ends: &Ends,
        group: &mut Group,
    ) {
        let Group { status, memory, leads, is_synced_by_route, standby, .. } = group;
        let home = view.cluster(status.home);
        let overwriting = request.filter(|request| request.takes_offsets_from(home) && !request.is_dry_run);
        let passes_foreign_records =
            overwriting.is_some_and(|request| request.to == *home && request.accepted.contains(&Risk::UnreadRecords));
        let may_have_moved = status.group_type == GroupType::Consumer && !status.has_members_at(status.home.other());
        for (index, position) in status.positions.iter().enumerate() {
            let partition = &position.target;
            let end = match ends.get(partition).cloned().transpose() {
                Ok(end) => end,
                Err(error) => {
                    status.state.escalate(GroupState::Failing(error));
                    continue;
                }
            };
            if passes_foreign_records {
                memory.passed.extend(end.map(|end| (partition.clone(), end)));
            }
            // An offset beyond the end would skip whatever is written next.
            let current = position.committed_at_target.filter(|current| end.is_none_or(|end| *current <= end));
            let other_offset = match memory.synced.at_standby.get(partition) {
                _ if position.is_shared && overwriting.is_none() => current,
                Some(synced) if position.committed_at_target.is_some() => Some(synced.next_offset.0),
                _ if overwriting.is_some() => None,
                _ => current,
            };
            let forward = Request {
                group: status.name.clone(),
                source: position.at(status.home, Side::Source).clone(),
                home: status.home,
                offset: HomeOffset::new(position.next_at_source),
                other_offset: other_offset.max(memory.passed.get(partition).copied()).map(OtherOffset::new),
                passes_foreign_records: !*is_synced_by_route,
                is_shared: position.is_shared,
                is_thorough: request.is_some(),
            };
            let end_at_failover =
                view.flows.topic(&forward.source).end_at_failover(status.home.other(), partition.partition);
            if standby.is_some() {
                memory.watch_failover(position, end_at_failover);
            }
            let precedes_failover = standby.is_some() && memory.precedes_failover(position, end_at_failover);
            match current {
                _ if position.is_shared || !may_have_moved => _ = leads.insert(partition.clone(), Lead::Untranslatable),
                None => _ = leads.insert(partition.clone(), Lead::Yes),
                Some(_) if precedes_failover => _ = leads.insert(partition.clone(), Lead::BeforeFailover),
                Some(offset) if memory.doubted.contains(partition) => {
                    let home = status.home.other();
                    let offset = HomeOffset::new(offset);
                    self.all.push(Request { home, offset, other_offset: None, is_thorough: true, ..forward.clone() });
                    self.owners.push((group_index, Some(index)));
                }
                Some(_) => {}
            }
            self.all.push(forward);
            self.owners.push((group_index, Some(index)));
        }
    }

    fn add_from_standby(&mut self, view: &GroupsView, group_index: usize, group: &mut Group) {
        let Group { status, memory, standby: Some(standby), .. } = group else { return };
        let are_own =
            standby.known.iter().all(|(partition, offset)| memory.synced.author(partition, offset) == Author::Known);
        let follows_home = are_own && standby.extra.is_empty() && memory.diverged_at.is_none();
        if follows_home || status.is_shared() {
            return;
        }
        status.repeated_from_standby = Some(0);
        let side = status.home.other();
        let at_home = BTreeMap::from_iter(status.positions.iter().map(|one| (&one.target, one.next_at_source)));
        for (partition, offset) in standby.known.iter().chain(&standby.extra) {
            let source = if side == Side::Source { Some(partition.clone()) } else { view.counterpart(side, partition) };
            let Some(source) = source else { continue };
            self.all.push(Request {
                group: status.name.clone(),
                source,
                home: side,
                offset: HomeOffset::new(offset.next_offset.0),
                other_offset: at_home.get(partition).copied().map(OtherOffset::new),
                passes_foreign_records: false,
                is_shared: false,
                is_thorough: true,
            });
            self.owners.push((group_index, None));
        }
    }

    /// `groups` must be those of `of`.
    pub fn enter(&self, outcomes: Vec<Outcome>, groups: &mut [Group]) {
        for ((request, &(group, position)), outcome) in self.all.iter().zip(&self.owners).zip(outcomes) {
            let Group { status, leads, .. } = &mut groups[group];
            let Some(position) = position else {
                let finished = outcome.ok().flatten().filter(|translated| !translated.may_improve);
                let both = status.repeated_from_standby.zip(finished);
                status.repeated_from_standby = both.map(|(records, translated)| records + translated.repeated_max);
                continue;
            };
            let position = &mut status.positions[position];
            if request.home != status.home {
                leads.extend(lead(position, &outcome).map(|lead| (position.target.clone(), lead)));
                continue;
            }
            match outcome {
                Ok(Some(translated)) => set_translation(position, translated),
                Ok(None) => {}
                Err(error) => status.state.escalate(GroupState::Failing(error)),
            }
        }
    }
}

/// Sends no request while all offsets at this standby are the route's own.
fn read_ends(cluster: &Cluster, standby: Side, requested: &RouteMoves, groups: &[Group]) -> Result<Ends, Error> {
    let mut partitions = BTreeSet::new();
    for Group { status, memory, .. } in groups.iter().filter(|group| group.standby_side() == standby) {
        let is_overwritten = requested.moves.get(&status.name).is_some_and(|request| request.offsets_from.is_some());
        for Position { target, committed_at_target, .. } in &status.positions {
            let is_unknown = committed_at_target.is_some() && !memory.synced.at_standby.contains_key(target);
            if is_overwritten || is_unknown || memory.doubted.contains(target) {
                partitions.insert(target.clone());
            }
        }
    }
    let partitions = Vec::from_iter(partitions);
    let ends = cluster.fresh().ends(&partitions)?;
    Ok(partitions.into_iter().zip(ends.into_iter().map(|end| end.map(|end| end.0))).collect())
}

fn lead(position: &Position, back: &Outcome) -> Option<Lead> {
    let back = match back {
        Ok(back) => back.as_ref()?,
        Err(error) if error.is_retryable() => return None,
        Err(_) => return Some(Lead::Untranslatable),
    };
    if back.offset > OtherOffset::new(position.next_at_source).max(back.log_start) {
        Some(Lead::Yes)
    } else if back.may_improve {
        None
    } else if back.translated_until.is_some() || back.is_held {
        Some(Lead::No)
    } else {
        Some(Lead::Untranslatable)
    }
}

fn set_translation(position: &mut Position, translated: Translated) {
    position.next_at_target = Some(translated.offset.get());
    position.target_start = translated.log_start.get();
    position.purged_from = translated.purged_from.map(OtherOffset::get);
    position.is_copied = !translated.may_improve;
    position.is_exact = translated.is_exact;
    position.translated_until = translated.translated_until.map(HomeOffset::get);
    position.missing = translated.missing;
    position.repeated_max = translated.repeated_max;
    position.is_held = translated.is_held;
    position.has_unread_late_copy = translated.has_unread_late_copy;
    position.settled_until = translated.settled_until.map(HomeOffset::get);
    position.preexisting_offsets = translated.preexisting_offsets;
    position.skip_reason = translated.skip_reason;
    if translated.is_held {
        position.reread_reason = Some(RereadReason::OtherProducer);
    } else if translated.repeated_max > 0 && translated.translated_until.is_some() {
        position.reread_reason = Some(RereadReason::TwoWriters);
    } else if !translated.has_later_copies {
        position.reread_reason = None;
    }
}
