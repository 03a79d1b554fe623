//! Files against fleets in which a switch has changed settings. The tests on Kafka cover the states of switches.

use std::collections::BTreeSet;

use proto::v1::{Engine, Route, Topic};

use super::current::{Current, ListedRoute};
use super::file::FleetFile;
use super::steps::Steps;

fn forward(name: &str, keys: &str) -> String {
    format!("[routes.{name}]\nsource = 'west'\ntarget = 'east'\n{}\n", keys.replace("; ", "\n"))
}

fn back(keys: &str) -> String {
    format!("[routes.r-back]\nsource = 'east'\ntarget = 'west'\n{}\n", keys.replace("; ", "\n"))
}

fn file(text: &str) -> FleetFile {
    FleetFile::parse(text, &BTreeSet::from(["west", "east"])).unwrap()
}

/// The routes of a file after these switches. Each pattern stands for one topic.
fn fleet(text: &str, switches: &[&str]) -> Current {
    let mut routes = Vec::new();
    let mut topics = Vec::new();
    for (name, route) in file(text).routes {
        for topic in route.spec.include.iter().chain(route.topics.keys()) {
            topics.push(Topic {
                route: name.clone(),
                topic: topic.clone(),
                target_topic: topic.clone(),
                by_name: route.topics.contains_key(topic),
                ..Topic::default()
            });
        }
        let switched = switches.last() == Some(&name.as_str());
        routes.push(Route {
            switched,
            state: if switched { "paused" } else { "running" }.to_owned(),
            way_back_of: switches.iter().find(|other| **other != name).copied().unwrap_or_default().to_owned(),
            name,
            source: route.source,
            target: route.target,
            engine: Engine::Batches.into(),
            include: route.spec.include,
            exclude: route.spec.exclude,
            groups: route.spec.groups,
            declined: route.declined.iter().map(ToString::to_string).collect(),
            options: Some(route.spec.options.into()),
            ..Route::default()
        });
    }
    Current::new(Vec::new(), routes, topics)
}

fn changes(fleet: &Current, text: &str) -> Vec<String> {
    Steps::new(fleet, &file(text), true).unwrap().changes.iter().map(ToString::to_string).collect()
}

fn refusal(fleet: &Current, text: &str) -> String {
    Steps::new(fleet, &file(text), true).err().unwrap().concat()
}

