//! The table of results: medians and ranges.

use std::fmt;

use comfy_table::{Table, presets};
use serde::Serialize;

use crate::copiers::Cost;
use crate::workloads::Filled;

const GB: f64 = 1e9;
const MILLION: f64 = 1e6;
const MIB: f64 = 1_048_576.0;

/// One copy.
pub struct Measured {
    pub workload: &'static str,
    pub copier: &'static str,
    pub cost: Cost,
}

/// All copies of a topic by one copier.
#[derive(Debug)]
struct Copies {
    workload: &'static str,
    copier: &'static str,
    gigabytes: f64,
    millions: f64,
    costs: Vec<Cost>,
}

#[derive(Debug, Default)]
pub struct Report(Vec<Copies>);

/// A median with its range.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Range {
    median: f64,
    min: f64,
    max: f64,
}

/// One line of the results.
#[derive(Debug, Serialize)]
pub struct Row {
    workload: &'static str,
    copier: &'static str,
    cpu_seconds_per_gb: Range,
    cpu_seconds_per_million: Range,
    /// The median of MirrorMaker 2 divided by this one.
    cheaper_than_mirror_maker_2: Option<f64>,
    rss_peak_mib: Range,
    wall_seconds: Range,
}

impl Range {
    fn of(values: impl Iterator<Item = f64>) -> Self {
        let mut values: Vec<f64> = values.collect();
        values.sort_by(f64::total_cmp);
        Self { median: values[values.len() / 2], min: values[0], max: values[values.len() - 1] }
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = if self.median < 10.0 { 2 } else { 0 };
        write!(f, "{:.digits$} ({:.digits$}–{:.digits$})", self.median, self.min, self.max)
    }
}

impl Report {
    pub fn add(&mut self, measured: Measured, filled: &Filled) {
        let Measured { workload, copier, cost } = measured;
        match self.0.iter_mut().find(|copies| (copies.workload, copies.copier) == (workload, copier)) {
            Some(copies) => copies.costs.push(cost),
            None => self.0.push(Copies {
                workload,
                copier,
                gigabytes: filled.bytes as f64 / GB,
                millions: filled.records as f64 / MILLION,
                costs: vec![cost],
            }),
        }
    }

    pub fn rows(&self) -> Vec<Row> {
        let cpu = |copies: &Copies| Range::of(copies.costs.iter().map(|cost| cost.cpu.as_secs_f64()));
        let row = |copies: &Copies| {
            let theirs =
                self.0.iter().find(|other| other.workload == copies.workload && other.copier == "MirrorMaker 2");
            let range = |value: &dyn Fn(&Cost) -> f64| Range::of(copies.costs.iter().map(value));
            Row {
                workload: copies.workload,
                copier: copies.copier,
                cpu_seconds_per_gb: range(&|cost| cost.cpu.as_secs_f64() / copies.gigabytes),
                cpu_seconds_per_million: range(&|cost| cost.cpu.as_secs_f64() / copies.millions),
                cheaper_than_mirror_maker_2: theirs.map(|theirs| cpu(theirs).median / cpu(copies).median),
                rss_peak_mib: range(&|cost| cost.rss_peak_bytes as f64 / MIB),
                wall_seconds: range(&|cost| cost.wall.as_secs_f64()),
            }
        };
        self.0.iter().map(row).collect()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = Table::new();
        table.load_style(presets::ASCII_MARKDOWN);
        table.set_header([
            "topic",
            "copied by",
            "CPU s per GB transferred",
            "CPU s per million records",
            "MirrorMaker 2 needs",
            "peak MiB",
            "seconds",
        ]);
        for row in self.rows() {
            table.add_row([
                row.workload.to_owned(),
                row.copier.to_owned(),
                row.cpu_seconds_per_gb.to_string(),
                row.cpu_seconds_per_million.to_string(),
                row.cheaper_than_mirror_maker_2.map_or_else(String::new, |times| format!("{times:.1}×")),
                row.rss_peak_mib.to_string(),
                row.wall_seconds.to_string(),
            ]);
        }
        write!(f, "{table}")
    }
}
