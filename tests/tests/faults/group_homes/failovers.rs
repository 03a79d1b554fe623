//! Groups in a failover and its failback, and `--now` while the source responds.

use replisome_tests::fleet::TIMEOUT;
use replisome_tests::sites::Side::{East, West};
use replisome_tests::sites::Sites;
use scenario::scenario;

use super::{ALL, home};

const QUESTION: &str = "fail over anyway?";

/// Runs `route switch r --now` on a terminal, and types the answer after the question. Returns what the terminal shows.
#[track_caller]
fn fail_over_on_terminal(sites: &Sites, answer: &str, code: i32) -> String {
    sites.fleet.answer_on_terminal("route switch r --now", QUESTION, answer, code)
}

#[scenario]
fn a_failback_stops_for_a_group_that_would_read_recovered_records() {
    let topic = "laggard-orders";
    let [slow, running, replaying] = ["laggard-slow", "laggard-running", "laggard-replaying"];
    let mut sites = Sites::start();
    sites.create_shifted_topic(topic, 1);
    sites.write(West, topic, 100);
    sites.set_offset(West, slow, topic, 1_040);
    sites.set_offset(West, replaying, topic, 1_100);
    let member = sites.start_member(West, running, topic);
    sites.add_route("r", "laggard", "");
    for (group, offset) in [(slow, 40), (running, 100), (replaying, 100)] {
        sites.wait_for_offset(East, group, topic, Some(offset));
    }
    sites.set_offset(West, replaying, topic, 1_020);
    sites.wait_for_offset(East, replaying, topic, Some(20));

    // The leader has last seen one group with a member at west.
    sites.proxy(West).set_down(true);
    sites.fleet.worker("w1").kill();
    member.stop();
    let stranded = sites.write(West, topic, 25);
    sites.ok("route switch r --now");
    sites.expect("group list", 1, &["the groups of route r-back are not known", "must first inspect its topics"]);
    assert_eq!(sites.consume(East, replaying, topic, ALL).len(), 80);
    let new = sites.write(East, topic, 10);
    assert_eq!(sites.consume(East, running, topic, ALL), new);
    sites.proxy(West).set_down(false);
    sites.fleet.worker("w1").start();
    sites.wait_for_offset(West, running, topic, Some(1_135));
    assert_eq!(home(&sites, "r-back", running), "east");
    sites.ok("route recover r --to {topic}.recovered");
    assert_eq!(sites.ids(East, "laggard-orders.recovered"), stranded);

    let refused =
        sites.expect("route switch r-back", 4, &[slow, "offset 100 of laggard-orders", "--accept repeated-records"]);
    let mut obstacles = refused.stderr.lines().filter(|line| line.ends_with("[repeated-records]"));
    assert!(obstacles.next().is_some_and(|line| !line.contains(replaying)) && obstacles.next().is_none(), "{refused}");
    assert_eq!(sites.consume(East, slow, topic, 60).len(), 60);
    sites.ok("route switch r-back");
    assert_eq!(sites.unread(West, slow, topic), new);
    assert_eq!(sites.unread(West, replaying, topic), new);
}

#[test]
fn a_failover_from_a_healthy_source_asks_first_and_no_group_returns_to_dismissed_records() {
    let topic = "hasty-orders";
    let group = "hasty-reader";
    let mut sites = Sites::start();
    sites.create_topic(West, topic, 1, 90);
    sites.set_offset(West, group, topic, 40);
    sites.add_route("r", "hasty", "");
    sites.wait_for_offset(East, group, topic, Some(40));

    let shown = fail_over_on_terminal(&sites, "", 4);
    assert!(["cluster west responds", "stranded", QUESTION].iter().all(|text| shown.contains(text)), "{shown}");
    sites.write_and_wait(West, topic, 10);
    sites.expect("route describe r-back", 3, &[]);
    fail_over_on_terminal(&sites, "y", 0);

    // A failover does not wait until a slow worker has stopped copying.
    sites.fleet.worker("w1").stop(TIMEOUT);
    sites.write(West, topic, 25);
    sites.fleet.worker("w1").start();
    sites.write_and_wait(East, topic, 10);
    sites.wait_for_finding("25 stranded records", &[topic]);
    sites.ok("route recover r --dismiss");
    let back = format!("group move {group} --route r --to west");
    sites.expect(&back, 4, &["offset 100 of hasty-orders", "--accept repeated-records"]);
    sites.ok(&format!("{back} --accept repeated-records"));
    assert_eq!(sites.unread(West, group, topic).len(), 60 + 25 + 10);

    // A script gets the warning, and no question.
    let scripted = sites.expect("route switch r-back --now", 0, &["cluster east responds"]);
    assert!(!scripted.stderr.contains(QUESTION), "{scripted}");
}
