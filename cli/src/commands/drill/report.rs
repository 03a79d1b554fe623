//! The verdict of a drill, and its report as text and as JSON. Pure.

use std::ops::Range;
use std::time::Duration;

use common::command;
use common::ids::{DRILL_PREFIX, TopicPartition};
use common::plural::counted;
use common::states::ReadinessState;
use proto::v1::Route;
use serde::Serialize;

use crate::output::failure::{Exit, Failure};
use crate::output::print::{self, Column, Row};
use crate::output::readiness::{self, ReadinessFields};
use crate::output::{grouped, prose, units};
use crate::trial::arrivals::Silences;
use crate::trial::audit::{Audit, Compared};
use crate::trial::claims::{Claim, Owners, PAUSE, every_record_arrived, moved, no_record_repeats, total};

/// The script fills these in as it goes. What it has not reached stays empty.
#[derive(Default)]
pub struct Measurements {
    pub not_rehearsed: Vec<String>,
    /// From the producer to a consumer at the target, for plain records while nothing happens.
    pub latencies_ms: Vec<u32>,
    pub calm: Silences,
    pub planned_move: Option<Disturbance>,
    /// During `--duration`.
    pub faults: Option<Disturbance>,
    /// Those of the real route, before and after `--duration`.
    pub real_owners: Option<[Owners; 2]>,
    pub failover: Option<Duration>,
    pub failback: Option<Duration>,
    pub outcome: Option<Outcome>,
}

pub struct Disturbance {
    pub before: Owners,
    pub after: Owners,
    pub silences: Silences,
}

/// What Kafka contains at the end.
pub struct Outcome {
    pub audit: Audit,
    /// `None` if the route keeps no groups.
    pub group: Option<GroupCounts>,
    pub engine: &'static str,
    pub is_exactly_once: bool,
}

#[derive(Clone, Copy, Serialize)]
pub struct GroupCounts {
    pub skipped: u64,
    pub repeated: u64,
}

#[derive(Serialize)]
pub struct Report {
    route: String,
    source: String,
    target: String,
    version: &'static str,
    started_at: String,
    seconds: f64,
    /// `passed`, `failed` or `incomplete`.
    result: &'static str,
    error: Option<String>,
    is_cleaned_up: bool,
    claims: Vec<Claim>,
    records: Option<RecordCounts>,
    group: Option<GroupCounts>,
    latency_ms: Option<Latency>,
    longest_pause_seconds: Option<f64>,
    failover_seconds: Option<f64>,
    failback_seconds: Option<f64>,
    /// Those that have moved or paused during `--duration`.
    partitions: Option<Vec<PartitionRow>>,
    moved_route_partitions: Option<usize>,
    rpo_seconds: Option<f64>,
    readiness: Option<ReadinessFields>,
    not_rehearsed: Vec<String>,
    #[serde(skip)]
    readiness_text: String,
    #[serde(skip)]
    is_unready: bool,
    #[serde(skip)]
    failure: Option<Failure>,
}

#[derive(Serialize)]
struct RecordCounts {
    written: u64,
    lost: u64,
    repeated: u64,
    aborted: u64,
    recovered: u64,
}

#[derive(Serialize)]
struct Latency {
    median: u32,
    p99: u32,
}

#[derive(Serialize)]
struct PartitionRow {
    /// `plain` or `transactions`.
    topic: String,
    partition: u32,
    moved: bool,
    worker_before: String,
    worker_after: String,
    pause_seconds: f64,
}

