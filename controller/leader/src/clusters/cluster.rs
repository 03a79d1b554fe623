//! One cluster, as the routes of one round see it. All calls block.
//!
//! The first route that needs a response sends the request, for itself and for what the other routes expect to need. The others reuse
//! the response, also if it is an error. `admin` and `group` always send a request: use them for changes, and for the read that a
//! change depends on if the change cannot be undone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use common::config::ClusterConfig;
use common::ids::{TopicName, TopicPartition};
use common::offsets::NextOffset;
use kafka_core::client::acl::Acl;
use kafka_core::client::admin::{
    ClusterAdmin, GroupOffsets, GroupType, KEYS_MAX, ListedGroup, OffsetQuery, ReplicaDefaults, TopicConfigs,
    TopicDescription,
};
use kafka_core::client::batches::BatchClient;
use kafka_core::client::offsets::{GroupOffset, GroupStore, OffsetStore};
use kafka_core::client::reader::{IsolationLevel, ReadClusters, Reader};
use kafka_core::error::{Error, ErrorKind};
use logs::translation::cluster::SyncCluster;
use parking_lot::Mutex;

use super::access::ClusterAccess;

/// One result for each key of a request, unless the whole request has failed.
type Responses<T> = Result<Vec<Result<T, Error>>, Error>;

/// What the routes of a round expect to request from a cluster. It only saves requests: a route may request more, or less.
#[derive(Clone, Default)]
pub struct Expected {
    pub descriptions: BTreeSet<TopicName>,
    pub configs: BTreeSet<TopicName>,
    pub groups: BTreeSet<String>,
    pub route_groups: BTreeSet<String>,
    pub stored: BTreeSet<(String, TopicPartition)>,
    /// For `starts` and `ends`.
    pub partitions: BTreeSet<TopicPartition>,
}

impl Expected {
    pub(super) fn of_all<'a>(routes: impl Iterator<Item = &'a Self>) -> Self {
        let mut all = Self::default();
        for Self { descriptions, configs, groups, route_groups, stored, partitions } in routes.cloned() {
            all.descriptions.extend(descriptions);
            all.configs.extend(configs);
            all.groups.extend(groups);
            all.route_groups.extend(route_groups);
            all.stored.extend(stored);
            all.partitions.extend(partitions);
        }
        all
    }
}

/// All topics of a cluster, with what each route would otherwise compute from them.
pub struct TopicListing {
    pub partition_counts: Arc<BTreeMap<TopicName, u32>>,
    /// Their sum.
    pub partitions: u32,
    streams_topics: Vec<TopicName>,
}

/// The topics that are named like the internal ones of a Kafka Streams application.
pub fn streams_topics(topics: &BTreeMap<TopicName, u32>) -> Vec<TopicName> {
    topics.keys().filter(|topic| common::streams::owner(topic.as_str(), |_| true).is_some()).cloned().collect()
}

pub struct Cluster {
    client: Client,
    topics: OnceLock<Result<TopicListing, Error>>,
    topic_defaults: OnceLock<Result<BTreeMap<String, String>, Error>>,
    replica_defaults: OnceLock<Result<ReplicaDefaults, Error>>,
    acls: OnceLock<Result<Option<BTreeSet<Acl>>, Error>>,
    listed_groups: OnceLock<Result<Vec<ListedGroup>, Error>>,
    groups: OnceLock<Result<Vec<String>, Error>>,
    empty_groups: OnceLock<Result<Vec<String>, Error>>,
    descriptions: Batched<TopicName, TopicDescription>,
    configs: Batched<TopicName, TopicConfigs>,
    group_offsets: Batched<String, Arc<GroupOffsets>>,
    route_offsets: Batched<String, Arc<GroupOffsets>>,
    stored: Batched<(String, TopicPartition), Option<GroupOffset>>,
    starts: Batched<TopicPartition, NextOffset>,
    ends: Batched<TopicPartition, NextOffset>,
}

impl Cluster {
    pub(super) fn new(client: Client, expected: Expected) -> Self {
        Self {
            client,
            topics: OnceLock::new(),
            topic_defaults: OnceLock::new(),
            replica_defaults: OnceLock::new(),
            acls: OnceLock::new(),
            listed_groups: OnceLock::new(),
            groups: OnceLock::new(),
            empty_groups: OnceLock::new(),
            descriptions: Batched::new(expected.descriptions),
            configs: Batched::new(expected.configs),
            group_offsets: Batched::new(expected.groups),
            route_offsets: Batched::new(expected.route_groups),
            stored: Batched::new(expected.stored),
            starts: Batched::new(expected.partitions.clone()),
            ends: Batched::new(expected.partitions),
        }
    }

