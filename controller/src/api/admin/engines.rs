//! Chooses how a route copies records.

use std::collections::BTreeSet;
use std::time::Duration;

use common::assignment::Abilities;
use common::config::{ClusterConfig, Engine, RouteSettings};
use common::ids::TopicName;
use common::reason::Side;
use kafka::admin::{ClusterAdmin, TopicDescription};
use kafka::engines::{Wanted, choose, obstacle};
use kafka::error::{Error, ErrorKind};
use proto::v1;

use super::super::errors::ApiError;
use super::super::probes::{BRIEFLY, PATIENCE};
use super::super::{Api, parse};
use super::{clusters, route_settings};
use crate::leader::topics::NameMatcher;
use crate::state::stored::MESSAGES;

/// What a request asks for.
pub fn wanted(engine: i32, delivery: i32) -> Result<Wanted, ApiError> {
    let engine = v1::Engine::try_from(engine)
        .map_err(|_| ApiError::Invalid("engine: must be auto, records or batches".into()))?;
    let is_exact = is_exact(delivery);
    Ok(match engine {
        v1::Engine::Records if is_exact => {
            let text = "--delivery exactly-once needs whole batches: leave out --engine records";
            return Err(ApiError::Invalid(text.into()));
        }
        v1::Engine::Unspecified if !is_exact => Wanted::Auto,
        v1::Engine::Records => Wanted::Only(Engine::Records),
        v1::Engine::Unspecified | v1::Engine::Batches => Wanted::Only(Engine::Batches),
    })
}

/// Whether a request asks for exactly-once delivery.
pub fn is_exact(delivery: i32) -> bool {
    delivery == i32::from(v1::Delivery::ExactlyOnce)
}

/// The target topics of a route.
pub struct Written {
    settings: RouteSettings,
    matcher: NameMatcher,
    known: BTreeSet<TopicName>,
}

impl Written {
    pub fn new(settings: &RouteSettings, known: BTreeSet<TopicName>) -> Result<Self, ApiError> {
        let matcher = route_settings::matcher(&settings.filter)?;
        Ok(Self { settings: settings.clone(), matcher, known })
    }

    fn has(&self, topic: &TopicName) -> bool {
        let source = if self.settings.rename.is_some() { self.settings.source_of(topic) } else { Some(topic.clone()) };
        self.known.contains(topic) || source.is_some_and(|source| self.matcher.matches(&source))
    }
}

/// The engine for a route between these clusters. A cluster that does not answer is expected to support everything. `exact`
/// contains the route's topics if exactly-once delivery was requested.
pub async fn find(
    api: &Api,
    wanted: Wanted,
    source: &ClusterConfig,
    target: &ClusterConfig,
    exact: Option<Written>,
) -> Result<Engine, ApiError> {
    if wanted == Wanted::Only(Engine::Records) {
        return Ok(Engine::Records);
    }
    let obstacles = obstacles(api, source, target, PATIENCE).await?;
    if let Some(exact) = exact
        && let Some(topic) = unreadable(api, target, exact).await
    {
        let text = format!(
            "exactly-once delivery needs the Read permission on topic {topic} of cluster {}: workers check there which \
             records have arrived",
            target.name
        );
        return Err(ApiError::Conflict(text));
    }
    let (engine, why) = choose(wanted, &obstacles).map_err(ApiError::Conflict)?;
    if engine == Engine::Records {
        tracing::info!(source = %source.name, target = %target.name, why, "records are copied one by one");
    }
    Ok(engine)
}

/// Why a route has its engine, by the current state of its clusters and of the fleet.
pub async fn reason(api: &Api, route: &v1::Route) -> Result<String, ApiError> {
    if route.engine() == v1::Engine::Batches {
        return Ok("both clusters support it".to_owned());
    }
    let leading = api.leading().await?;
    let cluster = |name: &str| clusters::find(&leading.handle.state(), &parse::name(name)?);
    let obstacles = obstacles(api, &cluster(&route.source)?, &cluster(&route.target)?, BRIEFLY).await?;
    Ok(match obstacles.is_empty() {
        true => format!("it was chosen earlier; to choose again: replisome route update {} --engine auto", route.name),
        false => obstacles.join("; "),
    })
}

/// Why whole batches cannot be copied between these clusters.
async fn obstacles(
    api: &Api,
    source: &ClusterConfig,
    target: &ClusterConfig,
    patience: Duration,
) -> Result<Vec<String>, ApiError> {
    let look = |cluster: &ClusterConfig, side| {
        api.probes.ask(cluster.clone(), patience, move |admin| admin.check_batches(side))
    };
    let (of_source, of_target) = tokio::join!(look(source, Side::Source), look(target, Side::Target));
    let mut obstacles: Vec<String> = obstacle(&target.properties).into_iter().collect();
    for (cluster, answer) in [(source, of_source), (target, of_target)] {
        if let Err(error) = answer
            && error.kind == ErrorKind::Unsupported
        {
            obstacles.push(format!("cluster {}: {error}", cluster.name));
        }
    }
    obstacles.extend(older_workers(api, |worker| worker.copies_batches).await?);
    let behind = api.controllers_before(MESSAGES).await;
    if !behind.is_empty() {
        obstacles.push(format!("these controllers have an older release, upgrade them first: {}", behind.join(", ")));
    }
    Ok(obstacles)
}

/// Names the workers that lack an ability, if there are any.
pub async fn older_workers(api: &Api, ability: fn(Abilities) -> bool) -> Result<Option<String>, ApiError> {
    let older = api.look(move |leading| leading.handle.workers_without(ability)).await?;
    let names: Vec<&str> = older.iter().map(|worker| worker.as_str()).collect();
    Ok((!names.is_empty())
        .then(|| format!("these workers have an older release, upgrade them first: {}", names.join(", "))))
}

/// One of the existing topics that must not be read.
async fn unreadable(api: &Api, cluster: &ClusterConfig, written: Written) -> Option<TopicName> {
    let question = move |admin: &dyn ClusterAdmin| {
        let topics: Vec<TopicName> = admin.topics()?.into_keys().filter(|topic| written.has(topic)).collect();
        let is_denied = |found: &Result<TopicDescription, Error>| found.as_ref().is_ok_and(|topic| !topic.may_read);
        let denied = admin.describe_topics(&topics)?.iter().position(is_denied);
        Ok(denied.map(|at| topics[at].clone()))
    };
    api.probes.ask(cluster.clone(), PATIENCE, question).await.ok()?
}
