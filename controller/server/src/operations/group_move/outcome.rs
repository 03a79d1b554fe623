//! Combines the verdicts of all routes on one group. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use common::command;
use common::ids::{ClusterName, RouteName, TopicName};
use common::plural::{counted, grouped, listed};
use common::states::MoveState;
use kafka_core::error::Error;
use leader::routes::groups::homes::{Homes, home_of};
use leader::routes::groups::{GroupStatus, Move, Position, Verdict, Verdicts};
use logs::translation::group_offset::SkipReason;
use model::table::{HomeCause, Route};
use proto::v1;

/// Keeps the response for a thousand groups within a few megabytes.
const OFFSETS_MAX: usize = 100;

/// It lacks the routes whose sync has not ended.
pub(super) type RouteVerdicts = BTreeMap<RouteName, Result<Verdicts, Error>>;

pub(super) struct Outcome {
    pub group: String,
    pub state: MoveState,
    detail: String,
    routes: Vec<RouteName>,
    /// The routes whose entry in the table can change now.
    pub changed_routes: BTreeSet<RouteName>,
    repeated_max: Option<u64>,
    offsets: Vec<v1::MovedOffset>,
    pub notes: Vec<String>,
}

impl Outcome {
    pub fn new(group: &str, state: MoveState, detail: impl Display) -> Self {
        Self {
            group: group.to_owned(),
            state,
            detail: detail.to_string(),
            routes: Vec::new(),
            changed_routes: BTreeSet::new(),
            repeated_max: None,
            offsets: Vec::new(),
            notes: Vec::new(),
        }
    }

    pub fn of(homes: &Homes<'_>, request: &Move, group: &str, verdicts: &RouteVerdicts) -> Self {
        let to = &request.to;
        let mut found = Vec::new();
        for (name, route) in homes.selecting(group) {
            found.extend(verdict_of(name, route, request, group, verdicts).map(|verdict| (name, route, verdict)));
        }
        if found.is_empty() {
            let detail = format!(
                "it has no committed offset in a topic of route {}; check the name, or start a new group at cluster {to} \
                 and repeat the command after its first commit",
                homes.active_route()
            );
            return Self::new(group, MoveState::Unknown, detail);
        }
        let is_leaving = found.iter().any(|(_, route, _)| home_of(route, group) != to);
        let mut all = Vec::from_iter(found.iter().map(|(.., verdict)| verdict.clone()));
        if is_leaving {
            all.extend(homes.refusal_to(group, to).map(Verdict::Refused));
            let unread = homes.unread_neighbour(group);
            all.extend(unread.map(|route| Verdict::Waiting(format!("the groups of route {route} are not known yet"))));
        }
        let mut outcome = match all.into_iter().fold(Verdict::Unchanged, combine) {
            Verdict::Refused(why) => Self::new(group, MoveState::Refused, why),
            Verdict::Waiting(why) => Self::new(group, MoveState::Waiting, why),
            Verdict::Unchanged => Self::new(group, MoveState::Unchanged, ""),
            Verdict::Kept => Self::new(group, MoveState::Ready, ""),
            Verdict::Translated { repeated_max } => {
                let state = if is_leaving || request.is_dry_run { MoveState::Ready } else { MoveState::Repaired };
                Self { repeated_max: Some(repeated_max), ..Self::new(group, state, "") }
            }
        };
        outcome.routes = found.iter().map(|(name, ..)| (*name).clone()).collect();
        if matches!(outcome.state, MoveState::Ready | MoveState::Unchanged) {
            // A group that a switch has left behind can also be moved to where it is.
            let changed = found.iter().filter(|(_, route, _)| home_of(route, group) != to || has_stayed(route, group));
            outcome.changed_routes = changed.map(|(name, ..)| (*name).clone()).collect();
        }
        outcome.describe(&Vec::from_iter(found.iter().filter_map(|(name, ..)| homes.status(name, group))));
        outcome
    }

    /// For a group that has offsets at its new home.
    pub fn without_other_cluster(homes: &Homes<'_>, to: &ClusterName, group: &str) -> Self {
        let selecting = homes.selecting(group);
        let leaving = selecting.iter().filter(|(_, route)| home_of(route, group) != to);
        let changed_routes = BTreeSet::from_iter(leaving.map(|(name, _)| (*name).clone()));
        let state = if changed_routes.is_empty() { MoveState::Unchanged } else { MoveState::Ready };
        let note = format!(
            "cluster {} does not respond, so its offsets were neither read nor replaced; make sure that no consumer \
             runs there",
            homes.other_cluster(to)
        );
        let routes = selecting.into_iter().map(|(name, _)| name.clone()).collect();
        Self { routes, changed_routes, notes: vec![note], ..Self::new(group, state, "") }
    }

