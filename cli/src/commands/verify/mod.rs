//! `replisome verify`: compares the records of a route's topics on both clusters.
//!
//! ```text
//! fleet ──> clusters, partitions, how far each is copied
//!                         │
//! read: both sides ──> compare ──> differences
//! ```
//!
//! It reads the clusters itself, with the client properties that the fleet has for them.

mod compare;
mod progress;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::config::{ClientProperties, ClusterConfig};
use common::ids::{Partition, RouteName, TopicName, TopicPartition};
use common::plural::{counted, counted_with};
use common::reason::Side;
use controller::leader::topics::configs::is_compacted;
use jiff::Timestamp;
use kafka::batch::{Batch, Marker, Provenance};
use kafka::client::Clients;
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::clients::KafkaClients;
use kafka::error::{Error, ErrorKind};
use proto::v1::{Assignment, ListAssignmentsRequest, ListClustersRequest, ListRoutesRequest, ListTopicsRequest};
use serde::Serialize;

use super::batch_reader::{Span, Throttled};
use super::event;
use crate::client::{Fleet, FleetArgs};
use crate::input::start;
use crate::output::failure::{Exit, Failure};
use crate::output::print::{self, Format, Row};
use crate::output::{self, grouped, units};
use compare::{Bounds, Compared, Difference, Feed, Kind, MayLack, compare, compare_by_offset};
use progress::VerifyProgress;

/// Compare the records of a route's topics on both clusters
#[derive(clap::Args)]
#[command(after_help = "\
It runs while records are copied. This machine must reach both clusters, and have the files and variables that their \
properties refer to. Compacted topics are left out, because compaction removes different records on each side. With \
--offsets identical, offsets are compared too, and of compacted topics the offsets that both sides have.\n\n\
The exit code is 1 if there are differences, if records cannot be read, or if none can be compared.")]
pub struct VerifyCommand {
    /// The route
    #[arg(long, short, value_name = "ROUTE")]
    route: RouteName,
    /// Only this source topic
    #[arg(long, short, value_name = "TOPIC")]
    topic: Option<TopicName>,
    /// Only records since this time: 2026-01-31T08:00:00Z, or 1h for the last hour
    #[arg(long, value_name = "TIME", value_parser = event::since)]
    since: Option<Timestamp>,
    /// How much to read per second, such as 20MiB [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = crate::input::values::bytes)]
    rate: Option<usize>,
    /// Succeed even if all records are left out of the comparison
    #[arg(long)]
    allow_empty: bool,
    #[command(flatten)]
    fleet: FleetArgs,
}

/// What to compare.
struct Plan {
    format: Format,
    source: ClusterConfig,
    target: ClusterConfig,
    partitions: Vec<Assignment>,
    /// Topics that are copied from their first record on.
    complete: BTreeSet<String>,
    /// Topics that were switched or have no partitions in the table, with the reason.
    left_out: BTreeMap<String, String>,
    provenance: Option<Provenance>,
    keeps_offsets: bool,
}

/// The result in JSON output.
#[derive(Default, Serialize)]
struct Report {
    /// How many records are equal on both sides.
    equal: u64,
    /// How much was read, in bytes.
    bytes: u64,
    /// Records that are not copied yet. They are no difference.
    lag: u64,
    /// Records of the source from before the first one of the target, which has deleted them or was not meant to get them.
    skipped: u64,
    /// Records of compacted topics that only one side has.
    unpaired: u64,
    differences: Vec<DifferenceRow>,
    /// Topics that were not compared, with the reason.
    left_out: BTreeMap<String, String>,
}

/// A difference in JSON output.
#[derive(Serialize)]
struct DifferenceRow {
    topic: String,
    partition: u32,
    target_topic: String,
    #[serde(flatten)]
    difference: Difference,
}

impl Row for DifferenceRow {
    const COLUMNS: &'static [&'static str] =
        &["TOPIC", "PARTITION>", "DIFFERENCE", "RECORDS>", "SOURCE OFFSET>", "TARGET OFFSET>", "TARGET TOPIC?"];

    fn cells(&self) -> Vec<String> {
        let Difference { kind, source_offset, target_offset, records } = &self.difference;
        let kind = match kind {
            Kind::Missing => "missing",
            Kind::Extra => "extra",
            Kind::Duplicate => "duplicate",
            Kind::Changed => "changed",
            Kind::Moved => "moved",
            Kind::OtherOffset => "other offset",
            Kind::Unrelated => "unrelated from here on",
        };
        vec![
            self.topic.clone(),
            self.partition.to_string(),
            kind.to_owned(),
            records.to_string(),
            units::offset(*source_offset),
            units::offset(*target_offset),
            self.target_topic.clone(),
        ]
    }
}

