//! Repeats the check for deleted copies, so that a standby shows the loss before a failover does.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::deleted_records;
use crate::api::base::{Api, Leadership};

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
