//! The result of `verify`, as text and as JSON.

use std::collections::BTreeMap;

use common::plural::{counted, counted_with};
use common::printable;
use controller::compare::CopiedPartition;
use controller::compare::keys::{ComparedKeys, KeyDifference};
use serde::Serialize;

use super::compare::{Compared, Difference, Kind};
use crate::output::failure::Failure;
use crate::output::print::{self, Column, Format, Row};
use crate::output::{self, grouped, units};

#[derive(Default, Serialize)]
pub struct Report {
    /// How many records are equal on both sides.
    pub equal: u64,
    /// How many keys of compacted topics have the same value.
    pub equal_keys: u64,
    /// How much was read, in bytes.
    pub bytes: u64,
    /// Records that are not copied yet. They are no difference.
    pub lag: u64,
    /// Records of the source from before the first one of the target, which has deleted them or never got them.
    pub skipped: u64,
    /// Copies that the target has deleted, and whose originals the source still has.
    pub deleted: u64,
    pub deleted_is_estimate: bool,
    /// Records of compacted topics that only one side has.
    pub unpaired: u64,
    /// Records of the target that are taken for those of other routes.
    pub of_other_routes: u64,
    pub differences: Vec<DifferenceRow>,
    /// Topics that were not compared, with the reason.
    pub left_out: BTreeMap<String, String>,
}

#[derive(Serialize)]
pub struct DifferenceRow {
    topic: String,
    partition: u32,
    target_topic: String,
    #[serde(flatten)]
    difference: Difference,
    /// Only of compacted topics: for display, and exactly.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_hex: Option<String>,
}

impl Report {
    pub fn add_records(&mut self, partition: &CopiedPartition, compared: Compared) {
        self.equal += compared.equal;
        self.skipped += compared.skipped;
        self.unpaired += compared.unpaired;
        self.of_other_routes += compared.foreign;
        if compared.is_cut {
            let name = format!("{}-{}", partition.source.topic, partition.source.partition);
            output::note(format!("note: {name} was not compared to its end, because there are too many differences"));
        }
        let rows = compared.differences.into_iter().map(|difference| DifferenceRow::new(partition, difference, None));
        self.differences.extend(rows);
    }

    pub fn add_keys(&mut self, partition: &CopiedPartition, compared: ComparedKeys) {
        self.equal_keys += compared.equal;
        self.skipped += compared.skipped;
        self.of_other_routes += compared.foreign;
        if compared.differing > compared.differences.len() as u64 {
            let keys = counted_with(grouped(compared.differing), "key", ["differs", "differ"]);
            output::note(format!("note: {}: {keys}, and only some are listed", partition.source));
        }
        for KeyDifference { source_offset, target_offset, key } in compared.differences {
            let kind = match (source_offset, target_offset) {
                (None, _) => Kind::Extra,
                (_, None) => Kind::Missing,
                _ => Kind::Changed,
            };
            let difference = Difference { kind, source_offset, target_offset, records: 1 };
            self.differences.push(DifferenceRow::new(partition, difference, Some(&key)));
        }
    }

    /// Fails if there are differences, or with `is_nothing`.
    pub fn print(&self, format: Format, is_nothing: bool) -> Result<(), Failure> {
        self.print_notes();
        let equal = records(self.equal, ["is", "are"]);
        match format {
            Format::Json => print::json(self)?,
            Format::Table if is_nothing && self.differences.is_empty() => {}
            Format::Table if self.differences.is_empty() => {
                output::result(format!("no differences: {equal} equal ({} read)", units::bytes(Some(self.bytes))))?;
            }
            Format::Table => output::result(print::table(&self.differences, 0))?,
        }
        match self.differences.len() {
            0 if is_nothing => {
                Err(Failure::failed("no record could be compared; if that is expected, add --allow-empty"))
            }
            0 => Ok(()),
            count => Err(Failure::failed(format!("the clusters differ in {}; {equal} equal", counted(count, "place")))),
        }
    }

    fn print_notes(&self) {
        for (topic, why) in &self.left_out {
            output::note(format!("note: topic {topic} was not compared: {why}"));
        }
        if self.deleted > 0 {
            let about = if self.deleted_is_estimate { "about " } else { "" };
            let records = counted(grouped(self.deleted), "record");
            output::note(format!("note: the target has deleted {about}{records} that the source still has"));
        }
        for (count, verbs, text) in [
            (self.lag, ["was", "were"], "not copied yet, which is no difference"),
            (self.skipped, ["was", "were"], "not compared, because the target begins later than the source"),
            (
                self.unpaired,
                ["is", "are"],
                "on one side only, and not compared: compaction may have removed the others",
            ),
            (self.of_other_routes, ["was", "were"], "not compared, because other routes write to the same topic"),
        ] {
            if count > 0 {
                output::note(format!("note: {} {text}", records(count, verbs)));
            }
        }
        if self.differences.iter().any(|row| row.key.is_some() && row.difference.kind == Kind::Extra) {
            output::note(
                "note: to delete an extra key at the target, write a tombstone for it to its source partition",
            );
        }
    }
}

impl DifferenceRow {
    fn new(partition: &CopiedPartition, difference: Difference, key: Option<&[u8]>) -> Self {
        Self {
            topic: partition.source.topic.to_string(),
            partition: partition.source.partition.0,
            target_topic: partition.target.topic.to_string(),
            difference,
            key: key.map(key_text),
            key_hex: key.map(|key| key.iter().map(|byte| format!("{byte:02x}")).collect()),
        }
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
        let kind = match kind {
            Kind::Missing => "missing",
            Kind::Extra => "extra",
            Kind::Duplicate => "duplicate",
            Kind::Changed => "changed",
            Kind::Moved => "moved",
            Kind::OtherOffset => "other offset",
            Kind::Unrelated => "unrelated from here on",
        };
        vec![
            self.topic.clone(),
            self.partition.to_string(),
            kind.to_owned(),
            records.to_string(),
            units::offset(*source_offset),
            units::offset(*target_offset),
            self.target_topic.clone(),
            self.key.clone().unwrap_or_default(),
        ]
    }
}

/// Escapes control characters, and the bytes of a key that is no text.
fn key_text(key: &[u8]) -> String {
    match str::from_utf8(key) {
        Ok(text) => printable::line(text).into_owned(),
        Err(_) => key.escape_ascii().to_string(),
    }
}

fn records(count: u64, verbs: [&str; 2]) -> String {
    counted_with(grouped(count), "record", verbs)
}

#[cfg(test)]
mod tests {
    use super::key_text;

    #[test]
    fn a_key_cannot_command_a_terminal() {
        assert_eq!(key_text("köln\x1b[2J\n".as_bytes()), r"köln\u{1b}[2J\n");
        assert_eq!(key_text(b"\x00\x9bid"), r"\x00\x9bid");
    }
}
