//! Adds, updates, removes, pauses and resumes routes.

mod admission;
pub(crate) mod conflicts;
pub(crate) mod deprecated;
pub(crate) mod engines;
mod group;
mod path_change;
pub(crate) mod plan;
pub(crate) mod positions;
pub(crate) mod record_options;
pub(crate) mod recover;
pub(crate) mod rolling_limits;
pub(crate) mod settings;
pub(crate) mod start;

use std::collections::BTreeSet;

use common::assignment::Abilities;
use common::config::{ClusterConfig, Engine, RouteSettings};
use common::ids::{PoolName, RouteName, TopicName};
use common::plural::counted_with;
use common::route_options::{Schemas, WidenTopics};
use leader::Checker;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::topics::{existing_copies, markers};
use leader::routes::{coverage, filters, schemas, stranded};
use model::switch::reverse;
use model::table::{Command, Feature, State, Topic};
use proto::v1;
use tokio::time::Instant;

use super::same_cluster::{self, Comparison};
use crate::base::{Server, parse};
use crate::views::groups;
use conflicts::Topics;
use engines::TargetTopics;

/// Adds a route. Clusters that do not respond are accepted. Two names of one cluster are refused, because the route
/// would copy its own copies.
pub async fn add(server: &Server, request: v1::AddRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let server = &server.with_shared_admins();
    let received_at = Instant::now();
    let context = parse::context(request.context.clone())?;
    // A repeated request could select another engine, so it gets the first response.
    if let Some(reply) = server.repeated(&context).await? {
        return Ok(reply);
    }
    let route: RouteName = parse::name(&request.name)?;
    let group = request.take_over_group.clone();
    let known = server
        .leading()
        .await?
        .handle
        .state()
        .routes()
        .get(&route)
        .filter(|known| !known.leaving)
        .map(|known| known.settings.clone());
    if let Some(settings) = known {
        settings::check_repeated(&route, &settings, request)?;
        let note = format!("the route exists and keeps its own offsets, not those of group {group}");
        let notes = if group.is_empty() { Vec::new() } else { vec![note] };
        return server.change(context, Command::AddRoute { route, settings }, notes).await;
    }
    start::wait_for_removal(server, &route).await?;
    let NewRoute { settings, mut notes, has_responses } = check_new(server, &route, request).await?;
    let command = Command::AddRoute { route: route.clone(), settings: settings.clone() };
    let checker = server.checker().await?;
    let reads_clusters = has_responses && settings.way_back_of.is_none();
    let (admitted, (coverage, findings)) = tokio::try_join!(
        admit(&checker, &route, &command, reads_clusters, received_at),
        covered(&checker, &route, reads_clusters.then_some(&settings))
    )?;
    notes.extend([findings, admitted].concat());
    let (source, exists) = {
        let leading = server.leading().await?;
        let state = leading.handle.state();
        (lookup::cluster(&state, &settings.source)?, state.routes().contains_key(&route))
    };
    group::check_at_source(server, &settings, group.clone(), source.clone()).await?;
    if !exists && !group.is_empty() {
        start::wait_for_deletion(server, &route).await?;
        notes.push(start::take_over(server, group, settings.group.clone(), source).await?);
    } else if !exists && let Some(paused) = &settings.way_back_of {
        start::wait_for_deletion(server, &route).await?;
        start::after_copies(server, paused, &settings, source).await?;
    }
    // An older CLI adds the reverse route during a failover, which must not wait for the lost cluster.
    let may_get_markers = settings.options.keeps_offsets() && settings.way_back_of.is_none();
    let mut reply = path_change::propose(server, context.clone(), command, notes).await?;
    if let Some(switched) = &settings.way_back_of {
        deprecated::record_warning(server, context, "way_back_of in AddRoute", switched).await;
    }
    if has_responses && settings.way_back_of.is_none() {
        reply.notes.extend(existing_copies::notes(&checker, &route, received_at).await);
    }
    if may_get_markers {
        reply.notes.extend(markers::notes(&checker, &route, received_at).await);
    }
    Ok(v1::ChangeReply { coverage, ..reply })
}

/// What the route would cover with new patterns, and notes on them. Nothing without `settings`.
async fn covered(
    checker: &Checker,
    route: &RouteName,
    settings: Option<&RouteSettings>,
) -> Result<(String, Vec<String>), RequestError> {
    let Some(settings) = settings else { return Ok(Default::default()) };
    let checked = coverage::of_change(checker, route, settings).await?;
    Ok((checked.coverage.summary(), checked.notes()))
}

