//! What a seed simulates.

/// The first seed that simulates a switch.
pub const SWITCH_FROM: u64 = 2_000_000;
/// The first seed that simulates a rolling switch.
pub const ROLLING_FROM: u64 = 3_000_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scenario {
    /// A minute of random faults and requests.
    Faults,
    /// A small fleet with one route, whose switch is interrupted.
    Switch,
    /// The same fleet copies in both directions under random faults.
    Rolling,
}

impl Scenario {
    pub fn of(seed: u64) -> Self {
        match seed {
            0..SWITCH_FROM => Self::Faults,
            SWITCH_FROM..ROLLING_FROM => Self::Switch,
            ROLLING_FROM.. => Self::Rolling,
        }
    }

    pub fn workers(self) -> usize {
        match self {
            Self::Faults => 4,
            Self::Switch | Self::Rolling => 2,
        }
    }
}
