//! Writes to an in-memory cluster.
//!
//! ```text
//! produce -> queued --serve--> written to the log --serve--> acknowledged --serve--> delivered
//!              |                    |
//!              +------- fatal, purged -------> delivered as failed, written or not
//! ```
//!
//! Nothing is written after a refused record, unless this sink has written nothing to the partition yet. A broker
//! accepts any first sequence number of an idempotent producer (`ProducerAppendInfo.checkSequence`). So in-flight
//! records after a refused first one may be written.

use std::collections::{BTreeMap, VecDeque};

use common::ids::TopicPartition;

use crate::client::record::{PartitionIndex, Record};
use crate::client::sink::{Delivery, Sink, SinkBounds};
use crate::error::{Error, ErrorKind};
use crate::fake::cluster::FakeCluster;
use crate::fake::log::StoredRecord;
use crate::fake::state::{State, error};

/// A producer to an in-memory cluster. All changes happen in `serve`, `purge` and drop.
#[derive(Debug)]
pub struct FakeSink {
    cluster: FakeCluster,
    queued_bytes_max: usize,
    targets: BTreeMap<PartitionIndex, TopicPartition>,
    lines: BTreeMap<TopicPartition, Line>,
    served: Served,
    has_ended: bool,
}

/// The queued and written records of one target partition, in order.
#[derive(Debug, Default)]
struct Line {
    queued: VecDeque<Pending>,
    written: VecDeque<Pending>,
    /// Whether this sink has written a record to the partition, so that the broker knows the next sequence number.
    has_begun: bool,
}

/// A record before its delivery report. Contains the source offset.
#[derive(Debug)]
struct Pending {
    slot: PartitionIndex,
    record: StoredRecord,
    bytes: usize,
    /// Set when it is written.
    target_offset: Option<i64>,
}

/// Delivery reports that were not returned yet, and the number of outstanding records.
#[derive(Debug, Default)]
struct Served {
    deliveries: VecDeque<Delivery>,
    outstanding: BTreeMap<PartitionIndex, usize>,
    outstanding_bytes: usize,
}

impl Served {
    fn settle(&mut self, pending: &Pending, outcome: Result<(), ErrorKind>) {
        self.outstanding_bytes -= pending.bytes;
        let target_offset = pending.target_offset.filter(|_| outcome.is_ok());
        self.deliveries.push_back(Delivery {
            slot: pending.slot,
            offset: pending.record.offset,
            target_offset,
            outcome,
        });
    }
}

impl FakeSink {
    pub(super) fn new(cluster: FakeCluster, bounds: SinkBounds) -> Self {
        Self {
            cluster,
            queued_bytes_max: bounds.queued_bytes,
            targets: BTreeMap::new(),
            lines: BTreeMap::new(),
            served: Served::default(),
            has_ended: false,
        }
    }

    /// Handles the refusal of a record of `guilty`. The outcome of some other records is unknown.
    fn fail(&mut self, state: &mut State, guilty: &TopicPartition, kind: ErrorKind) {
        self.has_ended = true;
        if let Some(line) = self.lines.get_mut(guilty) {
            // Brokers respond in order, so all earlier records were acknowledged.
            for pending in line.written.drain(..) {
                self.served.settle(&pending, Ok(()));
            }
            while let Some(pending) = line.queued.pop_front() {
                self.served.settle(&pending, Err(kind));
                if !state.dice.hits(state.faults.same_batch) {
                    break;
                }
            }
            line.write_behind(state, guilty, 0);
        }
        let lines = std::mem::take(&mut self.lines);
        for (target, mut line) in lines {
            if target != *guilty {
                line.write_late(state, &target);
                while !line.written.is_empty() && state.dice.hits(state.faults.late_write) {
                    let acknowledged = line.written.pop_front();
                    for pending in acknowledged.iter() {
                        self.served.settle(pending, Ok(()));
                    }
                }
            }
            for pending in line.written.drain(..).chain(line.queued.drain(..)) {
                // The error depends on whether the record was still queued or in flight. Callers must treat both alike.
                let is_purged = state.dice.hits(state.faults.late_write);
                let kind = if is_purged { ErrorKind::Purged } else { ErrorKind::ProducerFatal };
                self.served.settle(&pending, Err(kind));
            }
        }
    }
}

impl Line {
    /// Writes records during `serve`. Fails with the error of the first refused record.
    fn write(&mut self, state: &mut State, target: &TopicPartition) -> Result<(), ErrorKind> {
        while let Some(pending) = self.queued.front_mut() {
            if state.dice.hits(state.faults.write_delay) {
                break;
            }
            pending.target_offset = Some(state.write(target, &pending.record.as_record())?);
            self.has_begun = true;
            self.written.extend(self.queued.pop_front());
        }
        Ok(())
    }

