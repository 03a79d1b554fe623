//! Lists the consumer groups whose offsets routes keep at their targets.

use std::collections::BTreeSet;

use common::ids::{RouteName, TopicName};
use common::plural::{counted_with, listed};
use common::states;
use kafka::error::{Error, ErrorKind};
use proto::v1;
use tokio::time::Instant;

use crate::api::base::errors::ApiError;
use crate::api::base::page::Page;
use crate::api::base::{Api, lookup, parse};
use crate::leader::groups::{GroupState, GroupStatus, Position, RereadReason, SyncResult, other_copies};
use crate::state::State;

pub async fn list(api: &Api, asked: v1::ListGroupsRequest) -> Result<v1::ListGroupsReply, ApiError> {
    let wanted: Option<RouteName> = parse::filter(&asked.route)?;
    let leading = api.confirmed().await?;
    let keeping: Vec<RouteName> = {
        let state = leading.handle.state();
        if let Some(route) = &wanted {
            lookup::route(&state, route)?;
        }
        keepers(&state).filter(|name| wanted.as_ref().is_none_or(|wanted| wanted == *name)).cloned().collect()
    };
    let (mut all, mut reply) = (leading.handle.groups(), v1::ListGroupsReply::default());
    let mut page = Page::new(asked.skip, asked.limit);
    let now = Instant::now();
    for route in keeping {
        let sync = all.remove(&route).unwrap_or_default();
        let groups = sync.groups.iter().filter(|group| asked.group.is_empty() || group.name == asked.group);
        let groups = groups.filter(|_| page.takes_next());
        reply.groups.extend(groups.map(|group| row(&route, group, &sync, now, asked.without_offsets)));
        let SyncResult { started_at, list_error, failure, .. } = sync;
        reply.age_ms =
            started_at.filter(|_| wanted.is_some()).map(|started_at| started_at.elapsed().as_millis() as u64);
        reply.is_starting |= started_at.is_none() && failure.is_none();
        let not_yet = || started_at.is_none().then(|| "the leader has not read them yet".to_owned());
        reply.unread.extend(
            failure.or(list_error).map(|error| error.to_string()).or_else(not_yet).map(|why| (route.to_string(), why)),
        );
    }
    Ok(v1::ListGroupsReply { total: page.total, ..reply })
}

/// Names the groups that other routes will move past unread copies of a route, once it or this topic of it is removed.
pub async fn note_on_removal(
    api: &Api,
    route: RouteName,
    topic: Option<TopicName>,
) -> Result<Option<String>, ApiError> {
    api.look(move |leading| {
        let mut links = other_copies(&leading.handle.state(), &route);
        links.retain(|link| topic.as_ref().is_none_or(|topic| *topic == link.own.source.topic));
        let shared: BTreeSet<_> = links.iter().map(|link| (&link.other.route, &link.other.source.topic)).collect();
        let held = Some(RereadReason::HeldBy(route.clone()));
        let mut offsets = BTreeSet::new();
        for (other, result) in &leading.handle.groups() {
            for group in result.groups.iter() {
                for position in &group.positions {
                    if (position.reread_reason == held || position.waits_for.as_ref() == Some(&route))
                        && shared.contains(&(other, &position.source.topic))
                    {
                        let offset = position.committed_at_target.unwrap_or(position.target_start);
                        offsets.insert(format!("{} at offset {offset} of {}", group.name, position.target));
                    }
                }
            }
        }
        (!offsets.is_empty()).then(|| {
            format!(
                "other routes will move these groups past unread records of route {route}: {}; to read those, leave \
                 the groups out with --exclude-groups, and reset them to these offsets",
                listed(&offsets)
            )
        })
    })
    .await
}

/// The routes that keep groups at their targets.
pub fn keepers(state: &State) -> impl Iterator<Item = &RouteName> {
    let routes = state.routes().iter();
    routes
        .filter(|(_, route)| route.settings.groups.is_some() && !route.switched && !route.leaving)
        .map(|(name, _)| name)
}

/// The state of a group. `failure` tells why it could not be read again.
pub fn state(group: &GroupStatus, failure: Option<&Error>) -> &'static str {
    let state = match group.state {
        _ if failure.is_some() => states::GroupState::Failing,
        GroupState::Failing(_) => states::GroupState::Failing,
        GroupState::Synced => states::GroupState::Synced,
        GroupState::Incomplete => states::GroupState::Incomplete,
        GroupState::Copying => states::GroupState::Copying,
        GroupState::InUse => states::GroupState::InUse,
        GroupState::Ahead => states::GroupState::Ahead,
    };
    state.name()
}

fn row(route: &RouteName, group: &GroupStatus, sync: &SyncResult, now: Instant, without_offsets: bool) -> v1::Group {
    let failure = sync.failure.as_ref();
    let left_out: Vec<String> = group.uncopied_topics.iter().map(ToString::to_string).collect();
    let trouble = match (failure, &group.state) {
        (Some(error), _) | (None, GroupState::Failing(error)) => error.to_string(),
        (None, GroupState::Incomplete) => lacking(group.missing(), &left_out),
        (None, GroupState::Copying) => waiting(group),
        (None, GroupState::Synced) => {
            let repeats = group.positions.iter().find_map(|position| position.reread_reason.as_ref());
            repeats.map(|why| format!("can read records again: {why}")).unwrap_or_default()
        }
        (None, GroupState::InUse | GroupState::Ahead) => {
            let mut reasons = group.positions.iter().filter_map(|position| position.reread_reason.as_ref());
            reasons.find(|why| **why == RereadReason::Purged).map(ToString::to_string).unwrap_or_default()
        }
    };
    let offset = |position: &Position| v1::GroupOffset {
        topic: position.source.topic.to_string(),
        partition: position.source.partition.0,
        target_topic: position.target.topic.to_string(),
        source_offset: position.next_at_source,
        target_offset: position.next_at_target,
        stored_offset: position.committed_at_target,
        missing_records: position.missing,
        repeats: position.reread_reason.as_ref().map(ToString::to_string).unwrap_or_default(),
    };
    v1::Group {
        route: route.to_string(),
        name: group.name.clone(),
        state: state(group, failure).to_owned(),
        trouble,
        offsets: if without_offsets { Vec::new() } else { group.positions.iter().map(offset).collect() },
        partitions: group.positions.len() as u32,
        left_out,
        group_type: group.group_type.name().to_owned(),
        age_seconds: sync.age(group, now).map(|age| age.as_secs_f64()),
        is_unsupported: failure.is_none()
            && matches!(&group.state, GroupState::Failing(error) if error.kind == ErrorKind::Unsupported),
    }
}

fn waiting(group: &GroupStatus) -> String {
    let routes: BTreeSet<_> = group.positions.iter().filter_map(|position| position.waits_for.as_ref()).collect();
    if routes.is_empty() {
        return String::new();
    }
    format!(
        "waits for its offsets at the sources of other routes into the same topic: {}; if such a source is lost, switch \
         its route with --now",
        listed(routes)
    )
}

fn lacking(missing: u64, left_out: &[String]) -> String {
    let records =
        (missing > 0).then(|| format!("{} not at the target", counted_with(missing, "unread record", ["is", "are"])));
    let offsets = (!left_out.is_empty()).then(|| {
        format!(
            "its offsets in these topics are not kept, because the route does not copy them: {}",
            left_out.join(", ")
        )
    });
    Vec::from_iter(records.into_iter().chain(offsets)).join("; ")
}
