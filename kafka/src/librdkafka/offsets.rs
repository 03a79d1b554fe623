//! A group's offsets, by a consumer of that group that never joins it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use common::ids::{Partition, TopicName, TopicPartition};
use common::offsets::{LeaderEpoch, NextOffset};

use super::admin::{GROUP_ID_NOT_FOUND, ask_coordinator, coordinator_starts};
use super::causes::Causes;
use super::errors;
use crate::client::offsets::{GroupOffset, OffsetStore, commits};
use crate::error::{Error, ErrorKind};
use crate::ffi::admin::Request;
use crate::ffi::client::Client;
use crate::ffi::code::{Code, Failure};
use crate::ffi::partitions::{Element, PartitionList};
use crate::ffi::{admin, admin_reads, group};
use crate::reach::Reach;
use crate::wire::Groups;

/// How long an answer is waited for. A store is asked again soon, and its thread has other things to do meanwhile.
const ANSWER_WAIT: Duration = Duration::from_secs(8);
/// How long joining the group may take. A broker lets the first member wait for others, three seconds by default
/// (`group.initial.rebalance.delay.ms`).
const JOIN_WAIT: Duration = Duration::from_secs(10);
/// From so many partitions on, offsets are read without librdkafka. Its time for a list grows with the square of its length.
const MANY: usize = 200;
/// How long such a read may take. After a failure librdkafka reads for `DIRECT_AGAIN`: it knows older brokers, and finds causes.
const DIRECT_WAIT: Duration = Duration::from_secs(2);
const DIRECT_AGAIN: Duration = Duration::from_secs(60);

/// Makes a client for the group.
type MakeClient = Box<dyn Fn() -> Result<Client, Error> + Send>;

/// The offsets of one group.
pub struct LibrdkafkaOffsets {
    client: Client,
    causes: Causes,
    make_client: MakeClient,
    group: String,
    settings: BTreeMap<String, String>,
    /// The connections for `MANY` partitions, and when they last failed.
    direct: Option<Groups>,
    direct_failed: Option<Instant>,
}

impl LibrdkafkaOffsets {
    pub(super) fn new(make_client: MakeClient, settings: BTreeMap<String, String>, group: &str) -> Result<Self, Error> {
        let (client, causes) = (make_client()?, Causes::new(Reach::new(&settings)));
        Ok(Self { client, causes, make_client, group: group.to_owned(), settings, direct: None, direct_failed: None })
    }

    fn read_directly(&mut self, partitions: &[TopicPartition]) -> Result<Vec<Option<GroupOffset>>, Error> {
        let mut groups = self.direct.take().map_or_else(|| Groups::new(&self.settings), Ok)?;
        let found: BTreeMap<_, _> = groups.read(&self.group, Some(partitions), DIRECT_WAIT)?.into_iter().collect();
        self.direct = Some(groups);
        Ok(partitions.iter().map(|partition| found.get(partition).cloned()).collect())
    }

    /// The group's offsets of every partition that there is. librdkafka's mock brokers answer the question for all
    /// offsets with none, and a group that holds none is a first start: so none is believed only when asked for each.
    fn ask_for_each(&self) -> Result<PartitionList, Failure> {
        let topics = admin::metadata(&self.client, true, ANSWER_WAIT)?.topics;
        let mut list = PartitionList::with_capacity(topics.len());
        for (topic, partitions) in topics {
            (0..partitions).filter_map(|number| i32::try_from(number).ok()).for_each(|number| list.add(&topic, number));
        }
        if !list.is_empty() {
            group::committed(&self.client, &mut list, ANSWER_WAIT)?;
        }
        Ok(list)
    }

