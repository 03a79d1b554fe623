//! What is wrong with the groups of a route as of their last sync, and what to do about it. Pure. Where each group needs
//! its own decision, a remedy has the commands for the first one, and says so.

pub(crate) mod at_switch;
pub(crate) mod unselected;

use common::command;
use common::ids::RouteName;
use common::plural::{counted, grouped};
use common::reason::Side;
use common::shell::Command;
use kafka_core::error::Error;
use model::condition::{Code, Condition, remedy_by_example};
use model::name_matcher::pattern_of;
use model::table::{HomeCause, Route, State};

use super::homes::{Homes, Syncs};
use super::status::{GroupState, GroupStatus, SyncResult};

/// For `status`. A switch finds the same in the list of groups.
pub fn sync_conditions(state: &State, syncs: &Syncs) -> Vec<Condition> {
    let has_groups = |sync: &SyncResult| !sync.groups.is_empty() || !sync.unlisted.is_empty() || sync.refused.is_some();
    let mut found = Vec::from_iter(syncs.values().filter_map(|sync| sync.unmoved.clone()));
    for (name, sync) in syncs.iter().filter(|(_, sync)| has_groups(sync)) {
        let homes = Homes::of(state, syncs, name);
        if let Some(homes) = homes.filter(|homes| homes.route.settings.groups.is_some() && homes.route.is_active()) {
            found.extend(conditions(&homes, sync));
        }
    }
    found
}

pub fn error_condition(route: &RouteName, error: &Error) -> Condition {
    let detail = format!("the offsets of consumer groups do not reach the target: {error}");
    let list = command!("replisome group list --route {}", route);
    let remedy = format!("correct the cause; to see which groups are concerned: {list}");
    Condition::failed(Code::GroupSyncFailed, detail, remedy).on_route(route).with_request_error(error)
}

fn conditions(homes: &Homes<'_>, sync: &SyncResult) -> Vec<Condition> {
    let mut conditions = Vec::from_iter(Side::BOTH.into_iter().flat_map(|home| diverged(homes, sync, home)));
    conditions.extend(Side::BOTH.into_iter().filter_map(|home| standby_only(homes, sync, home)));
    conditions.extend(unkept(homes, sync));
    let target = homes.cluster(Side::Target);
    let at_source = || sync.groups.iter().filter(|group| group.home == Side::Source);

    let held = at_source().filter(|group| group.is_held() && (!group.has_diverged() || group.is_replaced_at_switch()));
    let detail = format!(
        "groups stay before records that another producer has written at cluster {target}, and would read all later \
         copies again"
    );
    conditions.extend(about(homes, Code::GroupsHeld, &detail, held, |group| homes.remedy_if_held(group)));

    // A group that runs at the target has read further than the source knows.
    let moves = |it: &GroupStatus| it.state != GroupState::InUse && !it.is_left_alone || it.is_replaced_at_switch();
    let unread = Vec::from_iter(at_source().filter(|group| moves(group) && group.missing() > 0));
    let abandoned = unread.iter().filter(|group| !group.has_members_at(Side::Source)).map(|group| &group.name);
    let abandoned = Vec::from_iter(abandoned);
    let mut remedy = format!("for details: {}", command!("replisome group list --route {}", homes.name));
    if !abandoned.is_empty() {
        remedy += &format!("; if those without members are abandoned: {}", homes.exclude(abandoned));
    }
    let detail = "the target lacks records that groups have not read";
    conditions.extend(about(homes, Code::UnreadRecords, detail, unread, |_| remedy.clone()));

    let has_stayed = |group: &&GroupStatus| homes.route.groups_at_target.get(&group.name) == Some(&HomeCause::Stayed);
    let stayed = sync.groups.iter().filter(has_stayed).filter(|group| !group.has_diverged());
    // While their other topics are not switched, that is where they belong.
    let stayed = stayed.filter(|group| !homes.is_rolling() && homes.unswitched_topics(group).is_empty());
    let detail = format!("groups have not moved with the switch, and are still at home at cluster {target}");
    let (movable, refused): (Vec<_>, Vec<_>) = stayed.partition(|group| homes.refusal(group).is_none());
    if !movable.is_empty() {
        let names = || movable.iter().map(|group| &group.name);
        let command = command!("replisome group move").with_operands(names());
        let command = command.with("--route", [homes.name]).with("--to", [homes.cluster(Side::Source)]);
        let remedy = format!("stop the consumers of each, then: {command}");
        conditions.push(Condition::failed(Code::GroupsStayed, &detail, remedy).on_route(homes.name).about(names()));
    }
    let refusal = |group: &GroupStatus| homes.refusal(group).unwrap_or_default();
    conditions.extend(about(homes, Code::GroupsStayed, &detail, refused, refusal));
    conditions
}

