//! What the table keeps about the schema ids in the copies of a topic.
//!
//! ```text
//!           the registries disagree           an operator
//!   Valid ──────────────────────────> Wrong ──────────────> Dismissed
//!     ^─────────── they agree again ────┴───────────────────────┘
//! ```

use std::collections::BTreeMap;

use common::ids::Partition;
pub use common::schema_id::IdPair;

/// Copies with one pair of ids. They can be judged when the source no longer has their originals.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CopiedIds {
    pub pair: IdPair,
    pub validity: Validity,
    /// Some partitions with such copies, and the target offsets before which they are.
    pub until: BTreeMap<Partition, i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Validity {
    Valid,
    /// Consumers at the target get another schema, or none.
    Wrong,
    Dismissed,
}

impl CopiedIds {
    pub fn is_wrong(&self) -> bool {
        self.validity == Validity::Wrong
    }

    /// Whether it is wrong, and these earlier ones do not say so.
    pub fn is_newly_wrong(&self, earlier: &[Self]) -> bool {
        self.is_wrong() && earlier.iter().all(|known| known.pair != self.pair || known.validity == Validity::Valid)
    }
}
