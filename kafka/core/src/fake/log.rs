//! The log of one partition: records with increasing offsets, and gaps from control records and compaction.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::offsets::LeaderEpoch;

use crate::client::record::{Header, Record};
use crate::error::ErrorKind;
use crate::fake::batches::{Numbered, Producers};
use crate::fake::headers;

/// A stored record.
#[derive(Clone, PartialEq, Debug)]
pub struct StoredRecord {
    /// The offset in this log.
    pub offset: i64,
    /// The epoch of the leader that wrote the record.
    pub leader_epoch: LeaderEpoch,
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: Option<i64>,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: &'static [Header<'static>],
    /// Its producer id and sequence, if it arrived in a whole batch.
    pub number: Option<Numbered>,
}

impl StoredRecord {
    /// A copy of a record with the same offset.
    pub fn of(record: &Record<'_>) -> Self {
        Self {
            offset: record.offset,
            leader_epoch: record.leader_epoch.unwrap_or(LeaderEpoch(0)),
            timestamp_ms: record.timestamp_ms,
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            headers: headers::keep(record.headers),
            number: None,
        }
    }

    pub fn as_record(&self) -> Record<'_> {
        Record {
            offset: self.offset,
            leader_epoch: Some(self.leader_epoch),
            timestamp_ms: self.timestamp_ms,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: self.headers,
        }
    }

    /// Whether both records have the same key, value, headers and timestamp. Ignores offsets.
    pub fn same_content(&self, other: &Self) -> bool {
        (self.timestamp_ms, &self.key, &self.value, self.headers)
            == (other.timestamp_ms, &other.key, &other.value, other.headers)
    }
}

/// The result of reading at a position.
#[derive(Debug)]
pub(super) enum Found {
    Record(Arc<StoredRecord>),
    /// There is no further record before the last stable offset, which is this.
    End(i64),
    /// The position is within an open transaction.
    Nothing,
    /// The offset does not exist, or was deleted.
    OutOfRange,
    /// The log was truncated below the position after its epoch, and now contains other records.
    Truncated,
}

#[derive(Debug)]
pub(super) struct Log {
    pub(super) start: i64,
    pub(super) end: i64,
    /// The offset at which an open transaction started.
    pub(super) open_since: Option<i64>,
    /// The same for the transactions of `whole_batches`, by producer.
    pub(super) open_transactions: BTreeMap<i64, i64>,
    /// Batches that are returned as they were appended, by their end offsets.
    pub(super) whole_batches: BTreeMap<i64, crate::batch::Batch>,
    records: BTreeMap<i64, Arc<StoredRecord>>,
    /// Control records, with their producers.
    pub(super) controls: BTreeMap<i64, i64>,
    /// The producer epochs and the coordinator epochs of those that a client has written.
    pub(super) markers: BTreeMap<i64, (i16, i32)>,
    /// The next marker for this offset is not written.
    pub(super) dropped_marker: Option<i64>,
    /// The offsets of aborted transactions, with their producers.
    pub(super) aborted: Vec<(std::ops::Range<i64>, i64)>,
    /// What is known of the sequence numbers of producers.
    pub(super) producers: Producers,
    /// The producer ids whose batches are refused, and whether all are.
    pub(super) refused_producers: BTreeSet<i64>,
    pub(super) refuses_all_producers: bool,
    /// Whether the next batch is refused.
    pub(super) fails_next: bool,
    /// Whether the records of batches are stored with another key.
    pub(super) alters: bool,
    /// Changes the header of each numbered batch that is returned.
    pub(super) change_header: fn(&mut crate::batch::Header),
    /// The epoch and the first offset of each leader, oldest first.
    epochs: Vec<(LeaderEpoch, i64)>,
}

impl Log {
    pub(super) fn new() -> Self {
        let (records, controls, aborted, producers) = Default::default();
        let epochs = vec![(LeaderEpoch(0), 0)];
        Self {
            start: 0,
            end: 0,
            open_since: None,
            open_transactions: BTreeMap::new(),
            whole_batches: BTreeMap::new(),
            records,
            controls,
            markers: BTreeMap::new(),
            dropped_marker: None,
            aborted,
            producers,
            refused_producers: BTreeSet::new(),
            refuses_all_producers: false,
            fails_next: false,
            alters: false,
            change_header: |_| (),
            epochs,
        }
    }

    pub(super) fn last_stable(&self) -> i64 {
        self.open_transactions.values().copied().chain(self.open_since).fold(self.end, i64::min)
    }

    pub(super) fn append(&mut self, record: &Record<'_>) -> i64 {
        self.append_numbered(record, None)
    }

    pub(super) fn append_numbered(&mut self, record: &Record<'_>, number: Option<Numbered>) -> i64 {
        let leader_epoch = self.leader_epoch();
        let stored = StoredRecord { offset: self.end, leader_epoch, number, ..StoredRecord::of(record) };
        self.records.insert(self.end, Arc::new(stored));
        self.skip_to(self.end + 1)
    }