/// The groups that nobody has named, and that the route cannot keep. Also stops a planned switch.
fn unkept(homes: &Homes<'_>, sync: &SyncResult) -> Vec<Condition> {
    let update = || command!("replisome route update {}", homes.name);
    let refused = sync.refused.as_ref().map(|(error, groups)| {
        let detail = format!("the route cannot keep consumer groups that may read its topics ({error})");
        let remedy = format!(
            "grant Describe on the groups at the source and Read at the target, or name those that matter with --groups; \
             to keep none: {}",
            update().and("--no-groups")
        );
        Condition::failed(Code::GroupsUnselected, detail, remedy).on_route(homes.name).about(groups)
    });
    let groups = sync.groups.iter().chain(sync.unlisted.iter()).filter(|group| !group.unkept_topics.is_empty());
    let detail = "groups read topics that other routes write too, where only named groups are kept";
    let remedy =
        format!("name them with --groups; if no application moves to the target: {}", update().and("--purpose feed"));
    refused.into_iter().chain(about(homes, Code::GroupsUnselected, detail, groups, |_| remedy.clone())).collect()
}

fn standby_only(homes: &Homes<'_>, sync: &SyncResult, home: Side) -> Option<Condition> {
    // They belong to the target's own applications.
    if home == Side::Source && homes.route.settings.has_unnamed_groups() {
        return None;
    }
    let listed = sync.groups.iter().filter(|group| !group.has_diverged());
    let groups =
        listed.chain(sync.unlisted.iter()).filter(|group| group.home == home && !group.standby_only.is_empty());
    let detail = format!(
        "groups have offsets at cluster {} that they lack at their home {}",
        homes.cluster(home.other()),
        homes.cluster(home)
    );
    about(homes, Code::GroupsOnlyAtStandby, &detail, groups, |group| homes.remedy_if_diverged(group))
}

/// A group that cannot change its home can only move by being started at the target. So that is no problem. Neither is
/// one that reads the topics of both directions in both clusters.
fn diverged(homes: &Homes<'_>, sync: &SyncResult, home: Side) -> Vec<Condition> {
    let groups = sync.groups.iter().filter(|group| group.home == home);
    if home == Side::Source && homes.route.settings.has_unnamed_groups() {
        let groups = groups.filter(|group| group.has_diverged() || group.skipped_at_standby > 0);
        let detail =
            "groups have members or offsets of their own at the target, which a switch replaces unless they run";
        let remedy = |group: &GroupStatus| homes.remedy_if_diverged(group);
        return Vec::from_iter(about(homes, Code::GroupsInUse, detail, groups, remedy));
    }
    let (movable, others): (Vec<_>, Vec<_>) = groups
        .filter(|group| group.has_diverged())
        .partition(|group| !group.lacks_offsets && homes.refusal(group).is_none());
    let standby = homes.cluster(home.other());
    let remedy = |group: &GroupStatus| homes.remedy_if_diverged(group);
    let detail = format!(
        "groups are in use or ahead at cluster {standby}, so their offsets there do not follow their home {}",
        homes.cluster(home)
    );
    let problem = about(homes, Code::GroupsDiverged, &detail, movable, remedy);
    let (ahead, mut behind): (Vec<_>, Vec<_>) = others.into_iter().partition(|group| group.state == GroupState::Ahead);
    behind.retain(|group| group.is_shared() && !group.has_members_at(home.other()));
    let behind = about(homes, Code::GroupsInUse, "groups keep old offsets of a test at the target", behind, remedy);
    let detail = format!("groups are ahead at cluster {standby}, and skip records unless they have read them there");
    [problem, behind, about(homes, Code::GroupsAhead, &detail, ahead, remedy)].into_iter().flatten().collect()
}

fn about<'g>(
    homes: &Homes<'_>,
    code: Code,
    detail: &str,
    groups: impl IntoIterator<Item = &'g GroupStatus>,
    remedy: impl Fn(&GroupStatus) -> String,
) -> Option<Condition> {
    let groups = Vec::from_iter(groups);
    let (first, others) = groups.split_first()?;
    let of_first = remedy(first);
    let is_for_all = others.iter().all(|other| remedy(other) == of_first);
    let remedy = if is_for_all { of_first } else { remedy_by_example(&first.name, &of_first) };
    Some(Condition::failed(code, detail, remedy).on_route(homes.name).about(groups.iter().map(|group| &group.name)))
}

