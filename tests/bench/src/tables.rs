//! The Markdown of the manual's regions, which have a selection of the figures in `results.md`. Pure.

use serde_json::Value;

use crate::behind;
use crate::cases::{CASES, Transform};
use crate::copiers::Copier::{self, Batches, MirrorMaker2, Relay};
use crate::lifecycle::Step;
use crate::moves;
use crate::report::{Figure, Range, Report, Row, Steady, decimals};
use crate::setup::Setup;

/// The name of a region, and its content.
type Region = (&'static str, String);

/// The steps of `lifecycle` that last as long as the harness waits.
const WAITING_STEPS: [&str; 4] = ["healthy", "source returns", "plain load", "rolling load"];

/// How the names of the controllers' figures in the manual begin.
const CONTROLLER_FIGURES: [&str; 9] = [
    "add a route",
    "CPU of the leader",
    "`replisome status`",
    "leader memory",
    "additional leader memory",
    "follower memory in total",
    "worker death",
    "leader death, until the next leader has sent all",
    "plan a worker's death",
];

/// The regions of `docs/benchmarks.md`.
pub fn benchmarks(setup: &Setup, report: &Report) -> Vec<Region> {
    let source = format!("The figures are from one run of {setup}.\nThe relay used {}.", setup.relay_openssl);
    let failover = markdown(Report::FAILOVER_HEADER, report.failover_cells());
    let moves = markdown(moves::HEADER, moves::cells(&report.moves));
    let others =
        [&report.workers, &report.many_routes, &report.many_topics, &report.subjects, &report.identical_offsets];
    let is_shown = |figure: &&Figure| CONTROLLER_FIGURES.iter().any(|start| figure.what.starts_with(start));
    vec![
        ("source", source),
        ("backlogs", backlogs(report)),
        ("copiers", copiers(report, &["plain-64k", "filter-64k", "translate-64k"])),
        ("streams", markdown(Steady::HEADER, report.steady.iter().map(Steady::cells))),
        ("behind", where_behind(report)),
        ("failover", format!("{failover}\n\n{moves}")),
        ("lifecycle", lifecycle_summary(&report.lifecycle)),
        ("others", figures(others.into_iter().flatten())),
        ("consistent", side_by_side(&report.consistent)),
        ("controllers", figures(report.controllers.iter().filter(is_shown))),
    ]
}

fn backlogs(report: &Report) -> String {
    let header = [
        "case",
        "Replisome: CPU s/GB",
        "MirrorMaker 2: CPU s/GB",
        "relay: CPU s/GB",
        "Replisome: MB/s",
        "MirrorMaker 2: MB/s",
    ];
    let rows = CASES.iter().filter(|case| case.workload.transform == Transform::None).map(|case| {
        let cpu = |copier: Copier| report.copy(case.name, copier).map(|row| row.cpu_seconds_per_gb.to_string());
        let speed = |copier: Copier| report.copy(case.name, copier).map(|row| whole(row.megabytes_per_second));
        let name = Some(format!("`{}`", case.name));
        [name, cpu(Batches), cpu(MirrorMaker2), cpu(Relay), speed(Batches), speed(MirrorMaker2)]
            .map(Option::unwrap_or_default)
    });
    markdown(header, rows)
}

/// A row for each copier of these backlogs.
fn copiers(report: &Report, cases: &[&str]) -> String {
    let is_shown = |row: &&Row| row.copier != Relay && cases.contains(&row.workload.as_str());
    let rows = report.copies.iter().filter(is_shown).map(|row| {
        [
            format!("`{}`", row.workload),
            row.copier.name().to_owned(),
            row.cpu_seconds_per_gb.to_string(),
            whole(row.megabytes_per_second),
            format!("{:.1}", row.start_seconds),
            whole(row.rss_peak_mib),
        ]
    });
    markdown(["case", "copier", "CPU s/GB", "MB/s", "seconds until the first record", "peak MiB"], rows)
}

fn where_behind(report: &Report) -> String {
    let table = markdown(behind::HEADER, behind::rows(report));
    format!("MirrorMaker 2 counts as ahead if it is more than {} % better.\n\n{table}", behind::TIE_PERCENT)
}

/// Leaves out the steps in which the harness checks the clusters.
fn measured(steps: &[Step]) -> impl Iterator<Item = &Step> {
    steps.iter().filter(|step| !step.name.starts_with("check "))
}

fn lifecycle_summary(steps: &[Step]) -> String {
    let megabytes = |step: &Step| format!("{:.0}", step.link_bytes as f64 / 1e6);
    let rows = measured(steps).map(|step| [step.name.clone(), seconds(step), megabytes(step)]);
    markdown(["step", "seconds", "MB on the long link"], rows)
}

pub fn lifecycle(steps: &[Step]) -> String {
    let header = [
        "step",
        "seconds",
        "requests",
        "MB",
        "MB on the long link",
        "workers' CPU s",
        "leader's CPU s",
        "leader's MiB",
        "notes",
    ];
    let rows = measured(steps).map(|step| {
        [
            step.name.clone(),
            seconds(step),
            step.requests.to_string(),
            format!("{:.0}", step.bytes as f64 / 1e6),
            format!("{:.0}", step.link_bytes as f64 / 1e6),
            format!("{:.1}", step.workers_cpu_seconds),
            format!("{:.1}", step.leader_cpu_seconds),
            (step.leader_rss_peak_bytes >> 20).to_string(),
            step.figures.as_ref().map(note).unwrap_or_default(),
        ]
    });
    markdown(header, rows)
}

/// The time that Replisome needs. Empty if the harness sets the time.
fn seconds(step: &Step) -> String {
    if WAITING_STEPS.contains(&step.name.as_str()) {
        return String::new();
    }
    let sync_seconds = step.figures.as_ref().and_then(|figures| figures["sync_seconds"].as_f64());
    format!("{:.1}", sync_seconds.unwrap_or(step.seconds))
}

/// What only some steps measure.
fn note(figures: &Value) -> String {
    let mut parts = Vec::new();
    if let Some(records) = figures["records"].as_u64() {
        parts.push(format!("{records} records"));
    }
    if let Some(syncs) = figures["syncs_seen"].as_u64() {
        parts.push(format!("seconds from one sync to the next; the other columns cover {syncs} syncs"));
    }
    for (key, label, decimals) in
        [("groups_not_current", "most groups not current", 0), ("group_age_seconds_max", "greatest age in s", 1)]
    {
        let Some(samples) = figures[key].as_array() else { continue };
        let greatest = samples.iter().try_fold(0.0, |greatest: f64, sample| Some(greatest.max(sample.as_f64()?)));
        parts.push(match greatest {
            Some(greatest) => format!("{label}: {greatest:.decimals$}"),
            None => format!("{label}: unknown"),
        });
    }
    parts.join("; ")
}

pub fn figures<'a>(figures: impl IntoIterator<Item = &'a Figure>) -> String {
    let rows = figures.into_iter().map(|figure| [figure.what.clone(), figure.of.clone(), result(figure)]);
    markdown(["measurement", "with", "result"], rows)
}

