//! Draws the results as SVG. Pure.

use maud::{Markup, html};

use crate::copiers::Copier;
use crate::failover::{AFTER, BEFORE, SILENT};
use crate::report::{Failover, Range, Report, Row};

const WIDTH: f64 = 820.0;
/// Where the drawing begins, below the title.
const TOP: f64 = 64.0;
const TEXT: &str = "#1f2328";
const MUTED: &str = "#59636e";
const SILENCE: &str = "#cf222e";

/// The cases of a plot, with their labels.
const CPU: &[(&str, &str)] = &[
    ("tls-64k", "TLS, batches of 64 KiB"),
    ("tls-16k", "TLS, batches of 16 KiB"),
    ("plain-64k", "plain text, 64 KiB"),
    ("plain-16k", "plain text, 16 KiB"),
    ("lz4", "plain text, lz4"),
];
const DISTANCE: &[(&str, &str)] = &[
    ("read-50ms", "source 50 ms away"),
    ("read-150ms", "source 150 ms away"),
    ("write-50ms", "target 50 ms away"),
    ("write-150ms", "target 150 ms away"),
    ("write-150ms-old", "the same, two hours old"),
    ("write-150ms-week", "the same, a week old"),
];

/// The plots for which the report has results, by the names of their files.
pub fn all(report: &Report) -> Vec<(&'static str, String)> {
    let plots = [
        ("cpu.svg", bars(report, "CPU-seconds for each GB (less is better)", CPU, |row| row.cpu_seconds_per_gb)),
        (
            "distance.svg",
            bars(report, "MB per second over long links (more is better)", DISTANCE, |row| row.megabytes_per_second),
        ),
        ("failover.svg", silences(&report.failover)),
    ];
    plots.into_iter().filter_map(|(name, plot)| Some((name, plot?.into_string()))).collect()
}

fn label(copier: Copier) -> &'static str {
    if copier == Copier::Batches { "Replisome" } else { copier.name() }
}

fn colour(copier: Copier) -> &'static str {
    match copier {
        Copier::Batches => "#0969da",
        Copier::MirrorMaker2 => "#bc4c00",
        _ => "#afb8c1",
    }
}

/// A group of bars for each case.
fn bars(report: &Report, title: &str, cases: &[(&str, &str)], value: fn(&Row) -> Range) -> Option<Markup> {
    const LEFT: f64 = 300.0;
    const STEP: f64 = 19.0;
    let is_shown = |row: &&Row| matches!(row.copier, Copier::Batches | Copier::MirrorMaker2 | Copier::Relay);
    let (mut bars, mut y) = (Vec::new(), TOP);
    for (case, name) in cases {
        for (index, row) in report.copies.iter().filter(is_shown).filter(|row| row.workload == *case).enumerate() {
            y += if index == 0 { STEP * 1.5 } else { STEP };
            bars.push((y - STEP, (index == 0).then_some(name), row.copier, value(row)));
        }
    }
    let greatest = bars.iter().map(|(.., range)| range.max).reduce(f64::max)?;
    let x = |value: f64| (LEFT + value / greatest * (WIDTH - LEFT - 60.0)).round();
    let has_ranges = bars.iter().any(|(.., range)| range.runs > 1);
    let note = if has_ranges { "Bars are medians, and lines are ranges." } else { "Each bar is a single run." };
    let drawing = html! {
        @for (y, name, copier, range) in bars {
            @if let Some(name) = name { text x="16" y=(y + 12.0) font-weight="600" { (name) } }
            text x=(LEFT - 8.0) y=(y + 12.0) text-anchor="end" fill=(MUTED) { (label(copier)) }
            rect x=(LEFT) y=(y) width=(x(range.median) - LEFT) height="15" fill=(colour(copier)) {}
            path d=(format!("M{} {}H{}", x(range.min), y + 7.5, x(range.max))) stroke=(TEXT) {}
            text x=(x(range.max) + 6.0) y=(y + 12.0) { (format!("{:.*}", range.decimals(), range.median)) }
        }
    };
    Some(page(title, note, y + 12.0, &drawing))
}

/// A panel for each copier, with a line for each partition. Shows the run with the median of the longest silence.
fn silences(runs: &[Failover]) -> Option<Markup> {
    const STEP: f64 = 4.0;
    const PANEL: f64 = WIDTH / 2.0 - 32.0;
    let median = |copier: Copier| {
        let mut runs: Vec<&Failover> = runs.iter().filter(|run| run.copier == copier).collect();
        runs.sort_by(|a, b| a.longest().total_cmp(&b.longest()));
        runs.get(runs.len() / 2).copied()
    };
    let panels = [median(Copier::Batches)?, median(Copier::MirrorMaker2)?];
    // A run is observed until its last silence has ended.
    let ends = panels.iter().flat_map(|run| run.silences.iter().flatten()).map(|[_, to]| *to);
    let after_seconds = ends.fold(AFTER.as_secs_f64(), f64::max);
    let before_seconds = BEFORE.as_secs_f64();
    let x = |seconds: f64| ((before_seconds + seconds) / (before_seconds + after_seconds) * PANEL).round();
    let bottom = panels[0].silences.len() as f64 * STEP;
    let drawing = html! {
        @for (index, run) in panels.into_iter().enumerate() {
            g transform=(format!("translate({} {})", 16.0 + index as f64 * WIDTH / 2.0, TOP + 24.0)) {
                text y="-10" {
                    tspan font-weight="600" { (label(run.copier)) }
                    (format!(": silent for {:.1} s, {} records twice", run.longest(), run.twice))
                }
                @for (partition, silences) in run.silences.iter().enumerate() {
                    @let y = partition as f64 * STEP;
                    rect y=(y) width=(PANEL) height="3" fill="#d1d9e0" {}
                    @for [from, to] in silences { rect x=(x(*from)) y=(y) width=(x(*to) - x(*from)) height="3" fill=(SILENCE) {} }
                }
                path d=(format!("M{} -3V{}", x(0.0), bottom + 3.0)) stroke=(TEXT) {}
                @for seconds in (0..after_seconds as u64).step_by(2) {
                    text x=(x(seconds as f64)) y=(bottom + 18.0) text-anchor="middle" fill=(MUTED) {
                        @if seconds == 0 { "kill -9" } @else { (seconds) " s" }
                    }
                }
            }
        }
    };
    let note = format!(
        "Each line is one of 48 partitions. Red: no record for more than {SILENT:?}. MirrorMaker 2 is tuned for a quick failover."
    );
    Some(page("One of three processes is killed", &note, TOP + bottom + 56.0, &drawing))
}

fn page(title: &str, note: &str, height: f64, drawing: &Markup) -> Markup {
    html! {
        svg xmlns="http://www.w3.org/2000/svg" viewBox=(format!("0 0 {WIDTH} {height}")) width=(WIDTH) role="img"
            font-family="sans-serif" font-size="13" fill=(TEXT) {
            title { (title) }
            rect width="100%" height="100%" rx="6" fill="white" {}
            text x="16" y="28" font-size="16" font-weight="600" { (title) }
            text x="16" y="48" fill=(MUTED) { (note) }
            (drawing)
        }
    }
}
