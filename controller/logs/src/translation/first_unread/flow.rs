//! What the table and the last commit show about one flow in one partition, with the offset types of a group. Pure.

use std::ops::Range;

use common::ids::Partition;
use common::reason::Side;

use crate::translation::flows::{TopicFlow, TopicFlows};
use crate::translation::group_offset::Request;
use crate::translation::offset::{Home, Offset, Other, Role, TargetOffset, TypedSync};
use crate::translation::partition_pair::{FlowProgress, PartitionPair};

/// A flow that copies from the cluster `S` to the cluster `T`, and has committed offset syncs.
#[derive(Clone, Copy)]
pub(super) struct Flow<'a, S, T> {
    pub table: &'a TopicFlow,
    partition: Partition,
    /// All originals before this offset are copied.
    pub position: Offset<S>,
    pub first: TypedSync<S, T>,
    pub newest: TypedSync<S, T>,
    /// Where its copies begin, including those with earlier producer ids.
    pub first_copy: Option<Offset<T>>,
    /// Whether its next commit will explain the end of the logs, so that they need not be fetched.
    pub is_busy: bool,
    /// Whether its target returns the copies without their producer ids or sequences.
    pub hides_sequences: bool,
    /// Whether it gives each copy the offset of its original.
    pub keeps_offsets: bool,
}

pub(super) type Outgoing<'a> = Flow<'a, Home, Other>;
pub(super) type Incoming<'a> = Flow<'a, Other, Home>;

impl<'a> Outgoing<'a> {
    pub fn outgoing(request: &Request, topic: &'a TopicFlows, partition: &PartitionPair) -> Option<Self> {
        Self::new(request.home, request, topic, partition)
    }
}

impl<'a> Incoming<'a> {
    pub fn incoming(request: &Request, topic: &'a TopicFlows, partition: &PartitionPair) -> Option<Self> {
        if !topic.needs_both_flows(request.home) {
            return None;
        }
        Self::new(request.home.other(), request, topic, partition)
    }
}

impl<'a, S: Role, T: Role> Flow<'a, S, T> {
    fn new(origin: Side, request: &Request, topic: &'a TopicFlows, pair: &PartitionPair) -> Option<Self> {
        let table = topic.flow(origin)?;
        let partition = request.source.partition;
        let FlowProgress { position, syncs, is_busy } = pair.progress[origin]?;
        Some(Self {
            table,
            partition,
            position: Offset::new(position),
            first: TypedSync::new(syncs.first()),
            newest: TypedSync::new(syncs.newest()),
            first_copy: table.first_copies.get(&partition).copied().map(Self::at_target),
            is_busy: is_busy && !request.is_thorough,
            hides_sequences: syncs.hides_sequences,
            keeps_offsets: syncs.diverged.is_some(),
        })
    }

    /// Where its copies begin, since a switch has last returned the topic to its route.
    pub fn first_copy_since_switch(&self) -> Offset<T> {
        let noted = self.table.first_copies_since_switch.get(&self.partition);
        noted.map_or(self.first.target, |first_copy| self.first.target.min(Self::at_target(*first_copy)))
    }

    /// See `TopicFlow::copied_back`.
    pub fn copied_back(&self) -> Option<Range<Offset<T>>> {
        let offsets = self.table.copied_back.get(&self.partition)?;
        Some(Self::at_target(offsets.start)..Self::at_target(offsets.end))
    }

    fn at_target(offset: TargetOffset) -> Offset<T> {
        Offset::new(offset.get())
    }
}
