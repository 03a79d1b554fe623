//! The results as medians and ranges, and their tables.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use comfy_table::{Table, presets};
use serde::{Deserialize, Serialize};

use crate::backlog::Cost;
use crate::cases::Filled;
use crate::copiers::Copier;
use crate::lifecycle::{self, Step};
use crate::moves::{self, Move};
use crate::requests::{self, Requests};
use crate::tables;
use crate::usage::Usage;

const GB: f64 = 1e9;
const MILLION: f64 = 1e6;
const MIB: f64 = 1_048_576.0;

/// The results of one case, or of several. A stored case stays readable when a field is added.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Report {
    pub copies: Vec<Row>,
    pub steady: Vec<Steady>,
    pub failover: Vec<Failover>,
    pub moves: Vec<Move>,
    pub lifecycle: Vec<Step>,
    pub many_routes: Vec<Figure>,
    pub many_topics: Vec<Figure>,
    pub workers: Vec<Figure>,
    pub consistent: Vec<Figure>,
    pub identical_offsets: Vec<Figure>,
    pub subjects: Vec<Figure>,
    pub controllers: Vec<Figure>,
}

/// A single measurement. `replisome-scale --json` prints the same fields.
#[derive(Debug, Deserialize, Serialize)]
pub struct Figure {
    pub what: String,
    /// The size or the variant that was measured.
    pub of: String,
    pub value: f64,
    pub unit: String,
}

/// A median with its range, or a single measurement.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Range {
    pub median: f64,
    pub min: f64,
    pub max: f64,
    pub runs: usize,
}

/// All copies of a backlog by one copier.
#[derive(Debug, Deserialize, Serialize)]
pub struct Row {
    pub workload: String,
    pub copier: Copier,
    pub cpu_seconds_per_gb: Range,
    cpu_seconds_per_million: Range,
    /// The median of MirrorMaker 2 divided by this one.
    cheaper_than_mirror_maker_2: Option<f64>,
    pub megabytes_per_second: Range,
    pub rss_peak_mib: Range,
    pub start_seconds: Range,
    wall_seconds: Range,
    pub per_gb: Option<UsageRanges>,
}

#[derive(Debug, Deserialize, Serialize)]
pub struct Steady {
    pub case: String,
    pub copier: Copier,
    #[serde(flatten)]
    pub busy: Option<Latency>,
    pub quiet: Option<Latency>,
    pub cores: Range,
    pub per_second: UsageRanges,
    pub rss_peak_mib: u64,
    /// Of all runs together. Only with `--by-request-type`.
    pub by_request_type: Option<Requests>,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Latency {
    pub median_ms: Range,
    pub p99_ms: Range,
}

/// The usage for each second or each GB.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct UsageRanges {
    pub source_link_megabytes: Range,
    pub target_link_megabytes: Range,
    pub source_broker_cpu_seconds: Range,
    pub target_broker_cpu_seconds: Range,
}

/// One run.
#[derive(Debug, Deserialize, Serialize)]
pub struct Failover {
    pub copier: Copier,
    /// For each partition, when its silences begin and end, in seconds after the kill.
    pub silences: Vec<Vec<[f64; 2]>>,
    pub twice: usize,
}

impl Figure {
    pub fn new(what: &str, of: &str, value: f64, unit: &str) -> Self {
        Self { what: what.to_owned(), of: of.to_owned(), value, unit: unit.to_owned() }
    }
}

/// How many decimals of a value to show.
pub fn decimals(value: f64) -> usize {
    [100.0, 10.0, 0.1].iter().filter(|limit| value < **limit).count()
}

impl Range {
    pub fn of(values: impl Iterator<Item = f64>) -> Self {
        let mut values: Vec<f64> = values.collect();
        values.sort_by(f64::total_cmp);
        let runs = values.len();
        // With an odd number of runs, both are the same value.
        let median = f64::midpoint(values[(runs - 1) / 2], values[runs / 2]);
        Self { median, min: values[0], max: values[runs - 1], runs }
    }

    /// How many decimals to show.
    pub fn decimals(self) -> usize {
        decimals(self.median)
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let decimals = f.precision().unwrap_or(self.decimals());
        if self.runs == 1 {
            return write!(f, "{:.decimals$}", self.median);
        }
        write!(f, "{:.decimals$} ({:.decimals$}–{:.decimals$})", self.median, self.min, self.max)
    }
}

impl Steady {
    pub const HEADER: [&str; 7] =
        ["case", "copier", "median ms", "p99 ms", "p99 ms of quiet partitions", "cores", "peak MiB"];

