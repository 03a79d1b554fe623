//! Adds, removes, pauses and lists topics.

use common::ids::{Partition, RouteName, TopicName};
use common::plural::and_more;
use common::reason::Reason;
use common::states;
use kafka_core::client::admin::{AuthorizedOperations, ClusterAdmin};
use kafka_core::error::ErrorKind;
use proto::v1;

use super::pauses::Pauses;
use super::{groups, rolling_limits, route_conflicts, route_settings};
use crate::api::base::errors::ApiError;
use crate::api::base::page::Page;
use crate::api::base::probes::BRIEFLY;
use crate::api::base::view::{Observed, Sum};
use crate::api::base::{Api, Leadership, lookup, parse};
use crate::leader::observed::incidents::Kind;
use crate::leader::topics::notes;
use crate::state::{Command, State, Topic, TopicState};

/// Adds a topic by name. One that the source does not have yet is awaited.
pub async fn add(api: &Api, request: v1::AddTopicRequest) -> Result<v1::ChangeReply, ApiError> {
    let context = parse::context(request.context)?;
    let route: RouteName = parse::name(&request.route)?;
    super::route_recover::check_not_recovery(&api.leading().await?.handle.state(), &route)?;
    let topic = copyable(&request.topic)?;
    rolling_limits::check_added_topic(&api.leading().await?.handle.state(), &route, &topic)?;
    let target = match request.target.as_str() {
        "" => default_target(api, &route, &topic).await?,
        target => copyable(target)?,
    };
    let start = route_settings::start(request.start)?;
    let notes = route_conflicts::check_topic(api, &route, &topic, &target).await?;
    let command = Command::AddTopic { route: route.clone(), topic: topic.clone(), target, start };
    let (reply, note) = tokio::join!(api.change(context, command, notes), look_for(api, route, topic));
    let mut reply = reply?;
    reply.notes.extend(note);
    Ok(reply)
}

/// The name that a topic has at the target, or gets by the route's settings.
async fn default_target(api: &Api, route: &RouteName, topic: &TopicName) -> Result<TopicName, ApiError> {
    let leading = api.leading().await?;
    let state = leading.handle.state();
    if let Some(known) = state.topics().get(&(route.clone(), topic.clone())) {
        return Ok(known.target.clone());
    }
    let Some(route) = state.routes().get(route) else { return Ok(topic.clone()) };
    let invalid =
        || ApiError::Invalid(format!("topic {topic}: --rename gives it no valid name at the target: add --target"));
    parse::matcher(&route.settings.filter)?.renamed(route.settings.rename.as_deref(), topic).ok_or_else(invalid)
}

/// Parses a topic name, and rejects Kafka's internal topics.
fn copyable(name: &str) -> Result<TopicName, ApiError> {
    let topic: TopicName = parse::name(name)?;
    if topic.is_internal() {
        return Err(ApiError::Invalid(format!("Kafka keeps its own state in topic {topic}, which is never copied")));
    }
    Ok(topic)
}

/// What the source says of a topic, where that is worth a note. A source that does not respond at once says nothing:
/// whether it responds is another question.
async fn look_for(api: &Api, route: RouteName, topic: TopicName) -> Option<String> {
    let source = {
        let leading = api.current_leader.leading()?;
        let state = leading.handle.state();
        let settings = &state.routes().get(&route)?.settings;
        lookup::cluster(&state, &settings.source).ok()?
    };
    let source_topic = topic.clone();
    let request = move |admin: &dyn ClusterAdmin| match admin
        .describe_topics_with(std::slice::from_ref(&source_topic), AuthorizedOperations::Include)?
        .pop()
    {
        Some(Err(error)) if error.kind == ErrorKind::UnknownTopic => {
            let similar = admin.topics().map(|topics| notes::similar(&source_topic, topics.keys())).unwrap_or_default();
            Ok((Some(Err(error)), similar))
        }
        found => Ok((found, Vec::new())),
    };
    let (found, similar) = api.probes.send(source, BRIEFLY, request).await.ok()?;
    match found? {
        Ok(found) if !found.may_read => {
            Some(format!("the source denies reading topic {topic}: it is not copied before Read is granted"))
        }
        Err(error) if error.kind == ErrorKind::UnknownTopic => {
            let similar: Vec<&str> = similar.iter().map(TopicName::as_str).collect();
            let meant =
                if similar.is_empty() { String::new() } else { format!("; did you mean {}?", similar.join(" or ")) };
            Some(format!("the source has no topic {topic} yet: it is copied once it is there{meant}"))
        }
        _ => None,
    }
}

/// Removes a topic.
pub async fn remove(api: &Api, request: v1::RemoveTopicRequest) -> Result<v1::ChangeReply, ApiError> {
    let route: RouteName = parse::name(&request.route)?;
    let topic: TopicName = parse::name(&request.topic)?;
    let note = groups::note_on_removal(api, route.clone(), Some(topic.clone())).await?;
    api.change(parse::context(request.context)?, Command::RemoveTopic { route, topic }, Vec::from_iter(note)).await
}

