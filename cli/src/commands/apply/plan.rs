//! Which changes turn a fleet into what a file says. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use common::command;
use common::config::TOPIC;
use common::protection::Protection;
use common::route_options::{Delivery, EngineChoice, Purpose, Value, all_options};

use super::file::{FleetFile, Properties, RouteFile, TopicFile};
use crate::input::route_options::to_toml;

/// One request to the fleet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    RemoveRoute(String),
    AddCluster(String, Properties),
    /// Properties to set and to remove.
    UpdateCluster(String, BTreeMap<String, String>, Vec<String>),
    AddRoute(String, Box<RouteFile>),
    /// The new settings, and the keys that differ.
    UpdateRoute(String, Box<RouteFile>, Vec<String>),
    AddTopic(String, String, TopicFile),
    RemoveTopic(String, String),
    PauseRoute(String),
    ResumeRoute(String),
    RemoveCluster(String),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RemoveRoute(name) => write!(f, "remove route {name}"),
            Self::AddCluster(name, _) => write!(f, "add cluster {name}"),
            Self::UpdateCluster(name, set, unset) => {
                let keys: Vec<&str> = set.keys().chain(unset).map(String::as_str).collect();
                write!(f, "update cluster {name}: {}", keys.join(", "))
            }
            Self::AddRoute(name, _) => write!(f, "add route {name}"),
            Self::UpdateRoute(name, _, keys) => write!(f, "update route {name}: {}", keys.join(", ")),
            Self::AddTopic(route, topic, _) => write!(f, "add topic {topic} to route {route}"),
            Self::RemoveTopic(route, topic) => write!(f, "remove topic {topic} from route {route}"),
            Self::PauseRoute(name) => write!(f, "pause route {name}"),
            Self::ResumeRoute(name) => write!(f, "resume route {name}"),
            Self::RemoveCluster(name) => write!(f, "remove cluster {name}"),
        }
    }
}

impl Change {
    /// What the step does to this fleet, beyond its name: old and new values, and what is deleted.
    pub fn details(&self, fleet: &FleetFile) -> Vec<String> {
        match self {
            Self::RemoveRoute(_) => vec!["its committed offsets are deleted".to_owned()],
            Self::AddCluster(_, Properties(properties)) => {
                properties.iter().map(|(key, value)| format!("{key}: {value:?}")).collect()
            }
            Self::UpdateCluster(name, set, unset) => {
                let shown =
                    |value: Option<&String>| value.map_or_else(|| "not set".to_owned(), |text| format!("{text:?}"));
                let change =
                    |key| format!("{key}: {} -> {}", shown(fleet.clusters[name].0.get(key)), shown(set.get(key)));
                set.keys().chain(unset).map(change).collect()
            }
            Self::AddRoute(_, route) => {
                let keys = toml::Table::try_from(route).expect("texts, numbers and lists").into_iter();
                keys.filter(|(key, _)| key != "topics").map(|(key, value)| format!("{key}: {value}")).collect()
            }
            Self::UpdateRoute(name, route, _) => differences(&fleet.routes[name], route)
                .into_iter()
                .map(|Difference { key, old, new }| format!("{key}: {old} -> {new}"))
                .collect(),
            Self::AddTopic(_, _, TopicFile { target, start }) => {
                let keys = [("target", target), ("start", start)].into_iter();
                keys.filter_map(|(key, value)| Some(format!("{key}: {:?}", value.as_ref()?))).collect()
            }
            Self::RemoveTopic(..) => vec!["the route's patterns do not add it again".to_owned()],
            Self::PauseRoute(_) | Self::ResumeRoute(_) | Self::RemoveCluster(_) => Vec::new(),
        }
    }
}

