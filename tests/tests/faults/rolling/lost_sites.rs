//! A site is lost during a rolling switch, with its broker, the leader and a worker. Applications run at both sites until then.

use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Client, Difference, Sites};
use scenario::scenario;

const TOPIC: &str = "site-orders";
const RECOVERED: &str = "site-orders.recovered";
const PARTITIONS: i32 = 3;

#[scenario]
fn each_record_exists_once_after_the_source_is_lost() {
    lose(West, "route switch r --now");
}

#[scenario]
fn each_record_exists_once_after_the_target_is_lost() {
    lose(East, "route switch r --cancel --now");
}

fn route_from(side: Side) -> &'static str {
    match side {
        West => "r",
        East => "r-back",
    }
}

/// The group that runs at this side before the loss.
fn group_of(side: Side) -> String {
    format!("site-{side}-reader")
}

fn lose(lost: Side, failover: &str) {
    let survivor = lost.other();
    let (west, east) = KafkaCluster::start_pair("rolling", Options::default());
    let broker = if lost == West { &west } else { &east };
    let mut sites = Sites::new(Fleet::start(3, 2), (&west, &east));
    sites.create_shifted_topic(TOPIC, PARTITIONS);
    sites.write(West, TOPIC, 30);
    let mut read_by_lost = sites.consume(West, &group_of(lost), TOPIC, 30);
    let mut read_by_survivor = sites.consume(West, &group_of(survivor), TOPIC, 30);
    sites.add_route("r", "site", "");
    sites.ok("route switch r --rolling");
    sites.move_group(&group_of(East), East);
    let [lost_producer, producer] =
        [lost, survivor].map(|side| sites.start_producer(side, TOPIC, Client::Transactional));
    let [lost_member, member] = [lost, survivor].map(|side| sites.start_member(side, &group_of(side), TOPIC));
    lost_member.wait_for_more_than(300);
    sites.wait_until_copied(TOPIC);

    // The link fails first, with copies on their way in both directions.
    sites.proxy(lost).set_down(true);
    sites.fleet.worker("w1").kill();
    lost_producer.wait_for_more_than(lost_producer.count() + 30);
    lost_producer.stop();
    let stranded = sites.write(lost, TOPIC, 30);
    lost_member.wait_for(&stranded);
    read_by_lost.extend(lost_member.stop().ids);
    broker.kill();
    let leader = sites.fleet.leader();
    sites.fleet.controllers[leader].kill();
    sites.fleet.leader();

    eprintln!("{}", sites.ok(failover));
    let moved_producer = sites.start_producer(survivor, TOPIC, Client::Idempotent);
    let moved_member = sites.start_member(survivor, &group_of(lost), TOPIC);
    broker.start_again();
    sites.proxy(lost).set_down(false);
    sites.fleet.start_controllers();
    sites.fleet.worker("w1").start();
    sites.wait_for_records(lost, TOPIC, &sites.write(survivor, TOPIC, PARTITIONS as usize));
    sites.ok(&format!("route recover {} --to {{topic}}.recovered", route_from(lost)));
    producer.stop();
    moved_producer.stop();

    let recovered = sites.ids(survivor, RECOVERED);
    assert!(Difference::between(&stranded, &recovered).missing.is_empty(), "{recovered:?}");
    let assert_each_once = || {
        sites.assert_all_once(
            "the returned site",
            TOPIC,
            &[TOPIC, RECOVERED].map(|topic| sites.ids(lost, topic)).concat(),
        );
        sites.assert_all_once(
            "the other site",
            TOPIC,
            &[TOPIC, RECOVERED].map(|topic| sites.ids(survivor, topic)).concat(),
        );
    };
    let last = sites.write_and_wait(survivor, TOPIC, PARTITIONS as usize);
    assert_each_once();
    member.wait_for(&last);
    moved_member.wait_for(&last);
    read_by_survivor.extend(member.stop().ids);
    read_by_lost.extend(moved_member.stop().ids);

    // The failback copies no recovered record, and gives none to a group.
    sites.ok(&format!("route switch {}", route_from(survivor)));
    let new = sites.write_and_wait(lost, TOPIC, PARTITIONS as usize);
    assert_each_once();
    for side in Side::BOTH {
        assert_eq!(sites.unread(lost, &group_of(side), TOPIC), new);
    }
    sites.assert_all_once("the group that kept running", TOPIC, &[&read_by_survivor[..], &recovered, &new].concat());
    let repeated = sites.assert_none_skipped("the group of the lost site", TOPIC, &[read_by_lost, new].concat());
    let written = sites.acknowledged(TOPIC).len();
    eprintln!("{lost} lost: {written} records, {} recovered; its group has repeated {repeated}", recovered.len());
}
