//! A fleet with certificates: who is served, and what the others are told.

use std::fs;

use replisome_tests::fleet::{Certificates, Fleet, Node, TIMEOUT, run_cli};
use replisome_tests::scratch::Scratch;

const TLS: &str = "REPLISOME_TLS";
const MEMBERS: [&str; 4] = ["controller/1", "worker/w1", "operator/anna", "viewer/grafana"];

#[test]
fn a_fleet_with_certificates_serves_only_its_members_and_tells_others_why() {
    let certificates = Certificates::create(&MEMBERS);
    let of = |member: &str| certificates.of(member).display().to_string();
    let mut fleet = certificates.secure_all(Fleet::prepare(1, 1));
    fleet.start_all();
    fleet.ok(&["rebalance", "freeze"]);

    let address = fleet.controllers[0].address().to_owned();
    let foreign = Certificates::create(&["operator/anna"]);
    let foreign = foreign.of("operator/anna").display().to_string();
    let cases = [
        ("", "this controller requires TLS: name the folder with your certificate"),
        (&foreign, "its certificate was issued by a CA that is not in ca.crt"),
        (
            &of("viewer/grafana"),
            "viewer/grafana is not allowed to do this (UnfreezeRebalance): it needs the role operator",
        ),
        (&of("worker/w1"), "worker/w1 is not allowed to do this"),
    ];
    for (dir, why) in cases {
        let refused = run_cli(&["rebalance", "unfreeze", "--controllers", &address], &[(TLS, dir)]);
        assert_ne!(refused.code, 0);
        refused.expect(refused.code, &[why]);
    }
    run_cli(&["status", "--controllers", &address, "--tls", &of("viewer/grafana")], &[]).expect(0, &[]);

    let token = fleet.ok(&["token", "create", "ci", "--role", "viewer", "--ttl", "1h"]).stdout;
    let authority = Scratch::new("authority");
    fs::copy(certificates.of("viewer/grafana").join("ca.crt"), authority.path().join("ca.crt")).expect("copy ca.crt");
    let authority = authority.path().display().to_string();
    let with_token = |args: &[&str]| {
        let environment = [(TLS, authority.as_str()), ("REPLISOME_TOKEN", token.as_str())];
        run_cli(&[args, &["--controllers", &address]].concat(), &environment)
    };
    with_token(&["status"]).expect(0, &[]);
    with_token(&["rebalance", "unfreeze"]).expect(1, &["viewer/ci is not allowed to do this"]);
    fleet.ok(&["token", "revoke", "ci"]);
    with_token(&["status"]).expect(1, &["the token is not valid: it was revoked"]);
    let plain = run_cli(&["status", "--controllers", &address], &[("REPLISOME_TOKEN", token.as_str())]);
    plain.expect(2, &["REPLISOME_TOKEN needs TLS"]);

    let audited = fleet.json(&["event", "list", "--kind", "audit", "--since", "1h"]);
    let audited = audited.as_array().expect("a list");
    let texts: Vec<&str> = audited.iter().filter_map(|event| event["text"].as_str()).collect();
    assert_eq!(texts, ["rebalance freeze", "token create ci", "token revoke ci"]);
    assert!(audited.iter().all(|event| event["actor"] == "operator/anna"), "{audited:#?}");
    assert!(audited.iter().all(|event| event["address"].as_str().is_some_and(|at| at.starts_with("127.0.0.1:"))));
    assert_eq!(audited[1]["new"]["role"], "viewer");

    fleet.assert_absent(&[token.trim()]);
    run_cli(&["tls", "issue", "fleet", "worker/w1", "--ttl", "9999999d"], &[]).expect(2, &["give at most 36500d"]);

    let mut thief = Node::worker("w2", &[address], "");
    thief.set_environment(TLS, &of("worker/w1"));
    thief.start();
    thief.process().wait_for_code(2, TIMEOUT);
    assert!(thief.tail().contains("belongs to worker/w1, but this is worker/w2"), "{}", thief.tail());
}
