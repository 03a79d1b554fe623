//! Producers and members of consumer groups that run at one cluster until they are stopped. They do not use the proxies.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{mem, thread};

use super::records::{new_ids, records};
use super::{Side, Sites};
use crate::consumer::{self, Consume};
use crate::difference::Difference;
use crate::fleet::TIMEOUT;
use crate::jars::Jars;
use crate::java::Program;
use crate::produce::Producer;
use crate::threads::Threads;
use crate::wait;

const SEND_INTERVAL: Duration = Duration::from_millis(100);
const RECORDS_PER_SEND: usize = 6;
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
const COMMIT_INTERVAL: Duration = Duration::from_millis(500);

static LINE_PRODUCER: LazyLock<Program> =
    LazyLock::new(|| Program::compile(Jars::Kafka, "LineProducer", include_str!("../../java/LineProducer.java")));

/// The kinds of producers. All but `Java` use librdkafka.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Client {
    Idempotent,
    WithoutProducerId,
    /// Aborts every second transaction. Its transactional id is the name of its topic.
    Transactional,
    Java,
}

/// Stops when dropped.
pub struct Application {
    name: String,
    shared: Arc<Shared>,
    thread: Threads<()>,
}

/// What an application has written or read.
#[derive(Default)]
pub struct Progress {
    pub ids: Vec<String>,
    /// The longest time between two records.
    pub gap_max: Duration,
    last_record_at: Option<Instant>,
}

#[derive(Default)]
struct Shared {
    has_joined: AtomicBool,
    progress: Mutex<Progress>,
}

/// Returns when the records with these ids are acknowledged.
type Sender = Box<dyn FnMut(&[String])>;

impl Sites {
    /// Returns after the first acknowledgement.
    #[track_caller]
    pub fn start_producer(&self, side: Side, topic: &str, client: Client) -> Application {
        let bootstrap = self.bootstrap(side).to_owned();
        let name = self.topic_at(side, topic);
        let partitions = self.admin(side).partitions(&name);
        let journal = self.journal.clone();
        let topic = topic.to_owned();
        if client == Client::Java {
            // On a busy machine, the compiler can use up the wait for the first record.
            LazyLock::force(&LINE_PRODUCER);
        }
        let producer = Application::spawn(format!("producer of {topic} at {side}"), move |shared, goes_on| {
            let mut send = client.connect(&bootstrap, name, partitions);
            while goes_on() {
                let ids = new_ids(&journal, side, RECORDS_PER_SEND);
                send(&ids);
                journal.append(topic.clone(), ids.clone());
                shared.progress().add(ids);
                wait::pass(SEND_INTERVAL);
            }
        });
        producer.wait_for_more_than(0);
        producer
    }

    /// Returns when the member has its partitions. Its client id is `GROUP-client`.
    #[track_caller]
    pub fn start_member(&self, side: Side, group: &str, topic: &str) -> Application {
        let name = format!("member of {group} at {side}");
        let mut consumer = consumer::subscribe(self.bootstrap(side), group, &self.topic_at(side, topic));
        let member = Application::spawn(name, move |shared, goes_on| consume(&mut *consumer, shared, goes_on));
        member.wait_until("has joined", || member.shared.has_joined.load(Ordering::Relaxed));
        member
    }
}

impl Application {
    fn spawn(name: String, run: impl FnOnce(&Shared, &dyn Fn() -> bool) + Send + 'static) -> Self {
        let shared = Arc::new(Shared::default());
        let mut application = Self { name, shared: shared.clone(), thread: Threads::default() };
        application.thread.spawn(move |goes_on| run(&shared, goes_on));
        application
    }

    /// The number of records so far.
    pub fn count(&self) -> usize {
        self.shared.progress().ids.len()
    }

    #[track_caller]
    pub fn wait_for_more_than(&self, count: usize) {
        self.wait_until(&format!("has more than {count} records"), || self.count() > count);
    }

    #[track_caller]
    pub fn wait_for(&self, ids: &[String]) {
        let what = format!("has {} records, up to {:?}", ids.len(), ids.last());
        self.wait_until(&what, || Difference::between(ids, &self.shared.progress().ids).missing.is_empty());
    }

    /// A member commits what it has read, and leaves its group.
    #[track_caller]
    pub fn stop(mut self) -> Progress {
        assert!(self.join().is_ok(), "the {} has failed", self.name);
        mem::take(&mut *self.shared.progress())
    }

    #[track_caller]
    fn wait_until(&self, what: &str, is_done: impl Fn() -> bool) {
        wait::until_true(&format!("the {} {what}", self.name), TIMEOUT, || {
            assert!(!self.thread.has_any_ended(), "the {} has failed", self.name);
            is_done()
        });
    }

    fn join(&mut self) -> thread::Result<()> {
        mem::take(&mut self.thread).try_stop().map(drop)
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        assert!(self.join().is_ok() || thread::panicking(), "the {} has failed", self.name);
    }
}

impl Shared {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Progress {
    fn add(&mut self, ids: impl IntoIterator<Item = String>) {
        if let Some(previous) = self.last_record_at {
            self.gap_max = self.gap_max.max(previous.elapsed());
        }
        self.last_record_at = Some(Instant::now());
        self.ids.extend(ids);
    }
}

impl Client {
    fn connect(self, bootstrap: &str, topic: String, partitions: i32) -> Sender {
        match self {
            Self::Idempotent | Self::WithoutProducerId => {
                let is_idempotent = (self == Self::Idempotent).to_string();
                let producer = Producer::with(bootstrap, &[("enable.idempotence", &is_idempotent)]);
                Box::new(move |ids: &[String]| producer.send_all(&topic, &records(ids, partitions)))
            }
            Self::Transactional => {
                let producer = Producer::transactional(bootstrap, &topic);
                let aborted = records(&vec!["aborted".to_owned(); RECORDS_PER_SEND], partitions);
                Box::new(move |ids: &[String]| {
                    producer.try_transaction(&topic, &aborted, false).expect("abort a transaction");
                    producer.try_transaction(&topic, &records(ids, partitions), true).expect("commit a transaction");
                })
            }
            Self::Java => {
                let mut producer = LINE_PRODUCER.start(&[bootstrap, &topic]);
                Box::new(move |ids: &[String]| producer.request(&ids.join(" "), "acknowledged"))
            }
        }
    }
}

fn consume(consumer: &mut dyn Consume, shared: &Shared, goes_on: &dyn Fn() -> bool) {
    while goes_on() {
        let started = Instant::now();
        let mut positions = BTreeMap::new();
        while started.elapsed() < COMMIT_INTERVAL && goes_on() {
            if let Some(record) = consumer.poll(POLL_TIMEOUT) {
                positions.insert(record.partition, record.offset + 1);
                shared.progress().add([String::from_utf8_lossy(&record.value.unwrap_or_default()).into_owned()]);
            }
        }
        if !positions.is_empty() {
            consumer.commit(&positions);
        }
        shared.has_joined.store(consumer.has_partitions(), Ordering::Relaxed);
    }
}