/// Refuses a change that the registries do not allow. Returns notes on them, on the filter, and on request on the
/// target topics.
async fn admit(
    checker: &Checker,
    route: &RouteName,
    command: &Command,
    with_topics: bool,
    received_at: Instant,
) -> Result<Vec<String>, RequestError> {
    let of_topics =
        async { if with_topics { admission::notes(checker, route, command.clone()).await } else { Vec::new() } };
    let (of_schemas, (of_topics, of_filter)) =
        tokio::try_join!(schemas::admit(checker, command, received_at), async {
            Ok(tokio::join!(of_topics, filters::admission::notes(checker, route, command)))
        })?;
    Ok([of_schemas, of_topics, of_filter].concat())
}

pub struct NewRoute {
    pub settings: RouteSettings,
    pub notes: Vec<String>,
    /// Whether both clusters have responded.
    has_responses: bool,
}

pub async fn check_new(
    server: &Server,
    route: &RouteName,
    mut request: v1::AddRouteRequest,
) -> Result<NewRoute, RequestError> {
    let wanted = engines::wanted(request.engine, request.delivery)?;
    let is_exact = engines::is_exact(request.delivery);
    let can_hold_ids = schemas::can_hold_ambiguous_ids(&server.leading().await?.handle);
    let leading = server.leading().await?;
    let (mut settings, source, target, is_served) = {
        let state = leading.handle.state();
        // Storing it would prevent a downgrade to an earlier release, which is the operator's decision.
        let mut has_target_defaults = state.supports(Feature::TargetDefaults);
        let switched = settings::switched_route(&request)?.and_then(|name| state.routes().get(&name));
        if let Some(switched) = switched {
            reverse::inherit_schemas(&mut request, &switched.settings.options);
            has_target_defaults = switched.settings.has_target_defaults;
        }
        let mut settings = settings::added(route, state.fleet(), request)?;
        settings.has_target_defaults = has_target_defaults || settings.options.widen_topics == WidenTopics::On;
        settings.recompresses = state.supports(Feature::Recompression);
        if switched.is_some_and(|switched| switched.settings.assumes_schemas()) {
            settings.holds_ambiguous_ids = false;
        } else if settings.assumes_schemas() {
            settings.holds_ambiguous_ids = can_hold_ids;
        }
        record_options::check_paths(&state, route, &settings)?;
        let clusters = (lookup::cluster(&state, &settings.source)?, lookup::cluster(&state, &settings.target)?);
        // No note for the default pool: its workers often start after the first route is added.
        let is_served = settings.pool == PoolName::default() || state.served_pools().contains(&settings.pool);
        (settings, clusters.0, clusters.1, is_served)
    };
    group::check_in_fleet(server, &settings).await?;
    let exact = is_exact.then(|| TargetTopics::new(&settings, BTreeSet::new())).transpose()?;
    // At the same time, because each waits for a cluster that does not respond.
    let (compared, engine) = tokio::join!(
        compare(server, route, &settings, source.clone(), target.clone()),
        engines::find(server, wanted, &settings, (&source, &target), exact)
    );
    let (mut notes, topics) = compared?;
    let has_responses = notes.is_empty();
    let (engine, more) = engine?;
    settings.engine = engine;
    notes.extend(more);
    check_workers(server, route, &settings).await?;
    notes.extend(conflicts::check_route(server, route, &settings, topics).await?);
    notes.extend(record_options::filter_notes(&settings.options));
    if !is_served {
        notes.push(unserved(&settings.pool));
    }
    Ok(NewRoute { settings, notes, has_responses })
}

/// Refuses settings that the route's engine or a worker does not support.
async fn check_workers(server: &Server, route: &RouteName, settings: &RouteSettings) -> Result<(), RequestError> {
    settings::check_engine(route, settings)?;
    let settings = settings.clone();
    if let Some(flag) = Abilities::default().unsupported_flag(&settings)
        && let Some(older) =
            engines::older_workers(server, move |worker| worker.unsupported_flag(&settings).is_none()).await?
    {
        return Err(RequestError::Conflict(format!("{flag}: {older}")));
    }
    Ok(())
}

