use common::lag::Lag;
use common::states::GroupState::{Copying, InUse, Synced};

use super::fixtures::{group, plan, route, topic, untranslated};
use super::progress::GroupProgress;
use super::{Observation, group_conditions};
use crate::condition::{Code, Condition, Effect};
use crate::table::SwitchPlan;
use crate::topology::fixtures::name;

fn observed(group: GroupProgress, is_rolling: bool, now: bool) -> Observation {
    let mut progress = route(Lag::ZERO, vec![group]);
    progress.topics[0].is_rolling = is_rolling;
    Observation::of(&progress, &plan(now, &[]))
}

/// Those of a planned switch.
fn checks(observed: &Observation) -> Vec<Condition> {
    group_conditions::all(observed, &plan(false, &[]), false, "")
}

fn running() -> GroupProgress {
    GroupProgress { has_members_at_source: true, ..group("g", Copying, 50, 0) }
}

#[test]
fn a_group_with_members_stays_and_delays_only_an_ordinary_switch() {
    for (is_rolling, waited_for) in [(false, 1), (true, 0)] {
        let observed = observed(running(), is_rolling, false);
        assert_eq!(observed.staying_groups().len(), 1);
        assert_eq!(observed.groups_left().count(), waited_for);
        let found = checks(&observed);
        assert!(found.iter().any(|one| one.remedy.contains("group move g --route r --to east")), "{found:?}");
    }
}

#[test]
fn one_command_moves_all_groups_that_stay() {
    let mut progress = route(Lag::ZERO, vec![running(), GroupProgress { name: "h".into(), ..running() }]);
    progress.topics[0].is_rolling = true;
    let found = checks(&Observation::of(&progress, &plan(false, &[])));
    let stayed = found.iter().find(|one| one.code == Code::GroupsStayed).unwrap();
    assert!(stayed.remedy.ends_with("`replisome group move g h --route r --to east`"), "{stayed:?}");
}

#[test]
fn an_inexact_group_is_not_said_to_follow_with_its_other_topics() {
    let mut waiting = GroupProgress { unswitched_topics: vec!["b".parse().unwrap()], ..group("g", Synced, 50, 0) };
    let detail = |group: &GroupProgress| {
        let found = checks(&observed(group.clone(), true, false));
        found.into_iter().find(|one| one.code == Code::GroupsStayed).unwrap().detail
    };
    assert_eq!(detail(&waiting), "stays at cluster west until its other topics are switched: b");
    waiting.offsets[0].repeats = Some("two writers".into());
    assert_eq!(detail(&waiting), "stays at cluster west, because it would read records again at cluster east");
}

#[test]
fn no_group_stays_at_a_failover_or_if_it_could_not_move_later() {
    assert!(observed(running(), false, true).staying_groups().is_empty());
    let observed = observed(GroupProgress { move_refusal: Some("a share group".into()), ..running() }, false, false);
    assert!(observed.staying_groups().is_empty());
    assert!(checks(&observed).iter().all(|one| !one.remedy.contains("group move")));
}

#[test]
fn a_moved_group_is_neither_waited_for_nor_a_finding() {
    let mut moved = GroupProgress { has_moved: true, ..group("g", Copying, 50, 0) };
    let before = observed(moved.clone(), false, false);
    moved.offsets[0].source_offset += 1;
    assert_eq!(observed(moved, false, false).group_obstacle(&before), None);
    assert_eq!(checks(&before), [Condition::ok(Code::GroupsBehind, "at home at cluster east").about(["g"])]);
}

#[test]
fn offsets_from_before_the_route_count_once_for_all_groups() {
    let mut skipping = group("g", Synced, 50, 0);
    assert_eq!(observed(skipping.clone(), false, false).preexisting_records(), None);
    skipping.offsets[0].target_topic = name("west.a");
    skipping.offsets[0].preexisting_offsets = 7;
    let progress = route(Lag::ZERO, vec![skipping; 2]);
    let text = Observation::of(&progress, &plan(false, &[])).preexisting_records().unwrap();
    assert!(text.starts_with("groups skip 7 offsets that the target had in west.a "), "{text}");
}

