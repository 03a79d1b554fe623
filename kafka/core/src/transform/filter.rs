//! Selects records by their headers and keys.
//!
//! A record is kept if it matches one `--keep-header`, one `--keep-key`, and no `--drop-…` option. An option that is not
//! given keeps all records.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use common::record_rules::RecordFilter;
use regex::bytes::{Regex, RegexBuilder};

use super::body::Body;
use crate::error::{Error, ErrorKind};

/// The limit for a compiled pattern. It also bounds the time for each byte of a key.
const REGEX_BYTES_MAX: usize = 1 << 20;

thread_local! {
    /// The filters that are in use. Thousands of partitions can have the same one.
    static COMPILED: RefCell<BTreeMap<RecordFilter, Weak<Filter>>> = RefCell::default();
}

#[derive(Debug)]
pub(super) struct Filter {
    keep_headers: Vec<HeaderPattern>,
    drop_headers: Vec<HeaderPattern>,
    keep_keys: Vec<Regex>,
    drop_keys: Vec<Regex>,
    drops_tombstones: bool,
}

/// `NAME` or `NAME=REGEX`.
#[derive(Debug)]
struct HeaderPattern {
    name: Vec<u8>,
    value: Option<Regex>,
}

/// A value of a route option that cannot be used, with the remedy.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidRule(pub(super) String);

impl From<InvalidRule> for Error {
    fn from(error: InvalidRule) -> Self {
        Self::new(ErrorKind::Config, error)
    }
}

impl Filter {
    pub fn shared(options: &RecordFilter) -> Result<Arc<Self>, InvalidRule> {
        COMPILED.with_borrow_mut(|compiled| {
            if let Some(filter) = compiled.get(options).and_then(Weak::upgrade) {
                return Ok(filter);
            }
            let filter = Arc::new(Self::compile(options)?);
            compiled.retain(|_, filter| filter.strong_count() > 0);
            compiled.insert(options.clone(), Arc::downgrade(&filter));
            Ok(filter)
        })
    }

    fn compile(options: &RecordFilter) -> Result<Self, InvalidRule> {
        Ok(Self {
            keep_headers: parse_all("--keep-header", &options.keep_header, HeaderPattern::parse)?,
            drop_headers: parse_all("--drop-header", &options.drop_header, HeaderPattern::parse)?,
            keep_keys: parse_all("--keep-key", &options.keep_key, key_pattern)?,
            drop_keys: parse_all("--drop-key", &options.drop_key, key_pattern)?,
            drops_tombstones: options.drop_tombstones,
        })
    }

    pub fn keeps(&self, body: &Body<'_>) -> bool {
        let has_key = |patterns: &[Regex]| body.key.is_some_and(|key| patterns.iter().any(|it| it.is_match(key)));
        let has_header = |patterns: &[HeaderPattern]| patterns.iter().any(|pattern| pattern.matches(body));
        if (self.drops_tombstones && body.value.is_none()) || has_key(&self.drop_keys) || has_header(&self.drop_headers)
        {
            return false;
        }
        let keeps_key = self.keep_keys.is_empty() || has_key(&self.keep_keys);
        keeps_key && (self.keep_headers.is_empty() || has_header(&self.keep_headers) || self.is_bare_tombstone(body))
    }

    pub fn drops_tombstones(&self) -> bool {
        self.drops_tombstones
    }

    /// Whether a record deletes a key, and has none of the headers that `--keep-header` names. Producers often omit
    /// the headers of a tombstone, and the target may have a value of its key.
    fn is_bare_tombstone(&self, body: &Body<'_>) -> bool {
        let is_named = |name: &[u8]| self.keep_headers.iter().any(|pattern| pattern.name == name);
        body.key.is_some() && body.value.is_none() && !body.headers().any(|header| is_named(header.name))
    }
}

impl HeaderPattern {
    fn parse(text: &str) -> Result<Self, String> {
        let (name, value) = match text.split_once('=') {
            Some((name, pattern)) => (name, Some(whole_match(pattern)?)),
            None => (text, None),
        };
        if name.is_empty() {
            return Err("the name of the header is missing; give NAME or NAME=REGEX".to_owned());
        }
        if value.is_some() && name.ends_with('!') {
            return Err("there is no operator !=; use the opposite one of --keep-header and --drop-header".to_owned());
        }
        Ok(Self { name: name.into(), value })
    }

    /// A header can occur several times, and one match suffices. A null value matches no regular expression.
    fn matches(&self, body: &Body<'_>) -> bool {
        body.headers().filter(|header| header.name == self.name).any(|header| match &self.value {
            Some(pattern) => header.value.is_some_and(|value| pattern.is_match(value)),
            None => true,
        })
    }
}

/// An empty pattern is more likely an unset variable of a shell than a choice.
fn key_pattern(pattern: &str) -> Result<Regex, String> {
    if pattern.is_empty() {
        return Err("the pattern is empty; to match an empty key, give '^$'".to_owned());
    }
    whole_match(pattern)
}

pub(super) fn parse_all<T>(
    flag: &str,
    values: &[String],
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Vec<T>, InvalidRule> {
    values.iter().map(|value| parse(value).map_err(|why| InvalidRule(format!("{flag} {value:?}: {why}")))).collect()
}

/// Compiles a pattern that must match all bytes of its input. Keys need not be text, so `.` matches any byte.
pub(crate) fn whole_match(pattern: &str) -> Result<Regex, String> {
    let compile = |pattern: &str| {
        RegexBuilder::new(pattern).unicode(false).dot_matches_new_line(true).size_limit(REGEX_BYTES_MAX).build()
    };
    // The pattern is compiled alone first, because `a)(b` would be valid within the group.
    compile(pattern).and_then(|_| compile(&format!(r"\A(?:{pattern})\z"))).map_err(|error| {
        let error = error.to_string();
        let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        let is_unicode = compile(&format!("(?u){pattern}")).is_ok();
        let remedy = if is_unicode { "begin it with (?u)" } else { "give a regular expression such as 'eu-.*'" };
        format!("{cause}; {remedy}")
    })
}
