//! Changes of the controllers while the fleet copies: they are added, removed, killed meanwhile, lost, and restored
//! from a backup. Acknowledged changes survive, no partition moves, and every record arrives.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use replisome_tests::fleet::wire::Operator;
use replisome_tests::fleet::{Fleet, Output, TIMEOUT, Table, run_cli};
use replisome_tests::flow::Flow;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::usual_pace;
use replisome_tests::random::Random;
use replisome_tests::scratch::Scratch;
use replisome_tests::wait;

/// Partitions of the copied topic. Each of the two workers has half of them.
const PARTITIONS: i32 = 8;
const ROWS: usize = 8;
const EVEN_COUNTS: [(&str, usize); 2] = [("w1", ROWS / 2), ("w2", ROWS / 2)];

/// A fleet that copies a topic under steady load.
struct Scene {
    fleet: Fleet,
    flow: Flow,
    route: &'static str,
    before: Table,
}

impl Scene {
    fn new(route: &'static str, controllers: usize) -> Self {
        let (source, target) = shared();
        let flow = Flow::start(source, target, &[route], PARTITIONS, usual_pace());
        let fleet = Fleet::start(controllers, 2);
        fleet.add_route(route, source, target, &["--include", route]);
        let before = fleet.wait_for_counts(&EVEN_COUNTS);
        flow.wait_for_first();
        Self { fleet, flow, route, before }
    }

    /// Starts a prepared controller, and waits until it is ready to be added.
    #[track_caller]
    fn start_newcomer(&mut self, id: usize) {
        let newcomer = &mut self.fleet.controllers[id - 1];
        newcomer.start();
        let wanted = format!("replisome controller add {id} --address {}", newcomer.address());
        self.wait_for_word(id, &wanted);
    }

    /// Waits until the `/readyz` answer of a controller contains this text.
    #[track_caller]
    fn wait_for_word(&self, id: usize, word: &str) {
        let node = &self.fleet.controllers[id - 1];
        let said = || node.probe().get("/readyz").filter(|(_, text)| text.contains(word));
        wait::until(&format!("controller {id} says {word:?}"), TIMEOUT, said);
    }

    /// Starts a command that adds or removes a controller, so that the test can inject a fault while it runs.
    fn begin(&self, command: &[&str]) -> JoinHandle<Output> {
        let addresses = self.fleet.addresses().join(",");
        let command = [&["controller"], command, &["--controllers", &addresses, "--timeout", "20s"]].concat();
        let command: Vec<String> = command.into_iter().map(str::to_owned).collect();
        std::thread::spawn(move || run_cli(&command.iter().map(String::as_str).collect::<Vec<_>>(), &[]))
    }

    /// Repeats the command until it succeeds, as an operator would.
    #[track_caller]
    fn fulfil(&self, command: &[&str]) {
        let mut last = None;
        let done = wait::until_or_none(TIMEOUT, || {
            let output = self.fleet.cli(&[&["controller"], command].concat());
            let is_done = output.code == 0 || (command[0] == "remove" && output.code == 3);
            last = Some(output);
            is_done.then_some(())
        });
        assert!(done.is_some(), "{}\n{}", last.expect("the command ran"), self.fleet.tail());
    }

    /// The ids of the voters, according to the leader.
    #[track_caller]
    fn voters(&self) -> BTreeSet<u64> {
        let leader = self.fleet.controllers[self.fleet.leader()].address();
        let rows = self.fleet.cli_at(leader, &["controller", "list", "-o", "json"]).json();
        let rows = rows.as_array().into_iter().flatten();
        rows.filter(|row| row["votes"] == true).filter_map(|row| row["id"].as_u64()).collect()
    }

    /// Asserts that all records have arrived in order.
    #[track_caller]
    fn judge(self) {
        let Self { fleet, flow, route, .. } = self;
        let source = flow.source().to_owned();
        let (records, twice) = flow.judge(|| fleet.wait_until_caught_up(&source, &[route]));
        eprintln!("{route}: {records} records, none lost, first arrivals in order; {twice} came twice");
    }
}

