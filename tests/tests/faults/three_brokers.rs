//! Faults in a cluster of three brokers. A fleet copies from it and to it, with each engine, so that each fault hits a
//! source and a target. Each test ends with every record once, and with exact group offsets.

mod scene;
mod unclean_elections;

use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::fleet::PATIENCE;
use replisome_tests::replicated_cluster::BROKERS;
use replisome_tests::wait;

use scene::Scene;

#[test]
fn a_rolling_restart_loses_and_repeats_nothing() {
    let scene = Scene::start("rolling");
    for id in BROKERS {
        scene.cluster.broker(id).stop();
        scene.wait_for_progress();
        scene.cluster.broker(id).start_again();
        scene.cluster.wait_until_in_sync(&BROKERS);
    }
    scene.judge();
}

#[test]
fn a_leader_killed_with_requests_in_flight_loses_and_repeats_nothing() {
    let scene = Scene::start("in-flight");
    let [leader, followers @ ..] = BROKERS.map(|id| scene.cluster.broker(id));
    let admin = Admin::new(leader.bootstrap());
    let led: Vec<(&str, i32)> = scene
        .routes_to_cluster()
        .map(|route| {
            let partition =
                wait::until("the broker leads", PATIENCE, || admin.leaders(route.topic).iter().position(|id| *id == 1));
            (route.topic, partition as i32)
        })
        .collect();
    // The leader cannot answer a write that its followers do not fetch.
    followers.iter().for_each(|follower| follower.signal(Signal::Stop));
    wait::until_true("the leader has a batch that no follower has", PATIENCE, || {
        led.iter().any(|(topic, partition)| {
            followers
                .iter()
                .all(|follower| leader.stored_bytes(topic, *partition) > follower.stored_bytes(topic, *partition))
        })
    });
    leader.kill();
    followers.iter().for_each(|follower| follower.signal(Signal::Continue));
    leader.start_again();
    scene.cluster.wait_until_in_sync(&BROKERS);
    scene.judge();
}

#[test]
fn too_few_in_sync_replicas_hold_the_partitions_until_a_broker_returns() {
    let scene = Scene::start("too-few");
    [2, 3].into_iter().for_each(|id| scene.cluster.broker(id).stop());
    scene.cluster.wait_until_in_sync(&[1]);
    scene.fleet.wait_for_table("the routes to the cluster report trouble with their target", PATIENCE, |table| {
        let rows = table.rows.values().filter(|row| scene.routes_to_cluster().any(|route| route.topic == row.route));
        rows.into_iter().all(|row| row.reason["data"]["unreachable"]["side"] == "target")
    });
    scene.cluster.broker(2).start_again();
    scene.wait_for_progress();
    scene.judge();
}

#[test]
fn a_worker_killed_during_an_election_loses_nothing_and_repeats_no_batch() {
    let mut scene = Scene::start("election");
    // The other brokers lead only after the session of the killed one has expired. The worker's successor starts before.
    scene.cluster.broker(scene.cluster.coordinator()).kill();
    scene.kill_worker();
    scene.wait_for_progress();
    scene.judge();
}

#[test]
fn offsets_are_stored_and_groups_are_kept_when_the_coordinator_moves() {
    let mut scene = Scene::start("coordinator");
    for is_killed in [false, true] {
        let old = scene.cluster.coordinator();
        match is_killed {
            true => scene.cluster.broker(old).kill(),
            false => scene.cluster.broker(old).stop(),
        }
        scene.cluster.wait_until_in_sync(&Vec::from_iter(BROKERS.into_iter().filter(|id| *id != old)));
        scene.wait_for_progress();
        scene.move_groups();
        scene.cluster.broker(old).start_again();
        scene.cluster.wait_until_in_sync(&BROKERS);
    }
    scene.judge();
}

#[test]
fn copying_follows_partitions_to_a_new_broker_when_the_old_one_is_removed() {
    let mut scene = Scene::start("replaced");
    // The first address of `bootstrap.servers` is gone for good, and so is the coordinator.
    scene.cluster.replace_broker(1, 4);
    scene.wait_for_progress();
    let coordinator = scene.cluster.coordinator();
    scene.cluster.replace_broker(coordinator, 5);
    scene.wait_for_progress();
    // Its successor connects with the old addresses.
    scene.fleet.worker("w1").stop(PATIENCE);
    scene.judge();
}
