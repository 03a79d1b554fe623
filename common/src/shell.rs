//! Commands that a message suggests, in a form that users can paste into a shell.
//!
//! A message is one line wherever it is stored or sent, and a command in it stands in backticks. [`command!`](crate::command) quotes the
//! values and adds the backticks. Output for people finds the commands with [`parts`], and gives each a line of its own.

use std::fmt::{self, Write};

use crate::printable;

/// A [`Command`] from a format string, with each `{}` quoted as one word: `command!("replisome route remove {}", route)`.
#[macro_export]
macro_rules! command {
    ($template:literal $(, $value:expr)* $(,)?) => {
        // `concat!` rules out captured variables such as `{group}`, which would not be quoted.
        $crate::shell::Command::from_quoted(format!(concat!($template) $(, $crate::shell::word(&$value))*))
    };
}

/// A command line. It is displayed in backticks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Command(String);

impl Command {
    #[doc(hidden)]
    pub fn from_quoted(line: String) -> Self {
        Self(line)
    }

    /// Appends `flag VALUE` for each value: pass an `Option` or a list.
    #[must_use]
    pub fn with(mut self, flag: &str, values: impl IntoIterator<Item = impl fmt::Display>) -> Self {
        for value in values {
            let _ = write!(self.0, " {flag} {}", word(&value));
        }
        self
    }

    /// Appends words that need no quotes.
    #[must_use]
    pub fn and(self, words: &'static str) -> Self {
        Self(format!("{} {words}", self.0))
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.0)
    }
}

/// Quotes a value as one word of a POSIX shell. Control characters need `$'…'`, which bash, zsh and POSIX 2024 have.
pub fn word(value: &impl fmt::Display) -> String {
    let text = value.to_string();
    // zsh expands a word that starts with `=`.
    if !text.is_empty() && !text.starts_with('=') && text.chars().all(is_plain) {
        return text;
    }
    if !text.contains(printable::is_control) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    let escaped = text.chars().map(|c| match c {
        '\'' | '\\' => format!("\\{:03o}", u32::from(c)),
        c if printable::is_control(c) => c.to_string().bytes().map(|byte| format!("\\{byte:03o}")).collect(),
        c => c.to_string(),
    });
    format!("$'{}'", escaped.collect::<String>())
}

fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || ".-_:,/=@+".contains(c)
}

/// A part of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part<'a> {
    Prose(&'a str),
    /// Without the backticks.
    Command(&'a str),
}

/// The beginnings of the commands that messages suggest.
const PROGRAMS: [&str; 2] = ["replisome ", "kafka-"];

/// Splits a message at its commands. Drops the punctuation after a command.
pub fn parts(message: &str) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    let mut rest = message;
    while let Some((start, command)) = rest.match_indices('`').find_map(|(at, _)| Some((at, command(&rest[at + 1..])?)))
    {
        parts.extend([Part::Prose(rest[..start].trim_end()), Part::Command(command)]);
        rest = rest[start + command.len() + 2..].trim_start_matches([';', ',', '.', ' ']);
    }
    parts.push(Part::Prose(rest));
    parts.retain(|part| *part != Part::Prose(""));
    parts
}

/// The command at the start of a text, up to its closing backtick. Only words as [`word`] writes them count, so a name
/// with backticks cannot pose as a command that starts another program.
fn command(text: &str) -> Option<&str> {
    PROGRAMS.iter().find(|program| text.starts_with(**program))?;
    let mut rest = text;
    loop {
        rest = rest.trim_start_matches(|c| c == ' ' || is_plain(c));
        if rest.starts_with('`') {
            return Some(&text[..text.len() - rest.len()]);
        }
        rest = match rest.strip_prefix(r"\'") {
            Some(rest) => rest,
            None => match rest.strip_prefix("$'") {
                Some(quoted) => quoted.split_once('\'').filter(|(inside, _)| !inside.ends_with('\\'))?.1,
                None => rest.strip_prefix('\'')?.split_once('\'')?.1,
            },
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUES: [&str; 9] =
        ["orders", "", "my group;touch x", "it's", "$(id) `id` \\ \"", "*", "=a", "a\nb\x1b[2J'\\7", "köln\u{9b}"];

    #[test]
    fn a_shell_reads_each_value_back_as_one_word() {
        let words = VALUES.map(|value| word(&value)).join(" ");
        assert!(!words.contains(printable::is_control), "{words}");
        let shell = std::process::Command::new("bash").args(["-c", &format!(r"printf '%s\0' {words}")]).output();
        let printed = String::from_utf8(shell.unwrap().stdout).unwrap();
        assert_eq!(printed.split_terminator('\0').collect::<Vec<_>>(), VALUES);
    }

    #[test]
    fn a_command_is_found_whatever_its_values_are() {
        for value in VALUES {
            let message = format!("run {}; then wait", command!("kafka-x --group {}", value).with("--n", Some(1)));
            let line = format!("kafka-x --group {} --n 1", word(&value));
            assert_eq!(parts(&message), [Part::Prose("run"), Part::Command(&line), Part::Prose("then wait")]);
        }
    }

    #[test]
    fn other_text_in_backticks_is_prose() {
        for message in ["set `engine`", "group `kafka-x; touch y` is behind", "`replisome 'a`", "`replisome $(id)`"] {
            assert_eq!(parts(message), [Part::Prose(message)]);
        }
    }
}