/// The changes, and what exists only in the fleet. With `prune` that is removed.
///
/// # Errors
/// If a route would get other clusters, or a topic would get another target.
pub fn plan(fleet: &FleetFile, wanted: &FleetFile, prune: bool) -> Result<(Vec<Change>, Vec<String>), Vec<String>> {
    let (mut steps, mut left, mut wrong) = (Vec::new(), Vec::new(), Vec::new());
    let mut remove = |what: String, step: Change| if prune { steps.push(step) } else { left.push(what) };
    for name in fleet.routes.keys().filter(|name| !wanted.routes.contains_key(*name)) {
        remove(format!("route {name}"), Change::RemoveRoute(name.clone()));
    }
    for (name, properties) in &wanted.clusters {
        steps.extend(match fleet.clusters.get(name) {
            None => Some(Change::AddCluster(name.clone(), properties.clone())),
            Some(known) => update_cluster(name, known, properties),
        });
    }
    // Paused routes first: others may copy in the opposite direction.
    let mut routes: Vec<_> = wanted.routes.iter().collect();
    routes.sort_by_key(|(_, route)| !route.paused);
    for (name, route) in routes {
        let known = fleet.routes.get(name);
        match known {
            None => steps.push(Change::AddRoute(name.clone(), Box::new(route.clone()))),
            Some(known) if (&known.source, &known.target) != (&route.source, &route.target) => wrong.push(format!(
                "routes.{name}: it copies from {} to {}, and its clusters cannot be changed: choose another name, or remove it \
                 first: {}",
                known.source, known.target, command!("replisome route remove {}", name)
            )),
            Some(known) => {
                let keys = changed_keys(known, route);
                if !keys.is_empty() {
                    steps.push(Change::UpdateRoute(name.clone(), Box::new(route.clone()), keys));
                }
            }
        }
        if route.paused && known.is_none_or(|known| !known.paused) {
            steps.push(Change::PauseRoute(name.clone()));
        }
        let no_topics = BTreeMap::new();
        let topics = known.map_or(&no_topics, |known| &known.topics);
        for (topic, settings) in &route.topics {
            let Some(known) = topics.get(topic) else {
                steps.push(Change::AddTopic(name.clone(), topic.clone(), settings.clone()));
                continue;
            };
            let known = known.target.as_ref().unwrap_or(topic);
            if let Some(wanted) = settings.target.as_ref().filter(|wanted| *wanted != known) {
                wrong.push(format!(
                    "routes.{name}.topics.{topic}: it is copied to topic {known}; to copy it to {wanted}, remove it first: {}",
                    command!("replisome topic remove --route {} {}", name, topic)
                ));
            }
        }
        for topic in topics.keys().filter(|topic| !route.topics.contains_key(*topic)) {
            if prune {
                steps.push(Change::RemoveTopic(name.clone(), topic.clone()));
            } else {
                left.push(format!("topic {topic} of route {name}"));
            }
        }
        if known.is_some_and(|known| known.paused) && route.resumes && !route.paused {
            steps.push(Change::ResumeRoute(name.clone()));
        }
    }
    let used: BTreeSet<&String> = wanted.routes.values().flat_map(|route| [&route.source, &route.target]).collect();
    for name in fleet.clusters.keys().filter(|name| !wanted.clusters.contains_key(*name) && !used.contains(name)) {
        if prune {
            steps.push(Change::RemoveCluster(name.clone()));
        } else {
            left.push(format!("cluster {name}"));
        }
    }
    if wrong.is_empty() { Ok((steps, left)) } else { Err(wrong) }
}

/// The keys of the options that an update must change.
pub fn changed_keys(in_fleet: &RouteFile, in_file: &RouteFile) -> Vec<String> {
    differences(in_fleet, in_file).into_iter().map(|difference| difference.key).collect()
}

/// The routes that the steps resume, although the file names a consumer group whose offsets they are to continue.
pub fn ignored_takeovers<'a>(steps: &'a [Change], wanted: &FleetFile) -> Vec<&'a String> {
    let resumed = steps.iter().filter_map(|step| match step {
        Change::ResumeRoute(name) => Some(name),
        _ => None,
    });
    resumed.filter(|name| !wanted.routes[*name].take_over_group.is_empty()).collect()
}

