//! Batches of an in-memory cluster: how it returns them, and its check of sequence numbers
//! (`org.apache.kafka.storage.internals.log.ProducerAppendInfo`).

use std::collections::{BTreeMap, VecDeque};

use bytes::BytesMut;
use common::ids::TopicPartition;
use common::offsets::LeaderEpoch;

use crate::batch::{
    APPEND_TIME, Aborted, Batch, Builder, CONTROL, Codec, Header, RawRecord, SequencedBatch, TRANSACTIONAL, body,
    marker_epoch,
};
use crate::client::batches::{Fetched, LogOperation, Written};
use crate::client::record::Record;
use crate::error::ErrorKind;
use crate::fake::log::{Log, StoredRecord};
use crate::fake::state::State;

/// How many batches of a producer a broker remembers (`ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
const REMEMBERED_MAX: usize = 5;
/// How many records a returned batch has at most. Batches end where the offset is a multiple of this.
const RECORDS_MAX: i64 = 7;
/// How many batches a response has at most.
const BATCHES_MAX: usize = 4;

/// The producer and the sequence number of a record that arrived in a whole batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Numbered {
    pub producer: i64,
    pub sequence: i32,
    /// Whether its batch has the timestamp type `LogAppendTime`. Readers then see one timestamp for the whole batch.
    pub has_append_time: bool,
}

/// What a client sends to a log.
#[derive(Debug)]
pub(super) enum Write {
    Batch(SequencedBatch),
    LogOperation(LogOperation),
}

/// The last batches of a producer, the oldest first: their first and last sequence number, and their offset.
pub(super) type Remembered = VecDeque<(i32, i32, i64)>;

/// What a log knows of producers.
#[derive(Debug, Default)]
pub(super) struct Producers(BTreeMap<i64, Remembered>);

impl Producers {
    /// Checks the sequences of a batch. If it is a duplicate, returns the offset of the original.
    fn check(&self, producer: i64, first: i32, last: i32) -> Result<Option<i64>, ErrorKind> {
        let Some(batches) = self.0.get(&producer) else { return Ok(None) };
        if let Some((.., offset)) = batches.iter().find(|batch| (batch.0, batch.1) == (first, last)) {
            return Ok(Some(*offset));
        }
        if first == self.next_sequence(producer) { Ok(None) } else { Err(ErrorKind::ProducerFatal) }
    }

    pub(super) fn next_sequence(&self, producer: i64) -> i32 {
        self.0.get(&producer).and_then(VecDeque::back).map_or(0, |newest| newest.1.wrapping_add(1) & i32::MAX)
    }

    pub(super) fn remember(&mut self, producer: i64, batch: (i32, i32, i64)) {
        let batches = self.0.entry(producer).or_default();
        batches.push_back(batch);
        if batches.len() > REMEMBERED_MAX {
            batches.pop_front();
        }
    }

    pub(super) fn remember_marker(&mut self, producer: i64) {
        self.0.entry(producer).or_default();
    }

    pub(super) fn has_only_markers(&self, producer: i64) -> bool {
        self.0.get(&producer).is_some_and(VecDeque::is_empty)
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = i64> {
        self.0.keys().copied()
    }

    pub(super) fn forget(&mut self) {
        self.0.clear();
    }

    /// Reads the state from the log, as a broker does after a loss. Only the last batch of a producer is known then.
    pub(super) fn read<'a>(records: impl Iterator<Item = &'a StoredRecord>) -> Self {
        let mut producers = BTreeMap::new();
        for record in records {
            if let Some(Numbered { producer, sequence, .. }) = record.number {
                producers.insert(producer, VecDeque::from([(sequence, sequence, record.offset)]));
            }
        }
        Self(producers)
    }
}

impl State {
    pub(super) fn serve_write(&mut self, target: &TopicPartition, write: &Write) -> Result<Written, ErrorKind> {
        match write {
            Write::Batch(batch) => self.write_batch(target, batch),
            Write::LogOperation(it) => {
                self.send_log_operation(target, it).map(|offset| Written { offset, is_repeated: false })
            }
        }
    }

    fn send_log_operation(&mut self, target: &TopicPartition, operation: &LogOperation) -> Result<i64, ErrorKind> {
        let topic = self.topics.get(&target.topic).ok_or(ErrorKind::UnknownTopic)?;
        let deletes = self.config(topic, "cleanup.policy").is_some_and(|policy| policy.contains("delete"));
        let is_denied = self.log_operations_denied;
        let log = self.log_mut(target).ok_or(ErrorKind::UnknownTopic)?;
        match *operation {
            LogOperation::Delete { .. } if is_denied => Err(ErrorKind::TopicDenied),
            LogOperation::Delete { .. } if !deletes => Err(ErrorKind::InvalidRecord),
            LogOperation::Delete { before } if before > log.end => Err(ErrorKind::OffsetOutOfRange),
            LogOperation::Delete { before } => {
                log.delete_before(before);
                Ok(log.start)
            }
            LogOperation::Markers { .. } if is_denied => Err(ErrorKind::ClusterDenied),
            LogOperation::Markers { producer, producer_epoch, ref offsets } => {
                // The response has only the last result.
                let mut result = Ok(());
                for offset in offsets.clone() {
                    if log.dropped_marker.take_if(|dropped| *dropped == offset).is_none() {
                        result = log.append_marker(producer, (producer_epoch, marker_epoch(offset)));
                    }
                }
                result.map(|()| log.end)
            }
        }
    }

