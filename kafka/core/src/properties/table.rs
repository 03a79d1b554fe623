//! The list of all known properties, with their roles and their translation. A name that ends with a dot stands for all
//! names that begin with it.

use super::kind::Kind;
use super::{Role, kerberos};

/// One line of the table.
pub(super) struct Rule {
    name: &'static str,
    roles: &'static [Role],
    pub(super) action: Action,
}

/// What happens to a property.
#[derive(Clone, Copy)]
pub(super) enum Action {
    /// librdkafka gets it under this name.
    Pass(&'static str, Kind),
    /// Replisome reads it itself.
    Caller(Kind),
    /// It has no effect, for this reason. A note says so, unless it has one of these values, which describe what
    /// Replisome does anyway.
    Ignore(&'static [&'static str], &'static str),
    /// It has no effect with one of these values; the first describes what Replisome does anyway. Other values are
    /// rejected with this text. In a list, this applies to each item. A value that ends with a dot stands for all
    /// values that begin with it.
    Only(&'static [&'static str], &'static str),
    /// It is rejected with this text.
    Refuse(&'static str),
    /// It depends on other properties: see `security`.
    Together,
}

impl Rule {
    /// Whether clients of this role get it.
    pub(super) fn is_for(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }
}

/// The rule for a property: the one with its name, otherwise the one with the longest matching prefix.
pub(super) fn find(key: &str) -> Option<&'static Rule> {
    let begins = |rule: &&Rule| rule.name.ends_with('.') && key.starts_with(rule.name);
    let own = TABLE.iter().find(|rule| rule.name == key);
    own.or_else(|| TABLE.iter().filter(begins).max_by_key(|rule| rule.name.len()))
}

/// All names that can be set, without prefixes.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    let is_one = |rule: &&Rule| !matches!(rule.action, Action::Refuse(_)) && !rule.name.ends_with('.');
    TABLE.iter().filter(is_one).map(|rule| rule.name)
}

/// All names, including rejected ones.
#[cfg(test)]
pub(super) fn all_names() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|rule| rule.name)
}

/// The names that librdkafka gets, with values that it must accept.
#[cfg(feature = "fake")]
pub fn passed() -> impl Iterator<Item = (&'static str, Vec<String>)> {
    TABLE.iter().filter_map(|rule| match rule.action {
        Action::Pass(name, Kind::Within(min, max)) => Some((name, vec![min.to_string(), max.to_string()])),
        Action::Pass(name, Kind::UpTo(max)) => Some((name, vec!["0".to_owned(), max.to_string()])),
        Action::Pass(name, Kind::Switch) => Some((name, vec!["true".to_owned(), "false".to_owned()])),
        Action::Pass(name, Kind::OneOf(values) | Kind::ListOf(values)) => {
            Some((name, values.iter().map(|&value| value.into()).collect()))
        }
        Action::Pass(name, Kind::Level) => Some((name, vec!["-1".to_owned(), "12".to_owned()])),
        Action::Pass(name, Kind::Renamed(pairs)) => {
            Some((name, pairs.iter().map(|&(_, value)| value.into()).collect()))
        }
        Action::Pass(name, Kind::Text | Kind::Brokers | Kind::Ciphers) => Some((name, vec!["x".to_owned()])),
        _ => None,
    })
}

/// The codec whose level the property sets, as in `compression.gzip.level`.
pub(super) fn codec(key: &str) -> Option<&str> {
    key.strip_prefix("compression.")?.strip_suffix(".level")
}

/// Whether the whole value is a secret.
pub(super) fn is_password(key: &str) -> bool {
    let ends = ["password", "secret", "passphrase", "token", "user.info", "private.key.pem"];
    ends.iter().any(|end| key.ends_with(end))
        || ["ssl.key.pem", "ssl.keystore.key"].contains(&key.trim_start_matches("schema.registry."))
}

/// Whether the property has no effect, whatever its value.
pub(super) fn is_ignored(key: &str) -> bool {
    find(key).is_some_and(|rule| matches!(rule.action, Action::Ignore(..)))
}