fn update_cluster(name: &str, known: &Properties, wanted: &Properties) -> Option<Change> {
    let is_new = |(key, value): &(&String, &String)| known.0.get(*key) != Some(value);
    let set: BTreeMap<String, String> =
        wanted.0.iter().filter(is_new).map(|(key, value)| (key.clone(), value.clone())).collect();
    let unset: Vec<String> = known.0.keys().filter(|key| !wanted.0.contains_key(*key)).cloned().collect();
    (!set.is_empty() || !unset.is_empty()).then(|| Change::UpdateCluster(name.to_owned(), set, unset))
}

/// An option whose value in the file is not the one in the fleet.
struct Difference {
    key: String,
    old: String,
    new: String,
}

/// The start of a route counts only when it is added, `auto` accepts every engine and purpose, and a feed without
/// groups stores no exceptions from them.
fn differences(in_fleet: &RouteFile, in_file: &RouteFile) -> Vec<Difference> {
    let mut old = in_fleet.clone();
    let mut new = in_file.clone();
    if new.wants_exact() && old.is_exact && !old.declined.contains(&Protection::ExactlyOnce) {
        old.spec.delivery = Delivery::ExactlyOnce;
    }
    new.spec.start = old.spec.start;
    if new.spec.engine == EngineChoice::Auto {
        new.spec.engine = old.spec.engine;
    }
    if new.spec.options.purpose == Purpose::Auto {
        new.spec.options.purpose = old.spec.options.purpose;
    }
    if new.spec.options.purpose == Purpose::Feed && new.spec.groups.is_empty() && old.spec.exclude_groups.is_empty() {
        new.spec.exclude_groups.clear();
    }
    for spec in [&mut old.spec, &mut new.spec] {
        spec.exclude.retain(|pattern| !in_fleet.removed.contains(pattern));
        if spec.rename.is_empty() {
            spec.rename = TOPIC.to_owned();
        }
    }
    let mut differences = Vec::new();
    for option in all_options() {
        let shown = |route: &RouteFile| {
            route.value(option).map_or_else(|| "not set".to_owned(), |value| normalize(value).to_string())
        };
        let [old, new] = [&old, &new].map(shown);
        if old != new {
            differences.push(Difference { key: option.key(), old, new });
        }
    }
    differences
}

