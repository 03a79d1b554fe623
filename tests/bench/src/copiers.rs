//! What copies the topics, and what it costs.

use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::mirror::Mirror;
use replisome_tests::{compare, contents, mirror_maker_2, process, wait};

use crate::workloads::{Filled, Workload};

const DEADLINE: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Copier {
    Batches,
    Records,
    /// The engine `batches` of the binary that `REPLISOME_PREVIOUS` names.
    Previous,
    #[value(name = "mm2")]
    MirrorMaker2,
}

/// What one copy cost.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    pub cpu: Duration,
    pub wall: Duration,
    pub rss_peak_bytes: u64,
}

impl Copier {
    pub fn name(self) -> &'static str {
        match self {
            Self::Batches => "batches",
            Self::Records => "records",
            Self::Previous => "previous",
            Self::MirrorMaker2 => "MirrorMaker 2",
        }
    }

    /// A mirror with this engine.
    pub fn mirror(self, source: &str, target: &str, group: &str, topic: &str) -> Mirror {
        let mirror = Mirror::new(source, target, group, topic);
        match self {
            Self::Previous => mirror
                .binary(process::previous_binary().expect("REPLISOME_PREVIOUS is set"))
                .flags(["--engine", "batches"]),
            _ => mirror.flags(["--engine", self.name()]),
        }
    }

    /// Copies the topic, and checks that both sides are equal.
    pub fn copy(self, workload: &Workload, filled: &Filled, source: &str, target: &str, run: usize) -> Cost {
        let topic = workload.topic();
        let admin = Admin::new(target);
        let partitions = Admin::new(source).partitions(&topic);
        admin.create_topic(&topic, partitions, &[("retention.ms", "-1")]);
        // Waits until each partition has a leader.
        (0..partitions).for_each(|partition| _ = admin.offsets(&topic, partition, true));
        let cost = match self {
            Self::Batches | Self::Records | Self::Previous => {
                let group = format!("bench-{}-{}-{run}", workload.name, self.name());
                let mirror = self.mirror(source, target, &group, &topic);
                let started = Instant::now();
                let (_, exit) = mirror.run_until_end(DEADLINE);
                Cost { cpu: exit.cpu, wall: started.elapsed(), rss_peak_bytes: exit.rss_peak_bytes }
            }
            Self::MirrorMaker2 => with_mirror_maker(&topic, filled, source, target, workload.codec),
        };
        compare::assert_equal_hashes(&filled.hashes, &contents::hashes(target, &topic));
        admin.delete_topic(&topic);
        wait::until_true("the topic is deleted", DEADLINE, || !admin.topics().contains_key(&topic));
        cost
    }
}

/// The start of the JVM does not count: it ends with the first record.
fn with_mirror_maker(topic: &str, filled: &Filled, source: &str, target: &str, codec: &str) -> Cost {
    let admin = Admin::new(target);
    let arrived = || admin.ends(&[topic]).values().sum::<i64>() as u64;
    let mut running = mirror_maker_2::start(source, target, topic, codec);
    wait::until_true("MirrorMaker 2 copies", DEADLINE, || {
        running.assert_runs();
        arrived() > 0
    });
    let (started, before) = (Instant::now(), running.cpu());
    wait::until_true("MirrorMaker 2 has copied all", DEADLINE, || {
        running.assert_runs();
        arrived() >= filled.records
    });
    Cost { cpu: running.cpu() - before, wall: started.elapsed(), rss_peak_bytes: running.rss_peak_bytes() }
}
