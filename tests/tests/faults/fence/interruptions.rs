//! Switches with a fence that do not go as planned. Both clusters never stay closed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest};
use kafka_protocol::protocol::StrBytes;
use replisome_tests::fence::{Scene, producer};
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::fleet::wire::Operator;
use replisome_tests::groups::each;
use replisome_tests::process::Replisome;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::sites::Side::{East, West};
use replisome_tests::{contents, wait};
use scenario::scenario;

use super::CLUSTERS;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Stage {
    Draining,
    Paused,
    /// The source has the ACLs, and the leader does not know that yet.
    Closing,
    CutOver,
    /// The table has the switch, and the target still has the ACLs.
    Opening,
}

/// Sends the requests of the CLI until the route is paused. Later stages are too short for a signal.
fn pause(scene: &Scene) -> Operator {
    let mut client = Operator::new(scene.fleet.addresses());
    client.start_switch(&scene.name).expect("a started switch");
    wait::until_true("the switch is paused", TIMEOUT, || {
        client.advance_switch(&scene.name).expect("a step").state == "paused"
    });
    client
}

fn close_source(scene: &Scene) -> Operator {
    let mut client = pause(scene);
    wait::until_true("both clusters are closed", TIMEOUT, || {
        assert_eq!(client.advance_switch(&scene.name).expect("a step").state, "paused");
        !scene.denials(West).is_empty()
    });
    client
}

/// While the flag is set, east acknowledges the removal of ACLs and keeps them, like a broker that is behind.
fn ignore_removals(scene: &Scene) -> Arc<AtomicBool> {
    let is_ignoring = Arc::new(AtomicBool::new(true));
    let flag = is_ignoring.clone();
    scene.proxy(East).on_request(move |request: &mut DeleteAclsRequest| {
        for filter in request.filters.iter_mut().filter(|_| flag.load(Ordering::Relaxed)) {
            filter.principal_filter = Some(StrBytes::from_static_str("User:nobody"));
        }
    });
    is_ignoring
}

fn start_cli(scene: &Scene) -> Replisome {
    Replisome::start(["route", "switch", &scene.name, "--controllers", &scene.fleet.addresses().join(",")])
}

/// Kills the leader and the client of a switch.
fn kill_at(stage: Stage, scene: &mut Scene) {
    match stage {
        Stage::Draining => {
            _ = Operator::new(scene.fleet.addresses()).start_switch(&scene.name).expect("a started switch")
        }
        Stage::Paused => _ = pause(scene),
        Stage::CutOver => _ = close_source(scene),
        Stage::Closing => {
            let (responded, response) = mpsc::channel();
            let is_killed = Arc::new(AtomicBool::new(false));
            let flag = is_killed.clone();
            scene.proxy(West).on_response::<CreateAclsRequest>(move |_, _| {
                _ = responded.send(());
                wait::until_or_none(TIMEOUT, || flag.load(Ordering::Relaxed).then_some(()));
            });
            let _cli = start_cli(scene);
            response.recv_timeout(TIMEOUT).expect("the source is closed");
            scene.fleet.kill_controllers();
            return is_killed.store(true, Ordering::Relaxed);
        }
        Stage::Opening => {
            let is_ignoring = ignore_removals(scene);
            let mut cli = start_cli(scene);
            cli.wait_for_output("broker 1 has not applied the change of its ACLs", TIMEOUT);
            assert!(cli.try_wait().is_none(), "{}", cli.tail());
            scene.fleet.kill_controllers();
            return is_ignoring.store(false, Ordering::Relaxed);
        }
    }
    scene.fleet.kill_controllers();
}

#[test]
fn the_next_leader_opens_one_cluster_at_each_step_of_a_switch() {
    each(&[Stage::Draining, Stage::Paused, Stage::Closing, Stage::CutOver, Stage::Opening], |stage| {
        let mut scene = Scene::fenced(&CLUSTERS, &format!("killed-{stage:?}").to_lowercase());
        scene.assert_open(&[West]);
        kill_at(*stage, &mut scene);
        let is_source_closed = matches!(stage, Stage::Closing | Stage::CutOver | Stage::Opening);
        scene.wait_until_open(if is_source_closed { &[] } else { &[West] });

        scene.fleet.start_controllers();
        scene.wait_until_open(&[if *stage == Stage::Opening { East } else { West }]);
        scene.ok("route switch ROUTE");
        scene.assert_open(&[East]);
        for side in [West, East] {
            scene.wait_for_acknowledged(side, &[&scene.topic]);
        }
    });
}

