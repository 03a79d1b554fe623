//! The status of a node: whether it leads, which node leads, and what prevents it from taking part.

use common::bug::{self, Bug};
use common::states::ControllerRole;
use openraft::ServerState;

use crate::types::Metrics;

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct RaftStatus {
    /// The term in which this node leads. Set only while a quorum has acknowledged it within the last second, or it is the only voter.
    pub leads: Option<u64>,
    /// The leader and its address: this node if it leads, or the node whose heartbeat arrived within the last second.
    pub leader: Option<(u64, String)>,
    /// Whether this node has applied the first entry of a fleet.
    pub initialized: bool,
    /// Whether this node knows a leader with a quorum.
    pub has_quorum: bool,
    /// What prevents this node from taking part, with the fix.
    pub trouble: Option<String>,
    /// The address of a member, if this node was removed. Clients should connect there instead.
    pub referral: Option<String>,
    /// Whether its only trouble is that other initial members of a new fleet are late.
    pub awaits_others: bool,
}

/// Why a node does not belong to a fleet.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(crate) struct Absence {
    /// The reason with the fix, for display.
    pub why: String,
    /// The address of the member that reported the removal.
    pub referral: Option<String>,
    /// Whether the reason is that other initial members are late.
    pub awaits_others: bool,
}

impl Absence {
    pub fn because(why: String) -> Self {
        Self { why, ..Self::default() }
    }
}

/// The status of a member.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct ControllerView {
    pub id: u64,
    /// The address for peers.
    pub address: String,
    /// `leader`, `follower`, `candidate`, `learner` or `unreachable`.
    pub role: String,
    /// 0 if unreachable.
    pub term: u64,
    /// The last applied log index; 0 if unreachable.
    pub applied: u64,
    /// The software version; empty if unreachable.
    pub software: String,
    /// Whether it has a vote. Learners have none.
    pub votes: bool,
    /// A condition that will stop this controller or slow down the fleet; empty if there is none.
    pub warning: String,
    /// Why it does not take part, with the fix; empty if it does.
    pub trouble: String,
    /// The newest data format that it supports; 0 if unreachable.
    pub format: u32,
    /// How many log entries it lacks, if it stays behind; otherwise 0. Only the leader knows.
    pub entries_behind: u64,
}

impl ControllerView {
    /// Whether it responds, and cannot read this data format.
    pub fn lacks_format(&self, format: u8) -> bool {
        self.role != ControllerRole::Unreachable.name() && self.format < u32::from(format)
    }
}

/// The role of this node according to openraft.
pub(crate) fn role(metrics: &Metrics) -> &'static str {
    match metrics.state {
        ServerState::Leader => ControllerRole::Leader.name(),
        ServerState::Follower => ControllerRole::Follower.name(),
        ServerState::Candidate => ControllerRole::Candidate.name(),
        ServerState::Learner => ControllerRole::Learner.name(),
        ServerState::Shutdown => ControllerRole::Unreachable.name(),
    }
}

/// Nobody can be elected without the vote of the only voter. So it needs no lease.
pub(crate) fn is_only_voter(metrics: &Metrics) -> bool {
    metrics.membership_config.membership().voter_ids().eq([metrics.id])
}

/// Determines the status from openraft's metrics, whether a quorum has recently accepted this node as the leader, and the
/// leader that was recently heard.
pub(crate) fn decide(metrics: &Metrics, has_lease: bool, heard: Option<u64>, absence: Option<Absence>) -> RaftStatus {
    let stopped = metrics.running_state.as_ref().err();
    let confirmed = is_only_voter(metrics) || has_lease || bug::is(Bug::LeaseWithoutQuorum);
    let leads =
        (stopped.is_none() && metrics.state == ServerState::Leader && confirmed).then_some(metrics.current_term);
    let leader =
        if leads.is_some() { Some(metrics.id) } else { heard.filter(|id| metrics.current_leader == Some(*id)) };
    let address = |id| metrics.membership_config.membership().get_node(&id).map(|member| member.address.clone());
    let leader = leader.and_then(|id| Some((id, address(id)?)));
    let awaits_others = stopped.is_none() && absence.as_ref().is_some_and(|absence| absence.awaits_others);
    let (trouble, referral) = absence.map(|Absence { why, referral, .. }| (why, referral)).unzip();
    RaftStatus {
        leads,
        has_quorum: leader.is_some(),
        leader,
        initialized: metrics.last_applied.is_some(),
        trouble: stopped.map(|fatal| format!("the log has stopped: {fatal}; restart the controller")).or(trouble),
        referral: referral.flatten(),
        awaits_others,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::types::{Member, StoredMembership};

    fn leader() -> Metrics {
        let member = |n: u64| (n, Member { address: format!("host{n}:1"), store: format!("s{n}") });
        let members = openraft::Membership::new(vec![[1, 2, 3].into()], BTreeMap::from([1, 2, 3].map(member))).unwrap();
        let mut metrics = Metrics::new_initial(1);
        metrics.state = ServerState::Leader;
        metrics.current_term = 4;
        metrics.current_leader = Some(1);
        metrics.membership_config = StoredMembership::new(None, members).into();
        metrics
    }

    #[test]
    fn a_leader_without_a_quorum_stops_leading_even_if_metrics_do_not_change() {
        let metrics = leader();
        let with_lease = decide(&metrics, true, None, None);
        assert_eq!(with_lease.leads, Some(4));
        assert_eq!(with_lease.leader, Some((1, "host1:1".to_owned())));
        assert_eq!(decide(&metrics, false, None, None), RaftStatus::default());
    }

    #[test]
    fn only_a_single_voter_leads_without_a_lease() {
        let leads = |voters: Vec<BTreeSet<u64>>| {
            let nodes: BTreeMap<_, _> = [1, 2].map(|id| (id, Member::default())).into();
            let members = StoredMembership::new(None, openraft::Membership::new(voters, nodes).unwrap());
            let metrics = Metrics { membership_config: members.into(), ..leader() };
            decide(&metrics, false, None, None).leads
        };
        assert_eq!(leads(vec![[1].into()]), Some(4), "a learner has no vote");
        assert_eq!(leads(vec![[1].into(), [1, 2].into()]), None, "a second voter is being added");
        assert_eq!(leads(vec![[2].into()]), None, "it has removed itself");
    }

    #[test]
    fn a_silent_leader_does_not_count() {
        let metrics = Metrics { id: 2, state: ServerState::Follower, ..leader() };
        assert_eq!(decide(&metrics, false, None, None).leader, None);
        assert_eq!(decide(&metrics, false, Some(3), None).leader, None);
        let heard = decide(&metrics, false, Some(1), None);
        assert_eq!((heard.leads, heard.has_quorum, heard.leader), (None, true, Some((1, "host1:1".to_owned()))));
    }

    #[test]
    fn a_node_with_a_stopped_log_does_not_lead_and_reports_it() {
        let metrics = Metrics { running_state: Err(openraft::errors::Fatal::Panicked), ..leader() };
        let status = decide(&metrics, true, None, None);
        assert_eq!(status.leads, None);
        assert!(status.trouble.expect("trouble").contains("restart"));
    }
}