#[test]
fn a_reader_stays_with_its_other_topics_and_a_streams_application_gets_its_command() {
    for (topic, has_members, is_split) in [("a", true, false), ("a", false, false), ("g-x-repartition", false, true)] {
        let mut reader = GroupProgress { has_members_at_source: has_members, ..running() };
        reader.offsets[0].topic = name(topic);
        reader.offsets.push(untranslated("b"));
        let plan = SwitchPlan { topics: [topic.parse().unwrap()].into(), ..plan(false, &[]) };
        let mut progress = route(Lag::ZERO, vec![reader]);
        progress.topics[0].name = name(topic);
        let observed = Observation::of(&progress, &plan);
        let remedies = Vec::from_iter(group_conditions::split(&observed).into_iter().map(|found| found.remedy));
        assert_eq!(remedies.len(), usize::from(is_split), "{topic}");
        assert!(remedies.iter().all(|remedy| remedy.ends_with("--with-topics`")), "{remedies:?}");
        assert_eq!(observed.staying_groups().is_empty(), is_split);
        assert_eq!(observed.groups_left().count(), 0);
    }
}

#[test]
fn the_end_of_a_rolling_switch_stops_for_records_that_the_target_had_first_and_names_a_group_once() {
    let mut skipping = group("g", Synced, 50, 0);
    skipping.offsets[0].preexisting_offsets = 7;
    let mut progress = route(Lag::ZERO, vec![skipping; 2]);
    progress.is_rolling = true;
    let found = checks(&Observation::of(&progress, &plan(false, &[]))).remove(0);
    assert!(found.code == Code::UnreadRecords && found.detail.contains("7 records"), "{found:?}");
    assert_eq!(found.scope.names, ["g"]);
}

#[test]
fn the_end_moves_no_state_of_a_streams_application_that_runs_or_would_repeat_records() {
    let mut inexact = group("g", Synced, 50, 0);
    inexact.offsets[0].repeats = Some("two writers".into());
    for (group, code) in [(running(), Code::SplitGroups), (inexact, Code::RepeatedRecords)] {
        let mut progress = route(Lag::ZERO, vec![group]);
        progress.topics[0].is_rolling = true;
        progress.topics.push(topic("g-sum-changelog"));
        let found = checks(&Observation::of(&progress, &plan(false, &[])));
        assert!(found.iter().any(|one| one.code == code), "{found:?}");
    }
}

#[test]
fn a_stopped_streams_application_stays_with_its_changelog() {
    let mut progress = route(Lag::ZERO, vec![GroupProgress { has_members_at_source: false, ..running() }]);
    progress.topics.push(topic("g-sum-changelog"));
    let plan = SwitchPlan { topics: ["a".parse().unwrap()].into(), ..plan(false, &[]) };
    assert_eq!(Observation::of(&progress, &plan).staying_groups().len(), 1);

    let unread = SwitchPlan { topics: ["table".parse().unwrap()].into(), ..plan };
    let found = checks(&Observation::of(&progress, &unread));
    assert_eq!(found[0].state, crate::condition::ConditionState::Ok, "a table without a group is no finding");
}

#[test]
fn a_group_at_the_target_stops_a_switch_only_if_it_would_skip_or_repeat_records() {
    for (lead, has_members_at_source, has_own_offsets, expected) in [
        (5, false, false, None),
        (-5, false, false, Some(Code::GroupsInUse)),
        (5, true, false, Some(Code::GroupsInUse)),
        (5, false, true, Some(Code::GroupsAhead)),
    ] {
        let row = group("g", InUse, 50, 0);
        let mut row = GroupProgress { has_members_at_source, has_members_at_target: true, has_own_offsets, ..row };
        row.offsets[0].stored_offset = row.offsets[0].target_offset.map(|offset| offset + lead);
        let found = checks(&observed(row, false, false));
        let stop = found.iter().find(|one| one.code.rule().effect(one.state) == Effect::Stop);
        assert_eq!(stop.map(|one| one.code), expected, "{found:?}");
    }
}

#[test]
fn a_failback_says_how_far_a_group_must_read() {
    let mut slow = group("g", Synced, 50, 0);
    slow.offsets[0].settled_until = Some(110);
    let found = checks(&observed(slow, false, false)).remove(0);
    assert_eq!(found.code, Code::RepeatedRecords);
    assert!(found.detail.contains("offset 110 of a/0"), "{found:?}");
}
