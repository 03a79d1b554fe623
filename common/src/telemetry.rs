//! Logging to stderr, as text or JSON. Started once, in `main`. Control characters in messages and fields are shown as text.

use std::fmt;
use std::io::{self, IsTerminal, Write};

use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

use crate::printable;
use crate::shell::{self, Part};

/// The format of log lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LogFormat {
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Starts logging to stderr. `RUST_LOG` overrides `default_filter`. Colours are used only on a terminal and without
/// `NO_COLOR`.
///
/// # Panics
/// If logging was started before.
pub fn start(format: LogFormat, default_filter: &str) {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default_filter));
    let colours = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let logs = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).with_target(false);
    // If stderr is closed, the process continues, and an error message about it would fail too.
    let logs = logs.log_internal_errors(false);
    match format {
        LogFormat::Text => logs.with_ansi(colours).fmt_fields(TextFields).init(),
        LogFormat::Json => logs.json().flatten_event(true).with_writer(|| JsonLines).init(),
    }
}

/// Writes the message and the fields of an event on one line, and each command that they suggest on a line below it.
struct TextFields;

impl<'writer> FormatFields<'writer> for TextFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        let text = printable::line(&text);
        let mut line = Vec::new();
        let mut below = String::new();
        for part in shell::parts(&text) {
            match part {
                Part::Prose(prose) => line.push(prose),
                Part::Command(command) => {
                    line.push("(command below)");
                    below.push_str(&format!("\n  {command}"));
                }
            }
        }
        write!(writer, "{}{below}", line.join(" "))
    }
}

/// Stderr for JSON. It gets each line in one piece.
struct JsonLines;

impl Write for JsonLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(printable::json(&String::from_utf8_lossy(line)).as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::sync::Arc;

    use super::*;

    #[test]
    fn an_event_is_one_line_with_its_commands_below_it() {
        let (mut reader, writer) = io::pipe().unwrap();
        let logs = tracing_subscriber::fmt().without_time().with_target(false).with_ansi(false);
        let group = "a\nb\x1b";
        let reason = format!("delete it: {}", crate::command!("kafka-consumer-groups --group {}", group));
        tracing::subscriber::with_default(logs.fmt_fields(TextFields).with_writer(Arc::new(writer)).finish(), || {
            tracing::warn!(%reason, %group, "two\nlines");
        });
        let mut log = String::new();
        reader.read_to_string(&mut log).unwrap();
        let line = r" WARN two\nlines reason=delete it: (command below) group=a\nb\u{1b}";
        assert_eq!(log, format!("{line}\n  kafka-consumer-groups --group $'a\\012b\\033'\n"));
    }
}
