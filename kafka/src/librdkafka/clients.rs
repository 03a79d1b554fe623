//! Creates librdkafka's clients. The user's properties take effect, except for the settings that correctness depends on.

use std::fs::File;
use std::io::Read;
use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::TopicPartition;

use super::outage::Outage;
use super::sink::{Compression, LibrdkafkaSink};
use super::source::LibrdkafkaSource;
use crate::auth::oauth::{self, Provider};
use crate::client::sink::SinkBounds;
use crate::client::source::SourceBounds;
use crate::error::{Error, ErrorKind};
use crate::ffi::client::{Client, Kind};
use crate::properties::Role;
use crate::settings::{REVOKED, Settings};

/// librdkafka wants a group of each consumer. Nobody commits under this one.
const READER_GROUP: &str = "replisome-reader";

/// The smallest value that librdkafka takes for `message.max.bytes`.
const MESSAGE_BYTES_MIN: usize = 1_000;

/// How long a broker may leave a request without an answer before its connection is taken for dead.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Smaller records are counted with this size when they are read ahead: each takes memory beside its key and value.
const QUEUED_RECORD_BYTES: usize = 1 << 10;

/// librdkafka's largest value of its byte settings.
const BYTES_MAX: usize = i32::MAX as usize;

pub(crate) fn source(cluster: &ClusterConfig, bounds: SourceBounds) -> Result<LibrdkafkaSource, Error> {
    let settings = Settings::of(cluster, Role::Consumer)?.source(bounds);
    let client = settings.client(cluster, Kind::Source)?;
    let fetch_wait = Duration::from_millis(settings.number("fetch.wait.max.ms").unwrap_or_default());
    Ok(LibrdkafkaSource::new(client, Outage::new(cluster.name.clone()), SILENCE_MAX + fetch_wait))
}

pub(crate) fn sink(cluster: &ClusterConfig, bounds: SinkBounds) -> Result<LibrdkafkaSink, Error> {
    let settings = Settings::of(cluster, Role::Producer)?.sink(bounds);
    let compression = match settings.values.get("compression.type").map(String::as_str) {
        None => Compression::Unset,
        Some("none") => Compression::Forbidden,
        Some(_) => Compression::On,
    };
    let client = settings.client(cluster, Kind::Sink)?;
    Ok(LibrdkafkaSink::new(client, bounds, compression, Outage::new(cluster.name.clone())))
}

impl Settings {
    fn consumer(&mut self, group: &str) -> &mut Self {
        self.set("group.id", group).set("enable.auto.commit", false).set("enable.auto.offset.store", false);
        self.set("isolation.level", "read_committed")
    }

    fn source(mut self, bounds: SourceBounds) -> Self {
        self.consumer(READER_GROUP).set("auto.offset.reset", "error").set("enable.partition.eof", true);
        self.default("check.crcs", true);
        // The client sends a request while less than this is queued. An answer stays in memory until its last record is taken, so
        // the two that then exist fill the bound.
        let queued_bytes = bounds.queued_bytes / 4;
        self.set("queued.max.messages.kbytes", (queued_bytes / 1024).clamp(1, 2_097_151));
        self.set("queued.min.messages", (queued_bytes / QUEUED_RECORD_BYTES).clamp(1, 10_000_000));
        self.set("fetch.queue.backoff.ms", 10);
        self.fetching(bounds).default("fetch.error.backoff.ms", 100);
        self.set("message.max.bytes", MESSAGE_BYTES_MIN); // `fetch.max.bytes` must not be below it
        // A broker returns at least one batch, however large.
        self.set("receive.message.max.bytes", BYTES_MAX);
        // A topic that vanishes is noticed soon.
        self.default("topic.metadata.refresh.interval.ms", 2_000).set("topic.metadata.propagation.max.ms", 2_000);
        self
    }

