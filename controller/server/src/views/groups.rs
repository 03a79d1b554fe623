//! Lists the consumer groups whose offsets routes keep at their targets.

use std::collections::BTreeSet;
use std::time::Duration;

use common::ids::{RouteName, TopicName};
use common::plural::{counted_with, listed};
use common::reason::Side;
use common::states;
use kafka_core::error::{Error, ErrorKind};
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::groups::homes::{Homes, Syncs};
use leader::routes::groups::{GroupState, GroupStatus, Position, RereadReason, Running, SyncResult};
use model::switch::progress::{GroupOffset, GroupProgress, SyncedGroups};
use model::table::State;
use model::topology::Topology;
use proto::v1;
use tokio::time::Instant;

use crate::base::page::Page;
use crate::base::{Server, parse};

pub async fn list(server: &Server, request: v1::ListGroupsRequest) -> Result<v1::ListGroupsReply, RequestError> {
    let wanted: Option<RouteName> = parse::filter(&request.route)?;
    let leading = server.confirmed().await?;
    let syncs = leading.handle.groups();
    let state = leading.handle.state();
    if let Some(route) = &wanted {
        lookup::route(&state, route)?;
    }
    let mut reply = v1::ListGroupsReply::default();
    let mut page = Page::new(request.skip, request.limit);
    let not_started = SyncResult::default();
    for list in lists(&state, &syncs, &not_started, wanted.as_ref(), request.for_switch) {
        let groups = list.sync.groups.iter().filter(|group| request.group.is_empty() || group.name == request.group);
        let groups = groups.filter(|group| list.has(group) && page.takes_next());
        reply.groups.extend(groups.map(|group| list.row(group, request.without_offsets)));
        if wanted.is_some() {
            reply.age_ms = reply.age_ms.max(list.age().map(|age| age.as_millis() as u64));
        }
        reply.is_starting |= list.why_starting().is_some() && list.sync.failure.is_none();
        reply.unread.extend(list.why_unread().map(|why| (list.route.to_string(), why)));
    }
    Ok(v1::ListGroupsReply { total: page.total, ..reply })
}

/// `None` if no route syncs groups for the topics of this one.
pub fn for_switch(state: &State, syncs: &Syncs, route: &RouteName) -> Option<SyncedGroups> {
    let not_started = SyncResult::default();
    let lists = lists(state, syncs, &not_started, Some(route), true);
    let mut synced = SyncedGroups::default();
    for list in &lists {
        let groups = list.sync.groups.iter().filter(|group| list.has(group));
        synced.all.extend(
            groups.map(|group| list.progress(group, list.positions(group).map(|at| list.offset(group, at)).collect())),
        );
        synced.age = synced.age.max(list.age());
        synced.unread = list.why_unread().or(synced.unread);
    }
    (!lists.is_empty()).then_some(synced)
}

/// One for each route, or for the `wanted` one. A switch of the reverse route of a rolling switch also needs the groups that
/// the forward route syncs.
fn lists<'a>(
    state: &'a State,
    syncs: &'a Syncs,
    not_started: &'a SyncResult,
    wanted: Option<&'a RouteName>,
    is_for_switch: bool,
) -> Vec<List<'a>> {
    let forward_route = wanted.and_then(|wanted| state.rolling_of(wanted)).map(|(forward, _)| forward);
    let is_listed = |route: &&'a RouteName| {
        wanted.is_none_or(|wanted| wanted == *route) || is_for_switch && forward_route == Some(*route)
    };
    let list = |route| List {
        route: wanted.unwrap_or(route),
        homes: Homes::of(state, syncs, route).expect("the table has the route"),
        sync: syncs.get(route).unwrap_or(not_started),
        is_for_switch,
    };
    keepers(state).filter(is_listed).map(list).collect()
}

/// Names the groups that other routes will move past unread copies of a route, once it or this topic of it is removed.
pub async fn note_on_removal(
    server: &Server,
    route: RouteName,
    topic: Option<TopicName>,
) -> Result<Option<String>, RequestError> {
    server
        .read_table(move |leading| {
            let mut links = Topology::of(&leading.handle.state()).other_copies(&route);
            links.retain(|link| topic.as_ref().is_none_or(|topic| *topic == link.own.source.topic));
            let shared: BTreeSet<_> = links.iter().map(|link| (&link.other.route, &link.other.source.topic)).collect();
            let held = Some(RereadReason::HeldBy(route.clone()));
            let mut offsets = BTreeSet::new();
            for (other, result) in &leading.handle.groups() {
                for group in result.groups.iter() {
                    for position in &group.positions {
                        if (position.reread_reason == held || position.waits_for.as_ref() == Some(&route))
                            && shared.contains(&(other, &position.source.topic))
                        {
                            let offset = position.committed_at_target.unwrap_or(position.target_start);
                            offsets.insert(format!("{} at offset {offset} of {}", group.name, position.target));
                        }
                    }
                }
            }
            (!offsets.is_empty()).then(|| {
            format!(
                "other routes will move these groups past unread records of route {route}: {}; to read those, leave \
                 the groups out with --exclude-groups, and reset them to these offsets",
                listed(&offsets)
            )
        })
        })
        .await
}