    fn commit_part(&mut self, offsets: &[(TopicPartition, GroupOffset)]) -> Result<Vec<Result<(), Error>>, Error> {
        let mut list = PartitionList::with_capacity(offsets.len());
        for (place, offset) in offsets {
            let epoch = offset.leader_epoch.map_or(-1, |epoch| epoch.0);
            let (topic, partition) = (place.topic.as_str(), number(place)?);
            list.add_commit(topic, partition, offset.next_offset.0, epoch, &offset.metadata);
        }
        let Err(failure) = group::commit(&self.client, &list, ANSWER_WAIT) else {
            return Ok(offsets.iter().map(|_| Ok(())).collect());
        };
        if !is_of_one_partition(&failure) {
            return Err(self.error("committing", "Read", &failure));
        }
        // The client blames all partitions for one (`rd_kafka_cgrp_update_committed_offsets`): see what was stored.
        let places: Vec<_> = offsets.iter().map(|(place, _)| place.clone()).collect();
        let stored = self.read(&places)?;
        let outcome = |((place, offset), stored): (&(TopicPartition, GroupOffset), &Option<GroupOffset>)| {
            let doing = format_args!("committing the offset of {place} of group {}", self.group);
            match stored.as_ref() == Some(offset) {
                true => Ok(()),
                false => Err(errors::error(doing, &failure).needing("Read")),
            }
        };
        Ok(offsets.iter().zip(&stored).map(outcome).collect())
    }

    /// Replaces the client if it has asked a broker that does not coordinate the group. It can keep asking that one after an
    /// election, and for a list of all offsets it always does (`rdkafka_coord.c`).
    fn forget_coordinator(&mut self, failure: &Failure) -> Result<(), Error> {
        if failure.code == Code::NOT_COORDINATOR {
            self.client = (self.make_client)()?;
        }
        Ok(())
    }

    fn error(&self, doing: &str, operation: &str, failure: &Failure) -> Error {
        let doing = format_args!("{doing} the offsets of group {}", self.group);
        self.causes.error(&self.client, doing, failure).needing(operation)
    }
}

/// One client for each group.
pub(super) struct Stores<F>(F, BTreeMap<String, LibrdkafkaOffsets>);

impl<F: Fn(&str) -> Result<LibrdkafkaOffsets, Error>> Stores<F> {
    pub(super) fn new(make: F) -> Self {
        Self(make, BTreeMap::new())
    }

    fn of(&mut self, group: &str) -> Result<&mut LibrdkafkaOffsets, Error> {
        if !self.1.contains_key(group) {
            self.1.insert(group.to_owned(), self.0(group)?);
        }
        Ok(self.1.get_mut(group).expect("it was inserted"))
    }
}

impl<F: Fn(&str) -> Result<LibrdkafkaOffsets, Error> + Send> OffsetStore for Stores<F> {
    fn read(&mut self, places: &[(&str, &TopicPartition)]) -> Vec<Result<Option<GroupOffset>, Error>> {
        let read = |part: &[(&str, &TopicPartition)]| {
            let partitions: Vec<_> = part.iter().map(|place| place.1.clone()).collect();
            match self.of(part[0].0).and_then(|store| store.read(&partitions)) {
                Ok(found) => found.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error); part.len()],
            }
        };
        places.chunk_by(|a, b| a.0 == b.0).flat_map(read).collect()
    }

    fn commit(&mut self, offsets: &[(&str, &TopicPartition, GroupOffset)]) -> Vec<Result<(), Error>> {
        let commit = |part: &[(&str, &TopicPartition, GroupOffset)]| {
            let offsets: Vec<_> = part.iter().map(|entry| (entry.1.clone(), entry.2.clone())).collect();
            let results = self.of(part[0].0).and_then(|store| store.commit(&offsets));
            results.unwrap_or_else(|error| vec![Err(error); part.len()])
        };
        offsets.chunk_by(|a, b| a.0 == b.0).flat_map(commit).collect()
    }

    fn read_all(&mut self, group: &str) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
        self.of(group)?.read_all()
    }

    fn renew(&mut self, group: &str, topic: &TopicName) -> Result<(), Error> {
        self.of(group)?.renew(topic)
    }
}

