//! A target with its own topics, defaults and limits keeps and accepts all that the source does, or says why not.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_protocol::messages::{BrokerId, DescribeConfigsRequest, MetadataRequest};
use kafka_protocol::protocol::StrBytes;
use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
use replisome_tests::load::millis_ago;
use replisome_tests::mirror::Mirror;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::proxy::{Profile, Proxy};
use replisome_tests::{contents, kafka_tools, wait};
use scenario::scenario;
use serde_json::Value;

const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const DAY: (&str, &str) = ("retention.ms", "86400000");
const MONTH: (&str, &str) = ("retention.ms", "2592000000");
const SIZE: &str = "max.message.bytes";

#[test]
fn a_cluster_with_other_defaults_loses_no_records_and_no_replicas() {
    let properties = [("log.retention.ms", "604800000"), ("message.max.bytes", "500000")];
    let options = Options { properties: &properties, ..Options::default() };
    let strict = KafkaCluster::start("keeps", options);
    let _second = strict.join(2, options);
    let mut fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", west()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", strict.bootstrap()]);
    inherited_values_are_widened_before_the_first_copy(&fleet, strict.bootstrap());
    set_values_stay_and_are_reported(&mut fleet, strict.bootstrap());
    copies_get_the_replicas_of_their_sources(&fleet, strict.bootstrap());
    a_new_topic_needs_no_more_replicas_than_it_has();
    a_reverse_route_leaves_the_original_as_it_was(&fleet, strict.bootstrap());
}

fn inherited_values_are_widened_before_the_first_copy(fleet: &Fleet, east: &str) {
    let target = Admin::new(east);
    let topics @ [events, table, large] = ["widened-events", "widened-table", "widened-large"];
    let mirrored = "mirror-widens";
    for (topic, configs) in [(events, &[][..]), (table, &[COMPACT]), (large, &[(SIZE, "8000000")]), (mirrored, &[])] {
        create_with_old_keys(west(), topic, configs);
        target.create_topic(topic, 1, &[]);
    }
    let route = "widened --source west --target east --include widened-.*";
    let plan = plan(fleet, route);
    assert_eq!(topics_with(&plan, "action", "widen"), BTreeSet::from(topics), "{plan:#}");
    assert!(target.topic_configs(table).is_empty());
    fleet.ok(&words(&format!("route add {route}")));
    fleet.wait_until_caught_up(west(), &topics);
    Mirror::new(west(), east, mirrored, mirrored).run_until_end(TIMEOUT);
    let for_ever = ("retention.ms", "-1");
    for (topic, (key, value)) in
        [(events, for_ever), (table, COMPACT), (large, (SIZE, "8000000")), (mirrored, for_ever)]
    {
        assert_eq!(target.topic_configs(topic)[key], value, "{topic}");
        assert_eq!(contents::read(east, topic).len(), 50, "{topic}");
    }
    wait_for_problems(fleet, "widened", &[]);
    fleet.ok(&words("route switch widened"));
}

fn set_values_stay_and_are_reported(fleet: &mut Fleet, east: &str) {
    let target = Admin::new(east);
    let topics @ [short, small, in_use] = ["chosen-short", "chosen-small", "chosen-in-use"];
    for (topic, here, there) in [
        (short, &[COMPACT][..], &[("cleanup.policy", "delete"), DAY][..]),
        (small, &[], &[(SIZE, "100000")]),
        (in_use, &[COMPACT], &[]),
    ] {
        create_with_old_keys(west(), topic, here);
        target.create_topic(topic, 1, there);
    }
    Producer::new(east).send_all(in_use, &[NewRecord::new(0, "own", "1"), NewRecord::new(0, "own", "2")]);
    let route = "chosen --source west --target east --include chosen-.*";
    let expected = [("target-keeps-less", short), ("target-accepts-less", small), ("target-not-compacted", in_use)];
    let plan = plan(fleet, route);
    for (code, topic) in expected {
        assert_eq!(topics_with(&plan, "code", code), BTreeSet::from([topic]), "{plan:#}");
    }
    fleet.cli(&words(&format!("route add {route}"))).expect(0, &["chosen-short loses records"]);
    fleet.wait_for_topic("chosen", in_use, "waiting", Some("not-admitted"));
    fleet.ok(&words("topic resume --route chosen chosen-in-use --continue"));
    fleet.wait_until_caught_up(west(), &topics);
    wait_for_problems(fleet, "chosen", &expected);
    wait::until_true("retention has deleted the copies", TIMEOUT, || target.offsets(short, 0, false).0 == 50);
    assert_eq!(contents::read(east, in_use).len(), 52);
    assert_eq!(contents::read(east, "widened-table").len(), 50);
    let verify = words("verify --route chosen --topic chosen-short --allow-empty");
    fleet.cli(&verify).expect(1, &["deleted 50 records"]);
    fleet.ok(&words("route update chosen --shorter-retention chosen-short"));
    fleet.ok(&verify);

    // The switch comes right after a change and an election.
    target.replace_topic_configs(small, &[("retention.bytes", "1000000000"), ("retention.ms", "-1")]);
    fleet.kill_controllers();
    fleet.start_controllers();
    fleet.cli(&words("route switch chosen")).expect(4, &["chosen-small loses records", "--accept target-keeps-less"]);
    let remedy = wait::until("status has the remedy", TIMEOUT, || {
        let problem = problems(fleet).into_iter().find(|problem| problem["code"] == "target-keeps-less")?;
        assert_eq!(problem["severity"], "critical");
        problem["remedy"].as_str().map(str::to_owned)
    });
    let command = words(remedy.split('`').nth(1).expect("a command"));
    kafka_tools::configs(command[2], &command[3..]);
    fleet.ok(&words("route switch chosen"));
}

