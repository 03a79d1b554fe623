//! Checks all copied records and stored offsets independently of the product: D1 to D6, and who may write.
//!
//! The value of each source record contains its cluster and its number. No record may return to its cluster (W5).
//! The first arrivals of a partition must be its records in order
//! (D1, D2, D3). A repeated record must not lie before the claim of the process that wrote it (D4). A route that copies
//! whole batches repeats a record only if its stored offset was deleted, or if the workload allows it (D5). A stored offset must not pass an
//! unacknowledged record, move back, or replace the offset of a greater owner that the process could detect (D6).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::identity::{CommittedBy, CommittedOffset, Owner};
use common::ids::{Epoch, Revision, SessionId, TopicPartition};
use common::offsets::NextOffset;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::fake::StoredRecord;

use crate::brokers::{Direction, Process};
use crate::world::World;

/// After an owner has read the offset of a greater one, it stops sending within this time: its lane gets the answer in
/// its next turn.
const HEARS_WITHIN: Duration = Duration::from_millis(100);
/// An owner that can reach the offsets reads them at least this often: once a second, plus delays of a busy committer.
const LOOKS_WITHIN: Duration = Duration::from_millis(3_500);
/// After a pause of at most this length, a host may continue as if nothing had happened.
const SHORT_STOP: Duration = Duration::from_millis(1_100);

/// The rank of an owner. The route's incarnation is compared first.
pub type Rank = (Revision, Owner);

/// The state of all partitions in one direction.
#[derive(Debug)]
pub struct Copies {
    world: Arc<World>,
    direction: Direction,
    partitions: BTreeMap<TopicPartition, Copied>,
    /// The sessions of the newest table.
    registered: BTreeSet<SessionId>,
    /// Since when each host has had working access to Kafka.
    well_since: BTreeMap<String, Duration>,
    /// When each host resumed after a long pause.
    woke: BTreeMap<String, Duration>,
    /// Sessions whose partition was claimed by another one since the last check of the table, with a description.
    suspects: Vec<(SessionId, String)>,
    /// Whether duplicates are forbidden now.
    is_quiet: bool,
    has_ended: bool,
}

/// The state of one partition.
#[derive(Debug, Default)]
pub struct Copied {
    source: Vec<StoredRecord>,
    /// The end of the source's log.
    end: i64,
    /// How many records have arrived in order.
    arrived: usize,
    duplicates: u64,
    /// The source offsets of the first and the last record that has arrived at another offset.
    pub displaced: Option<(i64, i64)>,
    /// Whether another producer has written to the target, and whether the stored offset was lost.
    is_shared: bool,
    has_started_anew: bool,
    /// The target refused a record, and nothing has arrived since. The owner holds the partition, possibly before other
    /// processes know it.
    is_refused: bool,
    /// When the target last failed a batch for another reason.
    failed_at: Option<Duration>,
    /// The greatest owner that stored an offset.
    greatest: Option<Rank>,
    /// The last offset that each owner knows to be stored.
    last: BTreeMap<Rank, NextOffset>,
    claims: BTreeMap<Process, Claim>,
    /// The noted offset in the table, if the source's copy has expired.
    forgotten: Option<NextOffset>,
    /// The records before this number may arrive again: they had arrived when an owner started without a stored offset.
    untracked: usize,
    /// Processes that lost the partition during faults. Records that they sent may still arrive at any time.
    strays: BTreeSet<Process>,
}

/// A process's claim of a partition.
#[derive(Debug)]
struct Claim {
    rank: Rank,
    position: NextOffset,
    /// When the process last read the stored offset.
    looked: Duration,
    /// When the process first read the offset of a greater owner.
    superseded: Option<Duration>,
}

/// The rank of the owner that stored an offset, if it was Replisome.
pub fn rank(offset: &GroupOffset) -> Option<Rank> {
    match CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata).committed_by {
        CommittedBy::Us(identity) => Some((identity.route_incarnation, identity.owner)),
        CommittedBy::OtherTool | CommittedBy::Unreadable(_) => None,
    }
}

