//! Makes clients. The user's properties take effect, except for the settings that correctness depends on.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use common::blocking::Blocking;
use common::config::ClusterConfig;
use common::file::{self, VALUE_MIB_MAX};
use common::ids::TopicPartition;

use super::admin::{FORGETS_AFTER, LibrdkafkaAdmin};
use super::offsets::{LibrdkafkaOffsets, Stores};
use super::outage::Outage;
use super::sink::{Compression, LibrdkafkaSink};
use super::source::LibrdkafkaSource;
use crate::auth::oauth::{self, Provider};
use crate::auth::tls::{self, Parties};
use crate::client::Clients;
use crate::client::admin::ClusterAdmin;
use crate::client::offsets::OffsetStore;
use crate::client::sink::SinkBounds;
use crate::client::source::SourceBounds;
use crate::error::{Error, ErrorKind};
use crate::ffi::client::{Client, Kind};
use crate::properties::{Role, client_config, client_tls, has_references, named_files};
use crate::wire::WireBatchClient;

/// Makes librdkafka's clients.
#[derive(Clone, Copy, Debug, Default)]
pub struct LibrdkafkaClients;

/// librdkafka wants a group of each consumer. Nobody commits under this one.
const READER_GROUP: &str = "replisome-reader";

/// What is read at most by one Fetch request: half of what may be read ahead, within these bounds. A larger record comes alone.
const FETCH_BYTES: (usize, usize) = (1 << 20, 48 << 20);

/// The one file that librdkafka itself reads when it makes a client.
const REVOKED: &str = "ssl.crl.location";

/// The smallest value that librdkafka takes for `message.max.bytes`.
const MESSAGE_BYTES_MIN: usize = 1_000;

/// How long a broker may leave a request without an answer before its connection is taken for dead.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(5);

/// What a Fetch request reads of one partition. Six partitions fill the request of a lane with the default memory, whether
/// they have one lane or more. More of it would make quiet partitions wait longer for busy ones.
const PARTITION_FETCH_BYTES: usize = 4 << 20;

/// Smaller records are counted with this size when they are read ahead: each takes memory beside its key and value.
const QUEUED_RECORD_BYTES: usize = 1 << 10;

/// librdkafka's largest value of its byte settings.
const BYTES_MAX: usize = i32::MAX as usize;

impl Blocking for LibrdkafkaClients {}

impl Clients for LibrdkafkaClients {
    type Source = LibrdkafkaSource;
    type Sink = LibrdkafkaSink;
    type BatchClient = WireBatchClient;

    fn source(&self, cluster: &ClusterConfig, bounds: SourceBounds) -> Result<LibrdkafkaSource, Error> {
        let settings = Settings::of(cluster, Role::Consumer)?.source(bounds);
        let client = settings.client(cluster, Kind::Source)?;
        let fetch_wait = Duration::from_millis(settings.number("fetch.wait.max.ms").unwrap_or_default());
        Ok(LibrdkafkaSource::new(client, Outage::new(cluster.name.clone()), SILENCE_MAX + fetch_wait))
    }

    fn sink(&self, cluster: &ClusterConfig, bounds: SinkBounds) -> Result<LibrdkafkaSink, Error> {
        let settings = Settings::of(cluster, Role::Producer)?.sink(bounds);
        let compression = match settings.values.get("compression.type").map(String::as_str) {
            None => Compression::Unset,
            Some("none") => Compression::Forbidden,
            Some(_) => Compression::On,
        };
        let client = settings.client(cluster, Kind::Sink)?;
        Ok(LibrdkafkaSink::new(client, bounds, compression, Outage::new(cluster.name.clone())))
    }

    fn batch_client(
        &self,
        source: &ClusterConfig,
        target: &ClusterConfig,
        bounds: SourceBounds,
    ) -> Result<WireBatchClient, Error> {
        let source = Settings::of(source, Role::Consumer)?.source(bounds);
        let target = Settings::of(target, Role::Producer)?;
        WireBatchClient::new(&source.values, &target.values)
    }

    fn admin(&self, cluster: &ClusterConfig) -> Result<Arc<dyn ClusterAdmin>, Error> {
        let settings = Settings::of(cluster, Role::Admin)?.admin();
        let client = settings.client(cluster, Kind::Admin)?;
        Ok(Arc::new(LibrdkafkaAdmin::new(client, settings.values)))
    }

    fn offset_store(&self, cluster: &ClusterConfig) -> Result<Box<dyn OffsetStore>, Error> {
        let settings = Settings::of(cluster, Role::Consumer)?;
        settings.clone().offsets(READER_GROUP).client(cluster, Kind::Offsets)?;
        let cluster = cluster.clone();
        Ok(Box::new(Stores::new(move |group| {
            let settings = settings.clone().offsets(group);
            let (cluster, values) = (cluster.clone(), settings.values.clone());
            LibrdkafkaOffsets::new(Box::new(move || settings.client(&cluster, Kind::Offsets)), values, group)
        })))
    }

    fn secrets(&self, cluster: &ClusterConfig) -> Option<u64> {
        let files = named_files(&cluster.properties).ok()?;
        if files.is_empty() && !has_references(&cluster.properties) {
            return None;
        }
        let mut hasher = DefaultHasher::new();
        client_config(cluster, Role::Consumer).ok()?.hash(&mut hasher);
        for path in files {
            file::read(path, VALUE_MIB_MAX).ok()?.hash(&mut hasher);
        }
        Some(hasher.finish())
    }
}

