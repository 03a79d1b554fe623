//! Restarts the members of a fleet one by one while it copies. Checks after each restart that no partition of another member
//! moved or paused.

use std::collections::BTreeSet;
use std::time::Instant;

use crate::fleet::{Fleet, Node, Place, TIMEOUT, Table};
use crate::flow::{Flow, SILENCE_MAX};
use crate::kafka_cluster::shared;
use crate::load::usual_pace;

const ROUTE: &str = "rolling";

/// A fleet that copies topics with a steady load. Further routes must be paused during a restart.
pub struct Rolling {
    pub fleet: Fleet,
    flow: Flow,
    topics: Vec<String>,
    /// The number of partitions of each worker.
    share: usize,
}

impl Rolling {
    /// Starts a fleet, and a load on topics with these names, each with eight partitions. The route gets these flags.
    #[track_caller]
    pub fn start(mut fleet: Fleet, topics: &[&str], flags: &[&str]) -> Self {
        const PARTITIONS: i32 = 8;
        let (source, target) = shared();
        let flow = Flow::start(source, target, topics, PARTITIONS, usual_pace());
        fleet.start_all();
        let include: Vec<&str> = topics.iter().flat_map(|topic| ["--include", *topic]).collect();
        fleet.add_route(ROUTE, source, target, &[&include, flags].concat());
        let share = topics.len() * PARTITIONS as usize / fleet.workers.len();
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        let rolling = Self { fleet, flow, topics, share };
        rolling.wait_until_spread();
        rolling.flow.wait_for_first();
        rolling
    }

    #[track_caller]
    fn wait_until_spread(&self) -> Table {
        let rows = self.share * self.fleet.workers.len();
        let table = self.fleet.wait_for_table("the partitions are evenly spread", TIMEOUT, |table| {
            let table = table.of_route(ROUTE);
            table.is_copying(rows) && table.counts().values().all(|count| *count == self.share)
        });
        table.of_route(ROUTE)
    }

    #[track_caller]
    fn wait_until_caught_up(&self) {
        let topics: Vec<&str> = self.topics.iter().map(String::as_str).collect();
        self.fleet.wait_until_caught_up(self.flow.source(), &topics);
    }

    /// Restarts a member after a change of its settings.
    #[track_caller]
    pub fn restart(&mut self, name: &str, change: impl FnOnce(&mut Node)) {
        self.disturb(name, |fleet| {
            let nodes = fleet.controllers.iter_mut().chain(&mut fleet.workers);
            let node = nodes.into_iter().find(|node| node.name() == name).expect("a node with this name");
            node.stop(TIMEOUT);
            change(node);
            node.start();
            fleet.leader();
        });
    }

    /// Does something to a member, or to the whole fleet. Only the member's own partitions may pause or move.
    #[track_caller]
    pub fn disturb(&mut self, name: &str, act: impl FnOnce(&mut Fleet)) {
        let before = self.fleet.table().of_route(ROUTE);
        let own: BTreeSet<Place> = before.of(name);
        let from = self.flow.wait_for_baseline();
        let fault = Instant::now();
        act(&mut self.fleet);
        let after = self.wait_until_spread();
        self.wait_until_caught_up();
        let moved = before.changes(&after).into_iter().filter(|change| !own.contains(&change.place)).count();
        let silences = self.flow.silences(from, fault, Instant::now(), &own);
        eprintln!(
            "{name}: {moved} partitions of others moved; silence {} ms, of its own partitions {} ms, of the load {} ms",
            silences.others.as_millis(),
            silences.concerned.as_millis(),
            silences.load.as_millis()
        );
        assert_eq!(moved, 0, "only its own partitions may move");
        time_limit::check(
            &format!("{name}: silence of the others"),
            silences.others,
            SILENCE_MAX.max(silences.load * 2),
        );
    }

    /// Ends the load, and checks that each record arrived once, in order.
    #[track_caller]
    pub fn judge(self) {
        let Self { fleet, flow, topics, .. } = self;
        let source = flow.source().to_owned();
        let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
        let (records, twice) = flow.judge(|| fleet.wait_until_caught_up(&source, &topics));
        eprintln!("{records} records, none lost, first arrivals in order; {twice} came twice");
        assert_eq!(twice, 0, "a planned change repeats no record");
    }
}