    /// The same cluster without the responses of the round.
    pub fn fresh(&self) -> Self {
        Self::new(self.client.clone(), Expected::default())
    }

    /// Like `fresh`, but it sends no request for these offsets of a route, or for these log start offsets.
    pub fn with_offsets(
        &self,
        route_group: &str,
        committed: Arc<GroupOffsets>,
        starts: impl IntoIterator<Item = (TopicPartition, Result<NextOffset, Error>)>,
    ) -> Self {
        let cluster = self.fresh();
        cluster.route_offsets.add([(route_group.to_owned(), Ok(committed))]);
        cluster.starts.add(starts);
        cluster
    }

    pub fn admin(&self) -> &dyn ClusterAdmin {
        &*self.client.0.admin
    }

    /// A new reader of this cluster as the source, and of `target` with this isolation level.
    pub fn reader(&self, task: &'static str, target: &Self, isolation_level: IsolationLevel) -> Result<Reader, Error> {
        let clusters = ReadClusters::Both(&self.client.0.config, &target.client.0.config, isolation_level);
        self.client.0.access.reader(task, clusters)
    }

    /// A new client that can write to `target`.
    pub fn batch_client(&self, target: &Self) -> Result<Box<dyn BatchClient>, Error> {
        self.client.0.access.batch_client(&self.client.0.config, &target.client.0.config)
    }

    /// Reads and commits the offsets of a group.
    pub fn group(&self, group: &str) -> GroupStore {
        GroupStore::new(Box::new(self.client.clone()), group)
    }

    /// The listed topics need no further request in `describe_topics`.
    pub fn topics(&self) -> Result<&BTreeMap<TopicName, u32>, Error> {
        Ok(&self.topic_listing()?.partition_counts)
    }

    /// See `streams_topics`.
    pub fn streams_topics(&self) -> Result<&[TopicName], Error> {
        Ok(&self.topic_listing()?.streams_topics)
    }

    pub fn topic_listing(&self) -> Result<&TopicListing, Error> {
        once(&self.topics, || {
            let list = self.admin().topic_list()?;
            self.descriptions.add(list.descriptions.into_iter().map(|(topic, found)| (topic, Ok(found))));
            Ok(TopicListing {
                partitions: list.partition_counts.values().sum(),
                streams_topics: streams_topics(&list.partition_counts),
                partition_counts: Arc::new(list.partition_counts),
            })
        })
    }

    pub fn topic_defaults(&self) -> Result<&BTreeMap<String, String>, Error> {
        once(&self.topic_defaults, || self.admin().topic_defaults())
    }

    pub fn replica_defaults(&self) -> Result<ReplicaDefaults, Error> {
        once(&self.replica_defaults, || self.admin().replica_defaults()).copied()
    }

    pub fn acls(&self) -> Result<Option<&BTreeSet<Acl>>, Error> {
        once(&self.acls, || self.admin().acls()).map(Option::as_ref)
    }

    /// Sorted by name, so that a route can search them, or compare them with its last ones in one pass.
    pub fn list_groups(&self) -> Result<&[ListedGroup], Error> {
        let list = || {
            let mut groups = self.admin().list_groups()?;
            groups.sort_by(|one, other| one.name.cmp(&other.name));
            Ok(groups)
        };
        once(&self.listed_groups, list).map(Vec::as_slice)
    }

    pub fn groups(&self) -> Result<&[String], Error> {
        once(&self.groups, || self.group_names(|_| true)).map(Vec::as_slice)
    }

    /// The consumer groups without members.
    pub fn empty_groups(&self) -> Result<&[String], Error> {
        let is_empty = |group: &ListedGroup| group.group_type == GroupType::Consumer && !group.has_members;
        once(&self.empty_groups, || self.group_names(is_empty)).map(Vec::as_slice)
    }

    fn group_names(&self, is_wanted: impl Fn(&ListedGroup) -> bool) -> Result<Vec<String>, Error> {
        let wanted = self.list_groups()?.iter().filter(|group| is_wanted(group));
        Ok(wanted.map(|group| group.name.clone()).collect())
    }

    pub fn describe_topics(&self, topics: &[TopicName]) -> Responses<TopicDescription> {
        self.descriptions.get(topics, |topics| self.admin().describe_topics(topics))
    }

    pub fn topic_configs(&self, topics: &[TopicName]) -> Responses<TopicConfigs> {
        self.configs.get(topics, |topics| self.admin().topic_configs(topics))
    }

