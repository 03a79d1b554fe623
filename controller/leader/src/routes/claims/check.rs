//! One check of the offsets that a group has stored for partitions without an owner, and the commits that follow.
//! Blocks, so it must not run on the runtime's threads.

use std::sync::Arc;

use common::identity::{CommittedBy, CommittedOffset, Identity, Owner};
use common::ids::{Epoch, FleetId, Revision, RoutePartition, SessionId, TopicPartition};
use common::offsets::Position;
use kafka_core::client::admin::KEYS_MAX;
use kafka_core::client::offsets::{GroupOffset, GroupStore};
use kafka_core::error::{Error, ErrorKind};
use model::command_log::CommandLog;

use crate::base::context::Context;
use crate::driver::Incarnation;

/// The result for one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum ClaimStatus {
    /// This position is stored under the claim's epoch or a greater one.
    Stands(Position),
    /// The claim was stored now, or was not necessary because the partition has been granted meanwhile.
    Stored(Position),
    /// No offset of this route is stored.
    Nothing,
    /// The offset could not be read or stored.
    Failed(Error),
}

/// The identity under which claims are stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Claimant {
    pub fleet: FleetId,
    pub incarnation: Revision,
    /// The first incarnation whose offsets belong to this route.
    pub offsets_since: Revision,
    pub session: SessionId,
}

pub(super) struct Check {
    log: Arc<dyn CommandLog>,
    claimant: Claimant,
    claims: Vec<Claim>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Claim {
    pub partition: RoutePartition,
    pub epoch: Epoch,
    /// The greatest position that this leader has claimed. A late commit of the lost owner may have stored an earlier
    /// one.
    pub furthest: Option<Position>,
}

impl Check {
    pub fn new(context: &Context, (route, incarnation): &Incarnation, claims: Vec<Claim>) -> Self {
        let log = context.log.clone();
        let incarnation = *incarnation;
        let (fleet, offsets_since) = {
            let state = log.read();
            let known = state.routes().get(route).filter(|known| known.incarnation == incarnation);
            // A route that no longer exists has no pending claims.
            (state.fleet().clone(), known.map_or(incarnation, |known| known.offsets_since))
        };
        let claimant = Claimant { fleet, incarnation, offsets_since, session: context.session };
        Self { log, claimant, claims }
    }

    /// Checks the stored offsets, and stores claims that are missing. Returns one result per claim, in the same order.
    pub fn run(&self, store: &mut GroupStore) -> Result<Vec<ClaimStatus>, Error> {
        let mut found = Vec::with_capacity(self.claims.len());
        for claims in self.claims.chunks(KEYS_MAX) {
            self.claim(claims, store, &mut found)?;
        }
        Ok(found)
    }

    fn claim(&self, claims: &[Claim], store: &mut GroupStore, found: &mut Vec<ClaimStatus>) -> Result<(), Error> {
        let places: Vec<TopicPartition> = claims.iter().map(|claim| claim.partition.source()).collect();
        let stored = store.read(&places)?;
        let decisions: Vec<Decision> =
            claims.iter().zip(stored).map(|(claim, stored)| decide(stored, &self.claimant, claim)).collect();
        let stores = |((claim, place), decisions): ((&Claim, TopicPartition), &Decision)| match decisions {
            // The partition may have been granted again meanwhile.
            Decision::Store(offset, _) if self.is_open(claim) => Some((place, offset.clone())),
            _ => None,
        };
        let commits: Vec<_> = claims.iter().zip(places).zip(&decisions).map(stores).collect();
        let to_store: Vec<_> = commits.iter().flatten().cloned().collect();
        let mut outcomes = if to_store.is_empty() { Vec::new() } else { store.commit(&to_store)? }.into_iter();
        found.extend(decisions.into_iter().zip(commits).map(|(decisions, commit)| match (decisions, commit) {
            (Decision::Stands(position), _) => ClaimStatus::Stands(position),
            (Decision::Nothing, _) => ClaimStatus::Nothing,
            (Decision::Store(_, position), None) => ClaimStatus::Stored(position),
            (Decision::Store(_, position), Some(_)) => match outcomes.next().expect("one outcome for each commit") {
                Ok(()) => ClaimStatus::Stored(position),
                Err(error) if error.kind == ErrorKind::UnknownTopic => ClaimStatus::Nothing,
                Err(error) => ClaimStatus::Failed(error),
            },
        }));
        Ok(())
    }

    /// Whether the claim is still pending in the table.
    fn is_open(&self, claim: &Claim) -> bool {
        let state = self.log.read();
        let row = state.partitions().get(&claim.partition);
        row.is_some_and(|row| row.epoch == claim.epoch && row.leader_claim.is_some())
    }
}

impl Claimant {
    /// Whether an owner on this route stored the offset.
    fn is_of_route(&self, found: &Identity) -> bool {
        found.fleet == self.fleet && (self.offsets_since..=self.incarnation).contains(&found.route_incarnation)
    }
}

/// The required action for a stored offset.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Decision {
    Stands(Position),
    Store(GroupOffset, Position),
    Nothing,
}

/// Decides what a claim must do about a stored offset. Pure.
fn decide(stored: Option<GroupOffset>, claimant: &Claimant, claim: &Claim) -> Decision {
    let Some(stored) = stored else { return Decision::Nothing };
    let CommittedOffset { position, offset_syncs, rules, committed_by } =
        CommittedOffset::parse(stored.next_offset, stored.leader_epoch, &stored.metadata);
    match committed_by {
        CommittedBy::Us(found) if claimant.is_of_route(&found) => {
            let Claimant { incarnation, session, .. } = *claimant;
            if (found.route_incarnation, found.owner.epoch) >= (incarnation, claim.epoch) {
                return Decision::Stands(position);
            }
            let position = claim.furthest.filter(|known| known.next_offset > position.next_offset).unwrap_or(position);
            let owner = Owner { epoch: claim.epoch, session };
            let claimed = Identity { owner, route_incarnation: incarnation, ..found };
            // The offset syncs may be older than the position. A worker that continues them looks at the target first.
            Decision::Store(
                CommittedOffset { position, offset_syncs, rules, committed_by: CommittedBy::Us(claimed) }.into(),
                position,
            )
        }
        CommittedBy::Us(_) | CommittedBy::OtherTool | CommittedBy::Unreadable(_) => Decision::Nothing,
    }
}
