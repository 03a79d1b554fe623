//! Tells the purges of Kafka Streams from a loss. An application deletes the records of its repartition topics below its
//! committed offset, also those that are not copied yet. Nobody needs them any more, so copying continues after them.
//!
//! The name of a topic alone proves nothing: the application's group must have committed the log start offset.

use std::time::Duration;

use common::offsets::NextOffset;
use common::reason::{Reason, Side};
use common::streams::purging_applications;
use kafka_core::client::offsets::{GroupOffset, OffsetStore};
use kafka_core::error::Error;
use tokio::time::Instant;

use super::checks::{Job, unreachable};
use super::request::{Outcome, RequestKind};

/// With transactions, an application can purge before the commit marker has made its offsets visible.
const COMMIT_DELAY_MAX: Duration = Duration::from_secs(5);

/// Sets `History::purged_until` for the jobs whose next records were read and purged. Sends one request for all.
pub(super) fn check<'a>(store: &mut dyn OffsetStore, jobs: impl Iterator<Item = &'a mut Job>, now: Instant) {
    let jobs = Vec::from_iter(jobs.filter_map(|job| Some((deleted_until(job)?, job))));
    let mut keys = Vec::new();
    for (_, job) in &jobs {
        keys.extend(purging_applications(job.source.topic.as_str()).map(|group| (group, &job.source)));
    }
    if keys.is_empty() {
        return;
    }
    let mut results = store.read(&keys).into_iter();
    for (log_start, job) in jobs {
        let groups = purging_applications(job.source.topic.as_str()).count();
        match lowest_offset(results.by_ref().take(groups).collect()) {
            Ok(Some(read_until)) => conclude(job, log_start, read_until, now),
            Ok(None) => {}
            Err(error) => {
                job.was_delayed = true;
                defer(job, unreachable(Side::Source, &error));
            }
        }
    }
}

/// The log start offset of the source, if it is beyond the job's next offset, and the job may skip records at all.
fn deleted_until(job: &Job) -> Option<NextOffset> {
    let log_start = job.range?.log_start_offset;
    let route = &job.request.assignment.route;
    let next = match job.request.kind {
        // The lane first checks whether these were the fillers of another route, which would be a far too long gap.
        RequestKind::Claim if job.outcome.is_none() && route.options.keeps_offsets() => return None,
        RequestKind::Claim => job.position?,
        RequestKind::Check { acked_offset, .. } => acked_offset,
        RequestKind::Watch { .. } => return None,
    };
    // A recovery promises all records that were counted as stranded.
    (next.next_offset < log_start && route.recovers.is_none()).then_some(log_start)
}

/// Most of the possible groups do not exist, and ACLs deny those.
fn lowest_offset(results: Vec<Result<Option<GroupOffset>, Error>>) -> Result<Option<NextOffset>, Error> {
    let mut offsets = Vec::new();
    for result in results {
        match result {
            Ok(offset) => offsets.extend(offset.map(|offset| offset.next_offset)),
            Err(error) if error.is_retryable() => return Err(error),
            Err(_) => {}
        }
    }
    Ok(offsets.into_iter().min())
}

fn conclude(job: &mut Job, log_start: NextOffset, read_until: NextOffset, now: Instant) {
    let history = &mut job.request.history;
    if read_until >= log_start {
        history.purged_until = Some(log_start);
        history.purge_unexplained_since = None;
        if job.is_claim() {
            job.outcome = None;
        }
        return;
    }
    let since = *history.purge_unexplained_since.get_or_insert(now);
    if now.saturating_duration_since(since) < COMMIT_DELAY_MAX {
        let text = "the source has deleted records that their Kafka Streams application has not committed yet";
        defer(job, Outcome::Unknown(Reason::Waiting { text: text.to_owned() }));
    }
}

/// Makes the lane repeat its request.
fn defer(job: &mut Job, outcome_of_claim: Outcome) {
    job.range = None;
    if job.is_claim() {
        job.outcome = Some(outcome_of_claim);
    }
}
