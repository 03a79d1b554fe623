//! Prints the result of `verify`, as text or as JSON.

use std::collections::BTreeSet;

use common::plural::{and_more, counted, counted_with, listed};
use logs::compare::filtered::FilterCounts;
use serde::Serialize;
use verify::{Difference, DifferenceRow, Kind, Report};

use crate::output::failure::Failure;
use crate::output::print::{self, Column, Format, Row};
use crate::output::{self, grouped, units};

/// How many differences the table has, and how many notes of one kind are printed. JSON has all.
const ROWS_MAX: usize = 50;
const NOTES_MAX: usize = 10;

/// Fails if there are differences or unsettled records, if topics or copies cannot be read, or with `is_nothing`.
pub fn report(report: &Report, format: Format, is_nothing: bool) -> Result<(), Failure> {
    print_notes(report);
    let equal = records(report.equal, ["is", "are"]);
    let hidden = report.hidden_partitions;
    let stranded = report.unsettled_failures.join("; ");
    let is_incomplete = is_nothing || hidden > 0 || !report.denied.is_empty() || !stranded.is_empty();
    match format {
        Format::Json => print::json(report)?,
        Format::Table if is_incomplete && report.differences.is_empty() => {}
        Format::Table if report.differences.is_empty() => {
            let dropped = match report.dropped {
                0 => String::new(),
                count if report.filtered.values().all(|counts| counts.kept == 0) => {
                    format!(", because the filter has dropped all {}", grouped(count))
                }
                count => format!(", and the filter has dropped {}", grouped(count)),
            };
            let lag = match report.lag {
                0 => String::new(),
                count => format!("; {} not copied", counted_with(grouped(count), "more record", ["is", "are"])),
            };
            let verdict = match report.stranded {
                0 => "no differences".to_owned(),
                count => format!(
                    "no differences except {} that only one cluster has",
                    counted(grouped(count), "stranded record")
                ),
            };
            output::result(format!(
                "{verdict}: {equal} equal{dropped} ({} read){lag}",
                units::bytes(Some(report.bytes))
            ))?;
        }
        Format::Table => print_differences(report)?,
    }
    match report.differences.len() {
        0 if !report.denied.is_empty() => Err(Failure::failed(format!(
            "not compared, because access is denied: {}; of the other topics, {equal} equal",
            listed(&report.denied)
        ))),
        0 if hidden > 0 => Err(Failure::failed(format!(
            "the rest of {} cannot be read yet, and {equal} equal; repeat the command when the open transactions have ended",
            counted(hidden, "partition")
        ))),
        0 if !stranded.is_empty() => Err(Failure::failed(format!("{equal} equal, but {stranded}"))),
        0 if is_nothing => Err(Failure::failed("no record could be compared; if that is expected, add --allow-empty")),
        0 => Ok(()),
        count => {
            let text = format!("the clusters differ in {}; {equal} equal", counted(count, "place"));
            Err(Failure::failed(text).with_lines(report.unsettled_failures.iter().cloned()))
        }
    }
}

fn print_differences(report: &Report) -> Result<(), Failure> {
    let (shown, omitted) = report.differences.split_at(report.differences.len().min(ROWS_MAX));
    let mut text = print::table(shown, 0);
    if !omitted.is_empty() {
        text = format!("{}\n\n{text}", print::table(&summary(report), 0));
    }
    output::result(text)?;
    if let Some(more) = and_more(omitted.len()) {
        let topics: BTreeSet<&String> = omitted.iter().map(|row| &row.topic).collect();
        output::note(format!("{more} in {}; -o json lists them", listed(topics)));
    }
    Ok(())
}

fn summary(report: &Report) -> Vec<SummaryRow> {
    let topics = report.differences.chunk_by(|one, other| one.topic == other.topic);
    let summarize = |rows: &[DifferenceRow]| SummaryRow {
        topic: rows[0].topic.clone(),
        partitions: rows.chunk_by(|one, other| one.partition == other.partition).count(),
        places: rows.len(),
        records: rows.iter().map(|row| row.difference.records).sum(),
        kinds: rows.iter().map(|row| kind_text(row.difference.kind)).collect(),
    };
    topics.map(summarize).collect()
}