#[test]
fn a_reverse_route_gets_only_the_changes_and_no_filter() {
    let own = back("include = ['a']; exclude = ['own']; rate-limit = '1MiB'");
    let fleet = fleet(&(forward("r", "include = ['a']") + &own), &["r"]);
    let text = forward("r", "include = ['a']; exclude = ['tmp']; drop-key = ['k']; on-delete = 'delete'");
    let steps = Steps::new(&fleet, &file(&text), true).unwrap();
    assert_eq!(steps.changes[0].to_string(), "update route r-back: exclude");
    assert_eq!(steps.details(&steps.changes[0], &fleet), [r#"exclude: ["own"] -> ["own", "tmp"]"#]);
    assert!(steps.notes.concat().contains("keeps its own on-delete, drop-key"), "{:?}", steps.notes);
}

#[test]
fn a_running_reverse_route_that_differs_from_the_file_is_named() {
    let keys = "include = ['a']; groups = ['g']";
    let notes = |reverse: &str, text: &str| {
        let fleet = fleet(&(forward("r", keys) + &back(reverse)), &["r"]);
        Steps::new(&fleet, &file(&forward("r", text)), true).unwrap().notes.concat()
    };
    assert!(!notes(keys, keys).contains("replisome route"));
    assert!(notes("include = ['typo']; groups = ['g']", keys).contains("`replisome route update r-back --include a`"));
    assert!(notes(keys, &format!("{keys}; paused = true")).contains("`replisome route pause r-back`"));
}

#[test]
fn a_route_keeps_what_a_switch_back_has_given_it() {
    let keys = "include = ['a']; schemas = 'translate'; topics.own = {}";
    let fleet = fleet(&(forward("r", keys) + &back(keys)), &["r", "r-back"]);
    assert_eq!(changes(&fleet, &forward("r", "include = ['a']; schemas = 'copy'")), [""; 0]);
    let excluded = changes(&fleet, &forward("r", "include = ['a']; schemas = 'copy'; exclude = ['own']"));
    assert!(excluded.contains(&"remove topic own from route r".to_owned()), "{excluded:?}");
}

#[test]
fn a_named_reverse_route_keeps_what_it_needs_for_the_other_route() {
    let keys = "include = ['a']; groups = ['g']; offsets = 'identical'; schemas = 'copy'";
    let fleet = fleet(&(forward("r", keys) + &back(keys)), &["r"]);
    assert_eq!(changes(&fleet, &(forward("r", keys) + &back(""))), [""; 0]);
    let without = changes(&fleet, &(forward("r", "include = ['a']") + &back("")));
    assert_eq!(without, ["r", "r-back"].map(|name| format!("update route {name}: groups, offsets, schemas")));
}

#[test]
fn a_file_with_both_routes_pauses_the_running_one_only_if_it_pauses_both() {
    let fleet = fleet(&(forward("r", "") + &back("")), &["r", "r-back"]);
    assert_eq!(changes(&fleet, &(forward("r", "paused = true") + &back(""))), [""; 0]);
    assert_eq!(changes(&fleet, &(forward("r", "paused = true") + &back("paused = true"))), ["pause route r"]);
    assert_eq!(changes(&fleet, &forward("r", "paused = true")), ["pause route r"]);
}

#[test]
fn an_exported_exclusion_ends_before_the_reverse_route_has_found_the_topic() {
    let route = forward("r", "include = ['a']");
    let mut fleet = fleet(&(route.clone() + &back("include = ['a']")), &["r"]);
    fleet.routes.get_mut("r-back").unwrap().topics.clear();
    assert_eq!(changes(&fleet, &(route + &back("include = ['a']; exclude = ['a']"))), [""; 0]);
}

#[test]
fn a_running_reverse_route_takes_an_exclusion_of_its_own() {
    let route = forward("r", "include = ['a']; paused = true");
    let fleet = fleet(&(route.clone() + &back("include = ['a']")), &["r"]);
    assert_eq!(changes(&fleet, &(route + &back("include = ['a']; exclude = ['a']"))), ["update route r-back: exclude"]);
}

#[test]
fn the_switched_route_is_removed_before_the_running_one() {
    let fleet = fleet(&(forward("r", "include = ['a']") + &back("include = ['a']")), &["r", "r-back"]);
    assert_eq!(changes(&fleet, ""), ["remove route r-back", "remove route r"]);
}

#[test]
fn a_renamed_route_cannot_have_a_start_of_its_own() {
    let fleet = fleet(&forward("r", "include = ['a']"), &[]);
    for (keys, key) in [
        ("start = 'latest'", "start"),
        ("topics.a.start = 'latest'", "start"),
        ("existing-copies = 'copy-again'", "existing-copies"),
        ("take-over-group = 'mm2'", "take-over-group"),
    ] {
        let refusal = refusal(&fleet, &forward("q", &format!("include = ['a']; {keys}")));
        assert!(refusal.contains(&format!("leave out {key},")), "{refusal}");
    }
}

#[test]
fn a_list_with_commas_is_no_change_after_a_switch() {
    let list = forward("r", "include = ['a, b']");
    let patterns = "include = ['a', 'b']";
    let switched = fleet(&(forward("r", patterns) + &back(patterns)), &["r"]);
    assert!(changes(&switched, &list).is_empty());
}

#[test]
fn an_export_keeps_a_name_that_an_earlier_template_has_given() {
    let text = forward("r", "include = ['a']");
    let ListedRoute { route, topics } = fleet(&text, &[]).routes.remove("r").unwrap();
    let topic = Topic { target_topic: "west.a".into(), source_topic_id: "1".into(), ..topics["a"].clone() };
    let fleet = Current::new(Vec::new(), vec![route], vec![topic]);
    let exported = fleet.exported();
    assert_eq!(exported.routes["r"].topics["a"].target.as_deref(), Some("west.a"));
    assert_eq!(exported.routes["r"].spec.exclude, ["a"]);
    assert_eq!(changes(&fleet, &text), [""; 0]);
    assert_eq!(changes(&fleet, &exported.to_text()), ["add topic a to route r", "update route r: exclude"]);
    assert_eq!(changes(&fleet, &format!("{text}rename = 'west.{{topic}}'")), ["update route r: rename"]);
}

#[test]
fn a_named_topic_needs_a_target_to_keep_its_name_under_a_new_template() {
    let fleet = fleet(&forward("r", "topics.a = {}"), &[]);
    let refusal = refusal(&fleet, &forward("r", "rename = 'x.{topic}'; topics.a = {}"));
    assert!(refusal.contains("topic a is copied to a and not to x.a"), "{refusal}");
    assert_eq!(
        changes(&fleet, &forward("r", "rename = 'x.{topic}'; topics.a.target = 'a'")),
        ["update route r: rename"]
    );
}

#[test]
fn a_reverse_route_follows_what_the_file_declines_or_leaves_to_the_route() {
    let keys = "include = ['a']";
    let declining = format!("{keys}; groups = []; acls = false");
    let updates = ["r-back", "r"].map(|name| format!("update route {name}: groups, acls"));
    for (old, new) in [(keys, declining.as_str()), (&declining, keys)] {
        let fleet = fleet(&(forward("r", old) + &back(old)), &["r"]);
        assert_eq!(changes(&fleet, &forward("r", old)), [""; 0]);
        assert_eq!(changes(&fleet, &forward("r", new)), updates);
    }
}

#[test]
fn chosen_values_are_neither_exported_nor_a_difference() {
    let text = forward("r", "include = ['a']");
    let chosen = forward("r", "include = ['a']; groups = ['.*']; schemas = 'copy'");
    let mut route = fleet(&chosen, &[]).routes.remove("r").unwrap().route;
    route.chosen = vec!["groups".to_owned(), "schemas".to_owned()];
    let fleet = Current::new(Vec::new(), vec![route], Vec::new());
    let exported = fleet.exported().to_text();
    assert!(!exported.contains("groups") && !exported.contains("schemas"), "{exported}");
    assert_eq!(changes(&fleet, &text), [""; 0]);
    assert_eq!(changes(&fleet, &chosen), ["update route r: groups, schemas"]);
}
