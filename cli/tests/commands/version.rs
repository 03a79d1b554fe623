//! The version of a build is the same wherever it appears.

use std::process::Stdio;

use common::version::RELEASE;

use crate::{Fleet, Process, command, free_address, wait_for};

#[test]
fn the_command_line_the_status_and_the_metrics_name_the_commit() {
    // Cargo builds the binary and runs this test in the same environment.
    let commit = std::env::var("REPLISOME_COMMIT").ok().filter(|commit| !commit.is_empty());
    let version = commit.as_ref().map_or(RELEASE.to_owned(), |commit| format!("{RELEASE}+{commit}"));
    let printed = command(&["--version"]).output().expect("runs").stdout;
    assert_eq!(String::from_utf8_lossy(&printed), format!("replisome {version}\n"));

    let fleet = Fleet::start();
    let http = free_address();
    let mut worker = fleet.command(&["worker", "run"]);
    worker.env("REPLISOME_ID", "w1").env("REPLISOME_HTTP_LISTEN", &http).stderr(Stdio::null());
    let _worker = Process(worker.spawn().expect("runs"));
    wait_for("the worker", || fleet.json(&["worker", "list"])[0]["state"] == "live");
    fleet.says(&["status"], 0, &format!(" {version} on 2 members\n"), "");

    let metrics = test_http::get(&http, "/metrics").expect("a response").body;
    let commit = commit.as_deref().unwrap_or("unknown");
    let series = format!(r#"replisome_build_info{{version="{RELEASE}",commit="{commit}"}} 1"#);
    assert!(metrics.contains(&series), "{metrics}");
}

#[test]
fn the_helm_chart_has_the_version_of_the_binary() {
    let chart = include_str!("../../../deploy/helm/replisome/Chart.yaml");
    for key in ["version", "appVersion"] {
        assert!(chart.contains(&format!("\n{key}: {RELEASE}\n")), "set {key} to {RELEASE}:\n{chart}");
    }
}