/// A proxy shows three replicas at the source. The target has two brokers, and a default of one replica.
fn copies_get_the_replicas_of_their_sources(fleet: &Fleet, east: &str) {
    let factor = |topic: &str| {
        wait::until("the topic exists", TIMEOUT, || {
            Admin::new(east)
                .replicas()
                .into_iter()
                .find(|partition| partition.topic == topic)
                .map(|it| it.replicas.len())
        })
    };
    let tripling = Proxy::to(west());
    tripling.on_response::<MetadataRequest>(|response, _| {
        for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.replica_nodes.extend([BrokerId(8), BrokerId(9)]);
        }
    });
    fleet.ok(&["cluster", "add", "triple", "--bootstrap", tripling.bootstrap()]);
    for (option, expected) in [("auto", 2), ("target", 1), ("2", 2)] {
        let topic = format!("replicas-{option}");
        Admin::new(west()).create_topic(&topic, 1, &[]);
        let flags = format!("--source triple --target east --include {topic} --replication-factor {option}");
        fleet.ok(&words(&format!("route add {topic} {flags}")));
        assert_eq!(factor(&topic), expected, "{option}");
    }
    wait_for_problems(fleet, "replicas", &[("target-fewer-replicas", "replicas-auto")]);
    Admin::new(west()).create_topic("mirror-replicas", 1, &[]);
    Mirror::new(tripling.bootstrap(), east, "mirror-replicas", "mirror-replicas").run_until_end(TIMEOUT);
    assert_eq!(factor("mirror-replicas"), 2);
    fleet.cli(&words("route update replicas-2 --replication-factor 0")).expect(2, &["from 1 to"]);
}

/// A proxy shows a broker whose defaults are one replica, and two in sync.
fn a_new_topic_needs_no_more_replicas_than_it_has() {
    const MIN_IN_SYNC: &str = "min.insync.replicas";
    const BROKER: i8 = 4;
    let east = shared().1.bootstrap();
    let demanding = Proxy::to(east);
    demanding.on_response::<DescribeConfigsRequest>(|response, _| {
        let brokers = response.results.iter_mut().filter(|result| result.resource_type == BROKER);
        for config in brokers.flat_map(|broker| &mut broker.configs) {
            if config.name.as_str() == MIN_IN_SYNC {
                config.value = Some(StrBytes::from_static_str("2"));
            }
        }
    });
    let topic = "mirror-in-sync";
    Admin::new(west()).create_topic(topic, 1, &[]);
    Mirror::new(west(), demanding.bootstrap(), topic, topic)
        .flags(["--replication-factor", "target"])
        .run_until_end(TIMEOUT);
    assert_eq!(Admin::new(east).topic_configs(topic)[MIN_IN_SYNC], "1");
}

