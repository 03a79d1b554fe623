//! The check of a switch for records that the target has deleted and the source still has.
//!
//! ```text
//!   log start offsets of the target ──> of the source ──> count ──> does the target's retention explain it?
//! ```
//!
//! Each step concerns only the partitions that the previous one has left. A target that has deleted no copy needs no
//! response of the source.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::command;
use common::config::ClusterConfig;
use common::ids::{RouteName, TopicName, TopicPartition};
use common::plural::{counted, grouped};
use common::reason::Side;
use kafka::batch::Batch;
use kafka::client::admin::{ClusterAdmin, OffsetQuery, TopicConfigs};
use kafka::client::reader::Reader;
use kafka::error::{Error, ErrorKind};
use proto::v1::RouteCheck;

use super::route_check::{failed, passed, unknown};
use crate::api::base::errors::ApiError;
use crate::api::base::probes::PATIENCE;
use crate::api::base::{Api, Leadership};
use crate::compare::deleted::{Counter, Deleted, locate};
use crate::compare::{CopiedPartition, Log, RouteCopies, list_offset};
use crate::leader::now_ms;
use crate::leader::topics::configs::is_compacted;
use crate::state::Risk;

const SUBJECT: &str = "records";
/// The number of partitions in one request.
const PARTITIONS_MAX: usize = 1_000;
/// After this time, a step begins no further partitions. That leaves it time to finish within `PATIENCE`.
const STEP_MAX: Duration = Duration::from_millis(2_500);
/// How many partitions are counted however long that takes.
const COUNTED_MIN: usize = 8;
/// How much is read of each side of a partition.
const READ_BYTES_MAX: usize = 8 << 20;

/// A partition whose target may have deleted copies.
struct Candidate {
    partition: CopiedPartition,
    target_start: i64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Unexplained,
    /// The target keeps less than the source.
    ShorterRetention,
    /// The source is about to delete them too.
    SameRetention,
}

#[derive(Default)]
struct Sum {
    records: u64,
    is_estimate: bool,
    topics: BTreeSet<TopicName>,
}

#[derive(Default)]
struct Findings {
    sums: BTreeMap<Cause, Sum>,
    /// The number of partitions that time did not suffice for.
    unchecked: usize,
    error: Option<Error>,
}

/// Empty if there is nothing to say. `moving` is empty for the whole route.
pub async fn check(
    api: &Api,
    route: &RouteName,
    moving: &BTreeSet<TopicName>,
    clusters: (ClusterConfig, ClusterConfig),
) -> Result<Vec<RouteCheck>, ApiError> {
    let name = route.clone();
    let moving = moving.clone();
    let partitions = api.look(move |leading| copied_partitions(leading, &name, &moving)).await?;
    let findings = find(api, partitions, clusters).await;
    Ok(findings.unwrap_or_else(|error| Findings { error: Some(error), ..Findings::default() }).checks(route))
}

fn copied_partitions(leading: &Leadership, route: &RouteName, moving: &BTreeSet<TopicName>) -> Vec<CopiedPartition> {
    let state = leading.handle.state();
    let copies = RouteCopies::of(&state, route);
    let mut partitions = Vec::new();
    for (id, slot, topic) in state.slots_with_topics_of(route) {
        if !topic.leaving && !topic.switched && (moving.is_empty() || moving.contains(&id.topic)) {
            let reached = leading.handle.reached(id, slot);
            partitions.extend(reached.and_then(|reached| copies.partition(id, reached.next_offset, reached.trail)));
        }
    }
    partitions
}

async fn find(
    api: &Api,
    partitions: Vec<CopiedPartition>,
    clusters: (ClusterConfig, ClusterConfig),
) -> Result<Findings, Error> {
    let request = move |target: &dyn ClusterAdmin| candidates(target, &partitions);
    let (candidates, mut findings) = api.probes.ask(clusters.1.clone(), PATIENCE, request).await?;
    if candidates.is_empty() {
        return Ok(findings);
    }
    let access = api.probes.access();
    let configs = clusters.clone();
    let request = move |source: &dyn ClusterAdmin, target: &dyn ClusterAdmin| {
        let reader =
            |cluster: &ClusterConfig| access.target_reader(cluster).map(|client| Reader::new(client, PATIENCE));
        let clusters = Clusters {
            source,
            target,
            source_reader: RefCell::new(reader(&configs.0)?),
            target_reader: RefCell::new(reader(&configs.1)?),
            deadline: Instant::now() + STEP_MAX,
        };
        for chunk in candidates.chunks(PARTITIONS_MAX) {
            if Instant::now() < clusters.deadline {
                clusters.count_all(chunk, &mut findings)?;
            } else {
                findings.unchecked += chunk.len();
            }
        }
        Ok(findings)
    };
    api.probes.ask_both(clusters, PATIENCE, request).await
}

