//! Combines the table with the reports of workers, as rows for operators and for metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::Duration;

use common::assignment::{Phase, Progress};
use common::clock::now_ms;
use common::ids::{PoolName, RouteName, RoutePartition, SessionId, TopicName};
use common::lag::{Basis, Lag};
use common::reason::Reason;
use common::states::PartitionState;
use leader::observed::positions::Reached;
use leader::observed::throughput::Copied;
use leader::routes::groups::SyncResult;
use leader::{LeaderHandle, Liveness};
use logs::compare::filtered::FilterCounts;
use model::table::{AssignmentState, Cause, DesiredState, PartitionRow, State, Topic};

/// What workers report.
pub struct Observed {
    handle: LeaderHandle,
    /// The pools with a worker that accepts partitions, and whether such a worker is connected. Computed on first use.
    served: OnceLock<[BTreeSet<PoolName>; 2]>,
    /// See `State::deleted_topics`. Computed on first use.
    deleted: OnceLock<BTreeMap<RouteName, BTreeSet<TopicName>>>,
    pub liveness: BTreeMap<SessionId, Liveness>,
    /// The longest silence of a live worker.
    missing_after: Duration,
}

/// One row of the assignment table, with what its owner reports.
pub struct Row<'a> {
    pub id: &'a RoutePartition,
    pub partition_row: &'a PartitionRow,
    pub topic: &'a Topic,
    pub condition: PartitionState,
    /// Why it is not being copied, or may not be.
    pub reason: Option<Reason>,
    /// The last report of its owner.
    pub progress: Option<Progress>,
    /// Source records not yet at the target.
    pub lag: Lag,
    /// Whether its route keeps offsets identical, and then the last report on them.
    pub keeps_offsets: bool,
    pub reached: Option<Reached>,
}

/// Lag and size of a topic or of a route.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sum {
    /// The number of its listed partitions.
    pub partitions: u32,
    /// Source records not yet at the target, including partitions that the table does not contain.
    pub lag: Lag,
    /// How many partitions are in each of `PartitionState::ALL`.
    conditions: [u32; PartitionState::ALL.len()],
    /// The greatest lag in time that a worker reports.
    lag_time: Duration,
    /// The earliest `LeaderHandle::complete_at_ms`. `i64::MAX` if no partition gets records.
    pub complete_at_ms: Option<i64>,
    /// Whether records are missing whose age nobody knows, as in a topic that waits for its first copy.
    pub has_undated_lag: bool,
    /// Whether a worker has one of its partitions, and whether such a worker is responsive.
    is_owned: bool,
    is_responsive: bool,
}

impl Default for Sum {
    fn default() -> Self {
        Self {
            partitions: 0,
            lag: Lag::ZERO,
            conditions: Default::default(),
            lag_time: Duration::ZERO,
            complete_at_ms: Some(i64::MAX),
            has_undated_lag: false,
            is_owned: false,
            is_responsive: false,
        }
    }
}

impl Observed {
    pub fn of(handle: &LeaderHandle) -> Self {
        let liveness = handle.liveness();
        let missing_after = handle.config().missing_after();
        Self { handle: handle.clone(), served: OnceLock::new(), deleted: OnceLock::new(), liveness, missing_after }
    }

    /// Whether a session is connected and has sent a recent heartbeat.
    pub fn is_responsive(&self, session: SessionId) -> bool {
        let liveness = self.liveness.get(&session);
        liveness.is_some_and(|liveness| liveness.connected && liveness.silent_for <= self.missing_after)
    }

    /// The rate of a row's partition in bytes per second; `None` until shortly after its first report.
    pub fn rate(&self, row: &Row<'_>) -> Option<u64> {
        row.progress.as_ref().and_then(|_| self.handle.rate(row.id))
    }

