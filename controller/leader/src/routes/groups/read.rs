//! Finds the groups of a route, and reads their offsets in both clusters. The functions do blocking I/O.
//!
//! A group's *home* is the cluster where its consumers belong, and the other one is its *standby*.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::time::{Duration, Instant};

use common::by_side::BySide;
use common::identity::CommittedOffset;
use common::ids::{TopicName, TopicPartition};
use common::reason::Side;
use kafka_core::client::admin::{GroupOffsets, GroupType, ListedGroup};
use kafka_core::error::{Error, ErrorKind};
use model::name_matcher::NameMatcher;

use super::commits::{Lead, StandbyOffsets};
use super::group_types::{self, CommittedOffsets};
use super::memory::{GroupMemory, Memory, Offsets};
use super::move_requests::RouteMoves;
use super::status::{GroupState, GroupStatus, Position, RereadReason, Running};
use super::unnamed::is_refusal;
use super::view::GroupsView;
use crate::clusters::Cluster;

/// The prefix of the groups in which routes commit their own progress. They are never synced: a reverse route could
/// copy such offsets back, and so change the position of a route.
pub const ROUTE_GROUP_PREFIX: &str = "replisome.";

/// How long a route that nobody has given groups does not read those of other topics. A cluster can have thousands.
const UNRELATED_INTERVAL: Duration = Duration::from_secs(20);
/// How often a denial of `ANY_GROUP` is confirmed. A broker logs each one.
const PROBE_INTERVAL: Duration = Duration::from_secs(60);
/// A name that no ACL has.
const ANY_GROUP: &str = "any-consumer-group";

/// A group during one sync.
pub(super) struct Group {
    pub status: GroupStatus,
    pub memory: GroupMemory,
    /// Whether this route commits its offsets. If not, it only computes limits for another route that does.
    pub is_synced_by_route: bool,
    /// Whether the table must have it among the `unnamed` groups that the route follows.
    pub is_followed: bool,
    /// `None` unless both clusters have returned its offsets.
    pub standby: Option<StandbyOffsets>,
    pub leads: BTreeMap<TopicPartition, Lead>,
}

/// The ListGroups responses.
pub(super) struct Lists<'a> {
    /// Sorted by name.
    groups: BySide<Result<&'a [ListedGroup], Error>>,
    /// For `unnamed` groups: why the source lists none.
    refusal: Option<Error>,
}

#[derive(Default)]
pub(super) struct GroupReader {
    /// The compiled group filters. They are kept so that each pattern is compiled only once.
    own_matcher: Option<NameMatcher>,
    other_matchers: Vec<NameMatcher>,
    /// The consumer groups that the last sync has read.
    requested: BySide<Vec<String>>,
    unrelated: Option<Unrelated>,
    /// The last response for `ANY_GROUP`, if it was a denial.
    probed: Option<(Instant, Option<Error>)>,
}

/// The groups that had offsets only in other topics than these.
struct Unrelated {
    groups: BTreeSet<String>,
    topics: Vec<TopicName>,
    since: Instant,
}

type Response = Result<CommittedOffsets, Error>;