    pub fn offsets_of_groups(&self, groups: &[String]) -> Responses<Arc<GroupOffsets>> {
        self.group_offsets.get(groups, |groups| self.read_groups(groups))
    }

    /// The offsets in the group of a route. They have their own request, so that they can be newer than those of other groups.
    pub fn offsets_of_route(&self, group: &str) -> Result<Arc<GroupOffsets>, Error> {
        self.route_offsets.get(&[group.to_owned()], |groups| self.read_groups(groups))?.remove(0)
    }

    /// The stored offset of each group and partition.
    pub fn stored(&self, keys: &[(String, TopicPartition)]) -> Responses<Option<GroupOffset>> {
        self.stored.get(keys, |keys| {
            let keys: Vec<_> = keys.iter().map(|(group, partition)| (group.as_str(), partition)).collect();
            self.client.with_store(|store| store.read(&keys))
        })
    }

    /// The first available offsets.
    pub fn starts(&self, partitions: &[TopicPartition]) -> Responses<NextOffset> {
        self.starts.get(partitions, |partitions| self.admin().partition_offsets(partitions, OffsetQuery::Earliest))
    }

    /// The high watermarks.
    pub fn ends(&self, partitions: &[TopicPartition]) -> Responses<NextOffset> {
        self.ends.get(partitions, |partitions| self.admin().partition_offsets(partitions, OffsetQuery::HighWatermark))
    }

    fn read_groups(&self, groups: &[String]) -> Responses<Arc<GroupOffsets>> {
        Ok(self.admin().offsets_of_groups(groups)?.into_iter().map(|offsets| offsets.map(Arc::new)).collect())
    }
}

fn once<T>(response: &OnceLock<Result<T, Error>>, request: impl FnOnce() -> Result<T, Error>) -> Result<&T, Error> {
    response.get_or_init(request).as_ref().map_err(Clone::clone)
}

/// The responses to one kind of request, by key.
struct Batched<K, T>(Mutex<Batch<K, T>>);

struct Batch<K, T> {
    /// The expected keys, until they are requested.
    pending: BTreeSet<K>,
    responses: BTreeMap<K, Result<T, Error>>,
    /// After the request for the expected keys has failed as a whole, no further one is sent.
    failure: Option<Error>,
}

impl<K: Ord + Clone, T: Clone> Batched<K, T> {
    fn new(expected: BTreeSet<K>) -> Self {
        Self(Mutex::new(Batch { pending: expected, responses: BTreeMap::new(), failure: None }))
    }

    /// Takes results that another response contains.
    fn add(&self, results: impl IntoIterator<Item = (K, Result<T, Error>)>) {
        let mut batch = self.0.lock();
        for (key, result) in results {
            batch.pending.remove(&key);
            batch.responses.entry(key).or_insert(result);
        }
    }

    /// Routes wait for the responses to the expected keys. A request for other keys delays only its own route.
    fn get(&self, keys: &[K], request: impl Fn(&[K]) -> Responses<T>) -> Responses<T> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let mut batch = self.0.lock();
        let Batch { pending, responses, failure } = &mut *batch;
        if !pending.is_empty() {
            pending.extend(keys.iter().filter(|key| !responses.contains_key(key)).cloned());
            *failure = request_all(std::mem::take(pending), &request, responses).err();
        }
        let others: BTreeSet<K> = keys.iter().filter(|key| !responses.contains_key(key)).cloned().collect();
        if !others.is_empty() {
            failure.clone().map_or(Ok(()), Err)?;
            drop(batch);
            let mut found = BTreeMap::new();
            request_all(others, &request, &mut found)?;
            batch = self.0.lock();
            batch.responses.extend(found);
        }
        let missing = || Error::new(ErrorKind::Other, "the response is incomplete");
        keys.iter().map(|key| batch.responses.get(key).cloned().ok_or_else(missing)).collect()
    }
}

/// Sends bounded requests until one fails as a whole.
fn request_all<K: Ord + Clone, T>(
    keys: BTreeSet<K>,
    request: &impl Fn(&[K]) -> Responses<T>,
    responses: &mut BTreeMap<K, Result<T, Error>>,
) -> Result<(), Error> {
    for chunk in Vec::from_iter(keys).chunks(KEYS_MAX) {
        responses.extend(chunk.iter().cloned().zip(request(chunk)?));
    }
    Ok(())
}

/// The clients of one cluster. Clones share them.
#[derive(Clone)]
pub(super) struct Client(Arc<Connections>);

