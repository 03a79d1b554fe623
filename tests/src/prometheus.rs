//! A real Prometheus with the alert rules of `deploy/monitoring`, and `promtool`. Never judges the answers.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::child::{self, Child};
use crate::fleet::TIMEOUT;
use crate::probe::Probe;
use crate::scratch::Scratch;
use crate::wait;

const MISSING: &str = "this test needs prometheus and promtool: install them with `tools/setup.sh test-long`";

/// A server that scrapes once a second. Killed when dropped.
#[derive(Debug)]
pub struct Prometheus {
    probe: Probe,
    _process: Child,
    _files: Scratch,
}

/// The folder with the rules and the dashboards.
pub fn monitoring() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("deploy").join("monitoring")
}

/// Runs `promtool` in that folder. Returns its output if it fails.
pub fn promtool(args: &[&str], input: &str) -> Result<(), String> {
    let files = Scratch::new("promtool");
    let input = File::open(files.write("input", input)).expect("it was just written");
    let output = Command::new("promtool").args(args).current_dir(monitoring()).stdin(input).output().expect(MISSING);
    let text = || String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    if output.status.success() { Ok(()) } else { Err(text()) }
}

impl Prometheus {
    /// Starts to scrape these addresses.
    #[track_caller]
    pub fn start(targets: &[&str]) -> Self {
        let (files, probe) = (Scratch::new("prometheus"), Probe::default());
        // YAML includes JSON.
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [monitoring().join("alerts.yml")],
            "scrape_configs": [{"job_name": "replisome", "static_configs": [{"targets": targets}]}],
        });
        let mut command = Command::new("prometheus");
        command.arg("--config.file").arg(files.write("prometheus.yml", &config.to_string()));
        command.arg("--storage.tsdb.path").arg(files.path().join("data"));
        command.args(["--web.listen-address", probe.address()]).stderr(files.log("prometheus.log"));
        let process = child::spawn(command).expect(MISSING);
        wait::until_true("Prometheus is ready", TIMEOUT, || probe.get("/-/ready").is_some_and(|(code, _)| code == 200));
        Self { probe, _process: process, _files: files }
    }

    /// The labels and the current value of each series that a query returns.
    #[track_caller]
    pub fn query(&self, query: &str) -> Vec<(Value, f64)> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let (_, body) = self.probe.get(&format!("/api/v1/query?query={encoded}")).expect("Prometheus answers");
        let answer: Value = serde_json::from_str(&body).unwrap_or_else(|error| panic!("{query}: {error}: {body}"));
        let series = answer["data"]["result"].as_array().unwrap_or_else(|| panic!("{query}: {answer}"));
        let value = |series: &Value| series["value"][1].as_str()?.parse().ok();
        series.iter().map(|series| (series["metric"].clone(), value(series).expect("a number"))).collect()
    }
}
