//! Decides which transactions are in the cut. Pure: it gets the batches of each log in order, and barriers.
//!
//! ```text
//!   read ──> pending ── all logs have reached a barrier ──> whole ── it depends on nothing outside ──> in the cut
//!                       that began after its commit
//! ```
//!
//! A producer id and an epoch name a transaction, because transactions version 2 raises the epoch with each marker
//! (KIP-890). A batch outside of transactions needs no state: it is in the cut unless it is behind `Log::blocked_from`.

use std::collections::{BTreeMap, VecDeque};

use common::bug::{self, Bug};

/// How many offsets all barriers may have together. Beyond that, every other barrier is dropped.
const BARRIER_OFFSETS_MAX: usize = 250_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TransactionId {
    pub producer: i64,
    pub epoch: i16,
}

/// What a batch means to a consumer with `read_committed`.
#[derive(Clone, Debug)]
pub enum Content {
    Records(Option<TransactionId>),
    Commits(Option<TransactionId>, Vec<Commit>),
    /// With the marker's own epoch.
    Marker(TransactionId),
    Nothing,
}

/// A group's offset in a log of the route.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Commit {
    pub group: String,
    pub log: usize,
    /// `None` deletes the offset.
    pub offset: Option<i64>,
    pub metadata: String,
    /// The offset of its record in `__consumer_offsets`. The greatest one counts.
    pub written_at: i64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Committed {
    pub commit: Commit,
    pub is_transactional: bool,
}

/// A marker shows that its producer uses transactions version 1. That transaction joins the cut unchecked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OldTransaction;

#[derive(Debug)]
pub struct Cut {
    logs: Vec<Log>,
    pending: BTreeMap<TransactionId, Transaction>,
    /// The commits outside of transactions that wait for a barrier, each with its log.
    plain_commits: Vec<(usize, Commit)>,
    offsets: BTreeMap<(String, usize), Committed>,
    /// Those that the frontiers have not passed, the oldest first. The positions have reached the first `reached`.
    barriers: VecDeque<Barrier>,
    reached: usize,
    /// The barrier that was requested last, without its ends.
    requested: Option<Barrier>,
    last_ends: Vec<i64>,
    requests: u64,
    /// The cut is unreliable until the frontiers have passed the barrier with this number.
    reliable_from: u64,
    /// The number and the time of the last barrier that they have passed.
    passed: Option<(u64, i64)>,
}

#[derive(Debug)]
struct Log {
    /// The next offset to read.
    position: i64,
    frontier: i64,
    /// The first commit marker of a transaction outside the cut. A later batch may depend on that transaction.
    blocked_from: i64,
    /// The epoch of each producer whose marker is still to come.
    open: BTreeMap<i64, i16>,
}

#[derive(Debug, Default)]
struct Transaction {
    parts: BTreeMap<usize, Part>,
    commits: Vec<Commit>,
    is_whole: bool,
}

/// The offsets of a transaction in one log.
#[derive(Clone, Copy, Debug)]
struct Part {
    first_batch: i64,
    last_batch: i64,
    marker: Option<i64>,
}

#[derive(Debug)]
struct Barrier {
    number: u64,
    requested_ms: i64,
    /// Everything below these offsets was written before the request.
    covers: Vec<i64>,
    ends: Vec<i64>,
}

impl Cut {
    /// Everything before `positions` counts as in the cut. `offsets` must be read after those positions.
    pub fn new(positions: &[i64], offsets: Vec<Commit>) -> Self {
        let log = |&position: &i64| Log { position, frontier: position, blocked_from: i64::MAX, open: BTreeMap::new() };
        let mut cut = Self {
            logs: positions.iter().map(log).collect(),
            pending: BTreeMap::new(),
            plain_commits: Vec::new(),
            offsets: BTreeMap::new(),
            barriers: VecDeque::new(),
            reached: 0,
            requested: None,
            last_ends: positions.to_vec(),
            requests: 0,
            reliable_from: 1,
            passed: None,
        };
        offsets.into_iter().for_each(|commit| cut.apply(commit, false));
        cut
    }