    /// Appends a batch, or returns where it is already.
    fn write_batch(&mut self, target: &TopicPartition, batch: &SequencedBatch) -> Result<Written, ErrorKind> {
        if self.write_denied.contains(&target.topic) {
            return Err(ErrorKind::TopicDenied);
        }
        let topic = self.topics.get(&target.topic).ok_or(ErrorKind::UnknownTopic)?;
        let batch = batch.to_batch();
        batch.check().map_err(|_| ErrorKind::Corrupt)?;
        let bytes_max = self.config(topic, "max.message.bytes").and_then(|value| value.parse::<usize>().ok());
        if bytes_max.is_some_and(|max| batch.size() > max) {
            return Err(ErrorKind::RecordTooLarge);
        }
        let is_compacted = self.config(topic, "cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        let has_append_time = self.config(topic, "message.timestamp.type") == Some("LogAppendTime");
        let records = batch.records().map_err(|_| ErrorKind::Corrupt)?;
        let records = records.iter().collect::<Result<Vec<_>, _>>().map_err(|_| ErrorKind::Corrupt)?;
        if is_compacted && records.iter().any(|record| !record.has_key()) {
            return Err(ErrorKind::InvalidRecord);
        }
        let Header { producer, base_sequence, .. } = batch.header;
        let sequence = |at: usize| base_sequence.wrapping_add(at as i32) & i32::MAX;
        // Tests reject a record by its source offset, which equals its sequence if copying began at 0.
        for at in 0..records.len() {
            if let Some(kind) = self.refusals.get(&(target.clone(), sequence(at).into())).copied() {
                if records.len() == 1 {
                    self.refusals.remove(&(target.clone(), sequence(at).into()));
                }
                return Err(kind);
            }
        }
        if self.dice.hits(self.faults.refused)
            && let Some(kind) = self.dice.pick(&self.faults.refusals)
        {
            return Err(kind);
        }
        let keeps_batches = self.keeps_batches;
        let log = self.log_mut(target).ok_or(ErrorKind::UnknownTopic)?;
        if std::mem::take(&mut log.fails_next) {
            return Err(ErrorKind::Unreachable);
        }
        if log.refuses_all_producers || log.refused_producers.contains(&producer) {
            return Err(ErrorKind::ProducerFatal);
        }
        let first = base_sequence;
        let last = sequence(records.len() - 1);
        if producer >= 0
            && let Some(offset) = log.producers.check(producer, first, last)?
        {
            return Ok(Written { offset, is_repeated: true });
        }
        let offset = log.end;
        for (at, record) in records.iter().enumerate() {
            let number = Numbered { producer, sequence: sequence(at), has_append_time };
            let append = |record: &Record<'_>| {
                let key = if log.alters { Some(&b"altered"[..]) } else { record.key };
                log.append_numbered(&Record { key, ..*record }, Some(number))
            };
            record.read(append).ok_or(ErrorKind::Corrupt)?;
        }
        log.producers.remember(producer, (first, last, offset));
        if keeps_batches {
            log.keep_batch(offset, &batch);
        }
        // A Produce response has a log append time for a duplicate batch, and for a topic with `LogAppendTime`.
        Ok(Written { offset, is_repeated: has_append_time })
    }
}

impl Log {
    /// From now on, Fetch responses have this batch for the offsets from `base_offset` to the end.
    pub(super) fn keep_batch(&mut self, base_offset: i64, batch: &Batch) {
        // The checksum covers neither of the two fields.
        let header = Header { base_offset, leader_epoch: self.epoch_at(base_offset).0, ..batch.header };
        let header = header.encode();
        let mut bytes = [&header[..], &batch.bytes()[header.len()..]].concat().into();
        let batch = Batch::take(&mut bytes).and_then(Result::ok).expect("it was a whole batch before");
        self.whole_batches.insert(batch.header.next_offset(), batch);
    }

