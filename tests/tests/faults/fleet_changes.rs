//! Planned changes to a fleet: topics are added, grow and are removed; workers leave; partitions move; load is
//! balanced; routes end; pools are separate; settings are updated. Other partitions are not disturbed, and no planned change causes a
//! duplicate.

mod load;
mod moves;
mod pools;
mod routes;
mod topics;
mod updates;

use std::collections::BTreeSet;
use std::time::Instant;

use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, Place, Table};
use replisome_tests::flow::{Flow, Silences};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::usual_pace;

/// A fleet with a route that copies one topic under steady load, while the test changes something else.
struct Scene {
    fleet: Fleet,
    flow: Flow,
    route: &'static str,
}

impl Scene {
    /// The topic is named `ROUTE-steady`; the route includes `ROUTE-.*`.
    fn new(route: &'static str, workers: usize, partitions: i32) -> Self {
        Self::on(Fleet::start(3, workers), route, partitions, Engine::Batches)
    }

    /// Like [`Self::new`], on a running fleet and with either engine.
    fn on(fleet: Fleet, route: &'static str, partitions: i32, engine: Engine) -> Self {
        let (source, target) = shared();
        let flow = Flow::start(source, target, &[&format!("{route}-steady")], partitions, usual_pace());
        fleet.add_route(route, source, target, &["--include", &format!("{route}-.*"), "--engine", engine.name()]);
        let scene = Self { fleet, flow, route };
        scene.fleet.wait_until_copying(partitions as usize);
        scene.flow.wait_for_first();
        scene.wait_until_caught_up();
        scene
    }

    #[track_caller]
    fn wait_until_caught_up(&self) {
        self.fleet.wait_until_caught_up(self.flow.source(), &self.flow.topics());
    }

    /// The rows of the steady topic.
    #[track_caller]
    fn steady(&self) -> Table {
        let topics = self.flow.topics();
        let mut table = self.fleet.table();
        table.rows.retain(|(topic, _), _| topics.contains(&topic.as_str()));
        assert_eq!(table.rows.len(), self.flow.places());
        table
    }

    fn silences(&self, from: Instant, fault: Instant, concerned: &BTreeSet<Place>) -> Silences {
        self.flow.silences(from, fault, Instant::now(), concerned)
    }

    /// Asserts that all records have arrived in order, and returns the number of duplicates.
    #[track_caller]
    fn judge(self) -> usize {
        let Self { fleet, flow, route } = self;
        let (source, topic) = (flow.source().to_owned(), flow.topics()[0].to_owned());
        let (records, twice) = flow.judge(|| fleet.wait_until_caught_up(&source, &[&topic]));
        eprintln!("{route}: {records} records, none lost, first arrivals in order; {twice} came twice");
        twice
    }
}
