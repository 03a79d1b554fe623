//! Decides the next step to add a controller to the fleet or to remove it. Pure: takes the membership and the responses
//! of controllers, returns the next step.
//!
//! ```text
//! add:     absent ──Admit──> learner ──Promote, when it has caught up──> voter
//!  remove:  voter ──Demote──> learner ──Dismiss, when it knows──> absent
//! ```
//!
//! The next step depends only on the current membership. So a new leader continues an interrupted change, and repeating
//! a request is safe. A removed voter first becomes a learner, because a leader replicates nothing to nodes outside the
//! membership. Otherwise the node would not learn of its removal and would continue to request votes.
//!
//! A leader can remove itself: it leads without a vote until it is dismissed.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::ProbeReply;

use crate::types::settings::MEMBERS_MAX;
use crate::types::{Member, StoredMembership};

/// One membership change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MemberStep {
    /// Complete the previous change, whose leader was lost halfway. The set contains the voters after it.
    Settle(BTreeSet<u64>),
    /// Add it as a learner without a vote.
    Admit(u64, Member),
    /// Give a learner that has caught up a vote.
    Promote(u64),
    /// Take its vote, and continue to replicate to it.
    Demote(u64),
    /// Remove the learner, after it knows that it has no vote.
    Dismiss(u64),
}

/// Why a change of the controllers is refused, with the fix.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub String);

/// The response of a controller, or why there is none.
pub(crate) type ProbeResult = Result<ProbeReply, String>;

/// The membership.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Members {
    pub nodes: BTreeMap<u64, Member>,
    /// The voters, after a pending change.
    pub voters: BTreeSet<u64>,
    /// Whether a joint configuration is active: decisions also need a majority of the previous voters.
    pub is_unsettled: bool,
}

impl From<&StoredMembership> for Members {
    fn from(effective: &StoredMembership) -> Self {
        let membership = effective.membership();
        let configs = effective.membership().get_joint_config();
        Self {
            nodes: membership.nodes().map(|(id, member)| (*id, member.clone())).collect(),
            voters: configs.last().cloned().unwrap_or_default(),
            is_unsettled: configs.len() > 1,
        }
    }
}

impl Members {
    /// The next step to make controller `id` a voter; `None` if it is one. `response` is from the controller at
    /// `address`, and `format` is the newest one in the fleet's data.
    pub fn next_to_add(
        &self,
        id: u64,
        address: &str,
        response: &ProbeResult,
        format: u8,
    ) -> Result<Option<MemberStep>, Refused> {
        if self.is_unsettled {
            return Ok(Some(MemberStep::Settle(self.voters.clone())));
        }
        let known = self.nodes.get(&id);
        let refused = |text: String| Err(Refused(text));
        match known {
            Some(member) if member.address != address => {
                return refused(format!(
                    "controller {id} is at {}: to change its address, remove it first: `replisome controller \
                     remove {id}`",
                    member.address
                ));
            }
            Some(_) if self.voters.contains(&id) => return Ok(None),
            _ => {}
        }
        if self.voters.len() >= MEMBERS_MAX {
            return refused(format!("the fleet already has {MEMBERS_MAX} controllers, the maximum: remove one first"));
        }
        if let Some((other, _)) = self.nodes.iter().find(|(other, member)| **other != id && member.address == address) {
            return refused(format!(
                "controller {other} is at {address}: correct the address, or remove controller {other} first"
            ));
        }
        let reply = match response {
            Ok(reply) => reply,
            Err(why) => {
                return refused(format!(
                    "no controller responds at {address} ({why}): start controller {id} there, with an empty data \
                     directory"
                ));
            }
        };
        check_newcomer(id, address, known, reply, format)?;
        Ok(Some(match known {
            Some(_) => MemberStep::Promote(id),
            None => MemberStep::Admit(id, Member { address: address.to_owned(), store: reply.store.clone() }),
        }))
    }

    /// Whether `id` is a learner, and the fleet can take another voter now.
    pub fn can_promote(&self, id: u64) -> bool {
        let is_learner = self.nodes.contains_key(&id) && !self.voters.contains(&id);
        is_learner && !self.is_unsettled && self.voters.len() < MEMBERS_MAX
    }

