//! Checks and changes the settings of a route.

use std::collections::BTreeSet;

use common::by_side::BySide;
use common::command;
use common::config::{ClusterConfig, RouteSettings, TOPIC};
use common::ids::{RouteName, TopicName};
use common::plural::{counted_with, listed};
use common::protection::Protection;
use common::route_options::Purpose;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::topics::markers;
use model::coverage::renaming::{Kept, Renaming};
use model::coverage::unmatched_topics;
use model::table::{Command, State, Topic};
use proto::v1;
use tokio::time::Instant;

use super::checks::{admit, compare, covered, unserved};
use super::engines::{self, TargetTopics};
use super::kept_offsets::KeptOffsets;
use super::{conflicts, consistent, defaults, path_change, purpose, record_options, recover, rolling_limits, settings};
use crate::base::{Server, parse};
use crate::operations::fence;

/// Changes settings of a route.
pub async fn update(server: &Server, request: v1::UpdateRouteRequest) -> Result<v1::ChangeReply, RequestError> {
    let received_at = Instant::now();
    let context = parse::context(request.context.clone())?;
    if let Some(reply) = server.repeated(&context).await? {
        return Ok(reply);
    }
    let name: RouteName = parse::name(&request.name)?;
    let CheckedUpdate { command, notes, choices } = check_update(server, request).await?;
    let checker = server.checker().await?;
    let mut coverage = String::new();
    let mut found = Vec::new();
    if let Command::UpdateRoute { route, from, to, .. } = &command {
        let has_new_patterns = from.filter != to.filter || from.groups != to.groups;
        let (admitted, (summary, findings)) = tokio::try_join!(
            admit(&checker, route, &command, from.filter != to.filter, received_at),
            covered(&checker, route, has_new_patterns.then_some(to))
        )?;
        found = [findings, admitted].concat();
        coverage = summary;
    }
    let mut reply = path_change::propose(server, context, command.clone(), notes).await?;
    if let Command::UpdateRoute { route, from, to, .. } = &command
        && (from.options.purpose, to.options.purpose) == (Purpose::Standby, Purpose::Feed)
        && to.groups.is_none()
    {
        let kept = KeptOffsets::of(&checker.handle.state(), route);
        let target = lookup::cluster(&checker.handle.state(), &to.target)?;
        if let Some(kept) = kept {
            reply.notes.push(kept.delete(server, target).await);
        }
    }
    if let Command::UpdateRoute { route, from, to, .. } = &command
        && !to.options.consistent
    {
        reply.notes.extend(consistent::delete_journal(server, route, from).await);
    }
    if let Command::UpdateRoute { route, from, to, .. } = command
        && to.options.keeps_offsets()
        && (!from.options.keeps_offsets() || from.filter != to.filter)
    {
        found.extend(markers::notes(&checker, &route, received_at).await);
    }
    for note in found {
        note.add_to(&mut reply);
    }
    let fenced = fence::clusters_of(&checker.handle.state(), &name);
    fence::settle(&checker.handle, &fenced, &mut reply).await;
    Ok(v1::ChangeReply { coverage, choices, ..reply })
}

pub struct CheckedUpdate {
    pub command: Command,
    notes: Vec<String>,
    pub choices: Vec<String>,
}

pub async fn check_update(server: &Server, request: v1::UpdateRouteRequest) -> Result<CheckedUpdate, RequestError> {
    let route: RouteName = parse::name(&request.name)?;
    // Both engines deliver at least once, so that alone changes no engine.
    let is_exact = request.delivery.is_some_and(engines::is_exact);
    let wanted = (request.engine.is_some() || is_exact)
        .then(|| engines::wanted(request.engine.unwrap_or_default(), request.delivery.unwrap_or_default()))
        .transpose()?;
    let mut open = defaults::parse_names(&request.automatic)?;
    // Exceptions mean that the other groups are wanted, also in a route that has kept none so far.
    if request.exclude_groups.as_ref().is_some_and(|groups| !groups.patterns.is_empty()) {
        open.insert(Protection::Groups);
    }
    let handle = server.leading().await?.handle;
    let RouteUpdate { from, mut to, clusters, unmatched, unseen, targets, mut notes } =
        RouteUpdate::read(&handle.state(), &route, request)?;
    let has_purpose = to.options.purpose != Purpose::Auto;
    purpose::change_from(handle.state().purpose(&route), &mut to, &mut open);
    if let Some(wanted) = wanted {
        let exact = is_exact.then(|| TargetTopics::new(&to, targets)).transpose()?;
        let (engine, more) = engines::find(server, wanted, &to, &clusters, exact).await?;
        to.engine = engine;
        notes.extend(more);
    }
    let choices = defaults::choose(&mut to, &open, &clusters);
    if let Some(groups) = from.groups.as_ref().filter(|groups| !groups.exclude.is_empty() && to.groups.is_none()) {
        let patterns = listed(groups.exclude.iter().map(|pattern| format!("'{pattern}'")));
        notes.push(format!(
            "a route without groups has no --exclude-groups; if it gets groups again, repeat {patterns}"
        ));
    }
    let to = settings::checked(to.marked())?;
    settings::check_engine(&route, &to)?;
    let to = purpose::storable(&handle.state(), to, has_purpose, |state| state.has_shared_target(&route))?;
    if (&from.filter, &from.rename, from.has_provenance()) != (&to.filter, &to.rename, to.has_provenance()) {
        let (more, mut topics) = compare(server, &route, &to, clusters).await?;
        notes.extend(more);
        // Topics that are copied already were checked when they were added.
        let known = parse::matcher(&from.filter)?;
        topics.retain(|topic, _| !known.matches(topic) || from.has_provenance() != to.has_provenance());
        notes.extend(conflicts::check_route(server, &route, &to, topics).await?.notes);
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
            command!("replisome route plan {}", route)
        ));
    }
    if to.options.consistent && !from.options.consistent {
        conflicts::check_identical(server, &route, &to, &unmatched | &renamed).await?;
    }
    if from.restarts_for(&to) {
        notes.push("its partitions restart at their committed offsets".to_owned());
    }
    let unmatched = unmatched.into_iter().chain(renamed).collect();
    Ok(CheckedUpdate { command: Command::UpdateRoute { route, from, to, unmatched }, notes, choices })
}

