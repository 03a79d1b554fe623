//! Consumer groups with one member, in the classic protocol.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, DeleteGroupsRequest, JoinGroupRequest, LeaveGroupRequest,
    OffsetCommitRequest, OffsetFetchRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::{Encodable, StrBytes};

use super::{Client, TIMEOUT_MS, text};
use crate::migrations::model::Offsets;

/// Kafka's default limit. It outlasts a migration, so a member needs no heartbeats.
const SESSION_TIMEOUT_MS: i32 = 1_800_000;
const CONSUMER_PROTOCOL_VERSION: i16 = 0;

pub struct Member {
    id: StrBytes,
    generation: i32,
}

impl Client {
    /// Joins a group without members, and takes all partitions of the topic.
    pub fn join(&self, group: &str, topic: &str) -> Member {
        let subscription = ConsumerProtocolSubscription::default().with_topics(vec![text(topic)]);
        let protocol =
            JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(encode(&subscription));
        let request = JoinGroupRequest::default()
            .with_group_id(text(group))
            .with_session_timeout_ms(SESSION_TIMEOUT_MS)
            .with_rebalance_timeout_ms(TIMEOUT_MS)
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![protocol]);
        // Later versions need a second request with the member id.
        let joined = self.call(3, &request, |response| response.error_code);
        let member = Member { id: joined.member_id, generation: joined.generation_id };

        let partitions =
            TopicPartition::default().with_topic(text(topic)).with_partitions((0..self.partitions(topic)).collect());
        let assignment = ConsumerProtocolAssignment::default().with_assigned_partitions(vec![partitions]);
        let own = SyncGroupRequestAssignment::default()
            .with_member_id(member.id.clone())
            .with_assignment(encode(&assignment));
        let request = SyncGroupRequest::default()
            .with_group_id(text(group))
            .with_generation_id(member.generation)
            .with_member_id(member.id.clone())
            .with_assignments(vec![own]);
        self.call(2, &request, |response| response.error_code);
        member
    }

    pub fn leave(&self, group: &str, member: Member) {
        let request = LeaveGroupRequest::default().with_group_id(text(group)).with_member_id(member.id);
        self.call(2, &request, |response| response.error_code);
    }

    /// Without a member, it commits like an operator's tool, which needs an empty group.
    pub fn commit(&self, group: &str, member: Option<&Member>, topic: &str, offsets: &Offsets) {
        let partitions = offsets.iter().map(|(partition, offset)| {
            OffsetCommitRequestPartition::default().with_partition_index(*partition).with_committed_offset(*offset)
        });
        let topic = OffsetCommitRequestTopic::default().with_name(text(topic)).with_partitions(partitions.collect());
        let mut request = OffsetCommitRequest::default().with_group_id(text(group)).with_topics(vec![topic]);
        if let Some(member) = member {
            request = request.with_member_id(member.id.clone()).with_generation_id_or_member_epoch(member.generation);
        }
        self.call(7, &request, |response| {
            let mut codes = response.topics[0].partitions.iter().map(|partition| partition.error_code);
            codes.find(|code| *code != 0).unwrap_or(0)
        });
    }

    pub fn committed(&self, group: &str, topic: &str) -> Offsets {
        let request = OffsetFetchRequest::default().with_group_id(text(group)).with_topics(None);
        let topics = self.call(5, &request, |response| response.error_code).topics;
        let partitions = topics.iter().filter(|found| found.name.as_str() == topic).flat_map(|found| &found.partitions);
        partitions.map(|partition| (partition.partition_index, partition.committed_offset)).collect()
    }

    pub fn delete_group(&self, group: &str) {
        let request = DeleteGroupsRequest::default().with_groups_names(vec![text(group)]);
        self.call(1, &request, |response| response.results[0].error_code);
    }
}

fn encode(message: &impl Encodable) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(CONSUMER_PROTOCOL_VERSION);
    message.encode(&mut bytes, CONSUMER_PROTOCOL_VERSION).expect("encode a message of the consumer protocol");
    bytes.freeze()
}
