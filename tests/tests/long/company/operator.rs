//! Does what `route describe` says. It knows what each application reads and writes, but not the order of the steps.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::shell::{self, Part};
use replisome_tests::fleet::{Certificates, Fleet, Output, TIMEOUT, items, problems_of, words};
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::wait_for_value;
use replisome_tests::threads::Threads;
use replisome_tests::wait;
use serde_json::{Value, json};

use super::site::{FLEET_USER, PASSWORD, Site};
use super::teams::Teams;
use super::{APPLICATIONS, Application, TOPICS};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The records of about a second.
const LOW_LAG: u64 = 600;
/// What `status` rightly says for a moment: the pause of a switch leaves a lag, a new route has not compared its schemas,
/// and readers return after a cancel.
const PASSING: [&str; 3] = ["rolling-lag", "schemas-pending", "groups-stayed"];
const PASSING_TIME_MAX: Duration = Duration::from_secs(60);
/// Neither the operator nor the advice may use these.
const NEEDLESS_FLAGS: [&str; 4] = ["--groups", "--schemas", "--exact", "--accept"];
/// Each step moves an application, or is one of the few commands for the whole route.
const STEPS_MAX: usize = 2 * APPLICATIONS.len();

pub struct Operator {
    fleet: Arc<Fleet>,
    /// Collects the problems and notes of `status`.
    monitor: Threads<BTreeSet<String>>,
    _certificates: Certificates,
}

impl Operator {
    /// Starts a fleet with mutual TLS, and adds the route. That must find the groups, the topics of Kafka Streams and the
    /// schemas by itself.
    pub fn start(sites: &[Site; 2]) -> Self {
        let certificates = Certificates::create(&["controller/1", "worker/w1", "operator/anna"]);
        let mut fleet = certificates.secure_all(Fleet::prepare(1, 1)).with_environment("KAFKA_PASSWORD", PASSWORD);
        for node in fleet.controllers.iter_mut().chain(&mut fleet.workers) {
            node.set_environment("KAFKA_PASSWORD", PASSWORD);
        }
        fleet.start_all();
        let mut operator = Self { fleet: Arc::new(fleet), monitor: Threads::default(), _certificates: certificates };
        for (side, site) in Side::BOTH.into_iter().zip(sites) {
            let login = site.login(FLEET_USER, "${env:KAFKA_PASSWORD}");
            let login = login.map(|(key, value)| format!("--property {key}={value}")).join(" ");
            let registry = site.registry.url();
            operator.run(&format!(
                "cluster add {side} --bootstrap {} --schema-registry {registry} {login}",
                site.bootstrap
            ));
        }
        operator
            .run(&format!("route add west-east --source west --target east --include {} --acls on", TOPICS.join("|")));
        wait::until_true("the lag is low", TIMEOUT, || {
            let route = &operator.fleet.json(&["route", "list"])[0];
            route["partitions"] != 0 && route["lag"].as_u64().is_some_and(|lag| lag < LOW_LAG)
        });
        wait::until_true("the ACLs and schemas are copied", 2 * TIMEOUT, || findings(&operator.fleet).is_empty());
        let fleet = operator.fleet.clone();
        operator.monitor.spawn(move |goes_on| watch_status(&fleet, goes_on));
        operator
    }

    /// Each command must succeed at its first attempt.
    pub fn run(&self, command: &str) -> Output {
        assert!(NEEDLESS_FLAGS.iter().all(|flag| !command.contains(flag)), "{command}");
        let output = self.fleet.cli_within(3 * TIMEOUT, &words(command.trim_start_matches("replisome ")));
        eprintln!("{output}");
        output.expect(0, &[]);
        assert!(!output.contains("--accept"), "it offers a risk: {output}");
        output
    }

    /// Follows the advice, and returns its last command without running it once that begins with these words.
    pub fn follow_until(&self, teams: &mut Teams<'_>, last: &str) -> String {
        for _ in 0..STEPS_MAX {
            let advice = self.next_step();
            eprintln!("# next: {advice}");
            let mut text = "";
            for part in shell::parts(&advice) {
                match part {
                    Part::Prose(prose) => text = prose,
                    Part::Command(command) if command.trim_start_matches("replisome ").starts_with(last) => {
                        return command.to_owned();
                    }
                    Part::Command(command) => self.take_step(teams, text, command),
                }
            }
        }
        panic!("the advice does not lead to `{last}`");
    }

