//! The faults of the product that are known and not mended yet. A search counts them, but passes. Delete a row with its fault.

use crate::plan::Mistake;
use crate::violation::Kind;

/// A row excuses a violation only for the records that its mistake has touched; see `Oracle::on_mistake`.
pub const KNOWN: &[(Kind, Mistake)] = &[
    // The standby follows a shorter retention at once.
    (Kind::Lost, Mistake::ShortRetention),
    // A topic is judged only before its first copy.
    (Kind::Exposed, Mistake::WithdrawnRead),
    (Kind::Duplicated, Mistake::SecondReplicator),
    (Kind::GroupRepeats, Mistake::SecondReplicator),
    // Another producer does not stop a planned switch.
    (Kind::ForeignRecords, Mistake::TestProducer),
];
