//! Clusters with the limits and habits of hosted services, as a proxy imitates them.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use kafka_protocol::ResponseError::{PolicyViolation, SaslAuthenticationFailed, UnsupportedVersion};
use kafka_protocol::messages::{ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest};
use kafka_protocol::protocol::StrBytes;
use replisome_tests::admin::Admin;
use replisome_tests::cluster_check::check;
use replisome_tests::compare::assert_equal;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::{each, records};
use replisome_tests::kafka_cluster::{shared, shared_with_users};
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::Producer;
use replisome_tests::proxy::{ApiKey, Profile, Proxy};
use replisome_tests::{contents, wait};

fn west() -> &'static str {
    shared().0.bootstrap()
}

fn east() -> &'static str {
    shared().1.bootstrap()
}

#[track_caller]
fn assert_copied(topic: &str) {
    assert_equal(&contents::read(west(), topic), &contents::read(east(), topic));
}

/// Adds a route with the name of its topic, from the cluster `west`.
fn add_route(fleet: &Fleet, topic: &str, target: &str, flags: &[&str]) {
    fleet.ok(&[&["route", "add", topic, "--source", "west", "--target", target, "--include", topic], flags].concat());
}

#[test]
fn a_topic_and_its_group_move_to_each_service_and_new_records_come_back() {
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", west()]);
    each(&Profile::ALL, |profile| {
        let topic = &format!("hosted-{}", profile.name);
        let source = Admin::new(west());
        source.create_topic(topic, 1, &[("retention.ms", "259200000"), ("segment.bytes", "2000000")]);
        Producer::with(west(), &[("compression.codec", "lz4")]).send_all(topic, &records("before", 100));
        source.delete_records(topic, 0, 10);
        source.commit(topic, topic, 0, 40, "");
        let service = Proxy::with_profile(east(), *profile);
        fleet.ok(&["cluster", "add", profile.name, "--bootstrap", service.bootstrap()]);
        add_route(&fleet, topic, profile.name, &["--groups", topic]);
        fleet.ok(&["route", "wait", topic]);
        assert_eq!(fleet.json(&["route", "describe", topic])["delivery"], "exactly-once", "{topic}");
        fleet.ok(&["verify", "--route", topic]);

        fleet.ok(&["route", "switch", topic]);
        assert_copied(topic);
        let target = Admin::new(east());
        assert_eq!(target.committed(topic, topic)[&0].offset, 30, "{topic}");
        assert_eq!(target.topic_configs(topic)["retention.ms"], "259200000", "{topic}");

        Producer::new(east()).send_all(topic, &records("after", 20));
        wait::until_true(&format!("{topic} is copied back"), TIMEOUT, || source.offsets(topic, 0, true).1 >= 120);
        assert_copied(topic);
    });
}

#[test]
fn a_check_names_the_limits_and_the_hidden_defaults_of_a_service() {
    const PROBES: [&str; 5] =
        ["compaction", "unlimited-retention", "old-timestamps", "offset-metadata", "topic-defaults"];
    let hidden = ("topic-defaults", "max.message.bytes=1048588");
    let cases = [
        (Profile::KAFKA, vec![]),
        (Profile::REDPANDA, vec![hidden]),
        (Profile::MSK_SERVERLESS, vec![hidden]),
        (
            Profile::EVENT_HUBS,
            vec![hidden, ("unlimited-retention", "retention.ms=-1"), ("offset-metadata", "keeps 1024 bytes")],
        ),
    ];
    each(&cases, |(profile, limits)| {
        let report = check(Proxy::with_profile(east(), *profile).bootstrap());
        for probe in PROBES {
            let mut rows = report["findings"].as_array().expect("a list").iter();
            let row = rows.find(|row| row["name"] == probe).expect("each probe has a row");
            let is_right = match limits.iter().find(|(limited, _)| *limited == probe) {
                Some((_, detail)) => row["result"] == "no" && row["detail"].to_string().contains(detail),
                None => row["result"] == "yes",
            };
            assert!(is_right, "{}: {row}", profile.name);
        }
    });
}

#[test]
fn a_write_above_the_quota_is_repeated_and_a_lasting_refusal_names_the_quota() {
    each(&Engine::BOTH, |engine| {
        let topic = engine.prefixed("over-quota");
        Admin::new(west()).create_topic(topic, 1, &[]);
        fill(west(), topic, 1, 1, 10);
        let service = Proxy::to(east());
        let mut refusals = [PolicyViolation.code(); 3].into_iter();
        service.refuse_batches(move |_| refusals.next());
        let mirror = Mirror::new(west(), service.bootstrap(), topic, topic).flags(engine.flag());
        let (ended, _) = mirror.run_until_end(TIMEOUT);
        assert!(!ended.stderr().contains("partition is held"), "{}", ended.tail());

        service.refuse_batches(|_| Some(PolicyViolation.code()));
        fill(west(), topic, 1, 1, 10);
        let mut running = mirror.start();
        running.wait_for_output("check the target's quota", TIMEOUT);
        service.refuse_batches(|_| None);
        // Other refusals are retried only after a minute.
        let target = Admin::new(east());
        wait::until_true("the record arrives", Duration::from_secs(45), || target.offsets(topic, 0, true).1 == 2);
        assert_copied(topic);
    });
}