/// Changes settings of a route.
pub async fn update(server: &Server, request: v1::UpdateRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let server = &server.with_shared_admins();
    let received_at = Instant::now();
    let context = parse::context(request.context.clone())?;
    if let Some(reply) = server.repeated(&context).await? {
        return Ok(reply);
    }
    let (command, mut notes) = check_update(server, request).await?;
    let checker = server.checker().await?;
    let mut coverage = String::new();
    if let Command::UpdateRoute { route, from, to, .. } = &command {
        let has_new_patterns = from.filter != to.filter || from.groups != to.groups;
        let (admitted, (summary, findings)) = tokio::try_join!(
            admit(&checker, route, &command, from.filter != to.filter, received_at),
            covered(&checker, route, has_new_patterns.then_some(to))
        )?;
        notes.extend([findings, admitted].concat());
        coverage = summary;
    }
    let mut reply = path_change::propose(server, context, command.clone(), notes).await?;
    if let Command::UpdateRoute { route, from, to, .. } = command
        && to.options.keeps_offsets()
        && (!from.options.keeps_offsets() || from.filter != to.filter)
    {
        reply.notes.extend(markers::notes(&checker, &route, received_at).await);
    }
    Ok(v1::ChangeReply { coverage, ..reply })
}

/// The command for an update, and notes on it.
pub async fn check_update(
    server: &Server,
    request: v1::UpdateRouteRequest,
) -> Result<(Command, Vec<String>), RequestError> {
    let route: RouteName = parse::name(&request.name)?;
    let has_start = request.start.is_some();
    // Both engines deliver at least once, so that alone changes no engine.
    let is_exact = request.delivery.is_some_and(engines::is_exact);
    let wanted = (request.engine.is_some() || is_exact)
        .then(|| engines::wanted(request.engine.unwrap_or_default(), request.delivery.unwrap_or_default()))
        .transpose()?;
    let (from, mut to, unmatched, unseen, targets, clusters, mut notes) = {
        let leading = server.leading().await?;
        let state = leading.handle.state();
        let known = lookup::route(&state, &route)?;
        recover::check_not_recovery(&state, &route)?;
        let from = known.settings.clone();
        let to = settings::updated(&route, &from, request)?;
        rolling_limits::check_update(&state, &route, &from, &to)?;
        record_options::check_paths(&state, &route, &to)?;
        let clusters = (lookup::cluster(&state, &from.source)?, lookup::cluster(&state, &from.target)?);
        let mut notes = settings::dropped_pattern_notes(&from, &to);
        notes.extend(record_options::update_notes(&from.options, &to.options));
        if has_start && known.surveyed {
            notes.push(
                "--start has no effect now: it applies to partitions that existed when the route was added".into(),
            );
        }
        if from.pool != to.pool && !state.served_pools().contains(&to.pool) {
            notes.push(unserved(&to.pool));
        }
        let unmatched = unmatched(&state, &route, &from, &to)?;
        let targets = state.topics_of(&route).map(|(_, topic)| topic.target.clone()).collect();
        let is_unseen = |topic: &Topic| topic.facts.is_none() && !topic.by_name && !topic.leaving;
        let unseen = state.topics_of(&route).filter(|(_, topic)| is_unseen(topic));
        let unseen: BTreeSet<TopicName> = unseen.map(|(name, _)| name.clone()).collect();
        (from, to, unmatched, unseen, targets, clusters, notes)
    };
    if let Some(wanted) = wanted {
        let exact = is_exact.then(|| TargetTopics::new(&to, targets)).transpose()?;
        let (engine, more) = engines::find(server, wanted, &to, (&clusters.0, &clusters.1), exact).await?;
        to.engine = engine;
        to.recompresses |= engine == Engine::Batches && kafka_core::properties::codec(&clusters.1.properties).is_some();
        notes.extend(more);
    }
    if to.assumes_schemas() && from.options.schemas != Schemas::Translate {
        to.holds_ambiguous_ids = schemas::can_hold_ambiguous_ids(&server.leading().await?.handle);
    }
    check_workers(server, &route, &to).await?;
    if (&from.filter, &from.rename, from.has_provenance()) != (&to.filter, &to.rename, to.has_provenance()) {
        let (more, mut topics) = compare(server, &route, &to, clusters.0, clusters.1).await?;
        notes.extend(more);
        // Topics that are copied already were checked when they were added.
        let known = parse::matcher(&from.filter)?;
        topics.retain(|topic, _| !known.matches(topic) || from.has_provenance() != to.has_provenance());
        notes.extend(conflicts::check_route(server, &route, &to, topics).await?);
    }
    if to.has_provenance() && !from.has_provenance() {
        notes.push(
            "earlier copies have no provenance header: add a route in the opposite direction with --start latest"
                .into(),
        );
    }
    // Topics that are not copied yet are found again, under their new names.
    let is_named_alike = from.rename == to.rename && (to.rename.is_none() || from.filter == to.filter);
    let renamed = if is_named_alike { BTreeSet::new() } else { unseen };
    if let Some(example) = unmatched.first() {
        let count = unmatched.len();
        notes.push(format!(
            "{} no longer copied, because no pattern matches, for example {example}",
            counted_with(count, "topic", ["is", "are"])
        ));
    }
    if to.options.keeps_offsets() && !from.options.keeps_offsets() {
        conflicts::check_identical(server, &route, &to, &unmatched | &renamed).await?;
        notes.push(format!(
            "earlier copies keep their offsets, and partitions wait while their targets catch up; to see how long: {}",
            common::command!("replisome route plan {}", route)
        ));
    }
    if from.restarts_for(&to) {
        notes.push("its partitions restart at their committed offsets".to_owned());
    }
    let unmatched = unmatched.into_iter().chain(renamed).collect();
    Ok((Command::UpdateRoute { route, from, to, unmatched }, notes))
}

