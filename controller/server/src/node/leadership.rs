//! Runs the leader whenever the log reports that this node leads: one leader per term. Stops it immediately when the
//! term ends or no quorum confirms it.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use leader::clusters::ClusterAccess;
use leader::net::in_process;
use leader::{Leader, LeaderConfig, own_envelope};
use model::command_log::ProposeError;
use model::table::Command;
use model::table::stored::NEWEST;
use raft::{RaftNode, RaftStatus};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::base::CurrentLeader;

/// The pause before a leadership that ended by itself is started again.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Runs the leader whenever possible, until `shutdown`. No leader is set when this returns.
pub async fn run(
    raft: &RaftNode,
    current_leader: &CurrentLeader,
    clusters: Arc<dyn ClusterAccess>,
    config: LeaderConfig,
    shutdown: CancellationToken,
) {
    let mut status = raft.status();
    while let Some(Some(term)) = shutdown.run_until_cancelled(next_term(&mut status)).await {
        let over = async {
            tokio::select! {
                () = shutdown.cancelled() => {}
                () = end_of(term, &mut status) => {}
            }
        };
        lead(term, raft, current_leader, clusters.clone(), config, over).await;
    }
}

/// Waits until this node leads and returns its term; `None` if the log is closed.
async fn next_term(status: &mut watch::Receiver<RaftStatus>) -> Option<u64> {
    status.wait_for(|status| status.leads.is_some()).await.ok()?.leads
}

/// Waits until this node no longer leads in `term`.
async fn end_of(term: u64, status: &mut watch::Receiver<RaftStatus>) {
    // An error means that the log is closed, which also ends the term.
    let _ = status.wait_for(|status| status.leads != Some(term)).await;
}

/// Leads in one term, until it ends.
async fn lead(
    term: u64,
    raft: &RaftNode,
    current_leader: &CurrentLeader,
    clusters: Arc<dyn ClusterAccess>,
    config: LeaderConfig,
    over: impl Future<Output = ()>,
) {
    tokio::pin!(over);
    let (dialer, net) = in_process();
    let start = async {
        let leader = Leader::start(raft.log(), Box::new(net), clusters, config).await?;
        // Only the leader's barrier makes the table current.
        enable_newest_format_if_new(raft).await?;
        Ok::<_, ProposeError>(leader)
    };
    let started = tokio::select! {
        started = start => started,
        () = &mut over => return,
    };
    let mut leader = match started {
        Ok(leader) => leader,
        Err(error) => {
            warn!(term, %error, "the leadership did not start");
            return pause(over).await;
        }
    };
    current_leader.set(term, leader.handle(), dialer);
    info!(term, "the leadership started");
    let ended = tokio::select! {
        end = leader.ended() => Some(end),
        () = &mut over => None,
    };
    current_leader.clear();
    leader.stop().await;
    match ended {
        Some(end) => {
            warn!(term, ?end, "the leadership ended by itself and will be started again");
            pause(over).await;
        }
        None => info!(term, "the leadership ended"),
    }
}

/// A new fleet has no earlier release to return to, unless one of its controllers runs such a release.
async fn enable_newest_format_if_new(raft: &RaftNode) -> Result<(), ProposeError> {
    let log = raft.log();
    if !log.read().is_new() || raft.controllers().await.iter().any(|controller| controller.lacks_format(NEWEST)) {
        return Ok(());
    }
    log.propose(own_envelope(Command::EnableFormat { format: NEWEST })).await.map(drop)
}

/// Waits before the next attempt, but not longer than the term.
async fn pause(over: impl Future<Output = ()>) {
    tokio::select! {
        () = sleep(RETRY_INTERVAL) => {}
        () = over => {}
    }
}
