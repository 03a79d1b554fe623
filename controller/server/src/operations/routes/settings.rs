//! Turns requests into the settings of a route, and checks that they fit together. Pure.

use std::time::Duration;

use common::config::{Engine, NameFilter, RouteSettings, TOPIC};
use common::ids::{FleetId, RouteName};
use common::offsets::StartPosition;
use common::plural::listed;
use common::protection::Protection;
use common::route_options::{GivenOptions, OnDelete, OnPurge, Purpose, ReplicationFactor, Schemas, Value};
use common::{command, shell};
use kafka_core::engines::Wanted;
use leader::base::errors::RequestError;
use leader::routes::topics::view::shorter_retention;
use model::coverage::lists;
use model::pattern_syntax::split_lists;
use proto::{Malformed, v1};

use super::defaults::{self, Given};
use super::{engines, record_options};
use crate::base::parse;

/// The longest grace period for deleted topics. It starts again with each leader, so a longer one would never end.
const ON_DELETE_AFTER_MAX: Duration = Duration::from_secs(365 * 86_400);
/// Kafka has no useful limit, and the id is part of messages.
const GROUP_ID_BYTES_MAX: usize = 255;

/// The settings of a new route.
pub fn added(route: &RouteName, fleet: &FleetId, request: v1::AddRouteRequest) -> Result<RouteSettings, RequestError> {
    if request.source == request.target {
        return Err(RequestError::Invalid(format!(
            "route {route}: source and target are both cluster {}",
            request.source
        )));
    }
    check_delivery(request.delivery)?;
    let group = group(route, fleet, request.options.as_ref().map_or("", |options| options.group_id()))?;
    let mut defaults = RouteSettings::new(parse::name(&request.source)?, parse::name(&request.target)?, group);
    let groups_given = (request.no_groups || !request.groups.is_empty()).then_some(&request.groups[..]);
    Given::new(groups_given, request.delivery, request.options.as_ref()).record_in(&mut defaults);
    let settings = RouteSettings {
        pool: parse::filter(&request.pool)?.unwrap_or_default(),
        filter: NameFilter { include: request.include, exclude: request.exclude },
        start: start(request.start)?.unwrap_or(defaults.start),
        manage_topics: !request.leave_topics,
        accept_foreign_offsets: request.accept_foreign_offsets,
        groups: groups(split_lists(&request.groups), split_lists(&request.exclude_groups))?,
        rename: rename(request.rename),
        ..defaults
    };
    well_formed(with_options(settings, request.options.unwrap_or_default())?)
}

/// The consumer group of a new route with this `--group-id`.
fn group(route: &RouteName, fleet: &FleetId, id: &str) -> Result<String, RequestError> {
    if id.len() > GROUP_ID_BYTES_MAX || id.trim() != id || id.contains(char::is_control) {
        return Err(RequestError::Invalid(format!(
            "--group-id {id:?}: give at most {GROUP_ID_BYTES_MAX} bytes, without control characters or spaces at its ends"
        )));
    }
    Ok(if id.is_empty() { RouteSettings::default_group(fleet, route) } else { id.to_owned() })
}

/// Refuses to add a route that exists, if the request gives another setting than the route has. What it does not give matches.
pub fn check_repeated(
    route: &RouteName,
    known: &RouteSettings,
    request: v1::AddRouteRequest,
) -> Result<(), RequestError> {
    let given = |patterns: Vec<String>| (!patterns.is_empty()).then_some(v1::TopicPatterns { patterns });
    let update = v1::UpdateRouteRequest {
        include: given(request.include),
        exclude: given(request.exclude),
        delivery: Some(request.delivery),
        start: request.start,
        leave_topics: (request.leave_topics || request.manage_topics).then_some(request.leave_topics),
        accept_foreign_offsets: request.accept_foreign_offsets.then_some(true),
        pool: request.pool,
        groups: given(request.groups).or(request.no_groups.then(v1::TopicPatterns::default)),
        exclude_groups: given(request.exclude_groups),
        rename: Some(request.rename).filter(|template| !template.is_empty()),
        options: request.options,
        ..v1::UpdateRouteRequest::default()
    };
    let mut wanted = RouteSettings {
        source: parse::name(&request.source)?,
        target: parse::name(&request.target)?,
        engine: match engines::wanted(request.engine, request.delivery)? {
            Wanted::Auto => known.engine,
            Wanted::Only(engine) => engine,
        },
        ..updated(route, known, update)?
    };
    if wanted.options.purpose == Purpose::Auto {
        wanted.options.purpose = known.options.purpose;
    }
    let differences = flags(known).into_iter().zip(flags(&wanted)).filter(|(known, wanted)| known != wanted);
    let differences: Vec<_> =
        differences.map(|((flag, known), (_, wanted))| format!("{flag} is {known}, not {wanted}")).collect();
    if differences.is_empty() {
        return Ok(());
    }
    Err(RequestError::Conflict(format!(
        "route {route} exists with other settings: {}; to change them, add those flags to {}",
        differences.join("; "),
        command!("replisome route update {}", route)
    )))
}