impl VerifyCommand {
    pub fn run(self) -> Result<(), Failure> {
        let mut plan = None;
        self.fleet.run(async |fleet| {
            plan = Some(self.plan(fleet).await?);
            Ok(())
        })?;
        let plan = plan.expect("made above");
        let report = self.compare(&plan)?;
        for (topic, why) in &report.left_out {
            output::note(format!("note: topic {topic} was not compared: {why}"));
        }
        if report.lag > 0 {
            output::note(format!(
                "note: {} not copied yet, which is no difference",
                records(report.lag, ["was", "were"])
            ));
        }
        if report.skipped > 0 {
            output::note(format!(
                "note: {} not compared, because the target begins later than the source",
                records(report.skipped, ["was", "were"])
            ));
        }
        if report.unpaired > 0 {
            output::note(format!(
                "note: {} on one side only, and not compared: compaction may have removed the others",
                records(report.unpaired, ["is", "are"])
            ));
        }
        let is_left_out =
            |row: &Assignment| row.partition.as_ref().is_some_and(|at| report.left_out.contains_key(&at.topic));
        let is_nothing = !self.allow_empty
            && (plan.partitions.iter().all(is_left_out) || report.equal == 0 && report.skipped + report.unpaired > 0);
        match plan.format {
            Format::Json => print::json(&report)?,
            Format::Table if is_nothing && report.differences.is_empty() => {}
            Format::Table if report.differences.is_empty() => output::result(format!(
                "no differences: {} equal ({} read)",
                records(report.equal, ["is", "are"]),
                units::bytes(Some(report.bytes))
            ))?,
            Format::Table => output::result(print::table(&report.differences, 0))?,
        }
        match report.differences.len() {
            0 if is_nothing => {
                Err(Failure::failed("no record could be compared; if that is expected, add --allow-empty"))
            }
            0 => Ok(()),
            count => Err(Failure::failed(format!(
                "the clusters differ in {}; {} equal",
                counted(count, "place"),
                records(report.equal, ["is", "are"])
            ))),
        }
    }

    async fn plan(&self, fleet: Fleet) -> Result<Plan, Failure> {
        let name = self.route.to_string();
        let request = ListRoutesRequest { name: name.clone(), with_engine_reason: false };
        let routes = fleet.client.read(async |mut admin| admin.list_routes(request.clone()).await).await?.routes;
        let route = print::only(routes, &format!("route {name}"))?;
        let request = ListClustersRequest::default();
        let mut clusters =
            fleet.client.read(async |mut admin| admin.list_clusters(request.clone()).await).await?.clusters;
        let mut cluster = |name: &str| {
            let place =
                clusters.iter().position(|status| status.cluster.as_ref().is_some_and(|known| known.name == name));
            let found = place.and_then(|place| clusters.swap_remove(place).cluster);
            let found = found.ok_or_else(|| Failure::failed(format!("cluster {name} has been removed")))?;
            let name = found.name.parse().map_err(|error| Failure::failed(format!("cluster {name}: {error}")))?;
            Ok::<_, Failure>(ClusterConfig { name, properties: ClientProperties::from_iter(found.properties) })
        };
        let (source, target) = (cluster(&route.source)?, cluster(&route.target)?);
        let topic = self.topic.as_ref().map(ToString::to_string).unwrap_or_default();
        let request = ListTopicsRequest { route: name.clone(), ..ListTopicsRequest::default() };
        let topics = fleet.client.read(async |mut admin| admin.list_topics(request.clone()).await).await?.topics;
        let is_complete = |start: Option<&_>| start::shown(start) == "earliest";
        let complete = topics.iter().filter(|topic| is_complete(topic.start.as_ref().or(route.start.as_ref())));
        let complete = complete.map(|topic| topic.topic.clone()).collect();
        let request = ListAssignmentsRequest { route: name.clone(), topic: topic.clone(), ..Default::default() };
        let partitions =
            fleet.client.read(async |mut admin| admin.list_assignments(request.clone()).await).await?.assignments;
        let chosen = topics.into_iter().filter(|row| topic.is_empty() || row.topic == topic);
        let left_out = chosen.filter_map(|row| match row.switched {
            true => Some((row.topic, "it was switched; verify its way back".to_owned())),
            false => (row.partitions == 0).then(|| (row.topic, row.reason.unwrap_or_default().text)),
        });
        let left_out = left_out.collect();
        if partitions.is_empty() {
            let what = if topic.is_empty() { "no topic".to_owned() } else { format!("no topic {topic}") };
            return Err(Failure {
                exit: Exit::NotFound,
                text: format!("route {name} copies {what}: see `replisome topic list`"),
            });
        }
        let provenance = route.options.is_some_and(|options| options.provenance_header()).then(|| Provenance {
            source: source.name.clone(),
            target: target.name.clone(),
            left_out: route.left_out.iter().filter_map(|cluster| cluster.parse().ok()).collect(),
        });
        let keeps_offsets = route.options.is_some_and(|options| options.identical_offsets());
        Ok(Plan { format: fleet.format, source, target, partitions, complete, left_out, provenance, keeps_offsets })
    }