    /// Writes in-flight records after the first `refused` ones of the queue, if the broker cannot detect that these are
    /// missing. All of them stay queued, because they are reported as failed.
    fn write_behind(&mut self, state: &mut State, target: &TopicPartition, refused: usize) {
        if self.has_begun {
            return;
        }
        for pending in self.queued.iter().skip(refused) {
            if !state.dice.hits(state.faults.late_write) {
                break;
            }
            match state.write(target, &pending.record.as_record()) {
                Ok(_) => self.has_begun = true,
                Err(_) if self.has_begun => break,
                Err(_) => {}
            }
        }
    }

    /// Writes records that were in flight when the sink ended, because requests cannot be cancelled.
    fn write_late(&mut self, state: &mut State, target: &TopicPartition) {
        while let Some(pending) = self.queued.front() {
            if !state.dice.hits(state.faults.late_write) {
                break;
            }
            if state.write(target, &pending.record.as_record()).is_err() {
                self.write_behind(state, target, 1);
                break;
            }
            self.has_begun = true;
            self.written.extend(self.queued.pop_front());
        }
    }
}

impl Sink for FakeSink {
    fn open(&mut self, slot: PartitionIndex, target: &TopicPartition) -> Result<(), Error> {
        let outstanding = self.served.outstanding.get(&slot).copied().unwrap_or(0);
        assert!(
            outstanding == 0 && !self.targets.contains_key(&slot),
            "{slot:?} is opened for {target} while {outstanding} records of it are outstanding or it is still open"
        );
        self.targets.insert(slot, target.clone());
        Ok(())
    }

    fn close(&mut self, slot: PartitionIndex) {
        self.targets.remove(&slot);
    }

    fn produce(&mut self, slot: PartitionIndex, record: &Record<'_>) -> Result<(), Error> {
        let target = self.targets.get(&slot);
        let target = target.unwrap_or_else(|| panic!("a record is produced for {slot:?}, which is not open"));
        if self.has_ended {
            return Err(error(ErrorKind::ProducerFatal, "write to", target));
        }
        let bytes = record.payload_bytes();
        // The limit may be exceeded by one record, so that a large record does not have to wait for smaller ones of
        // other partitions.
        if self.served.outstanding_bytes >= self.queued_bytes_max {
            return Err(error(ErrorKind::QueueFull, "queue a record for", target));
        }
        self.served.outstanding_bytes += bytes;
        *self.served.outstanding.entry(slot).or_default() += 1;
        let pending = Pending { slot, record: StoredRecord::of(record), bytes, target_offset: None };
        self.lines.entry(target.clone()).or_default().queued.push_back(pending);
        Ok(())
    }

    fn serve(&mut self, deliveries: &mut Vec<Delivery>) {
        let cluster = self.cluster.clone();
        let state = &mut *cluster.state();
        let mut refused = None;
        for (target, line) in &mut self.lines {
            if state.is_stalled(target) {
                continue;
            }
            if let Err(kind) = line.write(state, target) {
                refused = Some((target.clone(), kind));
                break;
            }
            while !line.written.is_empty() && !state.dice.hits(state.faults.acknowledgement_delay) {
                let acknowledged = line.written.pop_front();
                for pending in acknowledged.iter() {
                    self.served.settle(pending, Ok(()));
                }
            }
        }
        if let Some((target, kind)) = refused {
            self.fail(state, &target, kind);
        }
        for delivery in self.served.deliveries.drain(..) {
            let outstanding = self.served.outstanding.entry(delivery.slot).or_default();
            *outstanding = outstanding.checked_sub(1).expect("each record is delivered once");
            deliveries.push(delivery);
        }
    }

    fn outstanding(&self) -> usize {
        self.served.outstanding.values().sum()
    }

    fn is_cut_off(&self) -> bool {
        let state = self.cluster.state();
        !state.is_reached() || state.is_stalled
    }

    fn purge(&mut self) {
        self.has_ended = true;
        let cluster = self.cluster.clone();
        let state = &mut *cluster.state();
        for (target, mut line) in std::mem::take(&mut self.lines) {
            if !state.is_stalled(&target) {
                line.write_late(state, &target);
            }
            for pending in line.written.drain(..).chain(line.queued.drain(..)) {
                self.served.settle(&pending, Err(ErrorKind::Purged));
            }
        }
    }
}

impl Drop for FakeSink {
    /// A process that dies leaves in-flight requests.
    fn drop(&mut self) {
        self.purge();
    }
}