    /// The rate of each session with partitions in bytes per second; `None` while none of them is measured.
    pub fn rates_of_sessions(&self, state: &State) -> BTreeMap<SessionId, Option<u64>> {
        let all = self.handle.rates();
        let mut rates = BTreeMap::new();
        for (id, partition_row) in state.partitions() {
            let Some((session, _)) = partition_row.assignment.owner() else { continue };
            let sum: &mut Option<u64> = rates.entry(session).or_default();
            if let Some(rate) = all.get(id) {
                *sum.get_or_insert(0) += rate;
            }
        }
        rates
    }

    /// The bytes that a session with so many partitions copies per second, measured like the throughput of a route.
    /// The rate is unknown while an owner of partitions sends no heartbeats, because it may still copy.
    pub fn copy_rate(&self, session: SessionId, partitions: u32) -> Option<u64> {
        let rate = self.handle.session_throughput(session).map(|copied| copied.bytes);
        if partitions == 0 {
            Some(rate.unwrap_or(0))
        } else if self.is_responsive(session) {
            rate
        } else {
            None
        }
    }

    /// The sums of all topics. Calls `see` with each row.
    pub fn sums(&self, state: &State, mut see: impl FnMut(Row<'_>)) -> BTreeMap<(RouteName, TopicName), Sum> {
        let sum = |(key, topic): (&(RouteName, TopicName), &Topic)| {
            (key.clone(), self.sum_of(state, (&key.0, &key.1), topic, &mut see))
        };
        state.topics().iter().map(sum).collect()
    }

    /// The sum of one topic.
    pub fn sum_of(
        &self,
        state: &State,
        (route, name): (&RouteName, &TopicName),
        topic: &Topic,
        mut see: impl FnMut(Row<'_>),
    ) -> Sum {
        let beyond = match state.recovery_records_beyond(route, name, topic) {
            Some(records) => Lag::new(records, Basis::Current),
            None => unless_switched(state, route, self.handle.lag_beyond(route, name, topic)),
        };
        let lacks_first_copy = topic.is_active() && topic.lacks_first_copy();
        let has_undated_lag = lacks_first_copy && (beyond.records() > 0 || beyond == Lag::UNKNOWN);
        let mut sum = Sum { lag: beyond, has_undated_lag, ..Sum::default() };
        for (id, partition_row) in
            state.partitions_of(route, name).filter(|(id, partition_row)| state.is_listed(id, partition_row))
        {
            let row = self.row(state, topic, id, partition_row);
            let owner = partition_row.assignment.owner();
            let lag_time = match &row.progress {
                Some(progress) if row.lag != Lag::ZERO => progress.lag_time,
                _ => Duration::ZERO,
            };
            let complete_at_ms = match !topic.is_active() || self.is_deleted(state, topic, id) {
                true => Some(i64::MAX),
                false => self.handle.complete_at_ms(state, topic, id, partition_row),
            };
            sum.add(Sum {
                partitions: 1,
                lag: row.lag,
                conditions: std::array::from_fn(|index| u32::from(PartitionState::ALL[index] == row.condition)),
                lag_time,
                complete_at_ms,
                has_undated_lag: row.lag.records() > 0 && complete_at_ms.is_none() && lag_time.is_zero(),
                is_owned: owner.is_some(),
                is_responsive: owner.is_some_and(|(owner, _)| self.is_responsive(owner)),
            });
            see(row);
        }
        sum
    }

    /// The lag of those topics of a route that the table does not contain yet.
    pub fn lag_of_new_topics(&self, state: &State, route: &RouteName) -> Lag {
        let (topics, basis) = self.handle.new_topics(state, route);
        unless_switched(state, route, topics.into_values().sum::<Lag>() + Lag::new(0, basis))
    }

    /// See `FilterCounts::from_syncs`. `None` if the route never had a filter, or no partition has offset syncs.
    pub fn filter_counts(&self, state: &State, route: &RouteName) -> Option<FilterCounts> {
        if !state.routes().get(route)?.settings.may_have_dropped_records() {
            return None;
        }
        let partitions = state.partitions_with_topics_of(route);
        let mut syncs = partitions
            .filter_map(|(id, partition_row, _)| self.handle.reached(id, partition_row)?.offset_syncs)
            .peekable();
        syncs.peek()?;
        Some(syncs.map(|syncs| FilterCounts::from_syncs(&syncs)).sum())
    }

    /// How many records a partition has copied with its current producer id. `None` unless its topic is rolling.
    pub fn rolling_sequence(&self, state: &State, id: &RoutePartition, partition_row: &PartitionRow) -> Option<u64> {
        state.rolling_role(&id.route, &id.topic)?;
        Some(self.handle.reached(id, partition_row)?.offset_syncs?.newest().sequence)
    }

    /// See `OffsetSyncs::hides_sequences`.
    pub fn routes_with_hidden_sequences(&self, state: &State) -> BTreeSet<RouteName> {
        self.handle.routes_with_hidden_sequences(state)
    }

    /// See `LeaderHandle::source_seen_ms`.
    pub fn source_seen_ms(&self, state: &State, route: &RouteName) -> Option<i64> {
        self.handle.source_seen_ms(state, route)
    }

    /// What a route with this sum copies per second. Unknown if none of its workers is responsive: they may still copy.
    pub fn throughput(&self, route: &RouteName, sum: Sum) -> Option<Copied> {
        match (sum.is_owned, sum.is_responsive) {
            (true, false) => None,
            (true, true) => self.handle.throughput(route),
            (false, _) => Some(self.handle.throughput(route).unwrap_or_default()),
        }
    }

    /// How far a route with this sum is behind in time. Zero only if the target certainly has all records.
    pub fn lag_time(&self, route: &RouteName, sum: Sum) -> Option<Duration> {
        match sum.lag.certain()? {
            0 => Some(Duration::ZERO),
            _ => Some(sum.lag_time.max(self.handle.unreported_lag_time(route))).filter(|time| !time.is_zero()),
        }
    }

    /// The consumer groups that each route keeps at its target.
    pub fn groups(&self) -> BTreeMap<RouteName, SyncResult> {
        self.handle.groups()
    }

    /// Why no worker of a partition's pool can take it, if that is so.
    fn unserved(&self, state: &State, id: &RoutePartition) -> Option<String> {
        let pool = &state.routes()[&id.route].settings.pool;
        let [served, responsive] =
            self.served.get_or_init(|| [state.served_pools(), state.pools_served_by(|id| self.is_responsive(id))]);
        match (served.contains(pool), responsive.contains(pool)) {
            (true, true) => None,
            (true, false) => Some(format!("no worker of pool {pool} can be heard")),
            (false, _) => Some(format!("no worker of pool {pool} takes work")),
        }
    }

    /// Why a partition may be stalled although its owner reports no reason.
    fn unresponsive_reason(&self, state: &State, owner: SessionId) -> Option<Reason> {
        if self.is_responsive(owner) {
            return None;
        }
        let session = &state.sessions()[&owner];
        let worker = &session.worker;
        let pool = &session.pool;
        let text = match state.holds().contains_key(pool) {
            true => format!(
                "worker {worker} can't be heard, and many of pool {pool} were lost at once: its partitions stay with it"
            ),
            false => {
                format!("worker {worker} can't be heard: its partitions go to others unless it is back in a moment")
            }
        };
        Some(Reason::Waiting { text })
    }

    fn is_deleted(&self, state: &State, topic: &Topic, id: &RoutePartition) -> bool {
        let all = || state.routes().keys().map(|route| (route.clone(), state.deleted_topics(route))).collect();
        topic.is_source_missing()
            && self.deleted.get_or_init(all).get(&id.route).is_some_and(|deleted| deleted.contains(&id.topic))
    }

    /// The stranded records of a partition that its recovery is not known to have copied.
    fn left_to_recover(
        &self,
        state: &State,
        id: &RoutePartition,
        partition_row: &PartitionRow,
        progress: Option<&Progress>,
    ) -> u64 {
        let Some(cursor) = state.recovered_cursor(id) else { return 0 };
        let reported = progress.and_then(|progress| progress.next_offset);
        let next = reported.or_else(|| Some(self.handle.reached(id, partition_row)?.next_offset));
        next.map_or(cursor.records, |next| cursor.records_from(next.0))
    }

    /// The row of one partition.
    pub fn row<'a>(
        &'a self,
        state: &State,
        topic: &'a Topic,
        id: &'a RoutePartition,
        partition_row: &'a PartitionRow,
    ) -> Row<'a> {
        let (phase, progress) =
            partition_row.assignment.owner().map(|owner| self.handle.reported(owner, id)).unwrap_or_default();
        let is_deleted = self.is_deleted(state, topic, id);
        // The owner still reports the offsets of the previous source topic.
        let progress = if is_deleted || topic.is_source_recreated() { None } else { progress };
        let (condition, reason) = match is_deleted {
            true => (PartitionState::Paused, topic.waiting.clone()),
            false => condition(partition_row.assignment, state.desired_state_in(topic, id), phase.as_ref()),
        };
        let reason = reason.or_else(|| match partition_row.assignment {
            AssignmentState::Assigned { session, .. } => {
                self.unresponsive_reason(state, session).or_else(|| progress.as_ref()?.long_transaction(now_ms()))
            }
            _ => passing(partition_row, || self.unserved(state, id)),
        });
        let is_responsive = partition_row.assignment.owner().is_some_and(|(owner, _)| self.is_responsive(owner));
        // The records that a switched topic gets are copies, and a deleted one has none.
        let lag = if topic.is_switched() || is_deleted {
            Lag::ZERO
        } else if state.routes()[&id.route].is_recovery() {
            let left = self.left_to_recover(state, id, partition_row, progress.as_ref());
            let may_be_outdated = left > 0 && partition_row.assignment.owner().is_some() && !is_responsive;
            Lag::new(left, if may_be_outdated { Basis::LastKnown } else { Basis::Current })
        } else {
            self.handle.lag(state, id, partition_row, progress.as_ref(), is_responsive)
        };
        let keeps_offsets = state.routes()[&id.route].settings.options.keeps_offsets();
        let reached = keeps_offsets.then(|| self.handle.reached(id, partition_row)).flatten();
        Row {
            id,
            partition_row,
            topic,
            condition,
            reason,
            progress,
            lag: unless_switched(state, &id.route, lag),
            keeps_offsets,
            reached,
        }
    }
}