impl<'a> Lists<'a> {
    /// If ListGroups fails at a broker, the groups of the last sync are still synced.
    pub fn read(
        view: &GroupsView,
        BySide { source, target }: BySide<&'a Cluster>,
        memory: &Memory,
    ) -> Result<Self, Error> {
        let mut refusal = None;
        let mut list = |side: Side, cluster: &'a Cluster| match cluster.list_groups() {
            Err(error) if view.unnamed.is_some() && is_refusal(&error) => {
                if side == Side::Source {
                    refusal = Some(error);
                }
                Ok(&[][..])
            }
            listed => listed,
        };
        match list(Side::Source, source) {
            Err(error) if memory.groups.is_empty() || error.kind == ErrorKind::Authentication => Err(error),
            at_source => {
                let at_target = if view.filter.is_some() { list(Side::Target, target) } else { Ok(&[][..]) };
                Ok(Self { groups: BySide { source: at_source, target: at_target }, refusal })
            }
        }
    }

    pub fn error(&self, side: Side) -> Option<&Error> {
        self.groups[side].as_ref().err()
    }

    /// Why the sync can miss groups, or some of their topics or members.
    pub fn why_incomplete(&self, view: &GroupsView) -> Option<String> {
        if view.is_starting {
            return Some(format!("route {} has not inspected all its topics yet", view.route));
        }
        Side::BOTH.into_iter().find_map(|side| {
            let error = self.error(side)?;
            Some(format!("the groups of cluster {} are not known: {error}", view.cluster(side)))
        })
    }

    pub fn get(&self, side: Side, name: &str) -> Option<&'a ListedGroup> {
        let groups = *self.groups[side].as_ref().ok()?;
        groups[..groups.partition_point(|group| group.name.as_str() <= name)].last().filter(|group| group.name == name)
    }

    /// The groups that begin with a prefix, without those of routes: a cluster has one for each route.
    fn starting_with(&self, side: Side, prefix: &str) -> impl Iterator<Item = &'a ListedGroup> {
        let groups = self.groups[side].as_ref().copied().unwrap_or_default();
        let groups = &groups[prefix_range(groups, prefix)];
        let of_routes = prefix_range(groups, ROUTE_GROUP_PREFIX);
        groups[..of_routes.start].iter().chain(&groups[of_routes.end..])
    }
}

/// Both are sorted, so it takes one pass.
fn without<'a, 'b>(
    groups: impl Iterator<Item = &'a ListedGroup>,
    names: impl Iterator<Item = &'b String>,
) -> impl Iterator<Item = &'a ListedGroup> {
    let mut names = names.peekable();
    groups.filter(move |group| {
        while names.next_if(|name| **name < group.name).is_some() {}
        names.next_if(|name| **name == group.name).is_none()
    })
}

fn prefix_range(sorted: &[ListedGroup], prefix: &str) -> Range<usize> {
    let start = sorted.partition_point(|group| group.name.as_str() < prefix);
    start..start + sorted[start..].partition_point(|group| group.name.starts_with(prefix))
}

impl GroupReader {
    /// The consumer groups that the last sync has read at this cluster.
    pub fn requested_groups(&self, side: Side) -> &[String] {
        &self.requested[side]
    }

    /// Makes the next sync read all groups.
    pub fn forget(&mut self) {
        self.unrelated = None;
        self.probed.take_if(|(_, denial)| denial.is_some());
    }

    /// For a sync that has found no group: why the source may have some. It omits those that the account may not
    /// describe, without an error.
    pub fn why_hidden(&mut self, source: &Cluster, lists: &Lists<'_>, now: Instant) -> Result<Option<Error>, Error> {
        if lists.refusal.is_some() {
            return Ok(lists.refusal.clone());
        }
        if self.probed.as_ref().is_none_or(|(at, denial)| denial.is_some() && now >= *at + PROBE_INTERVAL) {
            let denial = match source.offsets_of_groups(&[ANY_GROUP.to_owned()])?.remove(0) {
                Err(error) if error.is_retryable() => return Err(error),
                // With Describe on the cluster, an account gets all groups, as it gets the ACLs.
                Err(error) if error.kind == ErrorKind::GroupDenied && source.acls().is_err() => {
                    Some(Error::new(error.kind, "the source hides the groups that the account may not describe"))
                }
                _ => None,
            };
            self.probed = Some((now, denial));
        }
        Ok(self.probed.as_ref().and_then(|(_, denial)| denial.clone()))
    }

    /// Whether the route itself syncs a group with this name.
    pub fn selects(&self, name: &str) -> bool {
        !name.starts_with(ROUTE_GROUP_PREFIX)
            && self.own_matcher.as_ref().is_some_and(|matcher| matcher.selects(name) == Ok(true))
    }