    fn compare(&self, plan: &Plan) -> Result<Report, Failure> {
        let on = |cluster: &ClusterConfig, error: Error| Failure::failed(format!("cluster {}: {error}", cluster.name));
        let admin = |cluster: &ClusterConfig| KafkaClients.admin(cluster).map_err(|error| on(cluster, error));
        let admins = (admin(&plan.source)?, admin(&plan.target)?);
        let throttled = Throttled::new(&plan.source, &plan.target, self.rate);
        let mut throttled = throttled.map_err(|error| on(&plan.source, error))?;
        let mut report = Report { left_out: plan.left_out.clone(), ..Report::default() };
        let start = self.since.map_or(OffsetQuery::Earliest, |since| OffsetQuery::Time(since.as_millisecond()));
        let mut progress = VerifyProgress::start(&*admins.0, &plan.partitions, start);
        let mut is_compacted = false;
        for assignment in &plan.partitions {
            let place = assignment.partition.clone().unwrap_or_default();
            if report.left_out.contains_key(&place.topic) {
                progress.skip();
                continue;
            }
            let what = format!("{}-{}", place.topic, place.partition);
            let failed = |error: Error| Failure::failed(format!("{what}: {error}"));
            let name = |topic: &str| TopicName::new(topic).map_err(|error| Failure::failed(format!("{what}: {error}")));
            let topics = (name(&place.topic)?, name(&assignment.target_topic)?);
            if place.partition == 0 {
                let state = state(&admins, &topics).map_err(failed)?;
                is_compacted = state == State::Compacted;
                if state == State::Deleted || is_compacted && !plan.keeps_offsets {
                    let why = if is_compacted { "it is compacted" } else { "the source has deleted it" };
                    report.left_out.insert(place.topic, why.to_owned());
                    progress.skip();
                    continue;
                }
            }
            let partition = Partition(place.partition);
            let sides = (TopicPartition { topic: topics.0, partition }, TopicPartition { topic: topics.1, partition });
            let is_complete = plan.complete.contains(&place.topic);
            let copied_until = assignment.next_offset.or(assignment.stored_offset);
            let (compared, lag) = self
                .partition(
                    &admins,
                    &mut throttled,
                    sides,
                    Known { is_complete, is_compacted, copied_until },
                    plan,
                    &mut progress,
                )
                .map_err(failed)?;
            progress.finish();
            if copied_until.is_none() && lag > 0 {
                let why =
                    "the fleet does not know how far it is copied; wait until a worker has it, then repeat the command";
                return Err(Failure::failed(format!("{what}: {why}")));
            }
            report.equal += compared.equal;
            report.skipped += compared.skipped;
            report.unpaired += compared.unpaired;
            report.lag += lag;
            if compared.is_cut {
                output::note(format!(
                    "note: {what} was not compared to its end, because there are too many differences"
                ));
            }
            report.differences.extend(compared.differences.into_iter().map(|difference| DifferenceRow {
                topic: place.topic.clone(),
                partition: place.partition,
                target_topic: assignment.target_topic.clone(),
                difference,
            }));
        }
        report.bytes = throttled.bytes();
        Ok(report)
    }

