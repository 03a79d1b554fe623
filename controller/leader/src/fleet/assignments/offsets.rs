//! Copies stored offsets to the table at a low rate, because Kafka expires an offset that is not committed again for a
//! week. See `table/commands/offsets.rs` in `controller/model`.
//!
//! Each round notes the offsets that changed since the last one, some thousand at a time with pauses between. All at
//! once, the offsets of a large fleet would fill the log and the memory of all controllers. A round starts a minute
//! after the previous one started. For a hundred thousand partitions it takes five minutes and about 12 kB per second.
//! The next round repeats what an interrupted one missed.

use std::time::Duration;

use common::ids::SessionId;
use model::table::{AssignmentState, Command, Feature, NotedOffset};
use tokio::time::{Instant, sleep, sleep_until};

use crate::base::context::Context;
use crate::base::entries::entries;
use crate::base::tasks::End;

/// The delay of the first round after the start of the leadership. By then workers have connected and reported.
const FIRST_AFTER: Duration = Duration::from_secs(10);
/// About how many offsets are noted at once. Those of one session stay together.
const AT_ONCE: usize = 5_000;
/// The pause per noted offset.
const REST_FOR_EACH: Duration = Duration::from_millis(3);

/// Notes offsets until the leadership ends, or until checkpoints carry them.
pub(crate) async fn run(context: Context) -> Option<End> {
    let mut work = context.table_work();
    sleep(FIRST_AFTER.min(context.config.offsets_interval)).await;
    while !context.log.read().supports(Feature::Checkpoints) {
        let next_round = Instant::now() + context.config.offsets_interval;
        let mut sessions = context.registry.sessions();
        while !sessions.is_empty() {
            let of = context.clone();
            let noted;
            (noted, sessions) = work.run(move || changed(&of, sessions)).await;
            let rest = REST_FOR_EACH * u32::try_from(noted.len()).unwrap_or(u32::MAX);
            for entry in entries(noted, |_| 1) {
                if let Err(end) = context.propose_or_log(Command::NoteOffsets(entry)).await {
                    return Some(end);
                }
            }
            sleep(rest).await;
        }
        sleep_until(next_round).await;
    }
    None
}

/// Returns the changed offsets of enough sessions for one batch, and the remaining sessions.
fn changed(context: &Context, mut sessions: Vec<SessionId>) -> (Vec<NotedOffset>, Vec<SessionId>) {
    let mut changed = Vec::new();
    while changed.len() < AT_ONCE {
        let Some(session) = sessions.pop() else { break };
        let progress = context.registry.progress_of(session);
        let state = context.log.read();
        for of in progress {
            let Some((stored, row)) = of.stored_offset.zip(state.partitions().get(&of.partition)) else { continue };
            let is_its_own = row.assignment == (AssignmentState::Assigned { session, epoch: of.epoch });
            let is_news = is_its_own && row.noted_offset.get() != Some(stored);
            let noted = NotedOffset { partition: of.partition, epoch: of.epoch, stored };
            if is_news && state.check_noted(&noted).is_ok() {
                changed.push(noted);
            }
        }
    }
    (changed, sessions)
}