    /// Returns the selected groups that have an offset in a topic of the route, by name. They take their parts of
    /// `memory`, which keeps only the groups that are gone.
    pub fn read(
        &mut self,
        view: &GroupsView,
        clusters: BySide<&Cluster>,
        lists: &Lists<'_>,
        requested: &RouteMoves,
        memory: &mut Memory,
        now: Instant,
    ) -> Result<Vec<Group>, Error> {
        let last = self
            .unrelated
            .take()
            .filter(|last| now < last.since + UNRELATED_INTERVAL && last.topics.iter().eq(view.topics.keys()));
        let mut unrelated = last.unwrap_or_else(|| Unrelated {
            groups: BTreeSet::new(),
            topics: view.topics.keys().cloned().collect(),
            since: now,
        });
        let types = self.select(view, lists, memory, &unrelated.groups)?;
        let mut names = Vec::from_iter(&types);
        let mut at_source = self.read_offsets(clusters, Side::Source, &names)?;
        names.retain(|&(name, _)| {
            let is_at_source = at_source[name].as_ref().is_ok_and(|found| reads_topic(view, &found.offsets));
            let may_be_at_target = lists.get(Side::Target, name).is_some()
                || memory.groups.contains_key(name)
                || view.home(name) == Side::Target;
            self.selects(name) && (is_at_source || may_be_at_target)
        });
        let mut at_target = self.read_offsets(clusters, Side::Target, &names)?;
        let mut groups = Vec::with_capacity(names.len());
        for (name, group_type) in &types {
            let home = if self.selects(name) { view.home(name) } else { Side::Source };
            let mut responses = BySide { source: at_source.remove(name), target: at_target.remove(name) };
            let sides = || Side::BOTH.into_iter().filter_map(|side| responses[side].as_ref());
            let reads_other_topics =
                sides().all(Result::is_ok) && sides().flatten().any(|found| !found.offsets.is_empty());
            let Some(at_home) = responses[home].take() else { continue };
            let at_standby = responses[home.other()].take();
            let was_known = memory.groups.contains_key(name);
            let is_new = memory.has_synced && memory.groups.get(name).is_none_or(|known| !known.was_listed);
            // The route may lack the permission to look for a group that only the target has.
            let is_expected = was_known || home == Side::Target || lists.get(home, name).is_some();
            let is_ours = |response: &Response| response.as_ref().is_ok_and(|found| is_of_replisome(&found.offsets));
            if at_home.is_err() && !is_expected || at_standby.iter().chain([&at_home]).any(is_ours) {
                continue;
            }
            let mut group = Group::new(name, group_type, home, memory.take(name, home, now));
            group.set_members(lists);
            match at_home {
                Ok(at_home) => {
                    group.set_home_offsets(view, &at_home);
                    // Without its positions, a move with `--offsets-from` the source would delete the offsets at the target.
                    let request = requested.moves.get(name).filter(|request| !request.is_dry_run);
                    let takes_offsets_from_home =
                        request.is_some_and(|request| request.takes_offsets_from(view.cluster(home)));
                    if is_new
                        && !takes_offsets_from_home
                        && group.has_only_offsets_of_reverse_route(view, lists, at_standby.as_ref())
                    {
                        group.status.positions.clear();
                    }
                    if home == Side::Source {
                        memory.restore_from_switch(name, &group.status.positions, &mut group.memory.synced);
                    }
                    if let Some(response) = at_standby.filter(|found| found.is_ok() || group.status.is_listed()) {
                        group.set_standby_offsets(view, clusters[home.other()], response);
                    }
                    group.watch_consumers(lists, now);
                }
                Err(error) => group.status.state = GroupState::Failing(error),
            }
            group.memory.was_listed |= group.status.is_listed();
            if group.status.is_listed() || !group.status.standby_only.is_empty() {
                self.apply_own_filter(&mut group);
                groups.push(group);
            } else if was_known {
                memory.groups.insert(name.clone(), group.memory);
            } else if reads_other_topics && home == Side::Source {
                unrelated.groups.insert(name.clone());
            }
        }
        // The limits in a shared topic and the homes in a rolling switch need each first commit at once.
        if view.unnamed.is_some() && view.shared.is_empty() && !view.is_rolling {
            for side in Side::BOTH {
                self.requested[side].retain(|name| !unrelated.groups.contains(name));
                self.requested[side].shrink_to_fit();
            }
            self.unrelated = Some(unrelated);
        }
        Ok(groups)
    }

