//! Nodes of a fleet die under load: other nodes take over their work, and other partitions are not disturbed. A silence
//! is the longest interval without an arrival at an independent consumer of the target; the baseline comes from the
//! same run.

mod controllers;
mod workers;

use std::collections::BTreeSet;
use std::time::Instant;

use replisome_tests::admin::Admin;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, Place, Table};
use replisome_tests::flow::Flow;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::usual_pace;

const TOPICS: usize = 6;
const PARTITIONS: i32 = 8;
const ROWS: usize = 48;
/// Partitions per worker, with three workers.
const SHARE: usize = 16;
/// The load of a partition in three heartbeats, or in half that time in a timed run. A worker that learns of a fault
/// with its next heartbeat, and then pauses, has not copied that many.
const NEW_RECORDS: u64 = 75;

/// A fleet of three workers that copy 48 partitions under a steady load.
struct Scene {
    fleet: Fleet,
    flow: Flow,
    route: &'static str,
}

impl Scene {
    fn new(name: &str, engine: Engine) -> Self {
        Self::on(Fleet::prepare(3, 3), name, engine)
    }

    /// Starts a prepared fleet that has three workers.
    fn on(mut fleet: Fleet, name: &str, engine: Engine) -> Self {
        let route = engine.prefixed(name);
        let (source, target) = shared();
        let topics: Vec<String> = (0..TOPICS).map(|number| format!("{route}-{number}")).collect();
        let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
        let flow = Flow::start(source, target, &topics, PARTITIONS, usual_pace());
        fleet.start_all();
        let started = Instant::now();
        fleet.add_route(route, source, target, &["--include", &format!("{route}-[0-9]"), "--engine", engine.name()]);
        let scene = Self { fleet, flow, route };
        scene.wait_until_spread();
        scene.flow.wait_for_first();
        scene.wait_until_caught_up();
        eprintln!("{route}: {ROWS} partitions copied {:?} after the route was added", started.elapsed());
        scene
    }

    /// Waits until each worker has its share of the partitions.
    #[track_caller]
    fn wait_until_spread(&self) -> Table {
        self.fleet.wait_for_counts(&[("w1", SHARE), ("w2", SHARE), ("w3", SHARE)])
    }

    #[track_caller]
    fn wait_until_caught_up(&self) {
        self.fleet.wait_until_caught_up(self.flow.source(), &self.flow.topics());
    }

    /// Waits until each partition except the `silent` ones has copied records that the source does not have yet.
    #[track_caller]
    fn wait_for_new_records(&self, silent: &BTreeSet<Place>) {
        let mut ends = Admin::new(self.flow.source()).ends(&self.flow.topics());
        assert_eq!(ends.len(), ROWS, "{ends:?}");
        ends.retain(|place, _| !silent.contains(place));
        let counts = ends.into_iter().map(|(place, end)| (place, end.cast_unsigned() + NEW_RECORDS));
        self.flow.wait_for_more(&Vec::from_iter(counts));
    }

    /// The assignment table, in which every partition has an owner.
    #[track_caller]
    fn table(&self) -> Table {
        let table = self.fleet.table();
        assert!(table.rows.len() >= ROWS, "{table:#?}");
        table
    }

    /// Asserts that all records have arrived in order, and returns the number of duplicates.
    #[track_caller]
    fn judge(self) -> usize {
        let Self { fleet, flow, route } = self;
        let (source, topics) =
            (flow.source().to_owned(), flow.topics().into_iter().map(str::to_owned).collect::<Vec<_>>());
        let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
        let (records, twice) = flow.judge(|| fleet.wait_until_caught_up(&source, &topics));
        eprintln!("{route}: {records} records, none lost, first arrivals in order; {twice} came twice");
        twice
    }
}

fn places(changes: &[replisome_tests::fleet::Change]) -> BTreeSet<Place> {
    changes.iter().map(|change| change.place.clone()).collect()
}
