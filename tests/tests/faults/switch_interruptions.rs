//! The client and then the leader die in each state of a switch. It can be finished or cancelled, and nothing is skipped.

use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::wire::Operator;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::each;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, fill, usual_pace};
use replisome_tests::process::Replisome;
use replisome_tests::{contents, wait};
use scenario::scenario;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Stage {
    Draining,
    Paused,
    CutOver,
}

/// A route and its topic, which have the same name.
struct Case {
    name: String,
    stage: Stage,
    finishes: bool,
}

fn problems(fleet: &Fleet) -> String {
    fleet.json(&["status"])["problems"].to_string()
}

impl Case {
    fn interrupt(&self, fleet: &Fleet) {
        let name = self.name.as_str();
        if self.stage == Stage::Draining {
            let mut cli = Replisome::start(["route", "switch", name, "--controllers", &fleet.addresses().join(",")]);
            wait::until_true("the switch has started", TIMEOUT, || {
                fleet.ok(&["event", "list", "--route", name]).stdout.contains("to cluster east started")
            });
            cli.kill();
            return;
        }
        // The later stages are too short for a signal. This client sends the CLI's requests, and stops between two of them.
        let mut client = Operator::new(fleet.addresses());
        client.start_switch(name).expect("a started switch");
        let mut advance = || client.advance_switch(name).expect("a step");
        wait::until_true("the switch is paused", TIMEOUT, || advance().state == "paused");
        if self.stage == Stage::CutOver {
            wait::until_true("the start offsets are stored", TIMEOUT, || advance().obstacle.is_none());
        }
    }

    fn end(&self, fleet: &Fleet) {
        let ((west, east), name) = (shared(), self.name.as_str());
        if self.finishes {
            // Its producers take the switch for done.
            fill(east.bootstrap(), name, 1, 20, 0);
            assert_eq!(fleet.json(&["route", "switch", name])["missing_records"], 0);
            fleet.cli(&["route", "switch", name, "--cancel"]).expect(4, &["is done and cannot be cancelled"]);
            fleet.ok(&["route", "wait", &format!("{name}-back")]);
        } else {
            fill(west.bootstrap(), name, 1, 20, 0);
            assert!(fleet.ok(&["route", "switch", name, "--cancel"]).stdout.contains("cancelled"));
            fleet.ok(&["route", "wait", name]);
        }
        let records = contents::read(west.bootstrap(), name);
        assert_eq!(records.len(), 120, "{name}");
        assert_equal(&records, &contents::read(east.bootstrap(), name));
        eprintln!("{name}: both clusters have the same {} records", records.len());
    }
}

#[scenario]
fn an_interrupted_switch_is_finished_or_cancelled_under_the_next_leader() {
    let (west, east) = shared();
    let mut fleet = Fleet::start(1, 1);
    let mut cases = Vec::new();
    for stage in [Stage::Draining, Stage::Paused, Stage::CutOver] {
        for (finishes, ending) in [(true, "finished"), (false, "cancelled")] {
            let name = format!("interrupted-{stage:?}-{ending}").to_lowercase();
            Admin::new(west.bootstrap()).create_topic(&name, 1, &[]);
            fill(west.bootstrap(), &name, 1, 100, 0);
            fleet.add_route(&name, west, east, &["--include", &name]);
            cases.push(Case { name, stage, finishes });
        }
    }
    fleet.wait_until_copying(cases.len());
    each(&cases, |case| case.interrupt(&fleet));
    let are_all_listed = |fleet: &Fleet| {
        let problems = problems(fleet);
        cases.iter().all(|Case { name, stage, .. }| {
            let state = if *stage == Stage::Draining { "draining" } else { "paused" };
            problems.contains(&format!("route {name}: its switch was interrupted in the state {state}"))
                && problems.contains(&format!("`replisome route switch {name} --cancel`"))
        })
    };
    wait::until_true("each switch is a problem", TIMEOUT, || are_all_listed(&fleet));
    fleet.kill_controllers();
    fleet.start_controllers();
    wait::until_true("the next leader knows them too", TIMEOUT, || are_all_listed(&fleet));
    each(&cases, |case| case.end(&fleet));
    assert!(!problems(&fleet).contains("interrupted in"));
}

