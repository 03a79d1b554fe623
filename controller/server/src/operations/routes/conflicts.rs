//! Refuses commands that would make a route conflict with another one: see `topology/conflicts.rs`. A topic that is
//! not known now is checked when an inspection finds it, and waits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::command;
use common::config::{ClusterConfig, HOW_TO_AGGREGATE, RouteSettings};
use common::ids::{RouteName, TopicId, TopicName};
use common::plural::counted;
use futures_util::future::join_all;
use kafka_core::client::admin::ClusterAdmin;
use leader::base::errors::RequestError;
use model::switch::reverse;
use model::table::{Phase, State};
use model::topology::{Flow, Topology};

use crate::base::Server;
use crate::base::parse::matcher;

/// How many sources of other routes one command lists. Each takes a thread.
const LISTINGS_MAX: usize = 8;
/// The command has waited for its own clusters before.
const LISTING_TIMEOUT: Duration = Duration::from_secs(2);

/// The topics of the source with their ids there and at the target, as far as they are known.
pub type Topics = BTreeMap<TopicName, (TopicId, TopicId)>;

#[derive(Default)]
pub struct Checked {
    pub notes: Vec<String>,
    /// The routes that bring other records into the same target topics.
    pub sharing: BTreeSet<RouteName>,
}

/// Checks the topics that a new or changed route would copy.
pub async fn check_route(
    server: &Server,
    route: &RouteName,
    settings: &RouteSettings,
    topics: Topics,
) -> Result<Checked, RequestError> {
    let route = route.clone();
    let wanted = settings.clone();
    let added =
        server.read_table(move |leading| added_flows(&leading.handle.state(), &route, &wanted, topics)).await??;
    check_writers(server, settings, added).await
}

/// Checks the topics of a route that gets `--offsets identical`, except those that it drops.
pub async fn check_identical(
    server: &Server,
    route: &RouteName,
    settings: &RouteSettings,
    dropped: BTreeSet<TopicName>,
) -> Result<(), RequestError> {
    let route = route.clone();
    let wanted = settings.clone();
    let flows = server.read_table(move |leading| {
        let state = leading.handle.state();
        let topology = Topology::of(&state);
        let known = state.topics_of(&route).filter_map(|(topic, _)| topology.flow(&route, topic));
        let staying = known.filter(|flow| flow.phase.is_active() && !dropped.contains(&flow.source.topic));
        let requested = |Flow { source, target, .. }| {
            Flow::requested(&route, &wanted, &source.topic, &target.topic).with_ids((source.id, target.id))
        };
        Vec::from_iter(staying.map(requested))
    });
    check_writers(server, settings, flows.await?).await.map(drop)
}

/// Checks a topic that is added by name. Returns notes.
pub async fn check_topic(
    server: &Server,
    route: &RouteName,
    topic: &TopicName,
    target: &TopicName,
) -> Result<Vec<String>, RequestError> {
    let settings = {
        let leading = server.leading().await?;
        let state = leading.handle.state();
        let is_known = Topology::of(&state).flow(route, topic).is_some_and(|flow| flow.target.topic == *target);
        if is_known { None } else { state.routes().get(route).map(|known| known.settings.clone()) }
    };
    let Some(settings) = settings else { return Ok(Vec::new()) };
    Ok(check_writers(server, &settings, vec![Flow::requested(route, &settings, topic, target)]).await?.notes)
}

/// Refuses to resume a switched route, or one with a topic that cannot be resumed.
pub fn check_resumed_route(state: &State, route: &RouteName) -> Result<(), RequestError> {
    let topology = Topology::of(state);
    if state.routes().get(route).is_some_and(|route| route.is_switched()) {
        return Err(RequestError::Conflict(format!(
            "route {route} was switched, and would copy the records of its target back to it; {}",
            how_to_return(&topology, route, None)
        )));
    }
    if state.routes().get(route).is_some_and(|route| route.lacks_switch()) {
        return Err(RequestError::Conflict(format!(
            "applications have moved to the target of route {route} in a switch that this fleet lacks, so it must copy \
             nothing there; {} has the remedy",
            command!("replisome status")
        )));
    }
    let mut resumed = state.topics_of(route).filter(|(_, topic)| topic.is_running());
    resumed.try_for_each(|(topic, _)| check_resumed(&topology, route, topic))
}