impl Copies {
    pub fn new(world: &Arc<World>, direction: Direction) -> Self {
        let (partitions, registered, well_since, woke, suspects) = Default::default();
        let (world, is_quiet, has_ended) = (world.clone(), false, false);
        Self { world, direction, partitions, registered, well_since, woke, suspects, is_quiet, has_ended }
    }

    /// A consistent failover writes without a claim, and leaves records out. `cuts` judges its result.
    pub fn end_checks(&mut self) {
        self.has_ended = true;
    }

    /// Records a new source record.
    pub fn appended(&mut self, place: &TopicPartition, record: StoredRecord) {
        let copied = self.partitions.entry(place.clone()).or_default();
        copied.end = record.offset + 1;
        copied.source.push(record);
    }

    /// The number of source records.
    pub fn written(&self, place: &TopicPartition) -> usize {
        self.partitions.get(place).map_or(0, |copied| copied.source.len())
    }

    /// The source's log has a gap up to `end`.
    pub fn skipped(&mut self, place: &TopicPartition, end: i64) {
        self.partitions.entry(place.clone()).or_default().end = end;
    }

    /// Any record of a partition may arrive again.
    pub fn may_repeat(&mut self, place: &TopicPartition) {
        self.partitions.entry(place.clone()).or_default().untracked = usize::MAX;
    }

    pub fn set_shared(&mut self, place: &TopicPartition) {
        self.partitions.entry(place.clone()).or_default().is_shared = true;
    }

    /// The source's offset of the latest record that has arrived.
    pub fn latest(&self, place: &TopicPartition) -> Option<i64> {
        let copied = self.partitions.get(place)?;
        Some(copied.source.get(copied.arrived.checked_sub(1)?)?.offset)
    }

    /// Sets the sessions of the newest table.
    pub fn set_registered(&mut self, sessions: BTreeSet<SessionId>) {
        self.registered = sessions;
    }

    /// Checks that the table no longer contains sessions whose partitions were claimed by others. Call it after the
    /// newest table was read.
    pub fn judge_claims(&mut self) {
        for (session, found) in std::mem::take(&mut self.suspects) {
            if self.registered.contains(&session) {
                self.world.violated("C2", "a partition is granted only after its owner has released it", found);
            }
        }
    }

    /// A host has no working access to Kafka until this time.
    pub fn set_unwell(&mut self, host: &str, until: Duration) {
        let well_since = self.well_since.entry(host.to_owned()).or_default();
        *well_since = until.max(*well_since);
    }

    /// A host is paused until this time.
    pub fn stands_still(&mut self, host: &str, until: Duration) {
        self.set_unwell(host, until);
        let now = self.world.now();
        // If the host is already paused, its pause ends now at the new time, however long it is in total.
        let is_first = self.woke.remove(host).is_none_or(|woke| woke <= now);
        if is_first && until > now + SHORT_STOP {
            self.woke.insert(host.to_owned(), until);
        }
    }

    /// Ends all pauses.
    pub fn all_go_on(&mut self) {
        let now = self.world.now();
        self.woke.retain(|_, woke| *woke <= now);
    }

    /// The process that owns a partition under this grant.
    pub fn owner(&self, place: &TopicPartition, session: SessionId, epoch: Epoch) -> Option<Process> {
        let mut claims = self.partitions.get(place)?.claims.iter();
        let owner = Owner { epoch, session };
        claims.find(|(_, claim)| claim.rank.1 == owner).map(|(process, _)| process.clone())
    }

    /// Since when a host has had working access to Kafka.
    pub fn well_since(&self, host: &str) -> Duration {
        self.well_since.get(host).copied().unwrap_or_default()
    }