/// Starts a switch, which waits for as long as its source gets records.
fn waiting_switch(fleet: &Fleet, route: &str, flags: &[&str]) -> Replisome {
    let addresses = fleet.addresses().join(",");
    let mut cli =
        Replisome::start([&["route", "switch", route, "--wait", "5m", "--controllers", &addresses], flags].concat());
    cli.wait_for_output("waiting: ", TIMEOUT);
    cli
}

#[test]
fn a_command_says_when_it_loses_its_switch() {
    let (west, east) = shared();
    let name = "contested";
    Admin::new(west.bootstrap()).create_topic(name, 1, &[]);
    let fleet = Fleet::start(1, 1);
    fleet.add_route(name, west, east, &["--include", name]);
    fleet.wait_until_copying(1);
    let load = Load::start(west.bootstrap(), &[(name, 0)], usual_pace());

    let mut interrupted = waiting_switch(&fleet, name, &["--topic", name]);
    interrupted.signal(Signal::Interrupt);
    interrupted.wait_for_code(5, TIMEOUT);
    let cancel = "route switch contested --topic contested --cancel";
    assert!(interrupted.stderr().contains(&format!("replisome {cancel}")), "{}", interrupted.tail());
    assert!(fleet.ok(&Vec::from_iter(cancel.split(' '))).stdout.contains("cancelled"));

    let mut first = waiting_switch(&fleet, name, &["--back", "contested-first"]);
    let mut second = waiting_switch(&fleet, name, &["--back", "contested-second"]);
    load.stop();
    first.wait_for_code(4, TIMEOUT);
    assert!(first.stderr().contains("contested-second"), "{}", first.tail());
    second.wait_for_code(0, TIMEOUT);
    fleet.ok(&["route", "describe", "contested-second"]);
}

#[scenario]
fn the_routes_of_a_site_switch_only_together_and_a_detached_switch_outlasts_its_leader() {
    let (west, east) = shared();
    let mut fleet = Fleet::start(1, 1);
    let routes = ["together-a", "together-b"];
    for name in routes {
        Admin::new(west.bootstrap()).create_topic(name, 1, &[]);
        fleet.add_route(name, west, east, &["--include", name]);
    }
    fleet.wait_until_copying(2);
    fleet.ok(&["route", "pause", "together-b"]);
    fleet.wait_for_table("it has no worker", TIMEOUT, |table| table.counts().values().sum::<usize>() == 1);
    fill(west.bootstrap(), "together-b", 1, 10, 0);
    let site = ["route", "switch", "--from", "west", "--to", "east"];
    fleet
        .cli(&site)
        .expect(4, &["2 of 2 routes did not switch", "together-b is paused", "another route cannot switch"]);
    fleet.cli(&["route", "switch", "--from", "east", "--to", "west"]).expect(3, &["no route to switch"]);
    let typo = fleet.cli(&["route", "failover", "--from", "west", "--to", "esat"]);
    typo.expect(3, &["no route uses a cluster esat; the routes use east, west"]);

    fleet.ok(&[&site[..], &["--detach"]].concat());
    fleet.kill_controllers();
    fleet.start_controllers();
    wait::until_true("the obstacle is a problem", TIMEOUT, || {
        problems(&fleet).contains("together-b: its switch cannot continue")
    });
    fleet.ok(&["route", "resume", "together-b"]);
    wait::until_true("the leader has switched both", TIMEOUT, || {
        routes.iter().all(|name| fleet.json(&["route", "describe", name])["switched"] == true)
    });
    assert_eq!(contents::read(east.bootstrap(), "together-b").len(), 10);

    let back = fleet.json(&["route", "switch", "--from", "east", "--to", "west"]);
    assert_eq!([&back[0]["back"], &back[1]["back"]], routes);
    assert_eq!([&back[0]["result"], &back[1]["result"]], ["switched"; 2]);
}
