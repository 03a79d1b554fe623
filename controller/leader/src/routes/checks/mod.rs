//! Repeats checks of a switch, so that a standby shows a loss before a failover does: deleted copies, partition counts
//! and ACLs. A switch runs them itself, and adds what it finds to the same results.
//!
//! Rounds begin at ticks that all routes share. The routes of one tick take turns, and share clients and responses.

mod deleted_records;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use common::by_side::BySide;
use common::ids::{ClusterName, RouteName, TopicName};
use kafka_core::error::Error;
use model::condition::{Code, Condition, ConditionState, remember};
use model::table::State;
use model::topology::Topology;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::topics::acls::{Access, compare};
use super::topics::settings;
use super::topics::settings::gap_check::DECIDED_WITHOUT_SOURCE;
use crate::base::errors::RequestError;
use crate::clusters::ClusterAccess;
use crate::clusters::probes::{Probes, TIMEOUT};
use crate::driver::latest::{Latest, Round};
use crate::driver::{
    Driving, Incarnation, Next, RoundOutcome, RoundResult, RouteTask, all_as_added, as_added, each_route,
};
use crate::routes::topics::copied::{CopiedTopics, still_applies};
use crate::routes::topics::settings::gap_report::{WIDER_TARGET, partition_counts};
use crate::{Checker, LeaderHandle};
use deleted_records::Depth;

/// A new leader first needs the reports of its workers.
const FIRST_DELAY: Duration = Duration::from_secs(10);
/// The time between two ticks.
const INTERVAL: Duration = Duration::from_secs(30);
/// A round can read records. The next one follows after this many times its duration, up to `INTERVAL_MAX`.
const PAUSE_PER_ROUND: u32 = 100;
const INTERVAL_MAX: Duration = Duration::from_secs(600);
/// Lists of ACLs are long, and a cluster that refuses them logs each request.
const ACCESS_INTERVAL: Duration = Duration::from_secs(300);

pub(crate) fn start(handle: &LeaderHandle, access: Arc<dyn ClusterAccess>) -> Driving {
    let ticks = Arc::new(Ticks::new(access));
    let leader = handle.clone();
    each_route(handle, all_as_added, move |route| ChecksTask {
        handle: leader.clone(),
        ticks: ticks.clone(),
        route,
        tick: ticks.first_from(Instant::now()),
        access_due_at: Instant::now(),
    })
}

/// Counts the deleted copies of the topics that a switch moves, or of all if there are none.
pub async fn check_deleted_records(
    checker: &Checker,
    route: &RouteName,
    moving: &BTreeSet<TopicName>,
) -> Result<Vec<Condition>, RequestError> {
    let found = deleted_records::check(checker, route, moving, Depth::Full).await?;
    // A failover does not wait for the source, so its silence proves nothing.
    if !checker.probes.has_lost_cluster() {
        let amend = |last: &mut Checked| deleted_records::update(&mut last.deleted_records, &found, moving);
        checker.handle.results::<ChecksTask>().amend(route, amend);
    }
    Ok(found)
}

/// Keeps what a switch has found out about ACLs, users and quotas.
pub fn remember_access(handle: &LeaderHandle, route: &RouteName, fresh: Vec<Condition>) {
    handle.results::<ChecksTask>().amend(route, |last| remember(&mut last.others, fresh));
}

/// Ends the report of deleted copies in topics that are copied again.
pub fn forget_deleted_records(handle: &LeaderHandle, route: &RouteName, topics: &BTreeSet<TopicName>) {
    let cleared = vec![Condition::cleared(Code::CopiesDeleted).on_topics(topics)];
    handle.results::<ChecksTask>().amend(route, |last| remember(&mut last.deleted_records, cleared));
}

#[derive(Clone, Default)]
struct Checked {
    deleted_records: Vec<Condition>,
    others: Vec<Condition>,
}

impl Checked {
    fn iter(&self) -> impl Iterator<Item = &Condition> {
        self.deleted_records.iter().chain(&self.others)
    }

    fn has_problem(&self) -> bool {
        self.iter().any(|condition| condition.severity().is_some())
    }
}

struct ChecksTask {
    handle: LeaderHandle,
    ticks: Arc<Ticks>,
    route: Incarnation,
    /// That of the next round.
    tick: Instant,
    access_due_at: Instant,
}