/// Whether the value can be shown: the property is known, and its value contains no secret.
pub(super) fn may_be_shown(key: &str) -> bool {
    let is_login = key.starts_with("sasl.") && !kerberos::PROPERTIES.contains(&key);
    let is_private = is_password(key) || is_login || key.ends_with(".pem") || key.contains("secret");
    !is_private
        && TABLE.iter().any(|rule| rule.name == key)
        && !matches!(key, "bootstrap.servers" | "metadata.broker.list" | "ssl.engine.id")
}

use Action::{Caller, Ignore, Only, Pass, Refuse, Together};
use Kind::{Brokers, Ciphers, Level, ListOf, OneOf, Renamed, Switch, Text, UpTo, Within};

const ALL: &[Role] = &[Role::Consumer, Role::Producer, Role::Admin];
/// Without the admin client, which has fixed times.
const COPY: &[Role] = &[Role::Consumer, Role::Producer];
const READ: &[Role] = &[Role::Consumer];
const WRITE: &[Role] = &[Role::Producer];

/// The greatest value of librdkafka's `int` properties.
const I32_MAX: u64 = 2_147_483_647;
/// Some times are counted in microseconds, also in an `int`: a longer one would become negative. What is known of
/// topics is kept three times as long as `topic.metadata.refresh.interval.ms`.
const COUNTED_MS_MAX: u64 = I32_MAX / 1_000;
/// A broker may wait for records before it responds: see `pairs`.
const REQUEST_MS_MIN: u64 = 1_000;
/// Offsets are stored once a second, and only for records that were written. MirrorMaker 1 wrote all records out,
/// whatever `linger.ms` said, each time that it committed offsets.
const LINGER_MS_MAX: u64 = 1_000;

const BYTES_STAY: &[&str] = &[
    "org.apache.kafka.common.serialization.ByteArrayDeserializer",
    "org.apache.kafka.common.serialization.ByteArraySerializer",
    "kafka.serializer.DefaultDecoder",
    "kafka.serializer.DefaultEncoder",
];
pub(super) const CODECS: &[(&str, &str)] = &[
    ("none", "none"),
    ("gzip", "gzip"),
    ("snappy", "snappy"),
    ("lz4", "lz4"),
    ("zstd", "zstd"),
    // codec numbers of the first producers
    ("0", "none"),
    ("1", "gzip"),
    ("2", "snappy"),
    ("3", "lz4"),
    ("uncompressed", "none"),
];
/// Of librdkafka's `debug`.
const DEBUG_CONTEXTS: &[&str] = &[
    "generic",
    "broker",
    "topic",
    "metadata",
    "feature",
    "queue",
    "msg",
    "protocol",
    "cgrp",
    "security",
    "fetch",
    "interceptor",
    "plugin",
    "consumer",
    "admin",
    "eos",
    "mock",
    "assignor",
    "conf",
    "telemetry",
    "all",
];
/// Java's own partitioners. They only choose the partition, and Replisome keeps the partition of each record.
const OWN_PARTITIONERS: &[&str] = &["", "org.apache.kafka.clients.producer.", "kafka.producer."];
/// Interceptors that only measure.
const MEASURING_INTERCEPTORS: &[&str] = &["", "io.confluent.monitoring.clients.interceptor."];