fn print_notes(report: &Report) {
    print_first_notes(report.cut.iter().cloned());
    print_first_notes(report.schema_notes.iter().cloned());
    print_first_notes(report.left_out.iter().map(|(topic, why)| format!("topic {topic} was not compared: {why}")));
    let route: FilterCounts = report.filtered.values().copied().sum();
    let emptied = report.filtered.iter().filter(|(_, counts)| counts.drops_all(route));
    print_first_notes(emptied.map(|(topic, counts)| {
        format!("topic {topic}: the filter has dropped all {}", counted(grouped(counts.dropped), "compared record"))
    }));
    if report.dropped > 0 && !report.differences.is_empty() {
        let dropped = records(report.dropped, ["was", "were"]);
        output::note(format!("note: {dropped} dropped by the filter, which is no difference"));
    }
    if report.stranded > 0 {
        let stranded = counted_with(grouped(report.stranded), "stranded record", ["was", "were"]);
        let recovered = format!("recovered into {}", listed(&report.recovered_topics));
        let how = match (report.recovered_topics.is_empty(), report.has_dismissed) {
            (true, _) => "dismissed".to_owned(),
            (false, true) => format!("{recovered}, or dismissed"),
            (false, false) => recovered,
        };
        output::note(format!("note: {stranded} {how}"));
    }
    if report.unreadable > 0 {
        let offsets = counted(grouped(report.unreadable), "offset");
        output::note(format!("note: {offsets} behind open transactions cannot be read yet"));
    }
    print_first_notes(report.open_transactions.iter().map(|open| format!("cluster {}: {}", open.cluster, open.detail)));
    if let Some(open) = report.open_transactions.first() {
        output::note(format!("note: {}", open.remedy));
    }
    if report.deleted > 0 {
        let about = if report.deleted_is_estimate { "about " } else { "" };
        let records = counted(grouped(report.deleted), "record");
        output::note(format!("note: the target has deleted {about}{records} that the source still has"));
    }
    let of_lag = if report.is_switched {
        "not copied, and a switched route copies no more"
    } else {
        "not copied yet, which is no difference"
    };
    for (count, verbs, text) in [
        (report.lag, ["was", "were"], of_lag),
        (report.skipped, ["was", "were"], "not compared, because the target begins later than the source"),
        (report.unpaired, ["is", "are"], "on one side only, and not compared: compaction may have removed the others"),
        (report.of_other_routes, ["was", "were"], "not compared, because other routes write to the same topic"),
    ] {
        if count > 0 {
            output::note(format!("note: {} {text}", records(count, verbs)));
        }
    }
    let has_extra_key =
        report.differences.iter().any(|row| row.key.is_some() && !row.at_source && row.difference.kind == Kind::Extra);
    // Such a key may be that of a stranded record, which a tombstone would destroy.
    if has_extra_key && report.unsettled_failures.is_empty() {
        output::note("note: to delete an extra key at the target, write a tombstone for it to its source partition");
    }
}

impl Row for DifferenceRow {
    const COLUMNS: &'static [Column] = &[
        Column::text("TOPIC"),
        Column::number("PARTITION"),
        Column::text("DIFFERENCE"),
        Column::number("RECORDS"),
        Column::number("SOURCE OFFSET"),
        Column::number("TARGET OFFSET"),
        Column::text("TARGET TOPIC").optional(),
        Column::text("KEY"),
    ];

    fn cells(&self) -> Vec<String> {
        let Difference { kind, source_offset, target_offset, records } = &self.difference;
        vec![
            self.topic.clone(),
            self.partition.to_string(),
            format!("{}{}", kind_text(*kind), if self.at_source { " at the source" } else { "" }),
            records.to_string(),
            units::offset(*source_offset),
            units::offset(*target_offset),
            self.target_topic.clone(),
            self.key.clone().unwrap_or_default(),
        ]
    }
}

/// The differences of one topic.
#[derive(Serialize)]
struct SummaryRow {
    topic: String,
    partitions: usize,
    places: usize,
    records: u64,
    kinds: BTreeSet<&'static str>,
}

impl Row for SummaryRow {
    const COLUMNS: &'static [Column] = &[
        Column::text("TOPIC"),
        Column::number("PARTITIONS"),
        Column::number("PLACES"),
        Column::number("RECORDS"),
        Column::text("DIFFERENCES"),
    ];

    fn cells(&self) -> Vec<String> {
        let kinds = Vec::from_iter(self.kinds.iter().copied()).join(", ");
        vec![self.topic.clone(), self.partitions.to_string(), self.places.to_string(), self.records.to_string(), kinds]
    }
}

fn kind_text(kind: Kind) -> &'static str {
    match kind {
        Kind::Missing => "missing",
        Kind::Extra => "extra",
        Kind::Duplicate => "duplicate",
        Kind::Changed => "changed",
        Kind::Moved => "moved",
        Kind::OtherOffset => "other offset",
        Kind::Unrelated => "unrelated from here on",
    }
}

fn print_first_notes(mut notes: impl Iterator<Item = String>) {
    for note in notes.by_ref().take(NOTES_MAX) {
        output::note(format!("note: {note}"));
    }
    if let Some(more) = and_more(notes.count()) {
        output::note(format!("note: {more}"));
    }
}

fn records(count: u64, verbs: [&str; 2]) -> String {
    counted_with(grouped(count), "record", verbs)
}
