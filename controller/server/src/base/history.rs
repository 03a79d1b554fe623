//! Lag and throughput of each route during the last hour. Only in memory: it starts anew with each leadership.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use proto::v1;
use tokio::time::Instant;

const KEPT_FOR: Duration = Duration::from_secs(3_600);
const INTERVAL: Duration = Duration::from_secs(10);
/// The first samples of a route are closer, so that a chart soon has something to show.
const FIRST_SAMPLES: usize = 60;
const FIRST_INTERVAL: Duration = Duration::from_secs(2);
/// Rounds come once a second, and one may be a little early.
const TOLERANCE: Duration = Duration::from_millis(500);

type Samples = VecDeque<(Instant, v1::Sample)>;

/// The samples of all routes. Clones share them.
#[derive(Clone, Default)]
pub struct History(Arc<Mutex<BTreeMap<String, Samples>>>);

impl History {
    /// Takes the samples that are due, and forgets all other routes. `time_ms` is the wall clock, for display.
    pub fn record(&self, routes: &[v1::Route], now: Instant, time_ms: i64) {
        let mut all = self.all();
        let mut before = std::mem::take(&mut *all);
        for &v1::Route { ref name, lag, bytes_per_second, records_per_second, .. } in routes {
            let mut samples = before.remove(name).unwrap_or_default();
            let interval = if samples.len() < FIRST_SAMPLES { FIRST_INTERVAL } else { INTERVAL };
            if samples.back().is_none_or(|(taken, _)| now + TOLERANCE >= *taken + interval) {
                samples.push_back((now, v1::Sample { time_ms, lag, bytes_per_second, records_per_second }));
            }
            while samples.pop_front_if(|(taken, _)| now > *taken + KEPT_FOR).is_some() {}
            all.insert(name.clone(), samples);
        }
    }

    /// The samples of a route, the oldest first.
    pub fn of(&self, route: &str) -> v1::RouteHistory {
        let samples = self.all().get(route).into_iter().flatten().map(|(_, sample)| *sample).collect();
        v1::RouteHistory { route: route.to_owned(), samples }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Samples>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_has_the_samples_of_the_last_hour_until_it_is_removed() {
        let history = History::default();
        let begin = Instant::now();
        let routes = [v1::Route { name: "r".into(), lag: Some(7), ..v1::Route::default() }];
        let record = |routes, second: u32| {
            history.record(routes, begin + Duration::from_secs(second.into()), i64::from(second) * 1_000);
        };
        let seconds = || Vec::from_iter(history.of("r").samples.iter().map(|sample| sample.time_ms / 1_000));
        (0..5).for_each(|second| record(&routes[..], second));
        assert_eq!(seconds(), [0, 2, 4]);
        assert_eq!(history.of("r").samples[0], v1::Sample { lag: Some(7), ..v1::Sample::default() });
        (5..=7_198).for_each(|second| record(&routes[..], second));
        assert_eq!(seconds(), Vec::from_iter((3_598..=7_198).step_by(10)));
        record(&[], 7_199);
        assert!(seconds().is_empty());
    }
}
