//! What a seed simulates.

/// The first seed that simulates a switch.
pub const SWITCH_FROM: u64 = 2_000_000;
/// The first seed that simulates a rolling switch.
pub const ROLLING_FROM: u64 = 3_000_000;
/// The first seed that simulates `--consistent on`.
pub const CONSISTENT_FROM: u64 = 4_000_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scenario {
    /// A minute of random faults and requests.
    Faults,
    /// A small fleet with one route, whose switch is interrupted.
    Switch,
    /// The same fleet copies in both directions under random faults.
    Rolling,
    /// The same fleet copies transactions with `--consistent on` under random faults, and fails over.
    Consistent,
}

impl Scenario {
    pub fn of(seed: u64) -> Self {
        match seed {
            0..SWITCH_FROM => Self::Faults,
            SWITCH_FROM..ROLLING_FROM => Self::Switch,
            ROLLING_FROM..CONSISTENT_FROM => Self::Rolling,
            CONSISTENT_FROM.. => Self::Consistent,
        }
    }

    pub fn workers(self) -> usize {
        match self {
            Self::Faults => 4,
            Self::Switch | Self::Rolling | Self::Consistent => 2,
        }
    }
}
