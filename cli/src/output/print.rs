//! Prints results to stdout, as tables or as JSON, and notes to stderr.

use std::borrow::Cow;

use clap::ValueEnum;
use comfy_table::{Cell, CellAlignment, ContentArrangement, Table, presets};
use common::printable;
use proto::v1::{ChangeReply, CodedNote};
use serde::Serialize;

use super::failure::{Exit, Failure};
use super::{problems, prose};
use crate::output;

/// The output format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Format {
    /// For people.
    Table,
    /// For scripts. Fields are never renamed or removed.
    Json,
}

/// A row of a table.
pub trait Row {
    /// A table omits the last column if it is empty.
    const COLUMNS: &'static [Column];

    /// The cells in the order of the columns.
    fn cells(&self) -> Vec<String>;
}

/// Prints rows, or the note `empty` if there are none.
pub fn list<R: Row + Serialize>(format: Format, rows: &[R], empty: &str) -> Result<(), Failure> {
    match format {
        Format::Json => json(&rows),
        Format::Table if rows.is_empty() => {
            output::note(empty);
            Ok(())
        }
        Format::Table => output::result(table(rows, 0)),
    }
}

/// Prints one object, as JSON or as the text that `page` returns.
pub fn object(format: Format, value: &impl Serialize, page: impl FnOnce() -> String) -> Result<(), Failure> {
    match format {
        Format::Json => json(value),
        Format::Table => output::result(page().trim_end()),
    }
}

/// Prints the result of a change: `what`, such as `route west-east added`, or `exists` if there was nothing to change.
pub fn change(format: Format, reply: &ChangeReply, what: &str, exists: &str) -> Result<(), Failure> {
    notes(reply);
    if reply.existed {
        output::note(exists);
    }
    match format {
        Format::Json => json(&Changed::of(reply)),
        Format::Table if reply.existed => Ok(()),
        Format::Table => {
            message(&format!("{what} (revision {})", reply.revision), "")?;
            reply.choices.iter().try_for_each(|choice| message(choice, ""))?;
            if reply.coverage.is_empty() { Ok(()) } else { message(&output::coverage::sentence(&reply.coverage), "") }
        }
    }
}

/// Prints a result that is one message.
pub fn message(text: &str, indent: &str) -> Result<(), Failure> {
    output::result(prose::wrap(text, indent, None))
}

/// Prints the notes of the controller on a change.
pub fn notes(reply: &ChangeReply) {
    for note in &reply.notes {
        output::note(format!("note: {note}"));
    }
    for route in &reply.shared_standbys {
        output::note(format!(
            "note: route {route} stays a standby, but keeps only named groups in the topics that both routes write; if no \
             application moves to its target: {}",
            common::command!("replisome route update {} --purpose feed", route)
        ));
    }
}

/// A change in JSON output.
#[derive(Serialize)]
struct Changed {
    revision: u64,
    existed: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    coverage: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    choices: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<ChangeNote>,
}

#[derive(Serialize)]
struct ChangeNote {
    /// `None` if it reports no condition.
    code: Option<String>,
    text: String,
}

impl Changed {
    fn of(reply: &ChangeReply) -> Self {
        let note = |CodedNote { code, text, .. }| ChangeNote { code: (!code.is_empty()).then_some(code), text };
        let notes = problems::all_notes(&reply.notes, &reply.coded_notes).into_iter().map(note).collect();
        Self {
            revision: reply.revision,
            existed: reply.existed,
            coverage: reply.coverage.clone(),
            choices: reply.choices.clone(),
            notes,
        }
    }
}

/// Prints a value as JSON.
pub fn json(value: &impl Serialize) -> Result<(), Failure> {
    output::result(printable::json(&serde_json::to_string_pretty(value).expect("rows are plain data")))
}

/// Formats rows as a table with a header. An empty last column is omitted. On a terminal, the text of the last column
/// is wrapped: beside the other columns if there is room, otherwise below the row. `indent` is the left margin.
pub fn table<R: Row>(rows: &[R], indent: u16) -> String {
    let columns = R::COLUMNS.to_vec();
    let rows = rows.iter().map(Row::cells).collect();
    arrange(columns, rows, prose::terminal_width().map(|width| width.saturating_sub(indent.into())))
}

