//! The time and the size of each page of `replisome console`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::report::{Figures, Unit};
use crate::shape;

const TIME_MAX: Duration = Duration::from_secs(1);
const BYTES_MAX: f64 = 1e6;
/// The report shows the median time.
const RUNS: usize = 3;
/// The console uses a status again for up to a second. After this pause, a page needs a new one.
const PAUSE: Duration = Duration::from_millis(1_100);

pub async fn measure(binary: &Path, controllers: &[String], of: &str, figures: &mut impl Figures) -> Result<()> {
    let mut command = Command::new(binary);
    command.args(["console", "--controllers", &controllers.join(",")]).stdout(Stdio::piped());
    let mut console = command.spawn().with_context(|| format!("start {}", binary.display()))?;
    let (mut stdout, mut url) = (BufReader::new(console.stdout.take().expect("it is piped")), String::new());
    let outcome = match stdout.read_line(&mut url) {
        Ok(_) => pages(url.trim(), of, figures).await,
        Err(error) => Err(error.into()),
    };
    console.kill()?;
    console.wait()?;
    outcome
}

async fn pages(url: &str, of: &str, figures: &mut impl Figures) -> Result<()> {
    let (address, folder) =
        url.strip_prefix("http://").and_then(|rest| rest.split_once('/')).context("the console prints its URL")?;
    let (route, worker) = (shape::route(), shape::worker(0));
    for (name, page) in [
        ("fleet", String::new()),
        ("route", format!("route?route={route}")),
        ("route, a later part of the map", format!("route?route={route}&cells=50000")),
        ("switch", format!("switch?route={route}")),
        ("topic", format!("topic?route={route}&topic=orders-00000")),
        ("worker", format!("worker?worker={worker}")),
        ("events", "events".to_owned()),
        ("move", format!("confirm?action=move&route={route}&topic=orders-00000&partition=0")),
    ] {
        let mut runs = Vec::new();
        for _ in 0..RUNS {
            sleep(PAUSE).await;
            let begin = Instant::now();
            let bytes = page_size(address.to_owned(), format!("/{folder}{page}")).await?;
            runs.push((begin.elapsed(), bytes));
        }
        runs.sort();
        let (time, bytes) = runs[RUNS / 2];
        figures.time(&format!("console: {name}"), of, time, Some(TIME_MAX));
        figures.add(&format!("console: {name}, size"), of, bytes as f64, Unit::Bytes, Some(BYTES_MAX));
    }
    Ok(())
}

async fn page_size(address: String, path: String) -> Result<usize> {
    let load = move || -> Result<usize> {
        let response = test_http::get(&address, &path).with_context(|| format!("{path}: no response"))?;
        ensure!(response.status == 200 && !response.body.contains("No leader"), "{path}: {response:?}");
        Ok(response.body.len())
    };
    spawn_blocking(load).await?
}
