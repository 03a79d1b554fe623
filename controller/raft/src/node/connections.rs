//! Allows for the time that a new connection takes. To a distant peer, TCP and TLS take longer than an election.

use std::time::Duration;

use openraft::ServerState;
use tokio::time::sleep;

use super::inner::Inner;

/// How often a follower opens missing connections. Shorter than the time until it requests votes.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long a restarted leader requests no votes. A restarted follower waits at least as long.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_millis(1_500);

impl Inner {
    /// If this node has led before its start, gives the next leader time to connect. An election would depose that one.
    pub async fn wait_for_successor(&self) {
        let id = self.own.node;
        let has_led_others = self.raft.with_raft_state(move |state| {
            let has_other_voters = state.membership_state.effective().voter_ids().any(|voter| voter != id);
            state.vote_ref().leader_id.node_id == id && has_other_voters
        });
        if has_led_others.await.unwrap_or(false) {
            self.raft.runtime_config().elect(false);
            sleep(SUCCESSOR_TIMEOUT).await;
            self.raft.runtime_config().elect(true);
        }
    }

    /// Keeps the connections between followers open.
    pub async fn keep_connected(&self) -> ! {
        loop {
            let metrics = self.metrics();
            if metrics.state != ServerState::Leader {
                let members = metrics.membership_config.nodes().map(|(id, member)| (*id, member.address.clone()));
                self.probe(&members.collect()).await;
            }
            sleep(INTERVAL).await;
        }
    }
}
