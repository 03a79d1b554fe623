//! Queries the HTTP endpoint of a running mirror; never judges the responses.

use std::time::Duration;

use crate::process::Replisome;
use crate::{ports, simulated, wait};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// An HTTP address for one mirror, in the form that `--http-listen` takes.
#[derive(Clone, Debug)]
pub struct Probe {
    address: String,
}

impl Default for Probe {
    fn default() -> Self {
        Self { address: format!("127.0.0.1:{}", ports::free()) }
    }
}

impl Probe {
    /// Host and port.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The sum of those series of a metric that have this label; `None` if there is none.
    pub fn sum(&self, name: &str, label: &str) -> Option<f64> {
        let (_, text) = self.get("/metrics")?;
        let series = text.lines().filter(|line| line.split(['{', ' ']).next() == Some(name) && line.contains(label));
        let series = Vec::from_iter(series);
        wait::observe(format_args!("{name}: {series:?}"));
        series.iter().filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).reduce(|sum, value| sum + value)
    }

    /// The status and the body of the response; `None` without a response.
    pub fn get(&self, path: &str) -> Option<(u16, String)> {
        let (status, body) = match simulated::current() {
            Some(simulation) => simulation.http_get(&self.address, path)?,
            None => {
                let response = test_http::Request::new("GET", &self.address, path).timeout(RESPONSE_TIMEOUT).send()?;
                (response.status, response.body)
            }
        };
        wait::observe(format_args!("GET {path}: {status} {body}"));
        Some((status, body))
    }

    /// Waits until every partition has its claim.
    #[track_caller]
    pub fn wait_until_ready(&self, running: &mut Replisome, deadline: Duration) {
        let ready = wait::until_or_none(deadline, || {
            let ended = running.try_wait().is_some();
            let ready = self.get("/readyz").is_some_and(|(status, _)| status == 200);
            (ready || ended).then_some(ready)
        });
        let said = self.get("/readyz");
        assert!(ready == Some(true), "not ready; ended: {}; /readyz: {said:?}\n{}", ready.is_some(), running.tail());
    }

    /// The value of a metric of one partition. `label` holds further labels, written as in the metrics text.
    pub fn metric(&self, name: &str, topic: &str, partition: i32, label: &str) -> Option<f64> {
        let (_, text) = self.get("/metrics")?;
        let line = lines(&text, name, topic, partition).find(|line| line.contains(label))?;
        wait::observe(line);
        line.rsplit(' ').next()?.parse().ok()
    }

    /// The reason why a partition is stalled, as in the metrics; `None` if it is not stalled.
    pub fn held(&self, topic: &str, partition: i32) -> Option<String> {
        let (_, text) = self.get("/metrics")?;
        let line = lines(&text, "replisome_partition_held", topic, partition).find(|line| line.ends_with(" 1"))?;
        Some(line.split_once("reason=\"")?.1.split('"').next()?.to_owned())
    }

    /// The reason why a whole topic is waiting, as in the metrics; `None` if it is not waiting.
    pub fn waiting(&self, topic: &str) -> Option<String> {
        let (_, text) = self.get("/metrics")?;
        let topic = format!("topic=\"{topic}\"");
        let mut lines =
            text.lines().filter(|line| line.starts_with("replisome_topic_waiting{") && line.contains(&topic));
        let line = lines.find(|line| line.ends_with(" 1"))?;
        Some(line.split_once("reason=\"")?.1.split('"').next()?.to_owned())
    }

    /// Waits until a partition is stalled for this reason.
    #[track_caller]
    pub fn wait_until_held(&self, running: &Replisome, topic: &str, partition: i32, reason: &str, deadline: Duration) {
        let held = wait::until_or_none(deadline, || self.held(topic, partition).filter(|held| held == reason));
        let found = self.held(topic, partition);
        assert!(held.is_some(), "{topic}-{partition}: {found:?} instead of {reason:?}\n{}", running.tail());
    }
}

fn lines<'a>(text: &'a str, name: &str, topic: &str, partition: i32) -> impl Iterator<Item = &'a str> {
    let start = format!("{name}{{");
    let labels = [format!("topic=\"{topic}\""), format!("partition=\"{partition}\"")];
    text.lines().filter(move |line| line.starts_with(&start) && labels.iter().all(|label| line.contains(label)))
}