impl LibrdkafkaOffsets {
    fn read(&mut self, partitions: &[TopicPartition]) -> Result<Vec<Option<GroupOffset>>, Error> {
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        if partitions.len() >= MANY && self.direct_failed.is_none_or(|failed| failed.elapsed() >= DIRECT_AGAIN) {
            match self.read_directly(partitions) {
                Ok(offsets) => return Ok(offsets),
                Err(error) => {
                    tracing::debug!(group = self.group, %error, "reading offsets with librdkafka for a while")
                }
            }
            self.direct_failed = Some(Instant::now());
        }
        let mut list = PartitionList::with_capacity(partitions.len());
        for partition in partitions {
            list.add(partition.topic.as_str(), number(partition)?);
        }
        if let Err(failure) = group::committed(&self.client, &mut list, ANSWER_WAIT) {
            let error = self.error("reading", "Describe", &failure);
            self.forget_coordinator(&failure)?;
            return Err(error);
        }
        // An element of a missing topic has no offset and no error, as one without a commit.
        list.elements()
            .map(|element| match element.code {
                Code::NONE | Code::UNKNOWN_TOPIC_OR_PART | Code::UNKNOWN_TOPIC | Code::UNKNOWN_PARTITION => {
                    Ok(group_offset(&element))
                }
                code => {
                    let doing = format!("reading the offset of {}/{} of", element.topic, element.partition);
                    let doing = format_args!("{doing} group {}", self.group);
                    Err(errors::error(doing, &Failure::of(code)).needing("Describe"))
                }
            })
            .collect()
    }

    fn read_all(&mut self) -> Result<Vec<(TopicPartition, GroupOffset)>, Error> {
        let mut answer = group::list_offsets(&self.client, &self.group, ANSWER_WAIT);
        if let Err(failure) = &answer {
            self.forget_coordinator(failure)?;
        }
        if answer.as_ref().is_err_and(coordinator_starts) {
            answer = ask_coordinator(|| group::list_offsets(&self.client, &self.group, ANSWER_WAIT));
        }
        let list = match answer {
            Ok(list) if list.is_empty() => self.ask_for_each(),
            answer => answer,
        };
        let failed = |failure: Failure| self.error("listing", "Describe", &failure);
        let list = list.map_err(failed)?;
        list.elements().filter_map(|element| listed(&element).map_err(failed).transpose()).collect()
    }

    fn commit(&mut self, offsets: &[(TopicPartition, GroupOffset)]) -> Result<Vec<Result<(), Error>>, Error> {
        let mut outcomes = Vec::with_capacity(offsets.len());
        for part in commits(&self.group.clone(), offsets) {
            outcomes.extend(self.commit_part(part)?);
        }
        Ok(outcomes)
    }

    fn renew(&mut self, topic: &TopicName) -> Result<(), Error> {
        let request = Request { client: &self.client, wait: ANSWER_WAIT, broker: None };
        let outcome = match admin_reads::is_simple_group(&request, &self.group) {
            // Another client, because it is closed afterwards.
            Ok(false) => group::visit(&(self.make_client)()?, topic.as_str(), JOIN_WAIT),
            // The broker also says that a group does not exist if it has members of the newer protocol (KIP-848). It keeps the
            // offsets of those from the last commit on.
            Err(failure) if failure.code != GROUP_ID_NOT_FOUND => Err(failure),
            Ok(true) | Err(_) => Ok(()),
        };
        outcome.map_err(|failure| self.error("renewing", "Read", &failure))
    }
}

/// Whether a commit's failure may be that of one partition.
fn is_of_one_partition(failure: &Failure) -> bool {
    match failure.code.kind() {
        ErrorKind::UnknownTopic | ErrorKind::TopicDenied => true,
        _ => failure.code == Code::OFFSET_METADATA_TOO_LARGE || failure.code == Code::INVALID_COMMIT_OFFSET_SIZE,
    }
}

/// An offset of a list of all that a group holds; `None` where it holds none.
pub(super) fn listed(element: &Element) -> Result<Option<(TopicPartition, GroupOffset)>, Failure> {
    Failure::check(element.code)?;
    let invalid = |text: String| Failure { code: Code::INVALID_ARG, text };
    let topic = TopicName::new(&element.topic).map_err(|error| invalid(error.to_string()))?;
    let partition = u32::try_from(element.partition).map_err(|error| invalid(error.to_string()))?;
    Ok(group_offset(element).map(|offset| (TopicPartition::new(topic, Partition(partition)), offset)))
}

fn group_offset(element: &Element) -> Option<GroupOffset> {
    (element.offset >= 0).then(|| GroupOffset {
        next_offset: NextOffset(element.offset),
        leader_epoch: (element.leader_epoch >= 0).then_some(LeaderEpoch(element.leader_epoch)),
        metadata: String::from_utf8_lossy(&element.metadata).into_owned(),
    })
}

fn number(place: &TopicPartition) -> Result<i32, Error> {
    super::clients::partition_number(place)
}
