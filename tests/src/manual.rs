//! Runs the commands of a page of the manual in a shell, in their order, and compares their output with the page.
//!
//! After a command with the prompt `$ `, the following lines are its output, in which `...` stands for any words.
//! Spacing, timestamps and durations may differ. Each command is printed with its real output.

use std::collections::VecDeque;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{fs, iter};

use crate::child::{self, Child};
use crate::fleet::Fleet;
use crate::process;
use crate::scratch::Scratch;

/// A command that runs longer fails. For example, a console consumer waits for ever if no record arrives.
const COMMAND_TIMEOUT: &str = "300s";

/// The commands of a page that are still to be run.
pub struct Manual {
    examples: VecDeque<Example>,
    directory: Scratch,
    /// The lines that set the variables of each command's shell.
    preamble: String,
    /// The commands whose output differs from the page, with that output.
    differences: Vec<String>,
}

struct Example {
    command: String,
    output: Option<String>,
}

impl Manual {
    /// Takes the lines that start with a prompt or with `replisome`, to run them against this fleet.
    pub fn new(page: &str, fleet: &Fleet) -> Self {
        let mut manual = Self::with_examples(parse(page, |line| line.starts_with("replisome ")));
        manual.preamble += &format!("export REPLISOME_CONTROLLERS={}\n", fleet.addresses().join(","));
        manual
    }

    /// Takes every command in the code blocks of a page that sets up its own fleet.
    pub fn with_all_commands(page: &str) -> Self {
        let blocks = page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
        Self::with_examples(blocks.flat_map(|(_language, code)| parse(code, |line| !line.is_empty())).collect())
    }

    fn with_examples(examples: Vec<Example>) -> Self {
        let directory = Scratch::new("manual");
        fs::create_dir(directory.path().join("bin")).expect("create a directory");
        symlink(process::binary(), directory.path().join("bin/replisome")).expect("link the binary");
        let preamble = "exec 2>&1\nexport PATH=\"$PWD/bin:$PATH\"\n".to_owned();
        Self { examples: examples.into(), directory, preamble, differences: Vec::new() }
    }

    /// The working directory of the commands.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Runs the next command, which must succeed. It must start with these words, or with `replisome` and these words.
    /// Returns stdout and stderr as one text.
    #[track_caller]
    pub fn run(&mut self, words: &str) -> String {
        self.run_and_compare(words, words_of)
    }

    /// Like [`Self::run`], for output with counts, sizes or ports that differ from run to run.
    #[track_caller]
    pub fn run_with_any_numbers(&mut self, words: &str) -> String {
        self.run_and_compare(words, words_without_numbers)
    }

    #[track_caller]
    fn run_and_compare(&mut self, words: &str, split: fn(&str) -> Vec<&str>) -> String {
        let Example { command, output: expected } = self.next_example(words);
        let output = self.shell(&command);
        let transcript = format!("$ {command}\n{output}");
        eprintln!("{transcript}");
        if expected.is_some_and(|expected| !matches(&split(&expected), &split(&output))) {
            self.differences.push(transcript);
        }
        output
    }

    /// Applies the next command, such as `export`, to all later ones.
    #[track_caller]
    pub fn set_variables(&mut self, words: &str) {
        let command = self.next_example(words).command;
        self.preamble += &format!("{command}\n");
    }

    /// Starts the next command, which runs until the result is dropped.
    #[track_caller]
    pub fn start(&mut self, words: &str) -> Child {
        let command = self.next_example(words).command;
        eprintln!("$ {command}\n");
        let mut shell = Command::new("sh");
        shell.arg("-ec").arg(format!("{}exec {}", self.preamble, command.trim_end_matches('&')));
        shell.current_dir(self.directory()).stdin(Stdio::null()).stdout(self.directory.log("background.log"));
        child::spawn(shell).expect("run a shell")
    }

    /// Leaves out the next command, such as a build.
    #[track_caller]
    pub fn skip(&mut self, words: &str) {
        self.next_example(words);
    }

    /// Runs any command with the variables of the page. It must succeed.
    #[track_caller]
    pub fn shell(&self, command: &str) -> String {
        let mut shell = Command::new("timeout");
        shell.args([COMMAND_TIMEOUT, "sh", "-ec"]).arg(format!("{}{command}", self.preamble));
        let result = shell.current_dir(self.directory()).output().expect("run a shell");
        let output = String::from_utf8(result.stdout).expect("text");
        assert!(result.status.success(), "`{command}`: {}\n{output}", result.status);
        output
    }

    #[track_caller]
    fn next_example(&mut self, words: &str) -> Example {
        let example = self.examples.pop_front().expect("the page has another command");
        let command = &example.command;
        assert!(command.trim_start_matches("replisome ").starts_with(words), "the next command is: {command}");
        example
    }

    /// Asserts that all commands were run, and have printed what the page shows.
    #[track_caller]
    pub fn finish(self) {
        assert!(self.differences.is_empty(), "the page shows other output than:\n{}", self.differences.join("\n"));
        let left = Vec::from_iter(self.examples.iter().map(|example| &example.command));
        assert!(left.is_empty(), "not run: {left:?}");
    }
}

/// The part of a page from this heading, such as `## Prepare`, up to the next one of the same or a higher level.
#[track_caller]
pub fn section<'a>(page: &'a str, heading: &str) -> &'a str {
    let start = page.find(&format!("\n{heading}\n")).expect("the page has the heading");
    let rest = &page[start + 1..];
    let level = heading.find(' ').expect("a space after the marks");
    let end = (1..=level).filter_map(|marks| rest.find(&format!("\n{} ", "#".repeat(marks)))).min();
    &rest[..end.map_or(rest.len(), |end| end + 1)]
}

/// `is_command` selects the commands that have no prompt.
fn parse(text: &str, is_command: impl Fn(&str) -> bool) -> Vec<Example> {
    let mut examples = Vec::new();
    let mut lines = text.lines().map(str::trim).peekable();
    while let Some(line) = lines.next() {
        if let Some(command) = line.strip_prefix("$ ") {
            let output = iter::from_fn(|| lines.next_if(|line| !line.starts_with("$ ") && *line != "```"));
            examples.push(Example { command: command.to_owned(), output: Some(Vec::from_iter(output).join("\n")) });
        } else if is_command(line) {
            let mut command = line.to_owned();
            if let Some((_, delimiter)) = line.split_once("<<") {
                let document = Vec::from_iter(lines.by_ref().take_while(|line| *line != delimiter)).join("\n");
                command += &format!("\n{document}\n{delimiter}");
            }
            examples.push(Example { command, output: None });
        }
    }
    examples
}

/// Leaves out numbers, their units, and the dash that stands for an unknown number.
fn words_without_numbers(text: &str) -> Vec<&str> {
    let is_number = |word: &str| word.trim_start_matches('(').starts_with(|letter: char| letter.is_ascii_digit());
    let is_unit = |word: &str| ["B", "KiB", "MiB", "GiB"].contains(&word.trim_end_matches("/s"));
    text.split_whitespace().filter(|word| !is_number(word) && !is_unit(word) && *word != "-").collect()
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
