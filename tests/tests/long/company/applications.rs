//! One run of an application at one site, with its own user.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::Message;
use rdkafka::{Offset, TopicPartitionList};
use replisome_tests::child::{self, Child, Signal};
use replisome_tests::fleet::TIMEOUT;
use replisome_tests::jars::{Jars, SHORT_LIVED};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::scratch::Scratch;
use replisome_tests::threads::Threads;
use replisome_tests::{admin, journal, wait};

use super::orders::{self, Decoder};
use super::site::{LOGIN_MODULE, MECHANISM, PASSWORD, Site};
use super::{Application, PARTITIONS};

/// Each of the two shops writes 100 orders a second.
const ORDERS_PER_SEND: usize = 10;
const SEND_INTERVAL: Duration = Duration::from_millis(100);
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
const COMMIT_INTERVAL: Duration = Duration::from_millis(500);
const CUSTOMERS: u64 = 10;
const REGIONS: u64 = 3;

/// The values that each application has written to a topic, or read from it.
pub type Journal = journal::Journal<(&'static str, &'static str), String>;

pub enum Instance {
    Thread(Threads<()>),
    Jvm { process: Child, _state: Scratch },
}

impl Instance {
    pub fn shop(name: &'static str, site: &Site, journal: Arc<Journal>, version: usize) -> Self {
        let registered = site.registry.register_as_producer(orders::SUBJECT, &orders::schema(version));
        let schema_id = registered.expect("the registry serves a producer with default settings");
        let producer = producer(name, site);
        Self::repeat(SEND_INTERVAL, move || {
            for number in journal.new_numbers(ORDERS_PER_SEND) {
                let order = value(number);
                producer.send("orders", &record(number, orders::encode(schema_id, version, &order)));
                journal.append((name, "orders"), [order]);
            }
            producer.flush();
        })
    }

    pub fn crm(site: &Site, journal: Arc<Journal>) -> Self {
        let producer = producer("crm", site);
        Self::repeat(UPDATE_INTERVAL, move || {
            let numbers = journal.new_numbers(CUSTOMERS as usize);
            let records = Vec::from_iter(numbers.clone().map(|number| record(number, value(number).into_bytes())));
            producer.send_all("customers", &records);
            journal.append(("crm", "customers"), numbers.map(value));
        })
    }

    /// If it has an output, it passes each value on, and flushes before it commits.
    pub fn consumer(application: Application, site: &Site, journal: Arc<Journal>) -> Self {
        let Application { name, reads, writes } = application;
        let mut config = admin::client_config(&site.bootstrap);
        for (key, value) in site.login(name, PASSWORD) {
            config.set(key, value);
        }
        config.set("group.id", name).set("client.id", name).set("isolation.level", "read_committed");
        config.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
        // Fewer fetches leave the cores to the fleet.
        config.set("fetch.min.bytes", "100000").set("fetch.wait.max.ms", "300");
        let consumer: BaseConsumer = config.create().expect("create a consumer");
        consumer.subscribe(reads).expect("subscribe");
        let output = writes.map(|topic| (topic, producer(name, site)));
        let mut decoder = Decoder::new(site.registry.clone());
        Self::repeat(Duration::ZERO, move || {
            let started = Instant::now();
            let mut positions = BTreeMap::new();
            while let Some(left) = COMMIT_INTERVAL.checked_sub(started.elapsed()) {
                let Some(message) = consumer.poll(left) else { continue };
                let message = message.unwrap_or_else(|error| panic!("{name} cannot read: {error}"));
                let topic = *reads.iter().find(|topic| **topic == message.topic()).expect("it has subscribed");
                let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned();
                let value = match topic {
                    "orders" => decoder.decode(message.payload().unwrap_or_default()),
                    "totals" => format!("{} {}", text(message.key()), text(message.payload())),
                    _ => text(message.payload()),
                };
                if let Some((topic, producer)) = &output {
                    producer.send(topic, &NewRecord::new(message.partition(), text(message.key()), value.clone()));
                }
                journal.append((name, topic), [value]);
                positions.insert((topic, message.partition()), message.offset() + 1);
            }
            if let Some((_, producer)) = &output {
                producer.flush();
            }
            commit(&consumer, positions);
        })
    }

    /// Starts with an empty state directory.
    pub fn streams(site: &Site, classes: &Path) -> Self {
        let state = Scratch::new("company-counts");
        let jaas = format!("{LOGIN_MODULE} required username=\"counts\" password=\"{PASSWORD}\";");
        let properties = [
            ("application.id", "counts"),
            ("processing.guarantee", "exactly_once_v2"),
            ("bootstrap.servers", &site.bootstrap),
            ("state.dir", state.path().to_str().expect("a path")),
            ("security.protocol", "SASL_SSL"),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &site.ca_file),
            ("sasl.mechanism", MECHANISM),
            ("sasl.jaas.config", &jaas),
            ("commit.interval.ms", "500"),
            // Each pause of a switch meets a purge.
            ("repartition.purge.interval.ms", "1000"),
            ("session.timeout.ms", "15000"),
            // A busy machine can exceed the default of 10 s.
            ("transaction.timeout.ms", "60000"),
        ];
        let mut java = Jars::Streams.java(256);
        let class_path = format!("{}/*:{}", Jars::Streams.directory().display(), classes.display());
        java.args(SHORT_LIVED).args(["-cp", &class_path, "RegionCounts"]);
        java.arg(state.write_properties("streams.properties", &properties));
        java.stdout(state.log("streams.log")).stderr(state.log("streams.log"));
        Self::Jvm { process: child::spawn(java).expect("start java"), _state: state }
    }

    /// Keeps its rate on a busy machine: late rounds follow without a pause.
    fn repeat(interval: Duration, mut round: impl FnMut() + Send + 'static) -> Self {
        let mut thread = Threads::default();
        thread.spawn(move |goes_on| {
            let mut due = Instant::now();
            while goes_on() {
                round();
                due += interval;
                wait::pass(due.saturating_duration_since(Instant::now()));
            }
        });
        Self::Thread(thread)
    }

    pub fn is_running(&mut self) -> bool {
        match self {
            Self::Thread(thread) => !thread.has_any_ended(),
            Self::Jvm { process, .. } => process.try_wait().is_none(),
        }
    }

    pub fn stop(self) {
        match self {
            Self::Thread(thread) => drop(thread.stop()),
            Self::Jvm { mut process, _state } => {
                process.signal(Signal::Terminate);
                process.wait(TIMEOUT).expect("Kafka Streams ends");
            }
        }
    }
}

fn producer(user: &str, site: &Site) -> Producer {
    Producer::with(&site.bootstrap, &site.login(user, PASSWORD))
}

/// A unique value that begins with the region of its customer.
fn value(number: u64) -> String {
    format!("region-{} {number}", number % CUSTOMERS % REGIONS)
}

fn record(number: u64, value: Vec<u8>) -> NewRecord {
    let customer = number % CUSTOMERS;
    NewRecord::new(customer as i32 % PARTITIONS, format!("customer-{customer}"), value)
}

fn commit(consumer: &BaseConsumer, positions: BTreeMap<(&str, i32), i64>) {
    let mut offsets = TopicPartitionList::new();
    for ((topic, partition), offset) in positions {
        offsets.add_partition_offset(topic, partition, Offset::Offset(offset)).expect("a valid offset");
    }
    if offsets.count() > 0 {
        consumer.commit(&offsets, CommitMode::Sync).expect("commit offsets");
    }
}