/// Like [`table`], with other names for the columns.
pub fn table_with_header<R: Row>(rows: &[R], name: impl Fn(&str) -> String) -> String {
    let columns = R::COLUMNS.iter().map(|column| Column { name: name(&column.name).into(), ..column.clone() });
    arrange(columns.collect(), rows.iter().map(Row::cells).collect(), prose::terminal_width())
}

/// The name and the layout of a column.
#[derive(Clone)]
pub struct Column {
    name: Cow<'static, str>,
    is_number: bool,
    is_prose: bool,
    is_optional: bool,
}

impl Column {
    /// A column of short text, aligned to the left.
    pub const fn text(name: &'static str) -> Self {
        Self { name: Cow::Borrowed(name), is_number: false, is_prose: false, is_optional: false }
    }

    /// A column that is aligned to the right.
    pub const fn number(name: &'static str) -> Self {
        let mut column = Self::text(name);
        column.is_number = true;
        column
    }

    /// A column of long text, which is wrapped on a terminal. It must be the last column.
    pub const fn prose(name: &'static str) -> Self {
        let mut column = Self::text(name);
        column.is_prose = true;
        column
    }

    /// Omits the column if the terminal is too narrow for the table.
    pub const fn optional(mut self) -> Self {
        self.is_optional = true;
        self
    }
}

/// The number of spaces after a column.
const GAP: usize = 2;

/// Text in a narrower column is harder to read than text below the row.
const PROSE_WIDTH_MIN: usize = 30;

fn arrange(mut columns: Vec<Column>, mut rows: Vec<Vec<String>>, width: Option<usize>) -> String {
    for cell in rows.iter_mut().flatten() {
        *cell = printable::line(cell).into_owned();
    }
    if let Some(width) = width {
        omit_optional(&mut columns, &mut rows, width);
    }
    let last = columns.len() - 1;
    let shown = if rows.iter().all(|cells| cells[last].is_empty()) { last } else { last + 1 };
    if shown == last || !columns[last].is_prose {
        return aligned(&columns[..shown], &rows);
    }
    let others = aligned(&columns[..last], &rows);
    let prose_start = others.lines().map(prose::width).max().unwrap_or_default() + GAP;
    if width.is_some_and(|width| width < prose_start + PROSE_WIDTH_MIN) {
        let below = |(line, cells): (&str, &Vec<String>)| match cells[last].as_str() {
            "" => line.to_owned(),
            text => format!("{line}\n{}", prose::wrap(text, "    ", width)),
        };
        let mut lines = others.lines();
        let header = lines.next().unwrap_or_default().to_owned();
        return std::iter::once(header).chain(lines.zip(&rows).map(below)).collect::<Vec<_>>().join("\n");
    }
    let wrapped = rows.iter().map(|cells| {
        let mut cells = cells.clone();
        cells[last] = prose::wrap(&cells[last], "", width.map(|width| width - prose_start));
        cells
    });
    aligned(&columns, &wrapped.collect::<Vec<_>>())
}

/// Omits optional columns, the last one first, until the others fit. Long text does not count: it can be below the row.
fn omit_optional(columns: &mut Vec<Column>, rows: &mut [Vec<String>], width: usize) {
    while let Some(optional) = columns.iter().rposition(|column| column.is_optional) {
        let short = columns.iter().take_while(|column| !column.is_prose).count();
        if aligned(&columns[..short], rows).lines().all(|line| prose::width(line) <= width) {
            return;
        }
        columns.remove(optional);
        for cells in rows.iter_mut() {
            cells.remove(optional);
        }
    }
}

/// Aligns the columns. A cell may have several lines.
fn aligned(columns: &[Column], rows: &[Vec<String>]) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    let cell = |(column, text): (&Column, &str)| {
        let cell = Cell::new(text);
        if column.is_number { cell.set_alignment(CellAlignment::Right) } else { cell }
    };
    table.set_header(columns.iter().map(|column| cell((column, &column.name))).collect::<Vec<_>>());
    for cells in rows {
        table.add_row(columns.iter().zip(cells.iter().map(String::as_str)).map(cell).collect::<Vec<_>>());
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, GAP as u16));
    }
    table.trim_fmt()
}

/// Formats names and values, one per line. Omits empty values. On a terminal, long values are wrapped. A value without a
/// name belongs to the name above it.
pub fn page(lines: &[(&str, String)]) -> String {
    arrange_page(lines, prose::terminal_width())
}

