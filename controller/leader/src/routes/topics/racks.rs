//! Compares the racks of a target topic's preferred leaders with those in the table. Pure.
//!
//! The current leader plays no part, and a stopped broker keeps its last known rack. So a broker's restart changes nothing.

use common::ids::{Partition, PoolName};
use kafka_core::client::admin::BrokerRack;
use model::table::{LeaderRacks, State};

/// Whether the racks of a pool's topics are recorded. Without a worker in a rack, they would only grow the table.
pub(super) fn are_needed(state: &State, pool: &PoolName) -> bool {
    state.sessions().values().any(|session| session.rack.is_some() && session.pool == *pool)
}

/// The racks that the table should have, unless it has them.
pub(super) fn changed(known: Option<&LeaderRacks>, found: &[BrokerRack]) -> Option<LeaderRacks> {
    let known_rack = |number| known?.of(Partition(number));
    let racks = (0..).zip(found).map(|(number, rack)| match rack {
        BrokerRack::Unknown => known_rack(number),
        BrokerRack::Unset => None,
        BrokerRack::In(rack) => Some(rack),
    });
    let is_known = if found.is_empty() {
        known.is_none()
    } else {
        (0..).zip(racks.clone()).all(|(number, rack)| rack == known_rack(number))
    };
    (!is_known).then(|| racks.collect())
}

#[cfg(test)]
mod tests {
    use common::rack::Rack;

    use super::*;

    #[test]
    fn a_stopped_broker_keeps_its_rack_and_one_without_a_rack_loses_it() {
        let [a, b] = ["a", "b"].map(|name| Rack::new(name).unwrap());
        let [in_a, in_b] = [&a, &b].map(|rack| BrokerRack::In(rack.clone()));
        let known = changed(None, &[in_a.clone(), in_b.clone()]).expect("they are new");
        assert_eq!([0, 1, 2].map(|number| known.of(Partition(number))), [Some(&a), Some(&b), None]);
        let after = |found: &[BrokerRack]| changed(Some(&known), found);
        assert_eq!(after(&[in_a.clone(), BrokerRack::Unknown]), None);
        assert_eq!(after(&[in_b, BrokerRack::Unknown]), Some([Some(&b), Some(&b)].into_iter().collect()));
        assert_eq!(after(&[in_a, BrokerRack::Unset]), Some([Some(&a), None].into_iter().collect()));
        assert!(after(&[]).expect("no broker has a rack any more").is_empty());
        assert_eq!((changed(None, &[]), changed(None, &[BrokerRack::Unknown])), (None, None));
    }
}
