//! Writes the topics in which MirrorMaker 2 keeps translated offsets, so that its `RemoteClusterUtils` works. Calls
//! block.
//!
//! | topic at the target | key | value |
//! | --- | --- | --- |
//! | `SOURCE.checkpoints.internal` | group, target topic, partition | version, source offset, target offset, metadata |
//! | `mm2-offset-syncs.SOURCE.internal` | source topic, partition | source offset, target offset |
//!
//! The formats are those of `Checkpoint` and `OffsetSync` in `org.apache.kafka.connect.mirror`. Its readers use
//! partition 0 only.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::{BufMut, Bytes};
use common::ids::{ClusterName, Partition, TopicName, TopicPartition};

use crate::batch::{Builder, Codec, HEADER_BYTES, RawRecord, SequencedBatch, body};
use crate::client::admin::{ClusterAdmin, NewTopic};
use crate::client::batches::{BatchClient, Event, RequestId};
use crate::client::record::Record;
use crate::error::{Error, ErrorKind};

/// A batch gets no further record once it has this size: half of what topics accept by default.
const BATCH_BYTES: usize = 512 << 10;
/// The timeout of a Produce request.
const PRODUCE_TIMEOUT: Duration = Duration::from_secs(10);
const VERSION: i16 = 0;

/// The committed offset of a consumer group at the source, and its translation.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Checkpoint {
    pub source: TopicPartition,
    pub source_offset: i64,
    pub target: TopicPartition,
    pub target_offset: i64,
    pub group: String,
}

/// Writes to the target of one route.
pub struct CheckpointWriter {
    client: Box<dyn BatchClient>,
    last_request_id: u64,
    checkpoints: TopicName,
    syncs: TopicName,
    /// The greatest source offset in the topic of offset syncs. Its readers discard what they know if an offset goes
    /// back.
    last_synced_offset: BTreeMap<TopicPartition, i64>,
    written: BTreeSet<Checkpoint>,
}

impl CheckpointWriter {
    /// Creates the topics if the target lacks them.
    pub fn new(source: &ClusterName, target: &dyn ClusterAdmin, client: Box<dyn BatchClient>) -> Result<Self, Error> {
        let existing = target.topics()?;
        let topic = |name: String| {
            let name = TopicName::new(name).map_err(|error| Error::new(ErrorKind::Config, error))?;
            if !existing.contains_key(&name) {
                let configs = [("cleanup.policy".to_owned(), "compact".to_owned())].into();
                target.create_topic(&NewTopic {
                    name: name.clone(),
                    partitions: 1,
                    replication_factor: None,
                    configs,
                })?;
            }
            Ok::<_, Error>(name)
        };
        let checkpoints = topic(format!("{source}.checkpoints.internal"))?;
        let syncs = topic(format!("mm2-offset-syncs.{source}.internal"))?;
        Ok(Self {
            client,
            last_request_id: 0,
            checkpoints,
            syncs,
            last_synced_offset: BTreeMap::new(),
            written: BTreeSet::new(),
        })
    }

    /// Writes those that the last call did not have. After an error, use a new writer.
    pub fn write(&mut self, current: BTreeSet<Checkpoint>, now_ms: i64) -> Result<(), Error> {
        let written = std::mem::take(&mut self.written);
        let checkpoints = Vec::from_iter(current.difference(&written));
        let mut syncs = Vec::new();
        for checkpoint in &checkpoints {
            let last_synced_offset = self.last_synced_offset.entry(checkpoint.source.clone()).or_default();
            if checkpoint.source_offset > *last_synced_offset && checkpoint.target_offset > 0 {
                *last_synced_offset = checkpoint.source_offset;
                syncs.push(checkpoint.offset_sync());
            }
        }
        self.append(self.syncs.clone(), syncs.into_iter(), now_ms)?;
        self.append(self.checkpoints.clone(), checkpoints.iter().map(|checkpoint| checkpoint.record()), now_ms)?;
        self.written = current;
        Ok(())
    }

    fn append(&mut self, topic: TopicName, bodies: impl Iterator<Item = Bytes>, now_ms: i64) -> Result<(), Error> {
        let partition = TopicPartition::new(topic, Partition(0));
        let mut bodies = bodies.peekable();
        while bodies.peek().is_some() {
            let mut builder = Builder::new(Codec::None);
            while let Some(body) = bodies.next_if(|_| builder.size() < BATCH_BYTES) {
                builder.push(&RawRecord { offset: 0, timestamp_ms: now_ms, body: &body });
            }
            let batch = builder.finish(0, -1).map_err(|why| Error::new(ErrorKind::Other, why))?;
            let header = *batch.bytes().first_chunk().expect("a batch has a header");
            self.send(&partition, SequencedBatch { header, records: batch.bytes().slice(HEADER_BYTES..) })?;
        }
        Ok(())
    }

    fn send(&mut self, partition: &TopicPartition, batch: SequencedBatch) -> Result<(), Error> {
        self.last_request_id += 1;
        self.client.write(RequestId(self.last_request_id), partition, batch);
        let deadline = Instant::now() + PRODUCE_TIMEOUT;
        while let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
            if let Some(Event::Written { outcome, .. }) = self.client.poll(remaining) {
                return outcome.map(drop);
            }
        }
        Err(Error::new(ErrorKind::Unreachable, format_args!("writing {partition}: no response in time")))
    }
}

impl Checkpoint {
    fn record(&self) -> Bytes {
        let mut key = Vec::new();
        let mut value = Vec::new();
        put_string(&self.group, &mut key);
        put_partition(&self.target, &mut key);
        value.put_i16(VERSION);
        value.put_i64(self.source_offset);
        value.put_i64(self.target_offset);
        put_string("", &mut value);
        record(&key, &value)
    }

    /// An offset sync names a copied record: the one before the checkpoint.
    fn offset_sync(&self) -> Bytes {
        let mut key = Vec::new();
        let mut value = Vec::new();
        put_partition(&self.source, &mut key);
        value.put_i64(self.source_offset - 1);
        value.put_i64(self.target_offset - 1);
        record(&key, &value)
    }
}

fn record(key: &[u8], value: &[u8]) -> Bytes {
    body(&Record {
        offset: 0,
        leader_epoch: None,
        timestamp_ms: None,
        key: Some(key),
        value: Some(value),
        headers: &[],
    })
}

fn put_partition(partition: &TopicPartition, into: &mut Vec<u8>) {
    put_string(partition.topic.as_str(), into);
    into.put_u32(partition.partition.0);
}

/// Kafka accepts no names of more than 32,767 bytes.
fn put_string(text: &str, into: &mut Vec<u8>) {
    into.put_u16(text.len() as u16);
    into.put_slice(text.as_bytes());
}
