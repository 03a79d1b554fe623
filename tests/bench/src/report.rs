//! The results as medians and ranges, and their tables.

use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, fs, thread};

use comfy_table::{Table, presets};
use serde::Serialize;

use crate::backlog::Cost;
use crate::cases::Filled;
use crate::copiers::Copier;
use crate::usage::Usage;

const GB: f64 = 1e9;
const MILLION: f64 = 1e6;
const MIB: f64 = 1_048_576.0;

#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub machine: String,
    pub copies: Vec<Row>,
    pub steady: Vec<Steady>,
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
    per_gb: Option<UsageRanges>,
}

#[derive(Debug, Serialize)]
pub struct Steady {
    pub case: &'static str,
    pub copier: Option<Copier>,
    #[serde(flatten)]
    pub busy: Option<Latency>,
    pub quiet: Option<Latency>,
    pub cores: Range,
    pub per_second: UsageRanges,
    pub rss_peak_mib: u64,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub struct Latency {
    pub median_ms: Range,
    pub p99_ms: Range,
}

/// The usage for each second or each GB.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct UsageRanges {
    source_link_megabytes: Range,
    target_link_megabytes: Range,
    source_broker_cpu_seconds: Range,
    target_broker_cpu_seconds: Range,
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

impl Steady {
    const HEADER: [&str; 7] = ["case", "copier", "median ms", "p99 ms", "p99 ms of quiet", "cores", "peak MiB"];

    pub fn cells(&self) -> [String; 7] {
        let cell = |range: Option<Range>| range.map_or_else(String::new, |range| range.to_string());
        [
            self.case.to_owned(),
            self.copier_name().to_owned(),
            cell(self.busy.map(|busy| busy.median_ms)),
            cell(self.busy.map(|busy| busy.p99_ms)),
            cell(self.quiet.map(|quiet| quiet.p99_ms)),
            cell(self.copier.map(|_| self.cores)),
            self.copier.map_or_else(String::new, |_| self.rss_peak_mib.to_string()),
        ]
    }

    fn copier_name(&self) -> &'static str {
        self.copier.map_or("none", Copier::name)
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

    fn header(unit: &str) -> [&str; 6] {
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
        self.copies.is_empty() && !has_steady && self.failover.is_empty()
    }

    pub fn add_backlog(&mut self, workload: &'static str, filled: &Filled, costs: &BTreeMap<Copier, Vec<Cost>>) {
        let cpu = |costs: &Vec<Cost>| Range::of(costs.iter().map(|cost| cost.cpu.as_secs_f64())).median;
        let (bytes, records) = (filled.bytes as f64, filled.workload.records as f64);
        self.copies.extend(costs.iter().map(|(&copier, own)| {
            let range = |value: &dyn Fn(&Cost) -> f64| Range::of(own.iter().map(value));
            let usages: Option<Vec<_>> = own.iter().map(|cost| Some((cost.usage?, bytes / GB))).collect();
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
                per_gb: usages.as_deref().map(UsageRanges::of),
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
        let usages = self.copies.iter().filter_map(|row| Some(row.per_gb?.cells(row.workload, row.copier.name())));
        table(f, UsageRanges::header("per GB"), usages)?;
        table(f, Steady::HEADER, self.steady.iter().map(Steady::cells))?;
        let usages = self.steady.iter().map(|steady| steady.per_second.cells(steady.case, steady.copier_name()));
        table(f, UsageRanges::header("per second"), usages)?;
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
