//! The producers and consumers of one migration, on real Kafka. They tell the model what they write and read, and
//! never use Replisome.

mod consumers;
mod side_topics;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::{Duration, UNIX_EPOCH};

use replisome_tests::random::Random;
use replisome_tests::socket_client::{Member, SocketClient, TransactionalProducer};
use replisome_tests::wait;

use super::choices::{Choice, Choices};
use super::client::{self, Transaction};
use super::filter;
use super::model::{Consumer, Harm, Model, Offsets, Quantity, Record, RecordId, Topic, Write};
use super::schemas::{Registries, Serializers};
use super::setup::{
    COMPACTION, LARGE_RECORD_BYTES, OLD_RECORD_AGE_MS, PARTITIONS, SHORT_RETENTION, Setting, SideTopic,
};
use super::site::{Route, Site};
use super::steps::Action;
use super::variations::Variation::Namesake;

pub use consumers::Until;

const CLEANUP_TIMEOUT: Duration = Duration::from_secs(180);
const CLEANUP_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Time for a setting to do harm at a target that must not get it. The leader reads settings every 10 s.
const SETTING_DELAY: Duration = Duration::from_secs(11);
/// The keys from here on are written again and again.
const HOT_KEY: i32 = 996;
/// Keys that are written only once.
const LARGE_KEY: i32 = 900;
const TRANSACTION_KEYS: [i32; 2] = [902, 903];
/// The only record of the other topic.
const OTHER_RECORD: RecordId = 1_000_000;
const OVERWRITES: usize = 300;

pub struct Applications<'a> {
    pub model: Model,
    /// Whether the second group stays at the source of a switch.
    is_mover_staying: bool,
    side_models: BTreeMap<SideTopic, Model>,
    choices: &'a Choices,
    clients: [SocketClient; 3],
    serializers: Serializers<'a>,
    random: Random,
    producers: Vec<Instance>,
    consumers: BTreeMap<(Consumer, Site), Offsets>,
    members: BTreeMap<(Consumer, Site), Member>,
    is_group_resting: bool,
    /// The open transaction at west. The model gets its records at the commit.
    open_transaction: Option<(TransactionalProducer, Vec<Write>)>,
    next_id: RecordId,
    next_key: i32,
}

/// A running producer. `Write` explains the fields.
#[derive(Clone, Copy)]
struct Instance {
    origin: Site,
    site: Site,
    run: u32,
}

#[derive(Clone, Copy)]
enum Update {
    Put(i32),
    PutLarge(i32),
    Delete(i32),
}

impl<'a> Applications<'a> {
    pub fn new(choices: &'a Choices, brokers: [&str; 3], registries: &'a Registries) -> Self {
        let mut consumers = vec![(Consumer::Group, Site::West), (Consumer::External, Site::West)];
        if choices.has(Choice::Aggregate) {
            consumers.push((Consumer::Group, Site::North));
        }
        Self {
            model: Model::default(),
            is_mover_staying: false,
            side_models: BTreeMap::new(),
            choices,
            clients: brokers.map(client::connect),
            serializers: Serializers::new(choices, registries),
            random: Random::new(choices.seed),
            producers: choices.origins().iter().map(|&origin| Instance { origin, site: origin, run: 0 }).collect(),
            consumers: consumers.into_iter().map(|consumer| (consumer, Offsets::new())).collect(),
            members: BTreeMap::new(),
            is_group_resting: false,
            open_transaction: None,
            next_id: 0,
            next_key: 0,
        }
    }