#[test]
fn the_source_opens_again_after_a_late_record_a_lost_client_and_a_cancel() {
    let scene = &Scene::fenced(&CLUSTERS, "again");
    // The record arrives after the leader has read the end offsets, just before the ACLs.
    let (closing, is_closing) = mpsc::channel();
    let (written, is_written) = mpsc::channel::<()>();
    scene.proxy(West).on_request(move |_: &mut CreateAclsRequest| {
        _ = closing.send(());
        _ = is_written.recv_timeout(TIMEOUT);
    });
    let mut client = pause(scene);
    replisome_tests::threads::scope(|scope| {
        scope.spawn(move || {
            is_closing.recv_timeout(TIMEOUT).unwrap();
            scene.assert_open(&[West]);
            drop(written);
        });
        wait::until_true("the switch drains again", TIMEOUT, || {
            let state = client.advance_switch(&scene.name).expect("a step").state;
            assert_ne!(state, "done");
            state == "draining"
        });
    });
    scene.assert_open(&[West]);

    let mut client = close_source(scene);
    scene.wait_until_open(&[West]);
    // The switch cannot drain after its cutover, so it refuses.
    scene.assert_open(&[West]);
    wait::until_true("the switch is refused", TIMEOUT, || {
        format!("{:?}", client.advance_switch(&scene.name).expect("a step").obstacle).contains("records have arrived")
    });
    scene.assert_open(&[West]);
    scene.ok("route switch ROUTE --cancel");

    close_source(scene);
    scene.ok("route switch ROUTE --cancel");
    scene.assert_open(&[West]);
    scene.wait_for_acknowledged(East, &[&scene.topic]);
}

#[scenario]
fn a_switch_waits_for_a_transaction_that_can_commit_behind_the_fence() {
    let scene = &Scene::fenced(&CLUSTERS, "open");
    let mut client = pause(scene);
    let open = Producer::transactional(scene.cluster(West).bootstrap(), "fence-open");
    open.begin();
    open.send_all(&scene.topic, [&NewRecord::new(0, "key", "late")]);
    wait::until_true("the switch drains again", TIMEOUT, || {
        let state = client.advance_switch(&scene.name).expect("a step").state;
        assert_ne!(state, "done");
        state == "draining"
    });
    open.commit();
    scene.ok("route switch ROUTE");
    assert_eq!(contents::read(scene.cluster(East).bootstrap(), &scene.topic).len(), 1);
}

#[test]
fn a_failover_does_not_succeed_while_the_target_denies_writes() {
    let scene = &Scene::fenced(&CLUSTERS, "denied");
    let is_denied = ignore_removals(scene);
    let flag = is_denied.clone();
    scene.proxy(East).on_response::<DeleteAclsRequest>(move |response, _| {
        for result in response.filter_results.iter_mut().filter(|_| flag.load(Ordering::Relaxed)) {
            result.error_code = kafka_protocol::ResponseError::ClusterAuthorizationFailed.code();
        }
    });
    scene.proxy(West).set_down(true);
    for _ in 0..2 {
        let texts = ["the route is switched, but move no producer yet", "grant Alter", "docs/failover.md"];
        let failed = scene.expect("route switch ROUTE --now", 4, &texts);
        assert!(!failed.contains("use cluster east now"), "{failed}");
    }
    assert!(scene.wait_for_problem("fence-not-lifted").contains("denied-orders"));
    assert!(!scene.write_with(&producer(scene.cluster(East), "shop", &[]), &scene.topic));

    is_denied.store(false, Ordering::Relaxed);
    scene.ok("route switch ROUTE --now");
    scene.assert_open(&[West, East]);
}
