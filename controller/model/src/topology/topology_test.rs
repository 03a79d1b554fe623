use common::reason::Reason;
use common::route_options::Offsets;

use super::fixtures::{Table, name, settings};
use super::*;

#[test]
fn shared_topics_are_found_across_renames_and_cluster_names() {
    let mut table = Table::copying(&[("bc", "k m t z"), ("ab", "l m n z"), ("ba", "t"), ("ca", "k y"), ("ax", "t")]);
    table.copy("ax", "other", "z");
    let topology = table.topology();
    let links = |relation| {
        let text = |Link { own, other }| format!("{} {} {}", own.source.topic, other.route, other.source.topic);
        Vec::from_iter(topology.links(&name("bc"), relation).into_iter().map(text))
    };
    assert_eq!(links(Relation::WritesSource), ["m ab m", "z ab z"]);
    assert_eq!(links(Relation::ReadsSource), ["t ba t"]);
    assert_eq!(links(Relation::WritesTarget), ["t ax t", "z ax other"]);
    assert_eq!(links(Relation::ReadsTarget), ["k ca k"]);
    assert_eq!(Vec::from_iter(topology.aliases().keys().map(|cluster| cluster.as_str())), ["c", "x"]);
}

#[test]
fn a_query_compares_only_the_routes_that_have_its_topic_or_many_topics() {
    let mut table = Table::copying(&[]);
    for number in 0..50 {
        table.add(&format!("ab{number}"), Offsets::Translated);
        table.copy(&format!("ab{number}"), &format!("t{number}"), &format!("t{number}"));
    }
    let near =
        |table: &Table| Vec::from_iter(index::routes_near(table.state(), &name("ab7")).iter().map(ToString::to_string));
    let writers = |table: &Table, route: &str| {
        let links = table.topology().links(&name(route), Relation::WritesTarget);
        Vec::from_iter(links.iter().map(|link| link.other.route.to_string()))
    };
    assert_eq!(near(&table), ["ab7"]);

    table.add("cb", Offsets::Translated);
    table.copy("cb", "renamed", "t7");
    assert_eq!(near(&table), ["ab7", "cb"], "a command ends the index");

    for number in 0..index::TOPICS_MAX {
        table.copy("cb", &format!("u{number}"), &format!("u{number}"));
    }
    assert_eq!(near(&table), ["ab7", "cb"]);
    assert_eq!((writers(&table, "ab7"), writers(&table, "cb")), (vec!["cb".to_owned()], vec!["ab7".to_owned()]));
    assert!(writers(&table, "ab8").is_empty());
}

#[test]
fn a_topic_with_identical_offsets_gets_no_second_writer() {
    use Offsets::{Identical, Translated};
    for (first, second, waits) in [
        (Identical, Identical, true),
        (Identical, Translated, true),
        (Translated, Identical, true),
        (Translated, Translated, false),
    ] {
        let mut table = Table::copying(&[]);
        table.add("bc", second);
        table.add("ac", first);
        assert_eq!(table.reason_to_wait("ac"), None, "patterns alone reserve no topic");
        table.copy("ac", "t", "t");
        assert_eq!(table.reason_to_wait("bc").is_some_and(|reason| reason.contains("route ac")), waits);
        table.pause("ac");
        assert_eq!(table.reason_to_wait("bc").is_some(), waits);
        table.copy("bc", "t", "t");
        assert_eq!(table.reason_to_wait("bc"), None, "what an earlier release has started continues");
    }
}

#[test]
fn a_new_route_writes_the_topics_of_its_source_before_its_first_inspection() {
    let mut table = Table::copying(&[]);
    table.add("ac", Offsets::Identical);
    let flow = Flow::requested(&name("bc"), &settings("bc", Offsets::Identical), &name("t"), &name("t"));
    let mut topology = table.topology();
    assert_eq!(topology.offsets_conflict(&flow), None);
    topology.add_source_topics(&name("ac"), &[name("t")]);
    assert!(topology.offsets_conflict(&flow).is_some());
}

#[test]
fn identical_offsets_do_not_stop_a_reverse_route() {
    let mut table = Table::copying(&[("ab", "t"), ("bc", "t")]);
    let flow = Flow::requested(&name("cb"), &settings("cb", Offsets::Identical), &name("t"), &name("t"));
    assert!(table.topology().offsets_conflict(&flow).is_some());
    table.switch("bc", "cb");
    assert_eq!(table.topology().offsets_conflict(&flow), None);
}

#[test]
fn a_reverse_route_leaves_out_the_topics_of_other_regions() {
    let mut table = Table::copying(&[("ac", "of-a shared"), ("bc", "of-b shared")]);
    table.switch("bc", "cb");
    let reverse = &table.state().routes()[&name::<RouteName>("cb")].settings;
    let excluded = ["of-a", "of-b", "shared", "new"].map(|topic| table.topology().excludes(reverse, &name(topic)));
    assert_eq!(excluded, [true, false, false, false]);
}

#[test]
fn a_route_that_was_switched_back_still_continues_a_chain() {
    let mut table = Table::copying(&[("ab", "t"), ("bc", "t")]);
    table.switch("bc", "cb");
    table.switch("cb", "bc");
    table.copy("ab", "new", "new");
    assert!(!table.topology().excludes(&table.state().routes()[&name::<RouteName>("bc")].settings, &name("new")));
}

#[test]
fn only_a_rolling_topic_runs_in_both_directions_and_it_gets_no_third_writer() {
    for mut table in [Table::rolling_uninspected(), Table::rolling()] {
        assert_eq!(["ab", "ba"].map(|route| table.reason_to_wait(route)), [None, None]);
        assert_eq!(table.topology().conflict_of_resumed(&name("ab"), &name("t")), None);
        let back = Flow::requested(&name("ba"), &settings("ba", Offsets::Translated), &name("table"), &name("table"));
        assert!(table.topology().conflict(&back).is_some());
        for third in ["ca", "cb"] {
            table.add(third, Offsets::Translated);
            assert!(table.reason_to_wait(third).is_some_and(|reason| reason.contains("rolling switch")), "{third}");
        }
    }
}

#[test]
fn a_new_topic_belongs_to_the_route_that_creates_its_copy_and_otherwise_to_the_forward_one() {
    let is_left = |table: &Table| {
        ["ab", "ba"].map(|route| {
            let flow = Flow::requested(&name(route), &settings(route, Offsets::Translated), &name("n"), &name("n"));
            table.topology().is_left_to_partner(&flow)
        })
    };
    let mut table = Table::rolling();
    assert_eq!(is_left(&table), [false, true]);
    table.wait("ba", "n", Reason::TopicMissing { side: common::reason::Side::Target });
    assert_eq!(is_left(&table), [true, false]);
    let topology = table.topology();
    assert_eq!(topology.reason_to_wait(&topology.flow(&name("ba"), &name("n")).unwrap()), None);
    assert_eq!(topology.one_way_copies(&name("ab")), BTreeSet::from([name("n")]));
}