    /// The greatest owner that ever stored an offset of a partition.
    pub fn greatest(&self, place: &TopicPartition) -> Option<Rank> {
        self.partitions.get(place)?.greatest
    }

    /// The number of records of a partition that have arrived.
    pub fn arrived_of(&self, place: &TopicPartition) -> usize {
        self.partitions.get(place).map_or(0, |copied| copied.arrived)
    }

    pub fn is_quiet(&self) -> bool {
        self.is_quiet
    }

    /// From now on, only a previous owner may cause duplicates.
    pub fn set_quiet(&mut self) {
        self.is_quiet = true;
        for copied in self.partitions.values_mut() {
            let greatest = copied.greatest;
            for (owner, _) in copied.claims.iter().filter(|(_, claim)| Some(claim.rank) == greatest) {
                copied.strays.remove(owner);
            }
        }
    }

    /// A process has ended.
    pub fn ended(&mut self, process: &Process) {
        for copied in self.partitions.values_mut() {
            copied.claims.remove(process);
        }
    }

    /// A process reported its running partitions.
    pub fn reported(&mut self, process: &Process, running: &BTreeSet<TopicPartition>) {
        for (place, copied) in &mut self.partitions {
            if !running.contains(place) {
                copied.claims.remove(process);
            }
        }
    }

    /// An offset has expired at the source, but the table still has it.
    pub fn forgotten(&mut self, place: TopicPartition, noted: NextOffset) {
        self.world.note("brokers", format_args!("the offset of {place} has expired; the table has {noted}"));
        self.partitions.entry(place).or_default().forgotten = Some(noted);
    }

    /// The newest table has noted offsets for these partitions only.
    pub fn set_noted(&mut self, places: &BTreeSet<TopicPartition>) {
        let others = self.partitions.iter_mut().filter(|(place, _)| !places.contains(*place));
        others.for_each(|(_, copied)| copied.forgotten = None);
    }

    /// A process passes a record to its producer.
    pub fn produced(&self, process: &Process, place: &TopicPartition) {
        if self.has_ended {
            return;
        }
        let Some(claim) = self.partitions.get(place).and_then(|copied| copied.claims.get(process)) else {
            let found = format!("{process} writes {place}");
            return self.world.violated("D4", "a process writes only while it has a claim", found);
        };
        let now = self.world.now();
        if claim.superseded.is_some_and(|at| now > at + HEARS_WITHIN) {
            let found = format!("{process} writes {place} after it has read the offset of a greater owner");
            self.world.violated(
                "D4",
                "an owner that has read the offset of a greater one writes no more records",
                found,
            );
        }
        if self.woke.get(&process.host).is_some_and(|woke| now >= *woke && claim.looked < *woke) {
            let found =
                format!("{process} writes {place} after a pause, and last read the offset at {:?}", claim.looked);
            self.world.violated("D4", "after a pause, an owner reads the stored offset before it writes", found);
        }
        if now > claim.looked.max(self.well_since(&process.host)) + LOOKS_WITHIN {
            let found = format!("{process} writes {place} and last read the offset at {:?}", claim.looked);
            self.world.violated("D4", "an owner regularly reads the stored offset", found);
        }
    }

    /// The target failed a batch of a process, which repeats it after a backoff.
    pub fn failed(&mut self, process: &Process, place: &TopicPartition, error: &impl std::fmt::Display) {
        self.world.note(&process.to_string(), format_args!("a batch of {place} failed: {error}"));
        self.partitions.entry(place.clone()).or_default().failed_at = Some(self.world.now());
    }

    /// Whether the target has failed a batch of the partition within this time.
    pub fn has_failed_within(&self, place: &TopicPartition, time: Duration) -> bool {
        self.partitions.get(place).and_then(|copied| copied.failed_at).is_some_and(|at| self.world.now() < at + time)
    }

