//! What remains to do for the groups of a planned switch, once the reverse route has taken over.

use common::ids::{Partition, RouteName, TopicPartition};
use leader::routes::groups::homes::Homes;
use leader::routes::groups::{OffsetsByGroup, moves_in_other_routes};
use leader::{LeaderHandle, RequestContext};
use model::switch::Observation;
use model::table::{Command, SwitchPlan};

use crate::base::Server;

/// Returns a note if that has failed. The switch itself is done by then.
pub async fn finish(
    server: &Server,
    handle: &LeaderHandle,
    context: &RequestContext,
    (route, plan): (&RouteName, &SwitchPlan),
    observed: &Observation,
) -> Option<String> {
    if plan.now {
        return None;
    }
    let offsets = offsets_at_target(observed);
    let commands = commands(handle, route, plan, &offsets);
    handle.note_switched_groups(plan.back.clone(), offsets);
    let error = server.change_all(context, commands).await.err()?;
    Some(format!("groups may not have moved in the routes of earlier switches: {error}; see `replisome status`"))
}

fn commands(handle: &LeaderHandle, route: &RouteName, plan: &SwitchPlan, groups: &OffsetsByGroup) -> Vec<Command> {
    let syncs = handle.groups();
    let state = handle.state();
    Homes::of(&state, &syncs, route).map(|homes| moves_in_other_routes(&homes, plan, groups.keys())).unwrap_or_default()
}

fn offsets_at_target(observed: &Observation) -> OffsetsByGroup {
    let mut all = OffsetsByGroup::new();
    for (group, offsets) in observed.moving_groups() {
        let synced = offsets.iter().filter_map(|offset| {
            let partition = TopicPartition::new(offset.target_topic.parse().ok()?, Partition(offset.partition));
            Some((partition, offset.target_offset?))
        });
        all.entry(group.clone()).or_default().extend(synced);
    }
    all
}
