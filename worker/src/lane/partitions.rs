//! The partitions of a lane, by slot. Collects their requests to the committer, their changes and their log lines.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Index, IndexMut};
use std::sync::Arc;
use std::time::Duration;

use common::ids::RoutePartition;
use common::reason::Reason;
use kafka::client::record::PartitionIndex;
use tokio::time::Instant;
use tracing::Level;

use crate::clock::{Moment, Now};
use crate::lane::claim::CHECK_EVERY;
use crate::lane::idle_checks::IdleChecks;
use crate::lane::report::{Delays, Notice, PartitionStatus, Released};
use crate::lane::{Partition, WAIT_FOR_COMMITTER, WAIT_IDLE};
use crate::log::log;
use crate::offsets::request::{Request, Response};

/// A slot is a `u16`.
pub const PARTITIONS_MAX: usize = u16::MAX as usize;
/// The least time between two scans for due requests. A scan visits all partitions.
const SCAN_GAP: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub struct Partitions<P> {
    entries: Vec<Option<P>>,
    slots: BTreeMap<RoutePartition, PartitionIndex>,
    free: BTreeSet<PartitionIndex>,
    /// Regular checks are at whole intervals from this time, so that the committer gets those of all partitions together.
    pub started: Instant,
    pub idle_checks: IdleChecks,
    last_turn: Moment,
    /// When the next request is due, and the earliest time for the next scan.
    request_due: Option<Instant>,
    scan_after: Instant,
    open_requests: usize,
    changed: BTreeSet<PartitionIndex>,
    released: Vec<Released>,
    /// The shared notices that were logged in this turn.
    logged: Vec<Notice>,
}

impl<P: Partition> Partitions<P> {
    pub fn new(now: Now) -> Self {
        Self {
            entries: Vec::new(),
            slots: BTreeMap::new(),
            free: BTreeSet::new(),
            started: now.instant,
            idle_checks: IdleChecks::new(now.instant),
            last_turn: now.moment,
            request_due: None,
            scan_after: now.instant,
            open_requests: 0,
            changed: BTreeSet::new(),
            released: Vec::new(),
            logged: Vec::new(),
        }
    }

    /// # Panics
    /// If the partition is already running, or the lane has `PARTITIONS_MAX`.
    pub fn insert(&mut self, mut partition: P) -> PartitionIndex {
        let slot = self.free.pop_first().unwrap_or_else(|| {
            self.entries.push(None);
            PartitionIndex(u16::try_from(self.entries.len() - 1).expect("a lane has at most PARTITIONS_MAX"))
        });
        let id = partition.claim().assignment.grant.partition.clone();
        assert!(self.slots.insert(id.clone(), slot).is_none(), "{id} started twice");
        self.entries[usize::from(slot.0)] = Some(partition);
        self.review(slot);
        slot
    }

    /// Call this after a partition's claim or copy state has changed. Removes the partition if it is released.
    pub fn review(&mut self, slot: PartitionIndex) -> Option<P> {
        self.log(slot);
        let state = self[slot].copy_state();
        let claim = self[slot].claim();
        let (due, has_changed, released) = (claim.request_due(state), claim.take_change(), claim.released());
        self.request_due = self.request_due.into_iter().chain(due).min();
        if has_changed {
            self.changed.insert(slot);
        }
        let released = released?;
        self.slots.remove(&released.partition);
        self.changed.remove(&slot);
        self.free.insert(slot);
        self.released.push(released);
        self.entries[usize::from(slot.0)].take()
    }

    /// Returns all partitions if the process was suspended since the last turn. Turns are much shorter than `CHECK_EVERY` otherwise.
    pub fn begin_turn(&mut self, now: Now) -> Vec<PartitionIndex> {
        self.logged.clear();
        let stood = now.moment.since(std::mem::replace(&mut self.last_turn, now.moment));
        if stood <= CHECK_EVERY || self.is_empty() {
            return Vec::new();
        }
        tracing::warn!(?stood, "the process was suspended; checking its partitions before it reads more records");
        self.slots()
    }

    /// The slot of the partition that a response is for, unless it was released meanwhile.
    pub fn receiver_of(&mut self, Response { request, .. }: &Response) -> Option<PartitionIndex> {
        self.open_requests -= 1;
        Arc::ptr_eq(&self.get_mut(request.slot)?.claim().assignment, &request.assignment).then_some(request.slot)
    }

