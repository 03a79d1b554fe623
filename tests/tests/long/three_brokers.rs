//! Faults that restart or replace several of three brokers. Each test ends with every record once, and with exact group offsets.

use replisome_tests::fleet::TIMEOUT;
use replisome_tests::replicated_cluster::BROKERS;
use replisome_tests::three_brokers::Scene;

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
fn too_few_in_sync_replicas_hold_the_partitions_until_a_broker_returns() {
    let scene = Scene::start("too-few");
    [2, 3].into_iter().for_each(|id| scene.cluster.broker(id).stop());
    scene.cluster.wait_until_in_sync(&[1]);
    scene.fleet.wait_for_table("the routes to the cluster report trouble with their target", TIMEOUT, |table| {
        let rows = table.rows.values().filter(|row| scene.routes_to_cluster().any(|route| route.topic == row.route));
        rows.into_iter().all(|row| row.reason["data"]["unreachable"]["side"] == "target")
    });
    scene.cluster.broker(2).start_again();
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
    scene.fleet.worker("w1").stop(TIMEOUT);
    scene.judge();
}
