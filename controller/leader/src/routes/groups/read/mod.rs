//! Finds the groups of a route, and reads their offsets in both clusters. Blocks.

pub(crate) mod limits;
pub(crate) mod positions;
pub(crate) mod quiet;
pub(crate) mod source_offsets;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::time::{Duration, Instant};

use common::by_side::BySide;
use common::ids::TopicName;
use common::reason::Side;
use kafka_core::client::admin::{GroupOffsets, GroupType, ListedGroup};
use kafka_core::error::{Error, ErrorKind};
use model::name_matcher::NameMatcher;

use super::group::{Group, StandbyOffsets};
use super::group_types::{self, CommittedOffsets};
use super::memory::Memory;
use super::status::GroupState;
use super::view::GroupsView;
use crate::clusters::Cluster;
use crate::routes::readers::{ROUTE_GROUP_PREFIX, is_of_replisome};

/// How long a route that nobody has given groups does not read those of other topics. A cluster can have thousands.
const UNRELATED_INTERVAL: Duration = Duration::from_secs(20);
/// How often a denial of `ANY_GROUP` is confirmed. A broker logs each one.
const PROBE_INTERVAL: Duration = Duration::from_secs(60);
/// A name that no ACL has.
const ANY_GROUP: &str = "any-consumer-group";

/// The ListGroups responses.
pub(crate) struct Lists<'a> {
    /// Sorted by name.
    groups: BySide<Result<&'a [ListedGroup], Error>>,
    /// For `unnamed` groups: why the source lists none.
    refusal: Option<Error>,
}

#[derive(Default)]
pub(crate) struct GroupReader {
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
            // The route may lack the permission to look for a group that only the target has.
            let is_expected = was_known || home == Side::Target || lists.get(home, name).is_some();
            let is_ours = |response: &Response| response.as_ref().is_ok_and(|found| is_of_replisome(&found.offsets));
            if at_home.is_err() && !is_expected || at_standby.iter().chain([&at_home]).any(is_ours) {
                continue;
            }
            let mut group = Group::new(name, group_type, home, memory.take(name, home, now));
            let listed = BySide::from_fn(|side| lists.get(side, name));
            for side in Side::BOTH.into_iter().filter(|side| lists.error(*side).is_none()) {
                group.set_members(side, listed[side]);
            }
            match at_home {
                Ok(at_home) => {
                    let is_named = self.other_matchers.iter().any(|matcher| matcher.selects(name) == Ok(true));
                    group.set_home_offsets(view, &at_home, is_named);
                    if home == Side::Source {
                        memory.restore_from_switch(name, &group.status.positions, &mut group.memory.synced);
                    }
                    if let Some(response) = at_standby.filter(|found| found.is_ok() || group.status.is_listed()) {
                        read_standby(view, clusters[home.other()], &mut group, response);
                    }
                    group.watch_consumers(listed, now);
                }
                Err(error) => group.status.state = GroupState::Failing(error),
            }
            let status = &group.status;
            if status.is_listed() || !status.standby_only.is_empty() || !status.unkept_topics.is_empty() {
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
        types.retain(|name, _| {
            !unrelated.contains(*name)
                && !view.replicators.contains(name)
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
pub(crate) fn reread_standby(
    view: &GroupsView,
    cluster: &Cluster,
    side: Side,
    groups: Vec<&mut Group>,
) -> Result<(), Error> {
    let cluster = cluster.fresh();
    let names = Vec::from_iter(groups.iter().map(|group| (&group.status.name, &group.status.group_type)));
    let responses = read_with_ends(&cluster, side, &names)?;
    for (group, response) in groups.into_iter().zip(responses) {
        read_standby(view, &cluster, group, response);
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

fn read_standby(view: &GroupsView, cluster: &Cluster, group: &mut Group, response: Response) {
    let offsets = response.and_then(|all| {
        let mut offsets: StandbyOffsets = group.select_standby_offsets(view, &all.offsets);
        let targets = group.status.positions.iter().map(|position| &position.target);
        let unknown = Vec::from_iter(targets.filter(|partition| all.unknown.contains(*partition)).cloned());
        for (partition, end) in unknown.iter().zip(cluster.ends(&unknown)?) {
            offsets.unknown.insert(partition.clone(), end?);
        }
        Ok(offsets)
    });
    group.set_standby_offsets(view, offsets);
}

fn reads_topic(view: &GroupsView, offsets: &GroupOffsets) -> bool {
    offsets.iter().any(|(partition, _)| view.has_topic(Side::Source, &partition.topic))
}

/// Whether the account or the cluster does not allow it. That is no failure for groups that nobody has named.
pub(crate) fn is_refusal(error: &Error) -> bool {
    use ErrorKind::{ClusterDenied, GroupDenied, TopicDenied, Unsupported};
    matches!(error.kind, GroupDenied | TopicDenied | ClusterDenied | Unsupported)
}