/// Neither the order of patterns nor a repeated pattern is a difference.
fn normalize(mut value: Value) -> toml::Value {
    if let Value::Patterns(patterns) = &mut value {
        patterns.sort();
        patterns.dedup();
    }
    to_toml(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLEET: &str = r#"
        [clusters.a]
        "bootstrap.servers" = "a:1"
        "client.rack" = "r1"
        [clusters.b]
        "bootstrap.servers" = "b:1"
        [clusters.old]
        "bootstrap.servers" = "old:1"
        [routes.r]
        source = "a"
        target = "b"
        include = ["x", "y"]
        engine = "batches"
        [routes.r.topics]
        one = {}
        [routes.gone]
        source = "a"
        target = "old"
    "#;

    fn file(text: &str) -> FleetFile {
        FleetFile::parse(text, &BTreeSet::new()).unwrap()
    }

    fn shown(fleet: &str, wanted: &str, prune: bool) -> (Vec<String>, Vec<String>) {
        let (steps, left) = plan(&file(fleet), &file(wanted), prune).unwrap();
        (steps.iter().map(Change::to_string).collect(), left)
    }

    #[test]
    fn a_fleet_that_is_as_wanted_is_not_changed() {
        assert_eq!(shown(FLEET, FLEET, true), (Vec::new(), Vec::new()));
        let other_order = FLEET.replace(r#"["x", "y"]"#, r#"["y", "x"]"#).replace("\"batches\"", "\"auto\"");
        assert_eq!(shown(FLEET, &other_order, true), (Vec::new(), Vec::new()));
    }

    #[test]
    fn the_details_have_old_and_new_values_and_name_what_is_deleted() {
        let wanted = "[clusters.a]\nbootstrap.servers = 'a:2'\n[clusters.b]\nbootstrap.servers = 'b:1'\n\
                      [routes.r]\nsource = 'a'\ntarget = 'b'\ninclude = ['x']\ndelivery = 'exactly-once'\ntopics.one = {}";
        let (steps, _) = plan(&file(FLEET), &file(wanted), true).unwrap();
        let details: Vec<String> = steps.iter().flat_map(|step| step.details(&file(FLEET))).collect();
        let expected = [
            "its committed offsets are deleted",
            r#"bootstrap.servers: "a:1" -> "a:2""#,
            r#"client.rack: "r1" -> not set"#,
            r#"include: ["x", "y"] -> ["x"]"#,
            r#"delivery: not set -> "exactly-once""#,
        ];
        assert_eq!(details, expected);
    }

    #[test]
    fn a_takeover_is_reported_as_ignored_only_for_a_route_that_is_resumed() {
        let route = "[routes.r]\nsource = 'west'\ntarget = 'east'\n";
        let clusters = "[clusters.west]\n'bootstrap.servers' = 'w:1'\n[clusters.east]\n'bootstrap.servers' = 'e:1'\n";
        let takeover = "take-over-group = 'mm2.r'\npaused = false";
        for (in_fleet, in_file, expected) in
            [("paused = true", takeover, 1), ("paused = true", "paused = false", 0), ("", takeover, 0)]
        {
            let wanted = file(&format!("{clusters}{route}{in_file}"));
            let (steps, _) = plan(&file(&format!("{clusters}{route}{in_fleet}")), &wanted, false).unwrap();
            assert_eq!(ignored_takeovers(&steps, &wanted).len(), expected, "{in_fleet}, {in_file}");
        }
    }

    #[test]
    fn only_an_explicit_key_ends_a_pause() {
        let with = |key: &str| FLEET.replace("engine =", &format!("{key}\nengine ="));
        assert_eq!(shown(&with("paused = true"), FLEET, false).0, [""; 0]);
        assert_eq!(shown(&with("paused = true"), &with("paused = false"), false).0, ["resume route r"]);
    }

    #[test]
    fn another_target_of_a_topic_is_refused() {
        let refused =
            plan(&file(FLEET), &file(&FLEET.replace("one = {}", "one = { target = 'two' }")), false).unwrap_err();
        assert!(refused[0].contains("it is copied to topic one; to copy it to two, remove it first"), "{refused:?}");
    }

    #[test]
    fn a_removed_topic_is_no_difference() {
        let mut fleet = file(FLEET);
        fleet.routes.get_mut("r").unwrap().removed = vec!["old".to_owned()];
        for text in [FLEET, &FLEET.replace("engine =", "exclude = ['old']\nengine =")] {
            assert_eq!(plan(&fleet, &file(text), true), Ok((Vec::new(), Vec::new())));
        }
    }

    #[test]
    fn an_empty_fleet_gets_everything() {
        let all = ["add cluster a", "add cluster b", "add cluster old", "add route gone", "add route r"];
        let expected = [&all[..], &["add topic one to route r"]].concat();
        assert_eq!(shown("", FLEET, false).0, expected);
    }

    #[test]
    fn only_differences_are_changed_and_the_rest_is_removed_on_request() {
        let wanted = r#"
            [clusters.a]
            "bootstrap.servers" = "a:2"
            [clusters.b]
            "bootstrap.servers" = "b:1"
            [routes.r]
            source = "a"
            target = "b"
            include = ["x"]
            pool = "near"
            paused = true
        "#;
        let changes =
            ["update cluster a: bootstrap.servers, client.rack", "update route r: include, pool", "pause route r"];
        let left = ["route gone", "topic one of route r", "cluster old"];
        assert_eq!(shown(FLEET, wanted, false), (changes.map(String::from).into(), left.map(String::from).into()));
        let pruned = [
            "remove route gone",
            changes[0],
            changes[1],
            changes[2],
            "remove topic one from route r",
            "remove cluster old",
        ];
        assert_eq!(shown(FLEET, wanted, true), (pruned.map(String::from).into(), Vec::new()));
        let turned = FLEET.replace("source = \"a\"\n        target = \"b\"", "source = \"b\"\n        target = \"a\"");
        let refused = plan(&file(FLEET), &file(&turned), false).unwrap_err();
        assert!(refused[0].contains("its clusters cannot be changed"), "{refused:?}");
    }
}
