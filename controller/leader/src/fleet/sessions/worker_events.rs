//! Records the events that workers report: records that are copied again although the target had acknowledged them, offsets
//! that are not identical, and incidents.
//!
//! Workers repeat their reports for some minutes, also to the next leader. So an event is recorded only if the table does not
//! contain it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::assignment::Progress;
use common::ids::RoutePartition;
use model::table::{Command, EventKind, NewEvent};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::base::context::Context;
use crate::base::tasks::End;

/// How many events may wait. Further ones would say little more.
const PENDING_MAX: usize = 1_000;
/// The pause after a failed proposal.
const AGAIN: Duration = Duration::from_secs(1);

/// What workers have reported.
#[derive(Debug, Default)]
pub(crate) struct WorkerEvents {
    reports: Mutex<Reports>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Reports {
    /// By partition and kind.
    latest: BTreeMap<(RoutePartition, usize), String>,
    /// Not in the table yet, as far as known.
    pending: Vec<NewEvent>,
}

impl WorkerEvents {
    /// Handles the reports in the progress of partitions.
    pub fn note(&self, progress: &[Progress]) {
        let texts = progress.iter().flat_map(|Progress { partition, copied_again, offsets_event, .. }| {
            let texts = [copied_again, offsets_event].into_iter().enumerate();
            texts.filter_map(move |(kind, text)| Some((partition, kind, text.as_ref()?)))
        });
        for (partition, kind, text) in texts {
            let mut reports = self.reports();
            let key = (partition.clone(), kind);
            if reports.latest.get(&key) == Some(text) || reports.pending.len() >= PENDING_MAX {
                continue;
            }
            reports.latest.insert(key, text.clone());
            reports.pending.push(NewEvent::new(EventKind::Topic, text).on_partition(partition));
            self.changed.notify_one();
        }
    }

    /// Records further events.
    pub fn add(&self, events: Vec<NewEvent>) {
        if !events.is_empty() {
            let pending = &mut self.reports().pending;
            pending.extend(events.into_iter().take(PENDING_MAX.saturating_sub(pending.len())));
            self.changed.notify_one();
        }
    }

    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.reports.lock()
    }
}

/// Records events until the leadership ends.
pub(crate) async fn run(context: Context, queue: Arc<WorkerEvents>) -> Option<End> {
    loop {
        let mut events = queue.reports().pending.clone();
        let count = events.len();
        if count == 0 {
            queue.changed.notified().await;
            continue;
        }
        {
            let state = context.log.read();
            let known = state.events();
            events.retain(|event| known.iter().all(|known| known.event != *event));
        }
        let is_recorded = events.is_empty()
            || match context.propose_or_log(Command::RecordEvents(events)).await {
                Ok(outcome) => outcome.is_some(),
                Err(end) => return Some(end),
            };
        if is_recorded {
            queue.reports().pending.drain(..count);
        } else {
            sleep(AGAIN).await;
        }
    }
}
