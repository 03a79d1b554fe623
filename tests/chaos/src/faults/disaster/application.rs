//! The application during its stay at one site. Its producers keep a journal of what the broker has acknowledged, and
//! end at their first error.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::contents;
use replisome_tests::fleet::Place;
use replisome_tests::groups::each;
use replisome_tests::journal::Journal;
use replisome_tests::load::fill;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::random::Random;
use replisome_tests::threads::Threads;
use replisome_tests::wait;

use super::ROUTES;
use super::account::{Outcome, Written};
use super::sites::Sites;
use crate::faults::groups::{self, Group};
use crate::faults::load::{self, CODECS, COMPACTED, PAUSE};
use crate::faults::site::Side;
use crate::faults::world::until;

const PARTITIONS: i32 = 2;
/// The first offset of a cut topic.
pub const CUT_AT: i64 = 1_000;
/// How much each partition grows in a step of the scenario: about ten batches.
const STEP_OFFSETS: i64 = 100;

pub struct Application<'a> {
    sites: &'a Sites<'a>,
    producers: Threads<()>,
    transactional_producers: Threads<()>,
    groups: Vec<Threads<Group>>,
    journal: Arc<Journal<Place, Written>>,
    /// Complete when the producers and groups are stopped.
    pub stay: Stay,
}

pub struct Stay {
    pub side: Side,
    /// The records that were sent to each partition, in order.
    pub journal: BTreeMap<Place, Vec<Written>>,
    pub groups: Vec<Group>,
    /// After a switch: the offsets with which each group has continued in the other cluster.
    pub continued_at: Vec<BTreeMap<Place, i64>>,
}

pub fn topics_of(route: &str) -> [String; 4] {
    ["plain", "cut", "ledger", "compacted"].map(|kind| format!("{route}.{kind}"))
}

pub fn topics() -> Vec<String> {
    ROUTES.into_iter().flat_map(topics_of).collect()
}

pub fn is_cut(topic: &str) -> bool {
    topic.ends_with(".cut")
}

pub fn is_compacted(topic: &str) -> bool {
    topic.ends_with(".compacted")
}

fn is_transactional(topic: &str) -> bool {
    topic.ends_with(".ledger")
}

pub fn create_topics(bootstrap: &str) {
    let admin = Admin::new(bootstrap);
    each(&topics(), |topic| {
        admin.create_topic(topic, PARTITIONS, if is_compacted(topic) { COMPACTED } else { &[] });
        if is_cut(topic) {
            fill(bootstrap, topic, PARTITIONS, CUT_AT as usize, 0);
            for partition in 0..PARTITIONS {
                admin.delete_records(topic, partition, CUT_AT);
            }
        }
    });
}

impl<'a> Application<'a> {
    pub fn start(sites: &'a Sites<'a>, side: Side, random: &mut Random) -> Self {
        sites.timeline.note("application", format_args!("starts at {}", side.cluster_name()));
        let journal = Arc::new(Journal::default());
        let mut producers = Threads::default();
        let mut transactional_producers = Threads::default();
        for (topic, codec) in topics().into_iter().zip(CODECS.into_iter().cycle()) {
            let bootstrap = sites.bootstrap(side).to_owned();
            let journal = journal.clone();
            let mut random = Random::new(random.next_u64());
            let threads = if is_transactional(&topic) { &mut transactional_producers } else { &mut producers };
            threads.spawn(move |goes_on| produce(&bootstrap, &topic, codec, &mut random, &journal, goes_on));
        }
        let clusters = [side, side.other()].map(|side| sites.bootstrap(side));
        let groups =
            ROUTES.map(|route| groups::start(clusters, route, topics_of(route).each_ref().map(String::as_str), random));
        let stay = Stay { side, journal: BTreeMap::new(), groups: Vec::new(), continued_at: Vec::new() };
        Self { sites, producers, transactional_producers, groups: groups.into(), journal, stay }
    }

    pub fn wait_for_records(&self) {
        let before = self.end_offsets(&topics());
        until("the application has written to each partition", || {
            self.end_offsets(&topics())
                .iter()
                .all(|(partition, end)| *end >= before[partition] + STEP_OFFSETS)
                .then_some(())
        });
    }

    /// Waits until each group has processed the current records. The producers must be running.
    pub fn wait_for_groups(&self) {
        let admin = self.sites.admin(self.stay.side);
        each(&ROUTES, |route| {
            let ends = self.end_offsets(&topics_of(route));
            for group in groups::names(route) {
                until(&format!("{group} has processed the records"), || {
                    let has_reached = |topic: &String| {
                        let committed = admin.committed(&group, topic);
                        (0..PARTITIONS).all(|partition| {
                            let end = ends[&(topic.clone(), partition)];
                            committed.get(&partition).is_some_and(|commit| commit.offset >= end)
                        })
                    };
                    topics_of(route).iter().all(has_reached).then_some(())
                });
            }
        });
    }

