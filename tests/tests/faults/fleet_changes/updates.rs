//! Settings of clusters and routes change while the topics are copied. The partitions restart at their stored offsets: no
//! record is lost or copied twice, and none moves to another worker.

use std::collections::BTreeSet;
use std::time::Instant;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::flow::Silences;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::wait;

use super::Scene;

const ROWS: i32 = 8;

impl Scene {
    /// Runs a command, waits until records arrive in each partition again, and returns the silences.
    #[track_caller]
    fn change(&self, command: &[&str]) -> Silences {
        let from = self.flow.wait_for_baseline();
        let fault = Instant::now();
        self.fleet.ok(command);
        self.flow.wait_for_more(&self.flow.counts());
        self.wait_until_caught_up();
        let silences = self.silences(from, fault, &self.steady().rows.keys().cloned().collect());
        eprintln!("{}: {} ms without a record", command.join(" "), silences.concerned.as_millis());
        silences
    }
}

#[test]
fn updates_restart_partitions_in_place_and_lose_nothing() {
    let scene = Scene::new("updated", 2, ROWS);
    let before = scene.steady();
    let (route, steady) = ("updated", "updated-steady");
    scene.change(&["cluster", "update", "west", "--property", "client.id=renamed"]);
    scene.change(&["cluster", "update", "west", "--unset", "client.id"]);
    scene.change(&["route", "update", route, "--include", steady, "--include", "other-.*", "--manage-topics", "off"]);
    let others: [&[&str]; 4] = [&["--exclude", "never"], &["--no-exclude"], &["--continue"], &["--no-continue"]];
    for setting in others {
        scene.change(&[&["route", "update", route], setting].concat());
    }
    assert_eq!(before.changes(&scene.steady()), [], "an update moves nothing");

    let described = scene.fleet.json(&["route", "describe", route]);
    assert_eq!(described["include"], serde_json::json!([steady, "other-.*"]));
    assert_eq!(described["manage_topics"], false);
    let moved = ["route", "update", route, "--target", "west"];
    scene.fleet.cli(&moved).expect(4, &["its target cluster is east", "replisome cluster update east"]);
    scene.fleet.cli(&["cluster", "update", "west", "--unset", "acks"]).expect(2, &["has no property acks"]);
    assert_eq!(scene.judge(), 0, "an update must cause no duplicates");
}

#[test]
fn a_route_moves_to_another_pool_and_drops_topics_that_no_pattern_matches() {
    let (source, _) = shared();
    let mut scene = Scene::new("moved", 1, ROWS);
    let other = "moved-other";
    Admin::new(source.bootstrap()).create_topic(other, 1, &[]);
    scene.fleet.wait_until_copying(ROWS as usize + 1);
    let near = scene.fleet.add_worker();
    near.set_environment("REPLISOME_POOL", "near");
    near.start();
    scene.fleet.wait_for_worker("w2", "live");

    scene.fleet.ok(&["route", "update", "moved", "--pool", "near", "--exclude", other]);
    let table = scene.fleet.wait_until_copying(ROWS as usize);
    let places: BTreeSet<_> = scene.steady().rows.keys().cloned().collect();
    assert_eq!(table.of("w2"), places);
    scene.fleet.ok(&["route", "update", "moved", "--no-exclude"]);
    wait::until_true("the topic is copied again", TIMEOUT, || {
        scene.fleet.table().rows.contains_key(&(other.to_owned(), 0))
    });
    assert_eq!(scene.judge(), 0, "planned moves must cause no duplicates");
}