    /// Batches from an offset on, as a Fetch response contains them. `until` is the last offset that can be read.
    pub(super) fn fetch(&self, from: i64, until: i64) -> Fetched {
        let mut bytes = BytesMut::new();
        let mut next = from;
        for _ in 0..BATCHES_MAX {
            if next >= until {
                break;
            }
            let (batch, end) = self.batch_at(next, until);
            if let Some(batch) = batch {
                bytes.extend_from_slice(batch.bytes());
            }
            next = end;
        }
        let aborted = self.aborted.iter().filter(|(range, _)| range.start < next && range.end > from);
        let aborted = aborted.map(|(range, producer)| Aborted { first_offset: range.start, producer: *producer });
        Fetched {
            batches: bytes.freeze(),
            aborted: aborted.collect(),
            log_start_offset: self.start,
            last_stable_offset: until,
        }
    }

    /// The batch at an offset or after it, and where it ends. None if compaction has removed everything there.
    fn batch_at(&self, from: i64, until: i64) -> (Option<Batch>, i64) {
        if let Some((end, batch)) = self.whole_batches.range(from + 1..).next()
            && batch.header.base_offset <= from
        {
            return (Some(batch.clone()), *end);
        }
        let hidden = |at: i64| self.aborted.iter().find(|(range, _)| range.contains(&at));
        if let Some(producer) = self.controls.get(&from) {
            // The key of a control record: version 0, type 0 (abort) or 1 (commit).
            let is_abort = self.aborted.iter().any(|(range, aborted)| range.end == from && aborted == producer);
            let marker = self.markers.get(&from);
            let key = [0, 0, 0, u8::from(!is_abort && marker.is_none())];
            // Its value: version 0, and the coordinator epoch.
            let value = [&[0, 0][..], &marker.map_or(-1, |(_, epoch)| *epoch).to_be_bytes()].concat();
            let batch = build(from, (&key, Some(&value)), self.epoch_at(from), |header| {
                header.attributes |= TRANSACTIONAL | CONTROL;
                header.producer = *producer;
            });
            return (Some(batch), from + 1);
        }
        if let Some((range, producer)) = hidden(from) {
            let batch = build(from, (b"aborted", None), self.epoch_at(from), |header| {
                header.attributes |= TRANSACTIONAL;
                header.producer = *producer;
                header.last_offset_delta = (range.end - from - 1) as i32;
            });
            return (Some(batch), range.end);
        }
        let first = self.records_from(from).next().filter(|record| record.offset < until);
        let special = self.controls.range(from..until).next().map(|(at, _)| *at);
        let special =
            special.into_iter().chain(self.aborted.iter().map(|(range, _)| range.start).filter(|at| *at >= from)).min();
        let Some(first) = first.filter(|first| special.is_none_or(|special| first.offset < special)) else {
            let end = special.unwrap_or(until).min(until);
            // Compaction leaves an empty batch at the end of a log.
            let empty = build(from, (b"", None), self.epoch_at(end - 1), |header| {
                header.records = 0;
                header.last_offset_delta = (end - from - 1) as i32;
            });
            return (special.is_none().then_some(empty), end);
        };
        let mut records: Vec<&StoredRecord> = vec![first];
        for record in self.records_from(first.offset + 1) {
            let last = records[records.len() - 1];
            let follows = match (last.number, record.number) {
                (None, None) => true,
                (Some(last), Some(next)) => {
                    last.producer == next.producer && last.sequence.wrapping_add(1) & i32::MAX == next.sequence
                }
                _ => false,
            };
            let is_next = record.offset == last.offset + 1 && record.leader_epoch == last.leader_epoch;
            if !follows || !is_next || record.offset % RECORDS_MAX == 0 || record.offset >= until {
                break;
            }
            records.push(record);
        }
        let mut builder = Builder::new(Codec::None);
        for record in &records {
            let body = body(&record.as_record());
            builder.push(&RawRecord { offset: 0, timestamp_ms: record.timestamp_ms.unwrap_or(-1), body: &body });
        }
        let batch = builder.finish_with_header(first.offset, first.leader_epoch.0, |header| {
            if let Some(Numbered { producer, sequence, has_append_time }) = first.number {
                header.attributes |= if has_append_time { APPEND_TIME } else { 0 };
                header.producer = producer;
                header.producer_epoch = 0;
                header.base_sequence = sequence;
                (self.change_header)(header);
            }
        });
        (Some(batch.expect("there is no codec")), records[records.len() - 1].offset + 1)
    }
}

/// A batch with one record.
fn build(
    offset: i64,
    (key, value): (&[u8], Option<&[u8]>),
    epoch: LeaderEpoch,
    change: impl FnOnce(&mut Header),
) -> Batch {
    let mut builder = Builder::new(Codec::None);
    let record = Record { offset: 0, leader_epoch: None, timestamp_ms: None, key: Some(key), value, headers: &[] };
    builder.push(&RawRecord { offset: 0, timestamp_ms: 0, body: &body(&record) });
    builder.finish_with_header(offset, epoch.0, change).expect("there is no codec")
}
