//! The results as medians and ranges, and their tables.

use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, fs, thread};

use comfy_table::{Table, presets};
use serde::Serialize;

use crate::backlog::Cost;
use crate::cases::Filled;
use crate::copiers::Copier;

const GB: f64 = 1e9;
const MILLION: f64 = 1e6;
const MIB: f64 = 1_048_576.0;

#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub machine: String,
    pub copies: Vec<Row>,
    pub steady: Vec<Steady>,
    pub idle: Vec<Idle>,
    pub failover: Vec<Failover>,
}

/// A median with its range.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Range {
    pub median: f64,
    pub min: f64,
    pub max: f64,
}

/// All copies of a backlog by one copier.
#[derive(Debug, Serialize)]
pub struct Row {
    pub workload: &'static str,
    pub copier: Copier,
    pub cpu_seconds_per_gb: Range,
    cpu_seconds_per_million: Range,
    /// The median of MirrorMaker 2 divided by this one.
    cheaper_than_mirror_maker_2: Option<f64>,
    pub megabytes_per_second: Range,
    rss_peak_mib: Range,
    start_seconds: Range,
    wall_seconds: Range,
}

#[derive(Debug, Serialize)]
pub struct Steady {
    pub copier: Option<Copier>,
    pub median_ms: Range,
    pub p99_ms: Range,
    pub cores: Range,
}

#[derive(Debug, Serialize)]
pub struct Idle {
    pub copier: Copier,
    pub cores: Range,
}

/// One run.
#[derive(Debug, Serialize)]
pub struct Failover {
    pub copier: Copier,
    /// For each partition, when its silences begin and end, in seconds after the kill.
    pub silences: Vec<Vec<[f64; 2]>>,
    pub twice: usize,
}

impl Range {
    pub fn of(values: impl Iterator<Item = f64>) -> Self {
        let mut values: Vec<f64> = values.collect();
        values.sort_by(f64::total_cmp);
        Self { median: values[values.len() / 2], min: values[0], max: values[values.len() - 1] }
    }

    /// How many decimals to show.
    pub fn decimals(self) -> usize {
        [100.0, 10.0, 0.1].iter().filter(|limit| self.median < **limit).count()
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let decimals = f.precision().unwrap_or(self.decimals());
        write!(f, "{:.decimals$} ({:.decimals$}–{:.decimals$})", self.median, self.min, self.max)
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
    /// A report without results.
    pub fn of_this_machine() -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let processors = read("/proc/cpuinfo");
        let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
        let cores = thread::available_parallelism().map_or(0, usize::from);
        let (model, kernel) =
            (model.map_or("an unknown processor", |(_, name)| name), read("/proc/sys/kernel/osrelease"));
        Self {
            machine: format!("{cores} cores of {model}, Linux {}, {}", kernel.trim(), openssl::version::version()),
            ..Self::default()
        }
    }

    pub fn is_empty(&self) -> bool {
        let has_steady = self.steady.iter().any(|steady| steady.copier.is_some());
        self.copies.is_empty() && !has_steady && self.idle.is_empty() && self.failover.is_empty()
    }

    pub fn add_backlog(&mut self, workload: &'static str, filled: &Filled, costs: &BTreeMap<Copier, Vec<Cost>>) {
        let cpu = |costs: &Vec<Cost>| Range::of(costs.iter().map(|cost| cost.cpu.as_secs_f64())).median;
        let (bytes, records) = (filled.bytes as f64, filled.workload.records as f64);
        self.copies.extend(costs.iter().map(|(&copier, own)| {
            let range = |value: &dyn Fn(&Cost) -> f64| Range::of(own.iter().map(value));
            Row {
                workload,
                copier,
                cpu_seconds_per_gb: range(&|cost| cost.cpu.as_secs_f64() / bytes * GB),
                cpu_seconds_per_million: range(&|cost| cost.cpu.as_secs_f64() / records * MILLION),
                cheaper_than_mirror_maker_2: costs.get(&Copier::MirrorMaker2).map(|theirs| cpu(theirs) / cpu(own)),
                megabytes_per_second: range(&|cost| bytes / MILLION / cost.wall.as_secs_f64()),
                rss_peak_mib: range(&|cost| cost.rss_peak_bytes as f64 / MIB),
                start_seconds: range(&|cost| cost.start.as_secs_f64()),
                wall_seconds: range(&|cost| cost.wall.as_secs_f64()),
            }
        }));
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Medians and ranges on {}.", self.machine)?;
        let copies = self.copies.iter().map(|row| {
            [
                row.workload.to_owned(),
                row.copier.name().to_owned(),
                row.cpu_seconds_per_gb.to_string(),
                row.cheaper_than_mirror_maker_2.map_or_else(String::new, |times| format!("{times:.1}×")),
                format!("{:.0}", row.megabytes_per_second),
                format!("{:.1}", row.start_seconds.median),
                format!("{:.0}", row.rss_peak_mib.median),
            ]
        });
        table(f, ["case", "copier", "CPU s per GB", "MirrorMaker 2 needs", "MB/s", "start s", "peak MiB"], copies)?;
        let steady = self.steady.iter().map(|Steady { copier, median_ms, p99_ms, cores }| {
            let cores = copier.map_or_else(String::new, |_| cores.to_string());
            [copier.map_or("none", Copier::name).to_owned(), median_ms.to_string(), p99_ms.to_string(), cores]
        });
        table(f, ["1,000 records per second", "median ms", "p99 ms", "cores"], steady)?;
        let idle = self.idle.iter().map(|Idle { copier, cores }| [copier.name().to_owned(), cores.to_string()]);
        table(f, ["1,000 idle partitions", "cores"], idle)?;
        let failover = BTreeSet::from_iter(self.failover.iter().map(|run| run.copier)).into_iter().map(|copier| {
            let range = |value: fn(&Failover) -> f64| {
                Range::of(self.failover.iter().filter(|run| run.copier == copier).map(value))
            };
            [
                copier.name().to_owned(),
                range(Failover::longest).to_string(),
                format!("{:.0}", range(|run| run.silent() as f64)),
                format!("{:.0}", range(|run| run.twice as f64)),
            ]
        });
        table(f, ["failover", "longest silence s", "silent partitions of 48", "records twice"], failover)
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