    /// Moves the end without a record. Returns the previous end.
    pub(super) fn skip_to(&mut self, end: i64) -> i64 {
        assert!(end >= self.end, "a log of {} cannot skip back to {end}", self.end);
        std::mem::replace(&mut self.end, end)
    }

    /// Appends a control record: the end of a transaction of a producer.
    pub(super) fn append_control(&mut self, producer: i64) -> i64 {
        self.controls.insert(self.end, producer);
        self.skip_to(self.end + 1)
    }

    /// Appends a marker, unless its producer has one with a greater epoch.
    pub(super) fn append_marker(&mut self, producer: i64, epochs: (i16, i32)) -> Result<(), ErrorKind> {
        match self.markers.iter().rfind(|(offset, _)| self.controls[*offset] == producer) {
            Some((_, last)) if last.0 > epochs.0 => return Err(ErrorKind::ProducerFatal),
            Some((_, last)) if last.1 > epochs.1 => return Err(ErrorKind::CoordinatorFenced),
            _ => {}
        }
        let offset = self.append_control(producer);
        self.markers.insert(offset, epochs);
        self.producers.remember_marker(producer);
        Ok(())
    }

    /// Removes records of a range, like compaction or an aborted transaction. Their offsets stay used.
    pub(super) fn hollow_out(&mut self, offsets: std::ops::Range<i64>) {
        self.records.retain(|offset, _| !offsets.contains(offset));
    }

    /// Removes the records of a producer from an offset on. Their offsets stay used.
    pub(super) fn hide_records_of(&mut self, producer: i64, first: i64) {
        self.records.retain(|offset, record| *offset < first || record.number.is_none_or(|it| it.producer != producer));
    }

    /// Deletes all records before this offset.
    pub(super) fn delete_before(&mut self, before: i64) {
        assert!(before <= self.end, "a log of {} cannot begin at {before}", self.end);
        self.start = self.start.max(before);
        self.records = self.records.split_off(&self.start);
    }

    /// Deletes all records from `end` on, like an unclean leader election. A new leader continues from there.
    pub(super) fn truncate_to(&mut self, end: i64) {
        assert!(self.start <= end && end <= self.end, "a log of {}..{} cannot end at {end}", self.start, self.end);
        self.records.split_off(&end);
        self.whole_batches.split_off(&(end + 1));
        self.controls.split_off(&end);
        self.markers.split_off(&end);
        self.aborted.retain(|(range, _)| range.end < end);
        self.producers = Producers::read(self.records.values().map(AsRef::as_ref));
        self.end = end;
        self.epochs.push((LeaderEpoch(self.leader_epoch().0 + 1), end));
    }

    pub(super) fn records_from(&self, offset: i64) -> impl Iterator<Item = &StoredRecord> {
        self.records.range(offset..).map(|(_, record)| record.as_ref())
    }

    /// The first committed record with this timestamp or a later one.
    pub(super) fn first_since(&self, timestamp_ms: i64) -> Option<i64> {
        let mut committed = self.records.range(..self.last_stable());
        committed.find(|(_, record)| record.timestamp_ms.is_some_and(|time| time >= timestamp_ms)).map(|(&at, _)| at)
    }

    /// Reads committed records at `position`. `epoch` is the leader epoch of the last record before it.
    pub(super) fn find(&self, position: i64, epoch: Option<LeaderEpoch>) -> Found {
        if position < self.start || position > self.end {
            return Found::OutOfRange;
        }
        // Only control records and gaps may exist between the end of the epoch and the position.
        let end_of_epoch = epoch.and_then(|epoch| self.end_of(epoch)).filter(|end| *end < position);
        if end_of_epoch.is_some_and(|end| self.records.range(end..position).next().is_some()) {
            return Found::Truncated;
        }
        let stable = self.last_stable();
        if position > stable {
            return Found::Nothing;
        }
        match self.records.range(position..stable).next() {
            Some((_, record)) => Found::Record(Arc::clone(record)),
            None => Found::End(stable),
        }
    }

    /// The epoch of the leader that wrote an offset.
    pub(super) fn epoch_at(&self, offset: i64) -> LeaderEpoch {
        self.epochs.iter().rfind(|(_, start)| *start <= offset).map_or(LeaderEpoch(0), |(epoch, _)| *epoch)
    }

    fn leader_epoch(&self) -> LeaderEpoch {
        self.epochs.last().map_or(LeaderEpoch(0), |(epoch, _)| *epoch)
    }

    /// The end of a former epoch (KIP-320); `None` for the current epoch, which needs no check, and for a later one,
    /// which belongs to a previous topic with the same name.
    fn end_of(&self, epoch: LeaderEpoch) -> Option<i64> {
        self.epochs.iter().find(|(later, _)| *later > epoch).map(|(_, start)| *start)
    }
}
