//! Consumer groups whose offsets routes keep at their targets: listed.

use common::ids::RouteName;
use proto::v1;

use super::super::errors::ApiError;
use super::super::{Api, parse};
use super::routes;
use crate::leader::groups::{GroupState, GroupStatus, Position};

pub async fn list(api: &Api, asked: v1::ListGroupsRequest) -> Result<v1::ListGroupsReply, ApiError> {
    let route: Option<RouteName> = parse::filter(&asked.route)?;
    let leading = api.confirmed().await?;
    if let Some(route) = &route {
        routes::find(&leading.handle.state(), route)?;
    }
    let wanted = |group: &GroupStatus| asked.group.is_empty() || group.name == asked.group;
    let all = leading.handle.groups();
    let age_ms = route.as_ref().and_then(|route| all.get(route)?.begun).map(|begun| begun.elapsed().as_millis() as u64);
    let all = all.into_iter().filter(|(name, _)| route.as_ref().is_none_or(|route| route == name));
    let groups = all.flat_map(|(route, looked)| {
        looked.groups.into_iter().filter(wanted).map(move |group| row(&route, group)).collect::<Vec<_>>()
    });
    Ok(v1::ListGroupsReply { groups: groups.collect(), age_ms, ..Default::default() })
}

fn row(route: &RouteName, group: GroupStatus) -> v1::Group {
    let (state, trouble) = match group.state {
        GroupState::Synced => ("synced", String::new()),
        GroupState::Copying => ("copying", String::new()),
        GroupState::InUse => ("in-use", String::new()),
        GroupState::Ahead => ("ahead", String::new()),
        GroupState::Failing(error) => ("failing", error.to_string()),
    };
    let offset = |Position { source, target, next_at_source, next_at_target }: Position| v1::GroupOffset {
        topic: source.topic.to_string(),
        partition: source.partition.0,
        target_topic: target.topic.to_string(),
        source_offset: next_at_source,
        target_offset: next_at_target,
        ..Default::default()
    };
    v1::Group {
        route: route.to_string(),
        name: group.name,
        state: state.to_owned(),
        trouble,
        offsets: group.positions.into_iter().map(offset).collect(),
        ..Default::default()
    }
}
