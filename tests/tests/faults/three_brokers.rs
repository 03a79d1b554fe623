//! Faults in a cluster of three brokers. A fleet copies from it and to it, with each engine, so that each fault hits a
//! source and a target. Each test ends with every record once, and with exact group offsets.

mod unclean_elections;

use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::replicated_cluster::BROKERS;
use replisome_tests::three_brokers::Scene;
use replisome_tests::wait;

#[test]
fn a_leader_killed_with_requests_in_flight_loses_and_repeats_nothing() {
    let scene = Scene::start("in-flight");
    let [leader, followers @ ..] = BROKERS.map(|id| scene.cluster.broker(id));
    let admin = Admin::new(leader.bootstrap());
    let led: Vec<(&str, i32)> = scene
        .routes_to_cluster()
        .map(|route| {
            let partition =
                wait::until("the broker leads", TIMEOUT, || admin.leaders(route.topic).iter().position(|id| *id == 1));
            (route.topic, partition as i32)
        })
        .collect();
    // The leader cannot answer a write that its followers do not fetch.
    followers.iter().for_each(|follower| follower.signal(Signal::Stop));
    wait::until_true("the leader has a batch that no follower has", TIMEOUT, || {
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
fn a_worker_killed_during_an_election_loses_nothing_and_repeats_no_batch() {
    let mut scene = Scene::start("election");
    // The other brokers lead only after the session of the killed one has expired. The worker's successor starts before.
    scene.cluster.broker(scene.cluster.coordinator()).kill();
    scene.kill_worker();
    scene.wait_for_progress();
    scene.judge();
}
