//! Changes the fleet's members one step at a time, and asks them for their status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::states::ControllerRole;
use model::command_log::ProposeError;
use openraft::errors::{ChangeMembershipError, ClientWriteError, Fatal, RaftError};
use openraft::{ChangeMembers, ServerState};
use proto::v1::ProbeReply;
use proto::wire::reason;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::RaftNode;
use super::inner::Inner;
use crate::log::proposer::{TIMEOUT, no_response};
use crate::membership::lag::SAMPLE_INTERVAL;
use crate::membership::status::ControllerView;
use crate::membership::steps::{MemberStep, Members, ProbeResult, Refused};
use crate::peers::network::REQUEST_TIMEOUT;
use crate::storage::data_dir::mistaken_for;
use crate::types::{Member, Metrics, Types};

/// How long a promotion waits for a learner to catch up. A learner that needs longer would also fall behind as a voter.
const CATCH_UP: Duration = Duration::from_secs(1);
/// How often the leader looks for an interrupted change.
const SETTLE_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of a probe. It needs one round trip, because the connections to members are kept open.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a probe that has timed out stands for the next ones.
const SILENCE_VALIDITY: Duration = Duration::from_secs(5);

impl RaftNode {
    /// All members with their responses within a second. Works without a leader.
    pub async fn controllers(&self) -> Vec<ControllerView> {
        self.controllers_except(&BTreeSet::new()).await
    }

    /// Like `controllers`, for a caller that asks every second. It does not wait again for a member that has just let a probe
    /// time out. That one is probed in the background, so it shows as reachable in the first call after its response.
    pub async fn controllers_at_once(&self) -> Vec<ControllerView> {
        let mut silent = self.0.timed_out_at.lock().clone();
        silent.retain(|_, timed_out_at| timed_out_at.elapsed() < SILENCE_VALIDITY);
        let addresses = BTreeMap::from_iter(silent.keys().filter_map(|id| Some((*id, self.address_of(*id)?))));
        if !addresses.is_empty() {
            let node = Arc::clone(&self.0);
            tokio::spawn(async move { node.probe(&addresses).await });
        }
        self.controllers_except(&silent.into_keys().collect()).await
    }

    async fn controllers_except(&self, silent: &BTreeSet<u64>) -> Vec<ControllerView> {
        let metrics = self.0.metrics();
        let membership = metrics.membership_config.membership();
        let mut members: BTreeMap<u64, String> =
            membership.nodes().map(|(id, member)| (*id, member.address.clone())).collect();
        let mut voters: BTreeSet<u64> = membership.voter_ids().collect();
        if members.is_empty() {
            members.clone_from(&self.0.settings.initial_members);
            voters = members.keys().copied().collect();
        }
        let mut probed = members.clone();
        probed.retain(|id, _| !silent.contains(id));
        let mut responses = self.0.probe(&probed).await;
        let view = |(id, address)| {
            let votes = voters.contains(&id);
            match responses.remove(&id) {
                Some(Ok(reply)) if reply.node == id => {
                    let format = reply.newest_format;
                    let ProbeReply { store, role, term, applied, software, warning, .. } = reply;
                    let mistaken = membership.get_node(&id).filter(|known| known.store != store);
                    let trouble = mistaken.map(|known| mistaken_for(id, &known.store, &store)).unwrap_or_default();
                    let entries_behind = self.0.entries_behind(id, applied);
                    ControllerView {
                        id,
                        address,
                        role,
                        term,
                        applied,
                        software,
                        votes,
                        warning,
                        trouble,
                        format,
                        entries_behind,
                    }
                }
                _ => ControllerView {
                    id,
                    address,
                    role: ControllerRole::Unreachable.name().into(),
                    votes,
                    ..ControllerView::default()
                },
            }
        };
        members.into_iter().map(view).collect()
    }

