//! Timestamp settings follow the applications: a standby keeps the timestamps of its copies, and a switch exchanges the roles.

use replisome_tests::compare::assert_equal;
use replisome_tests::contents;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;

const TYPE: &str = "message.timestamp.type";
const BEFORE: &str = "message.timestamp.before.max.ms";
const STRICT: [(&str, &str); 2] = [(TYPE, "LogAppendTime"), (BEFORE, "60000")];

#[scenario(in_ci)]
fn the_settings_move_with_a_failover_and_with_each_kind_of_switch() {
    let topics @ [prepared, _] = ["clocked-prepared", "clocked-created"];
    let sites = Sites::start();
    sites.admin(East).create_topic(prepared, 1, &STRICT);
    for topic in topics {
        sites.admin(West).create_topic(topic, 1, &STRICT);
        sites.write(West, topic, 5);
    }
    sites.add_route("r", "clocked", "");
    assert_active(&sites, West, &topics);

    sites.proxy(West).set_down(true);
    let failover = sites.ok("route failover r").to_string();
    assert!(!failover.contains("kafka-configs"), "{failover}");
    for topic in topics {
        wait_for_settings(&sites, East, topic, ["LogAppendTime", "60000"]);
        sites.write(East, topic, 5);
    }
    sites.proxy(West).set_down(false);
    assert_active(&sites, East, &topics);

    sites.ok("route switch r-back");
    assert_active(&sites, West, &topics);

    // The reverse route has copied this topic before, so it waits for no inspection.
    sites.ok(&format!("route switch r --topic {prepared}"));
    assert_active(&sites, East, &[prepared]);
    sites.ok(&format!("route switch r-back --topic {prepared}"));
    assert_active(&sites, West, &topics);
}

#[scenario]
fn the_end_of_a_rolling_switch_moves_them_except_into_a_topic_that_another_route_writes() {
    let [rolling, shared, other] = ["reclocked-rolling", "coclocked-shared", "coclocked-other"];
    let sites = Sites::start();
    for topic in [rolling, shared, other] {
        sites.admin(West).create_topic(topic, 1, &STRICT);
    }
    sites.add_route("r", "reclocked", "");
    let started = sites.ok("route switch r --rolling").to_string();
    assert!(started.contains("the end of the rolling switch sets that"), "{started}");
    sites.ok("route switch r");
    assert_active(&sites, East, &[rolling]);

    for (route, topic) in [("one", shared), ("other", other)] {
        sites.ok(&format!("route add {route} --source west --target east"));
        sites.ok(&format!("topic add --route {route} {topic} --target {shared}"));
        sites.ok(&format!("route wait {route}"));
    }
    let failover = sites.ok("route failover one").to_string();
    assert!(failover.contains("which cluster east lacks"), "{failover}");
    assert_eq!(sites.admin(East).topic_configs(shared)[TYPE], "CreateTime");
}

/// New records get the time of the broker at this side, and keep it at the other.
#[track_caller]
fn assert_active(sites: &Sites, side: Side, topics: &[&str]) {
    for topic in topics {
        wait_for_settings(sites, side, topic, ["LogAppendTime", "60000"]);
        sites.write_and_wait(side, topic, 5);
        let standby = sites.admin(side.other()).topic_configs(topic);
        assert_eq!(standby[TYPE], "CreateTime", "{topic}");
        assert!(standby.get(BEFORE).is_none_or(|limit| *limit == i64::MAX.to_string()), "{topic}: {standby:?}");
        assert_equal(&contents::read(sites.bootstrap(West), topic), &contents::read(sites.bootstrap(East), topic));
    }
}

/// A broker learns of a change a moment after Kafka's controller has confirmed it.
#[track_caller]
fn wait_for_settings(sites: &Sites, side: Side, topic: &str, expected: [&str; 2]) {
    wait_for_value(
        &format!("the settings of {topic} at {side}"),
        &expected.map(|value| Some(value.to_owned())),
        || {
            let mut configs = sites.admin(side).topic_configs(topic);
            [TYPE, BEFORE].map(|key| configs.remove(key))
        },
    );
}