    /// Returns what it has done, in one line.
    pub fn act(&mut self, action: Action) -> String {
        match action {
            Action::CreateTopic { site, partitions } => self.create_topic(site, partitions),
            Action::CreateOtherTopic(site) => self.create_other_topic(site),
            Action::CreateSideTopic(topic, site) => self.create_side_topic(topic, site),
            Action::DeleteOtherTopic => {
                let topic = self.choices.other_topic(Site::West);
                self.client(Site::West).delete_topic(&topic);
                format!("delete {topic} at west")
            }
            Action::Produce { is_old } => self.produce(if is_old { OLD_RECORD_AGE_MS } else { 0 }),
            Action::ProduceLarge => {
                format!("produce large {}", self.write(&[Update::PutLarge(LARGE_KEY)], 0, Transaction::None))
            }
            Action::BeginTransaction => {
                let written =
                    self.write_as(self.producers[0], &TRANSACTION_KEYS.map(Update::Put), 0, Transaction::LeaveOpen);
                format!("produce {written} in an open transaction")
            }
            Action::CommitTransaction => self.commit_transaction(),
            Action::EvolveSchema => self.evolve_schemas(),
            Action::EvolveAtSource(route) => self.serializers.evolve_at_source(route),
            Action::Overwrite => {
                format!(
                    "produce {} with one key",
                    self.write(&[Update::Put(HOT_KEY); OVERWRITES], 0, Transaction::None)
                )
            }
            Action::AddProducer(site) => {
                self.producers.push(Instance { origin: Site::West, site, run: self.new_run() });
                format!("start producer 1 at {site}")
            }
            Action::MoveProducer { index, site, has_waited } => {
                self.producers[index].site = site;
                if !has_waited {
                    self.producers[index].run = self.new_run();
                }
                format!("move producer {index} to {site}")
            }
            Action::Consume => self.consume_all(),
            Action::CatchUp(consumer, site) => {
                self.consume(consumer, site, Until::End);
                format!("consume all: {}", self.position(consumer, site))
            }
            Action::KeepMoverRunning => {
                self.is_mover_staying = true;
                "keep Mover running during the switch".to_owned()
            }
            Action::RestMover => self.rest_mover(),
            Action::RestartMover(site) => self.restart_mover(site),
            Action::ResetMover => self.reset_mover(),
            Action::DeleteMover => self.delete_mover(),
            Action::Drill => self.drill(),
            Action::AwaitStandby => self.await_standby(),
            Action::CommitMirrorGroup => {
                let (client, topic) = self.at(Site::West);
                client.commit_in(&self.choices.mirror_group(), None, &topic, &client.start_offsets(&topic));
                format!("commit the start offsets at west for group {}", self.choices.mirror_group())
            }
            Action::AwaitCleaner => self.await_cleaner(),
            Action::AwaitRetention => {
                for &origin in self.choices.origins() {
                    self.model.on_expiry(origin, i64::MAX);
                    wait::until_true("retention deletes the records", CLEANUP_TIMEOUT, || {
                        wait::pass(CLEANUP_POLL_INTERVAL);
                        self.read(origin).is_empty()
                    });
                }
                "wait until retention has deleted them".to_owned()
            }
            Action::CutSources => {
                for &origin in self.choices.origins() {
                    self.model.on_expiry(origin, i64::MAX);
                    let (client, topic) = self.at(origin);
                    client.delete_records(&topic, &client.end_offsets(&topic));
                }
                "delete these records".to_owned()
            }
            Action::Purge => {
                self.model.on_purge(Site::West);
                self.is_group_resting = true;
                let (client, topic) = self.at(Site::West);
                client.delete_records(&topic, &client.end_offsets(&topic));
                "purge all records at west".to_owned()
            }
            Action::RecreateTarget => self.recreate_topic(Site::East),
            Action::CutTarget => {
                let last = self.read(Site::East).iter().map(|record| (record.partition, record.offset)).collect();
                let (client, topic) = self.at(Site::East);
                client.delete_records(&topic, &last);
                format!("delete the records at east before {last:?}")
            }
            Action::ShortenRetention => {
                for &site in self.choices.owned_sites() {
                    self.model.on_expiry(site, now_ms() - OLD_RECORD_AGE_MS / 2);
                }
                self.configure(&[SHORT_RETENTION])
            }
            Action::EnableCompaction => {
                for &site in self.choices.owned_sites() {
                    self.model.topics.entry(site).or_default().is_compacted = true;
                }
                self.configure(&COMPACTION)
            }
            Action::AddPartition => self.add_partition(),
        }
    }

    pub fn client(&self, site: Site) -> &SocketClient {
        &self.clients[site as usize]
    }

