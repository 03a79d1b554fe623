//! The handle of a cluster in memory: what a test arranges and looks at. Panics on a topic that is not there, since
//! that is a mistake of the test.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::ids::{Partition, TopicId, TopicName, TopicPartition};
use common::offsets::NextOffset;
use parking_lot::{Mutex, MutexGuard};

use crate::client::acl::Acl;
use crate::client::admin::GroupMember;
use crate::client::offsets::GroupOffset;
use crate::client::record::Record;
use crate::error::ErrorKind;
use crate::fake::batches::Numbered;
use crate::fake::faults::{CommitFault, Dice, Faults};
use crate::fake::link::Link;
use crate::fake::log::{Log, StoredRecord};
use crate::fake::offsets::store;
use crate::fake::state::{Group, State, Topic};

/// The producer of all transactions.
const SOME_PRODUCER: i64 = 900;

/// A cluster in memory. Cloning it makes another handle to the same cluster.
#[derive(Clone, Debug)]
pub struct FakeCluster {
    state: Arc<Mutex<State>>,
    link: Option<Arc<dyn Link>>,
}

impl FakeCluster {
    /// A cluster without topics, with this id.
    pub fn new(cluster_id: &str) -> Self {
        Self { state: Arc::new(Mutex::new(State::new(cluster_id.to_owned()))), link: None }
    }

    /// Like `new`, but it returns batches as they were written, as Kafka does. Other clusters cut them anew, so that tests
    /// can change single records.
    pub fn keeping_batches(cluster_id: &str) -> Self {
        let cluster = Self::new(cluster_id);
        cluster.state().keeps_batches = true;
        cluster
    }