struct Connections {
    access: Arc<dyn ClusterAccess>,
    config: ClusterConfig,
    admin: Arc<dyn ClusterAdmin>,
    /// The offset stores that no thread uses now. There is at most one for each thread of the pool.
    idle_stores: Mutex<Vec<Box<dyn OffsetStore>>>,
}

impl Client {
    /// Connects with the first request.
    pub fn new(access: &Arc<dyn ClusterAccess>, config: &ClusterConfig) -> Result<Self, Error> {
        let admin = access.admin(config)?;
        let connections =
            Connections { access: access.clone(), config: config.clone(), admin, idle_stores: Mutex::default() };
        Ok(Self(Arc::new(connections)))
    }

    fn with_store<T>(&self, work: impl FnOnce(&mut dyn OffsetStore) -> T) -> Result<T, Error> {
        let idle = || self.0.idle_stores.lock();
        let store = idle().pop();
        let mut store = store.map_or_else(|| self.0.access.offset_store(&self.0.config), Ok)?;
        let result = work(&mut *store);
        idle().push(store);
        Ok(result)
    }
}

impl OffsetStore for Client {
    fn read(&mut self, keys: &[(&str, &TopicPartition)]) -> Vec<Result<Option<GroupOffset>, Error>> {
        self.with_store(|store| store.read(keys)).unwrap_or_else(|error| vec![Err(error); keys.len()])
    }

    fn commit(&mut self, offsets: &[(&str, &TopicPartition, GroupOffset)]) -> Vec<Result<(), Error>> {
        self.with_store(|store| store.commit(offsets)).unwrap_or_else(|error| vec![Err(error); offsets.len()])
    }

    fn read_all(&mut self, group: &str) -> Result<GroupOffsets, Error> {
        self.with_store(|store| store.read_all(group))?
    }

    fn renew(&mut self, group: &str, topic: &TopicName) -> Result<(), Error> {
        self.with_store(|store| store.renew(group, topic))?
    }
}

impl SyncCluster for Cluster {
    fn admin(&self) -> &dyn ClusterAdmin {
        self.admin()
    }

    fn reader(&self, task: &'static str, target: &Self, isolation_level: IsolationLevel) -> Result<Reader, Error> {
        self.reader(task, target, isolation_level)
    }

    fn offsets_of_route(&self, group: &str) -> Result<Arc<GroupOffsets>, Error> {
        self.offsets_of_route(group)
    }

    fn starts(&self, partitions: &[TopicPartition]) -> Responses<NextOffset> {
        self.starts(partitions)
    }

    fn current_ends(&self, partitions: &[TopicPartition]) -> Responses<NextOffset> {
        self.fresh().ends(partitions)
    }
}

#[cfg(test)]
impl From<&kafka_core::fake::FakeCluster> for Cluster {
    fn from(cluster: &kafka_core::fake::FakeCluster) -> Self {
        let config =
            ClusterConfig { name: "fake".parse().unwrap(), properties: common::config::ClientProperties::default() };
        let access: Arc<dyn ClusterAccess> =
            Arc::new(kafka_core::fake::FakeClients::new([(config.name.clone(), cluster.clone())]));
        Self::new(Client::new(&access, &config).unwrap(), Expected::default())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn calls_for(key_count: usize) -> usize {
        let keys = Vec::from_iter(0..key_count);
        let calls = Cell::new(0);
        let request = |chunk: &[usize]| -> Responses<usize> {
            calls.set(calls.get() + 1);
            Ok(chunk.iter().copied().map(Ok).collect())
        };
        let results = Batched::<usize, usize>::new(BTreeSet::new()).get(&keys, request).unwrap();
        assert_eq!(Vec::from_iter(results.into_iter().map(Result::unwrap)), keys);
        calls.get()
    }

    #[test]
    fn a_result_from_another_response_is_not_requested() {
        let batched = Batched::new(BTreeSet::from([1, 2]));
        batched.add([(1, Ok("listed"))]);
        let request = |keys: &[u8]| -> Responses<&str> {
            assert_eq!(keys, [2, 3]);
            Ok(vec![Ok("requested"); 2])
        };
        assert_eq!(batched.get(&[1, 2, 3], request), Ok(vec![Ok("listed"), Ok("requested"), Ok("requested")]));
    }

    #[test]
    fn ten_times_the_partitions_need_no_further_call_up_to_the_limit() {
        assert_eq!([0, 600, 6_000, KEYS_MAX + 1].map(calls_for), [0, 1, 1, 2]);
    }
}