/// The settings that an operator can choose, as flags with their values.
fn flags(settings: &RouteSettings) -> Vec<(String, String)> {
    let switch = |is_on| Value::Switch(is_on).to_string();
    let list = |texts: &[String]| match texts {
        [] => "not set".to_owned(),
        texts => texts.iter().map(shell::word).collect::<Vec<_>>().join(" "),
    };
    let groups = settings.groups.clone().unwrap_or_default();
    let start = match settings.start {
        StartPosition::Earliest => "earliest".to_owned(),
        StartPosition::Latest => "latest".to_owned(),
        StartPosition::Offset(offset) => format!("offset {offset}"),
        StartPosition::Time(ms) => format!("{ms} ms after the Unix epoch"),
    };
    let flags = [
        ("--source", settings.source.to_string()),
        ("--target", settings.target.to_string()),
        ("--include", list(&settings.filter.include)),
        ("--exclude", list(&settings.filter.exclude)),
        ("--engine", settings.engine.name().to_owned()),
        ("--start", start),
        ("--manage-topics", switch(settings.manage_topics)),
        ("--pool", settings.pool.to_string()),
        ("--continue", switch(settings.accept_foreign_offsets)),
        ("--groups", list(&groups.include)),
        ("--exclude-groups", list(&groups.exclude)),
        ("--rename", list(settings.rename.as_slice())),
    ];
    let options = settings.options.values().map(|(option, value)| (format!("--{}", option.key()), value.to_string()));
    let flags = flags.into_iter().map(|(flag, value)| (flag.to_owned(), value));
    flags.chain(options).collect()
}

/// Parses a start position, if the request has one.
pub fn start(request: Option<v1::StartPosition>) -> Result<Option<StartPosition>, Malformed> {
    request.map(TryInto::try_into).transpose()
}

/// The settings after an update.
pub fn updated(
    route: &RouteName,
    from: &RouteSettings,
    request: v1::UpdateRouteRequest,
) -> Result<RouteSettings, RequestError> {
    for (side, request, known) in [("source", &request.source, &from.source), ("target", &request.target, &from.target)]
    {
        if !request.is_empty() && request != known.as_str() {
            return Err(RequestError::Conflict(format!(
                "route {route}: its {side} cluster is {known} and cannot be changed, because the committed offsets belong to \
                 its clusters; if only the address has changed: {}; otherwise add another route",
                command!("replisome cluster update {}", known)
            )));
        }
    }
    let mut to = from.clone();
    defaults::reset(&mut to, &defaults::parse_names(&request.automatic)?);
    let groups_given = request.groups.as_ref().map(|groups| &groups.patterns[..]);
    Given::new(groups_given, request.delivery.unwrap_or_default(), request.options.as_ref()).record_in(&mut to);
    let patterns =
        |request: Option<v1::TopicPatterns>, known| request.map_or(known, |request| split_lists(&request.patterns));
    to.filter.include = patterns(request.include, to.filter.include);
    to.filter.exclude = patterns(request.exclude, to.filter.exclude);
    check_delivery(request.delivery.unwrap_or_default())?;
    to.start = start(request.start)?.unwrap_or(to.start);
    to.manage_topics = request.leave_topics.map_or(to.manage_topics, |leaves| !leaves);
    to.accept_foreign_offsets = request.accept_foreign_offsets.unwrap_or(to.accept_foreign_offsets);
    to.pool = parse::filter(&request.pool)?.unwrap_or(to.pool);
    let known = to.groups.unwrap_or_default();
    to.groups = groups(patterns(request.groups, known.include), patterns(request.exclude_groups, known.exclude))?;
    to.rename = request.rename.map_or(to.rename, rename);
    to = with_options(to, request.options.unwrap_or_default())?;
    if to.options.group_id != from.options.group_id {
        return Err(RequestError::Conflict(format!(
            "route {route}: --group-id cannot be changed to {:?}, because its committed offsets are in group {}; remove the \
             route, and add it again: {}",
            to.options.group_id,
            shell::word(&from.group),
            command!("replisome route remove {} --keep-offsets", route)
        )));
    }
    let old_filter = from.options.record_filter();
    to.had_record_filter |= !old_filter.is_empty() && old_filter != to.options.record_filter();
    let begins_with_keys =
        from.options.schemas == Schemas::Translate && !from.options.translate_keys && to.options.translate_keys;
    let has_source_ids = from.translates_since_update
        || begins_with_keys
        || matches!(from.options.schemas, Schemas::None | Schemas::Check);
    to.translates_since_update = has_source_ids && to.options.schemas == Schemas::Translate;
    checked(to)
}

