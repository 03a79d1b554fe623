//! The plain topics that the second and the third group read besides the main one. Each has a model of its own, whose
//! harms count for the migration. A group reads them from its committed offsets.

use replisome_tests::wait;

use super::consumers::{SYNC_POLL_INTERVAL, SYNC_TIMEOUT};
use super::{Applications, Until, now_ms};
use crate::migrations::client;
use crate::migrations::model::{Consumer, Harm, Model, Record, RecordId, Topic, Write};
use crate::migrations::setup::{PARTITIONS, SideTopic};
use crate::migrations::site::Site::{East, West};
use crate::migrations::site::{Route, Site};
use crate::migrations::variations::Variation::SwitchedSecondRoute;

const RECORDS_PER_WRITE: i32 = 2 * PARTITIONS;
/// Each topic has a range of ids, so a failure shows the topic of a record.
const IDS_PER_TOPIC: RecordId = 10_000;

impl Applications<'_> {
    pub(super) fn create_side_topic(&mut self, topic: SideTopic, site: Site) -> String {
        let name = self.choices.side_topic(topic, site);
        self.client(site).create_topic(&name, PARTITIONS, &self.choices.common_settings(site));
        let mut model = Model::default();
        model.topics.insert(West, Topic { partitions: PARTITIONS, readers: [West, East].into(), ..Topic::default() });
        self.side_models.insert(topic, model);
        format!("create {name} at {site}, for the records from {} on", first_id(topic))
    }

    /// A producer writes a topic as soon as its site has it.
    pub(super) fn produce_side_topics(&mut self) {
        for topic in self.side_topics() {
            for producer in self.producers.clone() {
                let site = if self.is_switched(topic) { producer.site } else { West };
                if self.client(site).partitions(&self.choices.side_topic(topic, site)) > 0 {
                    self.write_side_topic(topic, site);
                }
            }
        }
    }

    fn write_side_topic(&mut self, topic: SideTopic, site: Site) {
        let first = first_id(topic) + self.side_models[&topic].records() as RecordId;
        let mut records = Vec::from_iter((0..RECORDS_PER_WRITE).zip(first..).map(|(index, id)| Record {
            id,
            key: id.to_string(),
            value: Some(id.to_string()),
            timestamp: now_ms(),
            partition: index % PARTITIONS,
            offset: 0,
        }));
        let serialize = |record: &Record| (record.key.clone().into(), record.value.clone().map(Vec::from));
        let name = self.choices.side_topic(topic, site);
        let has_broker_time = client::produce(self.client(site), &name, &mut records, serialize, None);
        for record in records {
            self.side_model(topic).on_write(Write {
                origin: West,
                site,
                // Nobody waits for these topics before a producer moves.
                run: site as u32,
                key_hash: record.partition,
                has_broker_time,
                dropped_for: Vec::new(),
                record,
            });
        }
    }

    /// The group must have a member at the site.
    pub(super) fn consume_side_topics(&mut self, group: Consumer, site: Site, until: Until<'_>) {
        for topic in self.side_topics_of(group) {
            let name = self.choices.side_topic(topic, site);
            let log = self.read_side_topic(topic, site);
            let mut offsets = self.client(site).committed_in(&self.choices.group(group), &name);
            let starts = self.client(site).start_offsets(&name);
            for id in until.advance(&mut offsets, starts, &log, &mut self.random) {
                self.side_model(topic).on_consumed(group, id);
            }
            if !offsets.is_empty() {
                let member = &self.members[&(group, site)];
                self.client(site).commit_in(&self.choices.group(group), Some(member), &name, &offsets);
            }
        }
    }

    /// Returns the new harms.
    pub(super) fn check_side_consumer(&mut self, group: Consumer, site: Site) -> Vec<(Harm, RecordId)> {
        let mut harms = Vec::new();
        for topic in self.side_topics_of(group) {
            let name = self.choices.side_topic(topic, site);
            let offsets = self.client(site).committed_in(&self.choices.group(group), &name);
            let log = self.read_side_topic(topic, site);
            harms.extend(self.side_model(topic).check_consumer(group, &[West], site, &offsets, &log));
        }
        for &(harm, id) in &harms {
            self.model.add(site, harm, id);
        }
        harms
    }

    /// When a planned switch returns, its target must have all records.
    pub fn check_switched_side_topics(&mut self, route: Route) {
        for topic in self.side_topics() {
            if self.is_switched(topic) {
                self.check_side_log(topic, route);
            }
        }
    }

    /// Both sites must get each record once.
    pub fn check_side_topics(&mut self) {
        for topic in self.side_topics() {
            for route in [Route::MAIN, Route::MAIN.reverse()] {
                let what = format!("{} has all records of {topic:?}", route.target);
                wait::until_true(&what, SYNC_TIMEOUT, || {
                    let has_all = self.read_side_topic(topic, route.target).len() >= self.side_models[&topic].records();
                    if !has_all {
                        wait::pass(SYNC_POLL_INTERVAL);
                    }
                    has_all
                });
                self.check_side_log(topic, route);
            }
        }
    }

    fn check_side_log(&mut self, topic: SideTopic, route: Route) {
        let log = self.read_side_topic(topic, route.target);
        self.side_model(topic).on_copied(route);
        self.side_model(topic).check_log(route.target, &log);
        for (&(site, harm), ids) in self.side_models[&topic].harms() {
            for id in ids {
                self.model.add(site, harm, *id);
            }
        }
    }

    pub(super) fn side_topics_of(&self, consumer: Consumer) -> Vec<SideTopic> {
        if matches!(consumer, Consumer::Mover | Consumer::Newcomer) { self.side_topics() } else { Vec::new() }
    }

    fn side_topics(&self) -> Vec<SideTopic> {
        self.side_models.keys().copied().collect()
    }

    /// Whether its producers move with those of the main topic.
    fn is_switched(&self, topic: SideTopic) -> bool {
        topic == SideTopic::DeadLetters || self.choices.varies(SwitchedSecondRoute)
    }

    fn read_side_topic(&self, topic: SideTopic, site: Site) -> Vec<Record> {
        let name = self.choices.side_topic(topic, site);
        client::read(self.client(site), &name, |_, bytes| String::from_utf8_lossy(bytes).into_owned())
    }

    fn side_model(&mut self, topic: SideTopic) -> &mut Model {
        self.side_models.get_mut(&topic).expect("an earlier step has created the topic")
    }
}

fn first_id(topic: SideTopic) -> RecordId {
    IDS_PER_TOPIC * (1 + topic as RecordId)
}
