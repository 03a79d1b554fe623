//! Checks the options of a route that select or change records, and says what they mean for applications. Pure.

use common::config::RouteSettings;
use common::ids::RouteName;
use common::route_options::{Provenance, RouteOptions, Schemas};
use common::shell;
use kafka_core::schema_names::Contexts;
use leader::base::errors::RequestError;
use model::table::State;

/// Refuses invalid values, and combinations that are not known to work.
pub fn check(options: &RouteOptions) -> Result<(), RequestError> {
    kafka_core::transform::check_options(options).map_err(|error| RequestError::Invalid(error.to_string()))?;
    kafka_core::schema_names::check_options(options).map_err(RequestError::Invalid)?;
    let schemas = options.schemas;
    let has_filter = !options.record_filter().is_empty();
    let mistakes = [
        (
            has_filter && options.keeps_offsets(),
            "--offsets identical does not work with a record filter (--keep-…, --drop-…): each dropped record would cost \
             a marker; leave out one of the two",
        ),
        (
            schemas == Schemas::Translate && options.keeps_offsets(),
            "--offsets identical does not work with --schemas translate; use --schemas copy, or --offsets translated",
        ),
        (
            schemas == Schemas::Copy && options.provenance == Provenance::Header,
            "--schemas copy does not work with --provenance header: both registries would assign the same ids; use \
             --schemas translate",
        ),
        (options.translate_keys && schemas != Schemas::Translate, "--translate-keys needs --schemas translate"),
        (
            options.translate_keys && has_filter,
            "--translate-keys does not work with a record filter (--keep-…, --drop-…); leave out one of the two",
        ),
    ];
    match mistakes.into_iter().find(|(is_made, _)| *is_made) {
        Some((_, text)) => Err(RequestError::Invalid(text.to_owned())),
        None => super::consistent::check_options(options),
    }
}

/// Refuses a filter among routes that offer a record several paths. It takes only one, and could be dropped there
/// although another one would copy it.
pub fn check_paths(state: &State, route: &RouteName, settings: &RouteSettings) -> Result<(), RequestError> {
    let Some(filtered) = state.filter_among_several_paths(route, settings) else { return Ok(()) };
    Err(RequestError::Conflict(format!(
        "route {route}: with --provenance header, records could reach a cluster on several paths, and take only one of \
         them; that does not work with the record filter of route {filtered}; remove the filter, or one of the paths"
    )))
}

/// Changes `--schemas`, and ends the options that only the previous value had.
pub fn set_schemas(options: &mut RouteOptions, schemas: Schemas) {
    // `translate` needs no context at the target, but it must go on reading that of the source.
    let begins_translation = schemas == Schemas::Translate && options.schemas != schemas;
    let has_source_context = Contexts::parse(&options.schema_context).is_ok_and(|contexts| contexts.source.is_some());
    options.schemas = schemas;
    options.translate_keys &= schemas == Schemas::Translate;
    if schemas == Schemas::None || (begins_translation && !has_source_context) {
        options.schema_context.clear();
    }
    if schemas == Schemas::None {
        options.subjects.clear();
        options.schema_topics.clear();
        options.schemaless_topics.clear();
        options.ignore_schema_id.clear();
    }
}

/// Notes on the filter of a new route, or on a changed filter.
pub fn filter_notes(options: &RouteOptions) -> Vec<String> {
    let mut notes = Vec::new();
    if options.drop_tombstones {
        notes
            .push("with --drop-tombstones, a compacted target topic keeps the keys that the source deletes".to_owned());
    }
    let headers = options.keep_header.iter().chain(&options.drop_header);
    let header_patterns = headers.filter_map(|header| Some(header.split_once('=')?.1));
    let key_patterns = options.keep_key.iter().chain(&options.drop_key).map(String::as_str);
    for pattern in header_patterns.chain(key_patterns) {
        if pattern.starts_with('^') && !pattern.ends_with(['$', '*', '+']) {
            let prefix = shell::word(&format!("{pattern}.*"));
            notes.push(format!(
                "{} must match a whole key or value; to match a prefix, give {prefix}",
                shell::word(&pattern)
            ));
        }
    }
    notes
}

pub fn update_notes(from: &RouteOptions, to: &RouteOptions) -> Vec<String> {
    let mut notes = Vec::new();
    if from.record_filter() != to.record_filter() {
        let note = "the new filter applies from the next record of each partition on; earlier copies stay, and \
                    dropped records are not copied afterwards";
        notes.push(note.to_owned());
        notes.extend(filter_notes(to));
    }
    let has_valid_ids =
        matches!(from.schemas, Schemas::Copy | Schemas::Translate) && from.schema_context == to.schema_context;
    if !has_valid_ids && to.schemas == Schemas::Translate {
        let note = "earlier copies keep their schema ids; to see those that are not valid at the target: \
                    `replisome status`";
        notes.push(note.to_owned());
    } else if from.schemas == Schemas::Translate && matches!(to.schemas, Schemas::None | Schemas::Check) {
        notes.push(
            "further copies keep the schema ids of the source, so consumers at the target can misread them".to_owned(),
        );
    }
    if from.translate_keys != to.translate_keys {
        notes.push(
            "keys change their bytes, so further copies do not replace earlier ones in a compacted topic".to_owned(),
        );
    }
    notes
}
