//! Publishes the gauges of a controller once a second. The leader adds those of the whole fleet and keeps the history of
//! routes, both from the model that answers `status`.

use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;

use common::clock::now_ms;
use common::scrape::Collector;
use common::states::PartitionState;
use leader::{LeaderHandle, catch_panic};
use metrics::gauge;
use raft::RaftNode;
use tokio::time::{Instant, sleep};

use crate::base::{CurrentLeader, Leadership, Server};
use crate::metrics::node::{APPLIED, EPOCH, HAS_QUORUM, IS_LEADER, MOVES_HELD, PARTITIONS, REVISION, SESSIONS, TERM};
use crate::status::leader_metrics::Metrics;
use crate::status::reachability_task;

/// How often the gauges are published.
const INTERVAL: Duration = Duration::from_secs(1);
/// The figures of the fleet are updated again after this multiple of the time that they took: 100,000 partitions take
/// 250 ms.
const REST: u32 = 60;
/// The maximum pause between two updates.
const REST_MAX: Duration = Duration::from_secs(30);

/// The values of the label `state` of sessions.
const SESSION_STATES: [&str; 3] = ["connected", "disconnected", "draining"];

/// Publishes the gauges until it is cancelled.
pub(super) async fn publish(raft: RaftNode, current_leader: CurrentLeader, server: Server) {
    tokio::select! {
        never = publish_controller(&raft, &current_leader) => never,
        never = publish_leaderships(&current_leader, &server) => never,
    }
}

async fn publish_controller(raft: &RaftNode, current_leader: &CurrentLeader) -> ! {
    let log = raft.log();
    let status = raft.status();
    loop {
        let (revision, epoch) = {
            let state = log.read();
            (state.revision().0, state.controller_epoch().0)
        };
        let (term, applied) = raft.position();
        let handle = current_leader.leading().map(|leading| leading.handle);
        gauge!(TERM.name).set(term as f64);
        gauge!(APPLIED.name).set(applied as f64);
        gauge!(REVISION.name).set(revision as f64);
        gauge!(EPOCH.name).set(epoch as f64);
        gauge!(IS_LEADER.name).set(f64::from(handle.is_some()));
        gauge!(HAS_QUORUM.name).set(f64::from(status.borrow().has_quorum));
        handle.as_ref().map(Sessions::of).unwrap_or_default().publish();
        drop(handle);
        sleep(INTERVAL).await;
    }
}

async fn publish_leaderships(current_leader: &CurrentLeader, server: &Server) -> ! {
    let mut leaders = current_leader.changes();
    loop {
        publish_partitions(|_| 0);
        let leading = leaders.borrow_and_update().clone();
        let lead = async {
            let Some(leading) = leading else { return pending().await };
            tokio::select! {
                never = publish_fleet(server, &leading) => never,
                never = reachability_task::run(server, &leading) => never,
            }
        };
        tokio::select! {
            // `current_leader` keeps the sender.
            _ = leaders.changed() => {}
            never = lead => never,
        }
    }
}

/// After a panic, the series are absent until an update succeeds, because old values would look current.
async fn publish_fleet(server: &Server, leading: &Leadership) -> ! {
    loop {
        let Err(error) = catch_panic(update_fleet(server, leading)).await;
        tracing::error!(%error, "could not update the metrics of the fleet");
        publish_partitions(|_| 0);
        sleep(REST_MAX).await;
    }
}

/// Its series disappear when it is dropped.
async fn update_fleet(server: &Server, leading: &Leadership) -> ! {
    let collector = Collector::default();
    loop {
        let begun = Instant::now();
        let server = server.clone();
        let of = leading.clone();
        let snapshot = leading.handle.table_work().run(move || Metrics::of(&server, &of)).await;
        leading.history.record(&snapshot.page.routes, Instant::now(), now_ms());
        publish_partitions(|state| snapshot.page.partitions.get(state).copied().unwrap_or_default());
        collector.set(move |scrape| snapshot.write(scrape));
        sleep((begun.elapsed() * REST).clamp(INTERVAL, REST_MAX)).await;
    }
}

fn publish_partitions(count: impl Fn(&str) -> u32) {
    for state in PartitionState::ALL.iter().map(|state| state.name()) {
        gauge!(PARTITIONS.name, "state" => state).set(count(state));
    }
}

/// The state of the leader's sessions. Followers publish the default: zeros.
#[derive(Default)]
struct Sessions {
    by_state: BTreeMap<&'static str, u32>,
    is_held: bool,
}

impl Sessions {
    fn of(handle: &LeaderHandle) -> Self {
        let liveness = handle.liveness();
        let state = handle.state();
        let mut sessions = Self { is_held: !state.holds().is_empty(), ..Self::default() };
        for session in state.sessions().keys() {
            let is_connected = liveness.get(session).is_some_and(|liveness| liveness.connected);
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
            gauge!(SESSIONS.name, "state" => state).set(self.by_state.get(state).copied().unwrap_or_default());
        }
        gauge!(MOVES_HELD.name).set(f64::from(self.is_held));
    }
}
