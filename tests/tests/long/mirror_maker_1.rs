//! A mirror and a route continue the work of the real MirrorMaker 1.

use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::child::Exit;
use replisome_tests::compare::assert_nothing_lost;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;
use replisome_tests::mirror_maker::MirrorMaker;
use replisome_tests::process::Replisome;
use replisome_tests::{contents, wait};

const MINUTE: Duration = Duration::from_secs(60);
const CONFLICT: i32 = 4;

/// Copies a part of a topic with the real MirrorMaker 1, ends it with `end`, and copies the rest with `replisome
/// mirror`. Returns the number of duplicates, the number of copied but uncommitted records, and the `replisome`
/// process.
fn continue_what_mirror_maker_began(
    topic: &'static str,
    end: impl Fn(&mut MirrorMaker) -> Exit,
) -> (usize, i64, Replisome) {
    let (source, target) = shared();
    let (admin, target_admin) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    admin.create_topic(topic, 1, &[]);
    target_admin.create_topic(topic, 1, &[]);
    fill(source.bootstrap(), topic, 1, 400_000, 100);
    let consumer = [
        ("bootstrap.servers", source.bootstrap()),
        ("group.id", topic),
        ("auto.offset.reset", "earliest"),
        ("session.timeout.ms", "6000"),
        ("heartbeat.interval.ms", "1000"),
        ("max.poll.records", "200"),
    ];
    let producer = [("bootstrap.servers", target.bootstrap()), ("linger.ms", "0")];
    let flags = ["--offset.commit.interval.ms", "300"];
    let mut mirror_maker = MirrorMaker::start_with(&consumer, &producer, 1, topic, &flags);
    let arrived = || target_admin.offsets(topic, 0, true).1;
    let committed = || admin.committed(topic, topic).get(&0).map_or(0, |committed| committed.offset);
    wait::until_true("MirrorMaker has copied and committed a part", MINUTE, || {
        mirror_maker.assert_runs();
        arrived() > 20_000 && committed() > 0
    });
    end(&mut mirror_maker);
    let (stored, copied) = (committed(), arrived());
    assert!(copied < 400_000, "MirrorMaker must not copy all records before it ends");
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic).flags(["--num.streams", "2"]);
    let (ours, _) = mirror.run_until_end(2 * MINUTE);
    let duplicates =
        assert_nothing_lost(&contents::hashes(source.bootstrap(), topic), &contents::hashes(target.bootstrap(), topic))
            [&0];
    let tail = copied - stored;
    eprintln!(
        "{topic}: MirrorMaker copied {copied}, committed {stored}; {duplicates} of the other {tail} are duplicates"
    );
    (duplicates, tail, ours)
}

#[test]
fn the_group_of_a_stopped_mirror_maker_1_is_continued_without_duplicates() {
    let stop = |mirror_maker: &mut MirrorMaker| mirror_maker.stop();
    let (duplicates, tail, _) = continue_what_mirror_maker_began("groups-stopped-mm1", stop);
    assert_eq!((duplicates, tail), (0, 0));
}

#[test]
fn a_mirror_waits_for_a_killed_mirror_maker_1_and_repeats_only_its_uncommitted_records() {
    let kill = |mirror_maker: &mut MirrorMaker| mirror_maker.kill();
    let (duplicates, tail, ours) = continue_what_mirror_maker_began("groups-killed-mm1", kill);
    assert!(duplicates as i64 <= tail, "{duplicates} repeats, {tail} not committed");
    let said = ours.stderr();
    assert!(said.contains("has members: groups-killed-mm1-0"), "the output must name the member:\n{said}");
}

#[test]
fn a_route_continues_what_mirror_maker_1_began() {
    let (source, target) = shared();
    let (admin, at_target) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    let (topic, group) = ("taken-over", "old-mirror");
    admin.create_topic(topic, 2, &[]);
    at_target.create_topic(topic, 2, &[]);
    fill(source.bootstrap(), topic, 2, 1_000, 100);
    let consumer = [("bootstrap.servers", source.bootstrap()), ("group.id", group), ("auto.offset.reset", "earliest")];
    let mut mirror_maker = MirrorMaker::start(&consumer, &[("bootstrap.servers", target.bootstrap())], 1, topic);
    let copied = || (0..2).map(|partition| at_target.offsets(topic, partition, true).1).sum::<i64>();
    wait::until_true("MirrorMaker has copied all records", TIMEOUT, || {
        mirror_maker.assert_runs();
        copied() == 2_000
    });

    let fleet = Fleet::start(1, 1);
    fleet.ok(&["cluster", "add", "source", "--bootstrap", source.bootstrap()]);
    fleet.ok(&["cluster", "add", "target", "--bootstrap", target.bootstrap()]);
    let add = |group| {
        let route = ["route", "add", "next", "--source", "source", "--target", "target", "--include", topic];
        fleet.cli(&[&route[..], &["--take-over-group", group]].concat())
    };
    add(group).expect(CONFLICT, &["old-mirror", "it has members", "stop the other tool first"]);
    add("no-such-group").expect(CONFLICT, &["it has no offsets on cluster source"]);
    mirror_maker.stop();
    add(group).expect(0, &["2 partitions continue at the offsets of group old-mirror"]);
    fill(source.bootstrap(), topic, 2, 1_000, 100);
    fleet.wait_until_caught_up(source.bootstrap(), &[topic]);
    assert_eq!(copied(), 4_000, "no record is missing or copied twice");

    // A repeated command does not move the route back.
    add(group).expect(0, &["keeps its own offsets"]);
}

#[test]
fn mirror_maker_1_squeezes_four_partitions_into_the_brokers_default_of_one() {
    let (source, target) = shared();
    Admin::new(source.bootstrap()).create_topic("walk-through", 4, &[]);
    fill(source.bootstrap(), "walk-through", 4, 250, 0);
    let consumer =
        [("bootstrap.servers", source.bootstrap()), ("group.id", "mm-walk-through"), ("auto.offset.reset", "earliest")];
    let mut mirror_maker =
        MirrorMaker::start(&consumer, &[("bootstrap.servers", target.bootstrap())], 2, "walk-through");
    let admin = Admin::new(target.bootstrap());
    wait::until_true("MirrorMaker has copied 1,000 records", MINUTE, || {
        mirror_maker.assert_runs();
        admin.partitions("walk-through") > 0 && contents::hashes(target.bootstrap(), "walk-through")[&0].len() == 1_000
    });
    assert_eq!(admin.partitions("walk-through"), 1, "MirrorMaker 1 creates the topic with the broker's default");
    assert!(mirror_maker.cpu() > Duration::ZERO && mirror_maker.rss_peak_bytes() > 50 << 20);
    let exit = mirror_maker.stop();
    assert!(exit.cpu > Duration::ZERO && exit.rss_peak_bytes > 50 << 20, "{exit:?}");
    let committed = Admin::new(source.bootstrap()).committed("mm-walk-through", "walk-through");
    assert_eq!(committed.values().map(|committed| committed.offset).sum::<i64>(), 1_000, "{committed:?}");
}
