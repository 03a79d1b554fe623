//! Clusters that offer less than a plain broker: older versions of requests, a silent address, short logins, quotas.

use std::net::TcpListener;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::kafka_tools::{acls, configs};
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;
use replisome_tests::proxy::{ApiKey, Profile, Proxy};
use replisome_tests::{contents, wait};

/// Proxies with these versions for the shared clusters, whose source has records in this topic.
fn limited(topic: &str, versions: [&[(ApiKey, i16)]; 2]) -> [Proxy; 2] {
    let (source, target) = shared();
    Admin::new(source.bootstrap()).create_topic(topic, 2, &[]);
    fill(source.bootstrap(), topic, 2, 100, 10);
    let proxies = [source, target].map(|cluster| Proxy::to(cluster.bootstrap()));
    proxies.iter().zip(versions).for_each(|(proxy, versions)| proxy.limit_versions(versions));
    proxies
}

fn assert_copied(topic: &str) {
    assert_equal(&contents::read(shared().0.bootstrap(), topic), &contents::read(shared().1.bootstrap(), topic));
}

#[test]
fn a_mirror_copies_whole_batches_unless_a_request_that_it_needs_is_missing() {
    let old: &[_] = &[(ApiKey::Produce, 6)];
    for (topic, versions, said) in [
        ("versions-few", [Profile::EVENT_HUBS.versions; 2], "engine=\"batches\""),
        ("versions-source", [old, &[]], "engine=\"batches\""),
        ("versions-target", [&[], old], "the request Produce is needed in a version from 7 to 9"),
    ] {
        let [source, target] = limited(topic, versions);
        let (mirror, _) = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic).run_until_end(TIMEOUT);
        assert!(mirror.stderr().contains(said), "{}", mirror.tail());
        assert_eq!(mirror.stderr().contains("the source has no leader epochs"), topic == "versions-few");
        assert_copied(topic);
    }
}

#[test]
fn a_fleet_copies_moves_groups_and_verifies_with_older_versions_behind_a_silent_address() {
    let topic = "versions-fleet";
    let (proxies, silent) =
        (limited(topic, [Profile::REDPANDA.versions; 2]), TcpListener::bind("127.0.0.1:0").expect("a port"));
    Admin::new(shared().0.bootstrap()).commit(topic, topic, 0, 40, "");
    let fleet = Fleet::start(1, 1);
    for (name, proxy) in ["west", "east"].into_iter().zip(&proxies) {
        let bootstrap = format!("{},{}", silent.local_addr().expect("bound"), proxy.bootstrap());
        fleet.ok(&["cluster", "add", name, "--bootstrap", &bootstrap]);
    }
    fleet.ok(&["route", "add", "r", "--source", "west", "--target", "east", "--include", topic, "--groups", topic]);
    fleet.wait_until_caught_up(shared().0.bootstrap(), &[topic]);
    let reason = fleet.json(&["route", "describe", "r"])["engine_reason"].to_string();
    assert!(reason.contains("both clusters support it; it is not known whether cluster east grants Read"), "{reason}");
    assert_copied(topic);
    let moved = || Admin::new(shared().1.bootstrap()).committed(topic, topic).get(&0).map(|found| found.offset);
    wait::until_true("the group is at the target", TIMEOUT, || moved() == Some(40));
    fleet.ok(&["verify", "--route", "r"]);

    let updated = fleet.cli(&["cluster", "update", "east", "--property", "linger.ms=5"]);
    updated.expect(0, &["no effect on these routes: r;", "whole batches are sent at once"]);
}

#[test]
fn short_logins_are_renewed_and_a_denied_read_and_a_quota_are_named() {
    let properties = &[("connections.max.reauth.ms", "2000")];
    let strict = KafkaCluster::start("strict", Options { users: &[("u", "p")], properties, ..Options::default() });
    std::thread::scope(|scope| {
        scope.spawn(|| logins_are_renewed(&strict));
        scope.spawn(|| a_denied_read_is_named(&strict));
        a_quota_is_named(&strict);
    });
}

const LOGIN: [(&str, &str); 3] =
    [("security.protocol", "SASL_PLAINTEXT"), ("sasl.mechanism", "PLAIN"), ("sasl.username", "u")];

