//! The backlogs that are copied, and over which links.

use std::path::PathBuf;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::contents::{self, Hashes};
use replisome_tests::kafka_cluster::KafkaCluster;
use replisome_tests::load::millis_ago;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::random::Random;
use replisome_tests::schema_registry::framed;

use crate::brokers::Buffers;
use crate::copiers::Copier::{self, Batches, Identical, MirrorMaker1, MirrorMaker2, Records, Relay};
use crate::registries::Registries;

pub const TOPIC: &str = "backlog";
/// The filter drops the records with this header.
pub const DROPPED_HEADER: &str = "local";

pub struct Case {
    pub name: &'static str,
    pub workload: Workload,
    pub link: Link,
    pub copiers: &'static [Copier],
    pub buffers: Buffers,
    /// Set at the target before this case. It stays so.
    pub producer_expiry: Option<Duration>,
}

/// How a copier reaches the brokers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Link {
    Plain,
    /// On both sides.
    Tls,
    /// With a round trip of so many milliseconds to one side.
    FarSource(u64),
    FarTarget(u64),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Workload {
    pub records: u64,
    record_bytes: usize,
    /// The maximum size of a batch in bytes, before compression.
    batch_bytes: usize,
    pub codec: &'static str,
    pub partitions: i32,
    /// The age of the timestamps. Beyond the target's producer expiry, a partition has only one batch in flight.
    age_hours: u32,
    pub transform: Transform,
}

/// What a copier must do with the records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transform {
    None,
    /// Drop every second record of each partition, so that no batch stays whole.
    Filter,
    /// Change the schema id of each value.
    Translate,
}

/// Two gigabytes, so that the JVMs compile their code during only a small part of a copy.
const LARGE: Workload = Workload {
    records: 2_000_000,
    record_bytes: 1_000,
    batch_bytes: 64 << 10,
    codec: "none",
    partitions: 6,
    age_hours: 0,
    transform: Transform::None,
};
/// The same amount in batches of Java's default size.
const SMALL: Workload = Workload { records: 4_000_000, record_bytes: 500, batch_bytes: 16 << 10, ..LARGE };
const HALF: Workload = Workload { records: 1_000_000, ..LARGE };
const WEEK_OLD: Workload = Workload { records: 400_000, age_hours: 7 * 24, ..LARGE };
pub const TWELVE_PARTITIONS: Workload = Workload { records: 300_000, partitions: 12, ..LARGE };

pub const BETWEEN_REGIONS: Link = Link::FarSource(70);

const MAIN: &[Copier] = &[Batches, MirrorMaker2, Relay];

const fn case(name: &'static str, workload: Workload, link: Link, copiers: &'static [Copier]) -> Case {
    Case { name, workload, link, copiers, buffers: Buffers::Tuned, producer_expiry: None }
}

/// A source in another region whose brokers nobody has tuned.
const fn untuned(name: &'static str, workload: Workload) -> Case {
    Case { buffers: Buffers::Default, ..case(name, workload, BETWEEN_REGIONS, &[Batches, MirrorMaker2]) }
}

/// Neighbours with the same workload share one topic.
pub const CASES: &[Case] = &[
    case("plain-64k", LARGE, Link::Plain, &[Batches, Identical, Records, MirrorMaker2, MirrorMaker1, Relay]),
    case("tls-64k", LARGE, Link::Tls, &[Batches, Records, MirrorMaker2, Relay]),
    case("filter-64k", Workload { transform: Transform::Filter, ..LARGE }, Link::Plain, &[Batches, MirrorMaker2]),
    case("translate-64k", Workload { transform: Transform::Translate, ..LARGE }, Link::Plain, &[Batches]),
    case("plain-16k", SMALL, Link::Plain, MAIN),
    case("tls-16k", SMALL, Link::Tls, MAIN),
    case("lz4", Workload { codec: "lz4", ..LARGE }, Link::Plain, MAIN),
    case("1000-partitions", Workload { partitions: 1_000, ..HALF }, Link::Plain, MAIN),
    case("ten-per-batch", Workload { record_bytes: 100, batch_bytes: 1_150, ..HALF }, Link::Plain, MAIN),
    case("read-50ms", HALF, Link::FarSource(50), MAIN),
    case("read-150ms", HALF, Link::FarSource(150), MAIN),
    case("write-50ms", HALF, Link::FarTarget(50), MAIN),
    case("write-150ms", HALF, Link::FarTarget(150), MAIN),
    case(
        "write-150ms-old",
        Workload { records: 400_000, age_hours: 2, ..LARGE },
        Link::FarTarget(150),
        &[Batches, MirrorMaker2],
    ),
    case("write-150ms-week", WEEK_OLD, Link::FarTarget(150), &[Batches, MirrorMaker2]),
    Case {
        producer_expiry: Some(Duration::from_hours(8 * 24)),
        ..case("write-150ms-week-raised", WEEK_OLD, Link::FarTarget(150), &[Batches])
    },
    untuned("untuned-one", Workload { records: 200_000, partitions: 1, ..LARGE }),
    untuned("untuned-six", Workload { records: 600_000, ..LARGE }),
];

