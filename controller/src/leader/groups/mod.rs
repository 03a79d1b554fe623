//! Keeps the offsets of consumer groups at the target, so that their applications can continue there.
//!
//! ```text
//!  source: offsets of the groups ────────────┐
//!  source: offsets of the route ──> places ──┼─> translate ──> commits ──> target: offsets of the groups
//!  both: records ─────────────────> scan ────┘
//! ```
//!
//! - The next record that a group reads at the target is the next one that it would read at the source.
//! - If the target lacks records that a group has not read, the group says how many.
//! - A group that has members at the target is left alone, and offsets there go back only on request.
//! - Nothing is stored in the table: a new leader finds out everything again.

mod commits;
mod offset_map;
mod scan;
mod sync;
mod translate;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use common::blocking::call;
use common::config::{ClusterConfig, NameFilter};
use common::ids::{RouteName, TopicName, TopicPartition};
use kafka::error::Error;
use tokio::time::{Instant, sleep};

use crate::leader::base::context::Context;
use crate::leader::base::each_route::{Incarnation, each_route};
use crate::leader::base::tasks::End;
use crate::leader::clusters::ClusterAccess;
use crate::leader::clusters::off_runtime::OffRuntime;
use crate::state::State;
use sync::Syncer;

/// The pause after a look is twice its time, within these limits.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// The results, by route.
#[derive(Debug, Default)]
pub(crate) struct Groups(Mutex<BTreeMap<RouteName, SyncResult>>);

/// The groups of a route.
#[derive(Clone, Debug, Default)]
pub struct SyncResult {
    /// The result of the last successful look, and when that began.
    pub groups: Arc<[GroupStatus]>,
    pub begun: Option<Instant>,
    /// Why that look may have missed new groups.
    pub unlisted: Option<Error>,
    /// Why the looks since then have failed.
    pub failure: Option<Error>,
}

/// A consumer group of the source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupStatus {
    pub name: String,
    pub state: GroupState,
    pub positions: Vec<Position>,
    /// The topics in which it has offsets, and which the route does not copy.
    pub left_out: BTreeSet<TopicName>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupState {
    /// Its offsets are at the target.
    Synced,
    /// The target lacks some of its unread records, or its offsets in a topic that is a copy from there.
    Incomplete,
    /// Some records before its offsets are not at the target yet, or their places there are not known yet.
    Copying,
    /// It has members at the target, or its offsets there were set back.
    InUse,
    /// It has greater offsets at the target.
    Ahead,
    Failing(Error),
}

/// An offset of a group on both sides.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Position {
    pub source: TopicPartition,
    pub target: TopicPartition,
    /// The next record at the source.
    pub next_at_source: i64,
    /// What the group has committed with it.
    pub metadata: String,
    /// The same record at the target, if it is known.
    pub next_at_target: Option<i64>,
    /// Whether that is known, and all records before it are copied.
    pub is_copied: bool,
    /// Whether it is this very record, and not an earlier one.
    pub is_exact: bool,
    /// The offset that the group has at the target.
    pub stored_at_target: Option<i64>,
    /// How many unread records the target lacks and will not get.
    pub missing: u64,
}

impl GroupState {
    fn severity(&self) -> u8 {
        match self {
            Self::Synced => 0,
            Self::Incomplete => 1,
            Self::Copying => 2,
            Self::InUse => 3,
            Self::Ahead => 4,
            Self::Failing(_) => 5,
        }
    }
}

impl GroupStatus {
    /// How many unread records the target lacks and will not get.
    pub fn missing(&self) -> u64 {
        self.positions.iter().map(|position| position.missing).sum()
    }

    /// Of several states that apply, a group shows the most severe one.
    fn worsen(&mut self, state: GroupState) {
        if state.severity() > self.state.severity() {
            self.state = state;
        }
    }

    fn failure(&self) -> Option<&Error> {
        if let GroupState::Failing(error) = &self.state { Some(error) } else { None }
    }
}

impl Groups {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<RouteName, SyncResult>> {
        self.0.lock().expect("nothing panics while it is locked")
    }

    /// The groups of each route.
    pub fn all(&self) -> BTreeMap<RouteName, SyncResult> {
        self.lock().clone()
    }

