//! Finds each figure in which the median of MirrorMaker 2 is clearly better than that of the engine `batches`. Pure.

use crate::cases::CASES;
use crate::copiers::Copier::{self, Batches, MirrorMaker2};
use crate::failover;
use crate::report::{Failover, Range, Report, Row, Steady, decimals};
use crate::steady::STREAMS;

pub const HEADER: [&str; 5] =
    ["figure", "cases in which MirrorMaker 2 is ahead", "greatest difference", "Replisome", "MirrorMaker 2"];

/// A difference of up to so many percent counts as a tie.
pub const TIE_PERCENT: f64 = 2.0;

#[derive(Clone, Copy)]
enum Better {
    Less,
    More,
}

/// The name of a figure, which values are better, and how to read it from a result.
type Rule<T> = (&'static str, Better, fn(&T) -> Option<Range>);

const OF_BACKLOGS: &[Rule<Row>] = &[
    ("backlog: CPU s/GB", Better::Less, |row| Some(row.cpu_seconds_per_gb)),
    ("backlog: MB/s", Better::More, |row| Some(row.megabytes_per_second)),
    ("backlog: peak MiB", Better::Less, |row| Some(row.rss_peak_mib)),
    ("backlog: seconds until the first record", Better::Less, |row| Some(row.start_seconds)),
    ("backlog: MB on the source link per GB", Better::Less, |row| Some(row.per_gb?.source_link_megabytes)),
    ("backlog: MB on the target link per GB", Better::Less, |row| Some(row.per_gb?.target_link_megabytes)),
    ("backlog: source broker's CPU s/GB", Better::Less, |row| Some(row.per_gb?.source_broker_cpu_seconds)),
    ("backlog: target broker's CPU s/GB", Better::Less, |row| Some(row.per_gb?.target_broker_cpu_seconds)),
];
const OF_STREAMS: &[Rule<Steady>] = &[
    ("stream: median ms", Better::Less, |row| Some(row.busy?.median_ms)),
    ("stream: p99 ms", Better::Less, |row| Some(row.busy?.p99_ms)),
    ("stream: p99 ms of quiet partitions", Better::Less, |row| Some(row.quiet?.p99_ms)),
    ("stream: cores", Better::Less, |row| Some(row.cores)),
    ("stream: MB/s on the source link", Better::Less, |row| Some(row.per_second.source_link_megabytes)),
    ("stream: MB/s on the target link", Better::Less, |row| Some(row.per_second.target_link_megabytes)),
    ("stream: source broker's cores", Better::Less, |row| Some(row.per_second.source_broker_cpu_seconds)),
    ("stream: target broker's cores", Better::Less, |row| Some(row.per_second.target_broker_cpu_seconds)),
];

/// One figure in one case.
struct Comparison<'a> {
    case: &'a str,
    ours: f64,
    theirs: f64,
    /// Above 1 if MirrorMaker 2 is better.
    ratio: f64,
}

/// A row for each figure in which MirrorMaker 2 is ahead in at least one case.
pub fn rows(report: &Report) -> Vec<[String; 5]> {
    let mut rows = Vec::new();
    let backlogs = Vec::from_iter(CASES.iter().map(|case| case.name));
    for &(figure, better, value) in OF_BACKLOGS {
        rows.extend(row(figure, better, &backlogs, |case, copier| value(report.copy(case, copier)?)));
    }
    let streams = Vec::from_iter(STREAMS.iter().map(|stream| stream.name));
    for &(figure, better, value) in OF_STREAMS {
        rows.extend(row(figure, better, &streams, |case, copier| value(report.stream(case, copier)?)));
    }
    let of_failover = |figure: &str, value: fn(&Failover) -> f64| {
        row(figure, Better::Less, &[failover::NAME], |_, copier| report.failover_range(copier, value))
    };
    rows.extend(of_failover("longest silence in s", Failover::longest));
    rows.extend(of_failover("silent partitions", |run| run.silent() as f64));
    rows.extend(of_failover("records twice", |run| run.twice as f64));
    rows
}

fn row(
    figure: &str,
    better: Better,
    cases: &[&str],
    value: impl Fn(&str, Copier) -> Option<Range>,
) -> Option<[String; 5]> {
    let comparisons = cases.iter().filter_map(|&case| {
        let ours = value(case, Batches)?.median;
        let theirs = value(case, MirrorMaker2)?.median;
        let ratio = match better {
            Better::Less => ours / theirs,
            Better::More => theirs / ours,
        };
        Some(Comparison { case, ours, theirs, ratio })
    });
    let behind = Vec::from_iter(comparisons.filter(|comparison| comparison.ratio > 1.0 + TIE_PERCENT / 100.0));
    let worst = behind.iter().max_by(|a, b| a.ratio.total_cmp(&b.ratio))?;
    let number = |value: f64| format!("{value:.*}", decimals(value));
    Some([
        figure.to_owned(),
        Vec::from_iter(behind.iter().map(|comparison| format!("`{}`", comparison.case))).join(", "),
        format!("`{}`", worst.case),
        number(worst.ours),
        number(worst.theirs),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example;

    #[test]
    fn only_figures_that_are_more_than_two_percent_worse_are_listed_with_their_worst_case() {
        let mut report = example::report();
        assert!(rows(&report).is_empty(), "equal figures");
        for (case, speed) in [("plain-64k", 8.0), ("lz4", 1.0), ("read-50ms", 1.95), ("write-50ms", 1.97)] {
            let ours = report.copies.iter_mut().find(|row| row.workload == case && row.copier == Batches).unwrap();
            ours.megabytes_per_second.median = speed;
        }
        let ours = report.steady.iter_mut().find(|row| row.case == "idle" && row.copier == Batches).unwrap();
        ours.cores.median = 3.0;
        report.failover.iter_mut().find(|run| run.copier == Batches).unwrap().twice = 500;
        let expected = [
            ["backlog: MB/s", "`lz4`, `read-50ms`", "`lz4`", "1.00", "2.00"],
            ["stream: cores", "`idle`", "`idle`", "3.00", "2.00"],
            ["records twice", "`failover`", "`failover`", "500", "0.000"],
        ];
        assert_eq!(rows(&report), expected);
    }
}
