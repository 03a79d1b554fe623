//! The last step of every switch: the command that hands paused topics over to the reverse route.

use std::collections::{BTreeMap, BTreeSet};

use common::command;
use common::config::{ClusterConfig, Engine, RouteSettings};
use common::ids::{RouteName, TopicName};
use common::plural::listed;
use common::route_options::{Offsets, RouteOptions, Schemas};
use leader::base::errors::RequestError;
use leader::base::lookup;
use model::switch::{Observation, OwnTopics, reverse};
use model::table::{State, Switch, SwitchCommand, SwitchPlan};

use crate::base::{Server, parse};
use crate::operations::routes::{self, record_options, settings, start};

/// The reverse route's start offsets must be committed before `command` is proposed.
pub struct Handover {
    pub command: SwitchCommand,
    pub notes: Vec<String>,
    /// The source and the settings of the reverse route.
    pub source: ClusterConfig,
    pub settings: RouteSettings,
    /// The topics that the reverse route does not copy yet, with their target names.
    pub topics: BTreeMap<TopicName, TopicName>,
}

impl Handover {
    /// Lets the route continue, and starts the reverse route for only these source topics.
    pub fn start_rolling(&mut self, selected: &BTreeSet<TopicName>) {
        self.command.rolling = true;
        self.command.topics.retain(|topic| selected.contains(topic));
        self.command.named.retain(|topic| selected.contains(topic));
        self.topics.retain(|topic, _| selected.contains(topic));
    }

    /// Makes the target the home of the switch's groups, except for those that stay.
    pub fn move_groups(&mut self, state: &State, observed: &Observation, plan: &SwitchPlan) {
        if !plan.is_failover() {
            self.command.staying_groups = observed.staying_groups();
        }
        if let Some(reverse_route) = state.routes().get(&plan.reverse_route) {
            let returning = observed.group_names().filter(|group| reverse_route.groups_at_target.contains_key(*group));
            self.command.returning_groups = returning.cloned().collect();
        }
    }

    /// Keeps the reverse route from copying into these source topics, whose target topics have further writers.
    pub fn start_paused(&mut self, topics: BTreeSet<TopicName>) {
        let reverse_route = &self.command.reverse_route;
        let copies: Vec<&TopicName> = topics.iter().filter_map(|topic| self.topics.get(topic)).collect();
        let Some(first) = copies.first() else { return };
        self.notes.push(format!(
            "these topics are paused on route {reverse_route}, because it would also copy the records of other routes to cluster \
             {}: {}; if you want that, resume each: {}",
            self.settings.target,
            listed(&copies),
            command!("replisome topic resume --route {} {}", reverse_route, first)
        ));
        self.command.paused = topics;
    }
}

/// `named` is empty for the whole route. `proposed` is for `reverse_route`, in case that does not exist.
pub async fn prepare(
    server: &Server,
    route: &RouteName,
    named: &BTreeSet<TopicName>,
    reverse_route: RouteName,
    mut proposed: RouteSettings,
    own_topics: BTreeSet<TopicName>,
) -> Result<Handover, RequestError> {
    let is_whole = named.is_empty();
    let leading = server.confirmed().await?;
    if has_synced_all_groups(&leading.handle.state(), &reverse_route) {
        proposed.groups = None;
    }
    let switched = lookup::route(&leading.handle.state(), route)?.settings.clone();
    let known =
        leading.handle.state().routes().get(&reverse_route).map(|known| (known.settings.clone(), !known.is_running()));
    let (mut settings, mut notes) = match known {
        Some((mut known, is_paused)) => {
            let before = known.clone();
            if switched.has_unnamed_groups() && known.engine == Engine::Records {
                // Nobody has asked for them, so they must not prevent a failover.
                proposed.groups = None;
            }
            let notes = add_needs(&reverse_route, &mut known, is_paused, &proposed)?;
            reverse::inherit_choices(&mut known, &before, &switched);
            reverse::inherit_schema_topics(&mut known, &switched, &proposed);
            (continued(route, known, is_paused, proposed, is_whole).marked(), notes)
        }
        None => {
            start::wait_for_deletion(server, &reverse_route).await?;
            let note = (is_whole && proposed.filter.include.is_empty())
                .then(|| reverse::note_without_patterns(reverse_route.as_str()));
            let routes::NewRoute { settings, mut notes, .. } =
                routes::check_reverse(server, &reverse_route, proposed).await?;
            if server.probes.has_lost_cluster() {
                // They would only repeat that it could not be checked.
                notes.clear();
            }
            (settings, note.into_iter().chain(notes).collect())
        }
    };
    notes.extend(OwnTopics::note(reverse_route.as_str(), &own_topics));
    let mut left_out = BTreeSet::new();
    if OwnTopics::are_too_many(&own_topics) {
        settings.filter.include.clear();
        notes.push(reverse::note_without_patterns(reverse_route.as_str()));
    } else {
        left_out = own_topics;
    }
    let matcher = parse::matcher(&settings.filter)?;
    let state = leading.handle.state();
    if lookup::route(&state, route)?.settings.target != settings.source {
        return Err(RequestError::Conflict(format!(
            "route {reverse_route} does not copy in the opposite direction of route {route}"
        )));
    }
    let mut topics = paused_topics(&state, route, named)?;
    // A route that starts again finds the topics of Kafka Streams applications that have appeared since by itself.
    let starts_again = is_whole && state.routes().get(&reverse_route).is_some_and(|row| row.is_switched());
    let finds_applications =
        starts_again && settings.groups.is_some() && settings.rename.is_none() && !settings.filter.include.is_empty();
    let is_named = |topic: &TopicName| state.topics()[&(route.clone(), topic.clone())].by_name;
    // Patterns leave renamed copies alone, unless they have selected them before.
    let is_found = |topic: &TopicName, copy: &TopicName| {
        let was_selected = state.topics().get(&(reverse_route.clone(), copy.clone())).is_some_and(|row| !row.by_name);
        (was_selected || topic == copy && settings.rename.is_none()) && matcher.matches(copy)
            || (was_selected || finds_applications && topic == copy && !is_named(topic)) && matcher.may_carry(copy)
    };
    let command = SwitchCommand {
        named: topics.iter().filter(|(topic, copy)| !is_found(topic, copy)).map(|(topic, _)| topic.clone()).collect(),
        topics: topics.keys().cloned().collect(),
        route: route.clone(),
        reverse_route,
        settings: settings.clone(),
        is_whole,
        paused: BTreeSet::new(),
        left_out,
        rolling: false,
        staying_groups: BTreeSet::new(),
        returning_groups: BTreeSet::new(),
        own_topics: [].into(),
        is_adopted: false,
    };
    topics.retain(|topic, _| state.rolling_role(route, topic).is_none());
    Ok(Handover { command, notes, source: lookup::cluster(&state, &settings.source)?, settings, topics })
}