/// The routes that keep groups at their targets.
pub fn keepers(state: &State) -> impl Iterator<Item = &RouteName> {
    let routes = state.routes().iter();
    routes.filter(|(_, route)| route.settings.groups.is_some() && route.is_active()).map(|(name, _)| name)
}

/// The state of a group. `failure` tells why it could not be read again.
pub fn state(group: &GroupStatus, failure: Option<&Error>) -> states::GroupState {
    match group.state {
        _ if failure.is_some() => states::GroupState::Failing,
        GroupState::Failing(_) => states::GroupState::Failing,
        GroupState::Synced => states::GroupState::Synced,
        GroupState::Incomplete => states::GroupState::Incomplete,
        GroupState::Copying => states::GroupState::Copying,
        GroupState::InUse => states::GroupState::InUse,
        GroupState::Ahead => states::GroupState::Ahead,
    }
}

/// The groups that the route of `homes` syncs, as rows of `route`: that one, or its partner in a rolling switch.
struct List<'a> {
    route: &'a RouteName,
    homes: Homes<'a>,
    sync: &'a SyncResult,
    is_for_switch: bool,
}

impl List<'_> {
    /// The side of the syncing route that the rows call the source.
    fn source(&self) -> Side {
        if self.route == self.homes.name { Side::Source } else { Side::Target }
    }

    /// The partner copies only the rolling topics.
    fn covers(&self, group: &GroupStatus, position: &Position) -> bool {
        let topic = &position.at(group.home, Side::Source).topic;
        self.source() == Side::Source
            || self.homes.route.rolling.as_ref().is_some_and(|rolling| rolling.topics.contains(topic))
    }

    fn has(&self, group: &GroupStatus) -> bool {
        group.positions.is_empty() || group.positions.iter().any(|position| self.covers(group, position))
    }

    fn positions<'g>(&self, group: &'g GroupStatus) -> impl Iterator<Item = &'g Position> {
        group.positions.iter().filter(move |position| self.covers(group, position))
    }

    /// How long ago the groups were read.
    fn age(&self) -> Option<Duration> {
        self.sync.started_at.map(|started_at| started_at.elapsed())
    }

    fn why_starting(&self) -> Option<&'static str> {
        match self.sync.started_at {
            None => Some("the leader has not read them yet"),
            // A switch has its own check of the topics.
            Some(_) if self.sync.awaits_topics && !self.is_for_switch => Some(
                "the leader must first inspect its topics in both clusters; their committed offsets are not affected",
            ),
            Some(_) => None,
        }
    }

    fn why_unread(&self) -> Option<String> {
        let error = self.sync.failure.as_ref().or(self.sync.list_error.as_ref());
        error.map(ToString::to_string).or(self.why_starting().map(str::to_owned))
    }

    /// Routes that are switched together do not keep each other's groups back.
    fn unswitched_topics(&self, group: &GroupStatus) -> Vec<TopicName> {
        let mut topics = self.homes.unswitched_topics(group);
        topics.retain(|(route, topic)| *route != self.route && !self.homes.state.routes()[*route].is_switching(topic));
        topics.into_iter().map(|(_, topic)| topic.clone()).collect()
    }

    fn progress(&self, group: &GroupStatus, offsets: Vec<GroupOffset>) -> GroupProgress {
        let failure = self.sync.failure.as_ref();
        let remedy = if group.has_diverged() {
            self.homes.remedy_if_diverged(group)
        } else if group.is_held() {
            self.homes.remedy_if_held(group)
        } else {
            String::new()
        };
        let (left_out, unswitched_topics) = if self.is_for_switch {
            (self.homes.unsynced_topics(group).into_iter().cloned().collect(), self.unswitched_topics(group))
        } else {
            (group.uncopied_topics.iter().cloned().collect(), Vec::new())
        };
        GroupProgress {
            name: group.name.clone(),
            state: state(group, None),
            trouble: error_text(group),
            sync_failure: failure.map(ToString::to_string),
            remedy,
            remedy_if_abandoned: match group.missing() {
                0 => String::new(),
                _ => format!("if it is abandoned: {}", self.homes.exclude([&group.name])),
            },
            is_unsupported: failure.is_none()
                && matches!(&group.state, GroupState::Failing(error) if error.kind == ErrorKind::Unsupported),
            has_moved: group.home != self.source(),
            move_refusal: self.homes.refusal(group),
            has_members_at_source: group.has_members_at(self.source()),
            has_members_at_target: group.has_members_at(self.source().other()),
            has_own_offsets: group.is_left_alone && group.has_conflict,
            is_translated: group.is_translated(),
            has_translations: self.source() == Side::Source
                && self.homes.route.synced.translations.contains_key(&group.name),
            offsets,
            left_out,
            unswitched_topics,
        }
    }

    /// The source of a position is the group's home, which can be the target of the route.
    fn offset(&self, group: &GroupStatus, position: &Position) -> GroupOffset {
        if group.home == self.source() { offset_from_source(position) } else { offset_from_target(position) }
    }

    fn row(&self, group: &GroupStatus, without_offsets: bool) -> v1::Group {
        let progress = self.progress(group, Vec::new());
        let age = if progress.has_moved { None } else { self.sync.age(group, Instant::now()) };
        let offset = |position: &Position| v1::GroupOffset {
            to_source: progress.has_moved.then_some(v1::ReturnOffset {
                translated_offset: position.next_at_target,
                missing_records: position.missing,
            }),
            ..offset_row(self.offset(group, position))
        };
        let names = |topics: &[TopicName]| topics.iter().map(ToString::to_string).collect();
        v1::Group {
            route: self.route.to_string(),
            state: state(group, self.sync.failure.as_ref()).to_string(),
            partitions: self.positions(group).count() as u32,
            offsets: if without_offsets { Vec::new() } else { self.positions(group).map(offset).collect() },
            left_out: names(&progress.left_out),
            unswitched_topics: names(&progress.unswitched_topics),
            group_type: group.group_type.name().to_owned(),
            age_seconds: age.map(|age| age.as_secs_f64()),
            home: self.homes.cluster(group.home).to_string(),
            name: progress.name,
            trouble: progress.sync_failure.unwrap_or(progress.trouble),
            remedy: progress.remedy,
            is_unsupported: progress.is_unsupported,
            has_members_at_source: progress.has_members_at_source,
            has_members_at_target: progress.has_members_at_target,
            move_refusal: progress.move_refusal.unwrap_or_default(),
            has_own_offsets: progress.has_own_offsets,
            has_translations: progress.has_translations,
        }
    }
}

