//! What a cluster says about itself, and changes to it, over librdkafka's admin interface.
//!
//! A call that the cluster lacks fails at once as `Unsupported`. librdkafka knows that from the ApiVersions of the broker
//! it asks, but only gets so far if it finds the controller: a cluster without one (librdkafka's own mock) is therefore
//! asked at any broker. See `docs/design/librdkafka-admin.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{slice, thread};

use common::ids::{TopicId, TopicName, TopicPartition};
use common::offsets::NextOffset;
use common::reason::Side;

use super::admin_offsets::{self, Found};
use super::causes::Causes;
use super::{errors, offsets, topic_defaults};
use crate::client::acl::{Acl, ScramUser};
use crate::client::admin::{
    ClusterAdmin, GroupMember, GroupOffsets, NewTopic, OffsetQuery, TopicConfig, TopicConfigs, TopicDescription,
};
use crate::error::{Error, ErrorKind};
use crate::ffi::admin::{self, Metadata, Request};
use crate::ffi::admin_topics::{Named, Topic};
use crate::ffi::client::Client;
use crate::ffi::code::{Code, Failure};
use crate::ffi::{admin_configs, admin_groups, admin_reads, admin_topics, group};
use crate::reach::{self, Reach, Unreachable};
use crate::wire::{self, Groups};

/// How long a question may take. A broker that is alive answers in milliseconds.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(5);

/// How soon a cluster that can be reached answers. Then the cause is looked for while an operator still waits.
const SOON: Duration = Duration::from_secs(1);

/// How long offsets may be looked for at first. What is left of a question's time is for looking again.
const FIRST_LOOK_TIMEOUT: Duration = Duration::from_secs(3);

/// With less time than this left, nothing more is asked.
const LEAST_TIMEOUT: Duration = Duration::from_millis(100);

/// When the client forgets the leaders of a topic (`metadata.max.age.ms`), and which broker coordinates a group.
pub(super) const FORGETS_AFTER: Duration = Duration::from_secs(60);
/// How long the client surely knows the leaders of a topic that it described. If it does not know one, a question about offsets can
/// abort the process: see `docs/design/librdkafka-admin.md`.
const KNOWN_FOR: Duration = Duration::from_secs(FORGETS_AFTER.as_secs() - 15);

/// How long an order may take: the controller waits until all brokers know of it.
const ORDER_TIMEOUT: Duration = Duration::from_secs(10);

/// What is being done while topics are described.
const DESCRIBING: &str = "describing topic";

/// Topics described by one request, so that neither it nor its answer grows without bound.
const TOPICS_MAX: usize = 500;

const INVALID_PARTITIONS: Code = Code(37);
pub(super) const GROUP_ID_NOT_FOUND: Code = Code(69);

/// How long to wait before it is asked again.
const COORDINATOR_PAUSE: Duration = Duration::from_millis(100);

/// An administrator of a real cluster. Any thread may use it.
#[derive(Debug)]
pub struct LibrdkafkaAdmin {
    client: Client,
    causes: Causes,
    has_controller: AtomicBool,
    /// Topics that the cluster described, until when the client surely knows their leaders, and their partitions.
    known: Mutex<BTreeMap<String, (Instant, usize)>>,
    /// The client's settings.
    settings: BTreeMap<String, String>,
    groups: Mutex<Option<Groups>>,
}

/// Topics by name with what was found out about each.
type Answers<T> = BTreeMap<String, Result<T, Failure>>;

impl LibrdkafkaAdmin {
    /// An administrator that asks by a producing client, which connects as `reach` says.
    pub(super) fn new(client: Client, settings: BTreeMap<String, String>) -> Self {
        let (causes, has_controller) = (Causes::new(Reach::new(&settings)), AtomicBool::new(false));
        Self { client, causes, has_controller, known: Mutex::default(), settings, groups: Mutex::default() }
    }