/// Notes on the patterns that an update drops by replacing a list. An emptied list gets no note, because that takes an
/// explicit request.
pub fn dropped_pattern_notes(from: &RouteSettings, to: &RouteSettings) -> Vec<String> {
    let mut old_groups = from.groups.clone().unwrap_or_default();
    old_groups.include.retain(|_| from.names_groups());
    let new_groups = to.groups.clone().unwrap_or_default();
    let mut notes = Vec::new();
    for (flag, old_patterns, new_patterns) in [
        ("--include", &from.filter.include, &to.filter.include),
        ("--exclude", &from.filter.exclude, &to.filter.exclude),
        ("--groups", &old_groups.include, &new_groups.include),
        ("--exclude-groups", &old_groups.exclude, &new_groups.exclude),
        ("--keep-header", &from.options.keep_header, &to.options.keep_header),
        ("--drop-header", &from.options.drop_header, &to.options.drop_header),
        ("--keep-key", &from.options.keep_key, &to.options.keep_key),
        ("--drop-key", &from.options.drop_key, &to.options.drop_key),
        ("--shorter-retention", &from.options.shorter_retention, &to.options.shorter_retention),
        ("--subjects", &from.options.subjects, &to.options.subjects),
        ("--schema-topics", &from.options.schema_topics, &to.options.schema_topics),
        ("--schemaless-topics", &from.options.schemaless_topics, &to.options.schemaless_topics),
        ("--ignore-schema-id", &from.options.ignore_schema_id, &to.options.ignore_schema_id),
    ] {
        let dropped_patterns = old_patterns.iter().filter(|pattern| !new_patterns.contains(pattern));
        let names = listed(dropped_patterns.map(|pattern| format!("'{pattern}'")));
        if !names.is_empty() && !new_patterns.is_empty() {
            notes.push(format!("{flag} replaces the whole list, which no longer has {names}"));
        }
    }
    notes
}

/// The consumer groups to keep at the target. Without `include`, `defaults::choose` completes the filter.
fn groups(include: Vec<String>, exclude: Vec<String>) -> Result<Option<NameFilter>, RequestError> {
    let filter = NameFilter { include, exclude };
    parse::matcher(&filter)?;
    Ok(Some(filter).filter(|filter| *filter != NameFilter::default()))
}

fn check_delivery(request: i32) -> Result<(), RequestError> {
    match v1::Delivery::try_from(request) {
        Ok(_) => Ok(()),
        Err(_) => Err(RequestError::Invalid("delivery: only at-least-once and exactly-once are there".into())),
    }
}

/// The template for names at the target.
fn rename(template: String) -> Option<String> {
    Some(template).filter(|template| !template.is_empty() && template != TOPIC)
}