impl RouteTask for ChecksTask {
    const NAME: &'static str = "checks";
    const CODE_IF_FAILED: Option<Code> = None;
    const RUNS_IN_MIRROR: bool = false;
    type Output = Checked;

    async fn round(&mut self, round: &Round<Checked>) -> RoundResult<Checked> {
        let is_active = as_added(&self.handle.state(), &self.route)?.is_active();
        if Instant::now() < self.tick {
            return Ok((RoundOutcome::Incomplete, Next::At(self.tick)));
        }
        if !is_active {
            round.publish(Checked::default());
            self.tick = self.ticks.first_from(Instant::now() + INTERVAL / 2);
            return Ok((RoundOutcome::Idle, Next::At(self.tick)));
        }
        let responses = self.ticks.responses(self.tick);
        let mut turn = responses.lock().await;
        // Only a count ends a known loss.
        let depth = if round.last().has_problem() { Depth::Full } else { Depth::Suspicious };
        let checked = self.check(&mut turn, depth).await;
        // An operator waits for the end of a problem.
        let has_problem = Self::merge(Some(round.last()), checked.clone()).has_problem();
        let pause_max = if has_problem { INTERVAL } else { INTERVAL_MAX };
        // The duration includes the turns of other routes, so that all of them together cause little load.
        let pause = (self.tick.elapsed() * PAUSE_PER_ROUND).clamp(INTERVAL, pause_max);
        self.tick = self.ticks.first_from(Instant::now() + pause - INTERVAL / 2);
        Ok((RoundOutcome::Complete(checked), Next::At(self.tick)))
    }

    fn conditions(results: &Latest<Checked>, _: &LeaderHandle, state: &State) -> Vec<Condition> {
        let mut conditions = Vec::new();
        for (route, checked) in results.all() {
            let current = checked.iter().filter(|condition| still_applies(state, &route, condition));
            conditions.extend(current.map(|condition| condition.clone().on_route(&route)));
        }
        conditions
    }

    fn merge(last: Option<Checked>, new: Checked) -> Checked {
        let mut merged = last.unwrap_or_default();
        deleted_records::update(&mut merged.deleted_records, &new.deleted_records, &BTreeSet::new());
        remember(&mut merged.others, new.others);
        merged
    }
}

impl ChecksTask {
    async fn check(&mut self, responses: &mut Responses, depth: Depth) -> Checked {
        let checker = &Checker { handle: self.handle.clone(), probes: responses.probes.clone() };
        let route = &self.route.0;
        if self.handle.has_topic_error(route) {
            compare_without_source(checker, route).await;
        }
        // It fails only if the route has ended.
        let deleted_records = deleted_records::check(checker, route, &BTreeSet::new(), depth).await.unwrap_or_default();
        let mut others = Vec::new();
        if let Some(copied) = copied_topics(&self.handle, route) {
            if let Ok(counts) = responses.partition_counts(&copied).await {
                others.extend(wider_topics(&self.handle.state(), route, counts));
            }
            if self.tick >= self.access_due_at {
                others.extend(compare(&copied.settings, &copied.topics, responses.access(&copied).await));
                self.access_due_at = self.tick + ACCESS_INTERVAL;
            }
        }
        Checked { deleted_records, others }
    }
}

/// The times at which rounds begin.
struct Ticks {
    access: Arc<dyn ClusterAccess>,
    first: Instant,
    /// The last one that has begun. Its clients end with its last round.
    current: Mutex<(Instant, Weak<tokio::sync::Mutex<Responses>>)>,
}

impl Ticks {
    fn new(access: Arc<dyn ClusterAccess>) -> Self {
        let first = Instant::now() + FIRST_DELAY;
        Self { access, first, current: Mutex::new((first, Weak::new())) }
    }

    /// The first tick that is not before this time.
    fn first_from(&self, earliest: Instant) -> Instant {
        let intervals = earliest.saturating_duration_since(self.first).as_nanos().div_ceil(INTERVAL.as_nanos());
        self.first + INTERVAL * u32::try_from(intervals).unwrap_or(u32::MAX)
    }

    fn responses(&self, tick: Instant) -> Arc<tokio::sync::Mutex<Responses>> {
        let mut current = self.current.lock();
        if let Some(responses) = current.1.upgrade().filter(|_| current.0 == tick) {
            return responses;
        }
        let responses = Arc::new(tokio::sync::Mutex::new(Responses {
            probes: Probes::new(self.access.clone()).with_shared_admins(),
            partition_counts: BTreeMap::new(),
            access: BTreeMap::new(),
        }));
        *current = (tick, Arc::downgrade(&responses));
        responses
    }
}

