//! The note of `status` about a data format that is not enabled yet.

use model::table::{Feature, State};

/// For each format that must be enabled, the oldest first: one of its features, and what a fleet lacks without it.
const LACKS: [(Feature, &str); 3] = [
    (Feature::StrandedRecords, "the fleet cannot account for records after the loss of a site"),
    (Feature::TombstoneChecks, "an election loses some of what the fleet knows about its topics"),
    (Feature::TargetDefaults, "new routes neither widen target topics nor give them the source's replicas"),
];

/// The note for `status`.
pub fn note(state: &State) -> Option<String> {
    let (feature, lack) = LACKS.into_iter().find(|(feature, _)| !state.supports(*feature))?;
    Some(format!(
        "without data format {}, {lack}; when all members are upgraded and you no longer need a downgrade, enable it: \
         `replisome controller upgrade-format`",
        feature.format()
    ))
}