fn arrange_page(lines: &[(&str, String)], terminal_width: Option<usize>) -> String {
    let lines: Vec<_> = lines.iter().filter(|(_, value)| !value.is_empty()).collect();
    let width = lines.iter().map(|(name, _)| name.len() + 1).max().unwrap_or_default();
    let value_width = terminal_width.map(|terminal| terminal.saturating_sub(width + GAP));
    let line = |(name, value): &&(&str, String)| {
        let mut text = String::new();
        for (index, part) in prose::wrap(value, "", value_width).lines().enumerate() {
            let name = if index == 0 && !name.is_empty() { format!("{name}:") } else { String::new() };
            text.push_str(&format!("{name:width$}  {part}\n"));
        }
        text
    };
    lines.iter().map(line).collect()
}

/// Adds a table below a page if there are rows.
pub fn page_above<R: Row>(page: String, rows: &[R]) -> String {
    if rows.is_empty() { page } else { format!("{page}\n{}", table(rows, 0)) }
}

/// Returns the row that was requested by name.
pub fn only<R>(rows: Vec<R>, what: &str) -> Result<R, Failure> {
    rows.into_iter().next().ok_or_else(|| Failure::new(Exit::NotFound, format!("{what} does not exist")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_wrapped_beside_the_columns_or_below_the_row() {
        let rows = [["orders", "7", "the target cluster does not answer"], ["a", "0", ""]];
        let arrange = |width| {
            let rows = rows.map(|row| row.map(String::from).to_vec());
            arrange(vec![Column::text("NAME"), Column::number("LAG"), Column::prose("REASON")], rows.into(), width)
        };
        let beside = "NAME    LAG  REASON\norders    7  the target cluster does not\n             answer\na         0";
        assert_eq!(arrange(Some(43)), beside);
        let below = "NAME    LAG\norders    7\n    the target cluster\n    does not answer\na         0";
        assert_eq!(arrange(Some(24)), below);
        let piped = "NAME    LAG  REASON\norders    7  the target cluster does not answer\na         0";
        assert_eq!(arrange(None), piped);
    }

    #[test]
    fn a_cell_or_a_value_stays_on_its_line_except_for_a_command() {
        let rows = vec![vec!["a\nb".to_owned(), "\x1b[2J; see `replisome status`".to_owned()]];
        let table = arrange(vec![Column::text("GROUP"), Column::prose("TROUBLE")], rows, None);
        assert_eq!(table, "GROUP  TROUBLE\na\\nb   \\u{1b}[2J; see\n         replisome status");
        assert_eq!(arrange_page(&[("Key", "a\nb".to_owned()), ("", "c".to_owned())], None), "Key:  a\\nb\n      c\n");
    }

    #[test]
    fn a_long_value_is_wrapped_beside_its_name() {
        let lines = [("Name", "south".to_owned()), ("Error", "connection refused; check the address".to_owned())];
        let expected = "Name:   south\nError:  connection\n        refused; check\n        the address\n";
        assert_eq!(arrange_page(&lines, Some(24)), expected);
        assert_eq!(arrange_page(&lines, None).lines().count(), 2);
    }

    #[test]
    fn a_row_takes_one_line_of_an_80_column_terminal() {
        use crate::commands::{assignment::AssignmentRow, topic::TopicRow, worker::WorkerRow};
        let topic = "billing.transactions.v2";
        let worker =
            ["worker-1", "drained", "default", "1,024", "120MiB/s", "123MiB", "use1-az1", "host-1, process 14353"];
        let assignment = ["west-east", topic, "12", "assigned", "w1", "3", "123456", "123456", "0", "0.0s", ""];
        for (declared, cells, omitted) in [
            (WorkerRow::COLUMNS, &worker[..], &[][..]),
            (TopicRow::COLUMNS, &["west-east", topic, topic, "12", "replicating", "0", ""], &["PARTITIONS"]),
            (AssignmentRow::COLUMNS, &assignment, &["EPOCH", "COMMITTED", "BEHIND"]),
        ] {
            let arrange = |width| {
                let cells = cells.iter().copied().map(String::from).collect();
                arrange(declared.to_vec(), vec![cells], width)
            };
            let (narrow, piped) = (arrange(Some(80)), arrange(None));
            assert!(narrow.lines().all(|line| line.len() <= 80), "{narrow}");
            for name in omitted {
                assert!(!narrow.contains(name) && piped.contains(name), "{name}:\n{narrow}\n{piped}");
            }
        }
    }
}
