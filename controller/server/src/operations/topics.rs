//! Adds, removes and pauses topics.

use common::ids::{Partition, RouteName, TopicName, drill_in};
use kafka_core::client::admin::{AuthorizedOperations, ClusterAdmin};
use kafka_core::error::ErrorKind;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::probes::BRIEFLY;
use leader::routes::topics::notes;
use model::table::Command;
use proto::v1;

use super::routes::{conflicts, rolling_limits, settings};
use crate::base::{Server, parse};
use crate::operations::fence;
use crate::views::groups;

/// Adds a topic by name. One that the source does not have yet is awaited.
pub async fn add(server: &Server, request: v1::AddTopicRequest) -> Result<v1::ChangeReply, RequestError> {
    let context = parse::context(request.context.clone())?;
    let route: RouteName = parse::name(&request.route)?;
    super::routes::recover::check_not_recovery(&server.leading().await?.handle.state(), &route)?;
    let topic = copyable(&route, &request.topic)?;
    if let Some(command) = super::switch::join::command(server, &route, &topic, &request).await? {
        return server.change(context, command, Vec::new()).await;
    }
    rolling_limits::check_added_topic(&server.leading().await?.handle.state(), &route, &topic)?;
    let target = match request.target.as_str() {
        "" => default_target(server, &route, &topic).await?,
        target => copyable(&route, target)?,
    };
    let start = settings::start(request.start)?;
    let notes = conflicts::check_topic(server, &route, &topic, &target).await?;
    let command = Command::AddTopic { route: route.clone(), topic: topic.clone(), target, start };
    let (reply, note) = tokio::join!(server.change(context, command, notes), look_for(server, route, topic));
    let mut reply = reply?;
    reply.notes.extend(note);
    Ok(reply)
}

/// The name that a topic has at the target, or gets by the route's settings.
async fn default_target(server: &Server, route: &RouteName, topic: &TopicName) -> Result<TopicName, RequestError> {
    let leading = server.leading().await?;
    let state = leading.handle.state();
    if let Some(known) = state.topics().get(&(route.clone(), topic.clone())) {
        return Ok(known.target.clone());
    }
    let Some(route) = state.routes().get(route) else { return Ok(topic.clone()) };
    let invalid =
        || RequestError::Invalid(format!("topic {topic}: --rename gives it no valid name at the target: add --target"));
    parse::matcher(&route.settings.filter)?.renamed(route.settings.rename.as_deref(), topic).ok_or_else(invalid)
}

/// Parses a topic name, and rejects Kafka's internal topics and those of other drills.
fn copyable(route: &RouteName, name: &str) -> Result<TopicName, RequestError> {
    let topic: TopicName = parse::name(name)?;
    if let Some(drill) = drill_in(name) {
        if drill_in(route.as_str()) != Some(drill) {
            return Err(RequestError::Invalid(format!(
                "topic {topic} belongs to a drill, and no other route copies it"
            )));
        }
    } else if topic.is_internal() {
        return Err(RequestError::Invalid(format!(
            "Kafka keeps its own state in topic {topic}, which is never copied"
        )));
    }
    Ok(topic)
}

/// What the source says of a topic, where that is worth a note. A source that does not respond at once says nothing:
/// whether it responds is another question.
async fn look_for(server: &Server, route: RouteName, topic: TopicName) -> Option<String> {
    let source = {
        let leading = server.current_leader.leading()?;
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
    let (found, similar) = server.probes.send(source, BRIEFLY, request).await.ok()?;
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
pub async fn remove(server: &Server, request: v1::RemoveTopicRequest) -> Result<v1::ChangeReply, RequestError> {
    let route: RouteName = parse::name(&request.route)?;
    let topic: TopicName = parse::name(&request.topic)?;
    let note = groups::note_on_removal(server, route.clone(), Some(topic.clone())).await?;
    let handle = server.leading().await?.handle;
    fence::check_removal(&handle.state(), &route, Some(&topic))?;
    let fenced = fence::clusters_of(&handle.state(), &route);
    let command = Command::RemoveTopic { route, topic };
    let mut reply = server.change(parse::context(request.context)?, command, Vec::from_iter(note)).await?;
    fence::settle(&handle, &fenced, &mut reply).await;
    Ok(reply)
}

/// Stops a topic or one partition of it until it is resumed.
pub async fn pause(server: &Server, request: v1::PauseTopicRequest) -> Result<v1::ChangeReply, RequestError> {
    let command = Command::PauseTopic {
        route: parse::name(&request.route)?,
        topic: parse::name(&request.topic)?,
        partition: request.partition.map(Partition),
        reason: parse::text("reason", request.reason)?,
    };
    server.change(parse::context(request.context)?, command, Vec::new()).await
}
