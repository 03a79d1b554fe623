//! Compares the owners in successive tables. Counts the moves, plans each table twice (P7), and checks that an election
//! moves nothing (C6).

use std::collections::BTreeMap;

use common::ids::{RoutePartition, SessionId};
use model::planner::{PlanInput, plan};
use model::table::{AssignmentState, State};

use crate::site::Site;

#[derive(Debug, Default)]
pub struct Moves {
    owners: BTreeMap<RoutePartition, SessionId>,
    /// The number of moves.
    pub count: u64,
    /// Set while no owner may change.
    pub is_frozen: bool,
}

impl Moves {
    /// Checks a table.
    pub fn look(&mut self, site: &Site, table: &State) {
        for (id, slot) in table.partitions() {
            let AssignmentState::Assigned { session, .. } = slot.assignment else {
                if self.is_frozen {
                    self.moved(site, id, &format!("is {}", slot.assignment.name()));
                }
                continue;
            };
            let before = self.owners.insert(id.clone(), session);
            if before.is_some_and(|before| before != session) {
                self.count += 1;
                if self.is_frozen {
                    self.moved(site, id, &format!("went to session {session}"));
                }
            }
        }
        let plans = || PlanInput::at_rest(table).map(|input| plan(&input)).collect::<Vec<_>>();
        if plans() != plans() {
            site.world.violated(
                "P7",
                "the same table gives the same plan",
                format!("at revision {}", table.revision()),
            );
        }
    }

    fn moved(&self, site: &Site, id: &RoutePartition, how: &str) {
        site.world.violated("C6", "an election alone moves nothing", format!("{id} {how}"));
    }
}
