//! Parses JSON and YAML, and names the usual mistakes of a text that was copied from a web page or a chat. No error shows a
//! part of the text, which can have secrets. Pure.

use common::text::Place;
use serde_json::Value;

use crate::input::pasted::{FENCE, is_fence, lookalike};

const TAB: &str = "a tab: YAML allows only spaces for indentation";

/// Whether a text is meant as JSON, also if something else comes first.
pub fn has_json(text: &str) -> bool {
    let is_json = |line: &str| {
        line.starts_with('{') || (!line.starts_with(['#', '!']) && line.replace(' ', "").contains("connector.class\":"))
    };
    text.contains('}') && text.lines().map(str::trim_start).any(is_json)
}

pub fn json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| match json_mistake(text, &error) {
        Some(mistake) => format!("is no valid JSON: {mistake}"),
        None => format!("is no valid JSON: {error}"),
    })
}

fn json_mistake(text: &str, error: &serde_json::Error) -> Option<String> {
    let line_start: usize = text.split_inclusive('\n').take(error.line().checked_sub(1)?).map(str::len).sum();
    let offset = text.floor_char_boundary(line_start + error.column().checked_sub(1)?);
    let (before, rest) = text.split_at(offset);
    let mistake = match rest.chars().next().filter(|_| !error.is_eof())? {
        _ if is_fence(rest) => FENCE.to_owned(),
        _ if before.ends_with('\\') => "a single backslash: JSON needs two".to_owned(),
        '#' | '/' => "a comment: JSON has none, so remove it".to_owned(),
        other if lookalike(other).is_some() => lookalike(other)?,
        _ if !before.contains(['{', '[']) => "text before the JSON, such as a command: remove it".to_owned(),
        '\'' => "a single quote: JSON needs double quotes".to_owned(),
        _ => return None,
    };
    Some(format!("{}: {mistake}", Place::of(text, offset)))
}

/// All documents of the text.
pub fn yaml(text: &str) -> Result<Vec<Value>, String> {
    let invalid = |mistake: String| format!("is no valid YAML: {mistake}");
    // YAML would take these characters for a part of a key or a value, and the import would miss that setting.
    if let Some(mistake) = first_mistake(text, lookalike_in_structure) {
        return Err(invalid(mistake));
    }
    serde_saphyr::from_multiple(text).map_err(|error| {
        let place = error.location().map(|at| format!("line {}, column {}: ", at.line(), at.column()));
        let of_parser = || format!("{}{}", place.unwrap_or_default(), parser_mistake(&error.to_string()));
        invalid(first_mistake(text, |line| yaml_mistake(line).map(str::to_owned)).unwrap_or_else(of_parser))
    })
}

/// Searches the lines that are no comments.
fn first_mistake(text: &str, find: impl Fn(&str) -> Option<String>) -> Option<String> {
    let mut lines = text.lines().enumerate().filter(|(_, line)| !line.trim_start_matches(' ').starts_with('#'));
    lines.find_map(|(index, line)| Some(format!("line {}: {}", index + 1, find(line)?)))
}

/// Looks at the indentation, the key, and both ends of the value.
fn lookalike_in_structure(line: &str) -> Option<String> {
    let line = line.split(" #").next()?.trim_end_matches(' ');
    let content = line.trim_start_matches([' ', '-']);
    let after_key = content.trim_start_matches(|char: char| char.is_ascii_alphanumeric() || "._-/".contains(char));
    let start = after_key.trim_start_matches([':', ' ']).chars().next();
    let end = line.chars().next_back().filter(|char| char.is_whitespace());
    start.into_iter().chain(end).find_map(lookalike)
}

/// The likely cause, if a text with this line cannot be parsed.
fn yaml_mistake(line: &str) -> Option<&'static str> {
    if is_fence(line.trim_start()) {
        Some(FENCE)
    } else if line.trim_start_matches([' ', '-']).starts_with('\t') {
        Some(TAB)
    } else if line.contains(":\t") {
        Some("a tab after a colon: replace it by a space")
    } else if line.contains("{{") {
        Some("a template: render it first, for example with helm template")
    } else {
        None
    }
}

/// The parser's own message can quote the text.
fn parser_mistake(message: &str) -> &'static str {
    let summary = message.lines().next().unwrap_or_default();
    let causes = [
        ("duplicate", "a key is given twice: remove one, or put --- between two resources"),
        ("budget", "it is too large or too deeply nested: keep only the resources of MirrorMaker 2"),
        ("escape", "a backslash in double quotes: use single quotes"),
        ("anchor", "a value starts with * or &: put it in single quotes"),
    ];
    let cause = causes.into_iter().find(|(word, _)| summary.contains(word));
    cause.map_or("check the indentation, the quotes and the brackets here and in the line before", |(_, cause)| cause)
}
