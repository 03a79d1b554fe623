//! The committed offsets of groups in an in-memory cluster.

use common::ids::{TopicName, TopicPartition};

use crate::client::offsets::{GroupOffset, OffsetStore};
use crate::error::{Error, ErrorKind};
use crate::fake::cluster::FakeCluster;
use crate::fake::faults::CommitFault;
use crate::fake::state::{State, error};

/// The maximum size of commit metadata (the default of the broker's `offset.metadata.max.bytes`).
const METADATA_BYTES_MAX: usize = 4096;

#[derive(Debug)]
pub struct FakeOffsets(FakeCluster);

impl FakeOffsets {
    pub(super) fn new(cluster: FakeCluster) -> Self {
        Self(cluster)
    }
}

impl OffsetStore for FakeOffsets {
    fn read(&mut self, places: &[(&str, &TopicPartition)]) -> Vec<Result<Option<GroupOffset>, Error>> {
        let state = self.0.request("OffsetFetch");
        let read = |&(group, partition): &(&str, &TopicPartition)| {
            check_access(&state, group)?;
            Ok(state.groups.get(group).and_then(|group| group.offsets.get(partition).cloned()))
        };
        places.iter().map(read).collect()
    }

    /// A fault concerns the whole call.
    fn commit(&mut self, offsets: &[(&str, &TopicPartition, GroupOffset)]) -> Vec<Result<(), Error>> {
        let mut state = self.0.request("OffsetCommit");
        let is_sent = offsets.iter().any(|(group, ..)| check_access(&state, group).is_ok());
        let fault = if is_sent { draw_fault(&mut state) } else { None };
        let commit = |&(group, partition, ref offset): &(&str, &TopicPartition, GroupOffset)| {
            check_access(&state, group)?;
            let failed = |kind| Err(error(kind, "store offsets of group", group));
            match fault {
                Some(CommitFault::Lost) => {}
                Some(CommitFault::Late) => {
                    state.late_commits.extend([(group.into(), partition.clone(), offset.clone())])
                }
                _ if state.groups.get(group).is_some_and(|group| !group.members.is_empty()) => {
                    return failed(ErrorKind::GroupHasMembers);
                }
                Some(CommitFault::Unknown) => drop(store(&mut state, group, partition, offset)),
                None => return store(&mut state, group, partition, offset),
            }
            failed(ErrorKind::Unreachable)
        };
        offsets.iter().map(commit).collect()
    }

    fn read_all(&mut self, group: &str) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
        let state = self.0.request("OffsetFetch");
        check_access(&state, group)?;
        let offsets = state.groups.get(group).into_iter().flat_map(|group| &group.offsets);
        Ok(offsets.map(|(partition, offset)| (partition.clone(), offset.clone())).collect())
    }

    /// Offsets in memory never expire.
    fn renew(&mut self, _: &str, _: &TopicName) -> Result<(), Error> {
        Ok(())
    }
}

fn check_access(state: &State, group: &str) -> Result<(), Error> {
    state.reach()?;
    if state.groups.get(group).is_some_and(|group| group.is_denied) {
        return Err(error(ErrorKind::GroupDenied, "use group", group));
    }
    Ok(())
}

fn draw_fault(state: &mut State) -> Option<CommitFault> {
    if let Some(fault) = state.commit_faults.pop_front() {
        return Some(fault);
    }
    if state.dice.hits(state.faults.commit_lost) {
        return Some(CommitFault::Lost);
    }
    state.dice.hits(state.faults.commit_unknown).then_some(CommitFault::Unknown)
}

pub(super) fn store(
    state: &mut State,
    group: &str,
    partition: &TopicPartition,
    offset: &GroupOffset,
) -> Result<(), Error> {
    let refused = |kind| Err(error(kind, "store the offset of", partition));
    if state.read_denied.contains(&partition.topic) {
        return refused(ErrorKind::TopicDenied);
    }
    if state.log(partition).is_none() {
        return refused(ErrorKind::UnknownTopic);
    }
    if offset.metadata.len() > METADATA_BYTES_MAX {
        return refused(ErrorKind::Other);
    }
    state.groups.entry(group.to_owned()).or_default().offsets.insert(partition.clone(), offset.clone());
    Ok(())
}