    /// The requests to the committer that are due.
    pub fn requests(&mut self, now: Now) -> Vec<Request> {
        if self.request_due.is_none_or(|due| now.instant < due.max(self.scan_after)) {
            return Vec::new();
        }
        (self.request_due, self.scan_after) = (None, now.instant + SCAN_GAP);
        let with_idle = self.idle_checks.take_turn(self.len(), now.instant);
        let mut requests = Vec::new();
        let sample = self.idle_checks.sample(now.instant).and_then(|number| self.nth_copied(number));
        for slot in self.slots() {
            let with_idle = with_idle || sample == Some(slot);
            let partition = &mut self[slot];
            let state = partition.copy_state();
            if let Some(request) = partition.claim().request(slot, state, with_idle, now) {
                let offset_syncs = partition.offset_syncs();
                partition.claim().report.review(state, offset_syncs, now);
                requests.push(Request { offset_syncs, ..request });
            }
            let due = partition.claim().request_due(state);
            self.request_due = self.request_due.into_iter().chain(due).min();
        }
        if !requests.is_empty() {
            self.idle_checks.note_request(now.instant);
        }
        self.open_requests += requests.len();
        requests
    }

    /// Counts through the partitions that are copied, again and again.
    fn nth_copied(&mut self, number: usize) -> Option<PartitionIndex> {
        let mut slots = self.slots();
        slots.retain(|slot| self[*slot].claim().may_copy());
        Some(slots[number.checked_rem(slots.len())?])
    }

    /// How long the lane may wait for its clients.
    pub fn wait_max(&self, now: Now) -> Duration {
        if !self.changed.is_empty() || !self.released.is_empty() {
            return Duration::ZERO;
        }
        let longest = if self.open_requests > 0 { WAIT_FOR_COMMITTER } else { WAIT_IDLE };
        let until = |due: Instant| due.max(self.scan_after).saturating_duration_since(now.instant);
        self.request_due.map_or(longest, until).min(longest)
    }

    pub fn status(&mut self, slot: PartitionIndex, delays: &Delays, now: Now) -> PartitionStatus {
        let state = self[slot].copy_state();
        let mut status = self[slot].claim().status(state, delays, now);
        self[slot].describe(&mut status.progress);
        self.log(slot);
        status
    }

    /// The partitions whose phase may have changed since the last call.
    pub fn take_changed(&mut self) -> Vec<PartitionIndex> {
        std::mem::take(&mut self.changed).into_iter().collect()
    }

    /// The partitions that were released since the last call.
    pub fn take_released(&mut self) -> Vec<Released> {
        std::mem::take(&mut self.released)
    }

    fn log(&mut self, slot: PartitionIndex) {
        let Some(partition) = &mut self.entries[usize::from(slot.0)] else { return };
        let claim = partition.claim();
        for notice in claim.report.notices.drain(..) {
            if notice.is_shared && self.logged.iter().any(|logged| is_alike(logged, &notice)) {
                continue;
            }
            let (grant, text) = (&claim.assignment.grant, &notice.text);
            let reason = notice.reason.as_ref().map(tracing::field::display);
            match notice.level {
                Level::ERROR => log!(error, grant.partition, grant.epoch, reason, "{text}"),
                Level::WARN => log!(warn, grant.partition, grant.epoch, reason, "{text}"),
                Level::INFO => log!(info, grant.partition, grant.epoch, reason, "{text}"),
                _ => log!(debug, grant.partition, grant.epoch, reason, "{text}"),
            }
            if notice.is_shared {
                self.logged.push(notice);
            }
        }
    }
}

impl<P> Partitions<P> {
    pub fn find(&self, partition: &RoutePartition) -> Option<PartitionIndex> {
        self.slots.get(partition).copied()
    }

    pub fn get(&self, slot: PartitionIndex) -> Option<&P> {
        self.entries.get(usize::from(slot.0))?.as_ref()
    }

    pub fn get_mut(&mut self, slot: PartitionIndex) -> Option<&mut P> {
        self.entries.get_mut(usize::from(slot.0))?.as_mut()
    }

    pub fn slots(&self) -> Vec<PartitionIndex> {
        self.iter().map(|(slot, _)| slot).collect()
    }

    pub fn iter(&self) -> impl Iterator<Item = (PartitionIndex, &P)> {
        (0..=u16::MAX).zip(&self.entries).filter_map(|(index, entry)| Some((PartitionIndex(index), entry.as_ref()?)))
    }

    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }
}

impl<P> Index<PartitionIndex> for Partitions<P> {
    type Output = P;

    fn index(&self, slot: PartitionIndex) -> &P {
        self.entries[usize::from(slot.0)].as_ref().expect("the slot is occupied")
    }
}

impl<P> IndexMut<PartitionIndex> for Partitions<P> {
    fn index_mut(&mut self, slot: PartitionIndex) -> &mut P {
        self.get_mut(slot).expect("the slot is occupied")
    }
}

/// One error stands for all of its cluster, because each names its own partition.
fn is_alike(a: &Notice, b: &Notice) -> bool {
    a.text == b.text
        && match (&a.reason, &b.reason) {
            (Some(Reason::Unreachable { side: a, .. }), Some(Reason::Unreachable { side: b, .. })) => a == b,
            (a, b) => a == b,
        }
}
