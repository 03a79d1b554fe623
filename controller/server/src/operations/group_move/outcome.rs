//! Turns the decision on one group into its row of the response. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use common::command;
use common::ids::{ClusterName, RouteName, TopicName};
use common::plural::{counted, grouped, listed};
use common::states::MoveState;
use common::streams::is_internal_topic;
use leader::routes::groups::homes::Homes;
use leader::routes::groups::{Arrival, Decision, MoveOptions, MoveSyncs, Position, RereadReason, WholeGroup};
use logs::translation::group_offset::SkipReason;
use model::table::Risk;
use model::table::{HomeCause, Route};
use proto::v1;

use super::streams::InternalTopics;

/// Keeps the response for a thousand groups within a few megabytes.
const OFFSETS_MAX: usize = 100;

pub(super) struct GroupOutcome {
    pub state: MoveState,
    /// The routes whose entry in the table can change now.
    pub changed_routes: BTreeSet<RouteName>,
    pub arrival: Option<Arrival>,
    /// What must happen before it can move without repeating records.
    remedy_if_inexact: String,
    pub internal_topics: InternalTopics,
    /// The other fields of the response.
    pub row: v1::GroupMove,
}

impl GroupOutcome {
    pub fn new(group: &str, state: MoveState, detail: impl Display) -> Self {
        Self {
            state,
            changed_routes: BTreeSet::new(),
            arrival: None,
            remedy_if_inexact: String::new(),
            internal_topics: InternalTopics::default(),
            row: v1::GroupMove { group: group.to_owned(), detail: detail.to_string(), ..Default::default() },
        }
    }

    /// `homes` must have the syncs of `results`.
    pub fn of(homes: &Homes<'_>, options: &MoveOptions, group: &str, results: &MoveSyncs) -> Self {
        let to = &options.to;
        let mut routes = homes.selecting(group);
        if let Some(why) = routes.iter().find_map(|(name, route)| missing_sync(name, route, to, group, results)) {
            return Self::new(group, MoveState::Waiting, why);
        }
        let mut whole = homes.whole(group);
        whole.parts.retain(|part| results.contains_key(part.route));
        let is_selected = routes.iter().any(|(name, _)| *name == homes.name);
        // The offsets of a moved group can expire, or be deleted.
        routes
            .retain(|(name, route)| homes.status(name, group).is_some() || route.groups_at_target.contains_key(group));
        if routes.is_empty() && !is_selected {
            let detail = format!("route {} does not select group {group}; see its --groups", homes.active_route());
            return Self::new(group, MoveState::Unknown, detail);
        }
        if routes.is_empty() {
            let detail = format!(
                "it has no committed offset in a topic of route {}; check the name, or start a new group at cluster {to} \
                 and repeat the command after its first commit",
                homes.active_route()
            );
            return Self::new(group, MoveState::Unknown, detail);
        }
        let is_leaving = routes.iter().any(|(_, route)| route.home_of(group) != to);
        let mut outcome = match decide(homes, options, group, &whole) {
            Decision::Refuse(why) => Self::new(group, MoveState::Refused, why),
            Decision::Wait(why) => Self::new(group, MoveState::Waiting, why),
            Decision::Unchanged if is_leaving && whole.parts.is_empty() => Self::new(group, MoveState::Ready, ""),
            Decision::Unchanged => Self::new(group, MoveState::Unchanged, ""),
            Decision::Ready(arrival) => {
                let is_repair = !is_leaving && arrival.reversed_routes.is_empty();
                let state = if is_repair && !options.is_dry_run { MoveState::Repaired } else { MoveState::Ready };
                Self { arrival: Some(arrival), ..Self::new(group, state, "") }
            }
        };
        outcome.row.routes = routes.iter().map(|(name, _)| name.to_string()).collect();
        if matches!(outcome.state, MoveState::Ready | MoveState::Unchanged) {
            // A group that a switch has left behind can also be moved to where it is.
            let changed = routes.iter().filter(|(_, route)| route.home_of(group) != to || has_stayed(route, group));
            outcome.changed_routes = changed.map(|(name, _)| (*name).clone()).collect();
        }
        outcome.describe(&whole, homes.other_cluster(to), options);
        outcome
    }

