//! A producer to a cluster in memory, which behaves like librdkafka's.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use common::clock::now_ms;
use kafka_core::fake::{self, FakeCluster};
use kafka_core::record::{Header, Record};
use parking_lot::Mutex;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use replisome_tests::produce::{NewRecord, Produce};
use replisome_tests::simulated;

use super::acls::may_write;
use super::admin::group_offset;
use super::{Listener, listener};
use crate::turns;

/// The crate rdkafka waits so long in a flush, and the tests rely on that pace.
const FLUSH_TIME: Duration = Duration::from_millis(100);
/// librdkafka's `linger.ms`, `batch.num.messages` and `batch.size`.
const LINGER: Duration = Duration::from_millis(5);
const BATCH_RECORDS_MAX: usize = 10_000;
const BATCH_BYTES_MAX: usize = 1_000_000;

/// The latest producer of each transactional id, by the port of the cluster.
static TRANSACTIONAL_IDS: Mutex<BTreeMap<(u16, String), fake::Producer>> = Mutex::new(BTreeMap::new());

pub struct Producer(Arc<Client>);

struct Client {
    listener: Arc<Listener>,
    /// `None` for a super user.
    user: Option<String>,
    identity: fake::Producer,
    batch_records_max: usize,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    records: BTreeMap<(String, i32), Vec<NewRecord>>,
    has_refusals: bool,
}

impl Producer {
    pub fn new(bootstrap: &str, properties: &[(&str, &str)]) -> Self {
        static NEXT_ID: AtomicI64 = AtomicI64::new(0);
        let properties = BTreeMap::from_iter(properties.iter().copied());
        if properties.iter().any(|(key, value)| key.starts_with("compression.") && *value != "none") {
            simulated::refuse("compression");
        }
        let listener = listener(bootstrap);
        let mut identity =
            fake::Producer { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), epoch: 0, is_transactional: false };
        if let Some(name) = properties.get("transactional.id") {
            let mut latest = TRANSACTIONAL_IDS.lock();
            let latest = latest.entry((listener.port, (*name).to_owned())).and_modify(|latest| {
                latest.epoch += 1;
                listener.cluster.end_transaction_of((latest.id, latest.epoch), false, now_ms());
            });
            identity = *latest.or_insert(fake::Producer { is_transactional: true, ..identity });
        } else if properties.get("enable.idempotence") == Some(&"false") {
            identity = fake::Producer::NONE;
        }
        let batch_records_max =
            properties.get("batch.num.messages").map_or(BATCH_RECORDS_MAX, |count| count.parse().expect("a number"));
        let user = properties.get("sasl.username").map(ToString::to_string);
        Self(Arc::new(Client { listener, user, identity, batch_records_max, queue: Mutex::default() }))
    }
}

impl Client {
    fn cluster(&self) -> &FakeCluster {
        &self.listener.cluster
    }

    fn send_queue(&self) {
        let mut queue = self.queue.lock();
        for ((topic, partition), records) in std::mem::take(&mut queue.records) {
            let headers = Vec::from_iter(records.iter().map(|record| {
                Vec::from_iter(
                    record
                        .headers
                        .iter()
                        .map(|(name, value)| Header { name: name.as_bytes(), value: value.as_deref() }),
                )
            }));
            let records = Vec::from_iter(records.iter().zip(&headers).map(|(record, headers)| Record {
                offset: 0,
                leader_epoch: None,
                timestamp_ms: record.timestamp,
                key: record.key.as_deref(),
                value: record.value.as_deref(),
                headers,
            }));
            let largest = records.iter().map(Record::payload_bytes).max().unwrap_or(0);
            let is_allowed = self.user.as_ref().is_none_or(|user| may_write(self.cluster(), user, &topic));
            for batch in records.chunks((BATCH_BYTES_MAX / (largest + 1)).clamp(1, self.batch_records_max)) {
                let produce = || self.cluster().produce((&topic, partition as u32), self.identity, batch, now_ms());
                queue.has_refusals |= !is_allowed || !self.listener.is_reachable() || produce().is_err();
            }
        }
    }
}

impl Produce for Producer {
    fn send(&self, topic: &str, record: &NewRecord) -> KafkaResult<()> {
        let mut queue = self.0.queue.lock();
        if queue.records.is_empty() {
            let client = self.0.clone();
            tokio::spawn(async move {
                tokio::time::sleep(LINGER).await;
                client.send_queue();
            });
        }
        let timestamp = record.timestamp.filter(|time| *time != 0).unwrap_or_else(now_ms);
        let record = NewRecord { timestamp: Some(timestamp), ..record.clone() };
        queue.records.entry((topic.to_owned(), record.partition)).or_default().push(record);
        Ok(())
    }

    fn flush(&self) -> KafkaResult<()> {
        if !self.0.queue.lock().records.is_empty() {
            self.0.send_queue();
            turns::sleep(FLUSH_TIME);
        }
        match std::mem::take(&mut self.0.queue.lock().has_refusals) {
            true => Err(KafkaError::MessageProduction(RDKafkaErrorCode::Fail)),
            false => Ok(()),
        }
    }

    fn await_responses(&self) {
        turns::sleep(LINGER);
        self.0.send_queue();
    }

    fn init_transactions(&self) -> KafkaResult<()> {
        self.begin_transaction()
    }

    /// A transaction begins with its first record.
    fn begin_transaction(&self) -> KafkaResult<()> {
        assert!(self.0.identity.is_transactional, "the producer has no transactional id");
        Ok(())
    }

    fn send_offset(&self, group: &str, topic: &str, partition: i32, offset: i64) -> KafkaResult<()> {
        self.0.cluster().commit_in_transaction(
            self.0.identity.id,
            group,
            (topic, partition as u32),
            group_offset(offset),
        );
        Ok(())
    }

    fn end_transaction(&self, commits: bool) -> KafkaResult<()> {
        self.0.send_queue();
        self.0.cluster().end_transaction_of((self.0.identity.id, self.0.identity.epoch), commits, now_ms());
        Ok(())
    }
}