impl Row<'_> {
    /// Why its worker does not copy it completely. Omits partitions without an owner, which have the reason of their topic, and
    /// those that are being released.
    pub fn standstill(&self) -> Option<&Reason> {
        self.partition_row.assignment.owner()?;
        let reason = self.reason.as_ref()?;
        let stands_still = matches!(self.condition, PartitionState::Waiting | PartitionState::Failed)
            || matches!(reason, Reason::OpenTransaction { .. });
        stands_still.then_some(reason)
    }
}

impl Sum {
    /// How many of its partitions are in this condition.
    pub fn count(&self, condition: PartitionState) -> u32 {
        self.conditions[condition as usize]
    }

    /// Adds partitions.
    pub fn add(&mut self, other: Self) {
        self.partitions += other.partitions;
        self.lag = self.lag + other.lag;
        self.conditions.iter_mut().zip(other.conditions).for_each(|(count, more)| *count += more);
        self.lag_time = self.lag_time.max(other.lag_time);
        self.complete_at_ms = self.complete_at_ms.min(other.complete_at_ms);
        self.has_undated_lag |= other.has_undated_lag;
        self.is_owned |= other.is_owned;
        self.is_responsive |= other.is_responsive;
    }
}

/// The source of a switched route grows by the copies that come back, so its offsets no longer tell what the target lacks.
fn unless_switched(state: &State, route: &RouteName, lag: Lag) -> Lag {
    if state.routes().get(route).is_some_and(|route| route.is_switched()) { Lag::UNKNOWN } else { lag }
}