    pub fn has_open_transaction(&self) -> bool {
        self.open_transaction.is_some()
    }

    fn recreate_topic(&self, site: Site) -> String {
        let (client, topic) = self.at(site);
        let partitions = client.partitions(&topic);
        client.delete_topic(&topic);
        client.create_topic(&topic, partitions, &self.choices.topic_settings(site));
        format!("delete {topic} at {site}, and create it again")
    }

    /// Moves the applications of the route's source to its target. `external` has the new offsets outside Kafka.
    pub fn move_along(&mut self, route: Route, external: Option<Offsets>) -> String {
        for producer in self.producers.iter_mut().filter(|producer| producer.site == route.source) {
            producer.site = route.target;
        }
        let mut done = vec![format!("move to {}", route.target)];
        for group in self.leaving_groups(route) {
            done.push(self.move_group(group, route.target));
        }
        if let Some(offsets) = external {
            done.push(self.move_consumer(Consumer::External, route.target, offsets));
        }
        done.join("; ")
    }

    fn new_run(&self) -> u32 {
        self.producers.iter().map(|producer| producer.run + 1).max().unwrap_or(0)
    }

    pub fn check_log(&mut self, site: Site) {
        let (client, topic) = self.at(site);
        let (mut log, mut repairs) =
            client::read_with_repairs(client, &topic, self.serializers.deserializer(site, &topic));
        if site == Site::North {
            repairs.extend(self.model.take_copied_repairs(&mut log));
        }
        self.model.on_repairs(site, repairs);
        self.model.check_log(site, &log);
    }

    /// Unlike `check_log`, it leaves out the harms that a remedy can still undo.
    pub fn check_duplicates(&mut self, site: Site) {
        let mut seen = BTreeSet::new();
        for record in self.read(site).into_iter().filter(|record| !seen.insert(record.id)) {
            self.model.add(site, Harm::Duplicated, record.id);
        }
    }

    /// The operator means to copy the other topic too, so both sites must have its record once. It passes all filters.
    pub fn check_second_topic(&self) -> Result<(), String> {
        for site in [Site::West, Site::East] {
            let topic = self.choices.other_topic(site);
            let records = self.client(site).read(&topic).len();
            if records != 1 {
                return Err(format!("topic {topic} at {site} has {records} records instead of 1"));
            }
        }
        Ok(())
    }

    /// The other topic belongs at east alone by now, unless each site has its own.
    pub fn check_other_topic(&mut self) {
        if self.choices.varies(Namesake) {
            for site in [Site::West, Site::East] {
                let records = self.client(site).read(&self.choices.other_topic(site));
                if !records.into_iter().map(|record| record.value).eq([Some(site.to_string().into_bytes())]) {
                    self.model.add(site, Harm::Overwritten, OTHER_RECORD);
                }
            }
        } else if self.client(Site::West).partitions(&self.choices.other_topic(Site::West)) > 0 {
            self.model.add(Site::West, Harm::ForeignTopic, OTHER_RECORD);
        }
        let is_deleted = self.choices.has(Choice::DeletedTopic) && self.choices.has(Choice::DeleteOnDelete);
        if !is_deleted && self.client(Site::East).partitions(&self.choices.other_topic(Site::East)) == 0 {
            self.model.add(Site::East, Harm::Lost, OTHER_RECORD);
        }
    }

    /// The purged records that the sites still have.
    pub fn unpurged(&self) -> Vec<(Site, RecordId)> {
        let of_site = |&site: &Site| self.read(site).into_iter().map(move |record| (site, record.id));
        self.choices.sites().iter().flat_map(of_site).filter(|(_, id)| self.model.is_purged(*id)).collect()
    }

    pub fn is_left_out(&self, route: Route, partition: i32, offset: i64) -> bool {
        self.model.is_left_out(route, &self.read(route.source), partition, offset)
    }

    pub fn count(&self, quantity: Quantity, route: Route) -> RangeInclusive<usize> {
        self.model.count(quantity, route, &self.read(route.target))
    }