const BYTE_FOR_BYTE: &str = "records are copied byte for byte and pass no serializer";
const SERIALIZERS: &str = "only serializers use it, and records are copied byte for byte";
const RUNS_CODE: &str = "it would load code or run a command in this process, so it cannot be set: remove it";
const JAVA_CODE: &str = "Java classes cannot be run here: remove it";
const NO_MEMBERSHIP: &str = "consumers do not join a consumer group";
const IDEMPOTENT: &str = "records are always written with acks=all and idempotence";
const FOREVER: &str = "a record is retried until the target acknowledges or rejects it";
const OWN_MEMORY: &str = "memory is limited for the whole process, by --memory or in worker.toml";
const OWN_OFFSETS: &str = "offsets are committed once the target has acknowledged the records";
const OWN_SETTING: &str = "Replisome sets it itself";
const KEEPS_PARTITION: &str = "each record keeps its partition number";
const OTHER_PARTITIONER: &str = "each record keeps its partition number: remove it";
const NO_TRANSACTIONS: &str = "records are not written in transactions: remove it";
const OWN_RENEWAL: &str = "Kerberos tickets and OAuth tokens are replaced after four fifths of their lifetime";
const NO_KINIT: &str = "a property must not load code or run a command: remove it; with sasl.kerberos.keytab and \
    sasl.kerberos.principal, tickets are renewed without kinit";
const TOKENS: &str = "only OAUTHBEARER uses it";
const ZOOKEEPER: &str = "ZooKeeper is not used";
const ZOOKEEPER_OFFSETS: &str = "ZooKeeper is not used: remove it and give the brokers in bootstrap.servers. Offsets that \
    MirrorMaker stored in ZooKeeper are not read: export them to the consumer group in Kafka first";
const OPENSSL: &str = "TLS and its random numbers come from OpenSSL";
const OVER_HTTP: &str = "metrics are served over HTTP";

const fn rule(name: &'static str, roles: &'static [Role], action: Action) -> Rule {
    Rule { name, roles, action }
}

/// A property whose name and meaning are the same on both sides.
const fn same(name: &'static str, roles: &'static [Role], kind: Kind) -> Rule {
    rule(name, roles, Pass(name, kind))
}

