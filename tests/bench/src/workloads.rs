//! The topics that are copied.

use replisome_tests::admin::Admin;
use replisome_tests::contents::{self, Hashes};
use replisome_tests::kafka_cluster::KafkaCluster;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::random::Random;

#[derive(Clone, Copy, Debug)]
pub struct Workload {
    pub name: &'static str,
    pub records: u64,
    pub record_bytes: usize,
    /// The maximum size of a batch in bytes, before compression.
    pub batch_bytes: usize,
    pub codec: &'static str,
    pub partitions: i32,
}

/// One million records of 1,000 bytes.
const LARGE: Workload = Workload {
    name: "1000-byte",
    records: 1_000_000,
    record_bytes: 1_000,
    batch_bytes: 65_536,
    codec: "none",
    partitions: 6,
};

/// As many bytes and batches as `LARGE` after compression, which halves them.
const COMPRESSED: Workload = Workload { records: 2 * LARGE.records, batch_bytes: 2 * LARGE.batch_bytes, ..LARGE };

pub const WORKLOADS: &[Workload] = &[
    LARGE,
    Workload { name: "100-byte", records: 5_000_000, record_bytes: 100, ..LARGE },
    Workload { name: "lz4", codec: "lz4", ..COMPRESSED },
    Workload { name: "zstd", codec: "zstd", ..COMPRESSED },
    Workload { name: "ten-per-batch", record_bytes: 100, batch_bytes: 1_150, ..LARGE },
    Workload { name: "64-partitions", partitions: 64, ..LARGE },
];

/// A filled topic.
pub struct Filled {
    pub hashes: Hashes,
    /// The size of its batches in bytes, as they are stored and transferred.
    pub bytes: u64,
    pub records: u64,
}

impl Workload {
    /// The same with fewer records, in thousandths.
    pub fn scaled(self, size: u32) -> Self {
        Self { records: self.records * u64::from(size) / 1_000, ..self }
    }

    pub fn topic(&self) -> String {
        format!("bench-{}", self.name)
    }

    /// Creates and fills the topic.
    pub fn fill(&self, cluster: &KafkaCluster) -> Filled {
        let (topic, bootstrap) = (self.topic(), cluster.bootstrap());
        Admin::new(bootstrap).create_topic(&topic, self.partitions, &[("retention.ms", "-1")]);
        let batch = self.batch_bytes.to_string();
        let producer = Producer::with(
            bootstrap,
            &[("batch.size", &batch), ("linger.ms", "50"), ("compression.codec", self.codec)],
        );
        // Half of each value is random, so that it can be compressed to about a half.
        let mut random = Random::new(1);
        let noise = random.bytes(1 << 20);
        for number in 0..self.records {
            let key = number.to_be_bytes().to_vec();
            let half = (self.record_bytes - key.len()) / 2;
            let from = (number as usize * 7_919) % (noise.len() - half);
            let mut value = noise[from..from + half].to_vec();
            value.resize(self.record_bytes - key.len(), b'x');
            producer.send(&topic, &NewRecord::new((number % self.partitions as u64) as i32, key, value));
        }
        producer.flush();
        let hashes = contents::hashes(bootstrap, &topic);
        let bytes = (0..self.partitions).map(|partition| cluster.stored_bytes(&topic, partition)).sum();
        Filled { hashes, bytes, records: self.records }
    }
}
