//! A broker that lacks the latest records of a partition becomes its leader. Only the topics of the routes allow that.

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal_hashes;
use replisome_tests::contents;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::replicated_cluster::BROKERS;
use replisome_tests::three_brokers::{PARTITIONS, Route, Scene};
use replisome_tests::wait;

/// Copies records while broker 3 is down. Then that broker leads these topics, and the other brokers delete those records.
fn lose_latest_records(scene: &mut Scene, topics: &[&str]) {
    let admin = Admin::new(scene.cluster.bootstrap());
    topics.iter().for_each(|topic| admin.replace_topic_configs(topic, &[("unclean.leader.election.enable", "true")]));
    scene.cluster.broker(3).stop();
    scene.cluster.wait_until_in_sync(&[1, 2]);
    scene.start_load();
    scene.wait_for_progress();
    scene.stop_load();
    scene.wait_until_stored();
    [1, 2].into_iter().for_each(|id| scene.cluster.broker(id).stop());
    scene.cluster.broker(3).start_again();
    let admin = Admin::new(scene.cluster.broker(3).bootstrap());
    wait::until_true("the broker without the records leads", TIMEOUT, || {
        topics.iter().all(|topic| admin.leaders(topic) == [3; PARTITIONS as usize])
    });
    [1, 2].into_iter().for_each(|id| scene.cluster.broker(id).start_again());
    scene.cluster.wait_until_in_sync(&BROKERS);
}

fn end(cluster: &str, topic: &str, partition: i32) -> i64 {
    Admin::new(cluster).offsets(topic, partition, false).1
}

#[test]
fn a_source_that_loses_copied_records_is_held_as_truncated_until_an_operator_sets_the_offset() {
    let mut scene = Scene::start("unclean-source");
    scene.stop_load();
    let routes: Vec<Route> = scene.routes_from_cluster().cloned().collect();
    let topics: Vec<&str> = routes.iter().map(|route| route.topic).collect();
    let kept = Admin::new(scene.cluster.bootstrap()).ends(&topics);
    lose_latest_records(&mut scene, &topics);
    let copied: Vec<_> = routes.iter().map(|route| contents::hashes(&route.target, route.topic)).collect();

    // New records get the offsets of the lost ones.
    scene.start_load();
    let held = scene.fleet.wait_for_table("the partitions are held as truncated", TIMEOUT, |table| {
        kept.keys().all(|place| table.rows[place].reason["kind"] == "truncated")
    });
    wait::until_true("the source has passed the stored offsets", TIMEOUT, || {
        kept.keys()
            .all(|place| Some(end(scene.cluster.bootstrap(), &place.0, place.1)) > held.rows[place].stored_offset)
    });
    for (place, kept) in &kept {
        let reason = &held.rows[place].reason;
        assert!(reason["data"]["truncated"]["log_end"].as_i64() >= Some(*kept), "the log ends at {kept}: {reason}");
    }
    let problems = scene.fleet.json(&["status"])["problems"].to_string();
    assert!(problems.contains("truncated") && problems.contains("replisome topic resume"), "{problems}");

    for (route, copied) in routes.iter().zip(&copied) {
        assert_equal_hashes(copied, &contents::hashes(&route.target, route.topic));
        let described = scene.fleet.json(&["route", "describe", route.topic]);
        for partition in 0..PARTITIONS {
            let offset = kept[&(route.topic.to_owned(), partition)];
            Admin::new(&route.source).commit(
                described["group"].as_str().expect("a group"),
                route.topic,
                partition,
                offset,
                "",
            );
        }
        scene.fleet.ok(&["topic", "resume", "--route", route.topic, route.topic, "--continue"]);
    }
    scene.wait_for_progress();
    scene.stop_load();
    // The target has the lost records, and after them each new one.
    for (route, mut expected) in routes.iter().zip(copied) {
        for (partition, now) in contents::hashes(&route.source, route.topic) {
            let new = end(&route.source, route.topic, partition) - kept[&(route.topic.to_owned(), partition)];
            expected.entry(partition).or_default().extend(&now[now.len() - new as usize..]);
        }
        assert_equal_hashes(&expected, &contents::hashes(&route.target, route.topic));
    }
    scene.move_groups();
}

#[test]
fn a_target_that_loses_acknowledged_records_gets_whole_batches_again_and_lost_single_records_are_reported() {
    let mut scene = Scene::start("unclean-target");
    scene.stop_load();
    let routes: Vec<Route> = scene.routes_to_cluster().cloned().collect();
    let topics: Vec<&str> = routes.iter().map(|route| route.topic).collect();
    let hashes = |cluster: fn(&Route) -> &str| {
        Vec::from_iter(routes.iter().map(|route| contents::hashes(cluster(route), route.topic)))
    };
    let kept = hashes(|route| &route.source);
    lose_latest_records(&mut scene, &topics);
    let acknowledged = hashes(|route| &route.source);
    scene.start_load();
    scene.wait_for_progress();
    scene.stop_load();

    for (index, route) in routes.iter().enumerate() {
        let mut expected = contents::hashes(&route.source, route.topic);
        let verified = scene.fleet.cli(&["verify", "--route", route.topic]);
        wait::until_true("an event reports the loss of each partition", TIMEOUT, || {
            let events = scene.fleet.ok(&["event", "list", "--route", route.topic]).stdout;
            events.matches("the target has lost").count() >= PARTITIONS as usize
        });
        match route.engine {
            Engine::Batches => {
                verified.expect(0, &[]);
            }
            // This engine never reads the target.
            Engine::Records => {
                verified.expect(1, &["the clusters differ in 3 places"]);
                for (partition, records) in &mut expected {
                    records.drain(kept[index][partition].len()..acknowledged[index][partition].len());
                }
            }
        }
        assert_equal_hashes(&expected, &contents::hashes(&route.target, route.topic));
    }
    let problems = scene.fleet.json(&["status"])["problems"].to_string();
    assert!(problems.contains("that it had acknowledged") && !problems.contains("another producer"), "{problems}");
    scene.move_groups();
}