/// Stops the writer when dropped, even if the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn topics(fleet: &Fleet) -> BTreeSet<String> {
    let rows = fleet.json(&["topic", "list"]);
    rows.as_array().into_iter().flatten().filter_map(|row| row["topic"].as_str().map(str::to_owned)).collect()
}

#[test]
fn a_fleet_grows_from_one_to_five_and_shrinks_to_three_under_kills_and_nothing_moves_or_is_lost() {
    let mut random = Random::for_test();
    let mut scene = Scene::new("controllers-grow", 1);
    for _ in 0..4 {
        scene.fleet.add_controller();
    }
    let (addresses, route, stop) = (scene.fleet.addresses(), scene.route, AtomicBool::new(false));
    let at = |id: usize| addresses[id - 1].clone();
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| Operator::new(addresses.clone()).add_topics_until(route, "written", &stop));
        let stop = Stop(&stop);
        for id in 2..=5 {
            scene.start_newcomer(id);
            let (name, address) = (id.to_string(), at(id));
            let add = ["add", &name, "--address", &address];
            // Two controllers need both votes, so no controller is killed before there are three.
            let under_way = scene.begin(&add);
            wait::pass(Duration::from_millis(random.below(300)));
            match id {
                4 => {
                    scene.fleet.controllers[id - 1].kill();
                    scene.fleet.controllers[id - 1].start();
                }
                5 => {
                    let leader = scene.fleet.leader();
                    scene.fleet.controllers[leader].kill();
                    scene.fleet.controllers[leader].start();
                }
                _ => {}
            }
            let first = under_way.join().expect("the command ends");
            eprintln!("{first}");
            if id < 4 {
                first.expect(0, &["is a learner", "has caught up and now has a vote"]);
            }
            scene.fulfil(&add);
            assert_eq!(scene.voters(), (1..=id as u64).collect());
        }

        // Remove the leader, then a controller that the workers' files name. During the second removal, the leader
        // dies.
        let first = scene.fleet.leader() + 1;
        scene.fulfil(&["remove", &first.to_string()]);
        scene.wait_for_word(first, "was removed from the fleet");
        let second = if first == 1 { 2 } else { 1 };
        let leader = scene.fleet.leader() + 1;
        let under_way = scene.begin(&["remove", &second.to_string()]);
        wait::pass(Duration::from_millis(random.below(300)));
        scene.fleet.controllers[leader - 1].kill();
        eprintln!("{}", under_way.join().expect("the command ends"));
        scene.fleet.controllers[leader - 1].start();
        scene.fulfil(&["remove", &second.to_string()]);
        let left: BTreeSet<u64> = (1..=5).filter(|id| *id != first as u64 && *id != second as u64).collect();
        assert_eq!(scene.voters(), left);
        for id in [first, second] {
            scene.wait_for_word(id, "was removed from the fleet");
            let exit = scene.fleet.controllers[id - 1].stop(TIMEOUT);
            assert_eq!(exit.code, Some(0), "{exit:?}");
        }
        scene.fleet.ok(&["topic", "add", "--route", route, "the-last"]);
        drop(stop);
        writer.join().expect("the writer ends")
    });
    let found = topics(&scene.fleet);
    let lost: Vec<&String> = written.difference(&found).collect();
    eprintln!("{} topics were acknowledged during these changes", written.len());
    assert!(!written.is_empty() && lost.is_empty(), "{} acknowledged topics are missing: {lost:?}", lost.len());
    scene.before.assert_unmoved(&scene.fleet.wait_until_copying(ROWS));
    scene.judge();
}