/// Stops a topic or one partition of it until it is resumed.
pub async fn pause(api: &Api, request: v1::PauseTopicRequest) -> Result<v1::ChangeReply, ApiError> {
    let command = Command::PauseTopic {
        route: parse::name(&request.route)?,
        topic: parse::name(&request.topic)?,
        partition: request.partition.map(Partition),
        reason: parse::text("reason", request.reason)?,
    };
    api.change(parse::context(request.context)?, command, Vec::new()).await
}

/// Lists topics.
pub async fn list(api: &Api, request: v1::ListTopicsRequest) -> Result<v1::ListTopicsReply, ApiError> {
    let route: Option<RouteName> = parse::filter(&request.route)?;
    let topic: Option<TopicName> = parse::filter(&request.topic)?;
    api.look(move |leading| found(leading, route.as_ref(), topic.as_ref(), Page::new(request.skip, request.limit)))
        .await?
}

fn found(
    leading: &Leadership,
    route: Option<&RouteName>,
    topic: Option<&TopicName>,
    mut page: Page,
) -> Result<v1::ListTopicsReply, ApiError> {
    let observed = Observed::of(&leading.handle);
    let state = leading.handle.state();
    if let Some(route) = route {
        lookup::route(&state, route)?;
    }
    let is_wanted = |(its_route, its_name): &(RouteName, TopicName)| {
        route.is_none_or(|route| route == its_route) && topic.is_none_or(|topic| topic == its_name)
    };
    let mut topics = Vec::new();
    let pauses = Pauses::of(&state);
    let incidents = leading.handle.incidents(&state);
    for ((its_route, name), row) in state.topics().iter().filter(|(key, _)| is_wanted(key) && page.takes_next()) {
        let mut standing = Vec::new();
        let sum = observed.sum_of(&state, (its_route, name), row, |row| {
            standing.extend(row.standstill().map(|reason| (row.id.partition, reason.clone())));
        });
        let pause_reason = pauses.reason(its_route, Some(name), None);
        let [foreign_records, lost_records] = [Kind::Foreign, Kind::Lost]
            .map(|kind| incidents.get(&(kind, its_route.clone(), name.clone())).copied().unwrap_or(0));
        topics.push(v1::Topic {
            pause_reason,
            foreign_records,
            lost_records,
            ..describe(&state, its_route, name, row, sum, &standing)
        });
    }
    match topic {
        Some(topic) if page.total == 0 => {
            let place = route.map_or_else(|| "any route".to_owned(), |route| format!("route {route}"));
            Err(ApiError::NotFound(format!("there is no topic {topic} on {place}")))
        }
        _ => Ok(v1::ListTopicsReply { topics, total: page.total }),
    }
}

/// `standing` are the partitions that their workers do not copy, with the reasons.
fn describe(
    state: &State,
    route: &RouteName,
    name: &TopicName,
    topic: &Topic,
    sum: Sum,
    standing: &[(Partition, Reason)],
) -> v1::Topic {
    let (word, reason) = match state.topic_state(route, name) {
        Some(TopicState::Waiting(reason)) => (states::TopicState::Waiting, Some(reason.into())),
        Some(TopicState::Paused) => (states::TopicState::Paused, None),
        Some(TopicState::Leaving) => (states::TopicState::Leaving, None),
        Some(TopicState::Active) | None => (
            states::TopicState::Replicating,
            of_partitions(standing).or_else(|| topic.beyond.clone().map(v1::Reason::from)),
        ),
    };
    v1::Topic {
        route: route.to_string(),
        topic: name.to_string(),
        target_topic: topic.target.to_string(),
        partitions: sum.partitions,
        state: word.to_string(),
        lag: sum.lag.certain(),
        lag_records: sum.lag.records(),
        lag_state: sum.lag.state().to_owned(),
        reason,
        by_name: topic.by_name,
        switched: topic.switched,
        rolling: state.rolling_role(route, name).is_some(),
        source_recreated: topic.follows_deleted_topic || topic.is_source_recreated(),
        route_switched: state.routes().get(route).is_some_and(|route| route.switched),
        start: topic.start.map(Into::into),
        ..v1::Topic::default()
    }
}

/// The reason of the first partition that is not copied; one that needs a decision comes before those that resume by themselves.
fn of_partitions(standing: &[(Partition, Reason)]) -> Option<v1::Reason> {
    let (partition, reason) = standing.iter().min_by_key(|(_, reason)| reason.heals())?;
    let others = and_more(standing.len() - 1).map(|more| format!(" ({more})")).unwrap_or_default();
    Some(v1::Reason { text: format!("partition {partition}{others}: {reason}"), ..reason.clone().into() })
}
