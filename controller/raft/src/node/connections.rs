//! Keeps the connections between followers open. To a distant peer, TCP and TLS take longer than an election.

use std::time::Duration;

use openraft::ServerState;
use tokio::time::sleep;

use super::inner::Inner;

/// How often a follower opens missing connections. Shorter than the time until it requests votes.
const INTERVAL: Duration = Duration::from_secs(1);

impl Inner {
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
