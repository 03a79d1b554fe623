//! Assigns workers and routes to pools, and an engine to each route. Most fleets have one pool. In the others, the second pool contains the second
//! route and the last worker, and the worker before it changes its pool at each start.

use common::ids::PoolName;
use proto::v1::Engine;

use crate::dice::Dice;
use crate::scenario::{SWITCH_FROM, Scenario};
use crate::workload::ROUTES;
use crate::world::World;

/// How many of a thousand fleets have two pools.
const TWO: u64 = 333;
/// How often in a thousand starts the changing worker is in the second pool.
const SECOND: u64 = 500;
/// The worker that is always in the second pool, if there are two.
const SETTLED: &str = "w4";
/// The worker that changes its pool.
const WANDERER: &str = "w3";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pools {
    are_two: bool,
    /// Whether the first and the second route copy whole batches.
    batches: [bool; 2],
    /// Whether all routes keep offsets identical.
    pub keeps_offsets: bool,
}

/// How many of a thousand routes copy whole batches.
const BATCHES: u64 = 500;
/// How many of a thousand fleets keep offsets identical, and the seed from which all do.
const IDENTICAL: u64 = 333;
pub const ALL_IDENTICAL_FROM: u64 = 1_000_000;

impl Pools {
    /// Draws the number of pools.
    pub fn new(world: &World) -> Self {
        if matches!(world.scenario(), Scenario::Rolling | Scenario::Consistent) {
            return Self { are_two: false, batches: [true; 2], keeps_offsets: false };
        }
        let mut dice = world.dice("pools");
        Self {
            are_two: dice.hits(TWO),
            batches: [dice.hits(BATCHES), dice.hits(BATCHES)],
            keeps_offsets: dice.hits(IDENTICAL) || (ALL_IDENTICAL_FROM..SWITCH_FROM).contains(&world.seed),
        }
    }

    pub fn engine_of(self, route: &str) -> Engine {
        let number = ROUTES.iter().position(|(name, _)| *name == route).unwrap_or_default();
        if self.batches[number] || self.keeps_offsets { Engine::Unspecified } else { Engine::Records }
    }

    /// The pool of a worker's next process.
    pub fn of_worker(self, name: &str, dice: &mut Dice) -> PoolName {
        self.second_if(name == SETTLED || self.are_two && name == WANDERER && dice.hits(SECOND))
    }

    pub fn of_route(self, name: &str) -> PoolName {
        self.second_if(name == ROUTES[1].0)
    }

    fn second_if(self, is_second: bool) -> PoolName {
        if self.are_two && is_second { PoolName::new("second").expect("legal") } else { PoolName::default() }
    }
}