    /// Waits while the advice is only to look at something.
    fn next_step(&self) -> String {
        wait::until("there is something to do", 2 * TIMEOUT, || {
            let advice = self.left_to_move()["next_step"].as_str().expect("a text").to_owned();
            if ["route describe", "group list"].iter().any(|command| advice.contains(command)) {
                wait::observe(advice);
                wait::pass(POLL_INTERVAL);
                return None;
            }
            Some(advice)
        })
    }

    fn take_step(&self, teams: &mut Teams<'_>, text: &str, command: &str) {
        assert!(!command.contains("--dry-run"), "each group can move exactly: {text}");
        let producers = text.split(';').find(|clause| clause.contains("move the producers of")).unwrap_or_default();
        let is_named = |application: &Application| application.writes.is_some_and(|topic| producers.contains(topic));
        for name in at_west(teams, |application| application.reads.is_empty() && is_named(application)) {
            self.move_shop(teams, name);
        }
        let stopping = match words(command)[1..] {
            // The team of audit is late.
            ["group", "move", "GROUP", ..] if text.contains("only reads") => {
                at_west(teams, |application| application.writes.is_none() && application.name != "audit")
            }
            ["group", "move", group, ..] => at_west(teams, |application| application.name == group),
            ["route", "switch", _, "--topic", topic] => at_west(teams, |application| application.writes == Some(topic)),
            _ => {
                assert!(!text.contains("stop"), "a common stop: {text}");
                self.run(command);
                return;
            }
        };
        for name in stopping {
            teams.restart(name, East, || drop(self.run(&command.replace("GROUP", name))));
        }
    }

    /// While the shops are at different sites, each releases a schema.
    fn move_shop(&self, teams: &mut Teams<'_>, name: &str) {
        teams.restart(name, East, || ());
        if teams.side_of("web") == teams.side_of("mobile") {
            return;
        }
        teams.release_schema("web", West);
        teams.release_schema("mobile", West);
        wait_for_value("whether billing can move", &Some(json!(["not-yet", ["orders"]])), || {
            let left = self.left_to_move();
            let billing = items(&left["groups"]).iter().find(|group| group["name"] == "billing")?;
            Some(json!([billing["exact_move"], billing["two_sided_topics"]]))
        });
        assert!(self.run("route describe west-east").contains("not yet: both clusters have writers of orders"));
    }

    fn left_to_move(&self) -> Value {
        self.fleet.json(&["route", "describe", "west-east"])["migration"].take()
    }

    pub fn assert_no_alarm(self) {
        self.run("status");
        let problems = self.monitor.stop().remove(0);
        assert!(problems.is_empty(), "status had problems: {problems:#?}");
    }
}

fn at_west(teams: &Teams<'_>, is_meant: impl Fn(&Application) -> bool) -> Vec<&'static str> {
    let names = APPLICATIONS.into_iter().filter(is_meant).map(|application| application.name);
    names.filter(|name| teams.side_of(name) == West).collect()
}

fn findings(fleet: &Fleet) -> Vec<Value> {
    let status = fleet.json(&["status"]);
    [problems_of(&status).as_slice(), items(&status["notes"])].concat()
}

fn watch_status(fleet: &Fleet, goes_on: &dyn Fn() -> bool) -> BTreeSet<String> {
    let mut alarms = BTreeSet::new();
    let mut clean_at = Instant::now();
    while goes_on() {
        let findings = findings(fleet);
        if findings.is_empty() {
            clean_at = Instant::now();
        }
        for finding in findings.iter().map(Value::to_string) {
            eprintln!("# status: {finding}");
            if !PASSING.iter().any(|code| finding.contains(code)) || clean_at.elapsed() > PASSING_TIME_MAX {
                alarms.insert(finding);
            }
        }
        wait::pass(POLL_INTERVAL);
    }
    alarms
}