/// The copy inherits an unlimited retention, which nobody has wanted for the original.
fn a_reverse_route_leaves_the_original_as_it_was(fleet: &Fleet, east: &str) {
    let topic = "as-left";
    Admin::new(east).create_topic(topic, 1, &[]);
    fleet.ok(&words("route add as-left --source east --target west --include as-left"));
    fleet.wait_for_table("it is copied", TIMEOUT, |table| table.of_route(topic).is_copying(1));
    fleet.ok(&words("route switch as-left"));
    fleet.wait_for_table("it is copied back", TIMEOUT, |table| table.of_route("as-left-back").is_copying(1));
    wait_for_problems(fleet, topic, &[]);
    assert_eq!(Admin::new(east).topic_configs(topic).get("retention.ms"), None);
    fleet.ok(&words("route switch as-left-back"));
}

#[scenario]
fn a_late_start_names_the_compacted_topics_that_it_cuts() {
    let (source, target) = shared();
    let [table, events, empty] = ["cuts-table", "cuts-events", "cuts-empty"];
    create_with_old_keys(west(), table, &[COMPACT]);
    create_with_old_keys(west(), events, &[]);
    Admin::new(west()).create_topic(empty, 1, &[COMPACT]);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("nothing", source, target, &[]);
    let route = "cuts --source west --target east --include cuts-.* --start";
    for (start, cut) in [("2001-01-01T00:00:00Z", &[][..]), ("2100-01-01T00:00:00Z", &[table]), ("latest", &[table])] {
        let plan = plan(&fleet, &format!("{route} {start}"));
        assert_eq!(Vec::from_iter(topics_with(&plan, "code", "start-cuts-keys")), cut, "{plan:#}");
    }
    fleet.cli(&words(&format!("route add {route} latest"))).expect(0, &["cuts-table is compacted"]);
    fleet.wait_until_copying(3);
    wait_for_problems(&fleet, "cuts", &[("start-cuts-keys", table)]);
    let tried = fleet.cli(&words("route switch cuts --dry-run -o json"));
    assert!(tried.stdout.contains("cuts-table is compacted"), "{tried}");

    Admin::new(target.bootstrap()).delete_topic(table);
    fleet.wait_for_topic("cuts", table, "waiting", None);
    fleet.ok(&words("topic resume --route cuts cuts-table --from-start"));
    wait::until_true("all keys are copied", TIMEOUT, || {
        Admin::new(target.bootstrap()).partitions(table) == 1 && contents::read(target.bootstrap(), table).len() == 50
    });
    wait_for_problems(&fleet, "cuts", &[]);
}

#[scenario]
fn a_late_start_names_the_copy_of_a_topic_that_is_compacted_only_at_the_head_of_its_chain() {
    let (middle, tail) = shared();
    let head = KafkaCluster::start("chain-head", Options::default());
    let topics @ [table, _] = ["chained-table", "chained-events"];
    for topic in topics {
        create_with_old_keys(head.bootstrap(), topic, &[]);
        Admin::new(west()).create_topic(topic, 1, &[]);
    }
    let fleet = Fleet::start(1, 1);
    fleet.add_route("nothing", middle, tail, &[]);
    fleet.ok(&["cluster", "add", "north", "--bootstrap", head.bootstrap()]);
    fleet.ok(&words("route add head --source north --target west --include chained-.* --manage-topics off"));
    fleet.wait_until_caught_up(head.bootstrap(), &topics);
    Admin::new(head.bootstrap()).replace_topic_configs(table, &[COMPACT]);

    let route = "tail --source west --target east --include chained-.* --start latest";
    wait::until_true("the plan names the table", TIMEOUT, || {
        topics_with(&plan(&fleet, route), "code", "start-cuts-keys") == BTreeSet::from([table])
    });
    fleet.ok(&words(&format!("route add {route}")));
    wait_for_problems(&fleet, "chained", &[("target-not-compacted", table), ("start-cuts-keys", table)]);
    let tried = fleet.cli(&words("route switch tail --dry-run -o json"));
    assert!(tried.stdout.contains("chained-table is a copy of a compacted topic"), "{tried}");
}