    /// A handle whose clients reach the cluster over this link.
    #[must_use]
    pub fn through(&self, link: Arc<dyn Link>) -> Self {
        Self { state: self.state.clone(), link: Some(link) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        state.is_link_down = self.link.as_ref().is_some_and(|link| link.is_down());
        state
    }

    /// The state as one request finds it: a request that the link loses finds the cluster unreachable.
    pub(super) fn request(&self, api: &'static str) -> MutexGuard<'_, State> {
        let is_lost = self.link.as_ref().is_some_and(|link| link.loses(api));
        let mut state = self.state();
        state.is_link_down |= is_lost;
        state
    }

    pub(super) fn holds_writes(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.holds_writes())
    }

    /// Creates a topic, with a new id even if the name was used before.
    pub fn create_topic(&self, topic: &str, partitions: u32) -> TopicId {
        let name = name(topic);
        let mut state = self.state();
        assert!(!state.topics.contains_key(&name), "topic {name} exists");
        state.create(&name, partitions, Default::default());
        state.topics[&name].id
    }

    /// Deletes a topic and the offsets that groups hold of it.
    pub fn delete_topic(&self, topic: &str) {
        self.state().delete(&name(topic));
    }

    /// Grows a topic to `partitions` in all.
    pub fn grow_topic(&self, topic: &str, partitions: u32) {
        self.topic(topic, |topic| topic.logs.resize_with(partitions as usize, Log::new));
    }

    /// Sets one setting of a topic.
    pub fn set_config(&self, topic: &str, key: &str, value: &str) {
        self.topic(topic, |topic| topic.configs.insert(key.to_owned(), value.to_owned()));
    }

    /// Replaces all settings that a topic has of its own.
    pub fn replace_configs(&self, topic: &str, configs: BTreeMap<String, String>) {
        self.topic(topic, |topic| topic.configs = configs);
    }

    /// Sets what topics have that do not set it themselves, as a broker's settings do.
    pub fn set_default_config(&self, key: &str, value: &str) {
        self.state().defaults.insert(key.to_owned(), value.to_owned());
    }

    /// Sets a server property that is no default for topics.
    pub fn set_broker_config(&self, key: &str, value: &str) {
        self.state().broker_configs.insert(key.to_owned(), value.to_owned());
    }

    /// The settings that a topic has of its own.
    pub fn own_configs(&self, topic: &str) -> BTreeMap<String, String> {
        self.topic(topic, |topic| topic.configs.clone())
    }

    /// The topic's id, if it is there.
    pub fn topic_id(&self, topic: &str) -> Option<TopicId> {
        self.state().topics.get(&name(topic)).map(|topic| topic.id)
    }

    /// Appends a record and returns its offset; the record's own offset counts for nothing.
    pub fn append(&self, topic: &str, partition: u32, record: &Record<'_>) -> i64 {
        self.log(topic, partition, |log| log.append(record))
    }

    /// Appends a record of a key and a value at a time.
    pub fn append_text(&self, topic: &str, partition: u32, key: &str, value: &str, timestamp_ms: i64) -> i64 {
        let key = Some(key.as_bytes());
        let value = Some(value.as_bytes());
        let record =
            Record { offset: 0, leader_epoch: None, timestamp_ms: Some(timestamp_ms), key, value, headers: &[] };
        self.append(topic, partition, &record)
    }

    /// Appends a record of another log with a producer id and a sequence, as a worker does.
    pub fn append_copy(&self, topic: &str, partition: u32, record: &StoredRecord, number: Numbered) -> i64 {
        self.log(topic, partition, |log| log.append_numbered(&record.as_record(), Some(number)))
    }

    /// Appends a control record: an offset without a record for readers.
    pub fn append_control(&self, topic: &str, partition: u32) -> i64 {
        self.log(topic, partition, |log| log.append_control(SOME_PRODUCER))
    }

    /// Leaves a hole, as compaction does: the next record is appended at `end`.
    pub fn skip_to(&self, topic: &str, partition: u32, end: i64) {
        self.log(topic, partition, |log| log.skip_to(end));
    }

    /// Deletes the records below an offset, as retention does.
    pub fn delete_records(&self, topic: &str, partition: u32, before: i64) {
        self.log(topic, partition, |log| log.delete_before(before));
    }

    /// Loses the records from an offset on, as an unclean leader election does.
    pub fn truncate(&self, topic: &str, partition: u32, end: i64) {
        self.log(topic, partition, |log| log.truncate_to(end));
    }

    /// Elects a new leader, which loses nothing: what is appended from now on has the next leader epoch.
    pub fn elect_leader(&self, topic: &str, partition: u32) {
        self.log(topic, partition, |log| log.truncate_to(log.end));
    }

    /// Forgets the sequence numbers of all producers of a partition, as a broker does a day after their last record.
    pub fn forget_producers(&self, topic: &str, partition: u32) {
        self.log(topic, partition, |log| log.producers.forget());
    }

    /// Refuses all further batches of the producers that a partition knows, as some brokers do when they have forgotten
    /// them.
    pub fn refuse_known_producers(&self, topic: &str, partition: u32) {
        self.log(topic, partition, |log| log.refused_producers.extend(log.producers.ids()));
    }

    /// Whether a partition refuses each producer id, like a broker that accepts only those that it has allocated.
    pub fn refuse_all_producers(&self, topic: &str, partition: u32, refuses: bool) {
        self.log(topic, partition, |log| log.refuses_all_producers = refuses);
    }

    /// Whether the next batch of a partition is refused, as by a broker that lacks replicas. Those after it may be
    /// accepted.
    pub fn fail_next_batch(&self, topic: &str, partition: u32, fails: bool) {
        self.log(topic, partition, |log| log.fails_next = fails);
    }

    /// Stores the records of further batches with another key, like a proxy that encrypts them.
    pub fn alter_batches(&self, topic: &str, partition: u32) {
        self.log(topic, partition, |log| log.alters = true);
    }

    /// Returns batches with changed headers, like a broker that does not store them.
    pub fn change_headers(&self, topic: &str, partition: u32, change: fn(&mut crate::batch::Header)) {
        self.log(topic, partition, |log| log.change_header = change);
    }

    /// Removes a record, as compaction does.
    pub fn compact_away(&self, topic: &str, partition: u32, offset: i64) {
        self.log(topic, partition, |log| log.hollow_out(offset..offset + 1));
    }

    /// Opens a transaction: what is appended from now on stays hidden.
    pub fn open_transaction(&self, topic: &str, partition: u32) {
        self.log(topic, partition, |log| log.open_since = Some(log.end));
    }

    /// Ends the open transaction with a control record; an aborted one's records are never seen.
    pub fn end_transaction(&self, topic: &str, partition: u32, is_committed: bool) {
        self.log(topic, partition, |log| {
            let begin = log.open_since.take().expect("a transaction is open");
            if !is_committed && begin < log.end {
                log.hollow_out(begin..log.end);
                log.aborted.push((begin..log.end, SOME_PRODUCER));
            }
            log.append_control(SOME_PRODUCER);
        });
    }

    /// The first offset the partition still has.
    pub fn start(&self, topic: &str, partition: u32) -> NextOffset {
        self.log(topic, partition, |log| NextOffset(log.start))
    }

    /// One past the partition's last record.
    pub fn end(&self, topic: &str, partition: u32) -> NextOffset {
        self.log(topic, partition, |log| NextOffset(log.end))
    }

    /// All records of a partition, those of open transactions included.
    pub fn records(&self, topic: &str, partition: u32) -> Vec<StoredRecord> {
        self.records_from(topic, partition, 0)
    }

    /// The same, from an offset on.
    pub fn records_from(&self, topic: &str, partition: u32, offset: i64) -> Vec<StoredRecord> {
        self.log(topic, partition, |log| log.records_from(offset).cloned().collect())
    }

    /// Whether reading and writing a topic is denied. A topic denied both is hidden.
    pub fn set_denied(&self, topic: &str, read: bool, write: bool) {
        let name = name(topic);
        let mut state = self.state();
        let State { read_denied, write_denied, .. } = &mut *state;
        for (is_denied, names) in [(read, read_denied), (write, write_denied)] {
            if is_denied {
                names.insert(name.clone())
            } else {
                names.remove(&name)
            };
        }
    }

    /// Whether writing markers and deleting records is denied.
    pub fn set_log_operations_denied(&self, denied: bool) {
        self.state().log_operations_denied = denied;
    }

    /// Appends markers as if the request of the first one had had more, and were still in progress.
    pub fn continue_first_markers(&self, topic: &str, partition: u32, count: usize) {
        self.log(topic, partition, |log| {
            let Some((&first, &(epoch, _))) = log.markers.first_key_value() else { return };
            for _ in 0..count {
                let next = log.markers.values().rfind(|(own, _)| *own == epoch).map_or(0, |(_, last)| last + 1);
                let _ = log.append_marker(log.controls[&first], (epoch, next));
            }
        });
    }

    /// Leaves out the next marker for this offset, and writes the others of its request.
    pub fn drop_marker_once(&self, topic: &str, partition: u32, offset: i64) {
        self.log(topic, partition, |log| log.dropped_marker = Some(offset));
    }

    /// Removes markers before the last offset, as the log cleaner does. Returns how many stay because their producer
    /// has no records.
    pub fn clean_markers(&self, topic: &str, partition: u32) -> usize {
        self.log(topic, partition, |log| {
            let last = log.end - 1;
            log.controls.retain(|offset, producer| *offset == last || log.producers.has_only_markers(*producer));
            log.markers.retain(|offset, _| log.controls.contains_key(offset));
            log.markers.range(..last).count()
        })
    }

    /// Whether the partition has a marker that was meant for an earlier offset.
    pub fn has_late_marker(&self, topic: &str, partition: u32) -> bool {
        self.log(topic, partition, |log| log.markers.iter().any(|(offset, (_, epoch))| i64::from(*epoch) < *offset))
    }

    /// Whether creating and changing topics is denied.
    pub fn set_create_denied(&self, denied: bool) {
        self.state().create_denied = denied;
    }

    /// Refuses a setting of topics from now on, whatever its value.
    pub fn refuse_config(&self, key: &str) {
        self.state().refused_configs.insert(key.to_owned());
    }

    /// Whether the cluster lacks the requests that describe and change topics, as librdkafka's mock cluster does.
    pub fn set_admin_calls_missing(&self, missing: bool) {
        self.state().lacks_admin_calls = missing;
    }

    /// Sets the fingerprint of the secrets that clients need.
    pub fn set_secrets(&self, fingerprint: Option<u64>) {
        self.state().secrets = fingerprint;
    }

    pub(super) fn secrets(&self) -> Option<u64> {
        self.state().secrets
    }

    /// Replaces all ACLs. From then on, the cluster has an authorizer.
    pub fn set_acls(&self, acls: impl IntoIterator<Item = Acl>) {
        self.state().acls = Some(acls.into_iter().collect());
    }

    /// All ACLs, in order.
    pub fn acls(&self) -> Vec<Acl> {
        self.state().acls.iter().flatten().cloned().collect()
    }

    /// Whether no broker can be reached.
    pub fn set_unreachable(&self, unreachable: bool) {
        self.state().is_unreachable = unreachable;
    }

    /// How often batch clients have waited for this cluster. For a `Reader`, these are its sequential round trips.
    pub fn waiting_polls(&self) -> u64 {
        self.state().waiting_polls
    }

    /// The size of all batches that batch clients have fetched from this cluster.
    pub fn fetched_bytes(&self) -> usize {
        self.state().fetched_bytes
    }

    /// Nothing is read, written or acknowledged from now on, without any error.
    pub fn stall(&self) {
        self.state().is_stalled = true;
    }

    /// Ends `stall`.
    pub fn unstall(&self) {
        self.state().is_stalled = false;
    }

    /// As `stall`, for one partition: its leader does not respond.
    pub fn stall_partition(&self, topic: &str, partition: u32) {
        self.state().stalled.insert(topic_partition(topic, partition));
    }

    /// Ends `stall_partition`.
    pub fn unstall_partition(&self, topic: &str, partition: u32) {
        self.state().stalled.remove(&topic_partition(topic, partition));
    }

    /// Starts drawing faults, from the beginning of their seed.
    pub fn set_faults(&self, faults: Faults) {
        let mut state = self.state();
        state.dice = Dice::new(faults.seed);
        state.faults = faults;
    }

    /// Refuses, once, the record that is produced to this partition with this source offset.
    pub fn refuse_record(&self, topic: &str, partition: u32, source_offset: i64, kind: ErrorKind) {
        self.state().refusals.insert((topic_partition(topic, partition), source_offset), kind);
    }

    /// Lets the next commit fail; several calls line up.
    pub fn fail_commit(&self, fault: CommitFault) {
        self.state().commit_faults.push_back(fault);
    }

    /// Applies the delayed commits in their order. Returns the number of their offsets.
    pub fn store_late_commits(&self) -> usize {
        let mut state = self.state();
        let late = std::mem::take(&mut state.late_commits);
        for (group, partition, offset) in &late {
            // No client receives the result.
            let _ = store(&mut state, group, partition, offset);
        }
        late.len()
    }

    /// Lets the batches arrive that closed connections have left on their way.
    pub fn store_late_batches(&self) {
        let mut state = self.state();
        for (partition, write) in std::mem::take(&mut state.late_batches) {
            // No client receives the result.
            let _ = state.serve_write(&partition, &write);
        }
    }

    /// Sets the live members of a group.
    pub fn set_members(&self, group: &str, members: Vec<GroupMember>) {
        self.group(group, |group| group.members = members.into_iter().map(|member| (member, None)).collect());
    }

    /// Whether the group is denied to us.
    pub fn set_group_denied(&self, group: &str, denied: bool) {
        self.group(group, |group| group.is_denied = denied);
    }

    /// What a group holds of a partition.
    pub fn group_offset(&self, group: &str, topic: &str, partition: u32) -> Option<GroupOffset> {
        self.group(group, |group| group.offsets.get(&topic_partition(topic, partition)).cloned())
    }

    /// Forgets an offset, as a broker does that nobody stores again for `offsets.retention.minutes`.
    pub fn forget_group_offset(&self, group: &str, topic: &str, partition: u32) {
        self.group(group, |group| group.offsets.remove(&topic_partition(topic, partition)));
    }

    /// Stores an offset as a foreign tool would, past all checks.
    pub fn set_group_offset(&self, group: &str, topic: &str, partition: u32, offset: GroupOffset) {
        self.group(group, |group| group.offsets.insert(topic_partition(topic, partition), offset));
    }

    pub(super) fn topic<T>(&self, topic: &str, change: impl FnOnce(&mut Topic) -> T) -> T {
        change(self.state().topics.get_mut(&name(topic)).expect("the topic is there"))
    }

    pub(super) fn log<T>(&self, topic: &str, partition: u32, change: impl FnOnce(&mut Log) -> T) -> T {
        change(self.state().log_mut(&topic_partition(topic, partition)).expect("the partition is there"))
    }

    pub(super) fn group<T>(&self, group: &str, change: impl FnOnce(&mut Group) -> T) -> T {
        change(self.state().groups.entry(group.to_owned()).or_default())
    }
}

fn name(topic: &str) -> TopicName {
    TopicName::new(topic).expect("a legal topic name")
}

pub(super) fn topic_partition(topic: &str, partition: u32) -> TopicPartition {
    TopicPartition::new(name(topic), Partition(partition))
}
