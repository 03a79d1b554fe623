//! Writes into the timeline what an operator would see during a run, and checks the epochs of the assignments.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use replisome_tests::fleet::{Owner, Place};
use serde_json::Value;

use super::world::{ROUTE, World};
use crate::history;

const INTERVAL: Duration = Duration::from_secs(1);
/// A partition without a record for so long is reported. The load writes to each one more often.
const SILENT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub struct Observer {
    /// The last note on each subject.
    notes: BTreeMap<&'static str, String>,
    /// The current problems, without their numbers.
    problems: BTreeSet<String>,
    owners: BTreeMap<Place, Owner>,
    /// For each partition, its number of records at the target, and since when.
    arrived: Vec<(u64, Instant)>,
}

impl Observer {
    /// Watches while `work` runs. Returns its result, and whether each epoch had one owner and never decreased.
    pub fn watch<T>(world: &World<'_>, work: impl FnOnce() -> T) -> (T, Result<(), String>) {
        thread::scope(|scope| {
            let (running, ended) = channel::<()>();
            let watching = scope.spawn(move || {
                let mut observer = Self::default();
                loop {
                    observer.look(world)?;
                    if ended.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout) {
                        return observer.look(world);
                    }
                }
            });
            let result = work();
            drop(running);
            (result, watching.join().expect("the observer has failed"))
        })
    }

    fn look(&mut self, world: &World<'_>) -> Result<(), String> {
        let (now, counts) = (Instant::now(), world.arrived());
        self.arrived.resize(counts.len(), (0, now));
        self.arrived
            .iter_mut()
            .zip(counts)
            .filter(|(known, count)| known.0 != *count)
            .for_each(|(known, count)| *known = (count, now));
        let text = match self.arrived.iter().filter(|(_, since)| now - *since >= SILENT).count() {
            0 => "all partitions get records".to_owned(),
            silent => format!("{silent} of {} partitions have got no record for {SILENT:?}", self.arrived.len()),
        };
        self.note(world, "target", text);

        let Some(status) = world.fleet.ask(&["status"]) else {
            self.note(world, "controllers", "none answers".to_owned());
            return Ok(());
        };
        let list = |key: &str| status[key].as_array().into_iter().flatten();
        let word = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let controllers = list("controllers").map(|one| format!("c{} {}", one["id"], word(&one["role"])));
        self.note(world, "controllers", Vec::from_iter(controllers).join(", "));
        if status["led"] == true {
            let workers = list("workers")
                .map(|one| format!("{} {} with {}", word(&one["id"]), word(&one["state"]), one["partitions"]));
            self.note(world, "workers", Vec::from_iter(workers).join(", ") + " partitions");
        }
        let before = std::mem::take(&mut self.problems);
        for what in list("problems").map(|problem| word(&problem["what"])) {
            let kind = what.replace(|letter: char| letter.is_ascii_digit(), "");
            if self.problems.insert(kind.clone()) && !before.contains(&kind) {
                world.timeline.note("status", what);
            }
        }
        if self.problems.is_empty() && !before.is_empty() {
            world.timeline.note("status", "no problems");
        }
        let Some(mut table) = world.fleet.table_of(ROUTE) else { return Ok(()) };
        // The epochs of a topic that is created again start anew.
        table.rows.retain(|(topic, _), _| world.topics.copied().contains(&topic.as_str()));
        history::compare(&mut self.owners, &table)
    }

    /// Notes a text, unless it is the last one on its subject.
    fn note(&mut self, world: &World<'_>, subject: &'static str, text: String) {
        if self.notes.insert(subject, text.clone()).as_ref() != Some(&text) {
            world.timeline.note(subject, text);
        }
    }
}
