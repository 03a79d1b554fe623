//! The partitions whose last search has failed, and when each is searched again.
//!
//! A fetch that times out delays all groups of its route. So a *probe* repeats it on a thread of its own, and the
//! partition is searched again once it responds.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;
use kafka::client::reader::{Budget, CancelOnDrop, Reader};
use kafka::error::{Error, ErrorKind};

/// The time from a failure to the next search or probe.
const RETRY_BACKOFF: Duration = Duration::from_secs(10);
/// After this time, a stalled partition is searched anyway, because its groups may need other offsets by now.
const STALLED_BACKOFF: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(super) struct Failures {
    /// By source partition.
    partitions: BTreeMap<TopicPartition, Failure>,
    probe: Option<Probe>,
}

/// A fetch that has timed out.
#[derive(Clone)]
pub(super) struct StalledFetch {
    pub side: Side,
    pub partition: TopicPartition,
    pub offset: i64,
}

struct Failure {
    error: Error,
    failed_at: Instant,
    stalled_fetch: Option<StalledFetch>,
}

struct Probe {
    /// Returns the source partitions that no longer stall.
    thread: JoinHandle<Vec<TopicPartition>>,
    _cancel_on_drop: CancelOnDrop,
}

impl Failures {
    pub fn insert(&mut self, source: TopicPartition, error: Error, stalled_fetch: Option<StalledFetch>) {
        self.partitions.insert(source, Failure { error, failed_at: Instant::now(), stalled_fetch });
    }

    pub fn remove(&mut self, source: &TopicPartition) {
        self.partitions.remove(source);
    }

    pub fn retain(&mut self, sources: &BTreeSet<&TopicPartition>) {
        self.partitions.retain(|source, _| sources.contains(source));
    }

    pub fn error(&self, source: &TopicPartition) -> Option<&Error> {
        self.partitions.get(source).map(|failure| &failure.error)
    }

    pub fn may_search(&self, source: &TopicPartition, now: Instant) -> bool {
        self.partitions.get(source).is_none_or(|failure| {
            let backoff = if failure.stalled_fetch.is_some() { STALLED_BACKOFF } else { RETRY_BACKOFF };
            now >= failure.failed_at + backoff
        })
    }

    /// Takes the result of a finished probe, and starts the next one. Never waits for a response.
    pub fn probe(
        &mut self,
        connect: &dyn Fn() -> Result<Reader, Error>,
        read_timeout: Duration,
        now: Instant,
    ) -> Result<(), Error> {
        if let Some(probe) = self.probe.take_if(|probe| probe.thread.is_finished()) {
            for source in probe.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                self.partitions.entry(source).and_modify(|failure| failure.stalled_fetch = None);
            }
        }
        let due = self.partitions.iter().filter(|(_, failure)| now >= failure.failed_at + RETRY_BACKOFF);
        let fetches =
            Vec::from_iter(due.filter_map(|(source, failure)| Some((source.clone(), failure.stalled_fetch.clone()?))));
        if self.probe.is_none() && !fetches.is_empty() {
            self.probe = Some(Probe::start(connect()?, read_timeout, fetches)?);
        }
        Ok(())
    }
}

impl Probe {
    fn start(
        reader: Reader,
        read_timeout: Duration,
        fetches: Vec<(TopicPartition, StalledFetch)>,
    ) -> Result<Self, Error> {
        let budget = Budget { read_timeout, ..Budget::default() };
        let cancel_on_drop = budget.cancellation.on_drop();
        let spawned = std::thread::Builder::new().name("fetch-probe".to_owned()).spawn(move || {
            let stalls = reader.run(&budget, fetches.iter().map(|(_, fetch)| fetch.still_stalls(&reader)));
            let responding = fetches.into_iter().zip(stalls).filter(|(_, stalls)| !*stalls);
            Vec::from_iter(responding.map(|((source, _), _)| source))
        });
        let thread = spawned.map_err(|error| Error::new(ErrorKind::Other, format!("starting a thread: {error}")))?;
        Ok(Self { thread, _cancel_on_drop: cancel_on_drop })
    }
}

impl StalledFetch {
    /// An error of the broker is a response, which the next search reports.
    async fn still_stalls(&self, reader: &Reader) -> bool {
        let result = reader.read_or_end(self.side, &self.partition, self.offset..self.offset + 1).await;
        result.is_err_and(|error| matches!(error.kind, ErrorKind::Unreachable | ErrorKind::BudgetExhausted))
    }
}

#[cfg(test)]
mod tests {
    use common::config::{ClientProperties, ClusterConfig};
    use common::ids::{Partition, TopicName};
    use kafka::client::reader::ReadClusters;
    use kafka::fake::{FakeClients, FakeCluster};

    use super::*;

    #[test]
    fn a_stalled_partition_is_searched_again_once_it_responds() {
        let cluster = FakeCluster::new("east");
        cluster.create_topic("t", 2);
        cluster.stall_partition("t", 0);
        let config = ClusterConfig { name: "east".parse().unwrap(), properties: ClientProperties::default() };
        let clients = FakeClients::new([(config.name.clone(), cluster)]);
        let connect = || Reader::open(&clients, ReadClusters::Source(&config));
        let partitions = [0, 1].map(|index| TopicPartition::new(TopicName::new("t").unwrap(), Partition(index)));
        let mut failures = Failures::default();
        for partition in &partitions {
            let fetch = StalledFetch { side: Side::Source, partition: partition.clone(), offset: 0 };
            failures.insert(partition.clone(), Error::new(ErrorKind::Unreachable, "timeout"), Some(fetch));
        }
        let now = Instant::now() + RETRY_BACKOFF;
        failures.probe(&connect, Duration::from_secs(1), now).unwrap();
        assert!(!failures.may_search(&partitions[1], now));
        while !failures.probe.as_ref().unwrap().thread.is_finished() {
            std::thread::yield_now();
        }
        failures.probe(&connect, Duration::from_secs(1), now).unwrap();
        assert_eq!(partitions.each_ref().map(|partition| failures.may_search(partition, now)), [false, true]);
        assert!(failures.may_search(&partitions[0], now + STALLED_BACKOFF));
    }
}
