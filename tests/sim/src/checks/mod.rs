//! Invariants that are checked after each step.

pub mod controllers;
pub mod copies;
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