#[test]
fn a_fleet_accepts_changes_during_a_rolling_restart_and_nothing_moves() {
    let mut scene = Scene::new("controllers-rolling", 3);
    for round in 0..3 {
        let exit = scene.fleet.controllers[round].stop(TIMEOUT);
        assert_eq!(exit.code, Some(0), "{exit:?}");
        let added = scene.fleet.ok(&["topic", "add", "--route", scene.route, &format!("round-{round}")]);
        scene.fleet.controllers[round].start();
        let applied = scene.fleet.wait_until_alike();
        eprintln!(
            "controller {} restarted: `topic add` took {:?} meanwhile; all applied {applied}",
            round + 1,
            added.took
        );
    }
    assert_eq!(topics(&scene.fleet), set(&["round-0", "round-1", "round-2", scene.route]));
    scene.before.assert_unmoved(&scene.fleet.wait_until_copying(ROWS));
    scene.judge();
}

#[test]
fn a_restored_fleet_continues_from_its_backup_and_fences_its_old_controllers() {
    let mut scene = Scene::new("controllers-restored", 3);
    let (scratch, route) = (Scratch::new("backup"), scene.route);
    let file = scratch.path().join("fleet.backup").display().to_string();
    scene.fleet.ok(&["topic", "add", "--route", route, "kept"]);
    scene.fleet.ok(&["controller", "backup", &file]);
    // A newer incarnation of the route is copied now. The backup does not contain it.
    scene.fleet.ok(&["route", "remove", route, "--keep-offsets"]);
    wait::until_true("the route is gone", TIMEOUT, || scene.fleet.json(&["route", "list"]) == serde_json::json!([]));
    let include = ["--source", "west", "--target", "east", "--include", route, "--continue"];
    scene.fleet.ok(&[&["route", "add", route], &include[..]].concat());
    scene.fleet.wait_until_copying(ROWS);
    scene.fleet.wait_until_caught_up(scene.flow.source(), &[route]);
    scene.fleet.ok(&["topic", "add", "--route", route, "decided-since"]);
    let known = scene.fleet.json(&["status"])["fleet"].clone();
    scene.fleet.kill_controllers();

    let restored = &mut scene.fleet.controllers[0];
    let config = restored.config();
    let restore = ["controller", "restore", "--config", &config, &file];
    run_cli(&restore, &[]).expect(4, &["not empty"]);
    restored.wipe();
    run_cli(&restore, &[]).expect(0, &["decides alone now"]);
    restored.start();
    assert_eq!(scene.fleet.leader(), 0);
    assert_eq!((topics(&scene.fleet), &scene.fleet.json(&["status"])["fleet"]), (set(&["kept", route]), &known));
    // The worker that registers first can get all partitions. Half of them move when the other one joins.
    let after = scene.fleet.wait_for_counts(&EVEN_COUNTS);
    for (place, row) in &after.rows {
        assert!(row.owner.epoch > scene.before.rows[place].owner.epoch, "{place:?}: {row:?}");
        assert_ne!(
            row.owner.session, scene.before.rows[place].owner.session,
            "{place:?}: the session must not be one of the lost fleet"
        );
    }

    // An operator starts the other two controllers by mistake. They are a majority of the lost fleet.
    for id in [2, 3] {
        scene.fleet.controllers[id - 1].start();
    }
    for id in [2, 3] {
        scene.wait_for_word(id, "was removed from the fleet");
        let removed = scene.fleet.controllers[id - 1].address();
        let list = scene.fleet.cli_at(removed, &["controller", "list", "-o", "json"]).json();
        let ids: Vec<_> = list.as_array().into_iter().flatten().map(|row| row["id"].as_u64()).collect();
        assert_eq!(ids, [Some(1)], "a removed controller must name a member");
    }
    assert_eq!((scene.fleet.leader(), scene.voters()), (0, BTreeSet::from([1])));
    after.assert_unmoved(&scene.fleet.wait_until_copying(ROWS));
    for id in [2, 3] {
        scene.fleet.controllers[id - 1].kill();
        scene.fleet.controllers[id - 1].wipe();
    }

    // Empty controllers wait until they are added, whatever their initial-members says.
    for id in [2, 3] {
        let (name, address) = (id.to_string(), scene.fleet.controllers[id - 1].address().to_owned());
        scene.fleet.controllers[id - 1].start();
        scene.fulfil(&["add", &name, "--address", &address]);
    }
    assert_eq!(scene.voters(), BTreeSet::from([1, 2, 3]));
    scene.fleet.controllers[0].kill();
    scene.fleet.ok(&["topic", "add", "--route", route, "decided-by-them"]);
    assert_eq!(topics(&scene.fleet), set(&["decided-by-them", "kept", route]));
    after.assert_unmoved(&scene.fleet.wait_until_copying(ROWS));
    scene.judge();
}

