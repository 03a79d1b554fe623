//! Copies whole batches between in-memory clusters.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use common::ids::TopicPartition;
use common::reason::Side;

use crate::batch::SequencedBatch;
use crate::client::batches::{BatchClient, Event, FetchPosition, Fetched, IsolationLevel, LogOperation, RequestId};
use crate::error::{Error, ErrorKind};
use crate::fake::batches::Write;
use crate::fake::cluster::FakeCluster;
use crate::fake::log::Found;
use crate::fake::state::{State, error};

/// Connections to two in-memory clusters. `poll` never waits.
#[derive(Debug)]
pub struct FakeBatchClient {
    source: FakeCluster,
    target: FakeCluster,
    reads: BTreeMap<RequestId, (Side, TopicPartition, FetchPosition)>,
    /// Batches on their way, by partition.
    writes: BTreeMap<TopicPartition, VecDeque<(RequestId, Write)>>,
    events: VecDeque<Event>,
    /// The last request_id that was read. The next one has the next turn.
    last: RequestId,
    /// The clusters that cannot be reached over these connections.
    cut: Vec<Side>,
    pub(super) target_isolation: IsolationLevel,
    is_source_paused: bool,
}

impl FakeBatchClient {
    pub(super) fn new(source: FakeCluster, target: FakeCluster) -> Self {
        let (reads, writes, events) = Default::default();
        Self {
            source,
            target,
            reads,
            writes,
            events,
            last: RequestId(0),
            cut: Vec::new(),
            target_isolation: IsolationLevel::ReadUncommitted,
            is_source_paused: false,
        }
    }

    /// Whether requests to this cluster are open.
    pub fn waits_for(&self, side: Side) -> bool {
        self.reads.values().any(|(of, ..)| *of == side) || side == Side::Target && !self.writes.is_empty()
    }

    /// Ends the connections to these clusters, until this is called again.
    pub fn set_cut(&mut self, cut: Vec<Side>) {
        self.cut = cut;
    }

    /// Ends the connections. Batches on their way may still arrive.
    pub fn disconnect(&mut self) {
        if self.target.holds_writes() {
            let held = std::mem::take(&mut self.writes).into_iter();
            let held =
                held.flat_map(|(partition, queue)| queue.into_iter().map(move |(_, write)| (partition.clone(), write)));
            return self.target.state().late_batches.extend(held);
        }
        lose(&mut self.target.state(), &mut self.writes, &mut self.events);
    }

    /// Lets a batch arrive that an earlier connection has sent.
    pub fn serve_late(&mut self) {
        let state = &mut *self.target.state();
        if !state.late_batches.is_empty()
            && state.dice.hits(state.faults.late_write)
            && let Some((topic_partition, batch)) = state.late_batches.pop_front()
        {
            let _ = state.serve_write(&topic_partition, &batch);
        }
    }

    /// Whether batches of these connections can still arrive.
    pub fn has_writes(&self) -> bool {
        self.writes.values().any(|queue| !queue.is_empty())
    }

    /// Whether batches of closed connections can still arrive.
    pub fn has_late(&self) -> bool {
        !self.target.state().late_batches.is_empty()
    }

    /// The next event of these connections.
    pub fn poll_own(&mut self) -> Option<Event> {
        if self.events.is_empty() {
            self.serve_writes();
        }
        if self.events.is_empty() {
            self.serve_reads();
        }
        self.events.pop_front()
    }

    fn serve_writes(&mut self) {
        if !self.has_writes() || self.target.holds_writes() {
            return;
        }
        let state = &mut *self.target.request("Produce");
        let mut is_lost = !state.is_reached() || self.cut.contains(&Side::Target);
        for (topic_partition, queue) in &mut self.writes {
            while !is_lost
                && !state.is_stalled(topic_partition)
                && !queue.is_empty()
                && !state.dice.hits(state.faults.write_delay)
            {
                let Some((request_id, batch)) = queue.pop_front() else { break };
                let outcome = state.serve_write(topic_partition, &batch);
                is_lost = state.dice.hits(state.faults.connection_lost);
                let outcome = if is_lost { Err(ErrorKind::Unreachable) } else { outcome };
                let outcome = outcome.map_err(|kind| error(kind, "write a batch to", topic_partition));
                self.events.push_back(Event::Written { request_id, outcome });
            }
        }
        if is_lost {
            lose(state, &mut self.writes, &mut self.events);
        }
    }

