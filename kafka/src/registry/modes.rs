//! Changes the modes of the target's subjects. The mode of a whole registry or context is never changed.
//!
//! A subject of a topic stays in IMPORT mode from its first import until `make_writable`, so that no application at the
//! target takes the source's next version. Any other subject is in that mode only during a write.

use std::collections::BTreeSet;

use common::ids::TopicName;

use super::client::Registry;
use super::names::{is_key_or_value, topic_of};
use super::registries::Registries;
use super::report::Report;
use super::threads;
use crate::error::{Error, ErrorKind};

const IMPORT: &str = "IMPORT";
const READWRITE: &str = "READWRITE";
/// The subject whose mode is tried if nothing is missing. It gets no version.
const SCRATCH_SUBJECT: &str = "replisome-import-check";

/// Checks without a write that the target has modes, and contexts if the route needs them.
///
/// # Errors
/// `Unsupported` if it has not.
pub fn check_import(registries: &Registries) -> Result<(), Error> {
    registries.target.default_mode()?.ok_or_else(|| no_import_mode(&registries.target))?;
    registries.target.check_context()
}

/// Puts a subject into IMPORT mode and back. Karapace tells its mode, but cannot change it.
///
/// # Errors
/// `Unsupported` if the target refuses that.
pub fn try_import(registries: &Registries, report: &Report) -> Result<(), Error> {
    let subject = report.first_pending_subject().unwrap_or(SCRATCH_SUBJECT);
    let was_writable = begin_import(&registries.target, subject)?;
    if was_writable { end_import(&registries.target, subject) } else { Ok(()) }
}

/// Ends the IMPORT mode of the subjects of these target topics, and of the shared ones in the route's last report.
/// Needs no source. Returns a note if the target still refuses new subjects.
///
/// # Errors
/// If a subject may still be in that mode.
pub fn make_writable(
    registries: &Registries,
    topics: &BTreeSet<TopicName>,
    report: &Report,
) -> Result<Option<String>, Error> {
    let target = &registries.target;
    let Some(default_mode) = target.default_mode()? else { return Ok(None) };
    let mut subjects = target.subjects()?.names;
    subjects.retain(|subject| {
        let topic = topic_of(subject).and_then(|topic| topic.parse::<TopicName>().ok());
        topic.is_some_and(|topic| topics.contains(&topic))
            || (registries.patterns.matches(subject) && !is_key_or_value(subject))
    });
    // A writer that was killed can have left a shared subject in that mode, or one without a version.
    let shared = report.subjects.iter().filter(|(_, found)| found.topic.is_none());
    subjects.extend(shared.map(|(subject, _)| subject.target.clone()));
    subjects.extend(topics.iter().flat_map(|topic| [format!("{topic}-key"), format!("{topic}-value")]));
    let results = threads::map(&Vec::from_iter(subjects), |subject| match target.mode(subject)? {
        Some(mode) if mode == IMPORT => end_import(target, subject),
        None if default_mode == IMPORT => end_import(target, subject),
        _ => Ok(()),
    });
    results.into_iter().collect::<Result<(), Error>>()?;
    let note = format!("{target} has the default mode {default_mode}; for new subjects, set it to {READWRITE}");
    Ok((default_mode != READWRITE).then_some(note))
}

/// Returns whether it has changed the mode. The error is `Unsupported` if the target refuses that.
pub(super) fn begin_import(target: &Registry, subject: &str) -> Result<bool, Error> {
    target.check_context()?;
    match effective_mode(target, subject)?.as_str() {
        IMPORT => return Ok(false),
        READWRITE => {}
        other => {
            let text = format!("{target} has subject {subject} in mode {other}; set it to {READWRITE} or {IMPORT}");
            return Err(Error::new(ErrorKind::Unsupported, text));
        }
    }
    match target.set_mode(subject, Some(IMPORT)) {
        Err(error) if is_refusal(&error) => Err(no_import_mode(target)),
        Err(error) => Err(error),
        Ok(()) if effective_mode(target, subject)? == IMPORT => Ok(true),
        Ok(()) => Err(no_import_mode(target)),
    }
}

pub(super) fn end_import(target: &Registry, subject: &str) -> Result<(), Error> {
    // Without a mode of its own, the subject follows later changes of the default.
    for mode in [None, Some(READWRITE)] {
        match target.set_mode(subject, mode) {
            Err(error) if mode.is_none() && is_refusal(&error) => continue,
            result => result?,
        }
        if effective_mode(target, subject)? == READWRITE {
            return Ok(());
        }
    }
    Err(Error::new(ErrorKind::Other, format_args!("{target} keeps subject {subject:?} in {IMPORT} mode")))
}

pub(super) fn has_own_import_mode(target: &Registry, subject: &str) -> Result<bool, Error> {
    Ok(target.mode(subject)?.as_deref() == Some(IMPORT))
}

fn effective_mode(target: &Registry, subject: &str) -> Result<String, Error> {
    match target.mode(subject)? {
        Some(mode) => Ok(mode),
        None => target.default_mode()?.ok_or_else(|| no_import_mode(target)),
    }
}

fn is_refusal(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::Unsupported | ErrorKind::InvalidConfig)
}

fn no_import_mode(target: &Registry) -> Error {
    let text = format!("{target} has no {IMPORT} mode, so it cannot keep schema ids; use --schemas translate");
    Error::new(ErrorKind::Unsupported, text)
}