type PartitionCounts = Result<BTreeMap<TopicName, u32>, Error>;

/// What the rounds of one tick share.
struct Responses {
    probes: Probes,
    partition_counts: BTreeMap<ClusterName, PartitionCounts>,
    /// By source and target, and by whether the groups of the source were listed.
    access: BTreeMap<(ClusterName, ClusterName, bool), BySide<Access>>,
}

impl Responses {
    /// Those of the target.
    async fn partition_counts(&mut self, copied: &CopiedTopics) -> &PartitionCounts {
        let target = &copied.clusters.target;
        match self.partition_counts.entry(target.name.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                entry.insert(self.probes.send(target.clone(), TIMEOUT, |admin| admin.topics()).await)
            }
        }
    }

    async fn access(&mut self, CopiedTopics { settings, clusters, .. }: &CopiedTopics) -> &BySide<Access> {
        match self.access.entry((settings.source.clone(), settings.target.clone(), settings.groups.is_some())) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Access::of_both(&self.probes, settings, clusters.clone()).await),
        }
    }
}

/// `None` if the route has ended, or recovers stranded records: no application moves with those. Also for the reverse
/// route of a rolling switch, which would repeat the results of its partner.
fn copied_topics(handle: &LeaderHandle, route: &RouteName) -> Option<CopiedTopics> {
    let state = handle.state();
    if state.routes().get(route)?.recovers.is_some() || Topology::of(&state).only_rolls_back(route) {
        return None;
    }
    CopiedTopics::of(&state, route).ok()
}

/// Omits rolling topics, whose reverse route reports the partitions that it cannot copy.
fn wider_topics(state: &State, route: &RouteName, target_counts: &BTreeMap<TopicName, u32>) -> Vec<Condition> {
    let mut conditions = vec![Condition::cleared(Code::TargetWider)];
    for (topic, row) in state.topics_of(route).filter(|(_, row)| !row.is_source_missing()) {
        if let Some(facts) = row.facts
            && let Some(&count) = target_counts.get(&row.target)
            && count > facts.partitions
            && state.rolling_role(route, topic).is_none()
        {
            let detail = format!("topic {topic} has {}: {WIDER_TARGET}", partition_counts(facts.partitions, count));
            conditions.push(Condition::failed(Code::TargetWider, detail, "").on_topic(topic));
        }
    }
    conditions
}

/// Inspections need the source, but a target also changes during an outage, and a new leader knows nothing of it.
async fn compare_without_source(checker: &Checker, route: &RouteName) {
    let Ok(mut conditions) = settings::check(checker, route, &BTreeSet::new()).await else { return };
    conditions.retain(|one| one.state != ConditionState::Unknown && DECIDED_WITHOUT_SOURCE.contains(&one.code));
    if !conditions.is_empty() {
        checker.handle.note_uninspected(route, conditions);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;
    use crate::fixtures::{access, clusters, lead, route, settings};

    #[tokio::test(start_paused = true)]
    async fn only_the_rounds_of_one_tick_share_responses() {
        let ticks = Ticks::new(access(&clusters(&[])));
        let first = ticks.first_from(Instant::now());
        assert_eq!(first, Instant::now() + FIRST_DELAY);
        assert_eq!(ticks.first_from(first), first);
        let second = ticks.first_from(first + Duration::from_millis(1));
        assert_eq!(second, first + INTERVAL);

        let of_first = ticks.responses(first);
        assert!(Arc::ptr_eq(&of_first, &ticks.responses(first)));
        assert!(!Arc::ptr_eq(&of_first, &ticks.responses(second)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_wider_target_is_a_condition_of_status_and_of_a_switch() {
        let (source, target) = clusters(&[("a", 1)]);
        target.create_topic("a", 2);
        let fleet = lead((source, target), settings()).await;
        let is_wider = |condition: &Condition| condition.code == Code::TargetWider && condition.is_on_route(&route());
        sleep(FIRST_DELAY + INTERVAL / 2).await;
        assert!(fleet.handle.conditions(&fleet.handle.state()).iter().any(is_wider));
        assert!(fleet.handle.conditions_for_switch(&fleet.handle.state(), &route()).iter().any(is_wider));
    }
}
