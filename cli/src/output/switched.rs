//! A switch leaves routes, topics and partitions paused for good. JSON says `paused`, and people read `switched`.
//! Likewise, JSON says `running` for both routes of a rolling switch, and people read `rolling`.

use std::collections::BTreeMap;

use common::states::{PartitionState, RouteState, SwitchState};
use proto::v1::{GetStatusReply, Route};

pub const SWITCHED: &str = "switched";
/// Routes and topics have the same name for it.
const PAUSED: &str = PartitionState::Paused.name();

/// The state for a table or a page.
pub fn shown_state(state: &str, is_switched: bool) -> &str {
    if is_switched && state == PAUSED { SWITCHED } else { state }
}

/// The same for a route.
pub fn shown_route_state(route: &Route) -> &str {
    if RouteState::parse(&route.state) == Some(RouteState::Running) && !route.rolling_with.is_empty() {
        return SwitchState::Rolling.name();
    }
    shown_state(&route.state, route.switched)
}

/// The number of partitions in each shown state.
pub fn shown_partitions(status: &GetStatusReply) -> BTreeMap<String, u32> {
    let mut counts = BTreeMap::from_iter(status.partitions.clone());
    let switched = status.routes.iter().map(|route| route.switched_partitions).sum();
    if let Some(paused) = counts.get_mut(PAUSED) {
        *paused = paused.saturating_sub(switched);
    }
    counts.insert(SWITCHED.to_owned(), switched);
    counts
}
