//! Deletes the offsets that a standby has committed for groups that nobody has named, once it has become a feed. A new
//! application with such a name would otherwise start behind records that it has never read.

use std::collections::BTreeSet;

use common::config::ClusterConfig;
use common::ids::{RouteName, TopicName};
use common::plural::listed;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::error::Error;
use leader::clusters::probes::TIMEOUT;
use model::table::State;

use crate::base::Server;

pub struct KeptOffsets {
    groups: Vec<String>,
    topics: BTreeSet<TopicName>,
}

impl KeptOffsets {
    /// `None` if there are none, or if applications have run at the target.
    pub fn of(state: &State, name: &RouteName) -> Option<Self> {
        let route = state.routes().get(name).filter(|route| !route.is_reverse() && route.handovers.is_empty())?;
        let is_followed = |group: &&String| {
            !route.groups_at_target.contains_key(*group)
                && route.synced.translations.get(*group).is_none_or(|translations| !translations.is_in_use)
        };
        let groups = Vec::from_iter(route.synced.groups.iter().filter(is_followed).cloned());
        (!groups.is_empty()).then(|| Self { groups, topics: route.sources.keys().cloned().collect() })
    }

    /// Returns a note.
    pub async fn delete(self, server: &Server, target: ClusterConfig) -> String {
        let (cluster, groups) = (target.name.clone(), listed(&self.groups));
        match server.probes.send(target, TIMEOUT, move |admin| self.delete_at(admin)).await {
            Ok(()) => format!("the offsets that the route had committed at cluster {cluster} are deleted: {groups}"),
            Err(error) => format!(
                "new consumers at cluster {cluster} can skip records, because these groups may still have offsets that the \
                 route has committed ({error}); delete them with kafka-consumer-groups: {groups}"
            ),
        }
    }

    /// Blocks.
    fn delete_at(&self, admin: &dyn ClusterAdmin) -> Result<(), Error> {
        let mut deletions = Vec::new();
        for (group, offsets) in self.groups.iter().zip(admin.offsets_of_groups(&self.groups)?) {
            let mut offsets = offsets?;
            // Consumers commit a leader epoch, and routes do not.
            offsets
                .retain(|(partition, offset)| self.topics.contains(&partition.topic) && offset.leader_epoch.is_none());
            let partitions = Vec::from_iter(offsets.into_iter().map(|(partition, _)| partition));
            deletions.extend((!partitions.is_empty()).then(|| (group.clone(), partitions)));
        }
        admin.delete_offsets_of_groups(&deletions)?.into_iter().collect()
    }
}
