//! Reads both clusters completely, and compares each partition.

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use common::config::ClusterConfig;
use common::ids::TopicPartition;
use kafka_core::client::record::Record;
use kafka_core::error::Error;

use super::producer::is_aborted;
use super::reader::Reader;

/// The content of all partitions on both clusters.
pub type Audit = BTreeMap<TopicPartition, Compared>;

/// The records of each partition, in order.
pub type Logs = BTreeMap<TopicPartition, Vec<RecordId>>;

/// A hash of the key, the value and the timestamp of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RecordId(pub u64);

/// The content of one partition on both clusters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compared {
    /// How many records the producers have had acknowledged.
    pub written: u64,
    /// Without the recovered ones.
    pub source: Contents,
    pub target: Contents,
    /// Records of the source that the target has only in the topic for stranded records.
    pub recovered: u64,
    /// Records that only one cluster has.
    pub unmatched: u64,
    /// Records of aborted transactions that a consumer of committed records has got. No other field counts them.
    pub aborted: u64,
}

/// The content of a partition. Records count in the order of their first arrival.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The number of different records.
    pub records: u64,
    /// The number of repeated records.
    pub repeated: u64,
    /// A checksum of all first arrivals, in order.
    pub checksum: u64,
}

pub fn read(cluster: &ClusterConfig, partitions: &[TopicPartition]) -> Result<Logs, Error> {
    let mut logs = Logs::from_iter(partitions.iter().map(|partition| (partition.clone(), Vec::new())));
    let read = Reader::from_start(cluster, partitions)?
        .read_to_end(|partition, record| logs.entry(partition.clone()).or_default().push(RecordId::of(record)));
    read.map(|()| logs).map_err(|error| error.context(format_args!("cluster {}", cluster.name)))
}

impl RecordId {
    pub const ABORTED: Self = Self(0);

    pub fn of(record: &Record<'_>) -> Self {
        let mut hasher = DefaultHasher::new();
        (record.timestamp_ms, record.key, record.value).hash(&mut hasher);
        if is_aborted(record) { Self::ABORTED } else { Self(hasher.finish()) }
    }
}

impl Compared {
    pub fn of(written: u64, source: &[RecordId], target: &[RecordId], recovered: &[RecordId]) -> Self {
        let set = |ids: &[RecordId]| HashSet::<RecordId>::from_iter(committed(ids));
        let at_source = set(source);
        let at_target = set(target);
        let only_recovered = &set(recovered) - &at_target;
        let mut target_contents = Contents::of(committed(target));
        target_contents.repeated += (committed(recovered).count() - only_recovered.len()) as u64;
        Self {
            written,
            source: Contents::of(committed(source).filter(|id| !only_recovered.contains(id))),
            target: target_contents,
            recovered: only_recovered.intersection(&at_source).count() as u64,
            unmatched: at_source.symmetric_difference(&(&at_target | &only_recovered)).count() as u64,
            aborted: [source, target, recovered].concat().iter().filter(|id| **id == RecordId::ABORTED).count() as u64,
        }
    }

    /// Whether the first arrivals of all records are the same, in the same order.
    pub fn is_equal(&self) -> bool {
        self.unmatched == 0 && self.source.checksum == self.target.checksum
    }

    /// Acknowledged records that the source lacks.
    pub fn lost_at_source(&self) -> u64 {
        self.written.saturating_sub(self.source.records + self.recovered)
    }

    /// Records that one cluster lacks, or both.
    pub fn lost(&self) -> u64 {
        self.unmatched.max(self.lost_at_source())
    }

    pub fn repeated(&self) -> u64 {
        self.source.repeated + self.target.repeated
    }
}

fn committed(ids: &[RecordId]) -> impl Iterator<Item = RecordId> {
    ids.iter().copied().filter(|id| *id != RecordId::ABORTED)
}

impl Contents {
    fn of(ids: impl Iterator<Item = RecordId>) -> Self {
        let mut seen = HashSet::new();
        let mut contents = Self::default();
        for id in ids {
            if seen.insert(id) {
                contents = contents.followed_by(Self { records: 1, repeated: 0, checksum: id.0 });
            } else {
                contents.repeated += 1;
            }
        }
        contents
    }

    /// The sum of several partitions, in order.
    pub fn sum(contents: impl IntoIterator<Item = Self>) -> Self {
        contents.into_iter().fold(Self::default(), Self::followed_by)
    }

    /// Not commutative, so a different order gives a different checksum.
    fn followed_by(self, next: Self) -> Self {
        Self {
            records: self.records + next.records,
            repeated: self.repeated + next.repeated,
            checksum: self.checksum.rotate_left(7).wrapping_mul(0x0100_0000_01B3) ^ next.checksum,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a record, and `!` an aborted one.
    fn compare(source: &str, target: &str, recovered: &str) -> Compared {
        let id = |letter| if letter == '!' { RecordId::ABORTED } else { RecordId(u64::from(letter)) };
        let [source, target, recovered] = [source, target, recovered].map(|log| Vec::from_iter(log.chars().map(id)));
        Compared::of(4, &source, &target, &recovered)
    }

    #[test]
    fn each_kind_of_difference_has_its_own_count() {
        // The last three: lost, repeated, aborted.
        for (source, target, recovered, is_equal, expected) in [
            ("abcd", "abcd", "", true, [0, 0, 0]),
            ("abcd", "abcbcd", "", true, [0, 2, 0]),
            ("abcd", "abdc", "", false, [0, 0, 0]),
            ("abcd", "abd", "", false, [1, 0, 0]),
            ("abd", "abd", "", true, [1, 0, 0]),
            ("abd", "abcd", "", false, [1, 0, 0]),
            ("abcd", "a!b!cd", "", true, [0, 0, 2]),
            ("abcd", "ad", "bc", true, [0, 0, 0]),
            ("abcd", "ad", "b", false, [1, 0, 0]),
            ("abcd", "abd", "bcc", true, [0, 2, 0]),
            ("abcdd", "abcd", "", true, [0, 1, 0]),
        ] {
            let compared = compare(source, target, recovered);
            let found = (compared.is_equal(), [compared.lost(), compared.repeated(), compared.aborted]);
            assert_eq!(found, (is_equal, expected), "{source} {target} {recovered}");
        }
    }
}
