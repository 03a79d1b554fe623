//! Data directories and backups of earlier releases. Each must open completely, and list the same content as the
//! release that wrote it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use common::version;
use model::table::stored::{NEWEST, PREVIOUS};
use serde_json::{Map, Value};
use tempfile::TempDir;

use crate::{Fleet, Process, configured, free_address, wait_for};

/// The commits of 0.1.0, of both builds of 0.2.0, and of 0.3.0 to 0.6.0. They wrote the data formats 7, 10, 11, 14, 15,
/// 16 and 17.
const RELEASES: [&str; 7] = ["7017ef2", "8be27c3", "b7aaaaa", "772fe02", "49279e9", "c43455d", "7066d6c"];

/// The fleet of 7017ef2 after c43455d has run it without `controller upgrade-format`. Its snapshot has format 7, and the
/// log after it adds three routes.
const NEVER_UPGRADED: &str = "c43455d-format-7";

/// The lists, with their fields that come from stored data. All others depend on running workers and clusters.
const STORED: &[(&str, &[&str], &[&str])] = &[
    ("clusters", &["cluster", "list"], &["name", "bootstrap", "routes", "properties"]),
    ("topics", &["topic", "list"], &["route", "topic", "target_topic", "partitions"]),
    (
        "assignments",
        &["assignment", "list"],
        &["route", "topic", "partition", "target_topic", "pinned_to", "noted_offset"],
    ),
];

/// The fields of a route that do not come from stored data. A restored route has a new incarnation.
const OBSERVED_OF_ROUTE: &[&str] = &[
    "lag",
    "lag_records",
    "lag_state",
    "lag_seconds",
    "failover_loss",
    "readiness",
    "consistent_point_ms",
    "source_seen_at",
    "records_per_second",
    "bytes_per_second",
    "trouble",
    "state",
    "topic_list",
    "incarnation",
    "audit",
];

/// The stored results of an audit. Its progress is stored only every few minutes.
const STORED_OF_AUDIT: &[&str] = &["equal_records", "differing_records", "duplicate_records"];

/// How many events of one kind a table keeps. The data of 0.5.0 and 0.6.0 has that many.
const EVENTS_PER_KIND_MAX: usize = 2_000;

fn committed_by(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/commands/released").join(release)
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("created");
    for entry in fs::read_dir(from).expect("a directory") {
        let (path, name) = entry.map(|entry| (entry.path(), entry.file_name())).expect("an entry");
        match path.is_dir() {
            true => copy(&path, &to.join(name)),
            false => assert!(fs::copy(&path, to.join(name)).is_ok(), "{}", path.display()),
        }
    }
}

/// Starts a controller with the data in `directory`.
fn started_on(directory: TempDir, address: String) -> Fleet {
    let mut run = configured(&["controller", "run"], 1, &address, &directory);
    let run = run.env("REPLISOME_INITIAL_MEMBERS", format!("1={address}")).stderr(Stdio::null());
    let fleet = Fleet { controller: Process(run.spawn().expect("runs")), address, directory };
    wait_for("a leader", || fleet.run(&["route", "list", "--timeout", "2s"]).status.success());
    fleet
}

/// Starts a controller on a copy of the data directory of a release.
fn started_from(release: &str) -> Fleet {
    let directory = tempfile::tempdir().expect("a directory");
    copy(&committed_by(release).join("data"), &directory.path().join("data"));
    started_on(directory, free_address())
}

/// Restores a backup, and starts its controller.
fn restored_from(backup: &Path) -> Fleet {
    let directory = tempfile::tempdir().expect("a directory");
    let address = free_address();
    let mut restore = configured(&["controller", "restore"], 1, &address, &directory);
    let output = restore.arg(backup).env("REPLISOME_INITIAL_MEMBERS", format!("1={address}")).output().expect("runs");
    assert!(output.status.success(), "{output:?}");
    started_on(directory, address)
}

fn only(row: &Value, fields: &[&str]) -> Value {
    let field = |name: &&str| ((*name).to_owned(), row.get(*name).unwrap_or_else(|| panic!("{name} in {row}")).clone());
    Value::Object(fields.iter().map(field).collect::<Map<_, _>>())
}

