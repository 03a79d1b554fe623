//! The clusters of a scenario and their addresses. `access` has the clients of the product, and the other files those of the test.

mod access;
mod acls;
mod admin;
mod consumer;
mod producer;
mod registry;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kafka_core::fake::FakeCluster;
use parking_lot::Mutex;

pub use access::KafkaAccess;
pub use acls::{acls, add_acls};
pub use admin::Admin;
pub use consumer::Consumer;
pub use producer::Producer;

/// `log.retention.check.interval.ms` of the real brokers in the tests.
const RETENTION_INTERVAL: Duration = Duration::from_secs(1);

/// The topic configs that the product compares, each with its server property and Kafka's default.
const TOPIC_DEFAULTS: &[(&str, &str, &str)] = &[
    ("cleanup.policy", "log.cleanup.policy", "delete"),
    ("delete.retention.ms", "log.cleaner.delete.retention.ms", "86400000"),
    ("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", "9223372036854775807"),
    ("max.message.bytes", "message.max.bytes", "1048588"),
    ("message.timestamp.type", "log.message.timestamp.type", "CreateTime"),
    ("min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", "0.5"),
    ("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", "0"),
    ("retention.bytes", "log.retention.bytes", "-1"),
    ("retention.ms", "log.retention.ms", "604800000"),
    ("segment.bytes", "log.segment.bytes", "1073741824"),
    ("segment.ms", "log.roll.ms", "604800000"),
    ("unclean.leader.election.enable", "unclean.leader.election.enable", "false"),
];

static LISTENERS: Mutex<BTreeMap<String, Arc<Listener>>> = Mutex::new(BTreeMap::new());

/// An address of a cluster.
#[derive(Debug)]
pub struct Listener {
    cluster: FakeCluster,
    port: u16,
    /// For a proxy: where it forwards to.
    behind: Option<Arc<Listener>>,
    is_down: AtomicBool,
    holds_writes: AtomicBool,
}

pub fn start_cluster(address: &str, properties: &[(&str, &str)]) {
    let properties = BTreeMap::from_iter(properties.iter().copied());
    let cluster = FakeCluster::keeping_batches(&format!("cluster-{}", port_of(address)));
    for (key, property, default) in TOPIC_DEFAULTS {
        cluster.set_default_config(key, properties.get(property).unwrap_or(default));
    }
    cluster.set_broker_config("producer.id.expiration.ms", "86400000");
    for (key, value) in &properties {
        cluster.set_broker_config(key, value);
    }
    if properties.contains_key("authorizer.class.name") {
        cluster.set_acls([]);
    }
    listen(address, cluster, None);
}

pub fn start_proxy(address: &str, broker: &str) {
    let broker = listener(broker);
    listen(address, broker.cluster.clone(), Some(broker));
}

/// # Panics
/// If no cluster has this address.
pub fn listener(address: &str) -> Arc<Listener> {
    find_listener(address).unwrap_or_else(|| panic!("no cluster has the address {address}"))
}

/// Lets all clusters delete their old records, for ever.
pub async fn apply_retention() {
    loop {
        tokio::time::sleep(RETENTION_INTERVAL).await;
        for broker in LISTENERS.lock().values().filter(|listener| listener.behind.is_none()) {
            broker.cluster.apply_retention(common::clock::now_ms());
        }
    }
}

fn listen(address: &str, cluster: FakeCluster, behind: Option<Arc<Listener>>) {
    let listener =
        Listener { cluster, port: port_of(address), behind, is_down: false.into(), holds_writes: false.into() };
    LISTENERS.lock().insert(address.to_owned(), Arc::new(listener));
}

fn find_listener(address: &str) -> Option<Arc<Listener>> {
    LISTENERS.lock().get(address).cloned()
}

fn port_of(address: &str) -> u16 {
    address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).expect("an address has a port")
}

impl Listener {
    pub fn set_down(&self, is_down: bool) {
        self.is_down.store(is_down, Ordering::Relaxed);
    }

    pub fn hold_writes(&self, holds: bool) {
        self.holds_writes.store(holds, Ordering::Relaxed);
        if !holds {
            self.cluster.store_late_batches();
        }
    }

    fn is_reachable(&self) -> bool {
        !self.is_down.load(Ordering::Relaxed) && self.behind.as_ref().is_none_or(|broker| broker.is_reachable())
    }
}