/// Settings by librdkafka's names, and the certificates with TLS.
#[derive(Clone)]
struct Settings {
    /// What the user gave, defaults for the rest, and what correctness depends on.
    values: BTreeMap<String, String>,
    parties: Option<Parties>,
}

impl Settings {
    fn of(cluster: &ClusterConfig, role: Role) -> Result<Self, Error> {
        let mut settings = Self { values: client_config(cluster, role)?, parties: None };
        // These files are read later, and the first by OpenSSL, which has no limit.
        for (key, path) in
            [REVOKED, "https.ca.location"].into_iter().filter_map(|key| settings.values.get_key_value(key))
        {
            if let Err(error) = file::read(path, VALUE_MIB_MAX)
                && error.kind() == io::ErrorKind::FileTooLarge
            {
                return Err(Error::new(
                    ErrorKind::Config,
                    format!("cluster {}: property {key}={path}: {error}", cluster.name),
                ));
            }
        }
        if settings.values.get("security.protocol").is_some_and(|protocol| protocol.ends_with("ssl")) {
            let wrong = |text| Error::new(ErrorKind::Config, format_args!("cluster {}: {text}", cluster.name));
            let (config, parties) = tls::load(&client_tls(cluster)?).map_err(wrong)?;
            settings.values.extend(config);
            settings.parties = Some(parties);
        }
        settings.default("client.id", "replisome");
        settings.reconnect_soon();
        settings.default("socket.nagle.disable", true).default("log.connection.close", false);
        // Hosted services end idle connections after four minutes or later. See also `ffi/sockets.rs`.
        settings.default("socket.keepalive.enable", true).default("connections.max.idle.ms", 180_000);
        settings.set("allow.auto.create.topics", false);
        Ok(settings)
    }

    /// Sets what correctness depends on. `properties/table.rs` lets no user set it.
    fn set(&mut self, name: &str, value: impl ToString) -> &mut Self {
        self.values.insert(name.to_owned(), value.to_string());
        self
    }

    /// Sets what the user did not.
    fn default(&mut self, name: &str, value: impl ToString) -> &mut Self {
        self.values.entry(name.to_owned()).or_insert_with(|| value.to_string());
        self
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.values.get(name)?.parse().ok()
    }

    /// Finds a broker that comes back soon. The first pause must not be longer than the last one.
    fn reconnect_soon(&mut self) {
        let (first, last) = (self.number("reconnect.backoff.ms"), self.number("reconnect.backoff.max.ms"));
        self.default("reconnect.backoff.ms", last.unwrap_or(u64::MAX).min(20));
        self.default("reconnect.backoff.max.ms", first.unwrap_or(0).max(1_000));
    }

    fn consumer(&mut self, group: &str) -> &mut Self {
        self.set("group.id", group).set("enable.auto.commit", false).set("enable.auto.offset.store", false);
        self.set("isolation.level", "read_committed")
    }

    fn source(mut self, bounds: SourceBounds) -> Self {
        let fetch_bytes = (bounds.queued_bytes / 2).clamp(FETCH_BYTES.0, FETCH_BYTES.1);
        self.consumer(READER_GROUP).set("auto.offset.reset", "error").set("enable.partition.eof", true);
        self.default("check.crcs", true);
        // The client sends a request while less than this is queued. An answer stays in memory until its last record is taken, so
        // the two that then exist fill the bound.
        let queued_bytes = bounds.queued_bytes / 4;
        self.set("queued.max.messages.kbytes", (queued_bytes / 1024).clamp(1, 2_097_151));
        self.set("queued.min.messages", (queued_bytes / QUEUED_RECORD_BYTES).clamp(1, 10_000_000));
        self.set("fetch.queue.backoff.ms", 10);
        self.default("fetch.wait.max.ms", 100).default("fetch.error.backoff.ms", 100);
        // librdkafka has one Fetch request under way for each broker. On a link with a long delay its size decides how much
        // is read a second.
        self.default("fetch.max.bytes", fetch_bytes);
        self.default("max.partition.fetch.bytes", PARTITION_FETCH_BYTES.min(fetch_bytes));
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

    fn admin(mut self) -> Self {
        // Requests are small. One that gets no answer ends the connection, which may be dead.
        self.default("socket.timeout.ms", 10_000);
        self.forget_coordinators(FORGETS_AFTER);
        self
    }

    fn offsets(mut self, group: &str) -> Self {
        // A commit waits for the group's coordinator for a session, and for its answer for the socket's time: it has
        // ended by the time its caller stops waiting, and a client that is dropped does not wait for long either.
        self.consumer(group).set("session.timeout.ms", 6_000).set("heartbeat.interval.ms", 2_000);
        let timeout = self.number("socket.timeout.ms").unwrap_or(u64::MAX).min(7_000);
        self.set("socket.timeout.ms", timeout);
        self.forget_coordinators(Duration::from_secs(10));
        self
    }

    /// Has the client forget soon which broker coordinates a group (`rd_kafka_coord_cache_expire`). While it remembers one that
    /// is gone, the thread of that broker wakes up every millisecond.
    fn forget_coordinators(&mut self, after: Duration) {
        self.set("metadata.max.age.ms", after.as_millis());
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