fn unserved(pool: &PoolName) -> String {
    format!("no worker of pool {pool} takes work yet: nothing is copied until one does")
}

/// The topics that a route copies because of its previous patterns, and that no new pattern matches.
fn unmatched(
    state: &State,
    route: &RouteName,
    from: &RouteSettings,
    to: &RouteSettings,
) -> Result<BTreeSet<TopicName>, RequestError> {
    if from.filter == to.filter {
        return Ok(BTreeSet::new());
    }
    let matcher = parse::matcher(&to.filter)?;
    let topics =
        state.topics_of(route).filter(|(name, topic)| !topic.by_name && !topic.leaving && !matcher.matches(name));
    Ok(topics.map(|(name, _)| name.clone()).collect())
}

/// Whether the two clusters are really two, as far as they respond, and which topics they have. Each note names a
/// cluster that has not responded.
async fn compare(
    server: &Server,
    route: &RouteName,
    settings: &RouteSettings,
    source: ClusterConfig,
    target: ClusterConfig,
) -> Result<(Vec<String>, Topics), RequestError> {
    let names = (source.name.clone(), target.name.clone());
    match same_cluster::compare(&server.probes, source, target).await {
        Comparison::Two(source, target) => {
            let matcher = parse::matcher(&settings.filter)?;
            let at_target = |topic: &TopicName| {
                let id = matcher
                    .renamed(settings.rename.as_deref(), topic)
                    .and_then(|renamed| target.topics.get(&renamed).copied());
                id.unwrap_or_default()
            };
            let topics = source.topics.iter().map(|(topic, id)| (topic.clone(), (*id, at_target(topic))));
            Ok((Vec::new(), topics.collect()))
        }
        Comparison::One => Err(RequestError::Conflict(format!(
            "route {route}: clusters {} and {} are one Kafka cluster under two names; a route between them would copy \
             its own copies",
            names.0, names.1
        ))),
        Comparison::NoResponse(failures) => {
            let note = |(cluster, error)| {
                format!("cluster {cluster} can't be reached from this controller yet, so it was not checked: {error}")
            };
            Ok((failures.into_iter().map(note).collect(), Topics::new()))
        }
    }
}

/// Removes a route.
pub async fn remove(server: &Server, request: v1::RemoveRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let route: RouteName = parse::name(&request.name)?;
    conflicts::check_removed_route(&server.leading().await?.handle.state(), &route)?;
    let mut notes = stranded::check_removal(&server.leading().await?.handle, &route)?;
    notes.extend(groups::note_on_removal(server, route.clone(), None).await?);
    notes.extend(schemas::note_on_removal(&server.leading().await?.handle.state(), &route));
    let command = Command::RemoveRoute { route, keep_offsets: request.keep_offsets };
    path_change::propose(server, parse::context(request.context)?, command, notes).await
}

/// Stops a route until it is resumed.
pub async fn pause(server: &Server, request: v1::PauseRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let command =
        Command::PauseRoute { route: parse::name(&request.name)?, reason: parse::text("reason", request.reason)? };
    server.change(parse::context(request.context)?, command, Vec::new()).await
}

/// Ends a pause.
pub async fn resume(server: &Server, request: v1::ResumeRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let route: RouteName = parse::name(&request.name)?;
    let resumed = route.clone();
    server.look(move |leading| conflicts::check_resumed_route(&leading.handle.state(), &resumed)).await??;
    server.change(parse::context(request.context)?, Command::ResumeRoute { route }, Vec::new()).await
}
