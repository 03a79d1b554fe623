//! How long it takes to bring many subjects to the target's registry.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, Link, Relay};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::process::Replisome;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::schema_registry::{Apicurio, Client, FakeRegistry, avro, framed};
use replisome_tests::wait;
use serde_json::json;

const SUBJECTS: usize = 2_000;
const TOPICS: usize = 200;
const ROUND_TRIP: Duration = Duration::from_millis(60);
/// It includes one confirmation of the workers' ids.
const IDLE_TIME: Duration = Duration::from_secs(30);
const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn two_thousand_subjects_are_translated_to_apicurio_timed() {
    replicate_subjects("translate", &Apicurio::start());
}

#[test]
fn two_thousand_subjects_are_copied_to_the_fake_timed() {
    replicate_subjects("copy", &FakeRegistry::start());
}

/// Only the requests in flight are refused, when the controller finds the quota.
#[test]
fn three_hundred_subjects_switch_with_default_settings_within_a_quota() {
    let name = "subjects-quota";
    let source = FakeRegistry::start();
    let target = FakeRegistry::start();
    let subjects = Vec::from_iter((0..300).map(|number| format!("shop.Event{number}")));
    let ids = Vec::from_iter(subjects.iter().map(|subject| source.register(subject, &avro(subject))));
    let (west, east) = shared();
    Admin::new(west.bootstrap()).create_topic(name, 1, &[]);
    let fleet = Fleet::start(1, 1);
    for (cluster, kafka, registry) in [("west", west, &source), ("east", east, &target)] {
        registry.set_rate_limit(75, Duration::from_secs(1));
        fleet.ok(&["cluster", "add", cluster, "--bootstrap", kafka.bootstrap(), "--schema-registry", &registry.url()]);
    }
    for verb in ["plan", "add"] {
        let route = ["route", verb, name, "--source", "west", "--target", "east", "--include", name];
        fleet.ok(&[&route[..], &["--timeout", "10s", "--schemas", "copy", "--subjects", "shop.*"]].concat());
    }
    Replisome::start(["route", "switch", name, "--wait", "10m", "--controllers", &fleet.addresses()[0]])
        .wait_for_code(0, 10 * LIMIT);
    for id in ids {
        assert_eq!(target.schema(id), source.schema(id));
    }
    let throttled = source.throttled_count() + target.throttled_count();
    assert!(throttled <= 32, "{throttled} requests were throttled");
}

#[test]
fn two_hundred_topics_with_distant_registries_are_copied_timed() {
    migrate_topics("copy");
}

#[test]
fn two_hundred_topics_with_distant_registries_are_translated_timed() {
    migrate_topics("translate");
}

/// With the default rate limit.
fn migrate_topics(schemas: &str) {
    let name = format!("distant-subjects-{schemas}");
    let source = FakeRegistry::start();
    let target = FakeRegistry::start();
    let (west, east) = shared();
    let topics = Vec::from_iter((0..TOPICS).map(|number| format!("{name}.{number:03}")));
    Admin::new(west.bootstrap()).create_topics(&topics);
    let producer = Producer::new(west.bootstrap());
    for (number, topic) in topics.iter().enumerate() {
        let id = source.register(&format!("{topic}-value"), &avro(&format!("Event{number}")));
        producer.send(topic, &NewRecord::new(0, "key", framed(id, b"an event")));
    }
    producer.flush();
    let fleet = Fleet::start(1, 1);
    let _relays = [("west", west, &source), ("east", east, &target)].map(|(cluster, kafka, registry)| {
        let relay = Relay::to(registry.url().trim_start_matches("http://"));
        relay.set_link(Link { round_trip: ROUND_TRIP, bits_per_second: None });
        let url = format!("http://{}", relay.address());
        fleet.ok(&["cluster", "add", cluster, "--bootstrap", kafka.bootstrap(), "--schema-registry", &url]);
        relay
    });
    let requests = || source.request_count() + target.request_count();
    let measure = |what: &str, command: &[&str], limit: Duration| {
        let started = Instant::now();
        let before = requests();
        let controllers = fleet.addresses().join(",");
        let mut process = Replisome::start([command, &["--controllers", controllers.as_str()]].concat());
        process.wait_for_code(0, 5 * limit);
        let what = format!("{what} of {TOPICS} topics with {schemas} ({} requests)", requests() - before);
        time_limit::check(&what, started.elapsed(), limit);
    };

    let include = format!("{name}.*");
    fleet.ok(&[
        "route",
        "add",
        &name,
        "--source",
        "west",
        "--target",
        "east",
        "--include",
        &include,
        "--schemas",
        schemas,
    ]);
    measure("the copy", &["route", "wait", &name, "--timeout", "5m"], LIMIT);
    measure("verify", &["verify", "--route", &name], LIMIT / 4);
    let before = requests();
    wait::pass(IDLE_TIME);
    eprintln!(
        "idle with {schemas}: {} requests a second to both registries",
        (requests() - before) as u64 / IDLE_TIME.as_secs()
    );
    measure("the switch", &["route", "switch", &name, "--wait", "5m"], LIMIT);
    assert_eq!(target.get("/subjects"), source.get("/subjects"));
}

fn replicate_subjects(schemas: &str, target: &Client) {
    // Apicurio cannot be the source: it lists only 1,000 subjects.
    let source = FakeRegistry::start();
    let subjects = Vec::from_iter((0..SUBJECTS).map(|number| format!("shop.Event{number:04}")));
    let ids = Vec::from_iter(subjects.iter().map(|subject| source.register(subject, &avro(subject))));
    let (west, east) = shared();
    let name = format!("subjects-{schemas}");
    Admin::new(west.bootstrap()).create_topic(&name, 1, &[]);
    let mut fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", west.bootstrap(), "--schema-registry", &source.url()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east.bootstrap(), "--schema-registry", &target.url()]);

    let started = Instant::now();
    let add = ["route", "add", &name, "--source", "west", "--target", "east", "--include", &name];
    fleet.ok(&[&add[..], &["--schemas", schemas, "--subjects", "shop.*"]].concat());
    for (subject, id) in subjects.iter().zip(ids) {
        let path = format!("/subjects/{subject}/versions/1");
        let copy = wait::until(&format!("{subject} is at the target"), LIMIT, || target.get(&path));
        assert_eq!(copy["schema"], json!(source.schema(id)));
    }
    time_limit::check(&format!("--schemas {schemas} of {SUBJECTS} subjects"), started.elapsed(), LIMIT);
    let cpu = fleet.controllers[0].process().cpu();
    eprintln!("{} requests to the source, {cpu:?} of the controller's CPU", source.request_count());

    let config = format!("/config/{}", subjects[SUBJECTS - 1]);
    source.ok("PUT", &config, &json!({"compatibility": "FULL"}));
    let started = Instant::now();
    Replisome::start(["route", "switch", &name, "--controllers", &fleet.addresses()[0]]).wait_for_code(0, 5 * LIMIT);
    time_limit::check(&format!("their switch with {schemas}"), started.elapsed(), LIMIT);
    assert_eq!(target.get(&config), source.get(&config));
}