    /// The next step to make controller `id` at `address` a voter; `None` if it is one.
    ///
    /// # Errors
    /// Why it cannot become one.
    pub async fn next_to_add(&self, id: u64, address: &str) -> Result<Option<MemberStep>, Refused> {
        if !self.log().controllers().iter().any(|member| member == address) {
            self.0.network.disconnect(address);
        }
        let receives_snapshot = self.address_of(id).as_deref() == Some(address) && self.0.snapshot_bytes(id) > 0;
        // This probe may have to open a connection.
        let response =
            self.0.probe_within(&BTreeMap::from([(id, address.to_owned())]), REQUEST_TIMEOUT).await.remove(&id);
        let response = response.unwrap_or_else(|| Err("no request was sent".into()));
        let members = self.0.members().await.map_err(stopped)?;
        // A learner does not respond while it installs a snapshot. The promotion waits until it has caught up.
        if response.is_err() && receives_snapshot && members.can_promote(id) {
            return Ok(Some(MemberStep::Promote(id)));
        }
        members.next_to_add(id, address, &response, self.0.format())
    }

    /// The next step to remove controller `id`; `None` if it is not a member.
    ///
    /// # Errors
    /// Why it cannot be removed.
    pub async fn next_to_remove(&self, id: u64) -> Result<Option<MemberStep>, Refused> {
        let members = self.0.members().await.map_err(stopped)?;
        let addresses = members.nodes.iter().map(|(id, member)| (*id, member.address.clone())).collect();
        members.next_to_remove(id, &self.0.probe(&addresses).await)
    }

    /// The address of a member.
    pub fn address_of(&self, id: u64) -> Option<String> {
        let metrics = self.0.metrics();
        metrics.membership_config.membership().get_node(&id).map(|member| member.address.clone())
    }

    /// The number of members with a vote.
    pub fn voters(&self) -> usize {
        self.0.metrics().membership_config.membership().voter_ids().count()
    }

    /// Executes a step, or waits a moment for its condition. Returns the new state as text. Works only on the leader.
    ///
    /// # Errors
    /// `NotLeader`, even if the change may have been committed: determine the next step again. `Unknown` after a
    /// timeout.
    pub async fn take_step(&self, step: MemberStep) -> Result<String, ProposeError> {
        let node = &self.0;
        let _alone = node.changing.lock().await;
        let (change, done) = match step {
            MemberStep::Settle(voters) => (
                ChangeMembers::ReplaceAllVoters(voters),
                "the previous change, which was interrupted, is complete".into(),
            ),
            MemberStep::Admit(id, member) => {
                let done = format!("controller {id} is a learner: it gets the log, and has no vote yet");
                (ChangeMembers::AddNodes(BTreeMap::from([(id, member)])), done)
            }
            MemberStep::Promote(id) => {
                let last = node.metrics().last_log_index;
                if let Err(sent) = node.wait_until_sent(id, last).await {
                    // The caller gives up if the text does not change.
                    if let bytes @ 1.. = node.snapshot_bytes(id) {
                        return Ok(format!("controller {id} is catching up: {} KiB of a snapshot", bytes / 1024));
                    }
                    let sent = sent.unwrap_or_default();
                    let last = last.unwrap_or_default();
                    return Ok(format!("controller {id} is catching up: {sent} of {last} entries"));
                }
                (
                    ChangeMembers::AddVoterIds(BTreeSet::from([id])),
                    format!("controller {id} has caught up and now has a vote"),
                )
            }
            MemberStep::Demote(id) => {
                let done = format!("controller {id} no longer has a vote");
                (ChangeMembers::RemoveVoters(BTreeSet::from([id])), done)
            }
            MemberStep::Dismiss(id) => {
                // A dead controller never receives it. It learns of its removal when it returns (`removal`).
                let _ = node.wait_until_sent(id, node.metrics().membership_config.log_id().map(|at| at.index)).await;
                (ChangeMembers::RemoveNodes(BTreeSet::from([id])), format!("controller {id} has left the fleet"))
            }
        };
        node.change_members(change).await.map(|()| done)
    }
}

#[cfg(test)]
impl RaftNode {
    /// Commits the joint configuration that gives a learner a vote, like a leader that is lost halfway.
    pub(crate) async fn leave_half_done(&self, id: u64) {
        let now = self.0.members().await.unwrap();
        let voters = vec![now.voters.clone(), &now.voters | &BTreeSet::from([id])];
        let joint = crate::types::Membership::new(voters, now.nodes).unwrap();
        self.0.raft.append_membership(joint, openraft::EntryPayload::Blank, []).await.unwrap();
    }

    pub(crate) fn is_half_done(&self) -> bool {
        self.0.metrics().membership_config.membership().get_joint_config().len() > 1
    }
}