/// Scripts read the fields of earlier releases. New ones may be added.
#[track_caller]
fn assert_keeps_the_fields(now: &Value, released: &Value, name: &str) {
    let (now, released) = (now.as_object().expect("an object"), released.as_object().expect("an object"));
    let missing: Vec<_> = released.keys().filter(|field| !now.contains_key(*field)).collect();
    assert!(missing.is_empty(), "{name} lost the fields {missing:?}");
}

#[track_caller]
fn assert_lists_the_same(fleet: &Fleet, listing: &Value) {
    let rows = |value: &Value, fields: &[&str]| -> Vec<Value> {
        value.as_array().expect("rows").iter().map(|row| only(row, fields)).collect()
    };
    for (name, command, fields) in STORED {
        assert_eq!(rows(&fleet.json(command), fields), rows(&listing[name], fields), "{name}");
    }
    for (name, command, _) in STORED {
        assert_keeps_the_fields(&fleet.json(command)[0], &listing[name][0], name);
    }
    let routes = listing["routes"].as_array().expect("rows");
    assert_eq!(fleet.json(&["route", "list"]).as_array().map(Vec::len), Some(routes.len()));
    for released in routes.iter().chain(listing.get("route")) {
        let route = fleet.json(&["route", "describe", released["name"].as_str().expect("a name")]);
        assert_keeps_the_fields(&route, released, "route");
        let fields = released.as_object().expect("an object").keys().map(String::as_str);
        let stored: Vec<&str> = fields.filter(|field| !OBSERVED_OF_ROUTE.contains(field)).collect();
        assert_eq!(only(&route, &stored), only(released, &stored));
        if released["audit"].is_object() {
            assert_eq!(only(&route["audit"], STORED_OF_AUDIT), only(&released["audit"], STORED_OF_AUDIT));
        }
    }
    if let Some(exported) = listing.get("export") {
        let now = String::from_utf8_lossy(&fleet.run(&["route", "export"]).stdout).into_owned();
        let (purposes, others): (Vec<_>, Vec<_>) = now.lines().partition(|line| line.starts_with("purpose = "));
        assert_eq!(others, Vec::from_iter(exported.as_str().expect("a text").lines()));
        assert_eq!(purposes.len(), routes.len(), "{now}");
    }
    let paused = |rows: &Value| -> Vec<(Value, Value)> {
        let is_paused = |row: &&Value| row["state"] == "paused";
        let place = |row: &Value| (row["topic"].clone(), row["partition"].clone());
        rows.as_array().expect("rows").iter().filter(is_paused).map(place).collect()
    };
    assert_eq!(paused(&fleet.json(&["assignment", "list"])), paused(&listing["assignments"]));
    assert_eq!(fleet.json(&["status"])["rebalance"]["state"], "frozen");
}

/// Only a kind of events that is at its limit loses its oldest one for each new one.
#[track_caller]
fn assert_keeps_the_events(fleet: &Fleet, listing: &Value, release: &str) {
    let events = |value: &Value| value.as_array().expect("rows").clone();
    let (now, mut expected) = (events(&fleet.json(&["event", "list"])), events(&listing["events"]));
    let last_revision = expected.last().expect("an event")["revision"].as_u64();
    for new in now.iter().filter(|event| event["revision"].as_u64() > last_revision) {
        let of_kind = Vec::from_iter((0..expected.len()).filter(|index| expected[*index]["kind"] == new["kind"]));
        if of_kind.len() == EVENTS_PER_KIND_MAX {
            expected.remove(of_kind[0]);
        }
        expected.push(new.clone());
    }
    assert_eq!(now.iter().zip(&expected).find(|(now, expected)| now != expected), None, "{release}");
    assert_eq!(now.len(), expected.len(), "{release}");
}