impl Homes<'_> {
    /// For a group whose standby has members, or offsets that do not follow its home.
    pub fn remedy_if_diverged(&self, group: &GroupStatus) -> String {
        let standby = self.cluster(group.home.other());
        let mut repair = format!("to discard what it has at {standby}: {}", self.repair(group));
        if self.route.settings.has_unnamed_groups() && (group.is_left_alone || group.skipped_at_standby > 0) {
            repair += &format!("; if that is another application: {}", self.exclude([&group.name]));
            if group.skipped_at_standby > 0 {
                let skipped = counted(grouped(group.skipped_at_standby), "offset");
                let reset = command!("kafka-consumer-groups --bootstrap-server TARGET --group {}", group.name);
                let reset = reset.and("--reset-offsets --to-earliest --all-topics --execute");
                repair += &format!(", and because it has skipped {skipped} there, stop it and run: {reset}");
            }
        }
        if self.refusal(group).is_some() {
            return format!("if it belongs at {standby} now, leave its offsets there; {repair}");
        }
        let has_own_offsets = group.has_conflict || group.has_other_commits;
        let command = self.move_away(group).with("--offsets-from", has_own_offsets.then_some(standby));
        let choices = format!("if it belongs at {standby} now: {command}; {repair}");
        let has_members = group.has_members_at(group.home) || group.has_members_at(group.home.other());
        if group.state != GroupState::Ahead || group.has_conflict || has_members {
            return choices;
        }
        let home = self.cluster(group.home);
        let take_along = command!("replisome group move {} --route {} --to {}", group.name, self.name, home);
        format!("{choices}; to continue at {home} with that progress: {take_along}")
    }

    pub fn remedy_if_held(&self, group: &GroupStatus) -> String {
        let standby = self.cluster(group.home.other());
        if group.is_shared() {
            return format!("to skip those records, set its offsets at {standby} past them with Kafka's tools");
        }
        let skip = format!("to skip those records: {}", self.repair(group).and("--accept unread-records"));
        if self.refusal(group).is_some() {
            return skip;
        }
        format!("to read them, stop its consumers and move it: {}; {skip}", self.move_away(group))
    }

    pub fn move_away(&self, group: &GroupStatus) -> Command {
        command!("replisome group move {} --route {} --to {}", group.name, self.name, self.cluster(group.home.other()))
    }

    /// It changes no home, so it works for each group.
    fn repair(&self, group: &GroupStatus) -> Command {
        let home = self.cluster(group.home);
        command!("replisome group move {} --route {} --to {} --offsets-from {}", group.name, self.name, home, home)
    }

    pub fn exclude<'g>(&self, groups: impl IntoIterator<Item = &'g String>) -> Command {
        exclude_groups(self.name, self.route, groups)
    }
}

/// The command that adds these groups to the exclusions of a route.
fn exclude_groups<'g>(name: &RouteName, route: &Route, groups: impl IntoIterator<Item = &'g String>) -> Command {
    let present = route.settings.groups.iter().flat_map(|filter| filter.exclude.clone());
    command!("replisome route update {}", name).with("--exclude-groups", present.chain([pattern_of(groups)]))
}

#[cfg(test)]
mod tests {
    use common::by_side::BySide;
    use kafka_core::client::admin::GroupType;

    use super::*;
    use crate::routes::groups::Position;
    use model::table::Command;
    use model::table::fixtures::{done, fleet, route};
    use model::table::stored::NEWEST;

    fn upgraded() -> State {
        let mut state = fleet();
        done(&mut state, Command::EnableFormat { format: NEWEST });
        state
    }

    fn found(state: &State, group: GroupStatus) -> Vec<Condition> {
        let syncs = Syncs::from([(route(0), SyncResult { groups: [group].into(), ..SyncResult::default() })]);
        conditions(&Homes::of(state, &syncs, &route(0)).unwrap(), &syncs[&route(0)])
    }

    #[test]
    fn only_a_group_that_can_move_is_advised_to() {
        for (state, group_type, code) in
            [(upgraded(), GroupType::Consumer, Code::GroupsDiverged), (upgraded(), GroupType::Share, Code::GroupsAhead)]
        {
            let group = GroupStatus { group_type, state: GroupState::Ahead, ..GroupStatus::new("a b", Side::Source) };
            let [condition] = <[Condition; 1]>::try_from(found(&state, group)).unwrap();
            assert_eq!(condition.code, code);
            assert!(condition.remedy.contains("group move 'a b'"), "{condition:?}");
            let away = format!("--to {}", state.routes()[&route(0)].settings.target);
            assert_eq!(condition.remedy.contains(&away), code == Code::GroupsDiverged, "{condition:?}");
        }
    }

    #[test]
    fn a_remedy_for_one_of_several_groups_says_so() {
        let state = upgraded();
        let ahead = |name| GroupStatus { state: GroupState::Ahead, ..GroupStatus::new(name, Side::Source) };
        let sync = SyncResult { groups: [ahead("a"), ahead("b")].into(), ..SyncResult::default() };
        let syncs = Syncs::from([(route(0), sync)]);
        let found = conditions(&Homes::of(&state, &syncs, &route(0)).unwrap(), &syncs[&route(0)]);
        assert!(found[0].remedy.starts_with("for group a, and likewise for the others: "), "{found:?}");
    }

    #[test]
    fn a_moved_group_is_no_finding_whatever_the_source_lacks() {
        let positions = vec![Position { missing: 5, ..Position::translated(70, 50) }];
        let group = GroupStatus {
            positions,
            has_members: BySide { source: false, target: true },
            ..GroupStatus::new("g", Side::Target)
        };
        assert_eq!(found(&upgraded(), group), []);
    }
}