    /// The groups of the last sync stay, because no broker lists a group while its coordinator is replaced.
    fn select(
        &mut self,
        view: &GroupsView,
        lists: &Lists<'_>,
        memory: &Memory,
        unrelated: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, GroupType>, Error> {
        let compile = |filter| NameMatcher::new(filter).map_err(|error| Error::new(ErrorKind::Config, error));
        self.own_matcher = view.filter.as_ref().map(compile).transpose()?;
        self.other_matchers = view.other_filters.iter().map(compile).collect::<Result<_, _>>()?;
        let consumer = GroupType::Consumer;
        let prefixes = || self.own_matcher.iter().chain(&self.other_matchers).flat_map(NameMatcher::prefixes);
        let listed = |side: Side| {
            prefixes().flat_map(move |prefix| {
                let from = (Bound::Included(prefix.as_str()), Bound::Unbounded);
                without(lists.starting_with(side, prefix), unrelated.range::<str, _>(from))
            })
        };
        let at_target = listed(Side::Target).filter(|group| group.group_type == consumer);
        let mut types = BTreeMap::from_iter(at_target.map(|group| (&group.name, &consumer)));
        types.extend(memory.groups.iter().map(|(name, group)| (name, &group.group_type)));
        types.extend(listed(Side::Source).map(|group| (&group.name, &group.group_type)));
        types.extend(view.groups_at_target.keys().map(|name| (name, &consumer)));
        // `import mm2` keeps the positions of MirrorMaker in such groups.
        let import_prefixes = Side::BOTH.map(|side| format!("mm2.{}-", view.cluster(side)));
        types.retain(|name, _| {
            !name.starts_with(ROUTE_GROUP_PREFIX)
                && !unrelated.contains(*name)
                && !view.group_ids.contains(*name)
                && !import_prefixes.iter().any(|prefix| name.starts_with(prefix))
                && self.own_matcher.iter().chain(&self.other_matchers).any(|matcher| matcher.selects(name) != Ok(false))
        });
        Ok(types.into_iter().map(|(name, group_type)| (name.clone(), group_type.clone())).collect())
    }

    fn read_offsets(
        &mut self,
        clusters: BySide<&Cluster>,
        side: Side,
        groups: &[(&String, &GroupType)],
    ) -> Result<BTreeMap<String, Response>, Error> {
        let consumer_groups = groups.iter().filter(|(_, group_type)| **group_type == GroupType::Consumer);
        self.requested[side] = consumer_groups.map(|(name, _)| (*name).clone()).collect();
        let responses = read_with_ends(clusters[side], side, groups)?;
        Ok(groups.iter().map(|(name, _)| (*name).clone()).zip(responses).collect())
    }

    fn apply_own_filter(&self, group: &mut Group) {
        let status = &mut group.status;
        match self.own_matcher.as_ref().map_or(Ok(false), |matcher| matcher.selects(&status.name)) {
            Ok(true) => {}
            Ok(false) => {
                group.is_synced_by_route = false;
                status.positions.retain(|position| position.is_shared);
            }
            Err(match_error) => {
                status.state = GroupState::Failing(Error::new(ErrorKind::Config, match_error));
                status.positions.clear();
            }
        }
    }
}

/// Reads the offsets of groups with the same standby again, without the responses that routes share.
pub(super) fn reread_standby(
    view: &GroupsView,
    cluster: &Cluster,
    side: Side,
    groups: Vec<&mut Group>,
) -> Result<(), Error> {
    let cluster = cluster.fresh();
    let names = Vec::from_iter(groups.iter().map(|group| (&group.status.name, &group.status.group_type)));
    let responses = read_with_ends(&cluster, side, &names)?;
    for (group, response) in groups.into_iter().zip(responses) {
        group.set_standby_offsets(view, &cluster, response);
    }
    Ok(())
}

/// One request caches the end offsets for all share groups whose offsets the target may have withheld.
fn read_with_ends(cluster: &Cluster, side: Side, groups: &[(&String, &GroupType)]) -> Result<Vec<Response>, Error> {
    let responses = group_types::read(cluster, side, groups)?;
    if side == Side::Target {
        let unknown = BTreeSet::from_iter(responses.iter().flatten().flat_map(|found| &found.unknown).cloned());
        cluster.ends(&Vec::from_iter(unknown))?;
    }
    Ok(responses)
}

impl Group {
    fn new(name: &str, group_type: &GroupType, home: Side, mut memory: GroupMemory) -> Self {
        memory.group_type = group_type.clone();
        let status = GroupStatus { group_type: group_type.clone(), ..GroupStatus::new(name, home) };
        Self { status, memory, is_synced_by_route: true, is_followed: false, standby: None, leads: BTreeMap::new() }
    }

