//! The checks before the committer stores anything: topics, their settings, and the available source offsets.

use std::collections::{BTreeMap, BTreeSet};

use common::config::Engine;
use common::ids::{TopicId, TopicName, TopicPartition};
use common::offsets::{NextOffset, Position, StartPosition};
use common::reason::{Reason, Side};
use kafka::client::admin::{ClusterAdmin, OffsetQuery, TopicDescription};
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;

use crate::offsets::committer::{Case, Committer, LIMITS_GOOD_FOR, unreachable};
use crate::offsets::limits::{Limits, batch_bytes_max};
use crate::offsets::request::{Ask, AskResult, SourceRange};
use crate::offsets::rules::Start;

impl Committer {
    /// Answers each case whose topics are missing, denied, too small, or different from those of the grant.
    pub(super) fn look_at_topics(&self, cases: &mut [Case<'_>]) -> Result<(), Reason> {
        let sources = describe(self.source.as_ref(), cases.iter().map(|case| &case.source.topic));
        let targets = describe(self.target.as_ref(), cases.iter().map(|case| &case.question.grant.target_topic));
        let sources = sources.map_err(|error| unreachable(Side::Source, &error))?;
        let targets = targets.map_err(|error| unreachable(Side::Target, &error))?;
        for case in cases.iter_mut() {
            let grant = &case.question.grant;
            let looks = [
                (Side::Source, &sources[&case.source.topic], grant.source_topic_id),
                (Side::Target, &targets[&grant.target_topic], grant.target_topic_id),
            ];
            for (side, description, expected) in looks {
                let verdict = match description {
                    Ok(found) => obstacle(side, found, expected, &grant.target()).map(AskResult::Obstacle),
                    Err(error) => Some(match error.kind {
                        ErrorKind::UnknownTopic => AskResult::Obstacle(Reason::TopicMissing { side }),
                        ErrorKind::TopicDenied => AskResult::Obstacle(Reason::Denied { side }),
                        _ => AskResult::Unanswered(unreachable(side, error)),
                    }),
                };
                case.verdict = case.verdict.take().or(verdict);
            }
        }
        Ok(())
    }

    /// Adds the limits of the target topics. If they cannot be read, the cached ones apply.
    pub(super) fn look_at_limits(&mut self, cases: &mut [Case<'_>], now: Instant) {
        let stale = |case: &&Case<'_>| {
            let known = self.limits.get(&case.question.grant.target_topic);
            let good = known.is_some_and(|(at, _)| now.saturating_duration_since(*at) < LIMITS_GOOD_FOR);
            case.verdict.is_none() && (!good || case.question.closely)
        };
        let mut topics: Vec<TopicName> =
            cases.iter().filter(stale).map(|case| case.question.grant.target_topic.clone()).collect();
        topics.sort();
        topics.dedup();
        if !topics.is_empty() {
            match self.target.topic_configs(&topics) {
                Ok(configs) => {
                    for (topic, configs) in topics.into_iter().zip(configs) {
                        if let Ok(configs) = configs {
                            self.limits.insert(topic, (now, Limits::read(&configs)));
                        }
                    }
                }
                Err(error) if error.kind == ErrorKind::Unsupported => {
                    self.limits.extend(topics.into_iter().map(|topic| (topic, (now, Limits::NONE))));
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot read the settings of target topics; using the last known ones")
                }
            }
        }
        for case in cases.iter_mut() {
            case.limits = self.limits.get(&case.question.grant.target_topic).map(|(_, limits)| *limits);
        }
    }

    /// Adds `max.message.bytes` of the source topics, if a lane requests current values. Each topic is read only once,
    /// because a later value would not apply to existing records with certainty.
    pub(super) fn look_at_source_batches(&mut self, cases: &mut [Case<'_>]) {
        let is_unknown = |topic: &&TopicName| !self.source_batches.contains_key(*topic);
        let closely = cases.iter().filter(|case| case.verdict.is_none() && case.question.closely);
        let topics: BTreeSet<&TopicName> = closely.map(|case| &case.source.topic).filter(is_unknown).collect();
        let topics: Vec<TopicName> = topics.into_iter().cloned().collect();
        if !topics.is_empty() {
            let answers = match self.source.topic_configs(&topics) {
                Ok(answers) => answers,
                Err(error) => topics.iter().map(|_| Err(error.clone())).collect(),
            };
            for (topic, answer) in topics.into_iter().zip(answers) {
                match answer {
                    Ok(configs) => drop(self.source_batches.insert(topic, batch_bytes_max(&configs))),
                    Err(error) if error.is_retryable() => {}
                    Err(_) => drop(self.source_batches.insert(topic, u64::MAX)),
                }
            }
        }
        for case in cases.iter_mut() {
            if let Some(limits) = &mut case.limits {
                limits.source_batch_bytes_max = self.source_batches.get(&case.source.topic).copied();
            }
        }
    }

    /// Adds the ends of the target partitions to claims, if the route copies whole batches. A claim that begins a trail needs
    /// them from before it read the stored offset: an earlier owner that had not stored its own claim then, writes only later.
    pub(super) fn look_at_target_ends(&self, cases: &mut [Case<'_>]) -> Result<(), Reason> {
        let is_claim = |case: &&mut Case<'_>| case.verdict.is_none() && case.question.ask == Ask::Claim;
        let claims: Vec<&mut Case<'_>> = cases.iter_mut().filter(is_claim).collect();
        if self.route.engine != Engine::Batches || claims.is_empty() {
            return Ok(());
        }
        let queries: Vec<_> =
            claims.iter().map(|case| (case.question.grant.target(), OffsetQuery::HighWatermark)).collect();
        let answers = self.target.offsets(&queries).map_err(|error| unreachable(Side::Target, &error))?;
        for (case, answer) in claims.into_iter().zip(answers) {
            match answer {
                Ok(end) => case.target_end = Some(end),
                Err(error) => case.verdict = Some(AskResult::Unanswered(unreachable(Side::Target, &error))),
            }
        }
        Ok(())
    }

    /// Finds the start offsets of claims without a stored offset, and checks that the source still has the next
    /// records.
    pub(super) fn look_for_starts(&self, cases: &mut [Case<'_>], starts: &[Start]) -> Result<(), Reason> {
        let is_claim = |case: &Case<'_>| case.verdict.is_none() && case.question.ask == Ask::Claim;
        let mut queries = Vec::new();
        for (case, start) in cases.iter().filter(|case| is_claim(case)).zip(starts) {
            queries.extend(RANGE.map(|query| (case.source.clone(), query)));
            if let Start::LookUp(start) = start {
                queries.push((case.source.clone(), query_of(*start)));
            }
        }
        if queries.is_empty() {
            return Ok(());
        }
        let answers = self.source.offsets(&queries).map_err(|error| unreachable(Side::Source, &error))?;
        let mut answers = answers.into_iter();
        for (case, start) in cases.iter_mut().filter(|case| is_claim(case)).zip(starts) {
            let range = range_of(&mut answers);
            let looked_up = matches!(start, Start::LookUp(_)).then(|| answers.next().expect("one for each query"));
            match range {
                Ok(range) => {
                    case.range = Some(range);
                    self.settle_start(case, looked_up);
                }
                Err(error) => case.verdict = Some(AskResult::Unanswered(unreachable(Side::Source, &error))),
            }
        }
        Ok(())
    }

    /// Adds the available source offsets of kept partitions, if their lane requests current values.
    pub(super) fn look_at_ranges(&self, cases: &mut [Case<'_>]) {
        let wants = |case: &Case<'_>| {
            case.range.is_none() && matches!(case.verdict, Some(AskResult::Stored(_))) && case.question.closely
        };
        let wanted = cases.iter().filter(|case| wants(case));
        let queries: Vec<_> = wanted.flat_map(|case| RANGE.map(|query| (case.source.clone(), query))).collect();
        if queries.is_empty() {
            return;
        }
        match self.source.offsets(&queries) {
            Ok(answers) => {
                let mut answers = answers.into_iter();
                for case in cases.iter_mut().filter(|case| wants(case)) {
                    case.range = range_of(&mut answers).ok();
                }
            }
            Err(error) => tracing::debug!(%error, "cannot read the available source offsets"),
        }
    }

    fn settle_start(&self, case: &mut Case<'_>, looked_up: Option<Result<NextOffset, Error>>) {
        match looked_up {
            Some(Ok(offset)) => case.store = Some(Position::at(offset)),
            Some(Err(error)) => {
                case.verdict = Some(AskResult::Unanswered(unreachable(Side::Source, &error)));
                return;
            }
            None => {}
        }
        let position = case.store.expect("a claim starts somewhere");
        if let Some(reason) = case.out_of_range(position.next_offset) {
            case.verdict = Some(AskResult::Obstacle(reason));
        }
    }
}

/// The queries for a `SourceRange`.
const RANGE: [OffsetQuery; 3] = [OffsetQuery::Earliest, OffsetQuery::LastStable, OffsetQuery::HighWatermark];

/// Reads a range from the next answers to `RANGE`.
fn range_of(answers: &mut impl Iterator<Item = Result<NextOffset, Error>>) -> Result<SourceRange, Error> {
    let [start, last_stable, high_watermark] = RANGE.map(|_| answers.next().expect("one answer for each query"));
    Ok(SourceRange { start: start?, last_stable: last_stable?, high_watermark: high_watermark? })
}

fn query_of(start: StartPosition) -> OffsetQuery {
    match start {
        StartPosition::Earliest => OffsetQuery::Earliest,
        StartPosition::Offset(_) => unreachable!("a known offset is not looked up"),
        StartPosition::Latest => OffsetQuery::LastStable,
        StartPosition::Time(ms) => OffsetQuery::Time(ms),
    }
}

/// Why an existing topic cannot be used. `target` is the target partition, which has the same number as the source
/// partition.
fn obstacle(side: Side, found: &TopicDescription, expected: TopicId, target: &TopicPartition) -> Option<Reason> {
    if expected.contradicts(found.id) {
        return Some(Reason::TopicRecreated { side, expected, found: found.id });
    }
    let needed = target.partition.0 + 1;
    if needed > found.partitions {
        let topic = target.topic.clone();
        return Some(match side {
            Side::Source => Reason::TopicMissing { side },
            Side::Target => Reason::TooFewPartitions { topic, source: needed, target: found.partitions },
        });
    }
    let allowed = match side {
        Side::Source => found.may_read,
        Side::Target => found.may_write,
    };
    (!allowed).then_some(Reason::Denied { side })
}

/// Describes each topic once. If a cluster does not support this, all topics are assumed to exist.
fn describe<'a>(
    admin: &dyn ClusterAdmin,
    topics: impl Iterator<Item = &'a TopicName>,
) -> Result<BTreeMap<TopicName, Result<TopicDescription, Error>>, Error> {
    let mut topics: Vec<TopicName> = topics.cloned().collect();
    topics.sort();
    topics.dedup();
    let descriptions = match admin.describe_topics(&topics) {
        Err(error) if error.kind == ErrorKind::Unsupported => {
            let unknown = TopicDescription {
                id: TopicId::NONE,
                partitions: u32::MAX,
                may_read: true,
                may_write: true,
                tells_rights: false,
            };
            topics.iter().map(|_| Ok(unknown.clone())).collect()
        }
        descriptions => descriptions?,
    };
    Ok(topics.into_iter().zip(descriptions).collect())
}
