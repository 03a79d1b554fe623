//! A setting of the source deletes no records that applications use at the target.

use std::time::Duration;

use replisome_tests::contents;
use replisome_tests::load::millis_ago;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;

type Setting = (&'static str, &'static str);

const HOUR: Setting = ("retention.ms", "3600000");
const DAY: Setting = ("retention.ms", "86400000");
const COMPACT: Setting = ("cleanup.policy", "compact");

#[scenario(in_ci)]
fn a_source_setting_that_would_delete_records_in_use_is_held_back() {
    let topics @ [aged, sized, compacted, reset, harmless, standby] =
        ["inuse-aged", "inuse-sized", "inuse-compacted", "inuse-reset", "inuse-harmless", "inuse-standby"];
    let group = "inuse-group";
    let mut sites = Sites::start();
    for topic in topics {
        // Without its policy, the topic inherits `delete`, and the limit gets an effect.
        sites.admin(West).create_topic(topic, 1, if topic == reset { &[COMPACT, HOUR] } else { &[] });
        write_old(&sites, West, topic, 40);
        if topic != standby {
            sites.set_offset(West, group, topic, 10);
        }
    }
    sites.add_route("r", "inuse", "");
    sites.move_group(group, East);
    let held = [
        (aged, HOUR, "retention.ms=3600000"),
        (sized, ("retention.bytes", "1"), "retention.bytes=1"),
        (compacted, COMPACT, "cleanup.policy=compact"),
        (reset, HOUR, "cleanup.policy=delete"),
    ];
    let before = held.map(|(topic, ..)| sites.admin(East).topic_configs(topic));
    for (topic, setting, _) in held {
        sites.admin(West).replace_topic_configs(topic, &[setting]);
    }
    let roomy = ("retention.bytes", "1000000000");
    sites.admin(West).replace_topic_configs(harmless, &[DAY, roomy]);
    sites.admin(West).replace_topic_configs(standby, &[HOUR]);
    for (topic, setting) in [(harmless, DAY), (harmless, roomy), (standby, HOUR)] {
        wait_until_followed(&sites, topic, setting);
    }
    for is_new_leader in [false, true] {
        if is_new_leader {
            sites.kill_leader();
        }
        for ((topic, _, setting), before) in held.iter().zip(&before) {
            wait_until_held(&sites, topic, setting, group);
            assert_eq!(sites.admin(East).topic_configs(topic), *before, "{topic}");
            assert_eq!(count(&sites, topic), 40, "{topic}");
        }
    }

    // The remedies of these gaps would delete the records.
    for command in ["status", "route plan r", "route switch r --dry-run"] {
        let output = sites.run(&format!("{command} -o json")).stdout;
        for gap in ["loses records that its source keeps", "keeps all versions of a key", "about to change"] {
            assert!(output.contains("does not follow") && !output.contains(gap), "{command}: {output}");
        }
    }

    // The change follows once it deletes nothing.
    sites.admin(East).delete_records(aged, 0, 40);
    wait_until_followed(&sites, aged, HOUR);
}

#[scenario]
fn a_source_setting_deletes_no_records_at_the_target_of_a_rolling_switch() {
    let topic = "inroll-orders";
    let sites = Sites::start();
    sites.admin(West).create_topic(topic, 1, &[]);
    sites.add_route("r", "inroll", "");
    sites.ok("route switch r --rolling");
    write_old(&sites, East, topic, 25);
    wait_for_value("the end at west", &25, || sites.admin(West).offsets(topic, 0, false).1);
    sites.admin(West).replace_topic_configs(topic, &[HOUR]);
    wait_until_held(&sites, topic, "retention.ms=3600000", "applications write to both clusters");
    sites.ok("route switch r");
    sites.ok("route wait r-back");
    assert_eq!(sites.admin(East).topic_configs(topic).get(HOUR.0), None);
    assert_eq!(count(&sites, topic), 25);
}

/// Writes records that are three hours old.
fn write_old(sites: &Sites, side: Side, topic: &str, count: usize) {
    let timestamp = Some(millis_ago(Duration::from_secs(3 * 3_600)));
    let records = (0..count).map(|number| NewRecord { timestamp, ..NewRecord::new(0, number.to_string(), "v") });
    Producer::new(sites.bootstrap(side)).send_all(topic, &Vec::from_iter(records));
}

fn count(sites: &Sites, topic: &str) -> usize {
    contents::read(sites.bootstrap(East), topic).len()
}

#[track_caller]
fn wait_until_followed(sites: &Sites, topic: &str, (key, value): Setting) {
    wait_for_value(&format!("{key} of {topic} at east"), &Some(value.to_owned()), || {
        sites.admin(East).topic_configs(topic).remove(key)
    });
}

/// `status` has one problem for all such topics, and the plan has a row for each.
#[track_caller]
fn wait_until_held(sites: &Sites, topic: &str, setting: &str, users: &str) {
    sites.wait_for_finding("limit-not-followed", &[topic, users]);
    sites.expect("route plan r", 0, &[&format!("topic {topic} does not follow {setting}")]);
}
