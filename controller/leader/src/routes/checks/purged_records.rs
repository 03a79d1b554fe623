//! The check for records that the source has deleted with DeleteRecords, and that would return with a switch.
//!
//! ```text
//!   log start offsets of the source ──> of the target ──> lookups by time ──> the first records ──> `retention.bytes`?
//! ```
//!
//! Each step concerns only the partitions that the previous one has left. Kafka does not tell why a log start offset has
//! moved, so a purge counts only if neither the present `retention.ms` of the source nor an earlier one can explain it.
//! Without `Read` at the target, the offset syncs alone decide.

use std::collections::BTreeSet;
use std::ops::Range;

use common::clock::now_ms;
use common::command;
use common::config::{Engine, RouteSettings};
use common::ids::{RouteName, TopicName};
use common::offsets::StartPosition;
use common::protection::Protection;
use common::reason::Side;
use common::route_options::OnPurge;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::reader::{Budget, Cancellation, IsolationLevel, ReadClusters, Reader};
use kafka_core::error::Error;
use logs::compare::purged::{Search, purged_until_min};
use logs::compare::{CopiedPartition, Log};
use model::condition::{Code, Condition};
use model::state_topics::is_repartition;
use model::table::{Route, State, SwitchPlan, Synced};

use super::deleted_records::{Retention, STEP_MAX, copied_partitions, estimate_bytes, offsets, retentions};
use crate::base::errors::RequestError;
use crate::base::lookup;
use crate::clusters::probes::TIMEOUT;
use crate::routes::topics::requests::unless_refused;
use crate::{Checker, LeaderHandle};

/// A partition whose target may have the copies of purged records.
struct Candidate {
    partition: CopiedPartition,
    /// The readable offsets, once they are known.
    source: Range<i64>,
    /// The offsets that can have such a copy begin at its start.
    target: Range<i64>,
    /// That of the source.
    retention: Retention,
}

/// `None` if there is nothing to say, and in a failover.
pub async fn check(checker: &Checker, route: &RouteName, plan: &SwitchPlan) -> Result<Option<Condition>, RequestError> {
    let (settings, clusters, synced) = {
        let state = checker.handle.state();
        let Route { settings, synced, .. } = lookup::route(&state, route)?;
        (settings.clone(), lookup::clusters(&state, settings)?, synced.clone())
    };
    if plan.is_failover() || settings.declines(Protection::Purges) {
        return Ok(None);
    }
    let follows = settings.options.on_purge == OnPurge::Delete;
    let (name, topics) = (route.clone(), plan.topics.clone());
    let read = move |handle: &LeaderHandle| {
        let partitions = copied_partitions(handle, &name, &topics).into_iter();
        let state = handle.state();
        // Kafka Streams continues behind the records that it has purged. No purge is followed in a rolling topic.
        let matters =
            |topic: &TopicName| !is_repartition(topic) && (!follows || state.rolling_role(&name, topic).is_none());
        let partitions = partitions.filter(|partition| matters(&partition.source.topic));
        Vec::from_iter(partitions.map(|partition| (first_copy(&state, &name, &partition), partition)))
    };
    let partitions = checker.read_table(read).await;
    let find = async {
        let request = move |source: &dyn ClusterAdmin, target: &dyn ClusterAdmin| {
            candidates(source, target, partitions, &synced, follows)
        };
        let candidates = checker.probes.send_to_both(clusters.clone(), TIMEOUT, request).await?;
        if candidates.is_empty() {
            return Ok(BTreeSet::new());
        }
        let access = checker.probes.access();
        let cancellation = Cancellation::default();
        let _cancel = cancellation.on_drop();
        let configs = clusters.clone();
        let request = move |_: &dyn ClusterAdmin, _: &dyn ClusterAdmin| {
            let clusters = ReadClusters::Both(&configs.source, &configs.target, IsolationLevel::ReadCommitted);
            let budget = Budget { run_timeout: Some(STEP_MAX), cancellation, ..Budget::default() };
            purged_topics(&access.reader("purges", clusters)?, &budget, &candidates)
        };
        checker.probes.send_to_both(clusters, TIMEOUT, request).await
    };
    Ok(condition(route, &settings, find.await))
}

