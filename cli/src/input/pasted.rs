//! Names what a web page, a chat or a word processor has put into a text. No result shows a part of the text, which can
//! have secrets. Pure.

use common::text::Place;

pub const FENCE: &str = "a Markdown code fence: keep only the text between the fences";

/// What to append to a TOML error at this byte offset. Empty if its line has no such cause.
pub fn toml_hint(text: &str, offset: usize) -> String {
    let line = text.lines().nth(Place::of(text, offset).line - 1).unwrap_or_default();
    if is_fence(line.trim_start()) {
        return format!("; the line is {FENCE}");
    }
    let mut open_quote = None;
    // Any character is valid in a string, but one may have been meant to close it.
    let mut in_open_string = None;
    for (index, char) in line.chars().enumerate() {
        let hint = lookalike(char).map(|what| format!("; column {} has {what}", index + 1));
        match (open_quote, hint) {
            (None, Some(hint)) => return hint,
            (None, None) if char == '#' => break,
            (None, None) if matches!(char, '"' | '\'') => open_quote = Some(char),
            (Some(quote), _) if char == quote => {
                open_quote = None;
                in_open_string = None;
            }
            (_, hint) => in_open_string = hint.or(in_open_string),
        }
    }
    in_open_string.unwrap_or_default()
}

pub fn is_fence(text: &str) -> bool {
    text.starts_with("```") || text.starts_with("~~~")
}

/// Describes a character that looks like another one, or like none.
pub fn lookalike(char: char) -> Option<String> {
    let (name, remedy) = match char {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a non-breaking space", "replace it by a plain space"),
        _ if char.is_whitespace() && !char.is_ascii() => ("a typographic space", "replace it by a plain space"),
        '\u{200b}'..='\u{200f}' | '\u{ad}' | '\u{2060}' | '\u{feff}' => ("an invisible character", "remove it"),
        '\u{2018}'..='\u{201f}' | '«' | '»' => ("a typographic quote", "replace it by a straight quote"),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", "replace it by a hyphen"),
        _ => return None,
    };
    Some(format!("{name} (U+{:04X}): {remedy}", u32::from(char)))
}