impl Report {
    /// `current` is the real route after the drill. `stopped` says why the script has not ended, and `left` why the
    /// cleanup has not.
    pub fn new(
        route: &Route,
        current: Option<&Route>,
        time_ms: Range<i64>,
        measured: &Measurements,
        stopped: Option<Failure>,
        left: Option<Failure>,
    ) -> Self {
        let outcome = measured.outcome.as_ref();
        let claims = outcome.map(claims).unwrap_or_default();
        let untrue = claims.iter().filter(|claim| !claim.holds).count();
        let (result, failure) = match stopped {
            Some(failure) => {
                let exit = if failure.exit == Exit::TimedOut { Exit::TimedOut } else { Exit::Failed };
                ("incomplete", Some(Failure { exit, text: format!("the drill is incomplete: {failure}"), ..failure }))
            }
            None if untrue > 0 => {
                ("failed", Some(Failure::failed(format!("the drill has failed {untrue} of its claims"))))
            }
            None => ("passed", None),
        };
        let is_cleaned_up = left.is_none();
        let left = left
            .map(|why| format!("{why}; delete the routes, topics and groups with {DRILL_PREFIX} in their names, or let the next drill do it"));
        let failure = match failure {
            Some(failure) => Some(failure.with_lines(left)),
            None => left.map(Failure::failed),
        };
        let pauses = measured.planned_move.iter().chain(&measured.faults).flat_map(|one| one.silences.values());
        let seconds = |time: Option<Duration>| time.map(|time| time.as_millis() as f64 / 1e3);
        Self {
            route: route.name.clone(),
            source: route.source.clone(),
            target: route.target.clone(),
            version: common::version::full(),
            started_at: units::time(time_ms.start),
            seconds: (time_ms.end - time_ms.start) as f64 / 1e3,
            result,
            error: failure.as_ref().map(ToString::to_string),
            is_cleaned_up,
            claims,
            records: outcome.map(|outcome| RecordCounts::of(&outcome.audit)),
            group: outcome.and_then(|outcome| outcome.group),
            latency_ms: Latency::of(measured.latencies_ms.clone()),
            longest_pause_seconds: seconds(pauses.max().copied()),
            failover_seconds: seconds(measured.failover),
            failback_seconds: seconds(measured.failback),
            partitions: measured.faults.as_ref().map(|faults| disturbed(faults, &measured.calm)),
            moved_route_partitions: measured.real_owners.as_ref().map(|[before, after]| moved(before, after).len()),
            rpo_seconds: current.and_then(|route| route.rpo_seconds),
            readiness: current.and_then(|route| route.readiness.as_ref()).map(ReadinessFields::from),
            not_rehearsed: measured.not_rehearsed.clone(),
            readiness_text: match current {
                Some(route) if route.switched => "switched during the drill".to_owned(),
                _ => current.and_then(readiness::summary).unwrap_or_else(|| "readiness unknown".to_owned()),
            },
            is_unready: current
                .and_then(|route| route.readiness.as_ref())
                .is_some_and(|readiness| readiness.is_standby() && readiness.state() == ReadinessState::NotReady),
            failure,
        }
    }

    pub fn failure(&self) -> Option<Failure> {
        self.failure.clone()
    }

    pub fn page(&self) -> String {
        let Self { route, source, target, result, .. } = self;
        let time = |seconds: Option<f64>| seconds.map(|seconds| format!("{seconds:.1}s")).unwrap_or_default();
        let records = self.records.as_ref().map(|counts| {
            let [written, lost, repeated, recovered] =
                [counts.written, counts.lost, counts.repeated, counts.recovered].map(grouped);
            format!("{written} written, {lost} lost, {repeated} repeated; {recovered} stranded and recovered")
        });
        let group = self.group.map(|GroupCounts { skipped, repeated }| {
            let why = if repeated > 0 { ", as is usual after a failover" } else { "" };
            format!("{} skipped, {} read again{why}", grouped(skipped), grouped(repeated))
        });
        let latency =
            self.latency_ms.as_ref().map(|Latency { median, p99 }| format!("{median} ms median, {p99} ms p99"));
        let rpo = self.rpo_seconds.map_or("unknown".to_owned(), |seconds| time(Some(seconds)));
        let real_moves = self.moved_route_partitions.map(|count| format!("; {} moved", counted(count, "partition")));
        let page = print::page(&[
            ("Date", format!("{}, for {:.0}s", self.started_at, self.seconds)),
            ("Version", self.version.to_owned()),
            ("Records", records.unwrap_or_default()),
            ("Group", group.unwrap_or_default()),
            ("Latency", latency.unwrap_or_default()),
            ("Longest pause", time(self.longest_pause_seconds)),
            ("Failover", time(self.failover_seconds)),
            ("Failback", time(self.failback_seconds)),
            ("Real route", format!("{}; RPO {rpo}{}", self.readiness_text, real_moves.unwrap_or_default())),
            ("Not rehearsed", self.not_rehearsed.join("; ")),
        ]);
        let partitions = match self.partitions.as_deref() {
            None => String::new(),
            Some([]) => "\nNo scratch partition has moved or paused during --duration.\n".to_owned(),
            Some(rows) => format!("\n{}\n", print::table(rows, 0)),
        };
        let claims = Vec::from_iter(self.claims.iter().map(Claim::line)).join("\n");
        let mut verdict = format!("{result}: drill of route {route}, from cluster {source} to cluster {target}");
        if self.is_unready {
            let dry_run = command!("replisome route failover {} --dry-run", route);
            let warning = format!("warning: the route itself is not ready for a failover; to see why: {dry_run}");
            verdict += &format!("\n{}", prose::wrap(&warning, "", prose::terminal_width()));
        }
        format!("{verdict}\n\n{page}{partitions}\n{claims}")
    }
}

/// Without the name of the drill, such as `plain/0`.
pub fn short_name(scratch: &TopicPartition) -> TopicPartition {
    let kind = scratch.topic.as_str().rsplit('.').next().and_then(|kind| kind.parse().ok());
    TopicPartition::new(kind.expect("a scratch topic ends with its kind"), scratch.partition)
}

