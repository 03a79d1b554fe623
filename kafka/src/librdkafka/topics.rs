//! Checks whether the topics and partitions of a consumer exist and are readable. The client reports a forbidden topic
//! or a missing partition only when that changes, and otherwise waits silently (`rdkafka_topic.c`:
//! `rd_kafka_topic_partition_cnt_update`).

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::time::{Duration, Instant};

use common::ids::{TopicName, TopicPartition};

use crate::client::record::Slot;
use crate::ffi::client::Client;
use crate::ffi::code::{Code, Failure};

/// The maximum time for all requests of one call. One answer takes 2 ms. Without these requests, the first record of a
/// new topic would wait for the client's timers.
const ANSWERS_WAIT: Duration = Duration::from_millis(200);

/// The pause before missing topics are requested again.
const ASK_AGAIN: Duration = Duration::from_millis(250);

/// The pause if no broker answered, because a request blocks the consumer.
const ASK_SILENT_AGAIN: Duration = Duration::from_secs(2);

/// How long it can take until all brokers know a new topic or partition.
const PROPAGATION: Duration = Duration::from_secs(2);

/// The topics of one source.
#[derive(Debug)]
pub(super) struct Topics {
    /// Topics whose leaders the client knows, with their partition counts.
    known: BTreeMap<TopicName, u32>,
    /// The last error code of each unknown topic.
    refused: BTreeMap<TopicName, Code>,
    /// Missing partitions, and since when they are missing.
    unresolved: Vec<(Slot, TopicPartition, Instant)>,
    ask_at: Instant,
}

impl Topics {
    pub(super) fn new() -> Self {
        let (known, refused) = (BTreeMap::new(), BTreeMap::new());
        Self { known, refused, unresolved: Vec::new(), ask_at: Instant::now() }
    }

    /// Makes the client look up the leaders of unknown partitions, while brokers answer quickly.
    pub(super) fn learn<'a>(&mut self, client: &Client, places: impl Iterator<Item = &'a TopicPartition>) {
        let (started, mut asked) = (Instant::now(), BTreeSet::new());
        self.ask_at = started + ASK_AGAIN;
        for place in places.filter(|place| !self.has(place)).collect::<Vec<_>>() {
            let topic = &place.topic;
            if !asked.insert(topic) {
                continue;
            }
            let name = CString::new(topic.as_str()).expect("a topic's name contains no NUL character");
            let left = ANSWERS_WAIT.saturating_sub(started.elapsed());
            let answer = if left.as_millis() == 0 { None } else { client.learn_topic(&name, left) };
            let Some(answer) = answer else {
                self.ask_at = Instant::now() + ASK_SILENT_AGAIN;
                return;
            };
            match answer {
                Ok(count) => {
                    self.known.insert(topic.clone(), count);
                    self.refused.remove(topic);
                }
                Err(code) => {
                    self.known.remove(topic);
                    self.refused.insert(topic.clone(), code);
                }
            }
        }
    }

    /// Starts to check an assigned partition.
    pub(super) fn watch(&mut self, slot: Slot, place: &TopicPartition) {
        if !self.has(place) {
            self.unresolved.push((slot, place.clone(), Instant::now()));
        }
    }

    /// Stops checking these slots.
    pub(super) fn forget(&mut self, slots: &[Slot]) {
        self.unresolved.retain(|(slot, ..)| !slots.contains(slot));
    }

    /// Looks up a topic again when it is assigned next.
    pub(super) fn doubt(&mut self, topic: &TopicName) {
        self.known.remove(topic);
    }

    /// Whether all partitions were found.
    #[inline]
    pub(super) fn are_resolved(&self) -> bool {
        self.unresolved.is_empty()
    }

    /// A partition that is missing or forbidden, if this is certain. May send a request to the cluster.
    pub(super) fn given_up(&mut self, client: &Client) -> Option<(Slot, Failure)> {
        let mut found = self.judge();
        if found.is_none() && Instant::now() >= self.ask_at {
            let places: Vec<_> = self.unresolved.iter().map(|(_, place, _)| place.clone()).collect();
            self.learn(client, places.iter());
            found = self.judge();
        }
        found
    }

    fn judge(&mut self) -> Option<(Slot, Failure)> {
        let (known, refused) = (&self.known, &self.refused);
        self.unresolved.retain(|(_, place, _)| known.get(&place.topic).is_none_or(|count| place.partition.0 >= *count));
        self.unresolved.iter().find_map(|(slot, place, since)| {
            let code = match (known.get(&place.topic), refused.get(&place.topic)) {
                (Some(_), _) => Code::UNKNOWN_PARTITION,
                (None, code) => *code?,
            };
            let is_certain = code == Code::TOPIC_AUTHORIZATION_FAILED || since.elapsed() >= PROPAGATION;
            is_certain.then(|| (*slot, Failure { code, text: format!("{place}: {code}") }))
        })
    }

    fn has(&self, place: &TopicPartition) -> bool {
        self.known.get(&place.topic).is_some_and(|count| place.partition.0 < *count)
    }
}