    /// Waits until the other cluster has the current records, and an offset of each group in each partition.
    pub fn wait_until_replicated(&self) {
        self.wait_until_topics_are_replicated(|_| true);
    }

    pub fn wait_until_topics_are_replicated(&self, is_selected: fn(&str) -> bool) {
        let other = self.sites.admin(self.stay.side.other());
        let suffix = if self.stay.side == Side::Source { "" } else { "-back" };
        each(&ROUTES, |route| {
            let topics = Vec::from_iter(topics_of(route).into_iter().filter(|topic| is_selected(topic)));
            self.sites.fleet.wait_until_copied(&format!("{route}{suffix}"), &self.end_offsets(&topics));
            for group in groups::names(route) {
                until(&format!("{group} has offsets in the other cluster"), || {
                    topics.iter().all(|topic| other.committed(&group, topic).len() == PARTITIONS as usize).then_some(())
                });
            }
        });
    }

    fn end_offsets(&self, topics: &[String]) -> BTreeMap<Place, i64> {
        self.sites.admin(self.stay.side).ends(&Vec::from_iter(topics.iter().map(String::as_str)))
    }

    /// Leaves a transaction open in the first partition of each transactional topic. Committed records follow it.
    pub fn open_transactions(&self) {
        for topic in topics().iter().filter(|topic| is_transactional(topic)) {
            let producer = Producer::transactional(self.sites.bootstrap(self.stay.side), &format!("{topic}-open"));
            producer.begin();
            producer.send_all(topic, &[NewRecord::new(0, "open", "never committed")]);
            let committed = || {
                let records = self.journal.entries().remove(&(topic.clone(), 0)).unwrap_or_default();
                records.iter().filter(|record| record.outcome == Outcome::Acknowledged).count()
            };
            // The first transaction may have begun before the open one.
            for _ in 0..2 {
                let before = committed();
                until("a transaction follows the open one", || (committed() > before).then_some(()));
            }
        }
    }

    /// Aborts all open transactions, as their timeout would: a new producer fences the earlier one.
    pub fn abort_transactions(&self) {
        for topic in topics().iter().filter(|topic| is_transactional(topic)) {
            for id in [topic, &format!("{topic}-open")] {
                Producer::transactional(self.sites.bootstrap(self.stay.side), id);
            }
        }
    }

    pub fn stop_groups(&mut self) {
        self.stay.groups.extend(self.groups.drain(..).flat_map(Threads::stop));
    }

    /// Without a broker, this waits for the timeouts of their last requests.
    pub fn stop_producers(&mut self) {
        for threads in [&mut self.transactional_producers, &mut self.producers] {
            mem::take(threads).stop();
        }
        self.stay.journal = self.journal.entries();
    }

    /// Returns when their last transactions have markers. A broker that is killed before it has written one can skip it
    /// after its restart. That transaction would hang, with records that are acknowledged but never readable.
    pub fn stop_transactional_producers(&mut self) {
        mem::take(&mut self.transactional_producers).stop();
        for topic in topics().iter().filter(|topic| is_transactional(topic)) {
            // The coordinator initialises a producer only when the previous transaction of its id is complete.
            Producer::transactional(self.sites.bootstrap(self.stay.side), topic);
        }
    }

    pub fn note_continued_groups(&mut self) {
        for group in &self.stay.groups {
            let client = group.client(self.sites.bootstrap(self.stay.side.other()));
            self.stay.continued_at.push(until("the coordinator responds", || group.stored(&client)));
        }
    }
}

fn produce(
    bootstrap: &str,
    topic: &str,
    codec: &str,
    random: &mut Random,
    journal: &Journal<Place, Written>,
    goes_on: &dyn Fn() -> bool,
) {
    let producer = if is_transactional(topic) {
        Producer::try_transactional(bootstrap, topic, codec).expect("initialise transactions")
    } else {
        Producer::with(bootstrap, &[("compression.codec", codec)])
    };
    while goes_on() {
        let mut records =
            Vec::from_iter((0..PARTITIONS).flat_map(|partition| load::batch(random, partition, Duration::ZERO)));
        if is_compacted(topic) {
            for record in &mut records {
                record.key = Some(load::key(random));
            }
        }
        let result = if !is_transactional(topic) {
            producer.try_send_all(topic, &records).map(|()| Outcome::Acknowledged)
        } else if random.one_in(4) {
            producer.try_transaction(topic, &records, false).map(|()| Outcome::Aborted)
        } else {
            producer.try_transaction(topic, &records, true).map(|()| Outcome::Acknowledged)
        };
        let outcome = result.unwrap_or(Outcome::Unknown);
        for record in &records {
            let written =
                Written { hash: contents::hash_of(record), key: contents::key_hash(record.key.as_deref()), outcome };
            journal.append((topic.to_owned(), record.partition), [written]);
        }
        if outcome == Outcome::Unknown {
            break;
        }
        wait::pass(PAUSE);
    }
}