    pub fn cells(&self) -> [String; 7] {
        let cell = |range: Option<Range>| range.map_or_else(String::new, |range| range.to_string());
        [
            self.case.clone(),
            self.copier.name().to_owned(),
            cell(self.busy.map(|busy| busy.median_ms)),
            cell(self.busy.map(|busy| busy.p99_ms)),
            cell(self.quiet.map(|quiet| quiet.p99_ms)),
            self.cores.to_string(),
            self.rss_peak_mib.to_string(),
        ]
    }
}

impl UsageRanges {
    /// Divides the usage of each run by its seconds or its GB.
    pub fn of(runs: &[(Usage, f64)]) -> Self {
        let range = |value: fn(&Usage) -> f64| Range::of(runs.iter().map(|(usage, units)| value(usage) / units));
        Self {
            source_link_megabytes: range(|usage| usage.source.link_bytes as f64 / MILLION),
            target_link_megabytes: range(|usage| usage.target.link_bytes as f64 / MILLION),
            source_broker_cpu_seconds: range(|usage| usage.source.cpu.as_secs_f64()),
            target_broker_cpu_seconds: range(|usage| usage.target.cpu.as_secs_f64()),
        }
    }

    pub fn header(unit: &str) -> [&str; 6] {
        [unit, "copier", "source link MB", "target link MB", "source broker CPU s", "target broker CPU s"]
    }

    pub fn cells(self, case: &str, copier: &str) -> [String; 6] {
        [
            case.to_owned(),
            copier.to_owned(),
            self.source_link_megabytes.to_string(),
            self.target_link_megabytes.to_string(),
            self.source_broker_cpu_seconds.to_string(),
            self.target_broker_cpu_seconds.to_string(),
        ]
    }
}

impl Failover {
    /// The number of partitions with a silence.
    pub fn silent(&self) -> usize {
        self.silences.iter().filter(|silences| !silences.is_empty()).count()
    }

    pub fn longest(&self) -> f64 {
        self.silences.iter().flatten().map(|[from, to]| to - from).fold(0.0, f64::max)
    }
}

impl Report {
    pub const FAILOVER_HEADER: [&str; 4] =
        ["failover", "longest silence s", "silent partitions of 48", "records twice"];

    pub fn append(&mut self, other: Self) {
        let Self {
            copies,
            steady,
            failover,
            moves,
            lifecycle,
            many_routes,
            many_topics,
            workers,
            consistent,
            identical_offsets,
            subjects,
            controllers,
        } = other;
        self.copies.extend(copies);
        self.steady.extend(steady);
        self.failover.extend(failover);
        self.moves.extend(moves);
        self.lifecycle.extend(lifecycle);
        self.many_routes.extend(many_routes);
        self.many_topics.extend(many_topics);
        self.workers.extend(workers);
        self.consistent.extend(consistent);
        self.identical_offsets.extend(identical_offsets);
        self.subjects.extend(subjects);
        self.controllers.extend(controllers);
    }

    pub fn is_empty(&self) -> bool {
        let has_copier = !self.steady.is_empty() || !self.copies.is_empty() || !self.failover.is_empty();
        let has_own_table = !self.moves.is_empty() || !self.lifecycle.is_empty() || !self.consistent.is_empty();
        !has_copier && !has_own_table && self.figure_tables().next().is_none()
    }

    pub fn copy(&self, case: &str, copier: Copier) -> Option<&Row> {
        self.copies.iter().find(|row| row.workload == case && row.copier == copier)
    }

    pub fn stream(&self, case: &str, copier: Copier) -> Option<&Steady> {
        self.steady.iter().find(|steady| steady.case == case && steady.copier == copier)
    }

    pub fn failover_range(&self, copier: Copier, value: fn(&Failover) -> f64) -> Option<Range> {
        let mut runs = self.failover.iter().filter(|run| run.copier == copier).peekable();
        runs.peek()?;
        Some(Range::of(runs.map(value)))
    }

    /// A row for each copier.
    pub fn failover_cells(&self) -> impl Iterator<Item = [String; 4]> {
        BTreeSet::from_iter(self.failover.iter().map(|run| run.copier)).into_iter().filter_map(|copier| {
            Some([
                copier.name().to_owned(),
                self.failover_range(copier, Failover::longest)?.to_string(),
                format!("{:.0}", self.failover_range(copier, |run| run.silent() as f64)?),
                format!("{:.0}", self.failover_range(copier, |run| run.twice as f64)?),
            ])
        })
    }

    fn figure_tables(&self) -> impl Iterator<Item = &Vec<Figure>> {
        [
            &self.many_routes,
            &self.many_topics,
            &self.workers,
            &self.identical_offsets,
            &self.subjects,
            &self.controllers,
        ]
        .into_iter()
        .filter(|figures| !figures.is_empty())
    }