    fn set(&self, route: &RouteName, begun: Instant, found: Result<SyncResult, Error>) {
        let mut all = self.lock();
        let known = all.entry(route.clone()).or_default();
        match found {
            Ok(result) => *known = SyncResult { begun: Some(begun), ..result },
            Err(error) => known.failure = Some(error),
        }
    }
}

/// The part of the table that one look needs.
pub(super) struct View {
    pub source: ClusterConfig,
    pub target: ClusterConfig,
    /// The group with the route's own offsets.
    pub own_group: String,
    pub filter: NameFilter,
    /// Whether offsets at the target may go back. Not while the route is paused: the groups may work there.
    pub rewinds: bool,
    pub mm2_checkpoints: bool,
    /// The copied topics, and their names at the target.
    pub topics: BTreeMap<TopicName, TopicName>,
    /// The topics that a route in the opposite direction writes.
    pub copies_of_target: BTreeSet<TopicName>,
}

impl View {
    /// `None` if the route is gone or switched, or keeps no groups.
    fn of(state: &State, (name, incarnation): &Incarnation) -> Option<Self> {
        let route = state
            .routes()
            .get(name)
            .filter(|route| route.incarnation == *incarnation && !route.leaving && !route.switched)?;
        let cluster = |name| state.clusters().get(name).cloned();
        let copied = state.topics_of(name).filter(|(_, topic)| topic.facts.is_some() && !topic.leaving);
        let opposite = state.routes().values().filter(|other| {
            (&other.settings.source, &other.settings.target) == (&route.settings.target, &route.settings.source)
        });
        Some(Self {
            source: cluster(&route.settings.source)?,
            target: cluster(&route.settings.target)?,
            own_group: route.settings.group.clone(),
            filter: route.settings.groups.clone()?,
            rewinds: route.settings.options.rewind_groups && !route.paused,
            mm2_checkpoints: route.settings.options.mm2_checkpoints,
            topics: copied.map(|(name, topic)| (name.clone(), topic.target.clone())).collect(),
            copies_of_target: opposite.flat_map(|other| other.sources.keys().cloned()).collect(),
        })
    }

    /// The target of a copied partition.
    fn at_target(&self, source: &TopicPartition) -> TopicPartition {
        TopicPartition::new(self.topics[&source.topic].clone(), source.partition)
    }
}

/// Watches each route that keeps groups.
pub(crate) async fn run(context: Context, access: Arc<dyn ClusterAccess>) -> Option<End> {
    let keeps_groups = |state: &State| -> BTreeSet<Incarnation> {
        let routes = state.routes().iter().filter(|(_, route)| route.settings.groups.is_some());
        routes.map(|(name, route)| (name.clone(), route.incarnation)).collect()
    };
    each_route(&context, keeps_groups, |route| watch(context.clone(), access.clone(), route)).await
}

/// Watches one route until it keeps no groups.
async fn watch(context: Context, access: Arc<dyn ClusterAccess>, incarnation: Incarnation) -> Option<End> {
    let mut syncer: OffRuntime<Syncer> = OffRuntime::new(access.clone());
    loop {
        let view = View::of(&context.log.read(), &incarnation);
        let Some(view) = view else {
            context.groups.lock().remove(&incarnation.0);
            context.group_errors.clear(&incarnation.0);
            return None;
        };
        let (known, clusters, begun) = (syncer.take(), access.clone(), Instant::now());
        let result = call(&*access, move || {
            let known = known.filter(|known| known.is_for(&view));
            let mut syncer = known.map_or_else(|| Syncer::new(&*clusters, &view), Ok)?;
            let found = syncer.sync(&*clusters, &view);
            Ok((syncer, found))
        });
        let found = result.await.expect("a look does not panic").and_then(|(result, found)| {
            syncer.put_after(result, &found);
            found
        });
        let failure = match &found {
            Ok(result) => result.unlisted.as_ref().or_else(|| result.groups.iter().find_map(GroupStatus::failure)),
            Err(error) => Some(error),
        };
        match failure.cloned() {
            Some(error) => context.group_errors.note(&incarnation.0, "keeping consumer groups at the target", error),
            None => context.group_errors.clear(&incarnation.0),
        }
        context.groups.set(&incarnation.0, begun, found);
        sleep((begun.elapsed() * 2).clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}