    /// For a group that has offsets at its new home.
    pub fn without_other_cluster(homes: &Homes<'_>, to: &ClusterName, group: &str) -> Self {
        let selecting = homes.selecting(group);
        let leaving = selecting.iter().filter(|(_, route)| route.home_of(group) != to);
        let changed_routes = BTreeSet::from_iter(leaving.map(|(name, _)| (*name).clone()));
        let state = if changed_routes.is_empty() { MoveState::Unchanged } else { MoveState::Ready };
        let note = format!(
            "cluster {} does not respond, so its offsets were neither read nor replaced; make sure that no consumer \
             runs there",
            homes.other_cluster(to)
        );
        let mut outcome = Self { changed_routes, ..Self::new(group, state, "") };
        if state == MoveState::Unchanged {
            outcome.row.detail = "the other cluster was not checked".to_owned();
        }
        outcome.row.routes = selecting.into_iter().map(|(name, _)| name.to_string()).collect();
        outcome.row.notes.push(note);
        outcome
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.state, MoveState::Refused | MoveState::Unknown)
    }

    /// Whether nothing stands in its way.
    pub fn can_arrive(&self) -> bool {
        self.state != MoveState::Waiting && !self.has_failed()
    }

    pub fn reversed_routes(&self) -> BTreeSet<RouteName> {
        self.arrival.as_ref().map(|arrival| arrival.reversed_routes.clone()).unwrap_or_default()
    }

    /// Whether it has run at the cluster that it is to leave, although that is not its home in some route.
    pub fn has_wrong_home(&self) -> bool {
        self.arrival.as_ref().is_some_and(|arrival| !arrival.reversed_routes.is_empty())
    }

    pub fn needs_overwrite(&self) -> bool {
        self.arrival.as_ref().is_some_and(|arrival| arrival.needs_overwrite)
    }

    /// How many records it repeats at most if it moves now.
    pub fn repeated_max(&self) -> u64 {
        let is_repair = self.changed_routes.is_empty() && !self.has_wrong_home();
        if is_repair { 0 } else { self.arrival.as_ref().map_or(0, |arrival| arrival.repeated_max) }
    }

    /// Takes back the decision that it can move.
    pub fn revoke(&mut self, state: MoveState, detail: String) {
        self.state = state;
        self.row.detail = detail;
        self.row.notes.clear();
        self.changed_routes.clear();
        self.arrival = None;
        self.internal_topics = InternalTopics::default();
    }

    pub fn refuse_unless_exact(&mut self, options: &MoveOptions, from: &ClusterName) {
        let passed = self.arrival.as_ref().map_or(0, |arrival| arrival.passed);
        let why = if self.repeated_max() > 0 && !options.accepted.contains(&Risk::RepeatedRecords) {
            format!("{}; {}; or add --accept repeated-records", self.repeats(), self.remedy_if_inexact)
        } else if passed > 0 && options.offsets_from.is_none() {
            format!(
                "it has commits of its own at cluster {to}, which pass up to {} that it has not read at cluster {from}; \
                 choose with --offsets-from {from} or --offsets-from {to}",
                counted(grouped(passed), "record"),
                to = options.to
            )
        } else if self.state == MoveState::Ready
            && !self.row.left_out.is_empty()
            && !options.accepted.contains(&Risk::UnreadRecords)
        {
            let topics = listed(&self.row.left_out);
            format!(
                "its offsets in topics that are not copied would stay behind: {topics}; first add those to a route, or \
                 add --accept unread-records"
            )
        } else {
            return;
        };
        self.revoke(MoveState::Refused, why);
        self.row.is_inexact = true;
    }

    pub fn refuse_to_repeat(&mut self, harm: &str) {
        let why =
            format!("{}, and {harm}; {}; or add --accept repeated-records", self.repeats(), self.remedy_if_inexact);
        self.revoke(MoveState::Refused, why);
    }

    fn repeats(&self) -> String {
        format!("it would read up to {} again", counted(grouped(self.repeated_max()), "record"))
    }

    fn describe(&mut self, whole: &WholeGroup<'_>, from: &ClusterName, options: &MoveOptions) {
        let row = &mut self.row;
        let offsets = whole.positions().take(OFFSETS_MAX).map(|position| v1::MovedOffset {
            topic: position.source.topic.to_string(),
            partition: position.source.partition.0,
            home_offset: position.next_at_source,
            translated_offset: position.next_at_target,
            other_offset: position.committed_at_target,
        });
        row.offsets = offsets.collect();
        let members = whole.parts.iter().map(|part| part.group.members_at(part.side_of(from)));
        let members = members.max_by_key(|members| members.len()).unwrap_or_default();
        row.members = members.len() as u32;
        row.lingering_members = members.iter().filter(|member| member.lingers()).count() as u32;
        if !matches!(self.state, MoveState::Ready | MoveState::Unchanged) {
            return;
        }
        row.left_out = whole.left_out(from).iter().map(ToString::to_string).collect();
        if !row.left_out.is_empty() {
            row.notes.push(format!("its offsets in topics that are not copied stay behind: {}", listed(&row.left_out)));
        }
        let Some(arrival) = &self.arrival else { return };
        let parts = whole.parts.iter().filter(|part| part.home == from).copied().collect();
        let leaving = WholeGroup { parts };
        self.remedy_if_inexact = remedy_if_inexact(&leaving, from);
        if arrival.keeps_offsets {
            row.notes.extend(kept_offsets(arrival, from));
        } else if arrival.repeated_max > 0 {
            row.notes.extend(leaving.positions().find_map(|one| one.reread_reason.as_ref()).map(ToString::to_string));
        }
        // Only the application itself writes its internal topics.
        let inputs =
            leaving.positions().filter(|position| !is_internal_topic(&row.group, position.source.topic.as_str()));
        row.notes.extend(skipped_records(inputs));
        if !options.assumes_stopped {
            row.notes.extend(unconfirmed_stop(&leaving, from));
        }
    }
}