/// Sets the options that a request contains, and returns the settings as they are stored.
fn with_options(mut to: RouteSettings, request: v1::RouteOptions) -> Result<RouteSettings, RequestError> {
    let has_on_delete = request.on_delete.is_some();
    let has_schemas = request.schemas.is_some();
    if let Some(text) = &request.replication_factor
        && let Err(why) = text.parse::<ReplicationFactor>()
    {
        return Err(RequestError::Invalid(format!("--replication-factor {text:?}: {why}")));
    }
    if request.widen_topics.is_some_and(|number| v1::WidenTopics::try_from(number).is_err()) {
        return Err(RequestError::Invalid("--widen-topics: must be on or off".into()));
    }
    if request.purpose.is_some_and(|number| v1::Purpose::try_from(number).is_err()) {
        return Err(RequestError::Invalid("--purpose: must be standby or feed".into()));
    }
    let given = GivenOptions::from(request);
    if has_schemas && given.schemas.is_none() {
        return Err(RequestError::Invalid("--schemas: must be none, check, copy or translate".into()));
    }
    if has_on_delete && given.on_delete.is_none() {
        return Err(RequestError::Invalid("--on-delete: must be stop, keep or delete".into()));
    }
    // Removing the groups also ends the options for groups.
    if !to.names_groups() {
        to.options.rewind_groups = false;
        to.options.mm2_checkpoints = false;
    }
    if let Some(schemas) = given.schemas {
        record_options::set_schemas(&mut to.options, schemas);
    }
    to.options = to.options.with(given);
    Ok(lists::split(to).marked())
}

fn check_principal(principal: &str) -> Result<(), RequestError> {
    match principal.split_once(':') {
        Some((kind, name))
            if !kind.is_empty() && !["", "*"].contains(&name) && !principal.contains(char::is_control) =>
        {
            Ok(())
        }
        _ => Err(RequestError::Invalid(format!(
            "--fleet-principal {principal:?}: give one principal as ACLs spell it, such as User:replisome"
        ))),
    }
}

/// Refuses settings that contradict each other.
pub fn checked(settings: RouteSettings) -> Result<RouteSettings, RequestError> {
    let settings = well_formed(settings)?;
    let options = &settings.options;
    let lacks_groups = !settings.names_groups() && !settings.has_unnamed_groups();
    let lacks_schemas = options.schemas == Schemas::None;
    let useless = [
        (lacks_groups && options.rewind_groups, "--rewind-groups", "--groups"),
        (lacks_groups && options.mm2_checkpoints, "--mm2-checkpoints", "--groups"),
        (lacks_schemas && !options.schema_context.is_empty(), "--schema-context", "--schemas"),
        (lacks_schemas && !options.subjects.is_empty(), "--subjects", "--schemas"),
        (lacks_schemas && !options.schema_topics.is_empty(), "--schema-topics", "--schemas"),
        (lacks_schemas && !options.schemaless_topics.is_empty(), "--schemaless-topics", "--schemas"),
        (lacks_schemas && !options.ignore_schema_id.is_empty(), "--ignore-schema-id", "--schemas"),
    ];
    match useless.into_iter().find(|(is_given, ..)| *is_given) {
        Some((_, flag, needed)) => Err(RequestError::Invalid(format!("{flag} has no effect without {needed}"))),
        None => Ok(settings),
    }
}

/// The checks that need not wait until the route has chosen its groups and schemas.
fn well_formed(settings: RouteSettings) -> Result<RouteSettings, RequestError> {
    record_options::check(&settings.options)?;
    let matcher = parse::matcher(&settings.filter)?;
    if settings.options.shorter_retention.iter().any(|pattern| pattern.trim().is_empty()) {
        return Err(RequestError::Invalid("--shorter-retention: it is empty; '.*' matches all topics".into()));
    }
    shorter_retention(&settings.options).map_err(|why| RequestError::Invalid(format!("--shorter-retention: {why}")))?;
    if let Some(template) = &settings.rename {
        matcher
            .check_template(template)
            .map_err(|why| RequestError::Invalid(format!("--rename {template:?}: {why}")))?;
    }
    settings.options.fleet_principal.iter().try_for_each(|principal| check_principal(principal))?;
    let mistakes = [
        (
            settings.declines(Protection::Groups) && settings.groups.is_some(),
            "--exclude-groups has no effect with --no-groups",
        ),
        (
            settings.has_provenance() && settings.options.on_delete == OnDelete::Delete,
            "--on-delete delete does not work with --provenance header: the target has records of its own; use keep or stop",
        ),
        (
            settings.has_provenance() && settings.options.on_purge == OnPurge::Delete,
            "--on-purge delete does not work with --provenance header: the target has records of its own; use keep",
        ),
        (
            settings.has_provenance() && settings.options.fence,
            "--fence on does not work with --provenance header: the target has records of its own; leave out one of the two",
        ),
        (
            settings.has_provenance() && settings.names_groups(),
            "--groups does not work with --provenance header: the clusters have the records in different orders, so a group \
             would skip some; leave out one of the two",
        ),
        (
            settings.has_provenance() && settings.options.keeps_offsets(),
            "--offsets identical does not work with --provenance header: the target has records of its own; leave out one of the two",
        ),
        (
            settings.options.rate_limit.is_some_and(|rate| rate.bytes() < 1 << 10),
            "--rate-limit: give at least 1KiB, or none; to stop copying, pause the route",
        ),
        (
            settings.has_provenance() && settings.rename.is_some(),
            "--provenance header is for topics with equal names, and renamed topics do not return anyway; leave out --rename \
             or --provenance",
        ),
        (
            settings.options.on_delete == OnDelete::Delete && !settings.manage_topics,
            "--on-delete delete needs --manage-topics on",
        ),
        (
            !(Duration::from_secs(1)..=ON_DELETE_AFTER_MAX).contains(&settings.options.on_delete_after),
            "--on-delete-after: give a time from 1s to 365d",
        ),
    ];
    match mistakes.into_iter().find(|(is_made, _)| *is_made) {
        Some((_, text)) => Err(RequestError::Invalid(text.to_owned())),
        None => Ok(settings),
    }
}

