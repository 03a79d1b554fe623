//! The note of `status` about a data format that is not enabled yet.

use model::table::State;
use model::table::stored::{FAILOVER, TARGETS, TOPOLOGIES};

/// The note for `status`.
pub fn note(state: &State) -> Option<String> {
    let lack = if !state.keeps_failover_state() {
        format!("without data format {FAILOVER}, the fleet cannot account for records after the loss of a site")
    } else if !state.keeps_topology_state() {
        format!("without data format {TOPOLOGIES}, an election loses some of what the fleet knows about its topics")
    } else if !state.keeps_target_state() {
        format!(
            "without data format {TARGETS}, new routes neither widen target topics nor give them the source's replicas"
        )
    } else {
        return None;
    };
    Some(format!(
        "{lack}; when all members are upgraded and you no longer need a downgrade, enable it: \
         `replisome controller upgrade-format`"
    ))
}