/// Adds what the table and other clusters forbid.
fn decide(homes: &Homes<'_>, options: &MoveOptions, group: &str, whole: &WholeGroup<'_>) -> Decision {
    let changing =
        Vec::from_iter(whole.parts.iter().filter(|part| *part.home != options.to || part.is_taken_along(options)));
    if let Some(why) = changing.iter().find_map(|part| homes.refusal_of(part)) {
        return Decision::Refuse(why);
    }
    if !changing.is_empty()
        && let Some(topic) = homes.awaited_topic(whole, homes.other_cluster(&options.to))
    {
        return Decision::Wait(format!("it has offsets in the new topic {topic}, which is not copied yet"));
    }
    match homes.unread_neighbour(group) {
        Some(route) if !changing.is_empty() => Decision::Wait(format!("the groups of route {route} are not known yet")),
        _ => whole.decide(options),
    }
}

fn remedy_if_inexact(leaving: &WholeGroup<'_>, from: &ClusterName) -> String {
    let mixed = leaving.positions().filter(|position| position.reread_reason == Some(RereadReason::TwoWriters));
    let mixed = BTreeSet::from_iter(mixed.map(|position| &position.source.topic));
    if !mixed.is_empty() {
        return format!(
            "both clusters were written to around its offsets in {}: let it run at cluster {from} until all their \
             producers use one cluster and it has caught up, and then move it",
            listed(mixed)
        );
    }
    match leaving.positions().find_map(|position| position.reread_reason.as_ref()) {
        Some(reason) => format!("{reason}: see `replisome status`"),
        None => format!("let it run at cluster {from} until it has caught up, and then move it"),
    }
}

