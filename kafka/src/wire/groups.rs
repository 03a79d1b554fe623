//! Offsets and members of groups, of any group with one client. librdkafka ends the process if a broker no longer coordinates a group
//! whose offsets are read by a client without a group of its own (`rd_kafka_handle_OffsetFetch`, `rd_kafka_cgrp_op`).

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use common::ids::TopicPartition;
use common::offsets::{LeaderEpoch, NextOffset};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    DescribeGroupsRequest, FindCoordinatorRequest, OffsetCommitRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::StrBytes;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

use super::link::Link;
use super::messages::{Versioned, by_topic, place, wire_name};
use super::settings::{Address, Settings};
use crate::admin::GroupMember;
use crate::error::{Error, ErrorKind};
use crate::ffi::code::{Code, Failure};
use crate::librdkafka::error_kind;
use crate::offsets::GroupOffset;

/// The pause before a coordinator that starts is asked again.
const PAUSE: Duration = Duration::from_millis(100);

impl Versioned for FindCoordinatorRequest {
    const USED: RangeInclusive<i16> = 0..=3;
}
impl Versioned for DescribeGroupsRequest {
    const USED: RangeInclusive<i16> = 0..=5;
    /// The metadata of a member can be large.
    const LENGTH_MAX: usize = 1 << 23;
}
impl Versioned for OffsetFetchRequest {
    const USED: RangeInclusive<i16> = 2..=7;
}
impl Versioned for OffsetCommitRequest {
    const USED: RangeInclusive<i16> = 2..=8;
}

/// Connections to the coordinators of groups. Calls block.
pub struct Groups {
    settings: Settings,
    /// Only missing while this is dropped.
    runtime: Option<Runtime>,
    connections: Connections,
}

#[derive(Default)]
struct Connections {
    open: BTreeMap<Address, Link>,
    coordinators: BTreeMap<String, Address>,
}

impl fmt::Debug for Groups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Groups").field("coordinators", &self.connections.coordinators).finish_non_exhaustive()
    }
}

impl Groups {
    /// Prepares connections to a cluster with these properties, in librdkafka's words. Connects later.
    ///
    /// # Errors
    /// A certificate or a key that cannot be used.
    pub fn new(values: &BTreeMap<String, String>) -> Result<Self, Error> {
        let runtime = super::runtime()?;
        Ok(Self { settings: Settings::read(values)?, runtime: Some(runtime), connections: Connections::default() })
    }