/// Refuses settings that only the engine for whole batches supports.
pub fn check_engine(route: &RouteName, settings: &RouteSettings) -> Result<(), RequestError> {
    if settings.engine != Engine::Records {
        return Ok(());
    }
    let Some(flag) = settings.needs_batches() else { return Ok(()) };
    Err(RequestError::Conflict(format!(
        "route {route}: {flag} needs whole batches, but the route copies one record at a time: give --engine batches, which \
         tells if the clusters prevent it, or leave out {flag}"
    )))
}

/// Checks a new route as far as that is possible without a fleet.
///
/// # Errors
/// With the first mistake.
pub fn check_new_route(request: v1::AddRouteRequest) -> Result<(), String> {
    let check = || {
        let route: RouteName = parse::name(&request.name)?;
        let engine = if request.engine() == v1::Engine::Records { Engine::Records } else { Engine::Batches };
        check_engine(&route, &RouteSettings { engine, ..added(&route, &parse::name("any")?, request)? })
    };
    check().map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use common::ids::ClusterName;
    use common::route_options::RouteOptions;

    use super::*;

    fn with_groups(patterns: &[&str]) -> RouteSettings {
        let [source, target] = ["west", "east"].map(|name| ClusterName::new(name).unwrap());
        let include = patterns.iter().copied().map(String::from).collect();
        RouteSettings {
            groups: Some(NameFilter { include, exclude: Vec::new() }),
            ..RouteSettings::new(source, target, "offsets".into())
        }
    }

    #[test]
    fn a_late_translation_of_keys_is_remembered_for_the_switch() {
        let options =
            |translate_keys| RouteOptions { schemas: Schemas::Translate, translate_keys, ..RouteOptions::default() };
        for (before, after, is_late) in [(false, true, true), (true, true, false), (false, false, false)] {
            let from = with_options(with_groups(&["a"]), options(before).into()).unwrap();
            let request = v1::UpdateRouteRequest { options: Some(options(after).into()), ..Default::default() };
            assert_eq!(updated(&"r".parse().unwrap(), &from, request).unwrap().translates_since_update, is_late);
        }
    }

    #[test]
    fn an_empty_pattern_for_a_shorter_retention_is_refused() {
        for (pattern, is_valid) in [("", false), (" ", false), ("a", true)] {
            let mut settings = with_groups(&["a"]);
            settings.options.shorter_retention = vec![pattern.to_owned()];
            assert_eq!(checked(settings).is_ok(), is_valid, "{pattern:?}");
        }
    }

    #[test]
    fn only_a_replaced_list_gets_a_note_on_its_dropped_patterns() {
        let from = with_groups(&["a-.*", "b", "c"]);
        let notes = dropped_pattern_notes(&from, &with_groups(&["b", "d"]));
        assert_eq!(notes, ["--groups replaces the whole list, which no longer has 'a-.*', 'c'"]);
        assert!(dropped_pattern_notes(&from, &with_groups(&["d", "c", "b", "a-.*"])).is_empty());
        assert!(dropped_pattern_notes(&from, &RouteSettings { groups: None, ..from.clone() }).is_empty());
    }
}