fn listing(release: &str) -> Value {
    let text = fs::read_to_string(committed_by(release).join("listing.json")).expect("read");
    // Both names mean the same.
    serde_json::from_str(&text.replace(r#""widen_topics": "auto""#, r#""widen_topics": "on""#)).expect("JSON")
}

#[test]
fn a_data_directory_of_an_earlier_release_opens_completely() {
    for release in RELEASES.into_iter().chain([NEVER_UPGRADED]) {
        let (fleet, listing) = (started_from(release), listing(release));
        assert_lists_the_same(&fleet, &listing);
        let has_token = listing["events"].to_string().contains("token ci created");
        assert_eq!(fleet.json(&["token", "list"])[0]["name"] == "ci", has_token);
        assert_keeps_the_events(&fleet, &listing, release);
    }
}

#[test]
fn a_backup_of_an_earlier_release_is_restored_completely() {
    for release in RELEASES.into_iter().chain([NEVER_UPGRADED]) {
        let fleet = restored_from(&committed_by(release).join("fleet.backup"));
        assert_lists_the_same(&fleet, &listing(release));
        assert_eq!(fleet.json(&["token", "list"]), Value::Array(Vec::new()), "a restored fleet has no tokens");
    }
}

#[test]
fn old_routes_are_migrated_once_with_an_event_each() {
    let migrations = |fleet: &Fleet| -> Vec<String> {
        let events = fleet.json(&["event", "list"]);
        let texts = events.as_array().expect("rows").iter().map(|event| event["text"].as_str().expect("a text"));
        let mut texts = Vec::from_iter(texts.filter(|text| text.contains("was migrated")).map(str::to_owned));
        texts.sort();
        texts
    };
    for release in ["c43455d", "7066d6c"] {
        assert_eq!(migrations(&started_from(release)), Vec::<String>::new(), "{release}");
    }

    let fleet = started_from(NEVER_UPGRADED);
    let first = migrations(&fleet);
    assert_eq!(first.len(), 4, "{first:?}");
    for (text, route) in first.iter().zip(["avro", "held", "plain", "west-east"]) {
        assert!(text.starts_with(&format!("route {route} ")) && text.contains("compression.type"), "{text}");
        assert_eq!(text.contains("schema id"), route == "avro", "{text}");
    }
    let Fleet { controller, directory, .. } = fleet;
    drop(controller);
    assert_eq!(migrations(&started_on(directory, free_address())), first);
}

#[test]
fn an_older_fleet_gets_the_format_of_the_previous_release_without_a_command() {
    let fleet = started_from("c43455d");
    let events = fleet.json(&["event", "list"]).to_string();
    assert!(events.contains(&format!("data format {PREVIOUS} enabled")), "{events}");
    assert!(!fleet.directory.path().join(format!("data/format-{PREVIOUS}.backup")).exists());
}

#[test]
fn the_last_step_of_an_upgrade_keeps_all_routes_and_leaves_a_backup_if_the_format_is_new() {
    let [.., previous] = RELEASES;
    let fleet = started_from(previous);
    let asks_for_it = || fleet.json(&["status"])["notes"].to_string().contains("controller upgrade-format");
    let has_new_format = NEWEST > PREVIOUS;
    assert_eq!(asks_for_it(), has_new_format);
    wait_for("the sessions of the old workers to end", || {
        fleet.json(&["worker", "list"]).as_array().expect("rows").iter().all(|worker| worker["state"] == "lost")
    });
    let output = fleet.run(&["controller", "upgrade-format"]);
    assert!(output.status.success() && !asks_for_it(), "{output:?}");
    assert_lists_the_same(&fleet, &listing(previous));

    let name = format!("format-{PREVIOUS}.backup");
    let backup = fleet.directory.path().join("data").join(&name);
    assert_eq!(String::from_utf8_lossy(&output.stderr).contains(&name), has_new_format, "{output:?}");
    assert_eq!(backup.exists(), has_new_format);
    if has_new_format {
        assert_lists_the_same(&restored_from(&backup), &listing(previous));
    }
}

#[test]
fn the_version_exceeds_that_of_the_previous_release() {
    let [.., previous] = RELEASES;
    let script = include_str!("../../../tools/previous-release.sh");
    assert!(script.contains(&format!("\ncommit={previous}\n")), "tools/previous-release.sh names another release");
    let listing = listing(previous);
    let released = listing["workers"][0]["version"].as_str().expect("a version");
    assert!(version::is_older(released, version::RELEASE), "raise the version in Cargo.toml above {released}");
}