fn offset_from_source(position: &Position) -> GroupOffset {
    GroupOffset {
        topic: position.source.topic.clone(),
        target_topic: position.target.topic.clone(),
        partition: position.source.partition,
        source_offset: position.next_at_source,
        target_offset: position.next_at_target,
        stored_offset: position.committed_at_target,
        missing_records: position.missing,
        repeats: position.reread_reason.as_ref().map(ToString::to_string),
        is_held: position.is_held,
        settled_until: position.settled_until,
        preexisting_offsets: position.preexisting_offsets,
    }
}

fn offset_from_target(position: &Position) -> GroupOffset {
    GroupOffset {
        topic: position.target.topic.clone(),
        target_topic: position.source.topic.clone(),
        partition: position.target.partition,
        source_offset: position.committed_at_target.unwrap_or(-1),
        target_offset: Some(position.next_at_source),
        stored_offset: Some(position.next_at_source),
        missing_records: 0,
        repeats: None,
        is_held: false,
        settled_until: None,
        preexisting_offsets: 0,
    }
}

fn offset_row(offset: GroupOffset) -> v1::GroupOffset {
    v1::GroupOffset {
        topic: offset.topic.to_string(),
        target_topic: offset.target_topic.to_string(),
        partition: offset.partition.0,
        source_offset: offset.source_offset,
        target_offset: offset.target_offset,
        stored_offset: offset.stored_offset,
        missing_records: offset.missing_records,
        repeats: offset.repeats.unwrap_or_default(),
        is_held: offset.is_held,
        settled_until: offset.settled_until,
        preexisting_offsets: offset.preexisting_offsets,
        to_source: None,
    }
}

fn error_text(group: &GroupStatus) -> String {
    let mut reasons = group.positions.iter().filter_map(|position| position.reread_reason.as_ref());
    match &group.state {
        GroupState::Failing(error) => error.to_string(),
        _ if group.awaits_partitions => format!("the source lacks its partitions {}", listed(&group.beyond_copy)),
        _ if group.running[group.home] == Some(Running::Transaction) => {
            "an unfinished transaction has pending offsets for it".to_owned()
        }
        _ if group.home == Side::Target => String::new(),
        GroupState::Incomplete => lacking(group.missing(), &group.uncopied_topics),
        GroupState::Copying => waiting(group),
        GroupState::Synced => reasons.next().map(|why| format!("can read records again: {why}")).unwrap_or_default(),
        GroupState::InUse | GroupState::Ahead => {
            reasons.find(|why| **why == RereadReason::Purged).map(ToString::to_string).unwrap_or_default()
        }
    }
}

fn waiting(group: &GroupStatus) -> String {
    let routes: BTreeSet<_> = group.positions.iter().filter_map(|position| position.waits_for.as_ref()).collect();
    if routes.is_empty() {
        return String::new();
    }
    format!(
        "waits for the offsets that other routes into the same topic have for it: {}; if such a route has lost its \
         source, fail it over with `replisome route failover`",
        listed(routes)
    )
}

fn lacking(missing: u64, left_out: &BTreeSet<TopicName>) -> String {
    let records =
        (missing > 0).then(|| format!("{} not at the target", counted_with(missing, "unread record", ["is", "are"])));
    let offsets = (!left_out.is_empty()).then(|| {
        format!(
            "its offsets in these topics are not kept, because the route does not copy them: {}",
            Vec::from_iter(left_out.iter().map(TopicName::as_str)).join(", ")
        )
    });
    Vec::from_iter(records.into_iter().chain(offsets)).join("; ")
}
