//! One loss of `west`, from the first transfer to the verdict, and sometimes to the failback.
//!
//! A loss cuts the fleet's links to the brokers. The applications at `west` stop a moment later, which strands some more records.

use std::fmt;
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::fleet::{Fleet, Node, Output, TIMEOUT, words};
use replisome_tests::load::millis_ago;
use replisome_tests::sites::{Difference, Side};
use replisome_tests::socket_client::SocketClient;
use replisome_tests::{contents, scratch, wait};

use super::applications::{ACCOUNTS, Acknowledged, READERS, TOPICS, TRANSFER_CODEC};
use super::books::{self, Books, Entries, Harm};
use super::stage::Stage;

const PARTITIONS: i32 = 3;
const NOT_ENOUGH_REPLICAS: i16 = 19;

pub struct Loss<'a, 'c> {
    /// Of the route and of the ledger.
    name: String,
    kind: Kind,
    is_consistent: bool,
    /// Whether `west` returns, and the ledger moves back.
    returns: bool,
    fleet: Fleet,
    stage: &'a mut Stage<'c>,
    started: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    /// The fleet survives.
    Site,
    /// The workers and the leading controller are killed with the site.
    SiteAndFleet,
    /// The workers were killed and started again shortly before.
    SiteAfterRestart,
    /// Like `SiteAndFleet`, and `east` has refused the last transfers, but not the records that follow from them.
    SiteAndFleetBehind,
}

const KINDS: [Kind; 4] = [Kind::Site, Kind::SiteAndFleet, Kind::SiteAfterRestart, Kind::SiteAndFleetBehind];

impl<'a, 'c> Loss<'a, 'c> {
    /// Among twenty losses, `west` returns once after each kind.
    pub fn new(number: usize, is_consistent: bool, stage: &'a mut Stage<'c>) -> Self {
        Self {
            name: format!("ledger{number}"),
            kind: KINDS[(number - 1) % KINDS.len()],
            is_consistent,
            returns: is_consistent && number % (KINDS.len() + 1) == KINDS.len(),
            fleet: Fleet::prepare(3, 2),
            stage,
            started: Instant::now(),
        }
    }

    pub fn run(mut self) -> Harm {
        self.start_at_west();
        let point_ms = self.approach_the_loss();
        let at_west = self.lose_west();
        let failover = self.fail_over();
        let at_east = self.continue_at_east();

        let books = Books::read(self.stage.east.bootstrap(), &self.name, "");
        let before_point = Vec::from_iter(at_west.iter().filter(|(_, time)| **time < point_ms).map(|(id, _)| id));
        let live = books::counts(&books.debits);
        let stranded = at_west.keys().filter(|id| !live.contains_key(id.as_str())).count();
        self.log(format_args!("{} transfers at west, {stranded} stranded, {} at east", at_west.len(), at_east.len()));
        assert!(!before_point.is_empty() && stranded > 0, "the loss did not happen under load");
        let harm = books.harm(before_point.into_iter().chain(at_east.keys()));
        self.log(&harm);
        if self.is_consistent && harm != Harm::default() {
            self.log(format_args!("{harm:?}, after {failover}"));
            scratch::keep_all_logs();
        }
        if self.returns {
            self.recover(&at_west);
            self.fail_back();
        }
        harm
    }

    /// The first copy happens under load.
    fn start_at_west(&mut self) {
        let Stage { applications, west, west_link, east_link, .. } = &mut *self.stage;
        let admin = Admin::new(west.bootstrap());
        TOPICS.iter().for_each(|topic| admin.create_topic(&format!("{}-{topic}", self.name), PARTITIONS, &[]));
        applications.start(&self.name, Side::West, west.bootstrap());
        west_link.set_down(false);
        self.fleet.start_all();
        self.fleet.ok(&["cluster", "add", "west", "--bootstrap", &west_link.bootstrap()]);
        self.fleet.ok(&["cluster", "add", "east", "--bootstrap", east_link.bootstrap()]);
        self.wait_for_offsets(self.stage.west.bootstrap());
        self.log(format_args!("{:?}: the applications run", self.kind));
        let option = if self.is_consistent { "--consistent on" } else { "" };
        self.ok(&format!("route add NAME --source west --target east --include NAME-.* --groups NAME-.* {option}"));
        self.stage.applications.change_leaders();
    }

