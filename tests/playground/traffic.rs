//! The sample producer. The records of each topic are numbered without gaps, also when it moves to the other cluster.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use replisome_tests::admin::Admin;
use replisome_tests::produce::{NewRecord, Producer};

/// A round writes one record to each partition. This is the pause between two rounds.
const PAUSE: Duration = Duration::from_millis(250);
/// The rounds that exist at the start, so that a new route has a backlog.
const INITIAL_ROUNDS: i64 = 1_000;

struct Topic {
    name: &'static str,
    partitions: i32,
    /// The word before the number in each value.
    noun: &'static str,
}

/// Six partitions divide evenly among three workers, and among two. With one partition, `payments` is read in order.
const TOPICS: [Topic; 2] = [
    Topic { name: "orders", partitions: 5, noun: "order" },
    Topic { name: "payments", partitions: 1, noun: "payment" },
];

pub struct Traffic {
    next_round: i64,
    producer: Option<ProducerThread>,
}

struct ProducerThread {
    /// The thread stops when this is dropped.
    stop: Sender<()>,
    /// The thread returns the next round.
    handle: JoinHandle<i64>,
}

impl Traffic {
    /// Creates the topics with their first records, and continues to write to them.
    pub fn create(bootstrap: &str) -> Self {
        let admin = Admin::new(bootstrap);
        let producer = Producer::new(bootstrap);
        for topic in &TOPICS {
            admin.create_topic(topic.name, topic.partitions, &[("retention.ms", "86400000")]);
            producer.send_all(topic.name, &Vec::from_iter((0..INITIAL_ROUNDS).flat_map(|round| topic.records(round))));
        }
        let mut traffic = Self { next_round: INITIAL_ROUNDS, producer: None };
        traffic.move_to(bootstrap);
        traffic
    }

    /// A sample topic that this cluster lacks, or of which it lacks partitions.
    pub fn missing_topic(bootstrap: &str) -> Option<&'static str> {
        let partitions = Admin::new(bootstrap).topics();
        let is_missing = |topic: &&Topic| partitions.get(topic.name).is_none_or(|count| *count < topic.partitions);
        TOPICS.iter().find(is_missing).map(|topic| topic.name)
    }

    pub fn move_to(&mut self, bootstrap: &str) {
        self.stop();
        let producer = Producer::new(bootstrap);
        let (stop, stop_receiver) = channel();
        let mut round = self.next_round;
        let handle = thread::spawn(move || {
            loop {
                for topic in &TOPICS {
                    if let Err(error) = producer.try_send_all(topic.name, &topic.records(round)) {
                        eprintln!("the sample producer cannot write to {}: {error}", topic.name);
                    }
                }
                round += 1;
                if stop_receiver.recv_timeout(PAUSE) != Err(RecvTimeoutError::Timeout) {
                    return round;
                }
            }
        });
        self.producer = Some(ProducerThread { stop, handle });
    }

    /// Returns when the current round has ended.
    pub fn stop(&mut self) {
        if let Some(ProducerThread { stop, handle }) = self.producer.take() {
            drop(stop);
            self.next_round = handle.join().expect("the thread prints its errors and does not panic");
        }
    }
}

impl Topic {
    fn records(&self, round: i64) -> Vec<NewRecord> {
        let record = |partition: i32| {
            let number = round * i64::from(self.partitions) + i64::from(partition) + 1;
            NewRecord::new(partition, number.to_string(), format!("{} {number}", self.noun))
        };
        (0..self.partitions).map(record).collect()
    }
}
