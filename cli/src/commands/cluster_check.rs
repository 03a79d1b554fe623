//! `replisome cluster check`: lets the leader or this process try a cluster, and prints the result.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use common::command;
use common::config::ClusterConfig;
use common::ids::{ClusterName, SCRATCH_TOPIC, TopicName};
use controller::operations::{REGISTRY_FINDING, check_cluster};
use jiff::SignedDuration;
use kafka_core::check::conclusions::{AT_LEAST_ONCE, GROUPS};
use kafka_core::check::findings::{Outcome, Probe};
use kafka_core::client::Clients;
use kafka_core::engines::producer_state_retention;
use kafka_core::error::ErrorKind;
use kafka_core::properties::doubts;
use kafka_net::clients::KafkaClients;
use proto::v1::{CheckClusterReply, CheckClusterRequest, ClusterFinding};
use serde::Serialize;

use crate::client::{Fleet, FleetArgs, block_on};
use crate::daemon::signals::{Signals, ignore_hangup, unless_signal};
use crate::input::properties::PropertyArgs;
use crate::output::failure::{Exit, Failure};
use crate::output::print::{self, Column, Format, Row};
use crate::output::{self, units};

/// A check takes seconds, and up to this time if the cluster stops responding.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(120);

#[derive(clap::Args)]
#[command(after_help = "\
It creates a scratch topic, writes a few records, and deletes the topic. With only a name, the leading controller checks a \
cluster of the fleet, and --timeout is 2m. With client properties, this process does, and needs no fleet.\n\n\
The exit code is 1 if the cluster cannot be used or the topic is left, and 5 if a guarantee or an option is unknown.")]
pub struct CheckArgs {
    /// Name of the cluster
    name: Option<ClusterName>,
    #[command(flatten)]
    properties: PropertyArgs,
    /// Start of the scratch topic's name, if the user may create only some topics
    #[arg(long, value_name = "TEXT")]
    topic_prefix: Option<String>,
}

impl CheckArgs {
    pub fn run(self, fleet: FleetArgs) -> Result<(), Failure> {
        let prefix = self.topic_prefix.unwrap_or_default();
        let topic = format!("{prefix}{SCRATCH_TOPIC}-{}", ulid::Ulid::generate());
        let topic =
            TopicName::new(topic.as_str()).map_err(|error| Failure::usage(format!("--topic-prefix: {error}")))?;
        match (self.name, self.properties.read_for_own_use()?) {
            (name, Some(properties)) => {
                let name = name.unwrap_or_else(|| ClusterName::new("target").expect("a valid name"));
                let reply = block_on(check_here(ClusterConfig { name: name.clone(), properties }, &topic));
                Report::new(&name, &topic, reply?).print(fleet.format())
            }
            (Some(name), None) => fleet.with_default_timeout(TIMEOUT_DEFAULT).run(async |fleet| {
                Report::new(&name, &topic, check_in_fleet(&fleet, &name, &topic).await?).print(fleet.format)
            }),
            (None, None) => Err(Failure::usage(
                "no cluster given: name one of the fleet, or give --properties FILE or --bootstrap HOST:PORT",
            )),
        }
    }
}

async fn check_in_fleet(fleet: &Fleet, name: &ClusterName, topic: &TopicName) -> Result<CheckClusterReply, Failure> {
    output::note(format!("the leader checks cluster {name} on the scratch topic {topic}"));
    let request = CheckClusterRequest { name: name.to_string(), scratch_topic: topic.to_string() };
    let reply = fleet.client.read(async |mut admin| admin.check_cluster(request.clone()).await).await?;
    if !reply.error.is_empty() {
        return Err(Failure::failed(format!("the cluster cannot be checked: {}", reply.error)));
    }
    Ok(reply)
}

async fn check_here(cluster: ClusterConfig, topic: &TopicName) -> Result<CheckClusterReply, Failure> {
    let mut signals = Signals::listen()?;
    ignore_hangup()?;
    doubts(&cluster.properties).for_each(|doubt| output::note(format!("note: {doubt}")));
    output::note(format!("checking on the scratch topic {topic}"));
    // There is only one cluster, and the user may not have named it.
    let name_prefix = format!("cluster {}: ", cluster.name);
    let is_interrupted = Arc::new(AtomicBool::new(false));
    let mut checking = tokio::task::spawn_blocking({
        let topic = topic.clone();
        let is_interrupted = is_interrupted.clone();
        move || {
            let admin = KafkaClients.admin(&cluster)?;
            check_cluster(&*admin, &KafkaClients, &cluster, &topic, &is_interrupted)
        }
    });
    let mut ended = unless_signal(&mut checking, &mut signals).await;
    if let Err(signal) = &ended {
        output::note(format!("{signal}: deleting the scratch topic; a second signal stops at once"));
        is_interrupted.store(true, Ordering::Relaxed);
        ended = unless_signal(&mut checking, &mut signals).await;
    }
    let Ok(Ok(result)) = ended else { return Err(topic_left(topic.as_str())) };
    result.map_err(|error| {
        let exit = if error.kind == ErrorKind::Config { Exit::Usage } else { Exit::Failed };
        let text = error.to_string();
        Failure::new(exit, format!("the cluster cannot be checked: {}", text.trim_start_matches(&name_prefix)))
    })
}