    fn sink(mut self, bounds: SinkBounds) -> Self {
        self.set("enable.idempotence", true).set("acks", "all").set("enable.gapless.guarantee", true);
        self.set("message.timeout.ms", 0).set("max.in.flight", 5).set("delivery.report.only.error", false);
        self.default("linger.ms", 5);
        let given = self.number("batch.size").and_then(|bytes| usize::try_from(bytes).ok());
        self.set("batch.size", bounds.batch_bytes.min(given.unwrap_or(usize::MAX)).clamp(1, BYTES_MAX));
        // The sink keeps the bound itself: the client's would refuse a record larger than it for ever.
        self.set("queue.buffering.max.kbytes", BYTES_MAX).set("queue.buffering.max.messages", 10_000_000);
        // A topic that is really missing ends the sink, so a new one gets time to become known to every broker.
        self.set("topic.metadata.propagation.max.ms", 5_000);
        // What a topic takes is known to the caller; batches are bounded by `batch.size`.
        self.set("message.max.bytes", 1_000_000_000);
        self
    }

    fn client(&self, cluster: &ClusterConfig, kind: Kind) -> Result<Client, Error> {
        let known = self.values.iter().filter(|(name, _)| !oauth::is_setting(name));
        let properties: Vec<_> = known.map(|(name, value)| (name.as_str(), value.as_str())).collect();
        Client::new(kind, &properties, self.parties.clone(), Provider::of(&self.values)).map_err(|reason| {
            Error::new(ErrorKind::Config, format!("cluster {}: {}", cluster.name, self.explain(&reason)))
        })
    }

    /// Why librdkafka made no client. It names the property, but neither the file nor why that could not be read.
    fn explain(&self, reason: &str) -> String {
        let Some(path) = self.values.get(REVOKED).filter(|_| reason.contains(REVOKED)) else {
            return reason.to_owned();
        };
        let reason = match File::open(path).and_then(|mut file| file.read(&mut [0])) {
            Ok(_) => reason.to_owned(),
            Err(error) => format!("the file cannot be read: {error}"),
        };
        format!("property {REVOKED}={path}: {reason}")
    }
}

/// A partition's number as librdkafka has it.
pub(super) fn partition_number(place: &TopicPartition) -> Result<i32, Error> {
    i32::try_from(place.partition.0)
        .map_err(|_| Error::new(ErrorKind::UnknownTopic, format!("{place}: no cluster has so many partitions")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a lane with this memory for reading asks for: of all partitions of a broker, of one partition, and how many
    /// records it reads ahead.
    fn reads(queued_bytes: usize, given: &[(&str, &str)]) -> [u64; 3] {
        let values = given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let settings = Settings { values, parties: None }.source(SourceBounds { queued_bytes });
        ["fetch.max.bytes", "max.partition.fetch.bytes", "queued.min.messages"]
            .map(|name| settings.number(name).unwrap())
    }

    #[test]
    fn six_partitions_fill_a_link_with_a_long_delay() {
        // The default memory of a mirror, half of it for reading.
        let memory_bytes = 48 << 20;
        // 80 MB/s with 150 ms, and as much time again to transfer and handle an answer.
        let needed = 80_000_000 * 300 / 1000;
        for lanes in [1, 2, 3, 6] {
            let [request, partition, _] = reads(memory_bytes / lanes, &[]);
            let lanes = lanes as u64;
            assert!(lanes * request.min(partition * 6 / lanes) >= needed, "{lanes} lanes: {request}, {partition}");
        }
    }

    #[test]
    fn lanes_read_ahead_no_more_records_together_than_one_alone() {
        let [.., one] = reads(48 << 20, &[]);
        for lanes in [2, 8, 48] {
            let [.., each] = reads((48 << 20) / lanes, &[]);
            assert_eq!(each * lanes as u64, one);
        }
    }

    #[test]
    fn sizes_that_the_user_gives_take_effect() {
        let given = [("fetch.max.bytes", "70000000"), ("max.partition.fetch.bytes", "9000000")];
        assert_eq!(reads(48 << 20, &given)[..2], [70_000_000, 9_000_000]);
    }
}