fn candidates(target: &dyn ClusterAdmin, partitions: &[CopiedPartition]) -> Result<(Vec<Candidate>, Findings), Error> {
    let deadline = Instant::now() + STEP_MAX;
    let mut candidates = Vec::new();
    let mut findings = Findings::default();
    for chunk in partitions.chunks(PARTITIONS_MAX) {
        if Instant::now() >= deadline {
            findings.unchecked += chunk.len();
            continue;
        }
        let starts = offsets(target, chunk.iter().map(|partition| (&partition.target, OffsetQuery::Earliest)))?;
        for (partition, start) in chunk.iter().zip(starts) {
            match start {
                Ok(start) if locate(partition, 0, start).is_none() => {}
                Ok(target_start) => candidates.push(Candidate { partition: partition.clone(), target_start }),
                Err(error) => findings.note_error(error),
            }
        }
    }
    Ok((candidates, findings))
}

struct Clusters<'a> {
    source: &'a dyn ClusterAdmin,
    target: &'a dyn ClusterAdmin,
    source_reader: RefCell<Reader>,
    target_reader: RefCell<Reader>,
    deadline: Instant,
}

/// A candidate with the responses of both clusters.
struct Described<'a> {
    candidate: &'a Candidate,
    source_start: i64,
    source: Retention,
    target: Retention,
    /// Whether the first record of the target has expired, as those before it probably had.
    starts_expired: bool,
}

impl Clusters<'_> {
    fn count_all(&self, candidates: &[Candidate], findings: &mut Findings) -> Result<(), Error> {
        let mut described = self.describe(candidates, findings)?;
        described.sort_by_key(|partition| partition.starts_expired);
        for (index, partition) in described.iter().enumerate() {
            if index >= COUNTED_MIN && Instant::now() >= self.deadline {
                findings.unchecked += usize::from(!partition.starts_expired);
                continue;
            }
            match self.count(partition) {
                Ok(Some((deleted, cause))) => {
                    let sum = findings.sums.entry(cause).or_default();
                    sum.records += deleted.records;
                    sum.is_estimate |= deleted.is_estimate;
                    sum.topics.insert(partition.candidate.partition.source.topic.clone());
                }
                Err(error) if !partition.starts_expired => findings.note_error(error),
                Ok(None) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Leaves out the candidates whose source has deleted as much.
    fn describe<'a>(&self, candidates: &'a [Candidate], findings: &mut Findings) -> Result<Vec<Described<'a>>, Error> {
        let sources = candidates.iter().map(|candidate| &candidate.partition.source);
        let starts = offsets(self.source, sources.clone().map(|partition| (partition, OffsetQuery::Earliest)))?;
        let at_source = retentions(self.source, sources)?;
        let at_target = retentions(self.target, candidates.iter().map(|candidate| &candidate.partition.target))?;
        let mut described = Vec::new();
        for (candidate, start) in candidates.iter().zip(starts) {
            let partition = &candidate.partition;
            match (start, at_source[&partition.source.topic].clone(), at_target[&partition.target.topic].clone()) {
                (Ok(start), ..) if locate(partition, start, candidate.target_start).is_none() => {}
                (Ok(source_start), Ok(source), Ok(target)) => {
                    described.push(Described { candidate, source_start, source, target, starts_expired: false });
                }
                (Err(error), ..) | (_, Err(error), _) | (.., Err(error)) => findings.note_error(error),
            }
        }
        let queries = described.iter().map(|it| (&it.candidate.partition.target, it.target.first_retained()));
        let retained = offsets(self.target, queries)?;
        for (partition, retained) in described.iter_mut().zip(retained) {
            partition.starts_expired = partition.target.ms < i64::MAX
                && !partition.target.is_compacted
                && retained.is_ok_and(|offset| offset > partition.candidate.target_start);
        }
        Ok(described)
    }

    fn count(&self, described: &Described<'_>) -> Result<Option<(Deleted, Cause)>, Error> {
        let Candidate { partition, target_start } = described.candidate;
        let source = Log {
            offsets: described.source_start..partition.copied_until,
            fetch: &|offset| self.source_reader.borrow_mut().read(Side::Source, &partition.source, offset),
        };
        let target = Log {
            offsets: *target_start..list_offset(self.target, &partition.target, OffsetQuery::LastStable)?,
            fetch: &|offset| self.target_reader.borrow_mut().read(Side::Source, &partition.target, offset),
        };
        let counter = Counter {
            partition,
            source: &source,
            target: &target,
            source_admin: self.source,
            is_compacted: described.source.is_compacted || described.target.is_compacted,
            bytes_max: READ_BYTES_MAX,
        };
        let deleted = counter.count()?;
        if deleted.records == 0 {
            return Ok(None);
        }
        let retention = described.target;
        let is_shorter = if list_offset(self.source, &partition.source, retention.first_retained())? >= deleted.until {
            retention.ms < described.source.ms
        } else if retention.bytes < i64::MAX && estimate_bytes(&target)? >= retention.bytes / 2 {
            // A broker deletes a segment only if `retention.bytes` remain. Half of that allows for the estimate.
            retention.bytes < described.source.bytes
        } else {
            return Ok(Some((deleted, Cause::Unexplained)));
        };
        Ok(Some((deleted, if is_shorter { Cause::ShorterRetention } else { Cause::SameRetention })))
    }
}

