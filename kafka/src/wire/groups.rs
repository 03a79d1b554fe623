//! Offsets and members of groups, of any groups with one client. librdkafka ends the process if a broker no longer coordinates a group
//! whose offsets are read by a client without a group of its own (`rd_kafka_handle_OffsetFetch`, `rd_kafka_cgrp_op`). It also asks
//! about one group at a time, and does not list the groups of Kafka Streams' own protocol.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use common::ids::TopicPartition;
use common::offsets::{LeaderEpoch, NextOffset};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{
    DescribeGroupsRequest, DescribeGroupsResponse, ListGroupsRequest, ListGroupsResponse, OffsetCommitRequest,
    OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
};
use tokio::runtime::Runtime;
use tokio::time::Instant;

use super::coordinators::{Coordinators, Outcome, Question, check, in_order, text};
use super::messages::{Versioned, by_topic, place, wire_name};
use super::settings::{Address, Settings};
use crate::client::admin::{GroupMember, GroupOffsets};
use crate::client::offsets::{self, GroupOffset};
use crate::error::Error;

/// The protocols of groups that have offsets. A group that has never had members has none.
const READING: [&str; 3] = ["", "consumer", "streams"];

/// Connections to the coordinators of groups. Calls block.
pub struct Groups {
    coordinators: Coordinators,
    /// Only missing while this is dropped.
    runtime: Option<Runtime>,
}

/// A group in the list of a broker.
pub struct Listed {
    pub name: String,
    /// `None` before Kafka 2.6.
    pub has_members: Option<bool>,
}

impl fmt::Debug for Groups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Groups").finish_non_exhaustive()
    }
}

impl Groups {
    /// Prepares connections to a cluster with these properties, in librdkafka's words. Connects later.
    ///
    /// # Errors
    /// A certificate or a key that cannot be used.
    pub fn new(values: &BTreeMap<String, String>) -> Result<Self, Error> {
        Ok(Self { coordinators: Coordinators::new(Settings::read(values)?), runtime: Some(super::runtime()?) })
    }

    /// The groups of these brokers that read topics.
    ///
    /// # Errors
    /// If one broker does not answer, because each knows only its own groups.
    pub fn list(&mut self, brokers: Vec<(String, u16)>, wait: Duration) -> Result<Vec<Listed>, Error> {
        let brokers: Vec<_> = brokers.into_iter().map(|(host, port)| Address { host, port }).collect();
        let runtime = self.runtime.as_ref().expect("it is not dropped");
        let lists = runtime.block_on(self.coordinators.ask_each(&brokers, &List, Instant::now() + wait))?;
        Ok(lists.into_iter().flatten().collect())
    }

    /// The offsets of a group for some partitions, or for all.
    pub fn read(
        &mut self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
        wait: Duration,
    ) -> Result<GroupOffsets, Error> {
        self.ask(&[Fetch { group, partitions }], wait)?.remove(0)
    }

    /// All offsets of each group. The names must differ.
    pub fn read_each(&mut self, groups: &[String], wait: Duration) -> Result<Vec<Result<GroupOffsets, Error>>, Error> {
        self.ask(&Vec::from_iter(groups.iter().map(|group| Fetch { group, partitions: None })), wait)
    }

    /// The members of a group of any kind, such as the workers of Kafka Connect.
    pub fn members(&mut self, group: &str, wait: Duration) -> Result<Vec<GroupMember>, Error> {
        self.ask(&[Describe(group)], wait)?.remove(0)
    }

    /// Sets offsets of groups. One with members fails with `GroupHasMembers`.
    pub fn set_each(
        &mut self,
        commits: &[(String, GroupOffsets)],
        wait: Duration,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let parts = commits.iter().enumerate().flat_map(|(at, (group, offsets))| {
            offsets::commits(group, offsets).map(move |offsets| (at, Commit { group, offsets }))
        });
        let (places, parts): (Vec<_>, Vec<_>) = parts.unzip();
        let mut outcomes = vec![Ok(()); commits.len()];
        for (at, outcome) in places.into_iter().zip(self.ask(&parts, wait)?) {
            if outcome.is_err() {
                outcomes[at] = outcome;
            }
        }
        Ok(outcomes)
    }

    fn ask<Q: Question>(&mut self, questions: &[Q], wait: Duration) -> Result<Vec<Result<Q::Answer, Error>>, Error> {
        let runtime = self.runtime.as_ref().expect("it is not dropped");
        runtime.block_on(self.coordinators.ask(questions, Instant::now() + wait))
    }
}