/// The state of a partition, and the reason if it is stalled.
fn condition(
    assignment: AssignmentState,
    desired: DesiredState,
    phase: Option<&Phase>,
) -> (PartitionState, Option<Reason>) {
    match (assignment, desired) {
        (AssignmentState::Releasing { .. }, _) => (PartitionState::Releasing, None),
        (AssignmentState::Assigned { .. }, _) => match phase {
            Some(Phase::Held(reason)) => (standing_still(reason), Some((**reason).clone())),
            _ => (PartitionState::Assigned, None),
        },
        (AssignmentState::Unassigned(_), DesiredState::Stop(Cause::Paused, reason)) => {
            (if *reason == Reason::Paused { PartitionState::Paused } else { standing_still(&reason) }, Some(*reason))
        }
        (AssignmentState::Unassigned(_), DesiredState::Stop(_, reason)) => (PartitionState::Unassigned, Some(*reason)),
        (AssignmentState::Unassigned(_), DesiredState::Stay(reason)) => (standing_still(&reason), Some(*reason)),
        (AssignmentState::Unassigned(_), DesiredState::Run) => (PartitionState::Unassigned, None),
    }
}

fn standing_still(reason: &Reason) -> PartitionState {
    if reason.heals() { PartitionState::Waiting } else { PartitionState::Failed }
}

