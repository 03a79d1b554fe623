//! The sample producers, one for each topic. Each numbers its records without gaps, also when it moves to the other cluster.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::produce::{NewRecord, Producer};

/// A round writes one record to each partition. This is the pause between two rounds.
const PAUSE: Duration = Duration::from_millis(250);
/// The rounds that exist at the start, so that a new route has a backlog.
const INITIAL_ROUNDS: i64 = 1_000;

#[derive(Clone, Copy)]
pub struct Topic {
    pub name: &'static str,
    partitions: i32,
    /// The word before the number in each value.
    noun: &'static str,
}

/// Six partitions divide evenly among three workers, and among two. With one partition, `payments` is read in order.
pub const TOPICS: [Topic; 2] = [
    Topic { name: "orders", partitions: 5, noun: "order" },
    Topic { name: "payments", partitions: 1, noun: "payment" },
];

pub struct SampleProducer {
    pub topic: Topic,
    next_round: i64,
    thread: Option<ProducerThread>,
}

struct ProducerThread {
    site: String,
    /// The thread stops when this is dropped.
    stop: Sender<()>,
    /// The thread returns the next round.
    handle: JoinHandle<i64>,
}

impl SampleProducer {
    /// Creates the topic with its first records, and continues to write to it.
    pub fn start(topic: Topic, site: &str, bootstrap: &str) -> Self {
        Admin::new(bootstrap).create_topic(topic.name, topic.partitions, &[("retention.ms", "86400000")]);
        let backlog = Vec::from_iter((0..INITIAL_ROUNDS).flat_map(|round| topic.records(round)));
        Producer::new(bootstrap).send_all(topic.name, &backlog);
        let mut producer = Self { topic, next_round: INITIAL_ROUNDS, thread: None };
        producer.move_to(site, bootstrap);
        producer
    }

    pub fn move_to(&mut self, site: &str, bootstrap: &str) {
        let producer = Producer::new(bootstrap);
        self.stop();
        let (stop, stop_receiver) = channel();
        let topic = self.topic;
        let mut round = self.next_round;
        let handle = thread::spawn(move || {
            loop {
                if let Err(error) = producer.try_send_all(topic.name, &topic.records(round)) {
                    eprintln!("the sample producer cannot write to {}: {error}", topic.name);
                }
                round += 1;
                if stop_receiver.recv_timeout(PAUSE) != Err(RecvTimeoutError::Timeout) {
                    return round;
                }
            }
        });
        self.thread = Some(ProducerThread { site: site.to_owned(), stop, handle });
    }

    /// Returns when the current round has ended.
    pub fn stop(&mut self) {
        if let Some(ProducerThread { stop, handle, .. }) = self.thread.take() {
            drop(stop);
            self.next_round = handle.join().expect("the thread prints its errors and does not panic");
        }
    }

    /// `None` while it is stopped.
    pub fn site(&self) -> Option<&str> {
        self.thread.as_ref().map(|thread| thread.site.as_str())
    }

    pub fn status(&self) -> String {
        let Topic { name, partitions, noun } = self.topic;
        match self.site() {
            Some(site) => format!("the producer of {name} writes to {site}\n"),
            None => {
                let last = self.next_round * i64::from(partitions);
                format!("the producer of {name} has stopped after {noun} {last}\n")
            }
        }
    }
}

impl Topic {
    /// Whether this cluster has all its partitions.
    pub fn exists_at(&self, bootstrap: &str) -> bool {
        Admin::new(bootstrap).topics().get(self.name).is_some_and(|count| *count >= self.partitions)
    }

    fn records(&self, round: i64) -> Vec<NewRecord> {
        let record = |partition: i32| {
            let number = round * i64::from(self.partitions) + i64::from(partition) + 1;
            NewRecord::new(partition, number.to_string(), format!("{} {number}", self.noun))
        };
        (0..self.partitions).map(record).collect()
    }
}