    /// A request to whichever broker is responsible.
    fn request(&self, wait: Duration) -> Request<'_> {
        Request { client: &self.client, wait, broker: None }
    }

    /// A request to the controller; in a cluster that has none, to any broker.
    fn to_controller(&self, wait: Duration, doing: impl fmt::Display) -> Result<Request<'_>, Error> {
        let request = self.request(wait);
        if self.has_controller.load(Ordering::Relaxed) {
            return Ok(request);
        }
        let metadata = self.metadata(false, wait.min(QUESTION_TIMEOUT), doing)?;
        // librdkafka would wait for it until the time is up
        let controller = admin::controller(&self.client);
        if metadata.brokers.iter().any(|broker| broker.id == controller) {
            self.has_controller.store(true, Ordering::Relaxed);
            return Ok(request);
        }
        Ok(Request { broker: metadata.brokers.first().map(|broker| broker.id), ..request })
    }

    /// Asks any broker for brokers and topics. If no answer comes soon, the cause is looked for before the time is up.
    fn metadata(&self, with_topics: bool, wait: Duration, doing: impl fmt::Display) -> Result<Metadata, Error> {
        let deadline = Instant::now() + wait;
        if let Ok(metadata) = admin::metadata(&self.client, with_topics, wait.min(SOON)) {
            return Ok(metadata);
        }
        if let Some(error) = self.causes.find(&self.client) {
            return Err(error);
        }
        let answer = admin::metadata(&self.client, with_topics, time_left(deadline).max(LEAST_TIMEOUT));
        answer.map_err(|failure| self.error(doing, &failure))
    }

    /// An error of a whole request, with its cause.
    fn error(&self, doing: impl fmt::Display, failure: &Failure) -> Error {
        match failure.code {
            Code::POLICY_VIOLATION | INVALID_PARTITIONS => {
                Error::new(ErrorKind::InvalidConfig, format_args!("{doing}: {}", errors::text(failure)))
            }
            _ => self.causes.error(&self.client, doing, failure),
        }
    }

    /// Asks for something of each topic, none twice, in bounded requests.
    fn ask_each<T>(
        &self,
        doing: &str,
        wait: Duration,
        topics: &BTreeSet<&str>,
        ask: impl Fn(&Request<'_>, &[&str]) -> Result<Named<T>, Failure>,
    ) -> Result<Answers<T>, Error> {
        let mut found: Answers<T> = topics.iter().map(|topic| ((*topic).to_owned(), unanswered())).collect();
        let topics: Vec<&str> = topics.iter().copied().collect();
        for some in topics.chunks(TOPICS_MAX) {
            let request = self.to_controller(wait, doing)?;
            // Any broker can describe topics, and with KRaft clients take a random one for the controller.
            let request = Request { broker: request.broker.or_else(|| self.causes.detour()), ..request };
            found.extend(ask(&request, some).map_err(|failure| self.error(doing, &failure))?);
        }
        Ok(found)
    }

    /// Puts the answers into the order in which the topics were named.
    fn in_order<T: Clone, U>(
        doing: &str,
        operation: &str,
        topics: &[TopicName],
        found: &Answers<T>,
        made: impl Fn(T) -> U,
    ) -> Vec<Result<U, Error>> {
        let answer = |topic: &TopicName| {
            let found = found[topic.as_str()].clone();
            let error = |failure| errors::error(format_args!("{doing} {topic}"), &failure).needing(operation);
            found.map(&made).map_err(error)
        };
        topics.iter().map(answer).collect()
    }

    /// Describes topics, after which the client knows their leaders.
    fn describe(&self, wait: Duration, topics: &BTreeSet<&str>) -> Result<Answers<Topic>, Error> {
        let found = self.ask_each(DESCRIBING, wait, topics, admin_topics::describe)?;
        let now = Instant::now();
        let mut known = self.known();
        known.retain(|_, (until, _)| now < *until);
        for (name, topic) in &found {
            known.remove(name);
            if let Ok(topic) = topic {
                known.insert(name.clone(), (now + KNOWN_FOR, topic.partitions));
            }
        }
        Ok(found)
    }

    /// Creates topics, or with `is_check` asks whether the cluster would.
    fn create(&self, topics: &[NewTopic], is_check: bool) -> Result<Vec<Result<(), Error>>, Error> {
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        self.causes.listen(&self.client);
        let request = self.to_controller(ORDER_TIMEOUT, "creating topics")?;
        let outcomes = admin_topics::create(&request, topics, is_check)
            .map_err(|failure| self.error("creating topics", &failure))?;
        let outcomes: Answers<()> = outcomes.into_iter().collect();
        let outcome = |topic: &NewTopic| {
            let outcome = outcomes.get(topic.name.as_str()).cloned().unwrap_or_else(unanswered);
            outcome.map_err(|failure| {
                self.error(format_args!("creating topic {}", topic.name), &failure).needing("Create")
            })
        };
        Ok(topics.iter().map(outcome).collect())
    }

    /// Uses the connections to coordinators. They are made when they are needed first, and anew after a failure.
    fn with_groups<T>(&self, ask: impl FnOnce(&mut Groups) -> Result<T, Error>) -> Result<T, Error> {
        let mut groups = self.groups.lock().unwrap_or_else(PoisonError::into_inner);
        let mut known = groups.take().map_or_else(|| Groups::new(&self.settings), Ok)?;
        let answer = ask(&mut known);
        *groups = (!answer.as_ref().is_err_and(Error::is_retryable)).then_some(known);
        answer
    }

    /// Clusters before Kafka 2.6 do not tell which groups are empty, and list all.
    fn list_groups(&self, only_empty: bool) -> Result<Vec<String>, Error> {
        self.causes.listen(&self.client);
        let brokers = self.metadata(false, QUESTION_TIMEOUT, "listing groups")?.brokers;
        let brokers = brokers.into_iter().map(|broker| (broker.address.host, broker.address.port)).collect();
        let listed = self.with_groups(|groups| groups.list(brokers, QUESTION_TIMEOUT));
        let listed = listed.map_err(|error| named("listing groups", error))?.into_iter();
        Ok(listed.filter(|group| !only_empty || group.has_members != Some(true)).map(|group| group.name).collect())
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<String, (Instant, usize)>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What is only needed to look offsets up.
impl LibrdkafkaAdmin {
    /// Answers what needs no leader, and asks the leaders for the rest.
    ///
    /// The client must know them before it is asked: else it asks for them itself, and frees what it works on while it
    /// works on it if they become known in between (`rd_kafka_topic_partition_list_query_leaders_async`).
    fn look_up(&self, deadline: Instant, queries: &[(TopicPartition, OffsetQuery)]) -> Result<Vec<Found>, Error> {
        let topics: BTreeSet<&str> = queries.iter().map(|(place, _)| place.topic.as_str()).collect();
        let partitions = self.partitions(deadline, &topics)?;
        let is_there = |place: &TopicPartition| match &partitions[place.topic.as_str()] {
            Ok(partitions) if (place.partition.0 as usize) < *partitions => Ok(()),
            Ok(_) => Err(Failure::of(Code::UNKNOWN_PARTITION)),
            Err(failure) => Err(failure.clone()),
        };
        let found = admin_offsets::look_up(&self.request(time_left(deadline)), queries, is_there)?;
        found.map_err(|failure| self.error("looking up offsets", &failure))
    }

    /// How many partitions each topic has, as it was described not long ago or just now.
    fn partitions(&self, deadline: Instant, topics: &BTreeSet<&str>) -> Result<Answers<usize>, Error> {
        let now = Instant::now();
        let mut found = Answers::new();
        for (name, (until, partitions)) in self.known().iter() {
            if now < *until && topics.contains(name.as_str()) {
                found.insert(name.clone(), Ok(*partitions));
            }
        }
        let unknown = topics.iter().copied().filter(|topic| !found.contains_key(*topic)).collect();
        let described = self.describe(time_left(deadline), &unknown)?;
        found.extend(described.into_iter().map(|(name, topic)| (name, topic.map(|topic| topic.partitions))));
        Ok(found)
    }

    /// Describes topics anew and asks once more where `found` may be stale. Without time or an answer it stays.
    fn look_up_again(&self, deadline: Instant, queries: &[(TopicPartition, OffsetQuery)], found: &mut [Found]) {
        let places: Vec<usize> = (0..found.len()).filter(|at| admin_offsets::may_be_stale(&found[*at])).collect();
        if places.is_empty() || time_left(deadline) < LEAST_TIMEOUT {
            return;
        }
        let asked: Vec<_> = places.iter().map(|at| queries[*at].clone()).collect();
        let stale: BTreeSet<&str> = asked.iter().map(|(place, _)| place.topic.as_str()).collect();
        self.known().retain(|name, _| !stale.contains(name.as_str()));
        for (at, answer) in places.into_iter().zip(self.look_up(deadline, &asked).into_iter().flatten()) {
            found[at] = answer;
        }
    }
}

/// An error with what was being done.
fn named(doing: impl fmt::Display, error: Error) -> Error {
    Error::new(error.kind, format_args!("{doing}: {}", error.text))
}

/// The outcome for a topic that an answer leaves out. That does not say that the topic is missing.
fn unanswered<T>() -> Result<T, Failure> {
    Err(Failure { code: Code::BROKER_NOT_AVAILABLE, text: "the answer leaves the topic out".to_owned() })
}

/// Asking for one topic twice is an error.
fn distinct(topics: &[TopicName]) -> BTreeSet<&str> {
    topics.iter().map(TopicName::as_str).collect()
}

/// How long a question about so many groups may take. A broker needs a few milliseconds for each commit.
fn time_for_groups(count: usize) -> Duration {
    QUESTION_TIMEOUT + Duration::from_millis(5 * count as u64)
}

fn time_left(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}

impl ClusterAdmin for LibrdkafkaAdmin {
    fn cluster_id(&self) -> Result<Option<String>, Error> {
        self.causes.listen(&self.client);
        self.metadata(false, QUESTION_TIMEOUT, "asking for the cluster's id")?;
        Ok(admin::cluster_id(&self.client))
    }

    fn check_brokers(&self) -> Result<Option<Error>, Error> {
        self.causes.listen(&self.client);
        let brokers = self.metadata(false, QUESTION_TIMEOUT, "listing brokers")?.brokers;
        match reach::check_advertised(&brokers) {
            Some(Unreachable { reachable: None, error }) => Err(error),
            found => Ok(found.map(|found| found.error)),
        }
    }

    fn check_batches(&self, side: Side) -> Result<(), Error> {
        wire::check(&self.settings, side, QUESTION_TIMEOUT)
    }

    fn topics(&self) -> Result<BTreeMap<TopicName, u32>, Error> {
        self.causes.listen(&self.client);
        let metadata = self.metadata(true, QUESTION_TIMEOUT, "listing topics")?;
        let named = metadata.topics.into_iter().filter_map(|(name, count)| Some((TopicName::new(name).ok()?, count)));
        Ok(named.collect())
    }

    fn describe_topics(&self, topics: &[TopicName]) -> Result<Vec<Result<TopicDescription, Error>>, Error> {
        self.causes.listen(&self.client);
        let found = self.describe(QUESTION_TIMEOUT, &distinct(topics))?;
        Ok(Self::in_order(DESCRIBING, "Describe", topics, &found, |topic| {
            let (may_read, may_write) = topic.rights.unwrap_or((true, true));
            TopicDescription {
                id: TopicId(uuid::Uuid::from_u64_pair(topic.id.0, topic.id.1)),
                partitions: u32::try_from(topic.partitions).unwrap_or(u32::MAX),
                may_read,
                may_write,
                tells_rights: topic.rights.is_some(),
            }
        }))
    }

    fn topic_configs(&self, topics: &[TopicName]) -> Result<Vec<Result<TopicConfigs, Error>>, Error> {
        self.causes.listen(&self.client);
        let doing = "describing the settings of topic";
        let found = self.ask_each(doing, QUESTION_TIMEOUT, &distinct(topics), admin_configs::describe)?;
        Ok(Self::in_order(doing, "DescribeConfigs", topics, &found, |settings| {
            let setting = |setting: admin_configs::Setting| {
                (setting.name, TopicConfig { value: setting.value, is_override: setting.is_override })
            };
            TopicConfigs(settings.into_iter().map(setting).collect())
        }))
    }

    fn topic_defaults(&self) -> Result<BTreeMap<String, String>, Error> {
        self.causes.listen(&self.client);
        let doing = "describing the settings of a broker";
        let failed = |failure: Failure| self.error(doing, &failure).needing("DescribeConfigs");
        let brokers = self.metadata(false, QUESTION_TIMEOUT, doing)?.brokers;
        let broker = brokers.first().ok_or_else(|| failed(Failure::of(Code::BROKER_NOT_AVAILABLE)))?.id;
        let settings = admin_configs::describe_broker(&self.request(QUESTION_TIMEOUT), broker).map_err(failed)?;
        Ok(topic_defaults::of_broker(&settings))
    }

    fn create_topic(&self, topic: &NewTopic) -> Result<(), Error> {
        self.create(slice::from_ref(topic), false)?.into_iter().collect()
    }

    fn create_topics(&self, topics: &[NewTopic]) -> Result<Vec<Result<(), Error>>, Error> {
        self.create(topics, false)
    }

    fn check_new_topic(&self, topic: &NewTopic) -> Result<(), Error> {
        self.create(slice::from_ref(topic), true)?.into_iter().collect()
    }

    fn grow_topic(&self, topic: &TopicName, partitions: u32) -> Result<(), Error> {
        self.causes.listen(&self.client);
        let doing = format_args!("growing topic {topic} to {partitions} partitions");
        let request = self.to_controller(ORDER_TIMEOUT, doing)?;
        admin_topics::grow(&request, topic.as_str(), partitions)
            .map_err(|failure| self.error(doing, &failure).needing("Alter"))
    }

    fn delete_topic(&self, topic: &TopicName) -> Result<(), Error> {
        self.causes.listen(&self.client);
        let doing = format_args!("deleting topic {topic}");
        let request = self.to_controller(ORDER_TIMEOUT, doing)?;
        admin_topics::delete(&request, topic.as_str()).map_err(|failure| self.error(doing, &failure).needing("Delete"))
    }

    fn acls(&self) -> Result<Option<BTreeSet<Acl>>, Error> {
        wire::acls::read(&self.settings, QUESTION_TIMEOUT)
            .map_err(|error| named("listing ACLs", error).needing("Describe"))
    }

    fn add_acls(&self, acls: &[Acl]) -> Result<(), Error> {
        wire::acls::add(&self.settings, acls, ORDER_TIMEOUT).map_err(|error| named("adding ACLs", error))
    }

    fn remove_acls(&self, acls: &[Acl]) -> Result<(), Error> {
        wire::acls::remove(&self.settings, acls, ORDER_TIMEOUT).map_err(|error| named("removing ACLs", error))
    }

    fn scram_users(&self) -> Result<BTreeSet<ScramUser>, Error> {
        wire::acls::users(&self.settings, QUESTION_TIMEOUT)
            .map_err(|error| named("listing SCRAM users", error).needing("Describe"))
    }

    fn set_topic_configs(&self, topic: &TopicName, configs: &BTreeMap<String, String>) -> Result<(), Error> {
        self.causes.listen(&self.client);
        let doing = format_args!("setting up topic {topic}");
        let configs = configs.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let request = self.to_controller(ORDER_TIMEOUT, doing)?;
        admin_configs::set(&request, topic.as_str(), configs)
            .map_err(|failure| self.error(doing, &failure).needing("AlterConfigs"))
    }

    fn offsets(&self, queries: &[(TopicPartition, OffsetQuery)]) -> Result<Vec<Result<NextOffset, Error>>, Error> {
        self.causes.listen(&self.client);
        let begin = Instant::now();
        let mut found = self.look_up(begin + FIRST_LOOK_TIMEOUT, queries)?;
        let is_silent = |found: &Found| found.as_ref().is_err_and(|failure| failure.code == Code::TIMED_OUT);
        let cause = thread::scope(|scope| {
            let cause = found.iter().any(is_silent).then(|| scope.spawn(|| self.causes.find(&self.client)));
            // A topic that is known may have grown meanwhile, and its leaders moved.
            self.look_up_again(begin + QUESTION_TIMEOUT, queries, &mut found);
            cause.and_then(|cause| cause.join().expect("a look at the brokers does not panic"))
        });
        let answer = |(found, (place, _)): (Found, &(TopicPartition, OffsetQuery))| match &cause {
            Some(cause) if is_silent(&found) => Err(cause.clone()),
            _ => found.map_err(|failure| {
                let error = errors::error(format_args!("looking up an offset of {place}"), &failure);
                error.needing("Describe")
            }),
        };
        Ok(found.into_iter().zip(queries).map(answer).collect())
    }

    fn group_members(&self, group: &str) -> Result<Vec<GroupMember>, Error> {
        self.causes.listen(&self.client);
        match ask_coordinator(|| admin_reads::members(&self.request(QUESTION_TIMEOUT), group)) {
            Err(failure) if failure.code == GROUP_ID_NOT_FOUND => Ok(Vec::new()),
            // librdkafka describes only groups of consumers.
            Err(failure) if failure.code == Code::INVALID_ARG => self
                .with_groups(|groups| groups.members(group, QUESTION_TIMEOUT))
                .map_err(|error| named(format_args!("asking for the members of group {group}"), error)),
            Err(failure) => {
                let error = self.error(format_args!("asking for the members of group {group}"), &failure);
                Err(error.needing("Describe"))
            }
            Ok(members) => Ok(members
                .into_iter()
                .map(|member| GroupMember {
                    member_id: member.member_id,
                    client_id: member.client_id,
                    host: member.host,
                })
                .collect()),
        }
    }

    fn groups(&self) -> Result<Vec<String>, Error> {
        self.list_groups(false)
    }

    fn empty_groups(&self) -> Result<Vec<String>, Error> {
        self.list_groups(true)
    }

    fn group_offsets(&self, group: &str) -> Result<GroupOffsets, Error> {
        self.causes.listen(&self.client);
        let doing = format_args!("listing the offsets of group {group}");
        match self.with_groups(|groups| groups.read(group, None, QUESTION_TIMEOUT)) {
            Err(error) if error.kind == ErrorKind::Unsupported => {}
            found => return found.map_err(|error| named(doing, error).needing("Describe")),
        }
        let failed = |failure: &Failure| self.error(doing, failure);
        let list = group::list_offsets(&self.client, group, QUESTION_TIMEOUT).map_err(|failure| failed(&failure))?;
        list.elements()
            .filter_map(|element| offsets::listed(&element).map_err(|failure| failed(&failure)).transpose())
            .collect()
    }

    fn offsets_of_groups(&self, names: &[String]) -> Result<Vec<Result<GroupOffsets, Error>>, Error> {
        let found = self.with_groups(|groups| groups.read_each(names, time_for_groups(names.len())));
        let found = found.map_err(|error| named("listing the offsets of groups", error))?;
        let named = |(offsets, group): (Result<GroupOffsets, Error>, &String)| {
            offsets
                .map_err(|error| named(format_args!("listing the offsets of group {group}"), error).needing("Describe"))
        };
        Ok(found.into_iter().zip(names).map(named).collect())
    }

    fn set_offsets_of_groups(&self, commits: &[(String, GroupOffsets)]) -> Result<Vec<Result<(), Error>>, Error> {
        let outcomes = self.with_groups(|groups| groups.set_each(commits, time_for_groups(commits.len())));
        let outcomes = outcomes.map_err(|error| named("setting offsets of groups", error))?;
        let named = |(outcome, (group, _)): (Result<(), Error>, &(String, GroupOffsets))| {
            outcome.map_err(|error| named(format_args!("setting offsets of group {group}"), error).needing("Read"))
        };
        Ok(outcomes.into_iter().zip(commits).map(named).collect())
    }

    fn delete_group(&self, group: &str) -> Result<(), Error> {
        // A coordinator that can't tell about groups can't delete them either. librdkafka must not find that out: it would
        // count its own queue down twice (`rd_kafka_DeleteGroupsRequest`, then `rd_kafka_coord_req_fsm`) and abort the
        // process when the client ends.
        self.group_members(group)?;
        match ask_coordinator(|| admin_groups::delete(&self.request(QUESTION_TIMEOUT), group)) {
            Err(failure) if failure.code != GROUP_ID_NOT_FOUND => {
                Err(self.error(format_args!("deleting group {group}"), &failure).needing("Delete"))
            }
            _ => Ok(()),
        }
    }
}

/// Asks a group's coordinator, again while it starts: the first question of all lets the cluster create its topic of
/// groups.
pub(super) fn ask_coordinator<T>(ask: impl Fn() -> Result<T, Failure>) -> Result<T, Failure> {
    let deadline = Instant::now() + QUESTION_TIMEOUT;
    loop {
        match ask() {
            Err(failure) if coordinator_starts(&failure) && Instant::now() < deadline => {
                thread::sleep(COORDINATOR_PAUSE);
            }
            answer => return answer,
        }
    }
}

/// Whether this is what a group's coordinator answers while it starts.
pub(super) fn coordinator_starts(failure: &Failure) -> bool {
    let codes = [Code::COORDINATOR_LOAD_IN_PROGRESS, Code::COORDINATOR_NOT_AVAILABLE, Code::NOT_COORDINATOR];
    codes.contains(&failure.code)
}

#[cfg(test)]
#[path = "admin_test.rs"]
mod tests;
