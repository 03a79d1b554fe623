//! A fleet that copies four topics under load: from and to a cluster of three brokers, with each engine. The other side is
//! a shared broker without faults.

use std::time::Duration;

use crate::admin::Admin;
use crate::compare::{assert_equal_hashes, assert_nothing_lost};
use crate::engine::Engine;
use crate::fleet::{Fleet, TIMEOUT};
use crate::groups::{each, wait_for_offsets};
use crate::kafka_cluster::shared;
use crate::load::{Load, Pace, STEADY, fill};
use crate::random::Random;
use crate::replicated_cluster::{BROKERS, ReplicatedCluster};
use crate::{contents, groups};

/// One for each broker to lead.
pub const PARTITIONS: i32 = 3;
/// The records that each source partition deletes first, so that no offset is the same at the target.
const DELETED: i64 = 7;
const PACE: Pace = Pace { interval: Duration::from_millis(250), batch: 5, ..STEADY };

/// A route with one topic. The route, the topic and the consumer group of an application have the same name.
#[derive(Clone)]
pub struct Route {
    pub topic: &'static str,
    pub engine: Engine,
    pub source: String,
    pub target: String,
}

pub struct Scene {
    pub fleet: Fleet,
    pub routes: Vec<Route>,
    loads: Vec<Load>,
    random: Random,
    has_killed_worker: bool,
    pub cluster: ReplicatedCluster,
}

impl Scene {
    /// Returns when all routes copy.
    pub fn start(name: &str) -> Self {
        let (single, cluster) = (shared().0.bootstrap(), ReplicatedCluster::start(name));
        let mut fleet = Fleet::prepare(1, 2);
        fleet.workers.iter_mut().for_each(|worker| worker.set_environment("REPLISOME_LANES", "1"));
        fleet.start_all();
        let sides = [("three", cluster.bootstrap()), ("one", single)];
        for (side, bootstrap) in sides {
            fleet.ok(&["cluster", "add", side, "--bootstrap", bootstrap]);
        }
        let directions = [sides, [sides[1], sides[0]]];
        let wanted = Engine::BOTH.map(|engine| directions.map(|direction| (engine, direction)));
        let routes = each(wanted.as_flattened(), |&(engine, [(from, source), (to, target)])| {
            let topic = engine.prefixed(&format!("{name}-from-{from}"));
            let admin = Admin::new(source);
            admin.create_topic(topic, PARTITIONS, &[]);
            fill(source, topic, PARTITIONS, 20, 0);
            (0..PARTITIONS).for_each(|partition| admin.delete_records(topic, partition, DELETED));
            let add = ["route", "add", topic, "--source", from, "--target", to, "--include", topic];
            // Only whole batches translate the offsets of groups.
            let groups: &[&str] = if engine == Engine::Batches { &["--groups", topic] } else { &[] };
            fleet.ok(&[&add[..], &engine.flag(), groups].concat());
            Route { topic, engine, source: source.to_owned(), target: target.to_owned() }
        });
        let mut scene =
            Self { fleet, routes, loads: Vec::new(), random: Random::for_test(), has_killed_worker: false, cluster };
        scene.start_load();
        scene.wait_for_progress();
        scene.move_groups();
        scene.cluster.wait_until_in_sync(&BROKERS);
        scene
    }

    pub fn routes_to_cluster(&self) -> impl Iterator<Item = &Route> {
        self.routes.iter().filter(|route| route.target == self.cluster.bootstrap())
    }

    pub fn routes_from_cluster(&self) -> impl Iterator<Item = &Route> {
        self.routes.iter().filter(|route| route.source == self.cluster.bootstrap())
    }

    pub fn start_load(&mut self) {
        let load = |route: &Route| {
            Load::start(&route.source, &Vec::from_iter((0..PARTITIONS).map(|partition| (route.topic, partition))), PACE)
        };
        self.loads = self.routes.iter().map(load).collect();
    }

    /// Stops the load, and waits until all of it is copied.
    #[track_caller]
    pub fn stop_load(&mut self) {
        self.loads.clear();
        self.routes.iter().for_each(|route| self.fleet.wait_until_caught_up(&route.source, &[route.topic]));
    }

    /// Waits until each partition has copied further records and has stored their offset.
    #[track_caller]
    pub fn wait_for_progress(&self) {
        let rows = self.routes.len() * PARTITIONS as usize;
        let before = self.fleet.wait_until_copying(rows);
        self.fleet.wait_for_table("each partition stores a later offset", TIMEOUT, |table| {
            table.is_copying(rows)
                && table.rows.iter().all(|(place, row)| row.stored_offset > before.rows[place].next_offset)
        });
    }

    /// Waits until the offsets of all copied records are stored.
    #[track_caller]
    pub fn wait_until_stored(&self) {
        self.fleet.wait_for_table("all offsets are stored", TIMEOUT, |table| {
            table.rows.values().all(|row| row.stored_offset == row.next_offset)
        });
    }

    pub fn kill_worker(&mut self) {
        self.fleet.worker("w1").kill();
        self.has_killed_worker = true;
    }

    /// Lets each application commit later offsets, and waits until it would read the same next records at the target.
    #[track_caller]
    pub fn move_groups(&mut self) {
        let routes: Vec<&Route> = self.routes.iter().filter(|route| route.engine == Engine::Batches).collect();
        for route in &routes {
            groups::advance(&mut self.random, &route.source, &[route.topic], &[route.topic.to_owned()]);
        }
        each(&routes, |route| {
            wait_for_offsets(&self.fleet, [&route.source, &route.target], &[route.topic], &[route.topic.to_owned()]);
        });
    }

    /// Asserts that copying goes on, that each record has arrived once, and that the groups have exact offsets. The engine
    /// `records` may repeat records after a worker was killed.
    #[track_caller]
    pub fn judge(mut self) {
        self.wait_for_progress();
        self.stop_load();
        for Route { topic, engine, source, target } in &self.routes {
            let (expected, found) = (contents::hashes(source, topic), contents::hashes(target, topic));
            eprintln!(
                "{topic}: {:?} records, at the target {:?}",
                contents::counts(&expected),
                contents::counts(&found)
            );
            match engine {
                Engine::Records if self.has_killed_worker => drop(assert_nothing_lost(&expected, &found)),
                _ => assert_equal_hashes(&expected, &found),
            }
        }
        self.move_groups();
    }
}
