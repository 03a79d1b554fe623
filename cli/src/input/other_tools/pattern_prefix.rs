//! Rewrites a regular expression for names with a prefix into expressions for the names without it. Pure.
//!
//! | pattern | without `west.` |
//! | --- | --- |
//! | `west\.test-.*` | `test-.*` |
//! | `.*\.logs` | `.*\.logs` and `logs` |
//! | `logs` | none |
//!
//! The results are Antimirov's partial derivatives. They are computed on the text, so that users recognise them.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use super::regex_router::constant;

/// Bounds the depth of the recursion.
const PATTERN_BYTES_MAX: usize = 1_000;
/// Each step compiles a small expression. A usual pattern takes a few steps for each character of the prefix.
const STEPS_MAX: usize = 2_000;

/// The syntax for one character of a name.
const ATOM: &str = r"[\w.-]|\\[dw._-]|\[\^?(?:[\w.-]|\\[dw._-])+\]";
/// In these patterns, each parenthesis and each bar is an operator, and nothing depends on the text before it.
static SUPPORTED: LazyLock<Regex> =
    LazyLock::new(|| constant(&format!(r"^(?:[(|]|(?:{ATOM}|\))(?:[*+?]\??|\{{[0-9,]+\}})?)*$")));
static FIRST_ATOM: LazyLock<Regex> = LazyLock::new(|| constant(&format!("^(?:{ATOM})")));

/// Returns patterns of which one matches a whole name if and only if `pattern` matches the prefix with this name.
/// `None` if the pattern is too complex.
pub fn strip(pattern: &str, prefix: &str) -> Option<Vec<String>> {
    if prefix.is_empty() {
        return Some(vec![pattern.to_owned()]);
    }
    let pattern = pattern.trim_start_matches('^').trim_end_matches('$').replace("(?:", "(");
    if pattern.len() > PATTERN_BYTES_MAX || !SUPPORTED.is_match(&pattern) {
        return None;
    }
    let mut steps_left = STEPS_MAX;
    let mut patterns = BTreeSet::from([pattern]);
    for character in prefix.chars() {
        for pattern in std::mem::take(&mut patterns) {
            patterns.extend(derivatives(&pattern, character, &mut steps_left)?);
        }
    }
    // No name is empty.
    patterns.remove("");
    Some(patterns.into_iter().collect())
}

/// The patterns for what can follow the first character.
fn derivatives(pattern: &str, first: char, steps_left: &mut usize) -> Option<Vec<String>> {
    *steps_left = steps_left.checked_sub(1)?;
    if pattern.is_empty() {
        return Some(Vec::new());
    }
    if let Some((left, right)) = split_outside_groups(pattern, '|') {
        return Some([derivatives(left, first, steps_left)?, derivatives(right, first, steps_left)?].concat());
    }
    let (head, head_derivatives) = if let Some(opened) = pattern.strip_prefix('(') {
        let (inner, _) = split_outside_groups(opened, ')')?;
        (&pattern[..inner.len() + "()".len()], derivatives(inner, first, steps_left)?)
    } else {
        let atom = FIRST_ATOM.find(pattern)?.as_str();
        (atom, Vec::from_iter(matches(atom, &first.to_string())?.then(String::new)))
    };
    let after_head = &pattern[head.len()..];
    if after_head.starts_with('{') {
        return None;
    }
    let tail = after_head.trim_start_matches(['*', '+', '?']);
    let repetition = if after_head.starts_with(['*', '+']) { format!("{head}*") } else { String::new() };
    let mut found = Vec::from_iter(head_derivatives.iter().map(|rest| format!("{rest}{repetition}{tail}")));
    if after_head.starts_with(['*', '?']) || matches(head, "")? {
        found.extend(derivatives(tail, first, steps_left)?);
    }
    Some(found)
}

fn split_outside_groups(pattern: &str, separator: char) -> Option<(&str, &str)> {
    let mut depth = 0;
    for (index, character) in pattern.char_indices() {
        match character {
            _ if character == separator && depth == 0 => return Some((&pattern[..index], &pattern[index + 1..])),
            '(' => depth += 1,
            ')' => depth -= 1,
            _ => {}
        }
    }
    None
}

fn matches(pattern: &str, text: &str) -> Option<bool> {
    Some(Regex::new(&format!("^(?:{pattern})$")).ok()?.is_match(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_results_select_the_same_names() {
        let parts = ["", "a", r"\.", ".*", "[^.]+?", "b?", "(?:a|b.)+", "(|ab)", "|"];
        let names = ["a", "b", ".", "ab", "a.", "b.a", "ab.a"];
        for first in parts {
            for second in parts {
                for end in ["", r"\.a", ".*b"] {
                    let pattern = format!("{first}{second}{end}");
                    let stripped = strip(&pattern, "ab.").unwrap().join("|");
                    let [before, after] = [&pattern, &stripped].map(|text| constant(&format!("^(?:{text})$")));
                    for name in names {
                        let expected = before.is_match(&format!("ab.{name}"));
                        assert_eq!(after.is_match(name), expected, "{pattern} became {stripped}: {name}");
                    }
                }
            }
        }
    }

    #[test]
    fn other_syntax_and_endless_work_are_refused() {
        for pattern in ["(?i)west.*", ".*(?<!t.)a", r".*\ba", ".*(^a)", ".{5}a", "[(]", &".*".repeat(400)] {
            assert_eq!(strip(pattern, "west."), None, "{pattern}");
        }
    }
}