    /// Returns the time up to which the route claims to have everything.
    fn approach_the_loss(&mut self) -> i64 {
        self.wait_for_a_new_point();
        if !self.is_consistent {
            self.wait_for_offsets(self.stage.east.bootstrap());
        }
        if self.kind == Kind::SiteAfterRestart {
            self.kill_workers();
            self.fleet.workers.iter_mut().for_each(Node::start);
            self.wait_for_a_new_point();
        }
        let Stage { applications, east_link, random, .. } = &mut *self.stage;
        applications.wait_for_more_leader_changes(1);
        if self.kind == Kind::SiteAndFleetBehind {
            east_link.refuse_batches(|batch| (batch.codec == TRANSFER_CODEC).then_some(NOT_ENOUGH_REPLICAS));
            applications.wait_for_more_transfers(ACCOUNTS);
        }
        // The loss comes at any time between two changes of leaders.
        applications.wait_for_more_transfers(random.below(150));
        let [recovery_point, consistent_point] = self.points_ms();
        recovery_point.max(consistent_point).expect("the route still has a point")
    }

    fn lose_west(&mut self) -> Acknowledged {
        let leader = self.fleet.leader();
        self.stage.west_link.set_down(true);
        if matches!(self.kind, Kind::SiteAndFleet | Kind::SiteAndFleetBehind) {
            self.fleet.controllers[leader].signal(Signal::Kill);
            self.kill_workers();
            self.fleet.controllers[leader].kill();
        }
        self.log("west is lost");
        let Stage { applications, east_link, .. } = &mut *self.stage;
        east_link.refuse_batches(|_| None);
        applications.wait_for_more_transfers(ACCOUNTS / 4);
        let acknowledged = applications.stop_load();
        applications.stop_readers();
        acknowledged
    }

    fn fail_over(&self) -> Output {
        let failover = self.ok("route failover NAME");
        assert_eq!(failover.contains("consistent as of"), self.is_consistent, "{failover}");
        self.log(format_args!("the failover took {:.1?}", failover.took));
        failover
    }

    /// Changes each balance, and stops when everything is read.
    fn continue_at_east(&mut self) -> Acknowledged {
        let Stage { applications, east, .. } = &mut *self.stage;
        applications.start(&self.name, Side::East, east.bootstrap());
        applications.wait_for_more_transfers(ACCOUNTS);
        let acknowledged = applications.stop_load();
        let (admin, client) = (Admin::new(east.bootstrap()), SocketClient::connect(east.bootstrap()));
        for (group, topic) in READERS {
            let [group, topic] = [group, topic].map(|suffix| format!("{}-{suffix}", self.name));
            client.await_markers(&topic);
            let records = contents::read(east.bootstrap(), &topic);
            wait::until_true(&format!("{group} has read all of {topic} at east"), TIMEOUT, || {
                let committed = admin.committed(&group, &topic);
                records.iter().all(|it| committed.get(&it.partition).is_some_and(|next| next.offset > it.offset))
            });
        }
        applications.stop_readers();
        TOPICS.iter().for_each(|topic| client.await_markers(&format!("{}-{topic}", self.name)));
        acknowledged
    }

