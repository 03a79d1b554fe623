//! A route with many subjects stays within the quotas of both registries.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::process::Replisome;
use replisome_tests::schema_registry::{FakeRegistry, avro};

const DEADLINE: Duration = Duration::from_secs(600);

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
        fleet.ok(&[&route[..], &["--schemas", "copy", "--subjects", "shop.*"]].concat());
    }
    Replisome::start(["route", "switch", name, "--wait", "10m", "--controllers", &fleet.addresses()[0]])
        .wait_for_code(0, DEADLINE);
    for id in ids {
        assert_eq!(target.schema(id), source.schema(id));
    }
    let throttled = source.throttled_count() + target.throttled_count();
    assert!(throttled <= 32, "{throttled} requests were throttled");
}