    pub fn standby_side(&self) -> Side {
        self.status.home.other()
    }

    fn set_members(&mut self, lists: &Lists<'_>) {
        for side in Side::BOTH.into_iter().filter(|side| lists.error(*side).is_none()) {
            let listed = lists.get(side, &self.status.name);
            self.memory.has_members[side] =
                listed.is_some_and(|listed| listed.has_members && listed.group_type == self.status.group_type);
        }
        self.status.has_members = self.memory.has_members;
        self.memory.has_run_at_standby |= self.status.has_members_at(self.standby_side());
    }

    fn watch_consumers(&mut self, lists: &Lists<'_>, now: Instant) {
        let Self { status, memory, standby, .. } = self;
        let home = status.home;
        let at_home = status.positions.iter().map(|position| position.next_at_source);
        memory.activity[home].update(at_home, status.has_members_at(home), now);
        if let Some(standby) = standby {
            let offsets = standby.known.values().chain(standby.extra.values()).map(|offset| offset.next_offset.0);
            memory.activity[home.other()].update(offsets, status.has_members_at(home.other()), now);
        }
        let is_simple = BySide::from_fn(|side| lists.get(side, &status.name).is_some_and(|listed| listed.is_simple));
        for side in Side::BOTH {
            let members = status.has_members_at(side).then(|| Running::Members(Vec::new()));
            status.running[side] = members.or_else(|| memory.activity[side].running(is_simple[side], now));
        }
        status.new_topics = memory.watch_uncopied(&status.uncopied_topics, now);
        status.is_simple = is_simple[home];
        status.last_commit_age = memory.activity[home].last_commit_age(now);
    }

    fn set_home_offsets(&mut self, view: &GroupsView, committed: &CommittedOffsets) {
        let Self { status, memory, .. } = self;
        let home = status.home;
        for (partition, offset) in committed.offsets.iter() {
            // A target topic can have more partitions than its source.
            if home == Side::Target && view.is_beyond_copy(partition) {
                let is_rolling = view.is_rolling_topic(home, &partition.topic);
                status.awaits_partitions |= is_rolling;
                if is_rolling || offset.next_offset.0 > 0 {
                    status.beyond_copy.insert(partition.clone());
                }
                continue;
            }
            let Some(target) = view.counterpart(home, partition) else {
                // A consumer with a wildcard also reads the topics of a drill.
                if common::ids::drill_in(partition.topic.as_str()).is_none() {
                    status.uncopied_topics.insert(partition.topic.clone());
                }
                continue;
            };
            status.positions.push(Position {
                reread_reason: committed.inexact.contains(partition).then_some(RereadReason::StartOffset),
                is_assumed: committed.assumed.contains(partition),
                is_shared: home == Side::Source && view.is_shared(&target),
                metadata: offset.metadata.clone(),
                ..Position::new(partition.clone(), target, offset.next_offset.0)
            });
        }
        status.positions.sort_by(|one, other| one.source.cmp(&other.source));
        status.positions.shrink_to_fit();
        // A group that nobody has named belongs to a route only by its topics.
        let is_of_route = !view.has_unnamed_groups || !status.positions.is_empty();
        status.lacks_offsets =
            is_of_route && home == Side::Source && view.lacks_offsets(&status.name, &status.uncopied_topics);
        if status.lacks_offsets {
            status.state = GroupState::Incomplete;
        }
        // Another route syncs a switched topic, until it is switched back.
        memory.synced.at_home.retain(|partition, _| view.has_topic(home, &partition.topic));
        memory.synced.at_standby.retain(|partition, _| view.has_topic(home.other(), &partition.topic));
    }