fn claims(outcome: &Outcome) -> Vec<Claim> {
    let audit = &outcome.audit;
    let mut claims = vec![every_record_arrived(audit)];
    if outcome.is_exactly_once {
        claims.push(no_record_repeats(audit, outcome.engine));
    }
    let aborted = total(audit, |sides| sides.aborted);
    let text = format!("{} of aborted transactions arrived", counted(grouped(aborted), "record"));
    claims.push(Claim { holds: aborted == 0, text });
    claims.extend(outcome.group.map(|group| Claim {
        holds: group.skipped == 0,
        text: format!(
            "the group skipped {} in the failover and the failback",
            counted(grouped(group.skipped), "record")
        ),
    }));
    claims
}

fn disturbed(faults: &Disturbance, calm: &Silences) -> Vec<PartitionRow> {
    let moved = moved(&faults.before, &faults.after);
    let worker =
        |owners: &Owners, id: &TopicPartition| owners.get(id).map(|owner| owner.worker.clone()).unwrap_or_default();
    let has_paused =
        |id: &TopicPartition, pause: Duration| pause > PAUSE + 2 * calm.get(id).copied().unwrap_or_default();
    let disturbed = faults.silences.iter().filter(|(id, pause)| moved.contains(id) || has_paused(id, **pause));
    let row = |(id, pause): (&TopicPartition, &Duration)| PartitionRow {
        topic: short_name(id).topic.to_string(),
        partition: id.partition.0,
        moved: moved.contains(&id),
        worker_before: worker(&faults.before, id),
        worker_after: worker(&faults.after, id),
        pause_seconds: pause.as_millis() as f64 / 1e3,
    };
    disturbed.map(row).collect()
}

impl RecordCounts {
    fn of(audit: &Audit) -> Self {
        Self {
            written: total(audit, |sides| sides.written),
            lost: total(audit, Compared::lost),
            repeated: total(audit, Compared::repeated),
            aborted: total(audit, |sides| sides.aborted),
            recovered: total(audit, |sides| sides.recovered),
        }
    }
}

impl Latency {
    fn of(mut samples_ms: Vec<u32>) -> Option<Self> {
        samples_ms.sort_unstable();
        let percentile = |percent: usize| samples_ms.get(samples_ms.len() * percent / 100).copied();
        Some(Self { median: percentile(50)?, p99: percentile(99)? })
    }
}

impl Row for PartitionRow {
    const COLUMNS: &'static [Column] =
        &[Column::text("SCRATCH PARTITION"), Column::number("PAUSE"), Column::text("WORKER")];

    fn cells(&self) -> Vec<String> {
        let Self { worker_before, worker_after, .. } = self;
        let worker = if self.moved {
            format!("moved from {worker_before} to {worker_after}")
        } else {
            format!("stayed on {worker_after}")
        };
        vec![format!("{}/{}", self.topic, self.partition), format!("{:.1}s", self.pause_seconds), worker]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::audit::RecordId;

    fn report(
        target: &[u64],
        is_exactly_once: bool,
        stopped: Option<Failure>,
        left: Option<Failure>,
    ) -> (&'static str, Option<Exit>) {
        let partition = TopicPartition::new("t".parse().unwrap(), common::ids::Partition(0));
        let target = Vec::from_iter(target.iter().copied().map(RecordId));
        let audit = [(partition, Compared::of(2, &[RecordId(1), RecordId(2)], &target, &[]))].into();
        let outcome = Outcome { audit, group: None, engine: "any", is_exactly_once };
        let measured = Measurements { outcome: stopped.is_none().then_some(outcome), ..Measurements::default() };
        let report = Report::new(&Route::default(), None, 0..1, &measured, stopped, left);
        (report.result, report.failure().map(|failure| failure.exit))
    }

    #[test]
    fn only_a_complete_drill_with_true_claims_and_a_cleanup_succeeds() {
        let timeout = || Some(Failure::new(Exit::TimedOut, "late"));
        assert_eq!(report(&[1, 2], true, None, None), ("passed", None));
        assert_eq!(report(&[1], true, None, None), ("failed", Some(Exit::Failed)));
        assert_eq!(report(&[1, 2], true, timeout(), None), ("incomplete", Some(Exit::TimedOut)));
        assert_eq!(report(&[1, 2], true, None, timeout()), ("passed", Some(Exit::Failed)));
    }

    #[test]
    fn repeated_records_fail_only_a_route_that_delivers_exactly_once() {
        assert_eq!(report(&[1, 2, 2], true, None, None).0, "failed");
        assert_eq!(report(&[1, 2, 2], false, None, None).0, "passed");
    }
}