/// A row for each measurement, and a column for each variant.
pub fn side_by_side(figures: &[Figure]) -> String {
    let distinct = |name: fn(&Figure) -> &String| {
        let mut names: Vec<String> = Vec::new();
        let mut next = 0;
        // A new name follows that of the figure before it.
        for name in figures.iter().map(name) {
            let known = names.iter().position(|known| known == name);
            if known.is_none() {
                names.insert(next, name.clone());
            }
            next = known.unwrap_or(next) + 1;
        }
        names
    };
    let variants = distinct(|figure| &figure.of);
    let rows = distinct(|figure| &figure.what).into_iter().map(|what| {
        let cell = |of: &String| figures.iter().find(|figure| figure.what == what && figure.of == *of).map(result);
        [vec![what.clone()], variants.iter().map(|of| cell(of).unwrap_or_default()).collect()].concat()
    });
    lines(&[&["measurement".to_owned()], &variants[..]].concat(), rows)
}

fn result(figure: &Figure) -> String {
    let (value, unit) = match figure.unit.as_str() {
        "B" if figure.value >= 1e6 => (figure.value / 1e6, "MB"),
        "B" if figure.value >= 1e3 => (figure.value / 1e3, "kB"),
        "B/s" if figure.value >= 1e3 => (figure.value / 1e3, "kB/s"),
        "times" => (figure.value, ""),
        "per second" if figure.value >= 1e6 => (figure.value / 1e6, "million per second"),
        unit => (figure.value, unit),
    };
    let decimals = if value.fract() == 0.0 { 0 } else { decimals(value) };
    format!("{value:.decimals$} {unit}").trim_end().to_owned()
}