impl Drop for Groups {
    fn drop(&mut self) {
        // Does not wait for a name server.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

struct List;

impl Versioned for ListGroupsRequest {
    const USED: RangeInclusive<i16> = 0..=4;
}

impl Question for List {
    type Request = ListGroupsRequest;
    type Answer = Vec<Listed>;

    fn group(&self) -> &str {
        ""
    }

    fn request(_: &[&Self], _: i16) -> Self::Request {
        Self::Request::default()
    }

    fn answers(_: &[&Self], response: ListGroupsResponse, _: i16) -> Vec<Outcome<Vec<Listed>>> {
        let reading = response.groups.iter().filter(|group| READING.contains(&group.protocol_type.as_str()));
        let listed = reading.map(|group| {
            let state = Some(group.group_state.as_str()).filter(|state| !state.is_empty());
            Listed {
                name: group.group_id.to_string(),
                has_members: state.map(|state| !["Empty", "Dead"].contains(&state)),
            }
        });
        vec![check(response.error_code).map(|()| listed.collect())]
    }
}

struct Fetch<'a> {
    group: &'a str,
    partitions: Option<&'a [TopicPartition]>,
}

impl Versioned for OffsetFetchRequest {
    const USED: RangeInclusive<i16> = 2..=8;
}

/// The topics of a request. Its two forms have different types with the same fields.
macro_rules! topics_of {
    ($fetch:expr, $topic:ty) => {
        $fetch.partitions.map(|partitions| {
            let sorted: BTreeMap<_, _> = partitions.iter().map(|partition| (partition, ())).collect();
            let topics = by_topic(sorted).map(|(topic, partitions)| {
                let numbers = partitions.into_iter().map(|(number, ())| number).collect();
                <$topic>::default().with_name(wire_name(topic)).with_partition_indexes(numbers)
            });
            topics.collect()
        })
    };
}

/// The offsets in an answer, which has two such forms, too.
macro_rules! offsets_in {
    ($group:expr) => {
        check($group.error_code).and_then(|()| {
            let mut found = Vec::new();
            for topic in &$group.topics {
                for partition in &topic.partitions {
                    check(partition.error_code)?;
                    let offset = GroupOffset {
                        next_offset: NextOffset(partition.committed_offset),
                        leader_epoch: Some(LeaderEpoch(partition.committed_leader_epoch)).filter(|epoch| epoch.0 >= 0),
                        metadata: partition.metadata.as_ref().map(ToString::to_string).unwrap_or_default(),
                    };
                    let place = place(&topic.name, partition.partition_index);
                    found.extend(place.filter(|_| partition.committed_offset >= 0).map(|place| (place, offset)));
                }
            }
            Ok(found)
        })
    };
}

impl Question for Fetch<'_> {
    type Request = OffsetFetchRequest;
    type Answer = GroupOffsets;
    const MANY_SINCE: i16 = 8;

    fn group(&self) -> &str {
        self.group
    }

    fn request(questions: &[&Self], version: i16) -> Self::Request {
        if version < Self::MANY_SINCE {
            let request = Self::Request::default().with_group_id(text(questions[0].group).into());
            return request.with_topics(topics_of!(questions[0], OffsetFetchRequestTopic));
        }
        let group = |fetch: &&Self| {
            let group = OffsetFetchRequestGroup::default().with_group_id(text(fetch.group).into());
            group.with_topics(topics_of!(fetch, OffsetFetchRequestTopics))
        };
        Self::Request::default().with_groups(questions.iter().map(group).collect())
    }

    fn answers(questions: &[&Self], response: OffsetFetchResponse, version: i16) -> Vec<Outcome<GroupOffsets>> {
        if version < Self::MANY_SINCE {
            return vec![offsets_in!(response)];
        }
        in_order(questions, response.groups.iter().map(|group| (group.group_id.as_str(), offsets_in!(group))))
    }
}

struct Commit<'a> {
    group: &'a str,
    offsets: &'a [(TopicPartition, GroupOffset)],
}

impl Versioned for OffsetCommitRequest {
    const USED: RangeInclusive<i16> = 2..=8;
}

impl Question for Commit<'_> {
    type Request = OffsetCommitRequest;
    type Answer = ();

    fn group(&self) -> &str {
        self.group
    }

    fn request(questions: &[&Self], _: i16) -> Self::Request {
        let Commit { group, offsets } = questions[0];
        let partition = |(number, offset): (i32, &GroupOffset)| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(number)
                .with_committed_offset(offset.next_offset.0)
                .with_committed_metadata(Some(text(&offset.metadata)))
        };
        let topics = by_topic(offsets.iter().map(|(place, offset)| (place, offset))).map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(partition).collect();
            OffsetCommitRequestTopic::default().with_name(wire_name(topic)).with_partitions(partitions)
        });
        let request = Self::Request::default().with_group_id(text(group).into());
        request.with_generation_id_or_member_epoch(-1).with_topics(topics.collect())
    }

    fn answers(_: &[&Self], response: OffsetCommitResponse, _: i16) -> Vec<Outcome<()>> {
        vec![response.topics.iter().flat_map(|topic| &topic.partitions).try_for_each(|set| check(set.error_code))]
    }
}

struct Describe<'a>(&'a str);

impl Versioned for DescribeGroupsRequest {
    const USED: RangeInclusive<i16> = 0..=5;
    /// The metadata of a member can be large.
    const LENGTH_MAX: usize = 1 << 23;
}

impl Question for Describe<'_> {
    type Request = DescribeGroupsRequest;
    type Answer = Vec<GroupMember>;

    fn group(&self) -> &str {
        self.0
    }

    fn request(questions: &[&Self], _: i16) -> Self::Request {
        Self::Request::default().with_groups(vec![text(questions[0].0).into()])
    }

    fn answers(questions: &[&Self], response: DescribeGroupsResponse, _: i16) -> Vec<Outcome<Vec<GroupMember>>> {
        let groups = response.groups.iter().map(|group| {
            let members = group.members.iter().map(|member| GroupMember {
                member_id: member.member_id.to_string(),
                client_id: member.client_id.to_string(),
                host: member.client_host.to_string(),
            });
            (group.group_id.as_str(), check(group.error_code).map(|()| members.collect()))
        });
        in_order(questions, groups)
    }
}