pub fn check_resumed_topic(state: &State, route: &RouteName, topic: &TopicName) -> Result<(), RequestError> {
    let topology = Topology::of(state);
    if let Some(row) = state.topics().get(&(route.clone(), topic.clone())).filter(|row| row.is_switched()) {
        return Err(RequestError::Conflict(format!(
            "topic {topic} was switched, and would get its own records back; {}",
            how_to_return(&topology, route, Some(&row.target))
        )));
    }
    check_resumed(&topology, route, topic)
}

/// Another route may copy the topic in the opposite direction by now.
fn check_resumed(topology: &Topology<'_>, route: &RouteName, topic: &TopicName) -> Result<(), RequestError> {
    match topology.conflict_of_resumed(route, topic) {
        Some(conflict) => Err(RequestError::Conflict(format!("{conflict}; pause or remove the topic there first"))),
        None => Ok(()),
    }
}

fn how_to_return(topology: &Topology<'_>, route: &RouteName, target_topic: Option<&TopicName>) -> String {
    let Some(reverse) = topology.reverse_route(route, target_topic) else {
        return "its reverse route was removed, so add a new route to copy in this direction again".to_owned();
    };
    let reverse_route = (reverse::default_name(reverse.as_str()) != route.as_str()).then_some(route);
    let switch =
        command!("replisome route switch {}", reverse).with("--topic", target_topic).with("--back", reverse_route);
    format!("to return, switch the route in the opposite direction: {switch}")
}

/// The flows that these settings add to the table. Refuses a route that would copy the copies of another one, the same
/// as another one, or two topics to one.
fn added_flows(
    state: &State,
    route: &RouteName,
    settings: &RouteSettings,
    mut topics: Topics,
) -> Result<Vec<Flow>, RequestError> {
    let matcher = matcher(&settings.filter)?;
    let topology = Topology::of(state);
    // What other routes bring to the source may not be there yet.
    for topic in topology.routes_into(&settings.source).flat_map(|(_, other)| other.sources.keys()) {
        topics.entry(topic.clone()).or_default();
    }
    let known = state.routes().get(route);
    // A switch has checks of its own, and other writers must not stop a failover.
    let is_switch = known.is_none() && settings.reverse_of.is_some();
    let mut sources = known.map(|known| known.sources.clone()).unwrap_or_default();
    let mut added = Vec::new();
    let mut conflicts = Vec::new();
    for (topic, ids) in &topics {
        let is_matched = matcher.matches(topic)
            && topology.one_way_writer(route, topic).is_none()
            && known.is_none_or(|known| !known.removed_topics.contains(topic));
        let row = state.topics().get(&(route.clone(), topic.clone()));
        let target = match row {
            Some(row) if row.by_name || is_matched => Some(row.target.clone()),
            _ if is_matched => matcher.renamed(settings.rename.as_deref(), topic),
            _ => None,
        };
        let Some(target) = target else { continue };
        let other = sources.entry(target.clone()).or_insert_with(|| topic.clone());
        let flow = Flow::requested(route, settings, topic, &target).with_ids(*ids);
        let exclude = || format!("leave such topics out, for example with --exclude {topic}");
        if other != topic && settings.rename.is_some() {
            let what = format!("topics {other} and {topic} would both be copied to topic {target}");
            conflicts.push(Conflict { what, remedy: format!("{}; {HOW_TO_AGGREGATE}", exclude()) });
        } else if known.is_some_and(|known| known.is_switched()) || row.is_some_and(|row| row.is_switched()) {
            // Only a switch back starts it, and that stops the opposite direction.
            continue;
        } else if let Some(what) = topology.conflict(&flow) {
            conflicts.push(Conflict { what, remedy: exclude() });
        } else if row.is_none() && !is_switch && !topology.excludes(settings, topic) {
            added.push(flow);
        }
    }
    refuse(&conflicts)?;
    Ok(added)
}