fn condition(
    route: &RouteName,
    settings: &RouteSettings,
    found: Result<BTreeSet<TopicName>, Error>,
) -> Option<Condition> {
    let [delete, keep] =
        ["delete", "keep"].map(|choice| command!("replisome route update {} --on-purge {}", route, choice));
    let topics = match unless_refused(found) {
        Ok(topics) => topics.filter(|topics| !topics.is_empty())?,
        Err(error) => {
            let detail = format!("the target may have records that the source has deleted: {error}");
            return Some(
                Condition::unknown(Code::PurgedRecords, detail).with_remedy(format!("if they may stay: {keep}")),
            );
        }
    };
    let detail = "the target still has records that the source has deleted before they expired";
    let condition = match settings.options.on_purge {
        OnPurge::Delete => Condition::unknown(Code::PurgeBlocked, detail)
            .with_remedy("the route deletes them within seconds, unless the topic is paused"),
        OnPurge::Keep if settings.engine == Engine::Records => {
            let remedy =
                format!("delete them with kafka-delete-records; or, if applications may find them again: {keep}");
            Condition::failed(Code::PurgedRecords, detail, remedy)
        }
        OnPurge::Keep => {
            let remedy = format!("to delete them too: {delete}; or, if applications may find them again: {keep}");
            Condition::failed(Code::PurgedRecords, detail, remedy)
        }
    };
    Some(condition.about_topics(&topics))
}

/// The target offset from which the records have been at the source, too.
fn first_copy(state: &State, route: &RouteName, partition: &CopiedPartition) -> i64 {
    let CopiedPartition { source, originals, offset_syncs, .. } = partition;
    let topic = state.topics().get(&(route.clone(), source.topic.clone()));
    let own = topic.and_then(|topic| topic.first_copies.get(&source.partition).copied());
    let own = own.or(offset_syncs.map(|syncs| syncs.first().target));
    own.into_iter().chain(originals.as_ref().map(|originals| originals.start)).min().unwrap_or(0)
}

/// Decides by offsets and settings. Each partition comes with its `first_copy`. Blocks.
fn candidates(
    source: &dyn ClusterAdmin,
    target: &dyn ClusterAdmin,
    partitions: Vec<(i64, CopiedPartition)>,
    synced: &Synced,
    follows: bool,
) -> Result<Vec<Candidate>, Error> {
    let starts = offsets(source, partitions.iter().map(|(_, partition)| (&partition.source, OffsetQuery::Earliest)))?;
    let mut shortened = Vec::new();
    for ((first_copy, partition), start) in partitions.into_iter().zip(starts) {
        let copied_from = match partition.start {
            StartPosition::Offset(offset) if partition.originals.is_none() => offset.0,
            _ => 0,
        };
        let start = unless_refused(start)?;
        let start = start.filter(|start| *start > copied_from && first_copy < partition.target_bound(*start));
        shortened.extend(start.map(|start| (partition, start, first_copy)));
    }
    let at_source = retentions(source, shortened.iter().map(|(partition, ..)| &partition.source))?;
    let at_target = retentions(target, shortened.iter().filter(|_| follows).map(|(partition, ..)| &partition.target))?;
    let mut candidates = Vec::new();
    for (partition, start, first_copy) in shortened {
        // Kafka deletes no records of a topic that is only compacted.
        let is_skipped =
            at_target.get(&partition.target.topic).is_some_and(|found| found.as_ref().is_ok_and(|it| !it.deletes));
        let retention =
            unless_refused(at_source[&partition.source.topic].clone())?.filter(|it| it.deletes && !is_skipped);
        let expired_before_ms = synced.baseline(&partition.source.topic).and_then(|it| it.expired_before_ms);
        let age_max_ms = expired_before_ms.map_or(i64::MAX, |time_ms| now_ms() - time_ms);
        candidates.extend(retention.map(|retention| Candidate {
            partition,
            source: start..start,
            target: first_copy..first_copy,
            retention: Retention { ms: retention.ms.min(age_max_ms), ..retention },
        }));
    }
    let start_at = |it: &mut Candidate, offset: i64| {
        it.target.start = it.target.start.max(offset);
        it.target.start < it.partition.target_bound(it.source.start)
    };
    narrow(target, Side::Target, &mut candidates, |_| OffsetQuery::Earliest, start_at)?;
    narrow(target, Side::Target, &mut candidates, |it| it.retention.first_retained(), start_at)?;
    // Retention deletes whole segments, so it mostly leaves some expired records.
    narrow(
        source,
        Side::Source,
        &mut candidates,
        |it| it.retention.first_retained(),
        |it, retained_from| {
            retained_from <= it.source.start || it.target.start < purged_until_min(&it.partition, it.source.start)
        },
    )?;
    // The end of the target comes first, so that the source has the originals of all these copies.
    narrow(
        target,
        Side::Target,
        &mut candidates,
        |_| OffsetQuery::LastStable,
        |it, end| {
            it.target.end = end;
            !it.target.is_empty()
        },
    )?;
    narrow(
        source,
        Side::Source,
        &mut candidates,
        |_| OffsetQuery::LastStable,
        |it, end| {
            it.source.end = end;
            true
        },
    )?;
    Ok(candidates)
}

