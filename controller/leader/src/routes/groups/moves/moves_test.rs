use std::time::Instant;

use kafka_core::client::admin::GroupMember;

use super::*;
use crate::routes::groups::Running;

fn request(to: &str, offsets_from: Option<&str>) -> MoveOptions {
    MoveOptions {
        offsets_from: offsets_from.map(|name| name.parse().unwrap()),
        ..MoveOptions::towards(to.parse().unwrap())
    }
}

/// A stopped and synced group at home at west, with a change.
fn group(change: impl FnOnce(&mut GroupStatus)) -> GroupStatus {
    let mut group = GroupStatus::new("g", Side::Source);
    group.positions.push(Position::translated(70, 50));
    group.repeated_from_standby = Some(0);
    change(&mut group);
    group
}

/// The routes `r0` and `r1` go from west to east.
fn with_whole<T>(groups: &[GroupStatus], read: impl FnOnce(&WholeGroup<'_>) -> T) -> T {
    let routes: [RouteName; 2] = ["r0", "r1"].map(|name| name.parse().unwrap());
    let [west, east]: [ClusterName; 2] = ["west", "east"].map(|name| name.parse().unwrap());
    let cluster = |side| if side == Side::Source { &west } else { &east };
    let parts = routes.iter().zip(groups).map(|(route, group)| Part {
        route,
        home: cluster(group.home),
        standby: cluster(group.home.other()),
        rolling: None,
        group,
    });
    read(&WholeGroup { parts: parts.collect() })
}

fn decide(request: &MoveOptions, groups: &[GroupStatus]) -> Decision {
    with_whole(groups, |whole| whole.decide(request))
}

fn exact() -> Decision {
    Decision::Ready(Arrival::default())
}

fn overwritten() -> Decision {
    Decision::Ready(Arrival { needs_overwrite: true, ..Arrival::default() })
}

fn kept(passed: u64) -> Decision {
    Decision::Ready(Arrival { keeps_offsets: true, passed, ..Arrival::default() })
}

fn taken_along() -> Decision {
    Decision::Ready(Arrival { reversed_routes: ["r0".parse().unwrap()].into(), ..Arrival::default() })
}

fn ahead(group: &mut GroupStatus) {
    group.positions[0].committed_at_target = Some(60);
    group.positions[0].standing = Standing::Ahead;
    group.has_other_commits = true;
}

fn conflict(group: &mut GroupStatus) {
    ahead(group);
    group.has_conflict = true;
}

#[track_caller]
fn assert_waits(decision: &Decision, text: &str) {
    assert!(matches!(decision, Decision::Wait(why) if why.contains(text)), "{decision:?}");
}

#[test]
fn a_move_waits_for_each_part_and_a_repair_does_not() {
    let member = GroupMember { instance_id: Some("pod-3".into()), ..GroupMember::default() };
    for (waiting, text) in [
        (group(|group| group.running.source = Some(Running::Members(vec![member]))), "instance pod-3"),
        (group(|group| group.running.source = Some(Running::Transaction)), "transaction"),
        (group(|group| group.positions[0].is_copied = false), "not known to be copied"),
        (group(|group| group.awaits_partitions = true), "partitions that cluster east lacks"),
        (group(|group| group.positions[0].standing = Standing::Unknown), "being checked"),
    ] {
        let parts = [group(|_| {}), waiting];
        assert_waits(&decide(&MoveOptions { assumes_stopped: true, ..request("east", None) }, &parts), text);
        assert_eq!(decide(&request("west", Some("west")), &parts), exact());
    }
}

#[test]
fn the_operator_can_vouch_for_the_stop_of_a_slow_committer() {
    let commits = Running::RegularCommits { interval: Duration::from_secs(60), wait: Duration::from_secs(90) };
    let parts = [group(|group| group.running.source = Some(commits))];
    assert_waits(&decide(&request("east", None), &parts), "until 90 s after");
    assert_eq!(decide(&MoveOptions { assumes_stopped: true, ..request("east", None) }, &parts), exact());
}

#[test]
fn the_progress_of_the_only_cluster_that_has_advanced_counts_for_either_destination() {
    let parts = [group(ahead), group(|_| {})];
    assert_eq!(decide(&request("east", None), &parts), kept(10));
    assert_eq!(decide(&request("west", None), &parts), taken_along());
}

#[test]
fn commits_in_both_clusters_need_a_choice_for_either_destination() {
    let parts = [group(conflict)];
    for to in ["east", "west"] {
        let refused = decide(&request(to, None), &parts);
        assert!(matches!(&refused, Decision::Refuse(why) if why.contains("70 at west") && why.contains("60 at east")));
        assert_eq!(decide(&request(to, Some("west")), &parts), overwritten());
    }
    assert_eq!(decide(&request("east", Some("east")), &parts), kept(10));
    assert_eq!(decide(&request("west", Some("east")), &parts), taken_along());
}

#[test]
fn commits_of_the_two_clusters_also_conflict_if_different_routes_see_them() {
    let start = Instant::now();
    let at = |second| Some(start + Duration::from_secs(second));
    let tested = GroupStatus { diverged_at: at(10), ..group(ahead) };
    for (other, has_conflict) in [
        (group(|group| group.home_committed_at = at(8)), false),
        (group(|group| group.home_committed_at = at(10)), true),
        (GroupStatus { home: Side::Target, ..group(ahead) }, true),
    ] {
        let decision = decide(&request("east", None), &[tested.clone(), other]);
        assert_eq!(matches!(decision, Decision::Refuse(_)), has_conflict, "{decision:?}");
    }
}

#[test]
fn a_repeated_move_changes_nothing_once_the_other_cluster_is_known_to_have_nothing_new() {
    let busy = group(|group| {
        group.has_members.source = true;
        group.positions[0].is_copied = false;
    });
    for offsets_from in [None, Some("east")] {
        assert_eq!(decide(&request("west", offsets_from), std::slice::from_ref(&busy)), Decision::Unchanged);
    }
    let unknown = group(|group| group.positions[0].standing = Standing::Unknown);
    assert_waits(&decide(&request("west", None), &[unknown]), "being checked");
    let elsewhere = group(|group| group.running.target = Some(Running::Members(Vec::new())));
    assert_waits(&decide(&request("west", None), &[elsewhere]), "members at cluster east");
}

#[test]
fn missing_and_settled_records_must_be_accepted() {
    for (risky, risk) in [
        (group(|group| group.positions[0].missing = 3), Risk::UnreadRecords),
        (group(|group| group.positions[0].settled_until = Some(90)), Risk::RepeatedRecords),
    ] {
        let parts = [risky];
        let refused = decide(&request("east", None), &parts);
        assert!(matches!(&refused, Decision::Refuse(why) if why.ends_with(risk.name())), "{refused:?}");
        assert_eq!(decide(&MoveOptions { accepted: [risk].into(), ..request("east", None) }, &parts), exact());
    }
}

#[test]
fn offsets_that_only_the_standby_has_come_along_unless_they_were_deleted() {
    let mut parts =
        [group(|group| group.standby_only = group.positions.drain(..).map(|one| (one.target, 0)).collect())];
    assert_eq!(decide(&request("west", None), &parts), taken_along());
    assert_eq!(decide(&request("east", None), &parts), kept(0));
    assert_eq!(decide(&request("west", Some("west")), &parts), overwritten());
    parts[0].follows_deletion = true;
    assert_eq!(decide(&request("west", None), &parts), Decision::Unchanged);
    assert_eq!(decide(&request("east", None), &parts), overwritten());
}

#[test]
fn the_repeated_records_of_all_parts_add_up() {
    let parts = [
        group(|group| group.positions[0].repeated_max = 2),
        group(|group| group.positions[0].standing = Standing::Presumed { lead: 3 }),
    ];
    let expected = Arrival { repeated_max: 5, needs_overwrite: true, ..Arrival::default() };
    assert_eq!(decide(&request("east", None), &parts), Decision::Ready(expected));
}

#[test]
fn only_topics_that_no_route_syncs_are_left_out() {
    let first = group(|group| group.uncopied_topics = ["copy", "local"].map(|name| name.parse().unwrap()).into());
    let second = GroupStatus { home: Side::Target, ..group(|_| {}) };
    let left_out =
        with_whole(&[first, second], |whole| common::plural::listed(whole.left_out(&"west".parse().unwrap())));
    assert_eq!(left_out, "local");
}

#[test]
fn progress_is_taken_along_only_once_it_is_known_what_that_repeats() {
    let with = |repeated_from_standby| [GroupStatus { repeated_from_standby, ..group(ahead) }];
    assert_waits(&decide(&request("west", None), &with(None)), "not known to be copied");
    let decision = decide(&request("west", None), &with(Some(3)));
    assert!(matches!(&decision, Decision::Ready(arrival) if arrival.repeated_max == 3), "{decision:?}");
}

#[test]
fn an_offset_that_the_home_lacks_is_no_conflict_and_brings_no_reset_along() {
    let mut parts = [GroupStatus { has_other_commits: true, has_conflict: true, ..group(|_| {}) }];
    parts[0].standby_only.insert(Position::translated(0, 0).source, 0);
    assert_eq!(decide(&request("east", None), &parts), kept(0));
    parts[0].has_conflict = false;
    parts[0].positions[0].standing = Standing::SetBack;
    assert!(matches!(decide(&request("west", None), &parts), Decision::Refuse(_)));
}
