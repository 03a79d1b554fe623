//! Writes results to stdout and notes to stderr. If the reader has closed the pipe (`replisome … | head`), the rest is
//! discarded without an error. Any other failed write to stdout, such as to a full disk, is an error, because the
//! output would be incomplete.
//!
//! Names, reasons and properties come from outside, so control characters are shown as text.

pub mod audit;
mod colour;
pub mod coverage;
pub mod estimate;
pub mod failover;
pub mod failure;
pub mod filtered;
pub mod fit;
pub mod lag;
pub mod live;
pub mod migration;
pub mod offsets;
pub mod print;
pub mod problems;
pub mod prose;
pub mod readiness;
pub mod reason;
pub mod sides;
pub mod switched;
pub mod units;

use std::fmt;
use std::io::{self, IsTerminal};

use common::printable;

use crate::host;
use failure::Failure;

pub use common::plural::grouped;

/// Writes a result to stdout: a line, or a table or page that is laid out.
pub fn result(text: impl fmt::Display) -> Result<(), Failure> {
    streamed(text).map(|_is_read| ())
}

/// Writes a part of a stream of results to stdout. Returns false if the reader has closed the pipe.
pub fn streamed(text: impl fmt::Display) -> Result<bool, Failure> {
    write_line(coloured(&printable_lines(&text.to_string()), &io::stdout()))
}

/// Adds colours to printable lines if this stream takes them.
fn coloured(text: &str, stream: &impl IsTerminal) -> String {
    if !takes_colour(stream) {
        return text.to_owned();
    }
    text.split('\n').map(colour::highlight).collect::<Vec<_>>().join("\n")
}

fn printable_lines(text: &str) -> String {
    text.split('\n').map(printable::line).collect::<Vec<_>>().join("\n")
}

/// Writes a result whose control characters belong to its format: a script, a TOML file, or a line with colours.
pub fn verbatim(text: &str) -> Result<(), Failure> {
    write_line(text).map(|_is_read| ())
}

fn write_line(text: impl fmt::Display) -> Result<bool, Failure> {
    is_read(host::current().write_stdout(&format!("{text}\n")))
}

/// Interprets the result of a write to stdout. Returns false if the reader has closed the pipe.
pub fn is_read(written: io::Result<()>) -> Result<bool, Failure> {
    match written {
        Ok(()) => Ok(true),
        // A closed pipe is the reader's choice, not a failure of the command.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::failed(format!("standard output can't be written: {error}"))),
    }
}

/// Writes a message to stderr, as [`prose`] lays it out.
pub fn note(message: impl fmt::Display) {
    let message = message.to_string();
    let text = message.trim_start_matches(' ');
    let text = prose::wrap(text, &message[..message.len() - text.len()], prose::stderr_width());
    live::erase_line();
    let _ = host::current().write_stderr(&(coloured(&text, &io::stderr()) + "\n"));
}

/// Writes the lines of a failure to stderr, after a label such as `error`.
pub fn failure(label: &str, failure: &Failure) {
    if !failure.is_reported {
        format!("{label}: {failure}").lines().for_each(note);
    }
}

/// Whether stderr is a terminal that can rewrite a line in place.
pub fn stderr_is_terminal() -> bool {
    can_rewrite(&io::stderr())
}

/// The same for stdout.
pub fn stdout_is_terminal() -> bool {
    can_rewrite(&io::stdout())
}

fn can_rewrite(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// Whether to use colours: only on a terminal, and not with `NO_COLOR`.
pub fn takes_colour(stream: &impl IsTerminal) -> bool {
    can_rewrite(stream) && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}