fn kept_offsets(arrival: &Arrival, from: &ClusterName) -> Vec<String> {
    let mut notes = Vec::new();
    if arrival.passed > 0 {
        let records = counted(grouped(arrival.passed), "record");
        notes.push(format!("the offsets that it keeps pass up to {records} that it has not read at cluster {from}"));
    }
    if arrival.repeated_max > 0 {
        notes.push(format!("it can read up to {} again", counted(grouped(arrival.repeated_max), "record")));
    }
    notes
}

fn unconfirmed_stop(leaving: &WholeGroup<'_>, from: &ClusterName) -> Option<String> {
    leaving.parts.iter().find(|part| part.group.is_simple && !part.group.positions.is_empty())?;
    let commit = match leaving.parts.iter().filter_map(|part| part.group.last_commit_age).min() {
        Some(age) => format!("its last commit was {} s ago", age.as_secs()),
        None => "this leader has seen no commit".to_owned(),
    };
    Some(format!("it has never had a member at cluster {from}, so its stop cannot be confirmed; {commit}"))
}

/// Notes on the records of other producers that the translated offsets pass, or can pass.
fn skipped_records<'a>(positions: impl Iterator<Item = &'a Position>) -> Vec<String> {
    let mut offsets = 0;
    let mut preexisting = BTreeSet::new();
    let mut unchecked = BTreeMap::<SkipReason, BTreeSet<&TopicName>>::new();
    for position in positions {
        if position.preexisting_offsets > 0 {
            offsets += position.preexisting_offsets;
            preexisting.insert(&position.target.topic);
        }
        if let Some(reason) = position.skip_reason {
            unchecked.entry(reason).or_default().insert(&position.target.topic);
        }
    }
    let mut notes = Vec::new();
    if offsets > 0 {
        notes.push(format!(
            "it skips {} that the target had in {} before the route began; if those are not copies of the source's \
             records, read them with another group",
            counted(grouped(offsets), "offset"),
            listed(preexisting)
        ));
    }
    for (reason, topics) in unchecked {
        notes.push(format!(
            "if a mirror or another producer has written to {} at its new home, it can skip those records: not all can \
             be told from copies, because {reason}",
            listed(topics)
        ));
    }
    notes
}

fn missing_sync(name: &RouteName, route: &Route, to: &ClusterName, group: &str, all: &MoveSyncs) -> Option<String> {
    let why = match all.get(name) {
        Some(result) => result.as_ref().err()?.clone(),
        None => format!("the sync of route {name} has not ended"),
    };
    let home = route.home_of(group);
    // A route that has never synced the group has no offsets at which it could continue.
    let is_kept =
        route.settings.names_groups() || route.synced.has_group(group) || route.groups_at_target.contains_key(group);
    if home == to || !is_kept {
        return Some(why);
    }
    let alone = command!("replisome group move {} --route {} --to {} --offsets-from {}", group, name, to, to);
    Some(format!("{why}; if cluster {home} is lost, continue at the last synced offsets: {alone}"))
}

fn has_stayed(route: &Route, group: &str) -> bool {
    route.groups_at_target.get(group) == Some(&HomeCause::Stayed)
}

impl From<GroupOutcome> for v1::GroupMove {
    fn from(GroupOutcome { state, arrival, internal_topics, row, .. }: GroupOutcome) -> Self {
        let topics = internal_topics.unswitched.iter().map(|(route, topics)| v1::RouteTopics {
            route: route.to_string(),
            topics: topics.iter().map(ToString::to_string).collect(),
        });
        Self {
            state: state.to_string(),
            repeated_records_max: arrival.filter(|arrival| !arrival.keeps_offsets).map(|arrival| arrival.repeated_max),
            internal_topics: topics.collect(),
            ..row
        }
    }
}
