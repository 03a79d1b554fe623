//! Moves that would repeat records, and applications with internal topics. The long tier has real Kafka Streams.

use replisome_tests::fleet::TIMEOUT;
use replisome_tests::produce::Producer;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::Sites;
use scenario::scenario;
use serde_json::json;

use super::{ALL, home};

#[scenario]
fn an_inexact_move_needs_consent_and_a_streams_application_takes_its_topics_along() {
    let [orders, repartition, changelog] =
        ["crossed-orders", "crossed-app-key-repartition", "crossed-app-sum-changelog"];
    let groups @ [refused, scripted, app] = ["crossed-refused", "crossed-scripted", "crossed-app"];
    let mut sites = Sites::start();
    sites.create_shifted_topic(orders, 1);
    sites.create_topic(West, repartition, 1, 5);
    sites.consume(West, app, repartition, ALL);
    sites.admin(West).create_topic(changelog, 1, &[("cleanup.policy", "compact")]);
    let producer = Producer::transactional(sites.bootstrap(West), app);
    producer.begin();
    sites.write_with(&producer, West, changelog, 5);
    producer.commit();
    let forgotten = "crossed-scripted-sum-changelog";
    sites.admin(West).create_topic(forgotten, 1, &[]);
    sites.add_route("r", "crossed", &format!("--exclude {forgotten}"));
    sites.ok("route switch r --rolling");

    // Each cluster has its own records before those of the other one.
    sites.fleet.worker("w1").stop(TIMEOUT);
    sites.write(West, orders, 3);
    sites.write(East, orders, 2);
    groups.iter().for_each(|group| sites.set_offset(West, group, orders, 1_003));
    sites.fleet.worker("w1").start();
    sites.wait_until_copied(orders);

    let command = format!("group move {refused} --to east");
    let accept = "--accept repeated-records";
    for flag in ["", "--exact", "--yes"] {
        let refusal = ["up to 3 records again", orders, "let it run at cluster west", accept];
        sites.expect(&format!("{command} {flag}"), 4, &refusal);
    }
    assert_eq!(home(&sites, "r", refused), "west");
    sites.expect(&format!("group move {scripted} --to east --with-topics {accept}"), 4, &[forgotten]);
    sites.expect(&format!("group move {scripted} --to east {accept}"), 0, &["not exact"]);
    sites.set_offset(West, scripted, orders, 1_004);
    sites.expect(&format!("group move {scripted} --to east"), 4, &["up to 3 records again"]);
    assert!(home(&sites, "r", scripted) == "east" && sites.offset(East, scripted, orders) == Some(0));
    sites.ok(&format!("group move {scripted} --to east {accept}"));
    assert_eq!(sites.offset(East, scripted, orders), Some(1));

    let command = format!("group move {app} --to east");
    sites.expect(&command, 4, &["exactly-once", "--accept repeated-records"]);
    sites.expect(&format!("{command} --accept repeated-records --dry-run"), 0, &["--with-topics"]);
    sites.expect(&format!("route switch r --topic {repartition}"), 4, &["--with-topics"]);

    sites.consume(West, app, orders, ALL);
    for side in [East, West] {
        let command = format!("group move {app} --to {side} --with-topics");
        let moved = sites.json(&command);
        assert!(moved[0]["exact"] == true && moved[0]["switched_topics"] == json!([repartition, changelog]), "{moved}");
        assert_eq!(sites.json(&command)[0]["switched_topics"], json!([]));
        sites.write_and_wait(side, changelog, 4);
        for topic in [orders, repartition] {
            let new = sites.write(side, topic, 4);
            assert_eq!(sites.consume(side, app, topic, ALL), new, "{topic} at {side}");
        }
    }
    sites.wait_for_no_finding(app);
}
