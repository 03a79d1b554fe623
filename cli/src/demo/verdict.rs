//! Checks the claims of the demo. Pure: turns measurements into claims with their values.

use std::time::Duration;

use common::ids::TopicPartition;

use super::clusters::{self, SOURCE, TARGET};
use super::screen::{Style, StyledLine};
use crate::output::grouped;
use crate::trial::arrivals::Silences;
use crate::trial::audit::{Audit, Compared, Contents};
use crate::trial::claims::{Claim, Owners, PAUSE, every_record_arrived, moved, names, no_record_repeats};

/// How long the partitions of a killed worker may pause, in addition to twice the baseline of this machine. The leader
/// waits one second for the worker to reconnect, then the new owners claim the partitions and fetch records.
const MOVED_SILENCE_MAX: Duration = Duration::from_secs(3);

/// The measurements of the demo.
pub struct Measurements {
    /// The engine that the fleet has chosen for the route.
    pub engine: String,
    /// The comparison of both clusters after all records were copied.
    pub audit: Audit,
    /// The pauses before anything was killed.
    pub calm: Silences,
    pub worker: WorkerKilled,
    pub leader: LeaderKilled,
}

/// The effect of killing a worker.
pub struct WorkerKilled {
    pub id: String,
    /// The owners before the kill.
    pub before: Owners,
    /// The owners afterwards.
    pub after: Owners,
    /// The pauses from the kill until all partitions had caught up.
    pub silences: Silences,
}

/// The effect of killing the leading controller.
pub struct LeaderKilled {
    /// The previous leader.
    pub old: u64,
    /// The new leader.
    pub new: u64,
    /// The owners before the kill.
    pub before: Owners,
    /// The owners afterwards.
    pub after: Owners,
    /// The pauses from the kill until a few seconds after the election.
    pub silences: Silences,
}

pub fn line(claim: &Claim) -> StyledLine {
    StyledLine::new(if claim.holds { Style::Plain } else { Style::Alarm }, claim.line())
}

/// A table with record counts and checksums of both clusters by topic.
pub fn table(audit: &Audit) -> Vec<StyledLine> {
    let (source, target) = (SOURCE.to_uppercase(), TARGET.to_uppercase());
    let checksums = [&source, &target].map(|side| format!("CHECKSUM {side}"));
    let heading =
        format!("{:<8}  {source:>9}  {target:>9}  {:>7}  {:<16}  {}", "TOPIC", "AGAIN", checksums[0], checksums[1]);
    let row = |topic: &str| {
        let sides = || audit.iter().filter(|(partition, _)| partition.topic.as_str() == topic).map(|(_, sides)| sides);
        let (source, target) = (Contents::sum(sides().map(|s| s.source)), Contents::sum(sides().map(|s| s.target)));
        let text = format!(
            "{topic:<8}  {:>9}  {:>9}  {:>7}  {:016x}  {:016x}",
            grouped(source.records),
            grouped(target.records),
            grouped(target.repeated),
            source.checksum,
            target.checksum
        );
        StyledLine::new(if sides().all(Compared::is_equal) { Style::Plain } else { Style::Alarm }, text)
    };
    let rows = clusters::topics().map(|(topic, _)| row(topic));
    std::iter::once(StyledLine::new(Style::Faint, heading)).chain(rows).collect()
}

/// Checks all claims.
pub fn claims(measured: &Measurements) -> Vec<Claim> {
    let lost = |partition: &TopicPartition| measured.worker.had(partition);
    let calm = longest(&measured.calm, |_| true);
    vec![
        every_record_arrived(&measured.audit),
        no_record_repeats(&measured.audit, &measured.engine),
        only_its_partitions_move(&measured.worker),
        silence(longest(&measured.worker.silences, lost), MOVED_SILENCE_MAX, "its partitions paused for", calm),
        silence(longest(&measured.worker.silences, |p| !lost(p)), PAUSE, "the others never paused:", calm),
        an_election_moves_nothing(&measured.leader),
        silence(longest(&measured.leader.silences, |_| true), PAUSE, "copying never paused:", calm),
    ]
}

impl WorkerKilled {
    fn had(&self, partition: &TopicPartition) -> bool {
        self.before.get(partition).is_some_and(|owner| owner.worker == self.id)
    }
}

fn only_its_partitions_move(killed: &WorkerKilled) -> Claim {
    let (lost, kept): (Vec<_>, Vec<_>) = killed.before.iter().partition(|(partition, _)| killed.had(partition));
    let taken_over = lost.iter().filter(|(partition, old)| {
        let new = killed.after.get(*partition);
        new.is_some_and(|new| new.worker != killed.id && new.epoch == old.epoch + 1)
    });
    let taken_over = taken_over.count();
    let disturbed = moved(kept, &killed.after);
    let mut text = format!(
        "kill -9 of {}: {taken_over} of its {} partitions moved (epoch+1), {} of the other {}",
        killed.id,
        lost.len(),
        disturbed.len(),
        killed.before.len() - lost.len()
    );
    if !disturbed.is_empty() {
        text += &format!(": {}", names(&disturbed));
    }
    Claim { holds: !lost.is_empty() && taken_over == lost.len() && disturbed.is_empty(), text }
}

fn an_election_moves_nothing(killed: &LeaderKilled) -> Claim {
    let disturbed = moved(&killed.before, &killed.after);
    let mut text = format!(
        "kill -9 of controller {}, the leader: {} leads, {} of {} partitions moved",
        killed.old,
        killed.new,
        disturbed.len(),
        killed.before.len()
    );
    if !disturbed.is_empty() {
        text += &format!(": {}", names(&disturbed));
    }
    Claim { holds: !killed.before.is_empty() && disturbed.is_empty() && killed.new != killed.old, text }
}

fn silence(longest: Option<Duration>, max: Duration, what: &str, calm: Option<Duration>) -> Claim {
    let seconds = |duration: Option<Duration>| duration.map_or("?".to_owned(), |d| format!("{:.2} s", d.as_secs_f64()));
    // A busy machine delays everything, which is not the fleet's fault.
    let limit = max + 2 * calm.unwrap_or_default();
    let (measured, limit_text, calm) = (seconds(longest), seconds(Some(limit)), seconds(calm));
    let text = format!("{what} {measured} at most (limit {limit_text}, baseline {calm})");
    Claim { holds: longest.is_some_and(|longest| longest <= limit), text }
}

fn longest(silences: &Silences, counts: impl Fn(&TopicPartition) -> bool) -> Option<Duration> {
    silences.iter().filter(|(partition, _)| counts(partition)).map(|(_, silence)| *silence).max()
}

#[cfg(test)]
#[path = "verdict_test.rs"]
mod tests;
