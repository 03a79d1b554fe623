//! Copying with Kerberos over many lifetimes of its tickets.

use std::time::{Duration, Instant};

use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::flow::Flow;
use replisome_tests::kdc::{BROKER, Kdc};
use replisome_tests::load::usual_pace;
use replisome_tests::wait;

const TICKET_LIFETIME: Duration = Duration::from_secs(40);
const DURATION: Duration = Duration::from_secs(180);

#[test]
fn each_record_arrives_once_through_expired_tickets_new_keys_and_a_restart_of_the_kdc() {
    let kdc = Kdc::start("LONG.TEST", TICKET_LIFETIME);
    // Each broker permits only its own user, and makes each connection authenticate again and again.
    let properties = [("connections.max.reauth.ms", "10000"), ("broker.session.timeout.ms", "9000")];
    let (source, source_address) = kdc.start_broker("SASL_PLAINTEXT", "reader", &properties);
    let (target, target_address) = kdc.start_broker("SASL_PLAINTEXT", "writer", &properties);
    let mut fleet = Fleet::prepare(1, 1).with_kerberos(&kdc.config());
    fleet.start_all();
    for (cluster, address, user) in [("west", &source_address, "reader"), ("east", &target_address, "writer")] {
        kdc.add_principal(user);
        let login = format!("--property=sasl.jaas.config={}", kdc.login(user));
        let protocol = "--property=security.protocol=SASL_PLAINTEXT";
        fleet.ok(&["cluster", "add", cluster, "--bootstrap", address, protocol, &login]);
    }
    let flow = Flow::start(&source, &target, &["orders"], 4, usual_pace());
    fleet.ok(&["route", "add", "r", "--source", "west", "--target", "east", "--include", "orders"]);
    flow.wait_for_first();
    let started = Instant::now();
    let report = |event: &str| eprintln!("{:>3} s: {event}", started.elapsed().as_secs());

    kdc.rotate_key("reader");
    wait::pass(TICKET_LIFETIME + Duration::from_secs(10));
    flow.wait_for_more(&flow.counts());
    report("the first tickets have expired, and the reader has a new keytab");

    kdc.rotate_key(BROKER);
    target.restart();
    flow.wait_for_more(&flow.counts());
    report("the brokers have a new key, and the target has restarted");

    kdc.kill();
    wait::pass(TICKET_LIFETIME);
    let status = wait::until("the status names the KDC", TIMEOUT, || {
        Some(fleet.cli(&["status"]).stdout).filter(|status| status.contains("check that the KDC runs"))
    });
    let counts = flow.counts();
    kdc.start_again();
    report(&format!("the KDC has restarted; the status was:\n{status}"));
    flow.wait_for_more(&counts);
    report("copying continues");

    wait::pass(DURATION.saturating_sub(started.elapsed()));
    let (records, duplicates) = flow.judge(|| fleet.wait_until_caught_up(source.bootstrap(), &["orders"]));
    let tickets = ["reader", "writer"].map(|user| kdc.service_tickets(user));
    report(&format!("{records} records, {duplicates} duplicates; service tickets of both users: {tickets:?}"));
    assert_eq!(duplicates, 0);
    assert_eq!(fleet.json(&["verify", "--route", "r"])["equal"], records);
    assert!(tickets.iter().all(|count| (6..40).contains(count)), "tickets are renewed, and connections share them");
}

#[test]
fn tickets_are_used_after_their_renewal_has_failed() {
    let kdc = Kdc::start("RESERVE.TEST", TICKET_LIFETIME);
    kdc.add_principal("reader");
    let (_broker, address) = kdc.start_broker("SASL_PLAINTEXT", "reader", &[]);
    let mut fleet = Fleet::prepare(1, 0).with_kerberos(&kdc.config());
    fleet.start_all();
    let login = format!("--property=sasl.jaas.config={}", kdc.login("reader"));
    let protocol = "--property=security.protocol=SASL_PLAINTEXT";
    fleet.ok(&["cluster", "add", "west", "--bootstrap", &address, protocol, &login]);
    wait::until_true("the controller has a ticket", TIMEOUT, || kdc.service_tickets("reader") == 1);
    kdc.kill();
    wait::until_true("a connection follows the failed renewal", TICKET_LIFETIME, || {
        let has_failed = fleet.tail().contains("renewing Kerberos tickets failed");
        // It connects anew, and has a note if that fails.
        let output = fleet.cli(&["cluster", "update", "west", protocol]);
        assert!(output.code == 0 && !output.to_string().contains("KDC"), "{output}");
        has_failed
    });
}