    /// The offsets of a group for some partitions, or for all.
    ///
    /// # Errors
    /// `Unsupported` if the brokers lack the request.
    pub fn read(
        &mut self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
        wait: Duration,
    ) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
        let topics = partitions.map(|partitions| {
            let sorted: BTreeMap<_, _> = partitions.iter().map(|partition| (partition, ())).collect();
            let topics = by_topic(sorted).map(|(topic, partitions)| {
                let numbers = partitions.into_iter().map(|(number, ())| number).collect();
                OffsetFetchRequestTopic::default().with_name(wire_name(topic)).with_partition_indexes(numbers)
            });
            topics.collect()
        });
        let request = OffsetFetchRequest::default().with_group_id(text(group).into()).with_topics(topics);
        self.ask(group, wait, &request, |answer| {
            check(answer.error_code)?;
            let mut found = Vec::new();
            for topic in &answer.topics {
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
    }

    /// The members of a group of any kind, such as the workers of Kafka Connect.
    pub fn members(&mut self, group: &str, wait: Duration) -> Result<Vec<GroupMember>, Error> {
        let request = DescribeGroupsRequest::default().with_groups(vec![text(group).into()]);
        self.ask(group, wait, &request, |answer| {
            answer.groups.iter().try_for_each(|found| check(found.error_code))?;
            let members = answer.groups.iter().flat_map(|found| &found.members).map(|member| GroupMember {
                member_id: member.member_id.to_string(),
                client_id: member.client_id.to_string(),
                host: member.client_host.to_string(),
            });
            Ok(members.collect())
        })
    }

    /// Sets offsets of a group without members.
    ///
    /// # Errors
    /// `GroupHasMembers` if it has members.
    pub fn set(&mut self, group: &str, offsets: &[(TopicPartition, NextOffset)], wait: Duration) -> Result<(), Error> {
        let partition = |(number, next): (i32, &NextOffset)| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(number)
                .with_committed_offset(next.0)
                .with_committed_leader_epoch(-1)
                .with_committed_metadata(Some(StrBytes::default()))
        };
        let topics = by_topic(offsets.iter().map(|(place, next)| (place, next))).map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(partition).collect();
            OffsetCommitRequestTopic::default().with_name(wire_name(topic)).with_partitions(partitions)
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(text(group).into())
            .with_generation_id_or_member_epoch(-1)
            .with_topics(topics.collect());
        self.ask(group, wait, &request, |answer| {
            answer.topics.iter().flat_map(|topic| &topic.partitions).try_for_each(|set| check(set.error_code))
        })
    }

    /// Asks the coordinator of a group, again while it starts or has moved.
    fn ask<R: Versioned, T>(
        &mut self,
        group: &str,
        wait: Duration,
        request: &R,
        read: impl Fn(&R::Response) -> Result<T, Failure>,
    ) -> Result<T, Error> {
        let Self { settings, runtime, connections } = self;
        let runtime = runtime.as_ref().expect("it is not dropped");
        let mut last = None;
        let asking = async {
            loop {
                let coordinator = connections.coordinator(settings, group).await?;
                let answer = match coordinator {
                    Err(failure) => Err(failure),
                    Ok(address) => read(&connections.ask(settings, &address, request).await?),
                };
                match answer {
                    Err(failure) if is_moving(failure.code) => {
                        connections.coordinators.remove(group);
                        last = Some(failure.text);
                        sleep(PAUSE).await;
                    }
                    answer => return answer.map_err(|failure| Error::new(error_kind(failure.code), failure.text)),
                }
            }
        };
        // The time limit needs the runtime, too.
        let answer = runtime.block_on(async { timeout(wait, asking).await });
        let late = || Error::new(ErrorKind::Unreachable, last.as_deref().unwrap_or("no answer in time"));
        answer.unwrap_or_else(|_| Err(late()))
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

impl Connections {
    /// The address of a group's coordinator. The inner error is the broker's.
    async fn coordinator(&mut self, settings: &Settings, group: &str) -> Result<Result<Address, Failure>, Error> {
        if let Some(known) = self.coordinators.get(group) {
            return Ok(Ok(known.clone()));
        }
        let request = FindCoordinatorRequest::default().with_key(text(group));
        let known = match self.open.keys().next().cloned() {
            Some(address) => self.ask(settings, &address, &request).await.ok(),
            None => None,
        };
        let answer = match known {
            Some(answer) => answer,
            None => Link::to_any(settings).await?.ask(&request, settings).await?,
        };
        Ok(check(answer.error_code).map(|()| {
            let port = u16::try_from(answer.port).unwrap_or_default();
            let address = Address { host: answer.host.to_string(), port };
            self.coordinators.insert(group.to_owned(), address.clone());
            address
        }))
    }

    /// Asks a broker. Opens a new connection if the last one has ended.
    async fn ask<R: Versioned>(
        &mut self,
        settings: &Settings,
        address: &Address,
        request: &R,
    ) -> Result<R::Response, Error> {
        // Kept only after an answer: the rest of a late one would be taken for the next.
        if let Some(mut link) = self.open.remove(address)
            && let Ok(answer) = link.ask(request, settings).await
        {
            self.open.insert(address.clone(), link);
            return Ok(answer);
        }
        let opened = Link::open(address, settings).await;
        let mut link = opened.inspect_err(|_| self.coordinators.retain(|_, known| known != address))?;
        let answer = link.ask(request, settings).await?;
        self.open.insert(address.clone(), link);
        Ok(answer)
    }
}

fn check(code: i16) -> Result<(), Failure> {
    Failure::check(Code(code.into()))
}

fn is_moving(code: Code) -> bool {
    [Code::COORDINATOR_LOAD_IN_PROGRESS, Code::COORDINATOR_NOT_AVAILABLE, Code::NOT_COORDINATOR].contains(&code)
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
