//! Shows what is left to move from the source of a route. Only the clients of groups are requested from a cluster; the
//! leader knows the rest.

mod exact_move;
mod groups;
mod topics;

use std::collections::{BTreeMap, BTreeSet};

use common::config::ClusterConfig;
use common::ids::{ClusterName, Revision, RouteName};
use common::states::MigrationStage;
use leader::LeaderHandle;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::groups::homes::Syncs;
use model::switch::next_step::{RouteFacts, next_step};
use model::switch::rolling;
use model::table::{HomeCause, Phase, Route, State};
use model::topology::{Relation, Topology};
use proto::v1;

use crate::base::{Server, parse};
use crate::views::groups::keepers;
use crate::views::partitions::Observed;
use exact_move::Writers;

pub async fn get(server: &Server, request: v1::GetMigrationRequest) -> Result<v1::GetMigrationReply, RequestError> {
    let name: RouteName = parse::name(&request.route)?;
    let Some(mut view) = server.read_table(move |leading| View::of(&leading.handle, &name)).await?? else {
        return Ok(v1::GetMigrationReply::default());
    };
    groups::add(server, &mut view).await?;
    let next_step = next_step(&view.migration, &view.facts);
    Ok(v1::GetMigrationReply { migration: Some(v1::Migration { next_step, ..view.migration }) })
}

struct View {
    migration: v1::Migration,
    facts: RouteFacts,
    stage: MigrationStage,
    source: ClusterConfig,
    /// Those of the route and of its reverse routes that sync groups.
    group_routes: Vec<RouteName>,
    /// The groups that a switch of the reverse route has left at the target. Some may be deleted by now.
    stayed_groups: BTreeSet<String>,
    /// Of all routes between the two clusters, because a group moves as a whole.
    syncs: Syncs,
    writers: BTreeMap<String, Writers>,
}

impl View {
    fn of(handle: &LeaderHandle, requested: &RouteName) -> Result<Option<Self>, RequestError> {
        let errors = handle.topic_errors();
        let observed = Observed::of(handle);
        let syncs = handle.groups();
        let state = handle.state();
        let name = state.rolling_of(requested).map_or(requested, |(forward, _)| forward);
        let route = lookup::route(&state, name)?;
        let has_begun = route.rolling.is_some() || route.last_switch != Revision(0) || route.is_switched();
        if route.is_leaving()
            || route.is_recovery()
            || route.settings.has_provenance()
            || state.is_feed(name) && !has_begun
        {
            return Ok(None);
        }
        let reverses = reverse_routes(&state, name, route);
        let all = [name].into_iter().chain(reverses.iter().copied()).map(|name| (name, &state.routes()[name]));
        let active = Vec::from_iter(all.filter(|(_, route)| !route.is_switched()));
        let syncing = active.iter().filter(|(_, route)| route.settings.groups.is_some());
        let group_routes = Vec::from_iter(syncing.map(|&(name, _)| name.clone()));
        let facts = RouteFacts {
            is_switching: active.iter().any(|(_, route)| !route.switches.is_empty()),
            is_failing: active.iter().any(|&(name, _)| errors.contains_key(name)),
            paused_route: active
                .iter()
                .find(|(_, route)| route.phase() == Phase::Paused)
                .map(|(name, _)| name.to_string()),
            refuses_rolling: rolling::unsupported(&route.settings).is_some()
                || has_other_writers(&state, name, &reverses),
            selects_groups: !group_routes.is_empty(),
            stayed_group: None,
        };
        let stage = stage(&state, name, route);
        let topics = topics::Topics { handle, observed: &observed, state: &state };
        let migration = v1::Migration {
            route: name.to_string(),
            source: route.settings.source.to_string(),
            target: route.settings.target.to_string(),
            stage: stage.to_string(),
            topics: topics.rows(name, &reverses),
            ..Default::default()
        };
        let stayed = route.groups_at_target.iter().filter(|(_, cause)| **cause == HomeCause::Stayed);
        let stayed_groups = stayed.map(|(group, _)| group.clone()).collect();
        let source = lookup::cluster(&state, &route.settings.source)?;
        let target = &route.settings.target;
        let between = keepers(&state).filter(|name| connects(&state.routes()[*name], &source.name, target));
        let syncs = between.map(|name| (name.clone(), syncs.get(name).cloned().unwrap_or_default())).collect();
        let writers = topics.writers(&source.name, target);
        Ok(Some(Self { migration, facts, stage, source, group_routes, stayed_groups, syncs, writers }))
    }
}

/// In either direction.
fn connects(route: &Route, one: &ClusterName, other: &ClusterName) -> bool {
    let ends = [&route.settings.source, &route.settings.target];
    ends == [one, other] || ends == [other, one]
}

/// The routes that copy topics of this one back. Switches of single topics can have named different ones.
fn reverse_routes<'a>(state: &'a State, name: &RouteName, route: &Route) -> Vec<&'a RouteName> {
    let is_reverse = |(other_name, other): &(&RouteName, &Route)| {
        let has_taken_over = route.handovers.iter().any(|handover| handover.reverse == **other_name);
        (has_taken_over || other.settings.reverse_of.as_ref() == Some(name)) && other.is_active()
    };
    state.routes().iter().filter(is_reverse).map(|(name, _)| name).collect()
}

fn has_other_writers(state: &State, name: &RouteName, reverses: &[&RouteName]) -> bool {
    let topology = Topology::of(state);
    let mut links = [Relation::WritesSource, Relation::WritesTarget]
        .into_iter()
        .flat_map(|relation| topology.links(name, relation));
    links.any(|link| {
        link.own.phase.is_active() && link.other.phase.is_active() && !reverses.contains(&&link.other.route)
    })
}

fn stage(state: &State, name: &RouteName, route: &Route) -> MigrationStage {
    let has_moved_groups = route.groups_at_target.values().any(|cause| *cause == HomeCause::Moved);
    if route.is_switched() {
        MigrationStage::Switched
    } else if route.rolling.is_some() {
        MigrationStage::Rolling
    } else if has_moved_groups || state.topics_of(name).any(|(_, topic)| topic.is_switched()) {
        MigrationStage::Moving
    } else {
        MigrationStage::Standby
    }
}