    /// The target refused a record of a process.
    pub fn refused(&mut self, process: &Process, place: &TopicPartition) {
        self.world.note(&process.to_string(), format_args!("a record of {place} is refused"));
        self.partitions.entry(place.clone()).or_default().is_refused = true;
    }

    /// Whether the last event of a partition at the target was a refusal.
    pub fn is_refused(&self, place: &TopicPartition) -> bool {
        self.partitions.get(place).is_some_and(|copied| copied.is_refused)
    }

    /// A record of a process arrived at the target.
    pub fn arrived(&mut self, process: &Process, place: &TopicPartition, record: &StoredRecord) {
        if self.has_ended {
            return;
        }
        let cluster = self.direction.target();
        if record.value.as_ref().is_some_and(|value| value.starts_with(cluster.as_bytes())) {
            let found = format!("{process} wrote record {} of {place} back to cluster {cluster}", number(record));
            return self.world.violated("W5", "no copy travels back", found);
        }
        let copied = self.partitions.entry(place.clone()).or_default();
        copied.is_refused = false;
        let number = number(record);
        let Some(original) = copied.source.get(number).filter(|original| original.same_content(record)) else {
            let found = format!("{process} wrote {record:?} to {place}");
            return self.world.violated("D2", "records arrive unchanged", found);
        };
        // If the target does not show which whole batches it has, they are repeated from a place before the claim.
        let is_repeatable = record.number.is_some() && number < copied.untracked;
        if !is_repeatable && copied.claims.get(process).is_some_and(|claim| original.offset < claim.position.0) {
            let found = format!("{process} wrote offset {} of {place}, and its claim starts later", original.offset);
            self.world.violated("D4", "an owner writes no record before the start of its claim", found);
        }
        if number > copied.arrived {
            let (due, came) = (copied.arrived, number);
            let found = format!("{place}: {process} wrote record {came} instead of {due}");
            self.world.violated("D1", "first arrivals are the source's records in order", found);
        } else if number == copied.arrived {
            copied.arrived += 1;
            if record.offset != original.offset {
                copied.displaced =
                    Some((copied.displaced.map_or(original.offset, |(first, _)| first), original.offset));
            }
        } else {
            copied.duplicates += 1;
            if record.number.is_some() && number >= copied.untracked {
                let found = format!("{place}: {process} wrote record {number} again");
                self.world.violated("D5", "whole batches arrive exactly once", found);
            }
            // There, the source compacts records and the target forgets producers also during planned moves.
            let may_repeat = record.number.is_some() && copied.untracked == usize::MAX;
            if self.is_quiet && !may_repeat && !copied.strays.contains(process) {
                let found = format!("{place}: {process} wrote record {number} again");
                self.world.violated("D4", "a planned move causes no duplicates", found);
            }
        }
    }

    /// A process read a stored offset.
    pub fn read(&mut self, process: &Process, place: &TopicPartition, offset: Option<&GroupOffset>) {
        let now = self.world.now();
        let claim = self.partitions.get_mut(place).and_then(|copied| copied.claims.get_mut(process));
        let Some(claim) = claim else { return };
        claim.looked = now;
        if offset.and_then(rank).is_some_and(|rank| rank > claim.rank) {
            claim.superseded.get_or_insert(now);
        }
    }

    /// A process starts a partition without a stored offset, and its claim arrives later.
    pub fn claims_late(&mut self, place: &TopicPartition) {
        self.partitions.entry(place.clone()).or_default().starts_anew();
    }