    /// Until a topic of the target joins a rolling switch, the reverse route syncs its groups to the source. Those
    /// commits do not make the source the home of a group that has only ever had members at the target. A group that
    /// this route has moved to the source looks the same, so ask only about one that is new to the route.
    fn has_only_offsets_of_reverse_route(
        &self,
        view: &GroupsView,
        lists: &Lists<'_>,
        at_standby: Option<&Response>,
    ) -> bool {
        let status = &self.status;
        let Some(Ok(at_standby)) = at_standby else { return false };
        let committed = BTreeSet::from_iter(at_standby.offsets.iter().map(|(partition, _)| partition));
        let is_from_target = |position: &Position| {
            view.has_joined_from_target(&position.source.topic) && committed.contains(&position.target)
        };
        let is_simple = |side: Side| lists.get(side, &status.name).map(|listed| listed.is_simple);
        status.home == Side::Source
            && !view.moved_to_source.contains(&status.name)
            && status.positions.iter().all(is_from_target)
            && is_simple(Side::Source) == Some(true)
            && is_simple(Side::Target) == Some(false)
    }

    fn set_standby_offsets(&mut self, view: &GroupsView, cluster: &Cluster, response: Response) {
        let side = self.standby_side();
        let topics = response.iter().flat_map(|all| all.offsets.iter()).map(|(partition, _)| &partition.topic);
        self.status.uncopied_at_standby = topics.filter(|topic| !view.has_topic(side, topic)).cloned().collect();
        let offsets = match response.and_then(|all| self.standby_offsets(view, cluster, &all)) {
            Ok(offsets) => offsets,
            Err(error) => {
                self.standby = None;
                self.status.state.escalate(GroupState::Failing(error));
                return;
            }
        };
        for position in &mut self.status.positions {
            let committed = offsets.known.get(&position.target).map(|offset| offset.next_offset.0);
            if position.committed_at_target != committed {
                self.leads.remove(&position.target);
            }
            position.committed_at_target = committed;
        }
        self.status.standby_only = offsets.extra.keys().cloned().collect();
        self.memory.on_standby_offsets(&offsets.known);
        if self.status.home == Side::Source {
            self.detect_consumer_commits(view, &offsets.known);
        }
        self.standby = Some(offsets);
    }

    /// With two writers, the group's last commit at a former home is among the copies, too.
    fn detect_consumer_commits(&mut self, view: &GroupsView, at_target: &Offsets) {
        for Position { source, target, .. } in self.status.positions.iter().filter(|position| !position.is_shared) {
            let topic = view.flows.topic(source);
            let has_rolled = topic.is_two_way || !topic.own.copied_back.is_empty();
            if !has_rolled
                && let Some(current) = at_target.get(target)
                && let Some(&first_copy) = topic.own.first_copies_since_switch.get(&source.partition)
            {
                self.memory.synced.detect_consumer_commit(target, current, first_copy.get());
            }
        }
    }

    fn standby_offsets(
        &self,
        view: &GroupsView,
        cluster: &Cluster,
        all: &CommittedOffsets,
    ) -> Result<StandbyOffsets, Error> {
        let targets = BTreeSet::from_iter(self.status.positions.iter().map(|position| &position.target));
        let can_have_extra = self.status.group_type == GroupType::Consumer;
        let (known, others): (Vec<_>, Vec<_>) =
            all.offsets.iter().partition(|(partition, _)| targets.contains(partition));
        let extra =
            others.into_iter().filter(|(partition, _)| can_have_extra && view.is_plain(self.standby_side(), partition));
        let mut offsets = StandbyOffsets {
            known: known.into_iter().cloned().collect(),
            extra: extra.cloned().collect(),
            unknown: BTreeMap::new(),
        };
        let unknown = Vec::from_iter(all.unknown.iter().filter(|partition| targets.contains(*partition)).cloned());
        for (partition, end) in unknown.iter().zip(cluster.ends(&unknown)?) {
            offsets.unknown.insert(partition.clone(), end?);
        }
        Ok(offsets)
    }
}

fn reads_topic(view: &GroupsView, offsets: &GroupOffsets) -> bool {
    offsets.iter().any(|(partition, _)| view.has_topic(Side::Source, &partition.topic))
}

/// An owner in the metadata shows that Replisome commits its own progress in this group, as `replisome mirror` does.
pub fn is_of_replisome(offsets: &GroupOffsets) -> bool {
    offsets.iter().any(|(_, offset)| {
        CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata).owner().is_some()
    })
}