    pub fn check_recovered(&mut self, site: Site, topic: &str) {
        let log = client::read(self.client(site), topic, self.serializers.deserializer(site, topic));
        self.model.check_recovered(site, &log);
    }

    fn read(&self, site: Site) -> Vec<Record> {
        let (client, topic) = self.at(site);
        client::read(client, &topic, self.serializers.deserializer(site, &topic))
    }

    fn create_topic(&mut self, site: Site, partitions: i32) -> String {
        let settings = self.choices.first_settings(site);
        let (client, name) = self.at(site);
        client.create_topic(&name, partitions, &settings);
        if self.choices.origins().contains(&site) {
            let routes = self.choices.routes();
            let outgoing = routes.iter().filter(|route| route.source == site);
            let topic = Topic {
                partitions,
                is_compacted: self.choices.is_compacted(),
                drops_tombstones: self.choices.has(Choice::ShortTombstones),
                has_broker_time: self.choices.has(Choice::LogAppendTime),
                readers: outgoing.flat_map(|route| route.downstream(&routes)).chain([site]).collect(),
            };
            self.model.topics.insert(site, topic);
        }
        format!("create {name} at {site} with {partitions} partitions and {}", listed(&settings))
    }

    fn create_other_topic(&self, site: Site) -> String {
        let topic = self.choices.other_topic(site);
        self.client(site).create_topic(&topic, 1, &self.choices.common_settings(site));
        let value = Some(String::new());
        let record =
            Record { id: OTHER_RECORD, key: String::new(), value, timestamp: now_ms(), partition: 0, offset: 0 };
        let serialize = |_: &Record| (b"key".to_vec(), Some(site.to_string().into_bytes()));
        client::produce(self.client(site), &topic, &mut [record], serialize, None);
        format!("create {topic} at {site}")
    }

    fn configure(&self, settings: &[Setting]) -> String {
        let sites = self.choices.owned_sites();
        for site in sites {
            let (client, topic) = self.at(*site);
            client.configure(&topic, settings);
        }
        wait::pass(SETTING_DELAY);
        format!("set {} at {sites:?}, and wait {SETTING_DELAY:?}", listed(settings))
    }

    fn add_partition(&mut self) -> String {
        let sites = if self.choices.has(Choice::Unmanaged) { self.choices.sites() } else { self.choices.owned_sites() };
        for site in sites {
            let (client, topic) = self.at(*site);
            client.grow(&topic, PARTITIONS + 1);
            if let Some(topic) = self.model.topics.get_mut(site) {
                topic.partitions = topic.partitions.max(PARTITIONS + 1);
            }
        }
        format!("grow the topic to {} partitions at {sites:?}", PARTITIONS + 1)
    }

    fn evolve_schemas(&mut self) -> String {
        let mut registered = Vec::new();
        for &Instance { origin, site, .. } in &self.producers {
            registered.push(self.serializers.evolve(origin, site));
        }
        format!("register {}", registered.join(" and "))
    }

    /// Of the eight keys of one call, the next one replaces two, and deletes two if the topic is compacted.
    fn produce(&mut self, age_ms: i64) -> String {
        self.produce_side_topics();
        let first = self.next_key;
        self.next_key += 6;
        let mut updates = Vec::from_iter((first..first + 8).map(Update::Put));
        if self.choices.is_compacted() && first > 0 {
            updates.extend((first - 2..first).map(Update::Delete));
        }
        let age = if age_ms > 0 { format!(", {} minutes old", age_ms / 60_000) } else { String::new() };
        if !self.choices.is_transactional() {
            return format!("produce {}{age}", self.write(&updates, age_ms, Transaction::None));
        }
        let aborted = self.write(&updates[..2], age_ms, Transaction::Abort);
        format!("abort {aborted}, commit {}{age}", self.write(&updates, age_ms, Transaction::Commit))
    }

    /// Each producer writes these updates, with the keys of its origin. Returns the ids of the records as text.
    fn write(&mut self, updates: &[Update], age_ms: i64, transaction: Transaction) -> String {
        let producers = self.producers.clone().into_iter();
        Vec::from_iter(producers.map(|instance| self.write_as(instance, updates, age_ms, transaction))).join(" and ")
    }