impl Inner {
    /// Asks members for their status, all at the same time. Includes this node.
    pub async fn probe(&self, members: &BTreeMap<u64, String>) -> BTreeMap<u64, ProbeResult> {
        self.probe_within(members, PROBE_TIMEOUT).await
    }

    async fn probe_within(&self, members: &BTreeMap<u64, String>, limit: Duration) -> BTreeMap<u64, ProbeResult> {
        let started = Instant::now();
        let mut probes = JoinSet::new();
        let probe_request = self.probe_request();
        for (id, address) in members.clone() {
            let service = self.service.clone();
            let network = self.network.clone();
            let probe_request = probe_request.clone();
            let is_own = id == self.own.node && address == self.settings.advertise;
            probes.spawn(async move {
                let reply = if is_own {
                    service.who(&probe_request).await
                } else {
                    network.probe(&address, probe_request, limit).await
                };
                (id, reply.map_err(|status| reason(&status)), started.elapsed() >= limit)
            });
        }
        let mut results = BTreeMap::new();
        for (id, result, is_late) in probes.join_all().await {
            if result.is_ok() {
                self.timed_out_at.lock().remove(&id);
            } else if is_late {
                self.timed_out_at.lock().insert(id, Instant::now());
            }
            results.insert(id, result);
        }
        results
    }

    /// Completes interrupted changes whenever this node leads. Until then decisions need a majority of both sets of
    /// voters.
    pub async fn settle_members(&self) -> ! {
        loop {
            sleep(SETTLE_INTERVAL).await;
            let Ok(_alone) = self.changing.try_lock() else { continue };
            if self.status.borrow().leads.is_none() {
                continue;
            }
            let Ok(Members { voters, is_unsettled: true, .. }) = self.members().await else { continue };
            match self.change_members(ChangeMembers::ReplaceAllVoters(voters.clone())).await {
                Ok(()) => info!(?voters, "completed an interrupted change of the controllers"),
                Err(error) => warn!(?voters, %error, "an interrupted change of the controllers is not complete yet"),
            }
        }
    }

    /// Keeps `log_history` up to date.
    pub async fn sample_log(&self) -> ! {
        loop {
            let metrics = self.metrics();
            let last_index = metrics.last_log_index.filter(|_| metrics.state == ServerState::Leader);
            self.log_history.send_modify(|history| history.record(last_index));
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    /// `applied` counts as well, because a new leader knows of no match before its first successful append.
    fn entries_behind(&self, id: u64, applied: u64) -> u64 {
        let matched = matched(&self.metrics(), id).unwrap_or_default();
        self.log_history.borrow().entries_behind(matched.max(applied))
    }

    fn snapshot_bytes(&self, id: u64) -> u64 {
        let metrics = self.metrics();
        let member = metrics.membership_config.membership().get_node(&id);
        member.map_or(0, |member| self.network.target(id, member).follower().snapshot_bytes)
    }

    async fn members(&self) -> Result<Members, Fatal<Types>> {
        self.raft.with_raft_state(|state| Members::from(&**state.membership_state.effective())).await
    }

    /// Waits until the log up to `last` is replicated to a member. After a timeout, returns the last replicated index.
    async fn wait_until_sent(&self, id: u64, last: Option<u64>) -> Result<(), Option<u64>> {
        let wait = self.raft.wait(Some(CATCH_UP));
        let reached = wait.metrics(|metrics| matched(metrics, id) >= last, "replication").await;
        reached.map(drop).map_err(|_| matched(&self.metrics(), id))
    }

    /// Commits a membership change. A node that loses its vote stays a learner.
    async fn change_members(&self, change: ChangeMembers<u64, Member>) -> Result<(), ProposeError> {
        let error = match timeout(TIMEOUT, self.raft.change_membership(change, true)).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => error,
            Err(_) => return Err(no_response()),
        };
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_))
            | RaftError::Fatal(_) => Err(ProposeError::NotLeader),
            RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_))) => {
                Err(ProposeError::Unknown("the previous change is not committed yet".to_owned()))
            }
            RaftError::APIError(error) => Err(ProposeError::Unknown(error.to_string())),
        }
    }
}

/// The last index that this leader has replicated to a member.
fn matched(metrics: &Metrics, id: u64) -> Option<u64> {
    metrics.replication.as_ref()?.get(&id)?.map(|last| last.index)
}

fn stopped(error: Fatal<Types>) -> Refused {
    Refused(format!("the log has stopped: {error}"))
}
