//! Whether partitions may move for balance. `commands/balance.rs` draws the states.

use common::ids::Revision;

/// Whether optional moves are allowed: balancing, and moves to pinned workers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Balance {
    /// Only to sessions that are owed a share, and to pinned workers.
    #[default]
    Idle,
    /// Also for a rebalance that an operator started.
    Running(Run),
    /// No optional moves.
    Frozen { since: Revision },
}

/// A rebalance that an operator asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Run {
    /// The revision that started it.
    pub since: Revision,
    /// The limit on moves; `None`: no limit.
    pub moves_max: Option<u32>,
    /// The number of partitions released so far.
    pub moves: u32,
}

impl Balance {
    /// Whether optional moves are stopped.
    pub fn is_frozen(&self) -> bool {
        matches!(self, Self::Frozen { .. })
    }

    /// The current rebalance.
    pub fn run(&self) -> Option<Run> {
        if let Self::Running(run) = self { Some(*run) } else { None }
    }
}

impl Run {
    pub(in crate::table) fn left(&self) -> usize {
        self.moves_max.map_or(usize::MAX, |max| max.saturating_sub(self.moves) as usize)
    }

    pub(in crate::table) fn ended(&self) -> String {
        let Self { since, moves, .. } = self;
        format!("the rebalance of revision {since} ended; partitions moved: {moves}")
    }
}