    fn write_as(&mut self, instance: Instance, updates: &[Update], age_ms: i64, transaction: Transaction) -> String {
        let Instance { origin, site, run } = instance;
        let ids = self.next_id..self.next_id + updates.len() as RecordId;
        self.next_id = ids.end;
        let (client, topic) = self.at(site);
        let partitions = client.partitions(&topic);
        let mut records = Vec::from_iter(updates.iter().zip(ids.clone()).map(|(update, id)| Record {
            id,
            key: format!("{origin}{}", update.key()),
            value: update.value(id),
            timestamp: now_ms() - age_ms,
            partition: update.key() % partitions,
            offset: 0,
        }));
        let serialize = |record: &Record| self.serializers.serialize(origin, site, record);
        let mut producer = (transaction != Transaction::None).then(|| client::begin(client, &topic, &records));
        let has_broker_time = client::produce(client, &topic, &mut records, serialize, producer.as_mut());
        let writes = Vec::from_iter(records.into_iter().zip(updates).map(|(record, update)| {
            let dropped_for = filter::dropped_for(self.choices, site, &record);
            Write { origin, site, run, key_hash: update.key(), has_broker_time, dropped_for, record }
        }));
        match (producer, transaction) {
            (None, _) => self.on_writes(writes),
            (Some(producer), Transaction::LeaveOpen) => self.open_transaction = Some((producer, writes)),
            (Some(producer), Transaction::Abort) => client::end(client, &topic, producer, transaction, self.choices),
            (Some(producer), _) => {
                client::end(client, &topic, producer, transaction, self.choices);
                self.on_writes(writes);
            }
        }
        format!("records {ids:?} at {site}")
    }

    fn commit_transaction(&mut self) -> String {
        let (producer, writes) = self.open_transaction.take().expect("an earlier step has begun it");
        let (client, topic) = self.at(Site::West);
        client::end(client, &topic, producer, Transaction::Commit, self.choices);
        self.on_writes(writes);
        "commit the open transaction".to_owned()
    }

    fn on_writes(&mut self, writes: Vec<Write>) {
        for write in writes {
            self.model.on_write(write);
        }
    }

    /// The cleaner leaves the active segment alone, so the producers go on writing.
    fn await_cleaner(&mut self) -> String {
        let earlier = ..self.next_id;
        let updates = Vec::from_iter((HOT_KEY..HOT_KEY + PARTITIONS + 2).map(Update::Put));
        let mut interval = CLEANUP_POLL_INTERVAL;
        wait::until_true("the cleaner removes the replaced records", CLEANUP_TIMEOUT, || {
            wait::pass(CLEANUP_POLL_INTERVAL / 4);
            self.write(&updates, 0, Transaction::None);
            wait::pass(interval);
            // Each write is more work for a cleaner that is behind.
            interval += interval / 2;
            self.choices.origins().iter().all(|origin| {
                let mut own =
                    self.read(*origin).into_iter().filter(|record| record.key.starts_with(&origin.to_string()));
                own.all(|record| !earlier.contains(&record.id) || self.model.is_retained(record.id))
            })
        });
        format!("produce records {:?} until the earlier ones are compacted", earlier.end..self.next_id)
    }

    /// The client of a site, and the name of the topic there.
    fn at(&self, site: Site) -> (&SocketClient, String) {
        (&self.clients[site as usize], self.choices.topic(site))
    }
}

impl Update {
    fn value(self, id: RecordId) -> Option<String> {
        match self {
            Self::Put(_) => Some(id.to_string()),
            Self::PutLarge(_) => Some("x".repeat(LARGE_RECORD_BYTES)),
            Self::Delete(_) => None,
        }
    }

    fn key(self) -> i32 {
        match self {
            Self::Put(key) | Self::PutLarge(key) | Self::Delete(key) => key,
        }
    }
}

fn listed(settings: &[Setting]) -> String {
    Vec::from_iter(settings.iter().map(|(key, value)| format!("{key}={value}"))).join(" ")
}

fn now_ms() -> i64 {
    UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_millis() as i64
}