/// The size of a log, if all of it is like its first batches.
fn estimate_bytes(log: &Log<'_>) -> Result<i64, Error> {
    if log.offsets.is_empty() {
        return Ok(0);
    }
    let mut batches = (log.fetch)(log.offsets.start)?.batches;
    let mut bytes = 0_i64;
    let mut offsets = 0_i64;
    while let Some(Ok(batch)) = Batch::take(&mut batches) {
        bytes += i64::from(batch.header.size);
        offsets += batch.header.next_offset() - batch.header.base_offset;
    }
    Ok(bytes.saturating_mul(log.offsets.end - log.offsets.start) / offsets.max(1))
}

/// The limits of a topic; `i64::MAX` for none.
#[derive(Clone, Copy)]
struct Retention {
    ms: i64,
    bytes: i64,
    is_compacted: bool,
}

impl Retention {
    fn of(configs: &TopicConfigs) -> Self {
        let deletes = configs.value("cleanup.policy").is_none_or(|policy| policy.contains("delete"));
        let limit = |key: &str| {
            let limit = configs.value(key).and_then(|value| value.parse::<i64>().ok());
            limit.filter(|limit| deletes && *limit >= 0).unwrap_or(i64::MAX)
        };
        Self { ms: limit("retention.ms"), bytes: limit("retention.bytes"), is_compacted: is_compacted(configs) }
    }

    /// Finds the first record that is too young to be deleted. One percent allows for clocks that differ.
    fn first_retained(self) -> OffsetQuery {
        match now_ms().saturating_sub(self.ms - self.ms / 100) {
            time_ms if time_ms > 0 => OffsetQuery::Time(time_ms),
            _ => OffsetQuery::Earliest,
        }
    }
}

fn retentions<'a>(
    admin: &dyn ClusterAdmin,
    partitions: impl Iterator<Item = &'a TopicPartition>,
) -> Result<BTreeMap<TopicName, Result<Retention, Error>>, Error> {
    let mut topics: Vec<TopicName> = partitions.map(|partition| partition.topic.clone()).collect();
    topics.dedup();
    let found = admin.topic_configs(&topics)?.into_iter().map(|configs| configs.map(|it| Retention::of(&it)));
    Ok(topics.into_iter().zip(found).collect())
}

fn offsets<'a>(
    admin: &dyn ClusterAdmin,
    queries: impl Iterator<Item = (&'a TopicPartition, OffsetQuery)>,
) -> Result<Vec<Result<i64, Error>>, Error> {
    let queries: Vec<_> = queries.map(|(partition, query)| (partition.clone(), query)).collect();
    let found = if queries.is_empty() { Vec::new() } else { admin.offsets(&queries)? };
    Ok(found.into_iter().map(|offset| offset.map(|offset| offset.0)).collect())
}

impl Findings {
    /// The checks of the clusters report missing topics.
    fn note_error(&mut self, error: Error) {
        if error.kind != ErrorKind::UnknownTopic && !self.error.as_ref().is_some_and(Error::is_retryable) {
            self.error = Some(error);
        }
    }

    fn checks(self, route: &RouteName) -> Vec<RouteCheck> {
        let stopping = |check: RouteCheck| RouteCheck { risk: Risk::LostRecords.to_string(), ..check };
        let mut checks = Vec::new();
        for (cause, Sum { records, is_estimate, topics }) in self.sums {
            let about = if is_estimate { "about " } else { "" };
            let records = counted(grouped(records), "record");
            let deleted = format!("the target has deleted {about}{records} that the source still has");
            checks.push(match cause {
                Cause::Unexplained => {
                    let remedy = format!(
                        "if a target topic has only this route's copies, delete it, and when the topic waits: {}",
                        command!("replisome topic resume --route {} TOPIC --from-start", route)
                    );
                    stopping(failed(
                        SUBJECT,
                        format!("{deleted}, and its retention does not explain that"),
                        topics,
                        remedy,
                    ))
                }
                Cause::ShorterRetention => {
                    failed(SUBJECT, format!("{deleted}, because its retention is shorter"), topics, "")
                }
                Cause::SameRetention => passed(SUBJECT, format_args!("{deleted}, beyond the retention of both")),
            });
        }
        let doubt = "the target may have deleted records that the source still has";
        if let Some(error) = self.error {
            let check = unknown(SUBJECT, format_args!("{doubt}: {error}"));
            checks.push(if error.is_retryable() { stopping(check) } else { check });
        }
        if self.unchecked > 0 {
            let partitions = counted(self.unchecked, "partition");
            let verify = command!("replisome verify --route {}", route);
            checks.push(unknown(SUBJECT, format_args!("{doubt}: there was no time for {partitions}; see {verify}")));
        }
        checks
    }
}
