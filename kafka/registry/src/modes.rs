//! Changes the modes of the target's subjects. The mode of a whole registry or context is never changed.
//!
//! A subject of a topic stays in IMPORT mode from its first import until `make_writable`, so that no application at the
//! target takes the source's next version. Any other subject is in that mode only during a write, or by `locks`.

use std::collections::BTreeSet;

use common::ids::TopicName;
use kafka_core::error::{Error, ErrorKind};
use kafka_core::schema_names::{is_key_or_value, topic_of};

use crate::client::Registry;
use crate::reader::Reader;
use crate::registries::Registries;
use crate::report::Report;
use crate::{is_outage, threads};

pub(super) const IMPORT: &str = "IMPORT";
pub(super) const READWRITE: &str = "READWRITE";
/// The subject whose mode is tried. It gets no version, so a crash during the trial locks no application out.
pub(super) const SCRATCH_SUBJECT: &str = "replisome-import-check";

/// What reads show about the IMPORT mode of a registry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ImportSupport {
    /// Only a write would show `mode.mutability=false`.
    Likely,
    Absent,
    Unknown,
}

/// Checks without a write that the target has modes, and contexts if the route needs them.
///
/// # Errors
/// `Unsupported` if it has not.
pub fn check_import(registries: &Registries) -> Result<(), Error> {
    required_default_mode(&registries.target)?;
    registries.target.check_context()
}

/// Puts a scratch subject into IMPORT mode and back.
///
/// # Errors
/// `Unsupported` if the target refuses that, or has made a missing subject read-only.
pub fn try_import(registries: &Registries, report: &Report) -> Result<(), Error> {
    let target = &registries.target;
    if let Some(subject) = report.first_pending_subject() {
        let is_prepared = detect_import_mode(target, subject)? || required_default_mode(target)? != READWRITE;
        if is_prepared {
            // An operator has set the modes, so the registry has them.
            return Ok(());
        }
    }
    // Another trial would end the mode before this one has seen it.
    let _guard = registries.write_lock.lock();
    if begin_import(target, SCRATCH_SUBJECT)? || detect_own_import_mode(target, SCRATCH_SUBJECT)? {
        end_import(target, SCRATCH_SUBJECT)?;
    }
    Ok(())
}

/// What `try_import` would find, as far as that shows without a change.
///
/// # Errors
/// As for `try_import`.
pub fn foresee_import(registries: &Registries, report: &Report) -> Result<(), Error> {
    let target = &registries.target;
    let subject = report.first_pending_subject().unwrap_or(SCRATCH_SUBJECT);
    if detect_import_mode(target, subject)? || target.import_support()? != ImportSupport::Absent {
        Ok(())
    } else {
        Err(no_import_mode(target))
    }
}

/// Why the target would refuse the schemas that `translate` registers. If the route has `copy` so far, the mode of its
/// subjects is its own, and the leader ends it.
///
/// # Errors
/// If it does not respond.
pub fn registration_obstacle(
    registries: &Registries,
    report: &Report,
    has_copy: bool,
) -> Result<Option<String>, Error> {
    let target = &registries.target;
    let subject = if has_copy { None } else { report.first_pending_subject() };
    let mode = refusing_mode(target, subject)?;
    Ok(mode.map(|mode| format!("{target} takes no new schemas in mode {mode}, so their records wait")))
}

/// The mode of a subject, or else that of new subjects, unless it is READWRITE. The scratch subject does not show the
/// latter, because the trial of another route can have it in IMPORT mode.
pub(super) fn refusing_mode(target: &Registry, subject: Option<&str>) -> Result<Option<String>, Error> {
    let mode = match subject {
        Some(subject) => visible_mode(target, subject)?,
        None => if_visible(target.default_mode())?.flatten(),
    };
    Ok(mode.filter(|mode| mode != READWRITE))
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
    let subjects = subjects_at_target(registries, topics, report)?;
    let results = threads::map(&Vec::from_iter(subjects), |subject| match target.mode(subject)? {
        Some(mode) if mode == IMPORT => end_import(target, subject),
        None if default_mode == IMPORT => end_import(target, subject),
        _ => Ok(()),
    });
    results.into_iter().collect::<Result<(), Error>>()?;
    let note = format!("{target} has the default mode {default_mode}; for new subjects, set it to {READWRITE}");
    Ok((default_mode != READWRITE).then_some(note))
}

