//! Follows `docs/disaster-recovery.md`, `docs/failover.md` and `docs/failback.md` command by command. West is lost with
//! its worker and two of three controllers. The long tier follows the sections with a rolling switch.

use std::fs;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::wait_for_state;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::load::fill;
use replisome_tests::manual::{Manual, section};
use replisome_tests::{contents, wait};

const STANDBY: &str = include_str!("../../../docs/disaster-recovery.md");
const FAILOVER: &str = include_str!("../../../docs/failover.md");
const FAILBACK: &str = include_str!("../../../docs/failback.md");
/// The manual promises the exact loss if the last write was so long before the disaster.
const EXACT_AFTER: Duration = Duration::from_secs(10);

struct Operator {
    manual: Manual,
    fleet: Fleet,
    west: KafkaCluster,
    east: KafkaCluster,
}

#[test]
fn each_command_of_the_runbook_prints_what_it_shows() {
    let (west, east) = KafkaCluster::start_pair("disaster", Options::default());
    let fleet = Fleet::start(3, 1);
    fleet.ok(&["cluster", "add", "west", "--bootstrap", west.bootstrap()]);
    fleet.ok(&["cluster", "add", "east", "--bootstrap", east.bootstrap()]);
    let mut operator = Operator { manual: Manual::new(&runbook(), &fleet), fleet, west, east };
    operator.prepares_and_rehearses();
    operator.loses_west();
    operator.restores_the_controllers();
    operator.fails_over();
    operator.recovers();
    operator.fails_back();
    operator.manual.finish();
}

/// The three pages in the order of this disaster, without the parts that the long tier follows.
fn runbook() -> String {
    let restore = section(FAILOVER, "## If no controller leads");
    let standby = STANDBY.replace(section(STANDBY, "### Move a service and take it back"), "");
    let failover = FAILOVER.replace(restore, "").replace(section(FAILOVER, "## During a rolling switch"), "");
    let failback = FAILBACK.replace(section(FAILBACK, "## After a rolling switch"), "");
    format!("{standby}{restore}{failover}{failback}")
}

impl Operator {
    fn prepares_and_rehearses(&mut self) {
        let west = Admin::new(self.west.bootstrap());
        west.create_topic("orders", 1, &[("retention.ms", "604800000")]);
        fill(self.west.bootstrap(), "orders", 1, 1_000, 0);
        west.commit("billing", "orders", 0, 600, "");
        self.manual.run("route add");
        self.fleet.wait_until_caught_up(self.west.bootstrap(), &["orders"]);
        wait_for_state(&self.fleet, &["billing".to_owned()], "synced");
        wait::until_true("the route is ready", TIMEOUT, || {
            self.fleet.json(&["route", "failover", "west-east", "--dry-run"])["readiness"]["state"] == "ready"
        });
        self.manual.run("status");
        self.manual.run("route describe");
        // The rest of the runbook is that of an ordinary route.
        self.manual.skip("route update west-east --consistent on");
        // It takes a minute, and has tests of its own.
        self.manual.skip("drill");
        self.manual.run("route failover --from west --to east --dry-run");
        self.manual.run("route switch --from west --to east --dry-run");
    }

    fn loses_west(&mut self) {
        self.fleet.worker("w1").kill();
        fill(self.west.bootstrap(), "orders", 1, 250, 0);
        wait::pass(EXACT_AFTER);
        self.west.kill();
        for controller in &mut self.fleet.controllers[..2] {
            controller.kill();
        }
        wait::until_true("no controller leads", TIMEOUT, || self.fleet.leader_now().is_none());
    }

    fn restores_the_controllers(&mut self) {
        self.manual.run("controller backup");
        let survivor = &mut self.fleet.controllers[2];
        survivor.stop(TIMEOUT);
        survivor.wipe();
        fs::copy(survivor.config(), self.manual.directory().join("controller.toml")).expect("copy its configuration");
        self.manual.run("controller restore");
        survivor.start();
        self.fleet.leader();
        let replacement = &mut self.fleet.controllers[0];
        replacement.wipe();
        replacement.start();
        self.manual.shell(&format!("replisome controller add 1 --address {}", replacement.address()));
    }

    fn fails_over(&mut self) {
        self.wait_for_problem("failover.md");
        self.manual.skip("export REPLISOME_CONTROLLERS=");
        self.manual.run("route failover --from west --to east --dry-run");
        self.manual.run("status");
        self.manual.run("route failover --from west --to east");
        self.manual.run("offset translate");
        let east = Admin::new(self.east.bootstrap());
        assert_eq!(east.committed("billing", "orders")[&0].offset, 600);
        fill(self.east.bootstrap(), "orders", 1, 100, 0);
        east.commit("billing", "orders", 0, 1_050, "");
    }

    fn recovers(&mut self) {
        self.west.start_again();
        self.fleet.worker("w1").start();
        self.wait_for_problem("250 stranded records");
        self.manual.run("route recover west-east");
        self.manual.run("route recover west-east --to");
        let stranded = &contents::read(self.west.bootstrap(), "orders")[1_000..1_250];
        assert_equal(stranded, &contents::read(self.east.bootstrap(), "orders.recovered"));

        // A forgotten producer leaves something to dismiss.
        let west = Admin::new(self.west.bootstrap());
        wait::until_true("west has the records of east", TIMEOUT, || west.offsets("orders", 0, false).1 == 1_350);
        fill(self.west.bootstrap(), "orders", 1, 5, 0);
        self.manual.run("route recover west-east --dismiss");
    }

    fn fails_back(&mut self) {
        // With an earlier offset, the group would read the dismissed records at west.
        Admin::new(self.east.bootstrap()).commit("billing", "orders", 0, 1_100, "");
        self.manual.run("route switch --from east --to west");
        assert_eq!(Admin::new(self.west.bootstrap()).committed("billing", "orders")[&0].offset, 1_355);
        fill(self.west.bootstrap(), "orders", 1, 10, 0);
        self.manual.run("route wait");
        self.manual.run("verify");
        let west = contents::read(self.west.bootstrap(), "orders");
        let not_stranded = [&west[..1_000], &west[1_250..1_350], &west[1_355..]].concat();
        assert_equal(&not_stranded, &contents::read(self.east.bootstrap(), "orders"));
    }

    #[track_caller]
    fn wait_for_problem(&self, text: &str) {
        wait::until_true(&format!("`status` has a problem with {text:?}"), TIMEOUT, || {
            self.fleet.json(&["status"])["problems"].to_string().contains(text)
        });
    }
}