/// What follows from an update and the table, without a request to a cluster.
struct RouteUpdate {
    from: RouteSettings,
    to: RouteSettings,
    clusters: BySide<ClusterConfig>,
    /// The source topics that no pattern matches any more.
    unmatched: BTreeSet<TopicName>,
    /// The source topics that a pattern has matched, and that were never ready to be copied.
    unseen: BTreeSet<TopicName>,
    /// The target topics of the route.
    targets: BTreeSet<TopicName>,
    notes: Vec<String>,
}

impl RouteUpdate {
    fn read(state: &State, route: &RouteName, request: v1::UpdateRouteRequest) -> Result<Self, RequestError> {
        let keeps_named_targets = request.keep_named_targets;
        let known = lookup::route(state, route)?;
        recover::check_not_recovery(state, route)?;
        let from = known.settings.clone();
        let to = settings::updated(route, &from, request)?;
        rolling_limits::check_update(state, route, &from, &to)?;
        record_options::check_paths(state, route, &to)?;
        let clusters = lookup::clusters(state, &from)?;
        let mut notes = settings::dropped_pattern_notes(&from, &to);
        notes.extend(record_options::update_notes(&from.options, &to.options));
        if from.start != to.start && known.has_discovered_topics {
            return Err(RequestError::Conflict(format!(
                "route {route}: --start cannot be changed, because the route has found where its partitions start; to skip a \
                 backlog, remove the route, and add it again with that --start: {}",
                command!("replisome route remove {}", route)
            )));
        }
        if from.pool != to.pool && !state.served_pools().contains(&to.pool) {
            notes.push(unserved(&to.pool));
        }
        let unmatched =
            unmatched_topics(state, route, &to.filter).map_err(|error| RequestError::Invalid(error.to_string()))?;
        let targets = state.topics_of(route).map(|(_, topic)| topic.target.clone()).collect();
        let is_unseen = |topic: &Topic| topic.facts.is_none() && !topic.by_name && !topic.is_leaving();
        let unseen = state.topics_of(route).filter(|(_, topic)| is_unseen(topic));
        let unseen: BTreeSet<_> = unseen.map(|(name, _)| name.clone()).collect();
        let kept = state.topics_of(route).filter(|(name, topic)| {
            let is_dropped = topic.is_leaving() || unmatched.contains(*name) || unseen.contains(*name);
            !(is_dropped || topic.by_name && keeps_named_targets)
        });
        check_names(route, &from, &to, kept)?;
        Ok(Self { from, to, clusters, unmatched, unseen, targets, notes })
    }
}

/// Refuses settings by which a topic that stays in the route would have another target topic.
fn check_names<'a>(
    route: &RouteName,
    from: &RouteSettings,
    to: &RouteSettings,
    topics: impl Iterator<Item = (&'a TopicName, &'a Topic)>,
) -> Result<(), RequestError> {
    if (&from.filter, &from.rename) == (&to.filter, &to.rename) {
        return Ok(());
    }
    let renaming = Renaming::new((&from.filter, from.rename.as_deref()), (&to.filter, to.rename.as_deref()))
        .map_err(|error| RequestError::Invalid(error.to_string()))?;
    let kept =
        topics.map(|(name, topic)| Kept { topic: name.clone(), target: topic.target.clone(), by_name: topic.by_name });
    let Some(conflict) = renaming.conflict(kept) else { return Ok(()) };
    let add = command!("replisome route add NAME --source {} --target {}", to.source, to.target)
        .with("--include", &to.filter.include)
        .with("--exclude", &to.filter.exclude)
        .with("--rename", &to.rename);
    Err(RequestError::Conflict(format!(
        "route {route}: with --rename '{}' and these patterns, {conflict}; to copy all records again under the new \
         names, add another route: {add}; then remove this one, once nobody reads its copies",
        to.rename.as_deref().unwrap_or(TOPIC)
    )))
}
