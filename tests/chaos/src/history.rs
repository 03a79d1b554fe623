//! Polls the assignment table during the whole scenario. Owns two invariants: an epoch never decreases (C1), and a
//! partition has one owner per epoch (C2). A fleet without a leader has no table; the poll then skips its turn.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use replisome_tests::fleet::{Owner, Place, Table, run_cli};
use replisome_tests::wait;

/// Short enough to see an owner that has a partition only briefly.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// A watch over the assignment table. It ends when [`Self::judge`] is called, or when dropped.
#[derive(Debug)]
pub struct History {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<Result<usize, String>>>,
}

impl History {
    /// Starts to poll whichever controller leads.
    pub fn watch(controllers: &[String]) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (controllers, ends) = (controllers.join(","), Arc::clone(&stop));
        let thread = std::thread::spawn(move || {
            let mut known = BTreeMap::new();
            let mut looks = 0;
            while !ends.load(Ordering::Relaxed) {
                let list = ["assignment", "list", "-o", "json", "--timeout", "2s", "--controllers", &controllers];
                let output = run_cli(&list, &[]);
                if output.code == 0 {
                    looks += 1;
                    compare(&mut known, &Table::from_json(&output.json()))?;
                }
                wait::pass(LOOK_INTERVAL);
            }
            Ok(looks)
        });
        Self { stop, thread: Some(thread) }
    }

    /// Ends the watch and returns how often it read the table.
    ///
    /// # Panics
    /// When the watch saw a violated invariant.
    #[track_caller]
    pub fn judge(mut self) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        let thread = self.thread.take().expect("it is judged once");
        let seen = thread.join().expect("the table can be read");
        seen.unwrap_or_else(|violation| panic!("the assignments: {violation}"))
    }
}

impl Drop for History {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        // The scenario has failed already and has reported the reason.
        self.thread.take().map(JoinHandle::join);
    }
}

/// Checks a table against the owners that are known so far.
pub fn compare(known: &mut BTreeMap<Place, Owner>, table: &Table) -> Result<(), String> {
    for (place, row) in &table.rows {
        if let Some(before) = known.insert(place.clone(), row.owner.clone()) {
            let after = &row.owner;
            let both = !before.worker.is_empty() && !after.worker.is_empty();
            let is_other = both && (&before.worker, &before.session) != (&after.worker, &after.session);
            if after.epoch < before.epoch || (after.epoch == before.epoch && is_other) {
                return Err(format!("the owner of {place:?} was {before:?} and then {after:?}"));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use replisome_tests::fleet::Row;

    use super::*;

    fn table(worker: &str, epoch: u64) -> Table {
        let owner = Owner { worker: worker.into(), session: format!("session of {worker}"), epoch };
        let row = Row {
            route: "r".into(),
            target_topic: "t".into(),
            state: "assigned".into(),
            owner,
            next_offset: None,
            stored_offset: None,
            is_lag_unknown: false,
            reason: serde_json::Value::Null,
        };
        Table { rows: [(("t".to_owned(), 0), row)].into_iter().collect() }
    }

    #[test]
    fn a_decreasing_epoch_and_two_owners_of_one_epoch_are_found() {
        let after = |first, second| {
            let mut known = BTreeMap::new();
            compare(&mut known, &first).and_then(|()| compare(&mut known, &second))
        };
        assert!(after(table("w1", 3), table("w2", 4)).is_ok());
        assert!(after(table("w1", 3), table("", 3)).is_ok(), "the owner is lost");
        assert!(after(table("w1", 3), table("w1", 2)).is_err());
        assert!(after(table("w1", 3), table("w2", 3)).is_err());
    }
}