    fn describe(&mut self, statuses: &[&GroupStatus]) {
        let positions = || statuses.iter().flat_map(|status| &status.positions);
        let offsets = positions().take(OFFSETS_MAX).map(|position| v1::MovedOffset {
            topic: position.source.topic.to_string(),
            partition: position.source.partition.0,
            home_offset: position.next_at_source,
            translated_offset: position.next_at_target,
            other_offset: position.committed_at_target,
        });
        self.offsets = offsets.collect();
        if self.repeated_max.is_some_and(|records| records > 0) {
            self.notes
                .extend(positions().find_map(|position| position.reread_reason.as_ref()).map(ToString::to_string));
        }
        if self.state == MoveState::Ready && self.repeated_max.is_some() {
            self.notes.extend(skipped_records(positions()));
        }
        let synced = BTreeSet::from_iter(positions().map(|position| &position.source.topic));
        let uncopied = statuses.iter().flat_map(|status| &status.uncopied_topics);
        let left_out = BTreeSet::from_iter(uncopied.filter(|topic| !synced.contains(topic)));
        if self.state == MoveState::Ready && !left_out.is_empty() {
            self.notes.push(format!("its offsets in topics that are not copied stay behind: {}", listed(left_out)));
        }
    }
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

/// `None` if the route has nothing to do with the group.
fn verdict_of(name: &RouteName, route: &Route, request: &Move, group: &str, all: &RouteVerdicts) -> Option<Verdict> {
    let to = &request.to;
    let home = home_of(route, group);
    let why = match all.get(name) {
        Some(Ok(verdicts)) if verdicts.contains_key(group) => return verdicts.get(group).cloned(),
        // The offsets of a moved group can expire, or be deleted.
        Some(Ok(_)) if route.groups_at_target.contains_key(group) => {
            return Some(if home == to { Verdict::Unchanged } else { Verdict::Kept });
        }
        Some(Ok(_)) => return None,
        Some(Err(error)) => format!("the sync of route {name} fails: {error}"),
        None => format!("the sync of route {name} has not ended"),
    };
    if home == to {
        return Some(if request.takes_offsets_from(to) { Verdict::Waiting(why) } else { Verdict::Unchanged });
    }
    let alone = command!("replisome group move {} --route {} --to {} --offsets-from {}", group, name, to, to);
    Some(Verdict::Waiting(format!("{why}; if cluster {home} is lost, continue at the last synced offsets: {alone}")))
}

fn has_stayed(route: &Route, group: &str) -> bool {
    route.groups_at_target.get(group) == Some(&HomeCause::Stayed)
}

fn combine(one: Verdict, other: Verdict) -> Verdict {
    use Verdict::{Kept, Refused, Translated, Unchanged, Waiting};
    match (one, other) {
        (Refused(why), _) | (_, Refused(why)) => Refused(why),
        (Waiting(why), _) | (_, Waiting(why)) => Waiting(why),
        (Kept, _) | (_, Kept) => Kept,
        (Translated { repeated_max: one }, Translated { repeated_max: other }) => {
            Translated { repeated_max: one + other }
        }
        (Unchanged, verdict) | (verdict, Unchanged) => verdict,
    }
}

impl From<Outcome> for v1::GroupMove {
    fn from(Outcome { group, state, detail, routes, repeated_max, offsets, notes, .. }: Outcome) -> Self {
        let routes = routes.iter().map(ToString::to_string).collect();
        Self { group, state: state.to_string(), detail, routes, repeated_records_max: repeated_max, offsets, notes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_ready_only_if_it_is_on_all_routes() {
        let translated = |repeated_max| Verdict::Translated { repeated_max };
        let waiting = Verdict::Waiting("members".to_owned());
        let refused = Verdict::Refused("conflict".to_owned());
        for (one, other, expected) in [
            (translated(2), translated(3), translated(5)),
            (translated(0), Verdict::Unchanged, translated(0)),
            (translated(0), Verdict::Kept, Verdict::Kept),
            (translated(0), waiting.clone(), waiting.clone()),
            (waiting, refused.clone(), refused),
        ] {
            assert_eq!(combine(one.clone(), other.clone()), expected);
            assert_eq!(combine(other, one), expected);
        }
    }
}