fn logins_are_renewed(strict: &KafkaCluster) {
    let (source, topic) = (shared().0.bootstrap(), "strict-login");
    acls(strict.bootstrap(), &["--add", "--allow-principal", "User:u", "--operation", "All", "--topic", topic]);
    let admin = Admin::new(strict.bootstrap());
    admin.create_topic(topic, 1, &[]);
    Admin::new(source).create_topic(topic, 1, &[]);
    let mirror = Mirror::new(source, strict.sasl_bootstrap(), topic, topic).producer("sasl.password", "p");
    let mirror = LOGIN.iter().fold(mirror, |mirror, (key, value)| mirror.producer(key, value));
    let running = mirror.start_with(&[("RUST_LOG", "replisome_kafka_net::wire=debug")]);
    for count in 1..=3 {
        fill(source, topic, 1, 1, 0);
        wait::until_true("the record arrives", TIMEOUT, || admin.offsets(topic, 0, true).1 == count);
        // The login expires.
        wait::pass(std::time::Duration::from_millis(2_100));
    }
    assert!(!running.stderr().contains("a connection has ended"), "{}", running.tail());
}

fn a_denied_read_is_named(strict: &KafkaCluster) {
    let (source, topic) = (shared().0.bootstrap(), "strict-unread");
    acls(strict.bootstrap(), &["--add", "--allow-principal", "User:u", "--operation", "Write", "--topic", topic]);
    [source, strict.bootstrap()].iter().for_each(|cluster| Admin::new(cluster).create_topic(topic, 1, &[]));
    let mut fleet = Fleet::prepare(1, 0);
    fleet.controllers[0].set_environment("KAFKA_PASSWORD", "p");
    fleet.start_all();
    let login = LOGIN.map(|(key, value)| format!("--property={key}={value}"));
    let add = ["cluster", "add", "east", "--bootstrap", strict.sasl_bootstrap()];
    let password = "--property=sasl.password=${env:KAFKA_PASSWORD}";
    fleet.ok(&[&add[..], &login.each_ref().map(String::as_str), &[password]].concat());
    fleet.ok(&["cluster", "add", "west", "--bootstrap", source]);
    fleet.ok(&["route", "add", "r", "--source", "west", "--target", "east", "--include", topic]);
    let route = fleet.json(&["route", "describe", "r"]);
    assert_eq!([&route["engine"], &route["delivery"]], ["batches", "at-least-once"], "{route}");
    assert!(route["engine_reason"].to_string().contains("needs the Read permission on topic strict-unread"), "{route}");
}

fn a_quota_is_named(strict: &KafkaCluster) {
    let (target, topic) = (shared().1.bootstrap(), "strict-quota");
    let quota = ["--alter", "--entity-type", "clients", "--entity-name", topic];
    configs(strict.bootstrap(), &[&quota[..], &["--add-config", "consumer_byte_rate=100000"]].concat());
    Admin::new(strict.bootstrap()).create_topic(topic, 1, &[]);
    fill(strict.bootstrap(), topic, 1, 8_000, 1_000);
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", strict.bootstrap(), "--property", "client.id=strict-quota"]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", target]);
    fleet.ok(&["route", "add", "r", "--source", "west", "--target", "east", "--include", topic]);
    wait::until_true("the status names the quota", TIMEOUT, || {
        fleet.json(&["status"])["problems"].to_string().contains("consumer_byte_rate")
    });
    wait::until_true("a metric names the quota", TIMEOUT, || {
        fleet.workers[0].probe().metric("replisome_partition_throttled", topic, 0, "side=\"source\"") == Some(1.0)
    });

    // The fleet's own quota is not listed.
    let quota = ["--alter", "--entity-type", "users", "--entity-name", "billing"];
    configs(strict.bootstrap(), &[&quota[..], &["--add-config", "producer_byte_rate=2048"]].concat());
    let plan = wait::until("the plan lists a quota", TIMEOUT, || {
        Some(fleet.json(&["route", "plan", "r"]).to_string()).filter(|plan| plan.contains("quotas-missing"))
    });
    assert!(plan.contains("user billing: producer_byte_rate=2048") && !plan.contains("client-id"), "{plan}");
}