#[test]
fn hosted_targets_get_all_settings_that_they_accept() {
    let east = shared().1.bootstrap();
    let source = Admin::new(west());
    let target = Admin::new(east);
    let inheriting = Proxy::to(west());
    inheriting.on_response::<DescribeConfigsRequest>(|response, _| {
        const STATIC_BROKER_CONFIG: i8 = 4;
        let tables = response.results.iter_mut().filter(|topic| topic.resource_name.ends_with("-table"));
        tables.flat_map(|topic| &mut topic.configs).for_each(|config| config.config_source = STATIC_BROKER_CONFIG);
    });
    let fleet = Fleet::start(1, 0);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", inheriting.bootstrap()]);
    let topics = |profile: Profile| ["table", "events"].map(|kind| format!("accepts-{}-{kind}", profile.name));
    let _proxies = Profile::ALL.map(|profile| {
        let name = profile.name;
        let [table, events] = topics(profile);
        source.create_topic(&table, 1, &[COMPACT, (SIZE, "20000000")]);
        source.create_topic(&events, 1, &[DAY, ("segment.ms", "100000000")]);
        let proxy = Proxy::with_profile(east, profile);
        fleet.ok(&["cluster", "add", name, "--bootstrap", proxy.bootstrap()]);
        fleet.ok(&words(&format!("route add {name} --source west --target {name} --include accepts-{name}-.*")));
        proxy
    });
    fleet.wait_for_table("all topics are ready", TIMEOUT, |table| table.rows.len() == 2 * Profile::ALL.len());
    for (profile, size) in [
        (Profile::REDPANDA, Some("20000000")),
        (Profile::MSK_EXPRESS, Some("20000000")),
        (Profile::MSK_SERVERLESS, Some("8388608")),
        (Profile::CONFLUENT_CLOUD, Some("8388608")),
        (Profile::EVENT_HUBS, None),
    ] {
        let [table, events] = topics(profile);
        let configs = target.topic_configs(&table);
        assert_eq!(configs[COMPACT.0], COMPACT.1, "{table}");
        assert_eq!(configs.get(SIZE).map(String::as_str), size, "{table}");
        source.replace_topic_configs(&events, &[MONTH, ("segment.bytes", "2000000")]);
    }
    for [_, events] in Profile::ALL.into_iter().filter(|profile| *profile != Profile::EVENT_HUBS).map(topics) {
        wait::until_true(&format!("{events} follows"), TIMEOUT, || target.topic_configs(&events)[MONTH.0] == MONTH.1);
    }
    wait_for_problems(
        &fleet,
        "accepts",
        &[
            ("target-keeps-less", "accepts-event-hubs-events"),
            ("target-accepts-less", "accepts-event-hubs-table"),
            ("target-accepts-less", "accepts-msk-serverless-table"),
            ("target-accepts-less", "accepts-confluent-cloud-table"),
        ],
    );
}

fn west() -> &'static str {
    shared().0.bootstrap()
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Its 50 records are 30 days old.
fn create_with_old_keys(bootstrap: &str, topic: &str, configs: &[(&str, &str)]) {
    Admin::new(bootstrap).create_topic(topic, 1, configs);
    let timestamp = Some(millis_ago(Duration::from_hours(30 * 24)));
    let records = Vec::from_iter((0..50).map(|key| NewRecord { timestamp, ..NewRecord::new(0, key.to_string(), "v") }));
    Producer::new(bootstrap).send_all(topic, &records);
}

fn plan(fleet: &Fleet, route: &str) -> Value {
    fleet.json(&words(&format!("route plan {route}")))
}

fn topics_with<'a>(plan: &'a Value, field: &str, value: &str) -> BTreeSet<&'a str> {
    let rows = plan.as_array().expect("a list").iter().filter(|row| row[field] == value);
    rows.filter_map(|row| row["topic"].as_str()).collect()
}

fn problems(fleet: &Fleet) -> Vec<Value> {
    fleet.json(&["status"])["problems"].as_array().expect("a list").clone()
}

/// Waits until the topics with this prefix have exactly these codes.
#[track_caller]
fn wait_for_problems(fleet: &Fleet, prefix: &str, expected: &[(&str, &str)]) {
    let found = wait::until_or_none(TIMEOUT, || {
        let problems = problems(fleet);
        let mut found = BTreeSet::new();
        for problem in &problems {
            let code = problem["code"].as_str().expect("a code");
            let topics = problem["topics"].as_array().expect("a list").iter().filter_map(Value::as_str);
            found.extend(topics.filter(|topic| topic.starts_with(prefix)).map(|topic| (code, topic)));
        }
        (found == expected.iter().copied().collect()).then_some(())
    });
    let status = fleet.cli(&["status"]);
    assert!(found.is_some(), "not {expected:?}: {status}\n{}", fleet.tail());
    println!("{status}");
}
