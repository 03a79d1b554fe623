//! Permissions on target topics: missing at the start, revoked during a run, and granted again.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::engine::Engine;
use replisome_tests::kafka_cluster::{shared, shared_with_users};
use replisome_tests::kafka_tools::acls;
use replisome_tests::load::{Load, fill, usual_pace};
use replisome_tests::mirror::Mirror;
use replisome_tests::wait;
use replisome_tests::with_both_engines;

use super::{Scene, assert_nothing_lost_and_little_repeated};

with_both_engines!(a_topic_without_permissions_waits_alone_until_they_are_granted_timed);
fn a_topic_without_permissions_waits_alone_until_they_are_granted_timed(engine: Engine) {
    let (source, _) = shared();
    let target = shared_with_users();
    let principal = format!("User:{engine}");
    let (denied, bystander) = (engine.prefixed("rights-denied"), engine.prefixed("rights-bystander"));
    for topic in [denied, bystander] {
        Admin::new(source.bootstrap()).create_topic(topic, 2, &[]);
        Admin::new(target.bootstrap()).create_topic(topic, 2, &[]);
        fill(source.bootstrap(), topic, 2, 100, 0);
    }
    let may = |verb: &str, operations: &[&str], topic: &str| {
        let who = [verb, "--allow-principal", &principal, "--topic", topic];
        let what: Vec<&str> = operations.iter().flat_map(|operation| ["--operation", *operation]).collect();
        acls(target.bootstrap(), &[&who[..], &what, if verb == "--remove" { &["--force"] } else { &[] }].concat());
    };
    may("--add", &["Describe", "DescribeConfigs", "Write"], bystander);
    may("--add", &["Describe", "DescribeConfigs"], denied);
    let with_user = |mirror: Mirror| {
        let mirror = mirror.producer("bootstrap.servers", target.sasl_bootstrap());
        let mirror = mirror.producer("security.protocol", "SASL_PLAINTEXT").producer("sasl.mechanism", "PLAIN");
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
        let jaas = format!("{module} username=\"{engine}\" password=\"secret\";");
        mirror.producer("sasl.jaas.config", &jaas).flags(engine.flag())
    };
    let others = [(bystander, 0), (bystander, 1)];
    let scene = Scene::start_with(engine.prefixed("rights"), &others, (source, target), with_user);
    scene.wait_until_waiting(denied, "denied", "the target denies Write and Describe");
    wait::pass(Duration::from_secs(3));
    scene.check_no_silence("no rights at the start");
    may("--add", &["Write"], denied);
    scene.wait_until_copied(denied, 0);
    scene.wait_until_copied(denied, 1);
    scene.check_no_silence("rights given");

    let load = Load::start(source.bootstrap(), &[(denied, 0), (denied, 1)], usual_pace());
    wait::pass(Duration::from_secs(2));
    let struck = Instant::now();
    may("--remove", &["Write"], denied);
    scene.wait_until_held(denied, 0, "denied", "the target denies Write and Describe");
    scene.wait_until_held(denied, 1, "denied", "the target denies Write and Describe");
    wait::pass(Duration::from_secs(3));
    scene.check_one_short_silence("rights taken away", struck);
    let given = Instant::now();
    may("--add", &["Write"], denied);
    load.stop();
    scene.wait_until_copied(denied, 0);
    scene.wait_until_copied(denied, 1);
    scene.check_one_short_silence("rights given back", given);
    scene.stop();
    assert_nothing_lost_and_little_repeated(engine, source, target, &[denied, bystander]);
}