fn whole(range: Range) -> String {
    format!("{range:.0}")
}

fn markdown<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    lines(&header.map(str::to_owned), rows.into_iter().map(Vec::from))
}

/// The columns have no padding, so a new figure changes only its own line.
fn lines(header: &[String], rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut lines = vec![header.join(" | "), vec!["---"; header.len()].join(" | ")];
    lines.extend(rows.map(|cells| cells.join(" | ")));
    Vec::from_iter(lines.iter().map(|line| format!("| {line} |"))).join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::example;

    #[test]
    fn each_backlog_is_in_a_table_and_a_copier_that_did_not_run_has_empty_cells() {
        let page =
            Vec::from_iter(benchmarks(&Setup::example(), &example::report()).into_iter().map(|it| it.1)).concat();
        for case in CASES {
            assert!(page.contains(&format!("| `{}` |", case.name)), "{} is missing in\n{page}", case.name);
        }
        assert!(page.contains("| `write-150ms-week-raised` | 2.00 (1.00–3.00) |  |  | 2 (1–3) |  |"), "{page}");
    }

    #[test]
    fn a_step_shows_its_worst_sample_and_an_unknown_sample_is_not_hidden() {
        let samples = json!({ "records": 7, "groups_not_current": [0, 2, 1], "group_age_seconds_max": [1.5, null] });
        let table = lifecycle(&[example::step("healthy", samples), example::step("check switch", Value::Null)]);
        let note = "7 records; most groups not current: 2; greatest age in s: unknown";
        let row = format!("| healthy |  | 453 | 10 | 4 | 2.5 | 1.5 | 110 | {note} |");
        assert_eq!(Vec::from_iter(table.lines().skip(2)), [row]);
    }

    #[test]
    fn a_command_shows_its_own_time_and_the_group_sync_that_of_one_sync() {
        let sync = example::step("group sync", json!({ "sync_seconds": 2.0, "syncs_seen": 6 }));
        let table = lifecycle(&[example::step("switch", Value::Null), sync]);
        assert!(table.contains("| switch | 9.5 |"), "{table}");
        assert!(table.contains("| group sync | 2.0 |"), "{table}");
        assert!(table.contains("the other columns cover 6 syncs"), "{table}");
    }

    #[test]
    fn variants_stand_side_by_side_and_a_missing_figure_has_an_empty_cell() {
        let figures = [("b", "y", 1.0), ("c", "y", 4.0), ("b", "x", 2.0), ("a", "x", 3.0)];
        let table = side_by_side(&figures.map(|(what, of, value)| Figure::new(what, of, value, "s")));
        let rows =
            ["| measurement | y | x |", "| --- | --- | --- |", "| b | 1 s | 2 s |", "| a |  | 3 s |", "| c | 4 s |  |"];
        assert_eq!(Vec::from_iter(table.lines()), rows);
    }

    #[test]
    fn figures_are_rounded_and_large_ones_get_a_larger_unit() {
        for (value, unit, expected) in [
            (0.2712, "cores", "0.27 cores"),
            (270_400_000.0, "B", "270 MB"),
            (106_754.0, "B", "107 kB"),
            (355.0, "B", "355 B"),
            (18_665.0, "B/s", "18.7 kB/s"),
            (1.0, "times", "1"),
            (3_771_891.0, "per second", "3.77 million per second"),
        ] {
            let table = figures(&[Figure::new("a", "x", value, unit)]);
            assert_eq!(Vec::from_iter(table.lines().skip(2)), [format!("| a | x | {expected} |")]);
        }
    }
}
