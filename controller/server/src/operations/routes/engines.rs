//! Chooses how a route copies records.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use common::by_side::BySide;
use common::command;
use common::config::{ClusterConfig, Engine, RouteSettings};
use common::ids::{RouteName, TopicName};
use common::protection::Protection;
use common::reason::Side;
use kafka_core::client::admin::{AuthorizedOperations, ClusterAdmin};
use kafka_core::engines::{EngineDecision, Wanted, check_records, choose, cluster_obstacle, needs_batches};
use kafka_core::error::{Error, ErrorKind};
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::probes::{BRIEFLY, TIMEOUT};
use model::name_matcher::NameMatcher;
use proto::v1;

use crate::base::{Server, parse};
use crate::status::delivery::needs_sequences;

/// What a request asks for.
pub fn wanted(engine: i32, delivery: i32) -> Result<Wanted, RequestError> {
    let engine = v1::Engine::try_from(engine)
        .map_err(|_| RequestError::Invalid("engine: must be auto, records or batches".into()))?;
    let is_exact = is_exact(delivery);
    Ok(match engine {
        v1::Engine::Records if is_exact => {
            let text = "--delivery exactly-once needs whole batches: leave out --engine records";
            return Err(RequestError::Invalid(text.into()));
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
pub struct TargetTopics {
    settings: RouteSettings,
    matcher: NameMatcher,
    known: BTreeSet<TopicName>,
}

impl TargetTopics {
    pub fn new(settings: &RouteSettings, known: BTreeSet<TopicName>) -> Result<Self, RequestError> {
        let matcher = parse::matcher(&settings.filter)?;
        Ok(Self { settings: settings.clone(), matcher, known })
    }

    fn has(&self, topic: &TopicName) -> bool {
        let source = if self.settings.rename.is_some() { self.settings.source_of(topic) } else { Some(topic.clone()) };
        self.known.contains(topic) || source.is_some_and(|source| self.matcher.matches(&source))
    }
}

/// What stands in the way of whole batches.
#[derive(Default)]
struct Obstacles {
    known: Vec<String>,
    /// The clusters that have not said whether they support them.
    unknown: Vec<String>,
}

/// The engine for a route between these clusters, and notes on it. Only a response of a cluster rules whole batches
/// out. `exact` contains the route's topics if exactly-once delivery was requested.
pub async fn find(
    server: &Server,
    wanted: Wanted,
    settings: &RouteSettings,
    BySide { source, target }: &BySide<ClusterConfig>,
    exact: Option<TargetTopics>,
) -> Result<(Engine, Vec<String>), RequestError> {
    if wanted == Wanted::Only(Engine::Records) {
        for cluster in [source, target] {
            check_records(cluster).map_err(|error| RequestError::Conflict(error.text))?;
        }
        return Ok((Engine::Records, Vec::new()));
    }
    let Obstacles { known, unknown } = support(server, source, target, TIMEOUT).await;
    let mut notes = Vec::new();
    if let Some(exact) = exact {
        if hides_sequences(server, target).await? {
            return Err(RequestError::Conflict(needs_sequences(target.name.as_str())));
        }
        match unreadable(server, target, exact).await {
            Ok(None) => {}
            Ok(Some(topic)) => return Err(RequestError::Conflict(needs_read(target, &topic))),
            Err(error) => notes.push(read_unknown(target, &error)),
        }
    }
    let batches_flag = settings.needs_batches().or_else(|| needs_batches([source, target]));
    let EngineDecision { engine, reason } =
        choose(wanted, batches_flag, &known).map_err(|conflict| RequestError::Conflict(conflict.to_string()))?;
    match engine {
        Engine::Records if !settings.declines(Protection::ExactlyOnce) => {
            return Err(RequestError::Conflict(format!(
                "records could arrive twice, because they must be copied one by one: {reason}; to accept that, add \
                 --delivery at-least-once"
            )));
        }
        Engine::Records => notes.push(format!("records are copied one by one, and can arrive twice: {reason}")),
        Engine::Batches => notes.extend(unknown.iter().map(|unknown| {
            format!("{unknown}; if it does not, the partitions wait until the route is updated with --engine records")
        })),
    }
    Ok((engine, notes))
}

/// Refuses new properties of a cluster that would stop those of its routes that are not among `in_batches`.
pub fn check_cluster(cluster: &ClusterConfig, routes: &[String], in_batches: &[String]) -> Result<(), RequestError> {
    let Some(route) = routes.iter().find(|route| !in_batches.contains(route)) else { return Ok(()) };
    check_records(cluster).map_err(|error| RequestError::Conflict(format!("{error} for route {route} first")))
}

/// Sets why a route has its engine, and the delivery that holds, by the current state of its clusters and of the fleet.
pub async fn explain(server: &Server, route: &mut v1::Route) -> Result<(), RequestError> {
    let name: RouteName = parse::name(&route.name)?;
    let (BySide { source, target }, written) = {
        let leading = server.leading().await?;
        let state = leading.handle.state();
        let settings = &lookup::route(&state, &name)?.settings;
        let written =
            TargetTopics::new(settings, state.topics_of(&name).map(|(_, topic)| topic.target.clone()).collect())?;
        (lookup::clusters(&state, settings)?, written)
    };
    if route.engine() != v1::Engine::Batches {
        let Obstacles { mut known, unknown } = support(server, &source, &target, BRIEFLY).await;
        known.extend(unknown);
        let again = command!("replisome route update {} --engine auto", name);
        route.engine_reason = if known.is_empty() {
            format!("it was chosen earlier; to choose again: {again}")
        } else {
            known.join("; ")
        };
        return Ok(());
    }
    let (Obstacles { known, unknown }, unreadable) =
        tokio::join!(support(server, &source, &target, TIMEOUT), unreadable(server, &target, written));
    let mut reasons = match (known.is_empty(), unknown.is_empty()) {
        (true, true) => vec!["both clusters support it".to_owned()],
        (true, false) => unknown,
        (false, _) => vec![format!("it was chosen earlier, but needs --engine records now: {}", known.join("; "))],
    };
    if route.delivery() == v1::Delivery::AtLeastOnce {
        reasons.push(needs_sequences(&route.target));
    }
    match unreadable {
        Ok(None) => {}
        Ok(Some(topic)) => {
            route.set_delivery(v1::Delivery::AtLeastOnce);
            reasons.push(needs_read(&target, &topic));
        }
        Err(error) => reasons.push(read_unknown(&target, &error)),
    }
    route.engine_reason = reasons.join("; ");
    Ok(())
}

/// Whether any route has found that out about this cluster.
async fn hides_sequences(server: &Server, cluster: &ClusterConfig) -> Result<bool, RequestError> {
    let leading = server.leading().await?;
    let state = leading.handle.state();
    let routes = leading.handle.routes_with_hidden_sequences(&state);
    Ok(routes.iter().filter_map(|name| state.routes().get(name)).any(|route| route.settings.target == cluster.name))
}

fn needs_read(target: &ClusterConfig, topic: &TopicName) -> String {
    format!(
        "exactly-once delivery needs the Read permission on topic {topic} of cluster {}: workers check there which records \
         have arrived",
        target.name
    )
}

fn read_unknown(target: &ClusterConfig, error: &Error) -> String {
    format!("it is not known whether cluster {} grants Read, which exactly-once delivery needs ({error})", target.name)
}

/// Checks whether both clusters have the requests for whole batches.
async fn support(server: &Server, source: &ClusterConfig, target: &ClusterConfig, timeout: Duration) -> Obstacles {
    let look = async |cluster: &ClusterConfig, side| {
        let check = move |admin: &dyn ClusterAdmin| admin.check_batches(side);
        server
            .probes
            .send_coalesced(cluster.clone(), side == Side::Source, timeout, check)
            .await
            .map(Arc::unwrap_or_clone)
    };
    let (of_source, of_target) = tokio::join!(look(source, Side::Source), look(target, Side::Target));
    let mut obstacles = Obstacles::default();
    for (ClusterConfig { name, .. }, check) in [(source, of_source), (target, of_target)] {
        match cluster_obstacle(&format!("cluster {name}"), check) {
            Ok(obstacle) => obstacles.known.extend(obstacle),
            Err(error) => {
                obstacles
                    .unknown
                    .push(format!("it is not known whether cluster {name} supports whole batches ({error})"));
            }
        }
    }
    obstacles
}

/// One of the existing topics that must not be read.
async fn unreadable(
    server: &Server,
    cluster: &ClusterConfig,
    written: TargetTopics,
) -> Result<Option<TopicName>, Error> {
    let request = move |admin: &dyn ClusterAdmin| {
        let topics: Vec<TopicName> = admin.topics()?.into_keys().filter(|topic| written.has(topic)).collect();
        for (topic, found) in topics.iter().zip(admin.describe_topics_with(&topics, AuthorizedOperations::Include)?) {
            match found {
                Ok(found) if !found.may_read => return Ok(Some(topic.clone())),
                Ok(found) if !found.reports_authorized_operations => {
                    return Err(Error::new(ErrorKind::Unsupported, "it does not name the permissions of a user"));
                }
                Err(error) if error.kind != ErrorKind::UnknownTopic => return Err(error),
                _ => {}
            }
        }
        Ok(None)
    };
    server.probes.send(cluster.clone(), TIMEOUT, request).await
}