    pub fn add_backlog(&mut self, workload: &str, filled: &Filled, costs: &BTreeMap<Copier, Vec<Cost>>) {
        let cpu = |costs: &Vec<Cost>| Range::of(costs.iter().map(|cost| cost.cpu.as_secs_f64())).median;
        let (bytes, records) = (filled.bytes as f64, filled.workload.records as f64);
        self.copies.extend(costs.iter().map(|(&copier, own)| {
            let range = |value: &dyn Fn(&Cost) -> f64| Range::of(own.iter().map(value));
            let usages: Option<Vec<_>> = own.iter().map(|cost| Some((cost.usage?, bytes / GB))).collect();
            Row {
                workload: workload.to_owned(),
                copier,
                cpu_seconds_per_gb: range(&|cost| cost.cpu.as_secs_f64() / bytes * GB),
                cpu_seconds_per_million: range(&|cost| cost.cpu.as_secs_f64() / records * MILLION),
                cheaper_than_mirror_maker_2: costs.get(&Copier::MirrorMaker2).map(|theirs| cpu(theirs) / cpu(own)),
                megabytes_per_second: range(&|cost| bytes / MILLION / cost.wall.as_secs_f64()),
                rss_peak_mib: range(&|cost| cost.rss_peak_bytes as f64 / MIB),
                start_seconds: range(&|cost| cost.start.as_secs_f64()),
                wall_seconds: range(&|cost| cost.wall.as_secs_f64()),
                per_gb: usages.as_deref().map(UsageRanges::of),
            }
        }));
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let copies = self.copies.iter().map(|row| {
            [
                row.workload.clone(),
                row.copier.name().to_owned(),
                row.cpu_seconds_per_gb.to_string(),
                row.cheaper_than_mirror_maker_2.map_or_else(String::new, |times| format!("{times:.1}×")),
                format!("{:.0}", row.megabytes_per_second),
                format!("{:.1}", row.start_seconds.median),
                format!("{:.0}", row.rss_peak_mib.median),
            ]
        });
        table(f, ["case", "copier", "CPU s per GB", "MirrorMaker 2 needs", "MB/s", "start s", "peak MiB"], copies)?;
        let usages = self.copies.iter().filter_map(|row| Some(row.per_gb?.cells(&row.workload, row.copier.name())));
        table(f, UsageRanges::header("per GB"), usages)?;
        table(f, Steady::HEADER, self.steady.iter().map(Steady::cells))?;
        let usages = self.steady.iter().map(|steady| steady.per_second.cells(&steady.case, steady.copier.name()));
        table(f, UsageRanges::header("per second"), usages)?;
        let counts = self.steady.iter().filter_map(|steady| Some(steady.by_request_type.as_ref()?.cells(&steady.case)));
        table(f, requests::HEADER, counts.flatten())?;
        table(f, Self::FAILOVER_HEADER, self.failover_cells())?;
        table(f, moves::HEADER, moves::cells(&self.moves))?;
        if !self.lifecycle.is_empty() {
            write!(f, "\n\n{}", tables::lifecycle(&self.lifecycle))?;
        }
        let healthy = self.lifecycle.iter().filter(|step| step.name == lifecycle::HEALTHY);
        table(f, requests::HEADER, healthy.flat_map(|step| step.by_request_type.cells(&step.name)))?;
        if !self.consistent.is_empty() {
            write!(f, "\n\n{}", tables::side_by_side(&self.consistent))?;
        }
        self.figure_tables().try_for_each(|figures| write!(f, "\n\n{}", tables::figures(figures)))
    }
}

/// Writes a table, unless it has no rows.
fn table<const N: usize>(
    f: &mut fmt::Formatter<'_>,
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> fmt::Result {
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN).set_header(header).add_rows(rows);
    if table.is_empty() { Ok(()) } else { write!(f, "\n\n{table}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(values: &[f64]) -> String {
        format!("{:.1}", Range::of(values.iter().copied()))
    }

    #[test]
    fn the_median_is_the_middle_value_or_the_mean_of_the_two_middle_ones() {
        assert_eq!(shown(&[9.0, 1.0, 2.0]), "2.0 (1.0–9.0)");
        assert_eq!(shown(&[9.0, 1.0, 3.0, 2.0]), "2.5 (1.0–9.0)");
    }

    #[test]
    fn only_a_single_run_has_no_range() {
        assert_eq!(shown(&[2.0]), "2.0");
        assert_eq!(shown(&[2.0, 2.0, 2.0]), "2.0 (2.0–2.0)");
    }
}