/// Whether it is the forward route of a rolling switch, without switched topics. The patterns of the other route are then
/// only a copy from the start, and a cancel must not bring back one that was removed since.
fn has_synced_all_groups(state: &State, route: &RouteName) -> bool {
    state.routes().get(route).is_some_and(|route| route.rolling.is_some())
        && state.topics_of(route).all(|(_, topic)| !topic.is_switched())
}

/// The settings of a reverse route that exists. It keeps them, except for what a whole switch needs.
fn continued(
    route: &RouteName,
    mut known: RouteSettings,
    is_paused: bool,
    proposed: RouteSettings,
    is_whole: bool,
) -> RouteSettings {
    // A reverse route gets a `--group-id` only by being added before the switch.
    if known.filter.include.is_empty() && !known.options.group_id.is_empty() {
        known.reverse_of.get_or_insert_with(|| route.clone());
    }
    if is_whole && known.filter.include.is_empty() && known.reverse_of.is_some() {
        known.filter = proposed.filter;
    }
    if is_whole || is_paused {
        known.reverse_of = Some(route.clone());
    }
    known
}

/// Gives an existing reverse route what the applications need to return. Returns notes about the changes.
fn add_needs(
    reverse_route: &RouteName,
    known: &mut RouteSettings,
    is_paused: bool,
    proposed: &RouteSettings,
) -> Result<Vec<String>, RequestError> {
    // The engine of a paused route must not prevent a failover.
    if is_paused && known.engine == Engine::Records && proposed.groups.is_some() {
        return Ok(vec![format!(
            "route {reverse_route} copies no groups: update it with --engine batches and --groups"
        )]);
    }
    let mut notes = add_groups(reverse_route, known, proposed)?;
    notes.extend(add_schemas(reverse_route, known, proposed));
    if proposed.options.consistent && !known.options.consistent {
        let update = common::command!("replisome route update {} --consistent on", reverse_route);
        notes.push(format!("a failover of route {reverse_route} would not be consistent; to change that: {update}"));
    }
    if !is_paused {
        notes.extend(add_identical_offsets(reverse_route, known, proposed));
        settings::check_engine(reverse_route, known)?;
        record_options::check(&known.options)?;
    }
    Ok(notes)
}

/// Gives a reverse route the groups that the route has got since the last switch. Otherwise their committed offsets
/// would not return. Returns notes about the changes.
fn add_groups(
    reverse_route: &RouteName,
    known: &mut RouteSettings,
    proposed: &RouteSettings,
) -> Result<Vec<String>, RequestError> {
    let Some(needed) = &proposed.groups else { return Ok(Vec::new()) };
    let mut notes = Vec::new();
    let mut add = |flag: &str, patterns: &mut Vec<String>, needed: &[String]| {
        let before = patterns.len();
        for pattern in needed {
            if !patterns.contains(pattern) {
                patterns.push(pattern.clone());
                notes.push(format!("route {reverse_route} gets {flag} {pattern}"));
            }
        }
        patterns.len() > before
    };
    let mut groups = known.groups.clone().unwrap_or_default();
    if add("--groups", &mut groups.include, &needed.include) {
        add("--exclude-groups", &mut groups.exclude, &needed.exclude);
        parse::matcher(&groups)?;
        known.groups = Some(groups);
    }
    Ok(notes)
}