    /// The next step to remove controller `id`; `None` if it is not a member. `responses` contains all members.
    pub fn next_to_remove(
        &self,
        id: u64,
        responses: &BTreeMap<u64, ProbeResult>,
    ) -> Result<Option<MemberStep>, Refused> {
        if self.is_unsettled {
            return Ok(Some(MemberStep::Settle(self.voters.clone())));
        }
        if !self.nodes.contains_key(&id) {
            return Ok(None);
        }
        if !self.voters.contains(&id) {
            return Ok(Some(MemberStep::Dismiss(id)));
        }
        let rest: Vec<u64> = self.voters.iter().copied().filter(|voter| *voter != id).collect();
        if rest.is_empty() {
            return Err(Refused(format!(
                "controller {id} is the only one with a vote: add another one first; to shut down the fleet, stop its \
                 controllers and workers"
            )));
        }
        let missing: Vec<String> =
            rest.iter().filter(|voter| !self.is_there(**voter, responses)).map(|voter| self.named(*voter)).collect();
        let there = rest.len() - missing.len();
        let majority = rest.len() / 2 + 1;
        if there < majority {
            return Err(Refused(format!(
                "without controller {id}, decisions would need {majority} of the other {}, and only {there} can take \
                 part: start controller {} first",
                rest.len(),
                missing.join(", ")
            )));
        }
        Ok(Some(MemberStep::Demote(id)))
    }

    fn is_there(&self, id: u64, responses: &BTreeMap<u64, ProbeResult>) -> bool {
        let is_it = |reply: &ProbeReply| reply.node == id && reply.store == self.nodes[&id].store;
        responses.get(&id).is_some_and(|response| response.as_ref().is_ok_and(is_it))
    }

    fn named(&self, id: u64) -> String {
        format!("{id} ({})", self.nodes[&id].address)
    }
}

