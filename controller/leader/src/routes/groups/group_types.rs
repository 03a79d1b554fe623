//! Reads and commits the offsets of consumer groups and share groups, which need different requests. The functions do
//! blocking I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::ids::TopicPartition;
use common::offsets::NextOffset;
use common::reason::Side;
use kafka_core::client::admin::{GroupOffsets, GroupType, StartOffsets};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::{Error, ErrorKind};

use super::status::GroupStatus;
use crate::clusters::Cluster;

/// The offsets of a group in one cluster.
#[derive(Default)]
pub(crate) struct CommittedOffsets {
    pub offsets: Arc<GroupOffsets>,
    /// The partitions in which a share group may have processed records after its start offset.
    pub inexact: BTreeSet<TopicPartition>,
    /// The partitions whose offset is assumed to be 0, because a share group has none.
    pub assumed: BTreeSet<TopicPartition>,
    /// The partitions in which a share group may have an offset that the cluster has not returned.
    pub unknown: BTreeSet<TopicPartition>,
}

/// Reads the offsets of groups with distinct names. Returns one result for each group, in the same order.
pub(crate) fn read(
    cluster: &Cluster,
    side: Side,
    groups: &[(&String, &GroupType)],
) -> Result<Vec<Result<CommittedOffsets, Error>>, Error> {
    let names_of = |wanted: GroupType| -> Vec<String> {
        groups.iter().filter(|(_, group_type)| **group_type == wanted).map(|(name, _)| (*name).clone()).collect()
    };
    let mut results = BTreeMap::new();
    let consumer_groups = names_of(GroupType::Consumer);
    for (name, offsets) in consumer_groups.iter().zip(cluster.offsets_of_groups(&consumer_groups)?) {
        results.insert(name, offsets.map(|offsets| CommittedOffsets { offsets, ..CommittedOffsets::default() }));
    }
    let share_groups = names_of(GroupType::Share);
    if !share_groups.is_empty() {
        for (name, offsets) in share_groups.iter().zip(cluster.admin().start_offsets(&share_groups)?) {
            results.insert(name, offsets.map(|offsets| share_group_offsets(offsets, side)));
        }
    }
    Ok(groups
        .iter()
        .map(|&(name, group_type)| results.remove(name).unwrap_or_else(|| Err(unknown_type_error(group_type))))
        .collect())
}

/// Commits the offsets of groups with distinct names. Returns one result for each group, in the same order.
pub(crate) fn commit(
    cluster: &Cluster,
    commits: &[(&GroupStatus, &GroupOffsets)],
) -> Result<Vec<Result<(), Error>>, Error> {
    let commits_of = |wanted: GroupType| -> Vec<(String, GroupOffsets)> {
        let commits = commits.iter().filter(|(group, _)| group.group_type == wanted);
        commits.map(|&(group, offsets)| (group.name.clone(), offsets.clone())).collect()
    };
    let mut outcomes = BTreeMap::new();
    let consumer_groups = commits_of(GroupType::Consumer);
    if !consumer_groups.is_empty() {
        let names = consumer_groups.iter().map(|(name, _)| name);
        outcomes.extend(names.zip(cluster.admin().set_offsets_of_groups(&consumer_groups)?));
    }
    let share_groups = commits_of(GroupType::Share);
    let names = share_groups.iter().map(|(name, _)| name);
    outcomes.extend(names.zip(cluster.admin().set_start_offsets(&share_groups)?));
    let groups = commits.iter().map(|(group, _)| group);
    Ok(groups
        .map(|group| outcomes.remove(&group.name).unwrap_or_else(|| Err(unknown_type_error(&group.group_type))))
        .collect())
}

fn share_group_offsets(starts: StartOffsets, side: Side) -> CommittedOffsets {
    let mut offsets = GroupOffsets::new();
    let mut inexact = BTreeSet::new();
    let mut assumed = BTreeSet::new();
    let mut unknown = BTreeSet::new();
    for (partition, start) in starts {
        if start.is_unknown {
            unknown.insert(partition.clone());
        }
        // Until the first acknowledgement, only the partition leader knows where the group has started. The source
        // offset then counts as 0, because a group without an offset would start at the end of the target.
        let Some(next_offset) = start.offset.or((side == Side::Source).then_some(NextOffset::ZERO)) else { continue };
        if start.offset.is_none() {
            assumed.insert(partition.clone());
        }
        if !start.is_exact {
            inexact.insert(partition.clone());
        }
        offsets.push((partition, GroupOffset { next_offset, leader_epoch: None, metadata: String::new() }));
    }
    CommittedOffsets { offsets: Arc::new(offsets), inexact, assumed, unknown }
}

fn unknown_type_error(group_type: &GroupType) -> Error {
    Error::new(
        ErrorKind::Unsupported,
        format_args!("this release does not know the group type {:?}", group_type.name()),
    )
}

#[cfg(test)]
mod tests {
    use kafka_core::fake::FakeCluster;

    use super::*;

    #[test]
    fn an_unsupported_group_does_not_fail_the_others() {
        let names = ["a", "b", "c"].map(str::to_owned);
        let types = [GroupType::Unknown("queue".to_owned()), GroupType::Consumer, GroupType::Share];
        let groups = Vec::from_iter(names.iter().zip(&types));
        let results = read(&Cluster::from(&FakeCluster::new("west")), Side::Source, &groups).unwrap();
        let errors = Vec::from_iter(results.into_iter().map(|result| result.err().map(|error| error.kind)));
        assert_eq!(errors, [Some(ErrorKind::Unsupported), None, Some(ErrorKind::Unsupported)]);
    }
}
