//! Guesses what an operator has meant by a pattern without a match.

use std::collections::BTreeSet;

use common::config::NameFilter;
use common::plural::listed_up_to;
use common::shell::word;

use crate::name_matcher::NameMatcher;
use crate::pattern_syntax::{from_glob, literal};

const EXAMPLES_MAX: usize = 3;

pub fn matching<'a>(pattern: &str, names: &'a BTreeSet<String>) -> impl Iterator<Item = &'a String> + use<'a> {
    let matcher = NameMatcher::new(&NameFilter { include: vec![pattern.to_owned()], exclude: Vec::new() });
    names.iter().filter(move |name| matcher.as_ref().is_ok_and(|matcher| matcher.selects(name) != Ok(false)))
}

/// Some of the names that the pattern matches, if there are any.
pub fn examples(pattern: &str, names: &BTreeSet<String>) -> Option<String> {
    Some(listed_up_to(EXAMPLES_MAX, matching(pattern, names).map(word))).filter(|list| !list.is_empty())
}

pub fn glob(pattern: &str, names: &BTreeSet<String>) -> Option<String> {
    let regex = from_glob(pattern)?;
    let examples = examples(&regex, names)?;
    Some(format!("a pattern is a regular expression, not a glob: write {} to match {examples}", word(&regex)))
}

pub fn letter_case(pattern: &str, names: &BTreeSet<String>) -> Option<String> {
    Some(format!("the letter case differs: did you mean {}?", examples(&format!("(?i){pattern}"), names)?))
}

/// Stray characters, a typo, or a part of a name.
pub fn spelling(pattern: &str, names: &BTreeSet<String>) -> Option<String> {
    stray_characters(pattern, names).or_else(|| typo(pattern, names)).or_else(|| part(pattern, names))
}

fn stray_characters(pattern: &str, names: &BTreeSet<String>) -> Option<String> {
    let examples = examples(&pattern.replace([' ', '\n', ';', '"', '\''], "|"), names)?;
    Some(format!("spaces, quotes and semicolons count as part of a name: did you mean {examples}?"))
}

/// For `ordres.*`, compares the beginnings of the names.
fn typo(pattern: &str, names: &BTreeSet<String>) -> Option<String> {
    let prefix = pattern.strip_suffix(".*").or_else(|| pattern.strip_suffix(".+"));
    let wanted = literal(prefix.unwrap_or(pattern))?.to_lowercase();
    let distance_max = wanted.len() / 3;
    let distance = |name: &str| {
        let lengths = if prefix.is_some() { wanted.len() - 1..=wanted.len() + 1 } else { name.len()..=name.len() };
        let close = lengths.filter(|length| length.abs_diff(wanted.len()) <= distance_max);
        close.filter_map(|length| Some(strsim::osa_distance(&wanted, &name.get(..length)?.to_lowercase()))).min()
    };
    let (distance, nearest) = names.iter().filter_map(|name| Some((distance(name)?, name))).min()?;
    (distance <= distance_max).then(|| format!("did you mean {}?", word(nearest)))
}

fn part(pattern: &str, names: &BTreeSet<String>) -> Option<String> {
    [format!("{pattern}.*"), format!(".*{pattern}")].into_iter().find_map(|wider| {
        let examples = examples(&wider, names)?;
        Some(format!("a pattern must match the whole name: write {} to match {examples}", word(&wider)))
    })
}
