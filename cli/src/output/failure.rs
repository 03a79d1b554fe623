//! The failure of a command: an exit code for scripts and a message for the user.

use std::fmt;

use common::plural::and_more;
use common::printable;

/// More lines than this are counted, not shown. A file of the wrong kind has a mistake in each line.
const LINES_MAX: usize = 100;

/// Exit codes other than 0 (success).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exit {
    /// The operation failed.
    Failed = 1,
    /// The command line, or a file that it names, is invalid.
    Usage = 2,
    /// The named object does not exist.
    NotFound = 3,
    /// The request conflicts with the current state.
    Conflict = 4,
    /// The outcome is unknown: the change may or may not be applied.
    Unknown = 5,
    /// No controller can be reached, or none leads.
    NoController = 6,
    /// The condition of a wait was not met in time.
    TimedOut = 7,
}

/// Why a command failed: the operation, the value and the fix.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    /// For scripts.
    pub exit: Exit,
    /// For people. Only [`Failure::with_lines`] adds line breaks.
    pub text: String,
    /// What precedes the text: `error`, unless the exit code is the expected result of a check.
    pub label: &'static str,
    /// Whether it is printed already.
    pub is_reported: bool,
}

impl Failure {
    pub fn new(exit: Exit, text: impl fmt::Display) -> Self {
        Self { exit, text: printable::line(&text.to_string()).into_owned(), label: "error", is_reported: false }
    }

    /// A failed operation.
    pub fn failed(text: impl fmt::Display) -> Self {
        Self::new(Exit::Failed, text)
    }

    /// An invalid command line, or an invalid file that it names.
    pub fn usage(text: impl fmt::Display) -> Self {
        Self::new(Exit::Usage, text)
    }

    /// Several errors in the command line or in the files that it names.
    pub fn all(texts: impl IntoIterator<Item = String>) -> Self {
        let texts: Vec<String> = texts.into_iter().collect();
        match texts.as_slice() {
            [text] => Self::usage(text),
            _ => Self::usage(format!("{} errors:", texts.len())).with_lines(texts),
        }
    }

    /// A conflict with the current state.
    pub fn conflict(text: impl fmt::Display) -> Self {
        Self::new(Exit::Conflict, text)
    }

    /// Prints the failure now, so that details can follow it. It is not printed again.
    #[must_use]
    pub fn report(self) -> Self {
        super::failure(self.label, &self);
        Self { is_reported: true, ..self }
    }

    /// Adds indented lines, such as the items of a list.
    #[must_use]
    pub fn with_lines(mut self, lines: impl IntoIterator<Item = String>) -> Self {
        let mut lines = lines.into_iter().fuse();
        for line in lines.by_ref().take(LINES_MAX) {
            self.text.push_str(&format!("\n  {}", printable::line(&line)));
        }
        match and_more(lines.count()) {
            Some(more) => self.with_lines([more]),
            None => self,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