/// The subjects in which the applications of these target topics register schemas. Needs no source.
///
/// # Errors
/// If the target does not list its subjects.
pub fn subjects_at_target(
    registries: &Registries,
    topics: &BTreeSet<TopicName>,
    report: &Report,
) -> Result<BTreeSet<String>, Error> {
    let mut subjects = registries.target.subjects()?.names;
    subjects.retain(|subject| {
        belongs_to(subject, topics) || (registries.patterns.matches(subject) && !is_key_or_value(subject))
    });
    // A subject without a version can have a mode too.
    subjects.extend(shared_in(report));
    subjects.extend(topics.iter().flat_map(|topic| [format!("{topic}-key"), format!("{topic}-value")]));
    Ok(subjects)
}

/// The target's subjects that a writer of this route puts into IMPORT mode only for a write. Those of the target topics
/// in `importing` are left out, because a route keeps them in that mode.
///
/// # Errors
/// If a registry does not list its subjects.
pub fn shared_subjects(
    registries: &Registries,
    report: &Report,
    importing: &BTreeSet<TopicName>,
) -> Result<Vec<String>, Error> {
    // Workers also import the record names that they meet.
    let mut subjects = registries.target.subjects()?.names;
    subjects.retain(|subject| topic_of(subject).is_none());
    if !subjects.is_empty() {
        subjects = &subjects & &registries.source.subjects()?.names;
    }
    subjects.extend(shared_in(report));
    Ok(subjects.into_iter().filter(|subject| !belongs_to(subject, importing)).collect())
}

/// Ends the IMPORT mode that a killed writer has left. A writer that still runs sets it again.
///
/// # Errors
/// If a subject may still be in that mode.
pub fn end_left_imports(registries: &Registries, subjects: &[String]) -> Result<(), Error> {
    let target = &registries.target;
    let end =
        |subject: &String| if detect_own_import_mode(target, subject)? { end_import(target, subject) } else { Ok(()) };
    threads::map(subjects, end).into_iter().collect()
}

/// Ends the IMPORT mode of the subjects that the copies of these target topics use. Needs no source. Returns the other
/// subjects in that mode, except those of the topics in `importing`: only the source shows whether the route wrote them.
///
/// # Errors
/// If a subject may still be in that mode.
pub fn end_referenced_imports(
    registries: &Registries,
    topics: &BTreeSet<TopicName>,
    importing: &BTreeSet<TopicName>,
) -> Result<BTreeSet<String>, Error> {
    let target = &registries.target;
    let subjects = Vec::from_iter(target.subjects()?.names.into_iter().filter(|it| !belongs_to(it, importing)));
    let mut locked = BTreeSet::new();
    for found in
        threads::map(&subjects, |it| detect_own_import_mode(target, it).map(|is_locked| is_locked.then(|| it.clone())))
    {
        match found {
            // The route cannot have set that mode either.
            Err(error) if error.kind == ErrorKind::ClusterDenied => {}
            found => locked.extend(found?),
        }
    }
    let mut seen = BTreeSet::from_iter(subjects.into_iter().filter(|subject| belongs_to(subject, topics)));
    let mut unread = seen.clone();
    while !locked.is_empty() {
        let Some(subject) = unread.pop_first() else { break };
        if locked.remove(&subject) {
            end_import(target, &subject)?;
        }
        let history = Reader::new(target).history(&subject)?;
        for reference in history.iter().flat_map(|version| &version.schema.references) {
            if seen.insert(reference.subject.clone()) {
                unread.insert(reference.subject.clone());
            }
        }
    }
    Ok(locked)
}

fn shared_in(report: &Report) -> impl Iterator<Item = String> {
    let shared = report.subjects.iter().filter(|(_, found)| found.topic.is_none());
    shared.map(|(subject, _)| subject.target.clone())
}

