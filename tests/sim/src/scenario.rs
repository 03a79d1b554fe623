//! What a seed simulates.

/// The first seed that simulates a switch.
pub const SWITCH_FROM: u64 = 2_000_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scenario {
    /// A minute of random faults and requests.
    Faults,
    /// A small fleet with one route, whose switch is interrupted.
    Switch,
}

impl Scenario {
    pub fn of(seed: u64) -> Self {
        if seed >= SWITCH_FROM { Self::Switch } else { Self::Faults }
    }

    pub fn workers(self) -> usize {
        match self {
            Self::Faults => 4,
            Self::Switch => 2,
        }
    }
}
