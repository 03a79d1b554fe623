//! Runs the commands of a page of the manual in a shell, in their order, and compares their output with the page.
//!
//! A line that starts with `replisome` is a command. After `$ replisome`, the following lines are its output, in which `...`
//! stands for any words. Spacing, timestamps and durations may differ.

use std::collections::VecDeque;
use std::iter;
use std::path::Path;
use std::process::Command;

use crate::fleet::Fleet;
use crate::process;
use crate::scratch::Scratch;

/// The commands of a page that are still to be run.
pub struct Manual {
    examples: VecDeque<Example>,
    directory: Scratch,
    controllers: String,
    /// The commands whose output differs from the page, with that output.
    differences: Vec<String>,
}

struct Example {
    command: String,
    output: Option<String>,
}

impl Manual {
    pub fn new(page: &str, fleet: &Fleet) -> Self {
        let mut examples = VecDeque::new();
        let mut lines = page.lines().map(str::trim).peekable();
        while let Some(line) = lines.next() {
            if line.starts_with("replisome ") {
                examples.push_back(Example { command: line.to_owned(), output: None });
            } else if let Some(command) = line.strip_prefix("$ ") {
                let output = iter::from_fn(|| lines.next_if(|line| !line.starts_with("$ ") && *line != "```"));
                examples.push_back(Example {
                    command: command.to_owned(),
                    output: Some(Vec::from_iter(output).join("\n")),
                });
            }
        }
        Self {
            examples,
            directory: Scratch::new("manual"),
            controllers: fleet.addresses().join(","),
            differences: Vec::new(),
        }
    }

    /// The working directory of the commands.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Runs the next command, which must start with these words and succeed. Returns stdout and stderr as one text.
    #[track_caller]
    pub fn run(&mut self, words: &str) -> String {
        let Example { command, output: expected } = self.examples.pop_front().expect("the page has another command");
        assert!(command.starts_with(&format!("replisome {words}")), "the next command is: {command}");
        let script = format!("exec 2>&1; {}", command.replacen("replisome", "\"$0\"", 1));
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(process::binary());
        shell.current_dir(self.directory()).env("REPLISOME_CONTROLLERS", &self.controllers);
        let ended = shell.output().expect("run a shell");
        let output = String::from_utf8(ended.stdout).expect("text");
        let transcript = format!("$ {command}\n{output}");
        eprintln!("{transcript}");
        assert!(ended.status.success(), "`{command}`: {}", ended.status);
        if expected.is_some_and(|expected| !matches(&words_of(&expected), &words_of(&output))) {
            self.differences.push(transcript);
        }
        output
    }

    /// Asserts that all commands were run, and have printed what the page shows.
    #[track_caller]
    pub fn finish(self) {
        assert!(self.differences.is_empty(), "the page shows other output than:\n{}", self.differences.join("\n"));
        let left = Vec::from_iter(self.examples.iter().map(|example| &example.command));
        assert!(left.is_empty(), "not run: {left:?}");
    }
}

/// Replaces timestamps such as `2026-03-02T09:14:07Z`, and durations such as `4.2s`.
fn words_of(text: &str) -> Vec<&str> {
    let is_time = |word: &str| {
        let word = word.trim_matches(|letter: char| letter.is_ascii_punctuation());
        word.starts_with(|letter: char| letter.is_ascii_digit()) && word.ends_with(['Z', 's'])
    };
    text.split_whitespace().map(|word| if is_time(word) { "TIME" } else { word }).collect()
}

fn matches(expected: &[&str], found: &[&str]) -> bool {
    match expected {
        [] => found.is_empty(),
        ["...", rest @ ..] => (0..=found.len()).any(|skipped| matches(rest, &found[skipped..])),
        [word, rest @ ..] => found.first() == Some(word) && matches(rest, &found[1..]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_spacing_times_and_omitted_words_may_differ() {
        let is_shown = |output| matches(&words_of("...\n250 records (RPO 4.2s)"), &words_of(output));
        assert!(is_shown("would lose  250 records (RPO 900ms)"));
        assert!(!is_shown("251 records (RPO 4.2s)"));
        assert!(!is_shown("250 records (RPO unknown)"));
        assert!(!is_shown("250 records (RPO 4.2s) and more"));
    }
}
