//! Members whose configurations and certificates are all alike and never change, as in a StatefulSet.

use replisome_tests::fleet::{Certificates, Fleet, Node, TIMEOUT, run_cli};
use replisome_tests::process::Replisome;
use replisome_tests::wait;

const TLS: &str = "REPLISOME_TLS";

#[track_caller]
fn wait_for_readiness(node: &Node, status: u16, text: &str) {
    let answer = || node.probe().get("/readyz").filter(|(found, said)| *found == status && said.contains(text));
    wait::until(&format!("{} answers {status} {text:?}", node.name()), TIMEOUT, answer);
}

#[test]
fn controllers_start_one_after_the_other_and_wiped_ones_create_no_second_fleet() {
    let mut fleet = Fleet::prepare(3, 0);
    for (ordinal, node) in fleet.controllers.iter_mut().enumerate() {
        node.set_environment("REPLISOME_NODE_ID", &format!("replisome-controller-{ordinal}"));
        node.start();
        wait_for_readiness(node, 200, "ready");
    }
    fleet.wait_until_alike();
    let id = fleet.json(&["status"])["fleet"].clone();

    // The founder and a majority lose their data.
    for node in &mut fleet.controllers[..2] {
        node.kill();
        node.wipe();
        node.start();
    }
    fleet.controllers[..2].iter().for_each(|node| wait_for_readiness(node, 503, "Put the old directory back"));
    assert_eq!(fleet.leader_now(), None);
    assert_eq!(fleet.cli_at(fleet.controllers[2].address(), &["status", "-o", "json"]).json()["fleet"], id);

    // Now all are empty, but the founder has heard of the fleet.
    let last = &mut fleet.controllers[2];
    last.kill();
    last.wipe();
    last.start();
    wait_for_readiness(last, 200, "ready");
    wait_for_readiness(&fleet.controllers[0], 503, "it has heard of an existing fleet");
    assert_eq!(fleet.leader_now(), None);
}

#[test]
fn workers_share_a_certificate_within_its_prefix_and_have_a_default_id() {
    let certificates = Certificates::create(&["controller/1", "worker/eu-*", "worker/*", "worker/w1", "operator/anna"]);
    let mut fleet = certificates.secure_all(Fleet::prepare(1, 0));
    fleet.start_all();
    let address = fleet.addresses().join(",");
    let folder = |member: &str| certificates.of(member).display().to_string();
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("the host name");
    let workers = [
        ("worker/eu-all", "eu-0", "eu-0"),
        ("worker/eu-all", "eu-1", "eu-1"),
        ("worker/w1", "", "w1"),
        ("worker/all", "", host.trim()),
    ];
    let _running = workers.map(|(member, id, _)| {
        let environment = [("REPLISOME_CONTROLLERS", address.as_str()), (TLS, &folder(member)), ("REPLISOME_ID", id)];
        Replisome::start_with(["worker", "run"], &environment)
    });
    workers.iter().for_each(|(.., id)| fleet.wait_for_worker(id, "live"));

    let other =
        [("REPLISOME_CONTROLLERS", address.as_str()), (TLS, &folder("worker/eu-all")), ("REPLISOME_ID", "us-0")];
    run_cli(&["worker", "run"], &other).expect(2, &["belongs to worker/eu-*, but this is worker/us-0"]);
}