#[test]
fn a_steady_route_has_the_targets_codec_and_requests_no_permissions_and_an_outage_blames_no_setting() {
    let topic = "steady-hosted";
    let source = Admin::new(west());
    source.create_topic(topic, 1, &[]);
    let proxies = [west(), east()].map(Proxy::to);
    let permission_requests = Arc::new(AtomicUsize::new(0));
    for proxy in &proxies {
        let count = permission_requests.clone();
        proxy.on_request(move |request: &mut MetadataRequest| {
            count.fetch_add(request.include_topic_authorized_operations.into(), SeqCst);
        });
    }
    let codecs = Arc::new(Mutex::new(BTreeSet::new()));
    let seen = codecs.clone();
    proxies[1].refuse_batches(move |batch| {
        seen.lock().unwrap().insert(batch.codec);
        None
    });
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", proxies[0].bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", proxies[1].bootstrap(), "--property=compression.type=zstd"]);
    add_route(&fleet, topic, "east", &[]);
    let route = fleet.json(&["route", "describe", topic]);
    assert_eq!([&route["engine"], &route["delivery"]], ["batches", "exactly-once"], "{route}");

    let copy = |codec| {
        Producer::with(west(), &[("compression.codec", codec)]).send_all(topic, &records(codec, 100));
        fleet.wait_until_caught_up(west(), &[topic]);
    };
    copy("none");
    assert!(permission_requests.swap(0, SeqCst) > 0, "the start requests permissions");
    ["gzip", "snappy", "lz4", "zstd"].into_iter().for_each(copy);
    // Only an inspection copies a setting.
    source.replace_topic_configs(topic, &[("retention.ms", "259200000")]);
    let retention = || Admin::new(east()).topic_configs(topic).remove("retention.ms");
    wait::until_true("the setting is copied", TIMEOUT, || retention().as_deref() == Some("259200000"));
    assert_eq!(permission_requests.load(SeqCst), 0);
    assert_eq!(*codecs.lock().unwrap(), BTreeSet::from(["zstd"]));
    assert_copied(topic);

    proxies[0].set_down(true);
    let views = || {
        let commands: [&[&str]; 4] =
            [&["status"], &["route", "list"], &["cluster", "list"], &["route", "switch", topic, "--dry-run"]];
        commands.map(|command| fleet.cli(command).to_string()).concat()
    };
    let said = wait::until("the outage is shown", TIMEOUT, || {
        Some(views()).filter(|said| said.contains("cluster west does not respond"))
    });
    for setting in ["security.protocol", "and bootstrap.servers", "advertised.listeners"] {
        assert!(!said.contains(setting), "{said}");
    }
    let never_worked = Proxy::to(west());
    never_worked.set_down(true);
    fleet
        .cli(&["cluster", "add", "new", "--bootstrap", never_worked.bootstrap()])
        .expect(0, &["security.protocol=SSL"]);
}

#[test]
fn a_client_adapts_to_a_connection_rate_and_to_newer_api_versions_and_names_a_limit_on_metadata() {
    let mut fleet = Fleet::prepare(1, 1);
    fleet.controllers[0].set_environment("KAFKA_PASSWORD", "secret");
    fleet.start_all();

    let limited = Proxy::to(shared_with_users().sasl_bootstrap());
    let logins = Arc::new(Mutex::new(Vec::new()));
    let times = logins.clone();
    limited.on_response::<SaslAuthenticateRequest>(move |response, _| {
        let mut times = times.lock().unwrap();
        if times.is_empty() {
            response.error_code = SaslAuthenticationFailed.code();
            response.error_message = Some(StrBytes::from_static_str("[4f1c]: Too many connects"));
        }
        times.push(Instant::now());
    });
    let login = [
        "--property=security.protocol=SASL_PLAINTEXT",
        "--property=sasl.mechanism=PLAIN",
        "--property=sasl.username=clients",
        "--property=sasl.password=${env:KAFKA_PASSWORD}",
    ];
    let added = fleet.ok(&[&["cluster", "add", "limited", "--bootstrap", limited.bootstrap()], &login[..]].concat());
    assert!(!added.to_string().contains("refuses SASL"), "{added}");
    let logins = logins.lock().unwrap().clone();
    assert!(logins[1] - logins[0] >= Duration::from_secs(1), "{logins:?}");

    let newer = Proxy::to(east());
    let has_refused = Arc::new(AtomicBool::new(false));
    let refuses = has_refused.clone();
    newer.on_response::<ApiVersionsRequest>(move |response, version| {
        if version < 2 {
            response.error_code = UnsupportedVersion.code();
            response.api_keys.retain(|api| api.api_key == ApiKey::ApiVersions as i16);
            response.api_keys[0].min_version = 2;
            refuses.store(true, SeqCst);
        }
    });
    let topic = "long-metadata";
    Admin::new(west()).create_topic(topic, 1, &[]);
    fill(west(), topic, 1, 10, 10);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", Proxy::with_profile(west(), Profile::EVENT_HUBS).bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", newer.bootstrap()]);
    add_route(&fleet, topic, "east", &["--drop-key", &"k".repeat(1_000)]);
    wait::until_true("the status names the limit", TIMEOUT, || {
        let status = fleet.cli(&["status", "-o", "json"]).stdout;
        status.contains("offset.metadata.max.bytes") && status.contains("shorten the route's record filters")
    });
    fleet.ok(&["route", "update", topic, "--drop-key", "kkk"]);
    fleet.wait_until_caught_up(west(), &[topic]);
    assert_copied(topic);
    assert!(has_refused.load(SeqCst));
}