    /// Takes the next batch of a log, which ends before `next_offset`.
    pub fn read(
        &mut self,
        index: usize,
        base_offset: i64,
        next_offset: i64,
        content: Content,
    ) -> Option<OldTransaction> {
        self.logs[index].position = next_offset;
        match content {
            Content::Records(Some(id)) => _ = self.add_batch(index, base_offset, id),
            Content::Commits(Some(id), commits) => self.add_batch(index, base_offset, id).commits.extend(commits),
            Content::Commits(None, commits) => self.plain_commits.extend(commits.into_iter().map(|it| (index, it))),
            Content::Marker(marker) => return self.add_marker(index, base_offset, marker),
            Content::Records(None) | Content::Nothing => {}
        }
        None
    }

    /// Compaction has removed records in favour of later ones, so the cut must come to include those.
    pub fn on_compacted(&mut self) {
        self.reliable_from = self.requests + 1;
    }

    /// Call it before the high watermarks are requested, and only after the previous request has ended.
    pub fn request_barrier(&mut self, now_ms: i64) {
        self.requests += 1;
        let covers = self.logs.iter().zip(&self.last_ends).map(|(log, end)| log.position.max(*end)).collect();
        self.requested = Some(Barrier { number: self.requests, requested_ms: now_ms, covers, ends: Vec::new() });
    }

    /// Takes the high watermarks. Returns a log that has become shorter instead, if there is one.
    pub fn on_barrier(&mut self, ends: Vec<i64>) -> Result<(), usize> {
        let Some(barrier) = self.requested.take() else { return Ok(()) };
        if let Some(index) = barrier.covers.iter().zip(&ends).position(|(covered, end)| end < covered) {
            return Err(index);
        }
        if self.barriers.len() > (BARRIER_OFFSETS_MAX / self.logs.len()).max(self.reached + 8) {
            // The oldest one that is not reached must stay, or a slow reader would never reach any.
            let mut index = 0;
            self.barriers.retain(|_| {
                index += 1;
                index <= self.reached + 1 || index % 2 == 0
            });
        }
        self.last_ends.clone_from(&ends);
        self.barriers.push_back(Barrier { ends, ..barrier });
        Ok(())
    }