/// Compares requested flows with the other routes at their target topics.
async fn check_writers(server: &Server, settings: &RouteSettings, flows: Vec<Flow>) -> Result<Checked, RequestError> {
    if flows.is_empty() {
        return Ok(Checked::default());
    }
    let leading = server.leading().await?;
    let sources = uninspected_sources(&leading.handle.state(), settings);
    let mut requests = Vec::new();
    for (source, _) in &sources {
        requests.push(server.probes.send(source.clone(), LISTING_TIMEOUT, |admin: &dyn ClusterAdmin| admin.topics()));
    }
    let listings = join_all(requests).await;
    server.read_table(move |leading| {
        let state = leading.handle.state();
        let mut topology = Topology::of(&state);
        let mut notes = Vec::new();
        for ((_, routes), listing) in sources.iter().zip(listings) {
            let topics = listing.map(|topics| Vec::from_iter(topics.into_keys()));
            for other in routes {
                match &topics {
                    Ok(topics) => topology.add_source_topics(other, topics),
                    Err(error) => notes.push(format!(
                        "the topics of route {other} are not known yet ({error}); a topic that both routes write will wait"
                    )),
                }
            }
        }
        let remedy = "give each route its own target topic, or use --offsets translated on both";
        let conflicts = flows.iter().filter_map(|flow| topology.offsets_conflict(flow));
        refuse(&Vec::from_iter(conflicts.map(|what| Conflict { what, remedy: remedy.to_owned() })))?;
        let remedy = "choose another target topic, or end the rolling switch first";
        let conflicts = flows.iter().filter_map(|flow| topology.rolling_conflict(flow));
        refuse(&Vec::from_iter(conflicts.map(|what| Conflict { what, remedy: remedy.to_owned() })))?;
        notes.extend(flows.iter().find_map(|flow| note_on_switched_target(&topology, flow)));
        let mut sharing = BTreeSet::new();
        for flow in &flows {
            let others = topology.writers(&flow.target).into_iter().filter(|other| other.route != flow.route);
            sharing.extend(others.filter(|other| other.phase.is_active() && !other.is_parallel_to(flow) && !other.is_recovery).map(|other| other.route));
        }
        Ok(Checked { notes, sharing })
    })
    .await?
}

/// The routes that were added a moment ago, as by `apply`, and for which it matters whether they share a topic with this
/// one, by their sources.
fn uninspected_sources(state: &State, settings: &RouteSettings) -> Vec<(ClusterConfig, Vec<RouteName>)> {
    let topology = Topology::of(state);
    let others = topology.routes_into(&settings.target).filter(|(_, other)| {
        let is_exclusive = settings.options.exclusive_flag().or(other.settings.options.exclusive_flag()).is_some();
        let may_aggregate = other.settings.source != settings.source
            && settings.reverse_of.is_none()
            && settings.why_feed(true).is_some();
        (is_exclusive || may_aggregate)
            && !other.has_discovered_topics
            && !other.is_switched()
            && other.settings != *settings
    });
    let mut by_source = BTreeMap::<_, Vec<RouteName>>::new();
    for (name, other) in others {
        by_source.entry(&other.settings.source).or_default().push(name.clone());
    }
    let sources =
        by_source.into_iter().filter_map(|(name, routes)| Some((state.clusters().get(name)?.clone(), routes)));
    sources.take(LISTINGS_MAX).collect()
}

/// A switch checks only the routes that exist at that time.
fn note_on_switched_target(topology: &Topology<'_>, flow: &Flow) -> Option<String> {
    let switched = topology
        .writers(&flow.target)
        .into_iter()
        .find(|other| other.phase == Phase::Switched && !topology.leads_back(other))?;
    let mut readers = topology.readers(&flow.target).into_iter();
    let reverse = readers.find(|reader| reader.phase.is_active() && reader.is_opposite_of(&switched))?;
    Some(format!(
        "route {} was switched, so route {} will also copy the records of this route from topic {} to cluster {}",
        switched.route, reverse.route, flow.target.topic, reverse.target.cluster
    ))
}

struct Conflict {
    what: String,
    remedy: String,
}

/// Fails with the first conflict, and the number of the others.
fn refuse(conflicts: &[Conflict]) -> Result<(), RequestError> {
    let Some((Conflict { what, remedy }, others)) = conflicts.split_first() else { return Ok(()) };
    let others = match others.len() {
        0 => String::new(),
        count => format!(" (the same applies to {})", counted(count, "more topic")),
    };
    Err(RequestError::Conflict(format!("{what}{others}; {remedy}")))
}