    /// Asserts that each acknowledged transfer and each receipt of `west` is at `east` once, either live or recovered.
    fn recover(&mut self, acknowledged: &Acknowledged) {
        let west = Books::read(self.stage.west.bootstrap(), &self.name, "");
        let transfers = Vec::from_iter(acknowledged.keys().map(|id| (id.as_str(), 1)));
        for entries in [&west.debits, &west.credits] {
            assert_eq!(Vec::from_iter(books::counts(entries)), transfers, "west has the acknowledged transfers");
        }
        self.stage.west_link.set_down(false);
        self.fleet.start_controllers();
        for worker in &mut self.fleet.workers {
            if !worker.is_running() {
                worker.start();
            }
        }
        let recovery = self.ok("route recover NAME --to {topic}.recovered");
        let [live, recovered] =
            ["", ".recovered"].map(|suffix| Books::read(self.stage.east.bootstrap(), &self.name, suffix));
        let of_west = |entries: &Entries| {
            let own = entries.iter().filter(|(key, value)| !key.starts_with("east") && value != "east");
            Vec::from_iter(own.map(|(key, value)| format!("{key} {value}")))
        };
        for (topic, west, live, recovered) in [
            ("debits", &west.debits, &live.debits, &recovered.debits),
            ("credits", &west.credits, &live.credits, &recovered.credits),
            ("receipts", &west.receipts, &live.receipts, &recovered.receipts),
        ] {
            let difference = Difference::between(&of_west(west), &[of_west(live), of_west(recovered)].concat());
            assert_eq!(difference, Difference::default(), "the live and the recovered {topic}, after {recovery}");
        }
        // Kafka Streams can compute a stranded balance again.
        let balances = [of_west(&live.balances), of_west(&recovered.balances)].concat();
        let missing = Difference::between(&of_west(&west.balances), &balances).missing;
        assert!(missing.is_empty(), "the balances {missing:?} are neither live nor recovered, after {recovery}");
        self.log(format_args!("{} transfers are recovered", recovered.debits.len()));
    }

    fn fail_back(&self) {
        self.ok("route switch NAME-back");
        self.ok("route wait NAME");
        let verdict = self.ok("verify NAME");
        self.log(format_args!("failed back: {}", verdict.stdout.trim()));
    }

    /// Waits until the route claims to have everything up to a time after this call.
    #[track_caller]
    fn wait_for_a_new_point(&self) {
        let now_ms = millis_ago(Duration::ZERO);
        wait::until_true("the route has a new point", 2 * TIMEOUT, || {
            let [recovery_point, consistent_point] = self.points_ms();
            let point = if self.is_consistent { consistent_point } else { recovery_point };
            point > Some(now_ms)
        });
        self.log("the route has a new point");
    }

    /// The recovery point and the consistent point that the route reports.
    fn points_ms(&self) -> [Option<i64>; 2] {
        let route = self.fleet.json_or_none(&["route", "describe", &self.name]).unwrap_or_default();
        let millis = |time: &str| time.parse::<jiff::Timestamp>().expect("a time").as_millisecond();
        [route["failover_loss"]["recovery_point"].as_str().map(millis), route["consistent_point_ms"].as_i64()]
    }

    /// Waits until each group has offsets for all that it reads.
    #[track_caller]
    fn wait_for_offsets(&self, bootstrap: &str) {
        let admin = Admin::new(bootstrap);
        for (group, topic) in READERS {
            let [group, topic] = [group, topic].map(|suffix| format!("{}-{suffix}", self.name));
            wait::until_true(&format!("{group} has offsets in {topic}"), 2 * TIMEOUT, || {
                admin.partitions(&topic) == PARTITIONS && admin.committed(&group, &topic).len() == PARTITIONS as usize
            });
        }
    }

    fn kill_workers(&mut self) {
        self.fleet.workers.iter_mut().for_each(|worker| worker.signal(Signal::Kill));
        for worker in &mut self.fleet.workers {
            worker.kill();
        }
    }

    /// `NAME` stands for that of the ledger.
    #[track_caller]
    fn ok(&self, command: &str) -> Output {
        let output = self.fleet.cli_within(3 * TIMEOUT, &words(&command.replace("NAME", &self.name)));
        output.expect(0, &[]);
        output
    }

    fn log(&self, event: impl fmt::Display) {
        eprintln!("  {} at {:.1?}: {event}", self.name, self.started.elapsed());
    }
}