    fn serve_reads(&mut self) {
        let after = (std::ops::Bound::Excluded(self.last), std::ops::Bound::Unbounded);
        let turns: Vec<RequestId> =
            self.reads.range(after).chain(self.reads.range(..=self.last)).map(|(request_id, _)| *request_id).collect();
        for request_id in turns {
            let (side, topic_partition, from) = self.reads[&request_id].clone();
            if self.cut.contains(&side) || side == Side::Source && self.is_source_paused {
                continue;
            }
            let cluster = if side == Side::Source { &self.source } else { &self.target };
            let isolation_level =
                if side == Side::Source { IsolationLevel::ReadCommitted } else { self.target_isolation };
            if let Some(outcome) = read(&mut cluster.state(), isolation_level, &topic_partition, from) {
                self.reads.remove(&request_id);
                self.last = request_id;
                self.events.push_back(Event::Fetched { request_id, outcome });
                return;
            }
        }
    }
}

/// Ends the connection. Of each partition, some batches may be written now, others later, and the rest never.
fn lose(
    state: &mut State,
    writes: &mut BTreeMap<TopicPartition, VecDeque<(RequestId, Write)>>,
    events: &mut VecDeque<Event>,
) {
    for (topic_partition, queue) in std::mem::take(writes) {
        let mut arrives = true;
        for (request_id, batch) in queue {
            arrives &= state.dice.hits(state.faults.late_write);
            if arrives && state.dice.hits(500) && !state.is_stalled(&topic_partition) && state.late_batches.is_empty() {
                let _ = state.serve_write(&topic_partition, &batch);
            } else if arrives {
                state.late_batches.push_back((topic_partition.clone(), batch));
            }
            let outcome = Err(error(ErrorKind::Unreachable, "write a batch to", &topic_partition));
            events.push_back(Event::Written { request_id, outcome });
        }
    }
}

/// The response to a request for batches. `None` if there are none yet.
fn read(
    state: &mut State,
    isolation_level: IsolationLevel,
    topic_partition: &TopicPartition,
    from: FetchPosition,
) -> Option<Result<Fetched, Error>> {
    if state.is_stalled(topic_partition) {
        return None;
    }
    let refused = |kind| Some(Err(error(kind, "read", topic_partition)));
    if state.read_denied.contains(&topic_partition.topic) {
        return refused(ErrorKind::TopicDenied);
    }
    let Some(log) = state.log(topic_partition) else { return refused(ErrorKind::UnknownTopic) };
    let until = if isolation_level == IsolationLevel::ReadCommitted { log.last_stable() } else { log.end };
    if from.offset < log.start || from.offset > log.end {
        return Some(Ok(Fetched { log_start_offset: log.start, last_stable_offset: until, ..Fetched::default() }));
    }
    if matches!(log.find(from.offset, from.leader_epoch), Found::Truncated) {
        return refused(ErrorKind::Truncated);
    }
    let fetched = log.fetch(from.offset, until);
    if !fetched.batches.is_empty() && state.dice.hits(state.faults.empty_answer) {
        return Some(Ok(Fetched {
            log_start_offset: fetched.log_start_offset,
            last_stable_offset: fetched.last_stable_offset,
            ..Fetched::default()
        }));
    }
    state.fetched_bytes += fetched.batches.len();
    (!fetched.batches.is_empty() || from.returns_at_end).then_some(Ok(fetched))
}

impl BatchClient for FakeBatchClient {
    fn fetch(&mut self, request_id: RequestId, side: Side, partition: &TopicPartition, from: FetchPosition) {
        self.reads.insert(request_id, (side, partition.clone(), from));
    }

    fn cancel(&mut self, request_id: RequestId) {
        self.reads.remove(&request_id);
    }

    fn write(&mut self, request_id: RequestId, target: &TopicPartition, batch: SequencedBatch) {
        self.writes.entry(target.clone()).or_default().push_back((request_id, Write::Batch(batch)));
    }

    fn send_log_operation(&mut self, request_id: RequestId, target: &TopicPartition, operation: LogOperation) {
        self.writes.entry(target.clone()).or_default().push_back((request_id, Write::LogOperation(operation)));
    }

    fn poll(&mut self, wait: Duration) -> Option<Event> {
        for (side, cluster) in [(Side::Source, &self.source), (Side::Target, &self.target)] {
            if !wait.is_zero() && self.waits_for(side) {
                cluster.state().waiting_polls += 1;
            }
        }
        self.serve_late();
        self.poll_own()
    }

    fn limit_source_fetch_bytes(&mut self, bytes: Option<usize>) {
        self.is_source_paused = bytes == Some(0);
    }

    fn last_error(&self, side: Side) -> Option<&str> {
        let cluster = if side == Side::Source { &self.source } else { &self.target };
        (!cluster.state().is_reached()).then_some("no broker can be reached (cluster in memory)")
    }
}

impl Drop for FakeBatchClient {
    /// A process that dies leaves requests on their way.
    fn drop(&mut self) {
        self.disconnect();
    }
}