/// Why a partition that should run is not copied: it is moving, or has no worker.
fn passing(partition_row: &PartitionRow, unserved: impl Fn() -> Option<String>) -> Option<Reason> {
    let text = match (partition_row.assignment, &partition_row.destination) {
        (AssignmentState::Assigned { .. }, _) => return None,
        (AssignmentState::Releasing { .. }, Some(sent)) => format!("it goes to another worker; {}", sent.why),
        (AssignmentState::Unassigned(_), _) => unserved().unwrap_or_else(|| "it goes to a worker now".to_owned()),
        (AssignmentState::Releasing { .. }, None) => {
            "its worker finishes what is in flight and gives it back".to_owned()
        }
    };
    Some(Reason::Waiting { text })
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::ids::{Epoch, Revision};
    use model::table::UnassignedReason;

    #[test]
    fn what_stands_still_waits_if_it_heals_and_has_failed_if_not() {
        let session = SessionId::from_number(1);
        let epoch = Epoch(1);
        let assigned = AssignmentState::Assigned { session, epoch };
        let releasing = AssignmentState::Releasing { session, epoch, since: Revision(1) };
        let vacant = AssignmentState::Unassigned(UnassignedReason::New);
        let heals = || Reason::GroupHasMembers;
        let fails = || Reason::ForeignOffset { text: String::new() };
        let paused = || DesiredState::stop(Cause::Paused, Reason::Paused);
        for (assignment, desired, phase, expected) in [
            (assigned, DesiredState::Run, None, (PartitionState::Assigned, None)),
            (assigned, DesiredState::Run, Some(Phase::Claiming), (PartitionState::Assigned, None)),
            (assigned, DesiredState::Run, Some(Phase::held(heals())), (PartitionState::Waiting, Some(heals()))),
            (assigned, DesiredState::Run, Some(Phase::held(fails())), (PartitionState::Failed, Some(fails()))),
            (assigned, DesiredState::stay(heals()), Some(Phase::Copying), (PartitionState::Assigned, None)),
            (assigned, paused(), Some(Phase::Copying), (PartitionState::Assigned, None)),
            (releasing, paused(), Some(Phase::Draining), (PartitionState::Releasing, None)),
            (vacant, paused(), None, (PartitionState::Paused, Some(Reason::Paused))),
            (vacant, DesiredState::stay(heals()), None, (PartitionState::Waiting, Some(heals()))),
            (vacant, DesiredState::stay(fails()), None, (PartitionState::Failed, Some(fails()))),
            (vacant, DesiredState::Run, None, (PartitionState::Unassigned, None)),
        ] {
            assert_eq!(
                condition(assignment, desired.clone(), phase.as_ref()),
                expected,
                "{assignment:?} {desired:?} {phase:?}"
            );
        }
    }
}