fn topic_left(topic: &str) -> Failure {
    let delete = command!("kafka-topics --bootstrap-server HOST:PORT --delete --topic {}", topic);
    Failure::failed(format!("the scratch topic {topic} may still exist; delete it: {delete}"))
}

/// The result in JSON output.
#[derive(Serialize)]
struct Report {
    cluster: String,
    delivery: Option<String>,
    round_trip_ms: Option<f64>,
    producer_expiry_ms: Option<u64>,
    scratch_topic: String,
    scratch_topic_left: bool,
    findings: Vec<FindingRow>,
    features: Vec<FeatureRow>,
}

#[derive(Serialize)]
struct FindingRow {
    name: String,
    result: String,
    detail: Option<String>,
}

#[derive(Serialize)]
struct FeatureRow(FindingRow);

impl Report {
    fn new(name: &ClusterName, topic: &TopicName, reply: CheckClusterReply) -> Self {
        let row = |ClusterFinding { name, result, detail }| FindingRow { name, result, detail: units::given(detail) };
        Self {
            cluster: name.to_string(),
            delivery: units::given(reply.delivery),
            round_trip_ms: reply.round_trip_ms,
            producer_expiry_ms: reply.producer_expiry_ms,
            scratch_topic: topic.to_string(),
            scratch_topic_left: reply.scratch_topic_left,
            findings: reply.findings.into_iter().map(row).collect(),
            features: reply.features.into_iter().map(row).map(FeatureRow).collect(),
        }
    }

    fn print(&self, format: Format) -> Result<(), Failure> {
        print::object(format, self, || self.page())?;
        self.failure().map_or(Ok(()), Err)
    }

    fn page(&self) -> String {
        let time = |time: Duration| format!("{:#}", SignedDuration::try_from(time).unwrap_or(SignedDuration::MAX));
        let expiry = self.producer_expiry_ms.map(Duration::from_millis);
        let expiry = format!(
            "{}; records older than {} are sent one batch at a time",
            expiry.map_or("unknown".to_owned(), time),
            time(producer_state_retention(expiry))
        );
        let summary = print::page(&[
            ("Delivery", self.delivery.as_deref().unwrap_or("none confirmed").to_owned()),
            ("Round trip", self.round_trip_ms.map(|ms| format!("{ms:.1} ms")).unwrap_or_default()),
            ("Producer expiry", expiry),
        ]);
        format!("{}\n\n{}\n\n{summary}", print::table(&self.findings, 0), print::table(&self.features, 0))
    }

    fn failure(&self) -> Option<Failure> {
        if self.scratch_topic_left {
            return Some(topic_left(&self.scratch_topic));
        }
        if self.findings.iter().any(|row| row.name == Probe::CreateTopic.name() && row.is(Outcome::No)) {
            return Some(Failure::failed(
                "the cluster refuses the scratch topic; if the user may create only some topics, give --topic-prefix",
            ));
        }
        let features = || self.features.iter().map(|FeatureRow(row)| row);
        if features().any(|row| row.name == AT_LEAST_ONCE.name && row.is(Outcome::No)) {
            return Some(Failure::failed("the cluster refuses records, so routes cannot copy to it"));
        }
        if self.findings.iter().any(|row| row.name == REGISTRY_FINDING && row.is(Outcome::No)) {
            return Some(Failure::failed("the schema registry cannot be used, so routes cannot have --schemas"));
        }
        let mut unknown =
            Vec::from_iter(features().filter(|row| row.is(Outcome::Unknown)).map(|row| row.name.as_str()));
        if self.findings.iter().any(|row| row.name == Probe::CommitOffsets.name() && row.is(Outcome::No)) {
            // The permission for the scratch group is optional, and another attempt would show no more.
            unknown.retain(|name| *name != GROUPS.name);
        }
        let text = format!("it is not known whether these hold: {}", unknown.join(", "));
        (!unknown.is_empty()).then(|| Failure::new(Exit::Unknown, text))
    }
}

impl FindingRow {
    fn is(&self, outcome: Outcome) -> bool {
        self.result == outcome.name()
    }
}

impl Row for FindingRow {
    const COLUMNS: &'static [Column] = &[Column::text("CHECK"), Column::text("RESULT"), Column::prose("DETAIL")];

    fn cells(&self) -> Vec<String> {
        vec![self.name.clone(), self.result.clone(), self.detail.clone().unwrap_or_default()]
    }
}

impl Row for FeatureRow {
    const COLUMNS: &'static [Column] =
        &[Column::text("GUARANTEE OR OPTION"), Column::text("HOLDS"), Column::prose("DETAIL")];

    fn cells(&self) -> Vec<String> {
        self.0.cells()
    }
}
