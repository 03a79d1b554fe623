//! One run: a fleet with a route, the application whose topics it copies, and what the checks need to know afterwards.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use replisome_tests::arrivals::Arrivals;
use replisome_tests::fleet::Place;
use replisome_tests::network::Applied;
use replisome_tests::random::Random;
use replisome_tests::threads::Threads;
use replisome_tests::{process, wait};

use super::Run;
use super::fleet::Fleet;
use super::groups::{self, Group};
use super::load::{self, PARTITIONS, Topics};
use super::report::Timeline;
use super::rules::Expected;
use super::site::{self, Side, Site, USER};

pub const ROUTE: &str = "west-east";
/// The longest wait for anything. Other faults can delay it.
pub const TIMEOUT: Duration = Duration::from_secs(180);

pub struct World<'a> {
    pub site: &'a Site,
    pub fleet: Fleet,
    pub timeline: &'a Timeline,
    /// The start of the names of all its topics and groups.
    pub prefix: String,
    pub topics: Topics,
    /// Whether the engine copies whole batches. Only then does it keep groups, and repeat no records.
    pub has_batches: bool,
    /// The topics of single faults.
    pub other_topics: Mutex<BTreeMap<String, Expected>>,
    /// What the application has done in each cluster, in order.
    pub stays: Mutex<Vec<Stay>>,
    application: Mutex<Option<Application>>,
    arrivals: Arrivals,
    seed: u64,
    /// Set if all workers are far from the source.
    distance: Option<Applied>,
}

/// The time of the application in one cluster.
pub struct Stay {
    pub side: Side,
    pub groups: Vec<Group>,
    /// After a switch: the offsets with which each group has continued in the other cluster.
    pub continued_at: Option<Vec<BTreeMap<Place, i64>>>,
}

struct Application {
    side: Side,
    load: Threads<()>,
    groups: Threads<Group>,
}

impl<'a> World<'a> {
    /// Returns when all workers copy.
    pub fn start(site: &'a Site, run: &Run, number: usize, timeline: &'a Timeline) -> Self {
        let distance = run.has_distant_source.then(site::move_source_away);
        let binary = run.previous.clone().unwrap_or_else(process::binary);
        let fleet = Fleet::start(&binary, run.bug.map(|bug| bug.name), &timeline.folder);
        let (prefix, has_batches) = (format!("run{number}"), run.engine != "records");
        let topics = Topics::new(&prefix);
        topics.create(&site.admin(Side::Source));
        let (user, password) =
            (format!("sasl.username={}", USER.0), format!("sasl.password=${{file:{}}}", fleet.path("password")));
        let authority = format!("ssl.ca.location={}", site.authority.display());
        fleet.members().for_each(|member| fleet.wait_for(member, true));
        for side in [Side::Source, Side::Target] {
            let name = side.cluster_name();
            let protocol = match side {
                Side::Source => vec!["security.protocol=SASL_PLAINTEXT"],
                Side::Target => vec!["security.protocol=SASL_SSL", &authority],
            };
            let properties = protocol.into_iter().chain(["sasl.mechanism=PLAIN", &user, &password]);
            let flags = Vec::from_iter(properties.flat_map(|pair| ["--property", pair]));
            fleet.ok(&[&["cluster", "add", name, "--bootstrap", &site.sasl_bootstrap(side)], &flags[..]].concat());
        }
        let pattern = &format!(r"{prefix}\..*");
        let add = [
            "route",
            "add",
            ROUTE,
            "--source",
            "west",
            "--target",
            "east",
            "--include",
            pattern,
            "--engine",
            &run.engine,
        ];
        fleet.ok(&[&add[..], &if has_batches { vec!["--groups", pattern] } else { vec![] }].concat());
        let arrivals = Arrivals::watch(site.bootstrap(Side::Target), &topics.copied());
        let (other_topics, stays, application) = Default::default();
        let world = Self {
            site,
            fleet,
            timeline,
            prefix,
            topics,
            has_batches,
            other_topics,
            stays,
            application,
            arrivals,
            seed: run.seed,
            distance,
        };
        world.start_application(Side::Source);
        world.wait_for_progress("before the faults");
        world
    }

    pub fn start_application(&self, side: Side) {
        let random = &mut Random::new(self.seed ^ (side as u64) << 63);
        let clusters = [side, side.other()].map(|side| self.site.bootstrap(side));
        let load = load::start(clusters[0], &self.topics, self.distance.is_some(), random);
        let groups = match self.has_batches {
            true => groups::start(clusters, &self.prefix, self.topics.copied(), random),
            false => Threads::default(),
        };
        *lock(&self.application) = Some(Application { side, load, groups });
        self.timeline.note("application", format_args!("starts at the {side}"));
    }

    /// Stops the groups first, so that they have unread records.
    pub fn stop_application(&self) {
        let Application { side, load, groups } = lock(&self.application).take().expect("the application runs");
        lock(&self.stays).push(Stay { side, groups: groups.stop(), continued_at: None });
        load.stop();
        self.timeline.note("application", format_args!("has stopped at the {side}"));
    }

    /// How many records of each partition a consumer of the target has received.
    pub fn arrived(&self) -> Vec<u64> {
        let counts = |topic| (0..PARTITIONS).map(move |partition| self.arrivals.count(topic, partition));
        self.topics.copied().into_iter().flat_map(counts).collect()
    }

    /// Waits until each partition has got further records twice. The first ones may have been on their way already.
    pub fn wait_for_progress(&self, when: &str) {
        for _ in 0..2 {
            let before = self.arrived();
            until(&format!("each partition is copied {when}"), || {
                self.arrived().iter().zip(&before).all(|(now, before)| now > before).then_some(())
            });
        }
    }

    /// Waits until the route reports that it has copied all current records of these topics.
    pub fn wait_until_copied(&self, from: Side, topics: &[&str]) {
        let ends = self.site.admin(from).ends(topics);
        let route = if from == Side::Source { ROUTE.to_owned() } else { format!("{ROUTE}-back") };
        self.fleet.wait_until_copied(&route, &ends);
    }

    /// With a distant source, a run shows nothing unless a worker has read a partition over several connections.
    pub fn check_ranges_were_read(&self) -> Result<(), String> {
        if self.distance.is_none() || !self.has_batches {
            return Ok(());
        }
        let logs = self.fleet.workers.iter().map(|worker| fs::read_to_string(&worker.log).expect("read a log"));
        match logs.map(|log| log.matches("reading over several connections").count()).sum() {
            0 => Err("no worker has read a partition over several connections".to_owned()),
            count => {
                self.timeline
                    .note("workers", format_args!("have begun {count} times to read over several connections"));
                Ok(())
            }
        }
    }

    /// Ends the run, and frees the brokers for the next one.
    pub fn delete_topics(self) {
        let Self { site, fleet, prefix, arrivals, .. } = self;
        drop((fleet, arrivals));
        for admin in [Side::Source, Side::Target].map(|side| site.admin(side)) {
            admin
                .topics()
                .keys()
                .filter(|topic| topic.starts_with(&prefix))
                .for_each(|topic| admin.delete_topic(topic));
        }
    }
}

#[track_caller]
pub fn until<T>(what: &str, look: impl FnMut() -> Option<T>) -> T {
    wait::until(what, TIMEOUT, look)
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
