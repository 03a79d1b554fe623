//! Asks the operator for consent. A script is never asked.

use std::io::{self, BufRead, IsTerminal, Read};

use crate::output;

/// A terminal's longest line.
const INPUT_BYTES_MAX: u64 = 4_096;

pub fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Blocks until a line is typed. Anything but a yes is a no.
pub fn ask(question: &str) -> bool {
    output::note(format!("{question} [y/N]"));
    let mut input = String::new();
    let read = io::stdin().lock().take(INPUT_BYTES_MAX).read_line(&mut input);
    read.is_ok() && matches!(input.trim().to_lowercase().as_str(), "y" | "yes")
}