fn belongs_to(subject: &str, topics: &BTreeSet<TopicName>) -> bool {
    let topic = topic_of(subject).and_then(|topic| topic.parse::<TopicName>().ok());
    topic.is_some_and(|topic| topics.contains(&topic))
}

/// Returns whether it has changed the mode. The error is `Unsupported` if the target refuses that.
pub(super) fn begin_import(target: &Registry, subject: &str) -> Result<bool, Error> {
    target.check_context()?;
    if detect_import_mode(target, subject)? {
        return Ok(false);
    }
    let error = match set_and_confirm(target, subject, IMPORT) {
        Ok(true) => return Ok(true),
        Ok(false) => no_import_mode(target),
        Err(error) if is_refusal(&error) => {
            let text = format!("{IMPORT} mode is refused by {error}; use --schemas translate");
            return Err(Error::new(ErrorKind::Unsupported, text));
        }
        Err(error) => error,
    };
    // The mode may be set although no response shows it. If this fails too, the leader ends it later.
    let _ = end_import(target, subject);
    Err(error)
}

pub(super) fn end_import(target: &Registry, subject: &str) -> Result<(), Error> {
    // A follower forwards each PUT, but a DELETE only if its own copy has the mode.
    if !set_and_confirm(target, subject, READWRITE)? {
        return Err(Error::new(ErrorKind::Other, format_args!("{target} keeps subject {subject:?} in {IMPORT} mode")));
    }
    if target.default_mode()?.as_deref() != Some(READWRITE) {
        return Ok(());
    }
    // Without a mode of its own, the subject follows later changes of the default.
    match target.set_mode(subject, None) {
        Err(error) if is_refusal(&error) => Ok(()),
        result => result,
    }
}

/// Returns whether a read has shown the new mode.
pub(super) fn set_and_confirm(target: &Registry, subject: &str, mode: &str) -> Result<bool, Error> {
    target.set_mode(subject, Some(mode))?;
    Ok(Registry::read_after_write(|| effective_mode(target, subject), |found| found.as_str() == mode)? == mode)
}

/// The error is `Unsupported` if the subject is read-only.
fn detect_import_mode(target: &Registry, subject: &str) -> Result<bool, Error> {
    match effective_mode(target, subject)?.as_str() {
        IMPORT => Ok(true),
        READWRITE => Ok(false),
        other => {
            let what = if subject == SCRATCH_SUBJECT { "is".to_owned() } else { format!("has subject {subject}") };
            let text = format!("{target} {what} in mode {other}; set it to {READWRITE} or {IMPORT}");
            Err(Error::new(ErrorKind::Unsupported, text))
        }
    }
}

/// `None` if the registry has no modes, or hides them from this user. `translate` needs neither.
pub(super) fn visible_mode(registry: &Registry, subject: &str) -> Result<Option<String>, Error> {
    if_visible(effective_mode(registry, subject))
}

fn if_visible<T>(mode: Result<T, Error>) -> Result<Option<T>, Error> {
    match mode {
        Err(error) if is_outage(&error) => Err(error),
        result => Ok(result.ok()),
    }
}

pub(super) fn detect_own_import_mode(target: &Registry, subject: &str) -> Result<bool, Error> {
    Ok(target.mode(subject)?.as_deref() == Some(IMPORT))
}

fn effective_mode(target: &Registry, subject: &str) -> Result<String, Error> {
    match target.mode(subject)? {
        Some(mode) => Ok(mode),
        None => required_default_mode(target),
    }
}

fn required_default_mode(target: &Registry) -> Result<String, Error> {
    target.default_mode()?.ok_or_else(|| no_import_mode(target))
}

fn is_refusal(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::Unsupported | ErrorKind::InvalidConfig)
}

fn no_import_mode(target: &Registry) -> Error {
    let text = format!("{target} has no {IMPORT} mode, so it cannot keep schema ids; use --schemas translate");
    Error::new(ErrorKind::Unsupported, text)
}