#[rustfmt::skip]
static TABLE: &[Rule] = &[
    // the cluster and the connections to it
    same("bootstrap.servers", ALL, Brokers),
    rule("metadata.broker.list", ALL, Pass("bootstrap.servers", Brokers)),
    same("client.id", ALL, Text),
    same("client.rack", READ, Text),
    same("client.dns.lookup", ALL, Renamed(&[
        ("use_all_dns_ips", "use_all_dns_ips"),
        ("resolve_canonical_bootstrap_servers_only", "resolve_canonical_bootstrap_servers_only"),
        ("default", "use_all_dns_ips"), // until Kafka 2.6
    ])),
    rule("request.timeout.ms", ALL, Pass("socket.timeout.ms", Within(REQUEST_MS_MIN, 300_000))),
    same("socket.timeout.ms", ALL, Within(REQUEST_MS_MIN, 300_000)),
    same("socket.connection.setup.timeout.ms", ALL, Within(1_000, I32_MAX)),
    rule("socket.connection.setup.timeout.max.ms", ALL, Ignore(&[], "reconnect.backoff.max.ms limits the pauses between attempts")),
    same("socket.keepalive.enable", ALL, Switch),
    same("socket.nagle.disable", ALL, Switch),
    same("socket.max.fails", ALL, Within(0, 1_000_000)),
    same("socket.send.buffer.bytes", ALL, UpTo(100_000_000)),
    same("socket.receive.buffer.bytes", ALL, UpTo(100_000_000)),
    rule("send.buffer.bytes", ALL, Pass("socket.send.buffer.bytes", UpTo(100_000_000))),
    rule("receive.buffer.bytes", ALL, Pass("socket.receive.buffer.bytes", UpTo(100_000_000))),
    rule("socket.buffersize", ALL, Pass("socket.receive.buffer.bytes", UpTo(100_000_000))),
    same("broker.address.family", ALL, OneOf(&["any", "v4", "v6"])),
    same("broker.address.ttl", ALL, Within(0, COUNTED_MS_MAX)),
    same("connections.max.idle.ms", ALL, UpTo(I32_MAX)),
    same("reconnect.backoff.ms", ALL, Within(0, COUNTED_MS_MAX)),
    same("reconnect.backoff.max.ms", ALL, Within(0, COUNTED_MS_MAX)),
    same("retry.backoff.ms", ALL, Within(1, 300_000)),
    same("retry.backoff.max.ms", ALL, Within(1, 300_000)),
    rule("metadata.max.age.ms", COPY, Pass("topic.metadata.refresh.interval.ms", Within(1, COUNTED_MS_MAX / 3))),
    same("topic.metadata.refresh.interval.ms", COPY, Within(1, COUNTED_MS_MAX / 3)),
    same("metadata.recovery.strategy", ALL, OneOf(&["none", "rebootstrap"])),
    same("metadata.recovery.rebootstrap.trigger.ms", ALL, Within(0, I32_MAX)),
    same("enable.metrics.push", ALL, Switch),
    same("log.connection.close", ALL, Switch),
    same("debug", ALL, ListOf(DEBUG_CONTEXTS)),
    rule("default.api.timeout.ms", ALL, Ignore(&[], "each request has a time limit of its own")),
    rule("api.version.request", ALL, Ignore(&["true"], "clients always ask brokers for their API versions")),
    rule("api.version.request.timeout.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("api.version.fallback.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("broker.version.fallback", ALL, Ignore(&[], OWN_SETTING)),
    rule("bootstrap.controllers", ALL, Only(&[""], "controllers have no records: remove it and set bootstrap.servers")),
    rule("builtin.features", ALL, Ignore(&[], OWN_SETTING)),
    rule("enable.random.seed", ALL, Ignore(&[], OWN_SETTING)),
    rule("internal.", ALL, Ignore(&[], OWN_SETTING)),
    rule("log_level", ALL, Ignore(&[], "use RUST_LOG")),
    rule("log.queue", ALL, Ignore(&[], OWN_SETTING)),
    rule("log.thread.name", ALL, Ignore(&[], OWN_SETTING)),
    rule("metadata.fetch.timeout.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("metadata.max.idle.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("reconnect.backoff.jitter.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("socket.blocking.max.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("topic.metadata.refresh.fast.interval.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("topic.metadata.refresh.fast.cnt", ALL, Ignore(&[], OWN_SETTING)),
    rule("topic.metadata.refresh.sparse", ALL, Ignore(&[], OWN_SETTING)),
    rule("topic.metadata.propagation.max.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("topic.blacklist", ALL, Refuse("select topics with --whitelist, or with --include and --exclude of a route: remove it")),

    // reading
    same("fetch.min.bytes", READ, Within(1, 100_000_000)),
    same("fetch.max.bytes", READ, Within(1_000, 2_147_483_135)),
    same("fetch.wait.max.ms", READ, Within(0, 300_000)),
    rule("fetch.max.wait.ms", READ, Pass("fetch.wait.max.ms", Within(0, 300_000))),
    same("max.partition.fetch.bytes", READ, Within(1, 1_000_000_000)),
    rule("fetch.message.max.bytes", READ, Pass("max.partition.fetch.bytes", Within(1, 1_000_000_000))),
    same("fetch.error.backoff.ms", READ, Within(0, 300_000)),
    same("check.crcs", READ, Switch),
    rule("max.poll.records", READ, Ignore(&[], "records are processed one at a time")),
    rule("queued.max.message.chunks", READ, Ignore(&[], OWN_MEMORY)),
    rule("group.id", READ, Caller(Text)),
    rule("auto.offset.reset", READ, Caller(OneOf(&["earliest", "latest", "none", "smallest", "largest"]))),
    rule("enable.auto.commit", READ, Ignore(&["false"], OWN_OFFSETS)),
    rule("auto.commit.enable", READ, Ignore(&["false"], OWN_OFFSETS)),
    rule("auto.commit.interval.ms", READ, Ignore(&[], OWN_OFFSETS)),
    rule("isolation.level", READ, Only(&["read_committed"],
        "it would copy records of aborted transactions: remove it, only committed records are read")),
    rule("share.", READ, Ignore(&[], "records are read without a share group")),
    rule("consume.callback.max.messages", READ, Ignore(&[], OWN_SETTING)),
    rule("exclude.internal.topics", READ, Only(&["true"], "Kafka's internal topics are never copied: remove it")),
    rule("consumer.timeout.ms", READ, Ignore(&["-1"], "the mirror waits for new records; --until-end stops it at the end")),
    rule("allow.auto.create.topics", ALL, Ignore(&["false"], "clients never create topics automatically")),
    rule("partition.assignment.strategy", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("session.timeout.ms", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("heartbeat.interval.ms", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("max.poll.interval.ms", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("group.instance.id", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("group.protocol", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("group.protocol.type", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("coordinator.query.interval.ms", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("consumer.id", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("num.consumer.fetchers", READ, Ignore(&[], "use --num.streams, or lanes in worker.toml")),
    rule("rebalance.", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("refresh.leader.backoff.ms", READ, Ignore(&[], OWN_SETTING)),
    rule("group.remote.assignor", READ, Ignore(&[], NO_MEMBERSHIP)),
    rule("key.deserializer", READ, Ignore(BYTES_STAY, BYTE_FOR_BYTE)),
    rule("value.deserializer", READ, Ignore(BYTES_STAY, BYTE_FOR_BYTE)),
    rule("dual.commit.enabled", READ, Ignore(&["false"], ZOOKEEPER)),
    rule("offsets.storage", READ, Only(&["kafka"], ZOOKEEPER_OFFSETS)),
    rule("offsets.channel.", READ, Ignore(&[], OWN_OFFSETS)),
    rule("offsets.commit.max.retries", READ, Ignore(&[], OWN_OFFSETS)),
    rule("offset.store.", READ, Ignore(&[], OWN_OFFSETS)),

    // writing
    same("linger.ms", WRITE, Within(0, LINGER_MS_MAX)),
    rule("queue.buffering.max.ms", WRITE, Pass("linger.ms", Within(0, LINGER_MS_MAX))),
    same("batch.size", WRITE, Within(1, I32_MAX)),
    same("batch.num.messages", WRITE, Within(1, 1_000_000)),
    same("compression.type", WRITE, Renamed(CODECS)),
    rule("compression.codec", WRITE, Pass("compression.type", Renamed(CODECS))),
    same("compression.level", WRITE, Level),
    rule("compression.gzip.level", WRITE, Pass("compression.level", Level)),
    rule("compression.lz4.level", WRITE, Pass("compression.level", Level)),
    rule("compression.zstd.level", WRITE, Pass("compression.level", Level)),
    rule("acks", WRITE, Ignore(&["all", "-1"], IDEMPOTENT)),
    rule("request.required.acks", WRITE, Ignore(&["all", "-1"], IDEMPOTENT)),
    rule("enable.idempotence", WRITE, Ignore(&["true"], IDEMPOTENT)),
    rule("max.in.flight.requests.per.connection", WRITE, Ignore(&[], "idempotence keeps the order of records")),
    rule("max.in.flight", WRITE, Ignore(&[], "idempotence keeps the order of records")),
    rule("retries", WRITE, Ignore(&[], FOREVER)),
    rule("message.send.max.retries", WRITE, Ignore(&[], FOREVER)),
    rule("delivery.timeout.ms", WRITE, Ignore(&[], FOREVER)),
    rule("message.timeout.ms", WRITE, Ignore(&[], FOREVER)),
    rule("buffer.memory", WRITE, Ignore(&[], OWN_MEMORY)),
    rule("max.block.ms", WRITE, Ignore(&[], "when the queue is full, reading pauses and nothing is dropped")),
    rule("max.request.size", WRITE, Ignore(&[], "max.message.bytes of the target topic applies")),
    rule("message.max.bytes", WRITE, Ignore(&[], "max.message.bytes of the target topic applies")),
    rule("message.copy.max.bytes", WRITE, Ignore(&[], OWN_SETTING)),
    rule("compressed.topics", WRITE, Ignore(&[], "compression.type applies to all topics")),
    rule("block.on.buffer.full", WRITE, Ignore(&[], "when the queue is full, reading pauses and nothing is dropped")),
    rule("queue.enqueue.timeout.ms", WRITE, Ignore(&[], "when the queue is full, reading pauses and nothing is dropped")),
    rule("timeout.ms", WRITE, Ignore(&[], FOREVER)),
    rule("delivery.report.only.error", WRITE, Ignore(&[], OWN_SETTING)),
    rule("produce.offset.report", WRITE, Ignore(&[], OWN_SETTING)),
    rule("queuing.strategy", WRITE, Ignore(&[], OWN_SETTING)),
    rule("queue.buffering.backpressure.threshold", WRITE, Ignore(&[], OWN_SETTING)),
    rule("producer.type", WRITE, Ignore(&["async"], "records are always sent asynchronously")),
    rule("key.serializer", WRITE, Ignore(BYTES_STAY, BYTE_FOR_BYTE)),
    rule("value.serializer", WRITE, Ignore(BYTES_STAY, BYTE_FOR_BYTE)),
    rule("serializer.class", WRITE, Ignore(BYTES_STAY, BYTE_FOR_BYTE)),
    rule("key.serializer.class", WRITE, Ignore(BYTES_STAY, BYTE_FOR_BYTE)),
    rule("partitioner.class", WRITE, Only(OWN_PARTITIONERS, OTHER_PARTITIONER)),
    rule("partitioner", WRITE, Ignore(&[], KEEPS_PARTITION)),
    rule("sticky.partitioning.linger.ms", WRITE, Ignore(&[], KEEPS_PARTITION)),
    rule("partitioner.ignore.keys", WRITE, Ignore(&[], KEEPS_PARTITION)),
    rule("partitioner.adaptive.partitioning.enable", WRITE, Ignore(&[], KEEPS_PARTITION)),
    rule("partitioner.availability.timeout.ms", WRITE, Ignore(&[], KEEPS_PARTITION)),
    rule("transactional.id", WRITE, Refuse(NO_TRANSACTIONS)),
    rule("transaction.timeout.ms", WRITE, Ignore(&[], "records are not written in transactions")),
    rule("transaction.two.phase.commit.enable", WRITE, Ignore(&["false"], "records are not written in transactions")),

    // the identities of the client and of the brokers
    rule("security.protocol", ALL, Together),
    rule("sasl.mechanism", ALL, Together),
    rule("sasl.mechanisms", ALL, Together),
    rule("sasl.jaas.config", ALL, Together),
    rule("sasl.username", ALL, Together),
    rule("sasl.password", ALL, Together),
    rule("ssl.truststore.location", ALL, Together),
    rule("ssl.truststore.type", ALL, Together),
    rule("ssl.truststore.password", ALL, Together),
    rule("ssl.truststore.certificates", ALL, Together),
    rule("ssl.keystore.location", ALL, Together),
    rule("ssl.keystore.type", ALL, Together),
    rule("ssl.keystore.password", ALL, Together),
    rule("ssl.keystore.key", ALL, Together),
    rule("ssl.keystore.certificate.chain", ALL, Together),
    rule("ssl.key.password", ALL, Together),
    rule("ssl.key.location", ALL, Together),
    rule("ssl.key.pem", ALL, Together),
    rule("ssl.certificate.location", ALL, Together),
    rule("ssl.certificate.pem", ALL, Together),
    rule("ssl.ca.location", ALL, Together),
    rule("ssl.ca.pem", ALL, Together),
    rule("ssl.endpoint.identification.algorithm", ALL, Together),
    rule("ssl.enabled.protocols", ALL, Together),
    rule("ssl.protocol", ALL, Together),
    same("ssl.crl.location", ALL, Text),
    same("ssl.cipher.suites", ALL, Ciphers),
    same("ssl.curves.list", ALL, Text),
    same("ssl.sigalgs.list", ALL, Text),
    same("enable.ssl.certificate.verification", ALL, Switch),
    rule("ssl.ca.certificate.stores", ALL, Ignore(&[], "it applies on Windows only")),
    rule("ssl.provider", ALL, Ignore(&[], OPENSSL)),
    rule("ssl.secure.random.implementation", ALL, Ignore(&[], OPENSSL)),
    rule("ssl.keymanager.algorithm", ALL, Ignore(&[], OPENSSL)),
    rule("ssl.trustmanager.algorithm", ALL, Ignore(&[], OPENSSL)),
    rule("security.providers", ALL, Ignore(&[], OPENSSL)),
    rule("sasl.kerberos.", ALL, Ignore(&[], OWN_RENEWAL)),
    rule("sasl.kerberos.principal", ALL, Together),
    rule("sasl.kerberos.keytab", ALL, Together),
    rule("sasl.kerberos.service.name", ALL, Together),
    rule("sasl.kerberos.domain.name", ALL, Together),
    rule("kerberos.domain.name", ALL, Refuse("rename it to sasl.kerberos.domain.name")),
    rule("sasl.kerberos.kinit.cmd", ALL, Only(&["/usr/bin/kinit", "kinit"], NO_KINIT)),
    rule("sasl.oauthbearer.", ALL, Ignore(&[], TOKENS)),
    rule("sasl.oauthbearer.token.endpoint.url", ALL, Together),
    rule("sasl.oauthbearer.client.id", ALL, Together),
    rule("sasl.oauthbearer.client.secret", ALL, Together),
    rule("sasl.oauthbearer.client.credentials.client.id", ALL, Together),
    rule("sasl.oauthbearer.client.credentials.client.secret", ALL, Together),
    rule("sasl.oauthbearer.scope", ALL, Together),
    rule("sasl.oauthbearer.extensions", ALL, Together),
    rule("sasl.oauthbearer.header.urlencode", ALL, Together),
    rule("sasl.oauthbearer.method", ALL, Together),
    rule("enable.sasl.oauthbearer.unsecure.jwt", ALL, Ignore(&[], TOKENS)),
    rule("https.ca.location", ALL, Together),
    rule("https.ca.pem", ALL, Together),
    rule("sasl.login.", ALL, Ignore(&[], OWN_RENEWAL)),
    rule("sasl.login.class", ALL, Together),
    rule("sasl.login.callback.handler.class", ALL, Together),
    rule("sasl.client.callback.handler.class", ALL, Together),

    // references to values elsewhere: see `reference`
    rule("config.providers", ALL, Together),
    rule("config.providers.", ALL, Together),

    // what is refused whatever its value, with the reason
    rule("plugin.library.paths", ALL, Refuse(RUNS_CODE)),
    rule("interceptors", ALL, Refuse(RUNS_CODE)),
    rule("ssl.engine.location", ALL, Refuse(RUNS_CODE)),
    rule("ssl.engine.id", ALL, Refuse(RUNS_CODE)),
    rule("ssl.engine.factory.class", ALL, Refuse(JAVA_CODE)),
    rule("ssl.providers", ALL, Refuse(RUNS_CODE)),
    rule("interceptor.classes", ALL, Only(MEASURING_INTERCEPTORS, JAVA_CODE)),
    rule("zookeeper.connect", ALL, Refuse(ZOOKEEPER_OFFSETS)),

    // what changes nothing, of this program's own settings
    rule("statistics.interval.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("enable.partition.eof", ALL, Ignore(&[], OWN_SETTING)),
    rule("enable.auto.offset.store", ALL, Ignore(&[], OWN_SETTING)),
    rule("enable.gapless.guarantee", ALL, Ignore(&[], OWN_SETTING)),
    rule("fetch.queue.backoff.ms", ALL, Ignore(&[], OWN_SETTING)),
    rule("queued.min.messages", ALL, Ignore(&[], OWN_MEMORY)),
    rule("queued.max.messages.kbytes", ALL, Ignore(&[], OWN_MEMORY)),
    rule("queue.buffering.max.kbytes", ALL, Ignore(&[], OWN_MEMORY)),
    rule("queue.buffering.max.messages", ALL, Ignore(&[], OWN_MEMORY)),
    rule("receive.message.max.bytes", ALL, Ignore(&[], OWN_MEMORY)),

    // … and of other programs that read the same files
    rule("auto.include.jmx.reporter", ALL, Ignore(&[], OVER_HTTP)),
    rule("metric.reporters", ALL, Ignore(&["", "org.apache.kafka.common.metrics.JmxReporter"], OVER_HTTP)),
    rule("metrics.", ALL, Ignore(&[], OVER_HTTP)),
    rule("confluent.", ALL, Ignore(&[], OVER_HTTP)),
    rule("zookeeper.", ALL, Ignore(&[], ZOOKEEPER)),
    rule("schema.registry.", ALL, Ignore(&[], SERIALIZERS)),
    rule("basic.auth.", ALL, Ignore(&[], SERIALIZERS)),
    rule("bearer.auth.", ALL, Ignore(&[], SERIALIZERS)),
    rule("apicurio.", ALL, Ignore(&[], SERIALIZERS)),
    rule("avro.", ALL, Ignore(&[], SERIALIZERS)),
    rule("json.", ALL, Ignore(&[], SERIALIZERS)),
    rule("spring.json.", ALL, Ignore(&[], SERIALIZERS)),
    rule("spring.deserializer.", ALL, Ignore(&[], SERIALIZERS)),
    rule("specific.avro.", ALL, Ignore(&[], SERIALIZERS)),
    rule("specific.protobuf.", ALL, Ignore(&[], SERIALIZERS)),
    rule("auto.register.schemas", ALL, Ignore(&[], SERIALIZERS)),
    rule("use.latest.version", ALL, Ignore(&[], SERIALIZERS)),
    rule("use.latest.with.metadata", ALL, Ignore(&[], SERIALIZERS)),
    rule("use.schema.id", ALL, Ignore(&[], SERIALIZERS)),
    rule("normalize.schemas", ALL, Ignore(&[], SERIALIZERS)),
    rule("id.compatibility.strict", ALL, Ignore(&[], SERIALIZERS)),
    rule("latest.compatibility.strict", ALL, Ignore(&[], SERIALIZERS)),
    rule("latest.cache.", ALL, Ignore(&[], SERIALIZERS)),
    rule("max.schemas.per.subject", ALL, Ignore(&[], SERIALIZERS)),
    rule("schema.reflection", ALL, Ignore(&[], SERIALIZERS)),
    rule("schema.format", ALL, Ignore(&[], SERIALIZERS)),
    rule("key.subject.name.strategy", ALL, Ignore(&[], SERIALIZERS)),
    rule("value.subject.name.strategy", ALL, Ignore(&[], SERIALIZERS)),
    rule("context.name.strategy", ALL, Ignore(&[], SERIALIZERS)),
    rule("reference.subject.name.strategy", ALL, Ignore(&[], SERIALIZERS)),
    rule("reference.lookup.only", ALL, Ignore(&[], SERIALIZERS)),
    rule("skip.known.types", ALL, Ignore(&[], SERIALIZERS)),
    rule("derive.type", ALL, Ignore(&[], SERIALIZERS)),
    rule("proxy.host", ALL, Ignore(&[], SERIALIZERS)),
    rule("proxy.port", ALL, Ignore(&[], SERIALIZERS)),
    rule("rule.", ALL, Ignore(&[], SERIALIZERS)),
    rule("key.schema.id.", ALL, Ignore(&[], SERIALIZERS)),
    rule("value.schema.id.", ALL, Ignore(&[], SERIALIZERS)),
    rule("key.deserializer.", ALL, Ignore(&[], SERIALIZERS)),
    rule("value.deserializer.", ALL, Ignore(&[], SERIALIZERS)),
    rule("key.serializer.", ALL, Ignore(&[], SERIALIZERS)),
    rule("value.serializer.", ALL, Ignore(&[], SERIALIZERS)),
    rule("deserializer.encoding", ALL, Ignore(&[], SERIALIZERS)),
    rule("serializer.encoding", ALL, Ignore(&[], SERIALIZERS)),
];
