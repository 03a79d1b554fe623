//! The outcome of one inspection of a route.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::ids::TopicName;
use model::table::command::{Finding, TopicReport};
use model::table::{LeaderRacks, NewEvent, SyncChange, Topic};
use tokio::time::Instant;

use super::notes::Notes;
use super::view::RouteView;
use crate::observed::first_offsets::TopicOffsets;

/// How long one inspection creates and grows topics. Its other results are reported afterwards.
const CHANGES_MAX: Duration = Duration::from_secs(2);
/// The metadata of so many partitions has about 40 kB. The limit bounds how late a new topic is found.
const PARTITIONS_PER_INTERVAL: u32 = 1_000;
/// An inspection reads the metadata of the route's own partitions from both clusters, and compares their topics.
const OWN_PARTITIONS_PER_INTERVAL: u32 = 250;
const INTERVALS_MAX: u32 = 5;

/// What an inspection has found out, by source topic. The next inspection decides about the other topics.
pub(crate) type Findings = BTreeMap<TopicName, Finding>;

/// The results of an inspection.
#[derive(Debug, Default)]
pub(crate) struct Inspection {
    /// Facts that are not in the table yet.
    pub reports: Vec<TopicReport>,
    /// The changed racks of the topics without a report.
    pub leader_racks: Vec<(TopicName, LeaderRacks)>,
    /// The committed offsets of their new partitions.
    pub committed: BTreeMap<TopicName, TopicOffsets>,
    /// Settings and ACLs of the target that the table does not have yet.
    pub synced: Vec<SyncChange>,
    /// Information for operators.
    pub events: Vec<NewEvent>,
    /// Events that an operator should react to.
    pub warnings: Vec<NewEvent>,
    /// Conditions that last.
    pub notes: Notes,
    /// Whether each topic has its facts or a reason to wait.
    pub is_complete: bool,
    /// Whether the next inspection should follow soon, because something was changed or remains to be changed.
    pub again: bool,
    /// Whether the target does not show all created topics yet.
    pub awaits_topics: bool,
    /// Topics whose partitions are released. They are granted again unless the topic waits.
    pub stop: BTreeSet<TopicName>,
    /// Topics to forget, because the source has deleted them, or they are copies.
    pub forget: Vec<TopicName>,
    /// See `rolling::candidates`.
    pub may_roll: Vec<TopicName>,
    /// The partitions of all topics of the source. Each inspection reads their metadata.
    pub source_partitions: u32,
    /// When the first topic was created or grown.
    changing_since: Option<Instant>,
}

impl Inspection {
    /// The time between regular inspections. While all is settled, it grows with their cost.
    pub(crate) fn interval(&self, view: &RouteView, shortest: Duration) -> Duration {
        if !self.is_complete || !self.reports.is_empty() {
            return shortest;
        }
        let mut intervals = self.source_partitions / PARTITIONS_PER_INTERVAL;
        // With identical offsets, a lower limit at the target must stop the copy soon.
        if !view.is_switching && !view.settings.options.keeps_offsets() {
            let own: u32 = view.topics.values().filter_map(|topic| topic.facts).map(|facts| facts.partitions).sum();
            intervals = intervals.max(own / OWN_PARTITIONS_PER_INTERVAL);
        }
        shortest * intervals.clamp(1, INTERVALS_MAX)
    }

    /// Whether it has changed nothing, and waits for topics that earlier inspections have created.
    pub(crate) fn only_waits(&self) -> bool {
        self.awaits_topics && self.changing_since.is_none()
    }

    /// Begins one more change at the target, unless the time for changes is over. Then it returns `false`, and the next
    /// inspection follows soon.
    pub(crate) fn try_begin_change(&mut self) -> bool {
        let may = self.changing_since.get_or_insert_with(Instant::now).elapsed() < CHANGES_MAX;
        self.again |= !may;
        may
    }
}

/// Whether the table contains this finding already.
pub(crate) fn is_known(known: Option<&Topic>, finding: &Finding) -> bool {
    let Some(known) = known else { return false };
    match finding {
        Finding::Ready { facts, extra_partitions, .. } => {
            let is_fulfilled = known.waiting.is_none() && known.accepting.is_none();
            known.facts == Some(*facts) && known.extra_partitions == *extra_partitions && is_fulfilled
        }
        Finding::Waiting(reason) => known.waiting.as_ref() == Some(reason),
    }
}
