//! Finds the racks of preferred leaders in a Metadata response. It does no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::rack::Rack;
use kafka_core::client::admin::BrokerRack;
use kafka_protocol::messages::MetadataResponse;
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};

/// The racks of the brokers that a response lists, by id. Empty if none has a rack.
pub(super) struct BrokerRacks(BTreeMap<i32, BrokerRack>);

impl BrokerRacks {
    pub(super) fn of(metadata: &MetadataResponse) -> Self {
        let entry = |broker: &MetadataResponseBroker| {
            let rack = broker.rack.as_ref().and_then(|rack| Rack::new(rack.as_str()).ok());
            (broker.node_id.0, rack.map_or(BrokerRack::Unset, BrokerRack::In))
        };
        let mut racks = BTreeMap::from_iter(metadata.brokers.iter().map(entry));
        if racks.values().all(|rack| *rack == BrokerRack::Unset) {
            racks.clear();
        }
        Self(racks)
    }

    /// In the order of the partitions. A stopped broker stays in the list of replicas.
    pub(super) fn of_preferred_leaders(&self, topic: &MetadataResponseTopic) -> Arc<[BrokerRack]> {
        if self.0.is_empty() {
            return Arc::default();
        }
        let mut racks = vec![BrokerRack::Unknown; topic.partitions.len()];
        for partition in &topic.partitions {
            if let Some(entry) = usize::try_from(partition.partition_index).ok().and_then(|index| racks.get_mut(index))
                && let Some(rack) = partition.replica_nodes.first().and_then(|broker| self.0.get(&broker.0))
            {
                *entry = rack.clone();
            }
        }
        racks.into()
    }
}