    /// Compares a partition. Also returns how many offsets are not copied yet.
    fn partition(
        &self,
        admins: &(Arc<dyn ClusterAdmin>, Arc<dyn ClusterAdmin>),
        throttled: &mut Throttled,
        (source, target): (TopicPartition, TopicPartition),
        Known { is_complete, is_compacted, copied_until }: Known,
        plan: &Plan,
        progress: &mut VerifyProgress,
    ) -> Result<(Compared, u64), Error> {
        let offset = |side, query| {
            let (admin, partition) = if side == Side::Source { (&admins.0, &source) } else { (&admins.1, &target) };
            Ok::<_, Error>(admin.offsets(&[(partition.clone(), query)])?.remove(0)?.0)
        };
        // The target first: what it has then, the source has, too.
        let target_end = offset(Side::Target, OffsetQuery::LastStable)?;
        let source_end = offset(Side::Source, OffsetQuery::LastStable)?;
        let starts = (offset(Side::Source, OffsetQuery::Earliest)?, offset(Side::Target, OffsetQuery::Earliest)?);
        let mut may_lack = MayLack { source: !is_complete || starts.0 > 0, target: !is_complete || starts.1 > 0 };
        let since = |side, time| offset(side, OffsetQuery::Time(time));
        let mut skipped = 0;
        let starts = if let Some(time) = self.since.map(Timestamp::as_millisecond) {
            let there = since(Side::Target, time)?;
            // A target that sets timestamps begins earlier. One that has older records has deleted none of these.
            may_lack = MayLack { source: true, target: may_lack.target && there == starts.1 };
            (since(Side::Source, time)?, there)
        } else if !is_compacted && (may_lack.source || may_lack.target) {
            // Retention may have removed more on one side. The other one begins at the same record or before it.
            let here = first_time(throttled, Span::new(Side::Source, source.clone(), (starts.0, source_end)))?;
            let there = first_time(throttled, Span::new(Side::Target, target.clone(), (starts.1, target_end)))?;
            match (here, there) {
                (Some(here), Some(there)) if here < there && may_lack.target => {
                    let start = since(Side::Source, there)?;
                    skipped = start.abs_diff(starts.0);
                    (start, starts.1)
                }
                (Some(here), Some(there)) if here > there && may_lack.source => (starts.0, since(Side::Target, here)?),
                _ => starts,
            }
        } else {
            starts
        };
        let marker = plan.provenance.as_ref().map(|provenance| provenance.marker(&source.topic, &target.topic));
        let source = Span::new(Side::Source, source, (starts.0, source_end));
        let target = Span::new(Side::Target, target, (starts.1, target_end));
        let terms =
            Bounds { copied_until: copied_until.unwrap_or(0), starts, may_lack, keeps_offsets: plan.keeps_offsets };
        let mut sides = Sides { throttled, source, target, marker, progress };
        let compared =
            if is_compacted { compare_by_offset(&mut sides, terms, target_end) } else { compare(&mut sides, terms) }?;
        let lag = compared.uncopied_from.map_or(0, |from| u64::try_from(source_end - from).unwrap_or(0));
        Ok((Compared { skipped: compared.skipped + skipped, ..compared }, lag))
    }
}

/// What is known about a partition before it is read.
#[derive(Clone, Copy)]
struct Known {
    is_complete: bool,
    is_compacted: bool,
    copied_until: Option<i64>,
}

/// Both sides of a partition.
struct Sides<'a> {
    throttled: &'a mut Throttled,
    source: Span,
    target: Span,
    /// Set if both sides also have records that the route does not copy.
    marker: Option<Marker>,
    progress: &'a mut VerifyProgress,
}

impl Feed for Sides<'_> {
    fn next(&mut self, side: Side) -> Result<Option<Batch>, Error> {
        let span = if side == Side::Source { &mut self.source } else { &mut self.target };
        loop {
            let batch = span.next(self.throttled)?;
            if let (Side::Source, Some(batch)) = (side, &batch) {
                self.progress.show(batch.header.base_offset, self.throttled.bytes());
            }
            let (Some(batch), Some(marker)) = (&batch, &self.marker) else { return Ok(batch) };
            if let Some(copies) =
                marker.copies_in(side, batch).map_err(|error| Error::new(ErrorKind::Corrupt, error))?
            {
                return Ok(Some(copies));
            }
        }
    }

    fn take_gap(&mut self) -> bool {
        std::mem::take(&mut self.source.has_gap) | std::mem::take(&mut self.target.has_gap)
    }
}

fn records(count: u64, verbs: [&str; 2]) -> String {
    counted_with(grouped(count), "record", verbs)
}

/// The timestamp of the first available record.
fn first_time(throttled: &mut Throttled, mut span: Span) -> Result<Option<i64>, Error> {
    Ok(span.next(throttled)?.map(|batch| batch.header.base_timestamp))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Plain,
    Compacted,
    Deleted,
}

/// The state of a topic and its copy.
fn state(
    admins: &(Arc<dyn ClusterAdmin>, Arc<dyn ClusterAdmin>),
    topics: &(TopicName, TopicName),
) -> Result<State, Error> {
    for (side, admin, topic) in [(Side::Source, &admins.0, &topics.0), (Side::Target, &admins.1, &topics.1)] {
        let configs = match admin.topic_configs(std::slice::from_ref(topic))?.remove(0) {
            Err(error) if error.kind == ErrorKind::UnknownTopic && side == Side::Source => {
                return Ok(State::Deleted);
            }
            configs => configs?,
        };
        if is_compacted(&configs) {
            return Ok(State::Compacted);
        }
    }
    Ok(State::Plain)
}
