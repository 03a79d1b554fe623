//! Turns measurements into claims with their values. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::TopicPartition;
use common::plural::{counted, grouped};
use serde::Serialize;

use super::audit::{Audit, Compared};

/// A shorter interval does not count as a pause, in addition to twice the longest one while nothing happens.
pub const PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Claim {
    /// Whether the claim is true.
    pub holds: bool,
    /// The claim with its measured values.
    pub text: String,
}

/// The owner of each partition.
pub type Owners = BTreeMap<TopicPartition, Owner>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The worker id.
    pub worker: String,
    pub session: String,
    pub epoch: u64,
}

impl Claim {
    pub fn line(&self) -> String {
        format!("{:<6} {}", if self.holds { "true" } else { "UNTRUE" }, self.text)
    }
}

pub fn total(audit: &Audit, count: impl Fn(&Compared) -> u64) -> u64 {
    audit.values().map(count).sum()
}

pub fn every_record_arrived(audit: &Audit) -> Claim {
    let unequal = partitions_where(audit, |sides| !sides.is_equal());
    let short = partitions_where(audit, |sides| sides.lost_at_source() > 0).len();
    let written = total(audit, |sides| sides.written);
    let mut text = format!("all {} records arrived unchanged and in order: checksums are equal", grouped(written));
    if !unequal.is_empty() {
        let arrived = grouped(total(audit, |sides| sides.target.records + sides.recovered));
        text += &format!("; no: {} differ, {arrived} records arrived", names(&unequal));
    }
    if short > 0 {
        text += &format!("; no: {short} partitions of the source lack records of the producer");
    }
    Claim { holds: unequal.is_empty() && short == 0 && written > 0, text }
}

pub fn no_record_repeats(audit: &Audit, engine: &str) -> Claim {
    let repeated = total(audit, Compared::repeated);
    let mut text = format!("{} arrived twice, with the engine {engine}", counted(grouped(repeated), "record"));
    if repeated > 0 {
        text += &format!(": {}", names(&partitions_where(audit, |sides| sides.repeated() > 0)));
    }
    Claim { holds: repeated == 0, text }
}

/// The partitions whose session or epoch has changed.
pub fn moved<'a>(
    before: impl IntoIterator<Item = (&'a TopicPartition, &'a Owner)>,
    after: &Owners,
) -> Vec<&'a TopicPartition> {
    let changed = before.into_iter().filter(|(partition, owner)| after.get(*partition) != Some(*owner));
    changed.map(|(partition, _)| partition).collect()
}

/// The first few names.
pub fn names(partitions: &[&TopicPartition]) -> String {
    const SHOWN: usize = 4;
    let mut text: Vec<_> = partitions.iter().take(SHOWN).map(|partition| partition.to_string()).collect();
    if partitions.len() > SHOWN {
        text.push("…".to_owned());
    }
    text.join(" ")
}

fn partitions_where(audit: &Audit, is_so: impl Fn(&Compared) -> bool) -> Vec<&TopicPartition> {
    audit.iter().filter(|(_, sides)| is_so(sides)).map(|(partition, _)| partition).collect()
}