/// Checks whether the controller that responded can become controller `id`.
fn check_newcomer(
    id: u64,
    address: &str,
    known: Option<&Member>,
    reply: &ProbeReply,
    format: u8,
) -> Result<(), Refused> {
    let refused = |text: String| Err(Refused(text));
    if reply.node != id {
        return refused(format!("controller {} responds at {address}: correct the id or the address", reply.node));
    }
    let supported = reply.newest_format;
    if supported < u32::from(format) {
        return refused(format!(
            "controller {id} (version {}) supports data formats up to {supported}, but the data of this fleet has format \
             {format}: upgrade controller {id} first",
            reply.software
        ));
    }
    if reply.address != address {
        return refused(format!(
            "controller {id} advertises {0}: use --address {0}, or correct advertise in its \
             configuration",
            reply.address
        ));
    }
    match known {
        Some(member) if member.store != reply.store => refused(format!(
            "controller {id} responds with another data directory than the one that was added: remove it first: \
             `replisome controller remove {id}`"
        )),
        None if !reply.empty => refused(format!(
            "controller {id} at {address} already has a log, and only an empty controller can be added: stop it, \
             empty its data directory if it is no longer needed, and start it again"
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64) -> Member {
        Member { address: format!("host:{id}"), store: format!("store{id}") }
    }

    /// A fleet with these voters and learners.
    fn members(voters: &[u64], learners: &[u64]) -> Members {
        let nodes = voters.iter().chain(learners).map(|id| (*id, member(*id))).collect();
        Members { nodes, voters: voters.iter().copied().collect(), is_unsettled: false }
    }

    fn reply(id: u64) -> ProbeReply {
        let Member { address, store } = member(id);
        ProbeReply { node: id, address, store, newest_format: 7, ..ProbeReply::default() }
    }

    fn empty(id: u64) -> ProbeReply {
        ProbeReply { empty: true, ..reply(id) }
    }

    #[track_caller]
    fn refused(step: Result<Option<MemberStep>, Refused>, texts: &[&str]) {
        let Refused(text) = step.expect_err("it is refused");
        for part in texts {
            assert!(text.contains(part), "{part:?} is not in {text:?}");
        }
    }

    #[test]
    fn a_new_controller_is_a_learner_until_it_has_caught_up() {
        let add = |members: &Members| members.next_to_add(2, "host:2", &Ok(empty(2)), 7);
        assert_eq!(add(&members(&[1], &[])), Ok(Some(MemberStep::Admit(2, member(2)))));
        let learns = members(&[1], &[2]);
        assert_eq!(learns.next_to_add(2, "host:2", &Ok(reply(2)), 7), Ok(Some(MemberStep::Promote(2))));
        // A voter is a member, whether it responds or not.
        assert_eq!(members(&[1, 2], &[]).next_to_add(2, "host:2", &Err("refused".into()), 7), Ok(None));
    }

    #[test]
    fn only_an_empty_controller_with_matching_id_address_and_version_is_added() {
        let add = |members: &Members, reply| members.next_to_add(4, "host:4", &reply, 7);
        let three = members(&[1, 2, 3], &[]);
        refused(
            add(&three, Err("connection refused".into())),
            &["host:4", "connection refused", "an empty data directory"],
        );
        refused(add(&three, Ok(empty(5))), &["controller 5 responds at host:4"]);
        refused(add(&three, Ok(reply(4))), &["already has a log", "empty its data directory"]);
        let newer = |reply| three.next_to_add(4, "host:4", &Ok(reply), 8);
        refused(newer(empty(4)), &["formats up to 7", "has format 8", "upgrade controller 4"]);
        assert!(newer(ProbeReply { newest_format: 8, ..empty(4) }).is_ok());
        refused(add(&three, Ok(ProbeReply { address: "b:4".into(), ..empty(4) })), &["--address b:4", "advertise"]);
        refused(three.next_to_add(4, "host:2", &Ok(empty(4)), 7), &["controller 2 is at host:2"]);
        refused(three.next_to_add(2, "host:4", &Ok(empty(4)), 7), &["controller 2 is at host:2", "remove 2"]);
        refused(add(&members(&[1, 2, 3, 5, 6], &[]), Ok(empty(4))), &["5 controllers", "remove one first"]);
        let exchanged = ProbeReply { store: "other".into(), ..empty(4) };
        refused(add(&members(&[1, 2, 3], &[4]), Ok(exchanged)), &["another data directory", "remove 4"]);
    }

    #[test]
    fn a_voter_leaves_as_a_learner_and_only_if_the_others_can_decide() {
        let three = members(&[1, 2, 3], &[]);
        let responses = |there: &[u64]| {
            (1..=3).map(|id| (id, there.contains(&id).then(|| reply(id)).ok_or("silent".into()))).collect()
        };
        assert_eq!(three.next_to_remove(3, &responses(&[1, 2, 3])), Ok(Some(MemberStep::Demote(3))));
        assert_eq!(three.next_to_remove(3, &responses(&[1, 2])), Ok(Some(MemberStep::Demote(3))), "a dead one");
        refused(
            three.next_to_remove(3, &responses(&[1, 3])),
            &["2 of the other 2", "only 1 can", "start controller 2 (host:2)"],
        );
        let mut wiped = responses(&[1, 2, 3]);
        wiped.insert(2, Ok(ProbeReply { store: "other".into(), ..empty(2) }));
        refused(three.next_to_remove(3, &wiped), &["start controller 2"]);
        refused(members(&[1], &[2]).next_to_remove(1, &responses(&[1, 2])), &["the only one with a vote"]);

        assert_eq!(members(&[1, 2], &[3]).next_to_remove(3, &BTreeMap::new()), Ok(Some(MemberStep::Dismiss(3))));
        assert_eq!(members(&[1, 2], &[]).next_to_remove(3, &BTreeMap::new()), Ok(None));
    }

    #[test]
    fn an_interrupted_change_is_completed_first() {
        let half = Members { is_unsettled: true, ..members(&[1, 2, 3], &[]) };
        let settle = MemberStep::Settle(BTreeSet::from([1, 2, 3]));
        assert_eq!(half.next_to_add(4, "host:4", &Ok(empty(4)), 7), Ok(Some(settle.clone())));
        assert_eq!(half.next_to_remove(3, &BTreeMap::new()), Ok(Some(settle)));
    }
}
