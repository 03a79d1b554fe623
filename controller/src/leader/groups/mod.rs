//! Keeps the offsets of consumer groups at the target, so that their applications can continue there.
//!
//! ```text
//!  source: offsets of the groups ────────────┐
//!  source: offsets of the route ──> places ──┴─> offsets at the target ──> target: offsets of the groups
//! ```
//!
//! - The next record that a group reads at the target is the next one that it would read at the source.
//! - A group that has members at the target is left alone, and offsets there go back only on request.
//! - Nothing is stored in the table: a new leader finds out everything again.

mod places;
mod scan;
mod sync;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use common::blocking::call;
use common::config::{ClusterConfig, NameFilter};
use common::ids::{RouteName, TopicName, TopicPartition};
use kafka::error::Error;
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::each_route::{Incarnation, each_route};
use super::off_runtime::OffRuntime;
use super::tasks::End;
use super::topics::ClusterAccess;
use crate::state::State;
use sync::Syncer;

/// The pause between two looks.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The rest after a look, as a multiple of its time.
const LOOK_REST: u32 = 2;

/// The results, by route.
#[derive(Debug, Default)]
pub(crate) struct Groups(Mutex<BTreeMap<RouteName, Looked>>);

/// The groups of a route.
#[derive(Clone, Debug, Default)]
pub struct Looked {
    pub groups: Vec<GroupStatus>,
    /// When the last successful look began.
    pub begun: Option<Instant>,
}

/// A consumer group of the source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupStatus {
    pub name: String,
    pub state: GroupState,
    pub positions: Vec<Position>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupState {
    /// Its offsets are at the target.
    Synced,
    /// Some records before its offsets are not at the target yet.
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
    /// The same record at the target, if it is known.
    pub next_at_target: Option<i64>,
}

impl GroupStatus {
    fn failure(&self) -> Option<&Error> {
        if let GroupState::Failing(error) = &self.state { Some(error) } else { None }
    }
}

impl Groups {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<RouteName, Looked>> {
        self.0.lock().expect("nothing panics while it is locked")
    }

    /// The groups of each route.
    pub fn all(&self) -> BTreeMap<RouteName, Looked> {
        self.lock().clone()
    }

    fn set(&self, route: &RouteName, begun: Instant, found: Result<Vec<GroupStatus>, Error>) {
        let mut all = self.lock();
        let known = all.entry(route.clone()).or_default();
        match found {
            Ok(groups) => *known = Looked { groups, begun: Some(begun) },
            Err(error) => known.groups.iter_mut().for_each(|group| group.state = GroupState::Failing(error.clone())),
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
    pub writes_checkpoints: bool,
    /// The copied topics, and their names at the target.
    pub topics: BTreeMap<TopicName, TopicName>,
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
        Some(Self {
            source: cluster(&route.settings.source)?,
            target: cluster(&route.settings.target)?,
            own_group: route.settings.group.clone(),
            filter: route.settings.groups.clone()?,
            rewinds: route.settings.rewinds_groups && !route.paused,
            writes_checkpoints: route.settings.writes_checkpoints,
            topics: copied.map(|(name, topic)| (name.clone(), topic.target.clone())).collect(),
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
            context.group_troubles.clear(&incarnation.0);
            return None;
        };
        let (known, clusters, begun) = (syncer.take(), access.clone(), Instant::now());
        let looked = call(&*access, move || {
            let known = known.filter(|known| known.is_for(&view));
            let mut syncer = known.map_or_else(|| Syncer::new(&*clusters, &view), Ok)?;
            let found = syncer.look(&*clusters, &view);
            Ok((syncer, found))
        });
        let found = looked.await.expect("a look does not panic").and_then(|(looked, found)| {
            syncer.put_after(looked, &found);
            found
        });
        let failure = match &found {
            Ok(groups) => groups.iter().find_map(GroupStatus::failure),
            Err(error) => Some(error),
        };
        match failure.cloned() {
            Some(error) => context.group_troubles.note(&incarnation.0, "keeping consumer groups at the target", error),
            None => context.group_troubles.clear(&incarnation.0),
        }
        context.groups.set(&incarnation.0, begun, found);
        sleep(LOOK_EVERY.max(begun.elapsed() * LOOK_REST)).await;
    }
}
