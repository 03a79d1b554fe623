//! A mirror that crashes: no record is lost, and first arrivals keep their order. The engine `batches` repeats no record. The
//! engine `records` repeats only those that had arrived after the last stored offset.

mod compression;
mod deaths;

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::child::Signal;
use replisome_tests::compare::assert_nothing_lost;
use replisome_tests::contents;
use replisome_tests::engine::Engine;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, Pace, STEADY, fill};
use replisome_tests::mirror::Mirror;
use replisome_tests::process::Replisome;
use replisome_tests::random::Random;
use replisome_tests::wait;
use replisome_tests::with_both_engines;

use deaths::Deaths;

const MINUTE: Duration = Duration::from_secs(60);
const PARTITIONS: i32 = 4;
const SIGABRT: i32 = 6;
/// 4,000 records per second over all partitions.
const PACE: Pace = Pace { interval: Duration::from_millis(40), batch: 40, value_len: 80, ..STEADY };

/// A mirror under load that crashes repeatedly.
struct Scene {
    topic: &'static str,
    engine: Engine,
    mirror: Mirror,
    load: Load,
    deaths: Deaths,
}

impl Scene {
    /// Creates a topic with a large backlog, and starts a load on it.
    fn new(name: &str, engine: Engine) -> Self {
        let topic = engine.prefixed(name);
        let (source, target) = shared();
        Admin::new(source.bootstrap()).create_topic(topic, PARTITIONS, &[]);
        fill(source.bootstrap(), topic, PARTITIONS, 20_000, 80);
        let places: Vec<(&str, i32)> = (0..PARTITIONS).map(|partition| (topic, partition)).collect();
        let load = Load::start(source.bootstrap(), &places, PACE);
        let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic);
        let mirror = mirror.flags(["--num.streams", "2", "--engine", engine.name()]);
        Self { topic, engine, mirror, load, deaths: Deaths::new(topic, topic, PARTITIONS) }
    }

    /// Waits until a new record arrives.
    fn wait_for_an_arrival(&self, running: &Replisome) {
        let admin = Admin::new(shared().1.bootstrap());
        let before = deaths::ends(&admin, self.topic, PARTITIONS);
        let moved = || (deaths::ends(&admin, self.topic, PARTITIONS) != before).then_some(());
        assert!(wait::until_or_none(MINUTE, moved).is_some(), "nothing arrives\n{}", running.tail());
    }

    /// Lets the mirror finish, and checks the results.
    fn judge(self) {
        let (source, target) = shared();
        let loaded = self.load.stop();
        let (finished, _) = self.mirror.run_until_end(2 * MINUTE);
        let read = |bootstrap| contents::hashes(bootstrap, self.topic);
        let (expected, found) = (read(source.bootstrap()), read(target.bootstrap()));
        let duplicates: usize = assert_nothing_lost(&expected, &found).into_values().sum();
        let records: usize = contents::counts(&expected).into_values().sum();
        eprintln!(
            "{}: {records} records, {loaded} of them written between crashes; {duplicates} duplicates",
            self.topic
        );
        self.engine.assert_duplicates_after_crash(duplicates);
        self.deaths.assert_only_unstored_records_repeat(&found);
        drop(finished);
    }
}

with_both_engines!(a_mirror_killed_at_random_times_repeats_only_what_its_engine_allows);
fn a_mirror_killed_at_random_times_repeats_only_what_its_engine_allows(engine: Engine) {
    let mut random = Random::for_test();
    let mut scene = Scene::new("crashes-random", engine);
    for number in 0..10 {
        let mut running = scene.mirror.start();
        // In every second round, kill the mirror while it is copying; in the others, it may still be starting.
        if number % 2 == 1 {
            scene.wait_for_an_arrival(&running);
        }
        let (started, moment) = (Instant::now(), Duration::from_millis(random.below(1_500)));
        wait::until_true("the random time has passed", MINUTE, || started.elapsed() >= moment);
        assert_eq!(running.try_wait(), None, "the mirror ended by itself\n{}", running.tail());
        running.kill();
        scene.deaths.record(&format!("kill {number} after {moment:?}"));
    }
    scene.judge();
}

with_both_engines!(a_mirror_that_dies_at_each_crash_point_repeats_only_what_its_engine_allows);
fn a_mirror_that_dies_at_each_crash_point_repeats_only_what_its_engine_allows(engine: Engine) {
    let mut random = Random::for_test();
    let mut scene = Scene::new("crashes-points", engine);
    let places = [
        ("after-claim", 1 + random.below(4)),
        ("after-poll", 1 + random.below(300)),
        ("after-produce", 1 + random.below(300)),
        ("before-checkpoint", 1 + random.below(4)),
        ("after-checkpoint", 1 + random.below(4)),
        ("in-release", 1),
    ];
    for (place, passages) in places {
        let plan = format!("{place}:{passages}");
        let mut running = scene.mirror.start_with(&[("REPLISOME_CRASH_AT", &plan)]);
        if place == "in-release" {
            scene.wait_for_an_arrival(&running);
            running.signal(Signal::Terminate);
        }
        let exit = running.wait(MINUTE);
        assert_eq!(exit.signal, Some(SIGABRT), "{plan}: {exit:?}\n{}", running.tail());
        scene.deaths.record(&plan);
    }
    scene.judge();
}