/// Looks up an offset of each candidate, and keeps those for which `remains` returns true. Blocks.
fn narrow(
    admin: &dyn ClusterAdmin,
    side: Side,
    candidates: &mut Vec<Candidate>,
    query: impl Fn(&Candidate) -> OffsetQuery,
    remains: impl Fn(&mut Candidate, i64) -> bool,
) -> Result<(), Error> {
    let queries = candidates
        .iter()
        .map(|it| (if side == Side::Source { &it.partition.source } else { &it.partition.target }, query(it)));
    let found = offsets(admin, queries)?.into_iter().map(unless_refused).collect::<Result<Vec<_>, _>>()?;
    let mut found = found.into_iter();
    candidates.retain_mut(|it| found.next().flatten().is_some_and(|offset| remains(it, offset)));
    Ok(())
}

/// One purged partition decides, so an error counts only if none is found. Blocks.
fn purged_topics(reader: &Reader, budget: &Budget, candidates: &[Candidate]) -> Result<BTreeSet<TopicName>, Error> {
    let mut topics = BTreeSet::new();
    let mut last_error = None;
    for (it, found) in candidates.iter().zip(reader.run(budget, candidates.iter().map(|it| is_purged(reader, it)))) {
        let by_offsets =
            || it.retention.bytes == i64::MAX && it.target.start < purged_until_min(&it.partition, it.source.start);
        match unless_refused(found) {
            Ok(found) => topics.extend(found.unwrap_or_else(by_offsets).then(|| it.partition.source.topic.clone())),
            Err(error) => last_error = Some(error),
        }
    }
    last_error.filter(|_| topics.is_empty()).map_or(Ok(topics), Err)
}

async fn is_purged(reader: &Reader, candidate: &Candidate) -> Result<bool, Error> {
    let Candidate { partition, retention, .. } = candidate;
    let source = &Log::new(reader, Side::Source, &partition.source, candidate.source.clone());
    let target = &Log::new(reader, Side::Target, &partition.target, candidate.target.clone());
    // A broker deletes a segment only if `retention.bytes` remain. A quarter of that allows for the estimate.
    if retention.bytes < i64::MAX && estimate_bytes(source).await? >= retention.bytes / 4 {
        return Ok(false);
    }
    let expired_before_ms = (retention.ms < i64::MAX).then(|| retention.expired_before_ms());
    Search { partition, source, target, expired_before_ms, is_compacted: retention.is_compacted }
        .finds_purged_copy()
        .await
}
