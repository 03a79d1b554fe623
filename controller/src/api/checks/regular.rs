//! Repeats checks of a switch, so that a standby shows a loss before a failover does.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use common::ids::RouteName;
use tokio::time::{Instant, sleep};

use super::{deleted_records, settings_check};
use crate::api::base::{Api, Leadership};
use crate::condition::ConditionState;

/// A new leader first needs the reports of its workers.
const FIRST_DELAY: Duration = Duration::from_secs(10);
/// The shortest pause between two rounds over all routes.
const INTERVAL: Duration = Duration::from_secs(30);
/// A round can read records. The pause after it is this many times as long, up to `INTERVAL_MAX`.
const PAUSE_PER_ROUND: u32 = 100;
const INTERVAL_MAX: Duration = Duration::from_secs(600);

pub async fn run(api: &Api, leading: &Leadership) -> Infallible {
    let mut pause = FIRST_DELAY;
    loop {
        sleep(pause).await;
        let started_at = Instant::now();
        let routes = Vec::from_iter(leading.handle.state().routes().keys().cloned());
        leading.checked.lock().retain(|route, _| routes.contains(route));
        let inspected = leading.handle.topic_notes();
        for route in leading.handle.topic_errors().keys().filter(|route| !inspected.contains_key(route)) {
            compare_without_source(api, leading, route).await;
        }
        for route in routes {
            // It fails only if the route or the leadership has ended.
            let _ = deleted_records::check(api, &route, &BTreeSet::new()).await;
        }
        // An operator waits for the end of a problem.
        let has_problems = leading.checked.lock().values().any(|problems| !problems.is_empty());
        let pause_max = if has_problems { INTERVAL } else { INTERVAL_MAX };
        pause = (started_at.elapsed() * PAUSE_PER_ROUND).clamp(INTERVAL, pause_max);
    }
}

/// A lost site often takes the leader with it. The next one has only the settings of the source that the table keeps.
async fn compare_without_source(api: &Api, leading: &Leadership, route: &RouteName) {
    let Ok(mut conditions) = settings_check::check(api, route, &BTreeSet::new()).await else { return };
    conditions.retain(|condition| condition.state == ConditionState::Failed && condition.severity().is_some());
    if !conditions.is_empty() {
        leading.handle.note_uninspected(route, conditions);
    }
}
