//! What workers have noticed at target topics: records of other producers, and lost records. Sums their reports by topic.
//!
//! The sums are only in memory. A worker repeats its report to the next leader for as long as it has the partition.

use std::collections::BTreeMap;
use std::ops::Deref;

use common::assignment::{Incident, Progress};
use common::command;
use common::ids::{Epoch, RouteName, RoutePartition, TopicName};
use common::plural::counted;
use model::table::{EventKind, NewEvent, State};
use model::topology::Topology;
use parking_lot::{Mutex, MutexGuard};

const HOUR_MS: i64 = 3_600_000;

/// What has happened to a target topic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// It has lost records that it had acknowledged, and they are not copied again.
    Lost,
    /// Another producer writes to it.
    Foreign,
}

/// A kind of incident, and the source topic of the route whose target it concerns.
pub type Subject = (Kind, RouteName, TopicName);

#[derive(Debug, Default)]
pub(crate) struct Incidents(Mutex<Sums>);

#[derive(Debug, Default)]
struct Sums {
    /// How many records of each partition are in the sums.
    counted: BTreeMap<(Kind, RoutePartition), (Epoch, Incident)>,
    topics: BTreeMap<Subject, Incident>,
}

impl Kind {
    fn is_recent(self, incident: &Incident, now_ms: i64) -> bool {
        let shown_for_ms = if self == Self::Lost { 24 * HOUR_MS } else { HOUR_MS };
        now_ms.saturating_sub(incident.at_ms) < shown_for_ms
    }
}

impl Incidents {
    /// Adds the reports in the progress of partitions. Returns the events for each loss, and for the first foreign records of a
    /// topic. The table is read only for these.
    pub fn note<S: Deref<Target = State>>(
        &self,
        progress: &[Progress],
        state: impl Fn() -> S,
        now_ms: i64,
    ) -> Vec<NewEvent> {
        let mut events = Vec::new();
        for Progress { partition, epoch, foreign, lost, .. } in progress {
            for (kind, incident) in [(Kind::Foreign, foreign), (Kind::Lost, lost)] {
                let Some(incident) = incident.filter(|incident| kind.is_recent(incident, now_ms)) else { continue };
                let Some((records, is_first)) = self.sums().add(kind, partition, *epoch, incident, now_ms) else {
                    continue;
                };
                let RoutePartition { route, topic, .. } = partition;
                let text = match kind {
                    Kind::Lost => format!(
                        "the target has lost {} that it had acknowledged, and they are not copied again; \
                         to find them: {}",
                        counted(records, "record"),
                        command!("replisome verify --route {}", route)
                    ),
                    Kind::Foreign if is_first && is_sole_writer(&state(), route, topic) => {
                        let text =
                            format!("another producer has written {} to the target topic", counted(records, "record"));
                        tracing::warn!(%route, %topic, partition = %partition.partition, "{text}");
                        text
                    }
                    Kind::Foreign => continue,
                };
                events.push(NewEvent::new(EventKind::Topic, text).on_partition(partition));
            }
        }
        events
    }

    /// The number of records of each recent incident, except foreign ones that a route expects.
    pub fn recent(&self, state: &State, now_ms: i64) -> BTreeMap<Subject, u64> {
        let mut sums = self.sums();
        sums.topics.retain(|(kind, route, topic), incident| {
            kind.is_recent(incident, now_ms)
                && state.topics().contains_key(&(route.clone(), topic.clone()))
                && (*kind == Kind::Lost || state.rolling_role(route, topic).is_none())
        });
        let is_unexpected = |(kind, route, topic): &Subject| *kind == Kind::Lost || is_sole_writer(state, route, topic);
        let unexpected = sums.topics.iter().filter(|(subject, _)| is_unexpected(subject));
        unexpected.map(|(subject, incident)| (subject.clone(), incident.records)).collect()
    }

    pub fn last_foreign_ms(&self, route: &RouteName, topic: &TopicName) -> Option<i64> {
        self.sums().topics.get(&(Kind::Foreign, route.clone(), topic.clone())).map(|incident| incident.at_ms)
    }

    pub fn forget(&self, kind: Kind, route: &RouteName, topic: &TopicName) {
        self.sums().topics.remove(&(kind, route.clone(), topic.clone()));
    }

    fn sums(&self) -> MutexGuard<'_, Sums> {
        self.0.lock()
    }
}

impl Sums {
    /// Returns how many records are new, if any, and whether they are the topic's first recent ones.
    fn add(
        &mut self,
        kind: Kind,
        id: &RoutePartition,
        epoch: Epoch,
        incident: Incident,
        now_ms: i64,
    ) -> Option<(u64, bool)> {
        let before = self.counted.insert((kind, id.clone()), (epoch, incident));
        // A worker counts from 0 again if it restarts a partition under the same epoch.
        let continues = |(under, before): &(Epoch, Incident)| {
            *under == epoch && (before.records < incident.records || before.at_ms >= incident.at_ms)
        };
        let before = before.filter(continues).map_or(0, |(_, before)| before.records);
        let records = incident.records.checked_sub(before).filter(|records| *records > 0)?;
        let subject = (kind, id.route.clone(), id.topic.clone());
        let earlier = self.topics.get(&subject).copied().filter(|earlier| kind.is_recent(earlier, now_ms));
        let at_ms = earlier.map_or(incident.at_ms, |earlier| earlier.at_ms.max(incident.at_ms));
        self.topics.insert(subject, Incident::after(earlier, records, at_ms));
        Some((records, earlier.is_none()))
    }
}

/// Whether nobody else is meant to write to the target of a topic. A provenance header and a rolling switch are for
/// clusters that applications use at the same time.
fn is_sole_writer(state: &State, route: &RouteName, topic: &TopicName) -> bool {
    let topology = Topology::of(state);
    let Some(flow) = topology.flow(route, topic) else { return false };
    let row = state.topics().get(&(route.clone(), topic.clone()));
    !flow.has_provenance
        && !topology.is_rolling(&flow)
        && row.is_some_and(|row| row.former_writers.is_empty())
        && topology.writers(&flow.target).iter().all(|writer| writer.route == *route)
}