#[test]
fn workers_ignore_a_new_fleet_at_the_same_addresses_until_their_own_is_restored() {
    let mut scene = Scene::new("controllers-new-fleet", 3);
    let scratch = Scratch::new("backup");
    let file = scratch.path().join("fleet.backup").display().to_string();
    scene.fleet.ok(&["controller", "backup", &file]);
    let lost = scene.fleet.json(&["status"])["fleet"].as_str().expect("an id").to_owned();
    scene.fleet.kill_controllers();
    for node in &mut scene.fleet.controllers {
        node.wipe();
    }
    scene.fleet.start_controllers();
    let told = format!("worker w1 and 1 more belong to fleet {lost}");
    wait::until_true("the new fleet reports the workers of the old one", TIMEOUT, || {
        let status = scene.fleet.json_or_none(&["status"]).unwrap_or_default();
        status["fleet"].as_str().is_some_and(|here| here != lost) && status["problems"].to_string().contains(&told)
    });
    let counts = scene.flow.counts();
    scene.flow.wait_for_more(&counts);

    scene.fleet.kill_controllers();
    let restored = &mut scene.fleet.controllers[0];
    restored.wipe();
    run_cli(&["controller", "restore", "--config", &restored.config(), &file], &[]).expect(0, &["decides alone now"]);
    restored.start();
    assert_eq!(scene.fleet.leader(), 0);
    scene.fleet.wait_until_copying(ROWS);
    assert_eq!(scene.fleet.json(&["status"])["fleet"], lost.as_str());
    scene.judge();
}

fn set(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
fn missing_certificates_are_a_problem_of_their_cluster_only() {
    let mut fleet = Fleet::start(1, 0);
    let tls = ["--property", "security.protocol=SSL", "--property", "ssl.ca.location=/no/such.pem"];
    for name in ["west", "east"] {
        let added = fleet.ok(&[&["cluster", "add", name, "--bootstrap", "127.0.0.1:1"][..], &tls].concat());
        added.expect(0, &["ssl.ca.location=/no/such.pem", "No such file"]);
    }
    let wait_for_problem = |fleet: &Fleet, subject: &str| {
        let is_named = || {
            let status = fleet.json_or_none(&["status"])?;
            let problems = status["problems"].as_array()?.iter().map(ToString::to_string);
            let mut problems = problems.filter(|problem| problem.contains(subject));
            problems.any(|problem| problem.contains("/no/such.pem") && problem.contains("No such file")).then_some(())
        };
        wait::until(&format!("status names the file of {subject}"), TIMEOUT, is_named);
    };
    wait_for_problem(&fleet, "cluster east");
    fleet.ok(&["route", "add", "lost", "--source", "west", "--target", "east", "--include", ".*"]);
    wait_for_problem(&fleet, "route lost");
    fleet.controllers[0].kill();
    fleet.controllers[0].start();
    fleet.leader();
    wait_for_problem(&fleet, "route lost");
    fleet.ok(&["route", "remove", "lost", "--keep-offsets"]);
    for name in ["west", "east"] {
        fleet.ok(&["cluster", "remove", name]);
    }
}
