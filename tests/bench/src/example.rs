//! Results for the unit tests. Each copier has the same figures.

use serde_json::{Value, json};

use crate::cases::CASES;
use crate::report::{Figure, Report};
use crate::steady::STREAMS;
use crate::{
    consistent, controllers, failover, identical_offsets, lifecycle, many_groups, many_routes, many_topics, moves,
    subjects, workers,
};

/// A complete run.
pub fn report() -> Report {
    let mut report = Report::default();
    for case in crate::case_names() {
        report.append(results(case));
    }
    report
}

/// What a run stores for the case.
pub fn results(case: &str) -> Report {
    let range = json!({ "median": 2.0, "min": 1.0, "max": 3.0, "runs": 3 });
    let usage = json!({
        "source_link_megabytes": range, "target_link_megabytes": range,
        "source_broker_cpu_seconds": range, "target_broker_cpu_seconds": range,
    });
    let mut report = Report::default();
    for copier in CASES.iter().filter(|backlog| backlog.name == case).flat_map(|backlog| backlog.copiers) {
        report.copies.push(parse(json!({
            "workload": case, "copier": copier, "cpu_seconds_per_gb": range, "cpu_seconds_per_million": range,
            "megabytes_per_second": range, "rss_peak_mib": range, "start_seconds": range, "wall_seconds": range,
            "per_gb": usage,
        })));
    }
    for copier in STREAMS.iter().filter(|stream| stream.name == case).flat_map(|stream| stream.copiers) {
        let mut steady =
            json!({ "case": case, "copier": copier, "cores": range, "per_second": usage, "rss_peak_mib": 50 });
        if case != "idle" {
            steady["median_ms"] = range.clone();
            steady["p99_ms"] = range.clone();
        }
        report.steady.push(parse(steady));
    }
    let figures = vec![Figure::new("add a route", case, 1.5, "s")];
    match case {
        failover::NAME => {
            let run = |copier| parse(json!({ "copier": copier, "silences": [[[0.0, 1.5]], []], "twice": 0 }));
            report.failover = failover::COPIERS.iter().map(run).collect();
        }
        moves::NAME => {
            let run = json!({
                "event": "join", "round_trip_ms": 150, "copier": "batches", "silence_seconds": 1.5, "twice": 0,
            });
            report.moves = vec![parse(run)];
        }
        lifecycle::NAME => report.lifecycle = vec![step("switch", Value::Null)],
        many_routes::NAME | many_groups::NAME => report.many_routes = figures,
        many_topics::NAME => report.many_topics = figures,
        workers::NAME => report.workers = figures,
        consistent::NAME => report.consistent = figures,
        identical_offsets::NAME => report.identical_offsets = figures,
        subjects::NAME | subjects::DISTANT_NAME => report.subjects = figures,
        controllers::NAME => report.controllers = figures,
        _ => {}
    }
    report
}

pub fn step(name: &str, figures: Value) -> lifecycle::Step {
    parse(json!({
        "name": name, "seconds": 9.5, "requests": 453, "bytes": 10_000_000, "link_bytes": 4_000_000,
        "workers_cpu_seconds": 2.5, "leader_cpu_seconds": 1.5, "leader_rss_peak_bytes": 110 << 20, "figures": figures,
    }))
}

fn parse<T: serde::de::DeserializeOwned>(json: Value) -> T {
    serde_json::from_value(json).expect("the example has each field")
}
