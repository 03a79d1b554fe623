//! Reads a topic like a consumer with `isolation.level=read_committed`.

use bytes::Buf;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest};
use kafka_protocol::records::{NO_TIMESTAMP, RecordBatchDecoder, TimestampType};

use super::{EARLIEST, LATEST, Offsets, SocketClient, text};
use crate::contents::Record;
use crate::{simulated, wait};

const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
/// No partition may have more, because the decoder fails at a batch that is cut off.
const FETCH_BYTES_MAX: i32 = 8 << 20;
/// The positions of fields in the header of a batch, which the decoder does not return.
const LENGTH_AT: usize = 8;
const LAST_OFFSET_DELTA_AT: usize = 23;
const MAX_TIMESTAMP_AT: usize = 35;
const PRODUCER_ID_AT: usize = 43;

impl SocketClient {
    /// All records, ordered by partition and offset. Of headers with the same key, a record has only the last.
    pub fn read(&self, topic: &str) -> Vec<Record> {
        self.read_of(topic, |_| true)
    }

    pub fn read_without_repairs(&self, topic: &str) -> Vec<Record> {
        self.read_of(topic, |producer| !is_repair(producer))
    }

    /// The records with which the fleet has repaired keys. The other batches may be compressed.
    pub fn read_repairs(&self, topic: &str) -> Vec<Record> {
        self.read_of(topic, is_repair)
    }

    fn read_of(&self, topic: &str, is_wanted: fn(i64) -> bool) -> Vec<Record> {
        if let Some(simulation) = simulated::current() {
            return simulation.read(&self.address, topic, is_wanted);
        }
        let mut log = Vec::new();
        for (partition, end) in self.end_offsets(topic) {
            log.extend(wait::until("a partition is read", self.timeout, || {
                self.read_partition(topic, partition, end, is_wanted)
            }));
        }
        log
    }

    pub fn start_offsets(&self, topic: &str) -> Offsets {
        self.list_offsets(topic, EARLIEST, READ_COMMITTED)
    }

    pub fn end_offsets(&self, topic: &str) -> Offsets {
        self.list_offsets(topic, LATEST, READ_UNCOMMITTED)
    }

    /// The coordinator writes the markers of a transaction after its response.
    pub fn await_markers(&self, topic: &str) {
        wait::until_true("the transaction has ended", self.timeout, || {
            wait::pass(self.retry_backoff);
            self.list_offsets(topic, LATEST, READ_COMMITTED) == self.end_offsets(topic)
        });
    }

    fn list_offsets(&self, topic: &str, timestamp: i64, isolation_level: i8) -> Offsets {
        let offset = |partition| (partition, self.list_offset(topic, partition, timestamp, isolation_level));
        (0..self.partitions(topic)).map(offset).collect()
    }

    fn list_offset(&self, topic: &str, partition: i32, timestamp: i64, isolation_level: i8) -> i64 {
        let partitions =
            vec![ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(timestamp)];
        let request = ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_isolation_level(isolation_level)
            .with_topics(vec![ListOffsetsTopic::default().with_name(text(topic)).with_partitions(partitions)]);
        self.call(4, &request, |response| response.topics[0].partitions[0].error_code).topics[0].partitions[0].offset
    }

    /// `None` if retention overtakes the reader, or a response is empty.
    fn read_partition(&self, topic: &str, partition: i32, end: i64, is_wanted: fn(i64) -> bool) -> Option<Vec<Record>> {
        let mut log = Vec::new();
        let mut next = self.list_offset(topic, partition, EARLIEST, READ_COMMITTED);
        while next < end {
            let fetched = FetchPartition::default()
                .with_partition(partition)
                .with_fetch_offset(next)
                .with_partition_max_bytes(FETCH_BYTES_MAX);
            let topics = vec![FetchTopic::default().with_topic(text(topic)).with_partitions(vec![fetched])];
            let request = FetchRequest::default().with_isolation_level(READ_COMMITTED).with_topics(topics);
            let mut response =
                self.call(11, &request, |response| match response.responses[0].partitions[0].error_code {
                    code if code == ResponseError::OffsetOutOfRange.code() => 0,
                    code => code,
                });
            next = decode(response.responses[0].partitions.remove(0), next, is_wanted, &mut log)?;
        }
        Some(log)
    }
}

fn is_repair(producer: i64) -> bool {
    producer & !(0xffff_ffff << 16) == 0x7fff_0000_0000_3000
}

/// Appends the committed records from offset `first` on. Returns the offset after the last batch.
fn decode(data: PartitionData, first: i64, is_wanted: fn(i64) -> bool, log: &mut Vec<Record>) -> Option<i64> {
    let mut aborted = data.aborted_transactions.unwrap_or_default();
    let mut bytes = data.records?;
    let mut next = None;
    while !bytes.is_empty() {
        let base_offset = (&bytes[..]).get_i64();
        let max_timestamp = (&bytes[MAX_TIMESTAMP_AT..]).get_i64();
        next = Some(base_offset + i64::from((&bytes[LAST_OFFSET_DELTA_AT..]).get_i32()) + 1);
        if !is_wanted((&bytes[PRODUCER_ID_AT..]).get_i64()) {
            bytes.advance(LENGTH_AT + 4 + (&bytes[LENGTH_AT..]).get_u32() as usize);
            continue;
        }
        for record in RecordBatchDecoder::decode(&mut bytes).expect("decode an uncompressed batch").records {
            let transaction = aborted
                .iter()
                .position(|open| open.producer_id.0 == record.producer_id && open.first_offset <= record.offset);
            if let Some(index) = transaction.filter(|_| record.control) {
                aborted.remove(index);
            }
            if record.control || record.transactional && transaction.is_some() || record.offset < first {
                continue;
            }
            let timestamp =
                if record.timestamp_type == TimestampType::LogAppend { max_timestamp } else { record.timestamp };
            let headers = record.headers.into_iter().map(|(key, value)| (key.to_string(), value.map(Vec::from)));
            log.push(Record {
                partition: data.partition_index,
                offset: record.offset,
                timestamp: (timestamp != NO_TIMESTAMP).then_some(timestamp),
                key: record.key.map(Vec::from),
                value: record.value.map(Vec::from),
                headers: headers.collect(),
            });
        }
    }
    next
}
