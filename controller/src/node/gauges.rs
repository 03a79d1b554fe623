//! Publishes the gauges of a controller once a second, from its log and, on the leader, from the table and the reports of
//! the workers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::ids::{RouteName, TopicName, WorkerId};
use common::lag::Lag;
use common::shown::Shown;
use metrics::gauge;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::api::Seat;
use crate::api::view::{Condition, NEVER_SEEN, Observed};
use crate::leader::LeaderHandle;
use crate::metrics::{
    APPLIED, EPOCH, HAS_QUORUM, IS_LEADER, MOVES_HELD, PARTITIONS, REVISION, SESSIONS, TERM, WORKER_BYTES_PER_SECOND,
    Waiting, show_lags, show_waiting,
};
use crate::raft::RaftNode;

/// How often the gauges are published.
const INTERVAL: Duration = Duration::from_secs(1);
/// The sums over all partitions are updated again after this multiple of the time that they took: 100,000 partitions
/// take 250 ms.
const REST: u32 = 60;
/// The maximum pause between two updates.
const REST_MAX: Duration = Duration::from_secs(30);

/// The values of the label `state` of sessions.
const SESSION_STATES: [&str; 3] = ["connected", "disconnected", "draining"];

/// Publishes the gauges until it is cancelled.
pub(super) async fn publish(raft: RaftNode, seat: Seat) {
    let (log, standing) = (raft.log(), raft.standing());
    let (mut known, mut rests_until) = (Known::default(), Instant::now());
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let (revision, epoch) = {
            let state = log.read();
            (state.revision().0, state.controller_epoch().0)
        };
        let ((term, applied), leading) = (raft.position(), seat.leading());
        gauge!(TERM).set(term as f64);
        gauge!(APPLIED).set(applied as f64);
        gauge!(REVISION).set(revision as f64);
        gauge!(EPOCH).set(epoch as f64);
        gauge!(IS_LEADER).set(flag(leading.is_some()));
        gauge!(HAS_QUORUM).set(flag(standing.borrow().has_quorum));
        let handle = leading.map(|leading| leading.handle);
        handle.as_ref().map(Sessions::of).unwrap_or_default().publish();
        let begun = Instant::now();
        let sums = match handle {
            Some(_) if begun < rests_until => continue,
            Some(handle) => handle.clone().table_work().run(move || Sums::of(&handle)).await,
            None => Sums::default(),
        };
        rests_until = Instant::now() + (begun.elapsed() * REST).min(REST_MAX);
        sums.publish(&mut known);
    }
}

fn flag(is_so: bool) -> f64 {
    if is_so { 1.0 } else { 0.0 }
}

/// The state of the leader's sessions. Followers publish the default: zeros.
#[derive(Default)]
struct Sessions {
    by_state: BTreeMap<&'static str, u32>,
    is_held: bool,
}

/// The sums over all partitions, on the leader.
#[derive(Default)]
struct Sums {
    partitions: BTreeMap<&'static str, u32>,
    lags: BTreeMap<(RouteName, TopicName), Lag>,
    waiting: BTreeSet<Waiting>,
    rates: BTreeMap<WorkerId, u64>,
}

/// The published series whose labels change over time.
#[derive(Default)]
struct Known {
    lags: Shown<(RouteName, TopicName)>,
    waiting: Shown<Waiting>,
    rates: Shown<WorkerId>,
}

impl Sessions {
    fn of(handle: &LeaderHandle) -> Self {
        let liveness = handle.liveness();
        let state = handle.state();
        let mut sessions = Self { is_held: !state.holds().is_empty(), ..Self::default() };
        for session in state.sessions().keys() {
            let is_connected = liveness.get(session).is_some_and(|heard| heard.connected);
            let word = match (is_connected, state.is_draining(*session)) {
                (false, _) => "disconnected",
                (true, true) => "draining",
                (true, false) => "connected",
            };
            *sessions.by_state.entry(word).or_default() += 1;
        }
        sessions
    }

    fn publish(self) {
        for state in SESSION_STATES {
            gauge!(SESSIONS, "state" => state).set(self.by_state.get(state).copied().unwrap_or_default());
        }
        gauge!(MOVES_HELD).set(flag(self.is_held));
    }
}

impl Sums {
    fn of(handle: &LeaderHandle) -> Self {
        let (observed, mut sums) = (Observed::of(handle), Self::default());
        let state = handle.state();
        let rates = observed.rates_of_sessions(&state).into_iter();
        sums.rates = rates.map(|(session, rate)| (state.sessions()[&session].worker.clone(), rate)).collect();
        let waiting = state.waiting_topics();
        sums.waiting = waiting.map(|(route, name, reason)| (route.clone(), name.clone(), reason.kind())).collect();
        let lags = observed.sums(&state, |row| *sums.partitions.entry(row.condition.name()).or_default() += 1);
        sums.lags = lags.into_iter().map(|(topic, sum)| (topic, sum.lag)).collect();
        for (route, _) in state.routes().iter().filter(|(_, route)| !route.switched) {
            let (new, _) = handle.new_topics(&state, route);
            sums.lags.extend(new.into_iter().map(|(topic, lag)| ((route.clone(), topic), lag)));
        }
        sums
    }

    /// Publishes the sums. A series that disappears becomes 0, a lag NaN, because a lag of 0 would mean that everything
    /// is copied.
    fn publish(self, known: &mut Known) {
        for state in Condition::ALL.map(Condition::name).into_iter().chain([NEVER_SEEN]) {
            gauge!(PARTITIONS, "state" => state).set(self.partitions.get(state).copied().unwrap_or_default());
        }
        known.rates.show(self.rates.into_iter().map(|(worker, rate)| (worker, rate as f64)), |worker, rate| {
            gauge!(WORKER_BYTES_PER_SECOND, "worker" => worker.to_string()).set(rate);
        });
        show_waiting(self.waiting, &mut known.waiting);
        show_lags(self.lags, &mut known.lags);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::lag::Basis;
    use metrics_exporter_prometheus::PrometheusBuilder;

    #[test]
    fn a_series_that_disappears_becomes_zero_and_a_lag_nan() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        let topic = (RouteName::new("r").unwrap(), TopicName::new("t").unwrap());
        metrics::with_local_recorder(&recorder, || {
            let mut known = Known::default();
            let (lags, rates) = (
                BTreeMap::from([(topic, Lag::new(5, Basis::Current))]),
                BTreeMap::from([(WorkerId::new("w1").unwrap(), 7)]),
            );
            let sums = Sums { lags, rates, ..Sums::default() };
            sums.publish(&mut known);
            assert!(handle.render().contains(r#"replisome_topic_lag_records{route="r",topic="t"} 5"#));
            assert!(handle.render().contains(r#"replisome_worker_bytes_per_second{worker="w1"} 7"#));
            Sums::default().publish(&mut known);
            assert!(handle.render().contains(r#"replisome_topic_lag_records{route="r",topic="t"} NaN"#));
            assert!(handle.render().contains(r#"replisome_worker_bytes_per_second{worker="w1"} 0"#));
            assert!(known.lags.is_empty() && known.rates.is_empty());
        });
    }
}
