//! The consumer groups of an application. Each one commits offsets within batches, and notes each offset that it gets in the other
//! cluster.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::Message;
use rdkafka::{Offset, TopicPartitionList};
use replisome_tests::admin;
use replisome_tests::fleet::Place;
use replisome_tests::random::Random;
use replisome_tests::threads::Threads;

use super::world::until;

const COMMIT_EVERY: Duration = Duration::from_secs(1);

/// What a group has done.
pub struct Group {
    pub name: String,
    /// It has processed all records before these offsets, and no others.
    pub processed: BTreeMap<Place, i64>,
    /// For each offset that it had in the other cluster: the last offset that it had committed in its own when that one was first seen.
    pub seen: BTreeMap<(Place, i64), i64>,
}

/// Starts two groups that read the first cluster.
pub fn start(clusters: [&str; 2], prefix: &str, topics: [&str; 4], random: &mut Random) -> Threads<Group> {
    let mut threads = Threads::default();
    for name in names(prefix) {
        let mut group = Group { name, processed: BTreeMap::new(), seen: BTreeMap::new() };
        let ([consumer, other], mut random) =
            (clusters.map(|cluster| group.client(cluster)), Random::new(random.next_u64()));
        consumer.subscribe(&topics).expect("subscribe");
        threads.spawn(move |goes_on| {
            while goes_on() {
                let committed = group.processed.clone();
                group.process(&consumer, &mut random);
                for (place, offset) in group.stored(&other).unwrap_or_default() {
                    // Before its first commit, the group can have an offset from before a switch.
                    if let Some(committed) = committed.get(&place) {
                        group.seen.entry((place, offset)).or_insert(*committed);
                    }
                }
                // The next commit repeats one that has failed.
                group.commit(&consumer);
            }
            until("the last commit succeeds", || {
                consumer.poll(Duration::ZERO);
                group.commit(&consumer).then_some(())
            });
            group
        });
    }
    threads
}

pub fn names(prefix: &str) -> [String; 2] {
    ["billing", "search"].map(|name| format!("{prefix}.{name}"))
}

impl Group {
    pub fn client(&self, bootstrap: &str) -> BaseConsumer {
        let mut config = admin::client_config(bootstrap);
        config.set("group.id", &self.name).set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
        config.set("fetch.min.bytes", "100000").create().expect("create a consumer")
    }

    /// Its offsets in a cluster, if that answers. Partitions without one are left out.
    pub fn stored(&self, client: &BaseConsumer) -> Option<BTreeMap<Place, i64>> {
        let stored = client.committed_offsets(self.offsets(), COMMIT_EVERY).ok()?.to_topic_map();
        Some(
            stored
                .into_iter()
                .filter_map(|(place, offset)| Some((place, offset.to_raw().filter(|raw| *raw >= 0)?)))
                .collect(),
        )
    }

    /// Reads for a while, and processes each partition up to a random one of these records.
    fn process(&mut self, consumer: &BaseConsumer, random: &mut Random) {
        let began = Instant::now();
        while began.elapsed() < COMMIT_EVERY {
            if let Some(Ok(message)) = consumer.poll(COMMIT_EVERY / 10)
                && random.one_in(8)
            {
                let next = self.processed.entry((message.topic().to_owned(), message.partition())).or_default();
                *next = (message.offset() + 1).max(*next);
            }
        }
    }

    fn commit(&self, consumer: &BaseConsumer) -> bool {
        consumer.commit(&self.offsets(), CommitMode::Sync).is_ok()
    }

    fn offsets(&self) -> TopicPartitionList {
        let offsets = self.processed.iter().map(|(place, next)| (place.clone(), Offset::Offset(*next)));
        TopicPartitionList::from_topic_map(&offsets.collect()).expect("valid offsets")
    }
}