    /// A process stored an offset. `before` is the previous one. `is_known` is true if the process got an answer.
    pub fn stored(
        &mut self,
        process: &Process,
        place: &TopicPartition,
        offset: &GroupOffset,
        before: Option<&GroupOffset>,
        is_known: bool,
    ) {
        let Some(rank) = rank(offset).filter(|_| !self.has_ended) else { return };
        let next = offset.next_offset;
        self.world.note(&process.to_string(), format_args!("stores {place} {next} under {:?}", rank.1.epoch));
        if before.and_then(self::rank).is_some_and(|before| before > rank) {
            let found = format!("{process} stored an offset of {place} under {rank:?}, and overwrote {before:?}");
            self.world.violated("D6", "an owner never overwrites the offset of a greater one", found);
        }
        let copied = self.partitions.entry(place.clone()).or_default();
        if let Some(noted) = copied.forgotten.take_if(|_| before.is_none()) {
            self.world.bit("forgotten-offset");
            if next < noted {
                let found = format!("{process} stored {next} for {place}, but the table had {noted}");
                self.world.violated(
                    "D6",
                    "after an offset expires, the claim starts at the recorded copy or later",
                    found,
                );
            }
        }
        if before.is_none() {
            copied.starts_anew();
        }
        let reached = copied.first_missing();
        if next.0 > reached {
            let found = format!("{process} stored {next} for {place}, but {reached} has not arrived");
            self.world.violated("D6", "a stored offset never passes a record that has not arrived", found);
        }
        if let Some(last) = copied.last.get(&rank).filter(|last| **last > next) {
            let found = format!("{process} stored {next} for {place} after {last}");
            self.world.violated("D6", "an owner's stored offset never moves back", found);
        }
        // If a claim got no answer, a lost owner may overwrite it with a late commit, and the claim is repeated there.
        if is_known {
            copied.last.insert(rank, next);
        }
        copied.greatest = copied.greatest.max(Some(rank));
        let is_new = copied.claims.get(process).is_none_or(|claim| claim.rank != rank);
        if is_known && is_new {
            let is_held = |(other, claim): &(&Process, &Claim)| {
                *other != process && self.registered.contains(&claim.rank.1.session)
            };
            if let Some((other, claim)) = copied.claims.iter().find(is_held) {
                // The session may have ended within this step.
                let found =
                    format!("{process} claims {place} under {rank:?}, while {other} owns it under {:?}", claim.rank);
                self.suspects.push((claim.rank.1.session, found));
            }
            match self.is_quiet {
                true => copied.strays.remove(process),
                false => copied.strays.insert(process.clone()),
            };
            let claim = Claim { rank, position: next, looked: self.world.now(), superseded: None };
            copied.claims.insert(process.clone(), claim);
        }
    }

    pub fn all(&self) -> impl Iterator<Item = (&TopicPartition, &Copied)> {
        self.partitions.iter()
    }

    /// The number of repeated records.
    pub fn duplicates(&self) -> u64 {
        self.partitions.values().map(|copied| copied.duplicates).sum()
    }
}

impl Copied {
    /// Without a stored offset, a process may repeat all records that have arrived.
    fn starts_anew(&mut self) {
        self.untracked = self.untracked.max(self.arrived);
        self.has_started_anew |= self.greatest.is_some();
    }

    /// The number of records that have arrived.
    pub fn arrived(&self) -> usize {
        self.arrived
    }

    /// The end of what the workload has written.
    pub fn end(&self) -> i64 {
        self.end
    }

    /// The source offset of the first record that has not arrived, or the end of the log.
    pub fn first_missing(&self) -> i64 {
        self.source.get(self.arrived).map_or(self.end, |due| due.offset)
    }

    /// Whether the target has, or may have, other records than the first copies.
    pub fn has_surplus(&self) -> bool {
        self.is_shared || self.has_started_anew || self.untracked > 0
    }

    /// The number of source records.
    pub fn written(&self) -> usize {
        self.source.len()
    }

    /// The end of the source's log, if all records have arrived.
    pub fn complete(&self) -> Option<NextOffset> {
        (self.arrived == self.source.len()).then_some(NextOffset(self.end))
    }
}

/// The number of a record within its partition, which is the last word of its value.
fn number(record: &StoredRecord) -> usize {
    let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).into_owned();
    value.rsplit(' ').next().and_then(|number| number.parse().ok()).unwrap_or(usize::MAX)
}
