//! What has begun at east comes along at a cancel, or stops it.

use replisome_tests::groups::FROZEN;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;
use serde_json::json;

#[scenario]
fn a_cancel_takes_along_what_began_at_the_target_or_stops() {
    let topics @ [orders, table, empty, used, shared, new_table] =
        ["recalled-orders", "recalled-table", "recalled-empty", "recalled-used", "recalled-shared", "recalled-state"];
    let unused = "recalled-theirs";
    let sites = Sites::start();
    sites.create_topic(West, orders, 1, 10);
    sites.admin(West).create_topic(table, 1, &FROZEN);
    sites.write(West, table, 10);
    sites.admin(East).create_topic(empty, 1, &[]);
    for topic in [used, shared, unused] {
        sites.create_topic(East, topic, 1, 7);
    }
    sites.add_route("r", "recalled", "");
    sites.expect("route switch r --rolling", 0, &["join the switch: recalled-empty"]);
    let events = sites.json("event list --route r").to_string();
    assert!(events.contains("topic recalled-orders paused"), "{events}");
    assert!(!events.contains("route r paused") && !events.contains("recalled-table paused"), "{events}");

    sites.write(East, empty, 7);
    sites.write(East, used, 3);
    sites.create_topic(West, shared, 1, 4);
    sites.fleet.wait_for_topic("r", shared, "waiting", Some("not-admitted"));
    sites.ok(&format!("topic resume --route r {shared} --continue"));
    sites.admin(East).create_topic(new_table, 1, &FROZEN);
    sites.write(East, new_table, 5);
    sites.ok(&format!("route switch r --topic {table}"));
    sites.write(East, table, 5);
    sites.assert_each_once(empty, &Side::BOTH);

    wait_for_value("the topics that stop a cancel", &Some(json!([shared, used])), || {
        let tried = sites.run("route switch r --cancel --dry-run -o json").json();
        let check = tried["checks"].as_array()?.iter().find(|check| check["code"] == "topics-left-behind")?;
        Some(check["names"].clone())
    });
    sites.expect(
        "route switch r --cancel",
        4,
        &["topic add --route r-back recalled-shared", "--accept topics-left-behind"],
    );
    for topic in [shared, shared, used] {
        sites.ok(&format!("topic add --route r-back {topic}"));
    }
    let cancelled = sites.expect("route switch r --cancel", 0, &[table, new_table, "of route r is cancelled"]);
    assert!(cancelled.stdout.starts_with("switched: use cluster west now"), "{cancelled}");
    for topic in topics {
        sites.assert_each_once(topic, &[West]);
    }
    assert_eq!(sites.admin(West).partitions(unused), 0);
    sites.fleet.wait_for_codes(&[]);
}
