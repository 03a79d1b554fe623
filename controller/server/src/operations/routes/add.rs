//! Checks and adds a route.

use std::collections::BTreeSet;

use common::config::RouteSettings;
use common::ids::{PoolName, RouteName};
use common::protection::{Protection, Protections};
use common::route_options::{Purpose, RouteOptions};
use kafka_core::engines::Wanted;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::topics::markers;
use leader::routes::topics::preview::first_copies;
use model::condition::Note;
use model::table::Command;
use proto::v1;
use tokio::time::Instant;

use super::checks::{admit, compare, covered, unserved};
use super::conflicts::Checked;
use super::engines::{self, TargetTopics};
use super::{conflicts, defaults, group, path_change, purpose, record_options, settings, start};
use crate::base::{Server, parse};
use crate::operations::fence;

/// Adds a route. Clusters that do not respond are accepted. Two names of one cluster are refused, because the route
/// would copy its own copies.
pub async fn add(server: &Server, request: v1::AddRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let received_at = Instant::now();
    let context = parse::context(request.context.clone())?;
    // As an ordinary route, it would copy the copies of the paused route back.
    if !request.refused_switch.is_empty() {
        return Err(RequestError::Invalid(
            "way_back_of: AddRoute cannot switch a route; call StartSwitch and AdvanceSwitch".to_owned(),
        ));
    }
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
        .filter(|known| !known.is_leaving())
        .map(|known| known.settings.clone());
    if let Some(settings) = known {
        let purpose = server.leading().await?.handle.state().purpose(&route);
        let options = RouteOptions { purpose, ..settings.options.clone() };
        settings::check_repeated(&route, &RouteSettings { options, ..settings.clone() }, request)?;
        let note = format!("the route exists and keeps its own offsets, not those of group {group}");
        let notes = if group.is_empty() { Vec::new() } else { vec![note] };
        return server.change(context, Command::AddRoute { route, settings }, notes).await;
    }
    start::wait_for_removal(server, &route).await?;
    let NewRoute { settings, mut notes, choices, has_responses, shared_standbys } =
        check_new(server, &route, request).await?;
    let command = Command::AddRoute { route: route.clone(), settings: settings.clone() };
    let checker = server.checker().await?;
    let (admitted, (coverage, findings)) = tokio::try_join!(
        admit(&checker, &route, &command, has_responses, received_at),
        covered(&checker, &route, has_responses.then_some(&settings))
    )?;
    let mut found = [findings, admitted].concat();
    let (source, exists) = {
        let leading = server.leading().await?;
        let state = leading.handle.state();
        (lookup::cluster(&state, &settings.source)?, state.routes().contains_key(&route))
    };
    group::check_at_source(server, &settings, group.clone(), source.clone()).await?;
    if has_responses {
        found.extend(group::denial(server, &settings, source.clone()).await.as_ref().map(Note::from));
    }
    if !exists && !group.is_empty() {
        start::wait_for_deletion(server, &route).await?;
        notes.push(start::take_over(server, group, settings.group.clone(), source).await?);
    }
    let mut reply = path_change::propose(server, context, command, notes).await?;
    if has_responses {
        found.extend(first_copies::notes(&checker, &route, received_at).await);
    }
    if settings.options.keeps_offsets() {
        found.extend(markers::notes(&checker, &route, received_at).await);
    }
    for note in found {
        note.add_to(&mut reply);
    }
    fence::settle_route(&checker.handle, &route, &mut reply).await;
    Ok(v1::ChangeReply { coverage, choices, shared_standbys, ..reply })
}

pub struct NewRoute {
    pub settings: RouteSettings,
    pub notes: Vec<String>,
    pub choices: Vec<String>,
    /// Whether both clusters have responded.
    has_responses: bool,
    /// See `purpose::standbys_without_names`.
    shared_standbys: Vec<String>,
}

/// For a route that an operator wants to add.
pub async fn check_new(
    server: &Server,
    route: &RouteName,
    request: v1::AddRouteRequest,
) -> Result<NewRoute, RequestError> {
    let wanted = engines::wanted(request.engine, request.delivery)?;
    let is_exact = engines::is_exact(request.delivery);
    let settings = settings::added(route, server.leading().await?.handle.state().fleet(), request)?;
    check(server, route, settings, wanted, is_exact, Protection::ALL.iter().copied().collect()).await
}

/// For the route that a switch adds. It has the engine and the choices of the switched route. Its topics wait if they
/// cannot be copied exactly once, because that must not stop a failover.
pub async fn check_reverse(
    server: &Server,
    route: &RouteName,
    settings: RouteSettings,
) -> Result<NewRoute, RequestError> {
    let wanted = Wanted::Only(settings.engine);
    check(server, route, settings, wanted, false, Protections::new()).await
}

/// Asks both clusters, and decides the engine and those options that are still `open`.
async fn check(
    server: &Server,
    route: &RouteName,
    mut settings: RouteSettings,
    wanted: Wanted,
    is_exact: bool,
    open: Protections,
) -> Result<NewRoute, RequestError> {
    let leading = server.leading().await?;
    let (clusters, is_served) = {
        let state = leading.handle.state();
        record_options::check_paths(&state, route, &settings)?;
        let clusters = lookup::clusters(&state, &settings)?;
        // No note for the default pool: its workers often start after the first route is added.
        let is_served = settings.pool == PoolName::default() || state.served_pools().contains(&settings.pool);
        (clusters, is_served)
    };
    group::check_in_fleet(server, &settings).await?;
    let exact = is_exact.then(|| TargetTopics::new(&settings, BTreeSet::new())).transpose()?;
    // At the same time, because each waits for a cluster that does not respond.
    let (compared, engine) = tokio::join!(
        compare(server, route, &settings, clusters.clone()),
        engines::find(server, wanted, &settings, &clusters, exact)
    );
    let (mut notes, topics) = compared?;
    let has_responses = notes.is_empty();
    let (engine, more) = engine?;
    settings.engine = engine;
    notes.extend(more);
    let Checked { notes: of_conflicts, sharing } = conflicts::check_route(server, route, &settings, topics).await?;
    let is_given = settings.options.purpose != Purpose::Auto;
    let mut choices = Vec::from_iter(purpose::choose(&mut settings, !sharing.is_empty()));
    choices.extend(defaults::choose(&mut settings, &open, &clusters));
    let settings = settings::checked(settings.marked())?;
    settings::check_engine(route, &settings)?;
    let settings = purpose::storable(&leading.handle.state(), settings, is_given, |_| !sharing.is_empty())?;
    let shared_standbys = purpose::standbys_without_names(&leading.handle.state(), &sharing);
    notes.extend(of_conflicts);
    notes.extend(record_options::filter_notes(&settings.options));
    if !is_served {
        notes.push(unserved(&settings.pool));
    }
    Ok(NewRoute { settings, notes, choices, has_responses, shared_standbys })
}