/// The topic with a workload.
pub struct Filled {
    pub workload: Workload,
    /// Of the records that the target must get.
    pub hashes: Hashes,
    pub registries: Option<Registries>,
    /// The files with its batches, and their size in bytes. The batches are transferred as they are stored.
    pub segments: Vec<PathBuf>,
    pub bytes: u64,
}

impl Case {
    /// Whether one copy is enough: the link limits its speed, or the copier is no part of the main comparison.
    pub fn is_measured_once(&self, copier: Copier) -> bool {
        self.link.round_trip().is_some() || matches!(copier, Identical | Records | MirrorMaker1)
    }
}

impl Link {
    pub fn round_trip(self) -> Option<Duration> {
        match self {
            Self::Plain | Self::Tls => None,
            Self::FarSource(ms) | Self::FarTarget(ms) => Some(Duration::from_millis(ms)),
        }
    }
}

impl Workload {
    /// The same with fewer records, in thousandths.
    pub fn scaled(self, size: u32) -> Self {
        Self { records: self.records * u64::from(size) / 1_000, ..self }
    }

    /// Creates and fills the topic.
    pub fn fill(self, cluster: &KafkaCluster) -> Filled {
        eprintln!("writing {self:?}");
        let bootstrap = cluster.bootstrap();
        Admin::new(bootstrap).create_topic(TOPIC, self.partitions, &[]);
        let batch = self.batch_bytes.to_string();
        let settings = [("batch.size", &*batch), ("linger.ms", "1000"), ("compression.codec", self.codec)];
        let producer = Producer::with(bootstrap, &settings);
        // Half of each value is random, so that it can be compressed to about a half.
        let noise = Random::new(1).bytes(1 << 20);
        let timestamp = millis_ago(Duration::from_hours(self.age_hours.into()));
        let registries = (self.transform == Transform::Translate).then(Registries::start);
        let mut hashes: Hashes = (0..self.partitions).map(|partition| (partition, Vec::new())).collect();
        for number in 0..self.records {
            let key = number.to_be_bytes().to_vec();
            let half = (self.record_bytes - key.len()) / 2;
            let from = (number as usize * 7_919) % (noise.len() - half);
            let mut value = noise[from..from + half].to_vec();
            value.resize(self.record_bytes - key.len(), b'x');
            let mut record = NewRecord::new((number % self.partitions as u64) as i32, key, value);
            record.timestamp = Some(timestamp);
            let is_dropped = self.transform == Transform::Filter && (number / self.partitions as u64).is_multiple_of(2);
            if is_dropped {
                record.headers.push((DROPPED_HEADER.to_owned(), None));
            }
            let mut copy = record.clone();
            if let Some(registries) = &registries {
                record.value = record.value.map(|data| framed(registries.source_id, &data));
                copy.value = copy.value.map(|data| framed(registries.target_id, &data));
            }
            producer.send(TOPIC, &record);
            if !is_dropped {
                hashes.entry(copy.partition).or_default().push(contents::hash_of(&copy));
            }
        }
        producer.flush();
        let partitions = || 0..self.partitions;
        Filled {
            workload: self,
            hashes,
            registries,
            segments: partitions().flat_map(|partition| cluster.segments(TOPIC, partition)).collect(),
            bytes: partitions().map(|partition| cluster.stored_bytes(TOPIC, partition)).sum(),
        }
    }
}

impl Filled {
    pub fn delete(self, cluster: &KafkaCluster) {
        Admin::new(cluster.bootstrap()).delete_topic(TOPIC);
    }
}
