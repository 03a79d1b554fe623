//! What each command does to the table. `apply` is the entry point; the other files handle the commands of one subject.
//!
//! Each command validates first and then changes the table. Batches (`Moves`, `NoteOffsets` and others) do so item by
//! item and return the refused items.

#[cfg(test)]
mod active_cluster_test;
mod apply;
mod audit_log;
mod balance;
#[cfg(test)]
mod balance_test;
mod checkpoints;
#[cfg(test)]
mod checkpoints_test;
mod claims;
#[cfg(test)]
mod claims_test;
mod clusters;
mod exchanges;
#[cfg(test)]
mod exchanges_test;
mod fences;
mod format;
mod holds;
#[cfg(test)]
mod holds_test;
mod homes;
#[cfg(test)]
mod homes_test;
mod left_imports;
mod left_out;
mod moves;
mod offsets;
#[cfg(test)]
mod offsets_test;
#[cfg(test)]
mod operator_commands_test;
mod pins;
mod racks;
#[cfg(test)]
mod racks_test;
mod restore;
#[cfg(test)]
mod restore_test;
mod retired;
mod rolling;
mod rolling_guards;
#[cfg(test)]
pub(crate) mod rolling_test;
mod route_audits;
#[cfg(test)]
mod route_options_test;
mod routes;
mod schema_ids;
mod sessions;
mod stranded;
#[cfg(test)]
mod stranded_test;
mod switch;
mod switch_progress;
#[cfg(test)]
mod switch_progress_test;
#[cfg(test)]
mod switch_test;
mod synced;
mod tokens;
#[cfg(test)]
mod tokens_test;
mod tombstones;
mod topics;
mod workers;

pub use restore::beyond;

use super::types::outcome::{Effect, Refused, Rejection};

/// Applies the items one by one, each completely or not at all, and returns the refused ones.
fn batch<T>(items: Vec<T>, mut apply: impl FnMut(T) -> Result<(), Rejection>) -> Effect {
    let mut applied = 0;
    let mut refused = Vec::new();
    for (index, item) in items.into_iter().enumerate() {
        match apply(item) {
            Ok(()) => applied += 1,
            Err(rejection) => refused.push(Refused { index, rejection }),
        }
    }
    Effect::Batch { applied, refused }
}
