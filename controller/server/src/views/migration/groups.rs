//! The groups that still use the source, with their clients.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::by_side::BySide;
use common::states::MigrationStage;
use common::streams;
use kafka_core::client::admin::GroupMember;
use leader::base::errors::RequestError;
use leader::clusters::probes::BRIEFLY;
use leader::routes::groups::homes::Homes;
use model::table::{Rejection, State};
use proto::v1;

use super::{View, exact_move};
use crate::base::{Server, parse};
use crate::views::groups;

/// Together, they keep a response at a few megabytes.
const DESCRIBED_GROUPS_MAX: usize = 1_000;
const CLIENTS_PER_GROUP_MAX: usize = 100;

/// A new client needs about 20 round trips with TLS and SASL.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn add(server: &Server, view: &mut View) -> Result<(), RequestError> {
    let migration = &mut view.migration;
    if view.group_routes.is_empty() {
        migration.groups_unknown = "no running route selects them with --groups".to_owned();
    }
    let mut all = BTreeSet::new();
    let mut remaining = BTreeMap::new();
    for route in &view.group_routes {
        let request = v1::ListGroupsRequest { route: route.to_string(), without_offsets: true, ..Default::default() };
        let listing = groups::list(server, request).await?;
        if let Some(why) = listing.unread.into_values().next() {
            migration.groups_unknown = why;
        }
        let is_forward = route.as_str() == migration.route;
        for group in listing.groups {
            let is_running = if is_forward { group.has_members_at_source } else { group.has_members_at_target };
            let v1::Group { name, home, move_refusal, .. } = group;
            if view.stage == MigrationStage::Standby && view.stayed_groups.contains(&name) && move_refusal.is_empty() {
                view.facts.stayed_group.get_or_insert_with(|| name.clone());
            }
            all.insert(name.clone());
            if is_running || home == migration.source {
                let row =
                    v1::RemainingGroup { name: name.clone(), home, move_refusal, is_running, ..Default::default() };
                remaining.entry(name).or_insert(row);
            }
        }
    }
    migration.moved_groups = (all.len() - remaining.len()) as u32;
    migration.groups = remaining.into_values().collect();
    migration.groups.sort_by_key(|group| !group.is_running);
    for topic in &mut migration.topics {
        topic.streams_group = streams::owner(&topic.topic, |id| all.contains(id)).unwrap_or_default().to_owned();
    }
    let leading = server.confirmed().await?;
    predict_moves(&leading.handle.state(), view)?;
    view.migration.clients_unknown = add_clients(server, view).await.err().unwrap_or_default();
    Ok(())
}

fn predict_moves(state: &State, view: &mut View) -> Result<(), RequestError> {
    let are_read = view.syncs.values().all(|sync| sync.is_complete() && sync.failure.is_none());
    if !are_read {
        view.syncs.clear();
    }
    let route = parse::name(&view.migration.route)?;
    let homes = Homes::of(state, &view.syncs, &route).ok_or(Rejection::UnknownRoute(route))?;
    for group in &mut view.migration.groups {
        let whole = homes.whole(&group.name);
        let clusters = BySide::from_fn(|side| homes.cluster(side));
        exact_move::predict(group, &whole, clusters, &view.writers, &homes.unread_topics(&whole, clusters.source));
    }
    Ok(())
}

/// The error tells why some clients are missing.
async fn add_clients(server: &Server, view: &mut View) -> Result<(), String> {
    let running = view.migration.groups.iter().filter(|group| group.is_running).count();
    if running == 0 {
        return Ok(());
    }
    if view.facts.is_failing && !view.migration.groups_unknown.is_empty() {
        return Err("they are not requested while a cluster of the route fails".to_owned());
    }
    let described = &mut view.migration.groups[..running.min(DESCRIBED_GROUPS_MAX)];
    let names = Vec::from_iter(described.iter().map(|group| group.name.clone()));
    let timeout = if view.stage == MigrationStage::Standby { BRIEFLY } else { DESCRIBE_TIMEOUT };
    let response = server.probes.send(view.source.clone(), timeout, move |admin| admin.members_of_groups(&names)).await;
    let results = response.map_err(|error| format!("cluster {}: {error}", view.source.name))?;
    let mut outcome = Ok(());
    if running > DESCRIBED_GROUPS_MAX {
        outcome = Err(format!("only the first {DESCRIBED_GROUPS_MAX} groups are described"));
    }
    for (group, result) in described.iter_mut().zip(results) {
        match result {
            Ok(members) => set_clients(group, &members),
            Err(error) => outcome = Err(error.to_string()),
        }
    }
    outcome
}

fn set_clients(group: &mut v1::RemainingGroup, members: &[GroupMember]) {
    // Brokers print a host as Java does: `/10.0.0.1`.
    let distinct =
        BTreeSet::from_iter(members.iter().map(|member| (&member.client_id, member.host.trim_start_matches('/'))));
    group.more_clients = distinct.len().saturating_sub(CLIENTS_PER_GROUP_MAX) as u32;
    let listed = distinct.into_iter().take(CLIENTS_PER_GROUP_MAX);
    group.clients = listed.map(|(id, host)| v1::GroupClient { client_id: id.clone(), host: host.to_owned() }).collect();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_distinct_and_bounded() {
        let member = |number: usize| GroupMember {
            member_id: number.to_string(),
            instance_id: None,
            client_id: format!("app-{}", number / 2),
            host: "/10.0.0.1".to_owned(),
        };
        let mut group = v1::RemainingGroup::default();
        set_clients(&mut group, &Vec::from_iter((0..2 * CLIENTS_PER_GROUP_MAX + 6).map(member)));
        assert_eq!((group.clients.len(), group.more_clients), (CLIENTS_PER_GROUP_MAX, 3));
        assert_eq!(group.clients[0], v1::GroupClient { client_id: "app-0".into(), host: "10.0.0.1".into() });
    }
}