/// Gives a running reverse route identical offsets if the route has got them since the last switch of a topic. Returns
/// a note about the change.
fn add_identical_offsets(
    reverse_route: &RouteName,
    known: &mut RouteSettings,
    proposed: &RouteSettings,
) -> Option<String> {
    if !proposed.options.keeps_offsets() || known.options.keeps_offsets() {
        return None;
    }
    known.options.offsets = Offsets::Identical;
    Some(format!("route {reverse_route} gets --offsets identical"))
}

/// Gives a reverse route the options for schemas if the route has got them since the last switch. Otherwise records
/// would return with ids that mean nothing there. Returns a note about the change.
fn add_schemas(reverse_route: &RouteName, known: &mut RouteSettings, proposed: &RouteSettings) -> Option<String> {
    let needed = proposed.options.clone();
    let flag = match (known.options.schemas, needed.schemas) {
        (Schemas::None | Schemas::Check, Schemas::Copy) => "--schemas copy",
        (Schemas::None | Schemas::Check | Schemas::Copy, Schemas::Translate) => "--schemas translate",
        (Schemas::Translate, Schemas::Translate) if needed.translate_keys && !known.options.translate_keys => {
            "--translate-keys on"
        }
        (Schemas::Copy, Schemas::Copy) if needed.schema_context != known.options.schema_context => {
            "the new --schema-context"
        }
        _ => return None,
    };
    // The ignored ids are those of its own source.
    let needed = RouteOptions { ignore_schema_id: known.options.ignore_schema_id.clone(), ..needed };
    let changed = RouteSettings { options: known.options.clone().with_schemas_of(&needed), ..known.clone() };
    // A contradiction must not prevent a failover.
    match settings::check_engine(reverse_route, &changed).and_then(|()| settings::checked(changed)) {
        Ok(changed) => *known = changed,
        Err(error) => return Some(format!("route {reverse_route} needs {flag}, but cannot get it: {error}")),
    }
    Some(format!("route {reverse_route} gets {flag}"))
}

/// The topics to switch with their target names: the named ones, or all.
fn paused_topics(
    state: &State,
    route: &RouteName,
    named: &BTreeSet<TopicName>,
) -> Result<BTreeMap<TopicName, TopicName>, RequestError> {
    let row = lookup::route(state, route)?;
    let named = row.switch_of(named).and_then(Switch::partial_pause).unwrap_or(named);
    if row.is_switched() || named.is_empty() && row.is_running() {
        return Err(RequestError::Conflict(format!("route {route} is not paused, or was switched before")));
    }
    let open = state.switchable_topics(route).filter(|(name, _)| named.is_empty() || named.contains(*name));
    let mut topics = BTreeMap::new();
    for (name, topic) in open {
        if row.phase_of(topic).is_running() {
            return Err(RequestError::Conflict(format!("route {route} still copies topic {name}: pause it first")));
        }
        topics.insert(name.clone(), topic.target.clone());
    }
    match named.iter().find(|name| !topics.contains_key(*name)) {
        Some(name) => {
            Err(RequestError::Conflict(format!("route {route} does not copy topic {name}, or has switched it before")))
        }
        None => Ok(topics),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::config::NameFilter;
    use leader::fixtures::settings;

    fn add_billing(reverse_route: &mut RouteSettings, is_paused: bool) -> Result<Vec<String>, RequestError> {
        let name: RouteName = "back".parse().unwrap();
        let groups = NameFilter { include: vec!["billing".to_owned()], exclude: Vec::new() };
        let proposed = RouteSettings { groups: Some(groups), ..settings() };
        add_needs(&name, reverse_route, is_paused, &proposed)
    }

    #[test]
    fn the_engine_records_gives_a_note_for_a_paused_reverse_route_and_an_error_for_a_running_one() {
        let mut reverse_route = RouteSettings { engine: Engine::Records, ..settings() };
        let notes = add_billing(&mut reverse_route, true).unwrap();
        assert_eq!(notes, ["route back copies no groups: update it with --engine batches and --groups"]);
        assert_eq!(reverse_route.groups, None);

        let error = add_billing(&mut reverse_route, false).unwrap_err();
        assert!(matches!(error, RequestError::Conflict(_)), "{error}");
    }

    #[test]
    fn a_paused_reverse_route_with_the_engine_batches_gets_the_groups() {
        let mut reverse_route = RouteSettings { engine: Engine::Batches, ..settings() };
        let notes = add_billing(&mut reverse_route, true).unwrap();
        assert_eq!(notes, ["route back gets --groups billing"]);
        assert_eq!(reverse_route.groups.unwrap().include, ["billing"]);
    }
}
