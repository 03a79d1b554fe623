//! Invariants that are checked after each step. The chaos tests and the table's own checks use the same numbers.
//!
//! | | rule |
//! | --- | --- |
//! | C1 | an epoch never decreases |
//! | C2 | a partition has one owner, and the next only after a release or loss |
//! | C3 | an owner is a registered session, and a worker has one session |
//! | C4 | rows exist exactly for the partitions of topics on known routes |
//! | C5 | the death of a worker moves only its own partitions |
//! | C6 | an election alone moves nothing |
//! | C7 | an acknowledged command survives, and all responses fit one order of calls |
//! | C8 | a worker never applies an older snapshot |
//! | C9 | assigned partitions continue without controllers |
//! | C10 | after all faults end, everything is copied |
//! | S1–S13 | further invariants of the table: `controller/model/src/table/queries/invariants.rs` |
//! | P1–P13 | invariants of the planner: `controller/model/src/planner/mod.rs` |
//! | R1–R5 | a term never falls and has one leader; a revision has one table; one leader acts, under its own epoch |
//! | D1–D3 | the first arrivals are the source's records: complete, unchanged and in order |
//! | D4 | duplicates have a known cause and a limited number; a planned move has none |
//! | D5 | `batches` writes each record once, except after expiry, compaction, or forgotten and refused producers |
//! | D6 | a committed offset never passes a missing record or moves back; a lower owner's offset is overwritten |
//! | D7 | identical offsets differ only after a foreign record, a duplicate or a late marker, and each is reported |
//! | W1 | a switch can be finished, and cancelled until it is done |
//! | W2 | only requests advance a switch, unless it is detached; the leader itself ends the pause of a rolling start |
//! | W3 | after a cancellation, the route copies again |
//! | W4 | a planned switch copies all records from before its pause, and the reverse route all that the target gets |
//! | W5 | no copy travels back |
//! | W6 | no reported position passes a missing record; with `batches`, the reported loss is never above the true one |
//! | W7 | during a rolling switch, each cluster gets the other's records; after it, the remaining direction continues |
//! | X1 | each cut in a journal is whole, is closed under reads, and has the offsets of its point |
//! | X2 | a failover leaves the target at the last cut, or says that there is none |
//! | X3 | after all faults end, a route with `--consistent on` has a consistent point again |
//! | X4 | after such a failover, exactly the records that the target lacks count as stranded |
//! | PANIC | an assertion of the product has failed |
//!
//! W6 counts offsets. With the `records` engine, the estimate counts only offsets after the reported positions.

pub mod controllers;
pub mod copies;
pub mod cuts;
pub mod history;
pub mod identical;
pub mod moves;
pub mod offsets;
pub mod switch;

use std::time::Duration;

use model::planner::{PlanInput, plan};
use model::table::State;

use crate::brokers::Direction;
use crate::site::Site;
use crate::world::lock;
use controllers::Controllers;
use moves::Moves;
use offsets::Offsets;

/// How often stored offsets are checked.
const OFFSETS_EVERY: Duration = Duration::from_millis(100);
/// If the table has not changed for this long, nothing more is planned.
const SETTLED_AFTER: Duration = Duration::from_secs(2);

/// All checks that inspect the state from outside. Events of records and offsets are reported to `copies`.
#[derive(Default)]
pub struct Checks {
    pub controllers: Controllers,
    pub moves: Moves,
    offsets: Offsets,
    offsets_due: Duration,
    /// When the table last changed.
    changed: Duration,
}

impl Checks {
    /// Runs all checks.
    pub fn look(&mut self, site: &Site) {
        if self.controllers.look(site)
            && let Some(table) = self.controllers.newest()
        {
            self.changed = site.world.now();
            self.moves.look(site, table);
            for direction in Direction::ALL {
                site.brokers.copies_of(direction).set_registered(table.sessions().keys().copied().collect());
            }
            let noted = table.partitions().iter().filter(|(_, slot)| slot.noted_offset.get().is_some());
            lock(&site.brokers.copies).set_noted(&noted.map(|(id, _)| id.source()).collect());
            site.orders.set_table(table.clone());
        }
        for direction in Direction::ALL {
            site.brokers.copies_of(direction).judge_claims();
        }
        let now = site.world.now();
        if now >= self.offsets_due
            && let Some(table) = self.controllers.newest()
        {
            self.offsets_due = now + OFFSETS_EVERY;
            self.offsets.look(site, table);
        }
    }

    /// Whether the stored offset of any partition belongs to a lower owner.
    pub fn are_low(&self, site: &Site) -> bool {
        self.controllers.newest().is_some_and(|table| offsets::are_low(site, table))
    }

    /// Whether partition counts are even.
    pub fn are_even(&self) -> bool {
        let is_even = |table: &State| PlanInput::at_rest(table).all(|input| !plan(&input).is_uneven);
        self.controllers.newest().is_some_and(is_even)
    }

    /// What remains until all records are copied and no partition moves any more.
    pub fn unfinished(&self, site: &Site) -> Vec<String> {
        let Some(table) = self.controllers.newest() else { return vec!["there is no table".to_owned()] };
        let mut unfinished = offsets::unfinished(site, table);
        if site.world.now() < self.changed + SETTLED_AFTER {
            unfinished.push(format!("the table changed at {:?}", self.changed));
        }
        unfinished
    }
}