    /// Lets the cut grow as far as possible.
    pub fn advance(&mut self) {
        self.find_whole_transactions();
        let mut candidates = std::mem::take(&mut self.pending);
        for log in &mut self.logs {
            (log.frontier, log.blocked_from) = (log.position, i64::MAX);
        }
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            for id in Vec::from_iter(candidates.keys().copied()) {
                if !self.may_include(id, &candidates[&id]) {
                    let transaction = candidates.remove(&id).expect("each id comes once");
                    self.exclude(id, transaction);
                    has_changed = true;
                }
            }
        }
        for commit in candidates.into_values().flat_map(|transaction| transaction.commits) {
            self.apply(commit, true);
        }
        self.pass_barriers();
    }

    /// Whether a batch that was read before the last `advance` is in the cut.
    pub fn contains(&self, index: usize, base_offset: i64, transaction: Option<TransactionId>) -> bool {
        let log = &self.logs[index];
        let is_pending = transaction.is_some_and(|id| self.pending.contains_key(&id));
        base_offset < log.frontier || base_offset < log.blocked_from && !is_pending
    }

    /// The cut has everything that was committed before this time. `None` while the cut is unreliable.
    pub fn point_ms(&self) -> Option<i64> {
        self.passed.filter(|(number, _)| *number >= self.reliable_from).map(|(_, time)| time)
    }

    pub fn position(&self, index: usize) -> i64 {
        self.logs[index].position
    }

    pub fn frontier(&self, index: usize) -> i64 {
        self.logs[index].frontier
    }

    /// Ordered by group and log.
    pub fn offsets(&self) -> impl Iterator<Item = &Committed> {
        self.offsets.values()
    }

    /// Whether the next barrier that can be reached needs more batches of this log.
    pub fn awaits(&self, index: usize) -> bool {
        self.barriers.get(self.reached).is_some_and(|barrier| self.logs[index].position < barrier.ends[index])
    }

    /// Whether a further barrier would let the cut grow, or make it reliable.
    pub fn needs_barrier(&self) -> bool {
        self.point_ms().is_none() || !self.pending.is_empty() || !self.plain_commits.is_empty()
    }

    /// How many commits wait for the cut.
    pub fn waiting_commits(&self) -> usize {
        self.plain_commits.len() + self.pending.values().map(|transaction| transaction.commits.len()).sum::<usize>()
    }

    fn add_batch(&mut self, index: usize, offset: i64, id: TransactionId) -> &mut Transaction {
        self.logs[index].open.insert(id.producer, id.epoch);
        let transaction = self.pending.entry(id).or_default();
        let part = Part { first_batch: offset, last_batch: offset, marker: None };
        transaction.parts.entry(index).or_insert(part).last_batch = offset;
        transaction
    }

    fn add_marker(&mut self, index: usize, offset: i64, marker: TransactionId) -> Option<OldTransaction> {
        let id = TransactionId { epoch: self.logs[index].open.remove(&marker.producer)?, ..marker };
        if id == marker {
            // All transactions of the producer have this id, so waiting for it could take for ever.
            for commit in self.pending.remove(&id).unwrap_or_default().commits {
                self.apply(commit, true);
            }
            return Some(OldTransaction);
        }
        let transaction = self.pending.get_mut(&id)?;
        transaction.parts.get_mut(&index)?.marker = Some(offset);
        transaction.is_whole |= bug::is(Bug::WholeAtMarker);
        None
    }

    /// A producer commits only after all its batches are acknowledged. So they are below the ends of each barrier that
    /// covers one of the markers.
    fn find_whole_transactions(&mut self) {
        let is_reached =
            |barrier: &&Barrier| self.logs.iter().zip(&barrier.ends).all(|(log, end)| log.position >= *end);
        let newly_reached = self.barriers.iter().skip(self.reached).take_while(is_reached).count();
        if newly_reached == 0 {
            return;
        }
        self.reached += newly_reached;
        let covers = &self.barriers[self.reached - 1].covers;
        for transaction in self.pending.values_mut().filter(|transaction| !transaction.is_whole) {
            let is_covered = |(index, part): (&usize, &Part)| part.marker.is_some_and(|marker| marker < covers[*index]);
            transaction.is_whole = transaction.parts.iter().any(is_covered);
        }
    }

    /// `pending` has the transactions that are excluded so far.
    fn may_include(&self, id: TransactionId, transaction: &Transaction) -> bool {
        if !transaction.is_whole || bug::is(Bug::UnclosedCut) {
            return transaction.is_whole;
        }
        let follows_excluded = self.pending.range(TransactionId { epoch: i16::MIN, ..id }..id).next().is_some();
        let is_blocked = transaction.parts.iter().any(|(index, part)| part.last_batch > self.logs[*index].blocked_from);
        // All that it can have read lies below the barrier that has made it whole. A greater offset means nothing.
        let has_read_outside = transaction.commits.iter().any(|commit| {
            let log = &self.logs[commit.log];
            commit.offset.is_some_and(|offset| offset > log.frontier && offset <= log.position)
        });
        !follows_excluded && !is_blocked && !has_read_outside
    }

    fn exclude(&mut self, id: TransactionId, transaction: Transaction) {
        for (index, part) in &transaction.parts {
            let log = &mut self.logs[*index];
            log.frontier = log.frontier.min(part.first_batch);
            log.blocked_from = log.blocked_from.min(part.marker.unwrap_or(i64::MAX));
        }
        self.pending.insert(id, transaction);
    }

    /// A commit outside of a transaction waits for all that was written before it, which includes its group's output.
    fn pass_barriers(&mut self) {
        let is_passed = |barrier: &&Barrier| self.logs.iter().zip(&barrier.ends).all(|(log, end)| log.frontier >= *end);
        let count = self.barriers.iter().take(self.reached).take_while(is_passed).count();
        self.reached -= count;
        let Some(barrier) = self.barriers.drain(..count).next_back() else { return };
        let is_covered = |(index, commit): &mut (usize, Commit)| commit.written_at < barrier.covers[*index];
        for (_, commit) in Vec::from_iter(self.plain_commits.extract_if(.., is_covered)) {
            self.apply(commit, false);
        }
        self.passed = Some((barrier.number, barrier.requested_ms));
    }

    fn apply(&mut self, commit: Commit, is_transactional: bool) {
        let key = (commit.group.clone(), commit.log);
        if self.offsets.get(&key).is_some_and(|known| known.commit.written_at > commit.written_at) {
            return;
        }
        if commit.offset.is_some() {
            self.offsets.insert(key, Committed { commit, is_transactional });
        } else {
            self.offsets.remove(&key);
        }
    }
}

#[cfg(test)]
#[path = "cut_test.rs"]
mod tests;
