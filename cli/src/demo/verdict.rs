//! Checks the claims of the demo. Pure: turns measurements into claims with their values.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::TopicPartition;
use common::plural::counted;
use serde::Serialize;

use super::audit::{Audit, Compared, Contents};
use super::clusters::{self, SOURCE, TARGET};
use super::fleet::Owner;
use super::screen::{Style, StyledLine};
use crate::output::grouped;

/// How long the partitions of a killed worker may pause, in addition to twice the baseline of this machine. The leader
/// waits one second for the worker to reconnect, then the new owners claim the partitions and fetch records.
const MOVED_SILENCE_MAX: Duration = Duration::from_secs(3);

/// A shorter interval does not count as a pause, in addition to twice the baseline of this machine.
const PAUSE: Duration = Duration::from_secs(1);

/// The owner of each partition.
pub type Owners = BTreeMap<TopicPartition, Owner>;

/// The longest pause of each partition.
pub type Silences = BTreeMap<TopicPartition, Duration>;

/// The measurements of the demo.
pub struct Measurements {
    /// The engine that the fleet has chosen for the route.
    pub engine: String,
    /// The comparison of both clusters after all records were copied.
    pub audit: Audit,
    /// The number of records written to each partition of the source.
    pub produced: u64,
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

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Claim {
    /// Whether the claim is true.
    pub holds: bool,
    /// The claim with its measured values.
    pub text: String,
}

impl Claim {
    pub fn line(&self) -> StyledLine {
        let (word, style) = if self.holds { ("true", Style::Plain) } else { ("UNTRUE", Style::Alarm) };
        StyledLine::new(style, format!("{word:<6} {}", self.text))
    }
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
        every_record_arrived(measured),
        no_record_repeats(measured),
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

fn every_record_arrived(measured: &Measurements) -> Claim {
    let unequal: Vec<_> = measured.audit.iter().filter(|(_, sides)| !sides.is_equal()).map(|(name, _)| name).collect();
    let short = measured.audit.values().filter(|sides| sides.source.records != measured.produced).count();
    let source = Contents::sum(measured.audit.values().map(|sides| sides.source));
    let target = Contents::sum(measured.audit.values().map(|sides| sides.target));
    let all = grouped(source.records);
    let mut text = format!("all {all} records arrived unchanged and in order: checksums are equal");
    if !unequal.is_empty() {
        text += &format!("; no: {} differ, {} records arrived", names(&unequal), grouped(target.records));
    }
    if short > 0 {
        text += &format!("; no: {short} partitions of the source lack records of the producer");
    }
    Claim { holds: unequal.is_empty() && short == 0 && source.records > 0, text }
}

fn no_record_repeats(measured: &Measurements) -> Claim {
    let repeating: Vec<_> =
        measured.audit.iter().filter(|(_, sides)| sides.target.repeated > 0).map(|(name, _)| name).collect();
    let repeated = Contents::sum(measured.audit.values().map(|sides| sides.target)).repeated;
    let mut text =
        format!("{} arrived twice, with the engine {}", counted(grouped(repeated), "record"), measured.engine);
    if repeated > 0 {
        text += &format!(": {}", names(&repeating));
    }
    Claim { holds: repeated == 0, text }
}

fn only_its_partitions_move(killed: &WorkerKilled) -> Claim {
    let (lost, kept): (Vec<_>, Vec<_>) = killed.before.iter().partition(|(partition, _)| killed.had(partition));
    let moved = lost.iter().filter(|(partition, old)| {
        let new = killed.after.get(*partition);
        new.is_some_and(|new| new.worker != killed.id && new.epoch == old.epoch + 1)
    });
    let (moved, disturbed) = (moved.count(), different(kept, &killed.after));
    let mut text = format!(
        "kill -9 of {}: {moved} of its {} partitions moved (epoch+1), {} of the other {}",
        killed.id,
        lost.len(),
        disturbed.len(),
        killed.before.len() - lost.len()
    );
    if !disturbed.is_empty() {
        text += &format!(": {}", names(&disturbed));
    }
    Claim { holds: !lost.is_empty() && moved == lost.len() && disturbed.is_empty(), text }
}

fn an_election_moves_nothing(killed: &LeaderKilled) -> Claim {
    let disturbed = different(&killed.before, &killed.after);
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

/// The partitions whose session or epoch has changed.
fn different<'a>(
    before: impl IntoIterator<Item = (&'a TopicPartition, &'a Owner)>,
    after: &Owners,
) -> Vec<&'a TopicPartition> {
    let changed = before.into_iter().filter(|(partition, owner)| after.get(*partition) != Some(*owner));
    changed.map(|(partition, _)| partition).collect()
}

fn longest(silences: &Silences, counts: impl Fn(&TopicPartition) -> bool) -> Option<Duration> {
    silences.iter().filter(|(partition, _)| counts(partition)).map(|(_, silence)| *silence).max()
}

/// The first few names.
fn names(partitions: &[&TopicPartition]) -> String {
    const SHOWN: usize = 4;
    let mut text: Vec<_> = partitions.iter().take(SHOWN).map(|partition| partition.to_string()).collect();
    if partitions.len() > SHOWN {
        text.push("…".to_owned());
    }
    text.join(" ")
}

#[cfg(test)]
#[path = "verdict_test.rs"]
mod tests;
