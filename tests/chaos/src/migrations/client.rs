//! Writes and reads the records of the model with the socket client.

use std::collections::BTreeSet;
use std::time::Duration;

use replisome_tests::contents;
use replisome_tests::produce::NewRecord;
use replisome_tests::socket_client::{SocketClient, TransactionalProducer};

use super::choices::Choices;
use super::filter::{self, REGION_HEADER};
use super::model::{Record, RecordId};

const TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_BACKOFF: Duration = Duration::from_millis(250);
/// Kafka's default limit. An open transaction must outlast the outage of its wave.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(900);
/// The header with the id of a record. A tombstone has no value that could contain it.
const ID_HEADER: &str = "id";
const NO_TIMESTAMP: i64 = -1;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transaction {
    None,
    Commit,
    Abort,
    LeaveOpen,
}

pub fn connect(address: &str) -> SocketClient {
    SocketClient::connect_with(address, TIMEOUT, RETRY_BACKOFF)
}

/// Writes one batch to each partition, and sets the offsets and timestamps that the records get. Returns whether the
/// timestamps are the broker's. `serialize` returns the bytes of the key and of the value.
pub fn produce(
    client: &SocketClient,
    topic: &str,
    records: &mut [Record],
    serialize: impl Fn(&Record) -> (Vec<u8>, Option<Vec<u8>>),
    mut producer: Option<&mut TransactionalProducer>,
) -> bool {
    let to_kafka = |record: &Record| {
        let (key, value) = serialize(record);
        let mut headers = vec![(ID_HEADER.to_owned(), Some(record.id.to_string().into()))];
        headers.extend(filter::region(record).map(|region| (REGION_HEADER.to_owned(), Some(region.into()))));
        NewRecord { partition: record.partition, timestamp: Some(record.timestamp), key: Some(key), value, headers }
    };
    let mut has_broker_time = false;
    for partition in partitions_of(records) {
        let batch = Vec::from_iter(records.iter_mut().filter(|record| record.partition == partition));
        let serialized = batch.iter().map(|record| to_kafka(record)).collect();
        let appended = client.produce_batch(producer.as_deref_mut(), topic, serialized);
        has_broker_time = appended.log_append_time_ms.is_some();
        for (record, offset) in batch.into_iter().zip(appended.base_offset..) {
            record.offset = offset;
            record.timestamp = appended.log_append_time_ms.unwrap_or(record.timestamp);
        }
    }
    has_broker_time
}

/// Begins a transaction for these records. The topic's name is the transactional id, and each transaction has a new epoch.
pub fn begin(client: &SocketClient, topic: &str, records: &[Record]) -> TransactionalProducer {
    let producer = client.init_transactions_with(topic, TRANSACTION_TIMEOUT);
    client.add_to_transaction(&producer, partitions_of(records).into_iter().map(|index| (topic.to_owned(), index)));
    producer
}

/// Returns when the markers are written.
pub fn end(
    client: &SocketClient,
    topic: &str,
    producer: TransactionalProducer,
    transaction: Transaction,
    choices: &Choices,
) {
    let commits = transaction == Transaction::Commit;
    match choices.has_transactions_version_2() {
        true => client.end_transaction_version_2(producer, commits),
        false => client.end_transaction(&producer, commits),
    }
    client.await_markers(topic);
}

/// All committed records except the fleet's repairs, ordered by partition and offset. `deserialize` takes `"key"` or
/// `"value"` and its bytes, and returns its text.
pub fn read(client: &SocketClient, topic: &str, deserialize: impl FnMut(&'static str, &[u8]) -> String) -> Vec<Record> {
    read_with_repairs(client, topic, deserialize).0
}

/// The same, and then the repairs.
pub fn read_with_repairs(
    client: &SocketClient,
    topic: &str,
    mut deserialize: impl FnMut(&'static str, &[u8]) -> String,
) -> (Vec<Record>, Vec<Record>) {
    // In this order, because a later repair can let compaction remove a record.
    let records = client.read_without_repairs(topic);
    let repairs = client.read_repairs(topic);
    let mut convert = |record: contents::Record| {
        let id = record.headers.iter().find(|(key, _)| key == ID_HEADER).and_then(|(_, id)| id.as_deref());
        Record {
            id: id.and_then(|id| String::from_utf8_lossy(id).parse().ok()).unwrap_or(RecordId::MAX),
            key: record.key.map(|bytes| deserialize("key", &bytes)).unwrap_or_default(),
            value: record.value.map(|bytes| deserialize("value", &bytes)),
            timestamp: record.timestamp.unwrap_or(NO_TIMESTAMP),
            partition: record.partition,
            offset: record.offset,
        }
    };
    (records.into_iter().map(&mut convert).collect(), repairs.into_iter().map(convert).collect())
}

fn partitions_of(records: &[Record]) -> BTreeSet<i32> {
    records.iter().map(|record| record.partition).collect()
}
