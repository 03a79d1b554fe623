//! Reads batches of partitions that consumers see, at a limited rate. Blocks.

use std::collections::VecDeque;
use std::thread;
use std::time::{Duration, Instant};

use common::config::ClusterConfig;
use common::ids::TopicPartition;
use common::reason::Side;
use kafka::batch::{Batch, Damaged, Transactions};
use kafka::client::Clients;
use kafka::client::batches::Fetched;
use kafka::client::reader::Reader;
use kafka::client::source::SourceBounds;
use kafka::clients::KafkaClients;
use kafka::error::{Error, ErrorKind};

/// The size of a response with batches.
const READ_BYTES: usize = 4 << 20;
/// How long one read may take. A quota can hold it back for many seconds.
const READ_MAX: Duration = Duration::from_secs(30);

/// Reads from both clusters of a route, and keeps to a rate.
pub struct Throttled {
    /// Each cluster is the source of a reader, because only a source tells which transactions were aborted.
    source: Reader,
    target: Reader,
    started: Instant,
    /// In bytes per second.
    rate: Option<usize>,
}

impl Throttled {
    pub fn new(source: &ClusterConfig, target: &ClusterConfig, rate: Option<usize>) -> Result<Self, Error> {
        let reader = |cluster| {
            let client = KafkaClients.batch_client(cluster, cluster, SourceBounds { queued_bytes: READ_BYTES })?;
            Ok::<_, Error>(Reader::new(Box::new(client), READ_MAX))
        };
        Ok(Self { source: reader(source)?, target: reader(target)?, started: Instant::now(), rate })
    }

    /// How much was read in bytes.
    pub fn bytes(&self) -> u64 {
        self.source.bytes + self.target.bytes
    }

    /// The batches from an offset on, which is before the end.
    pub fn read(&mut self, side: Side, partition: &TopicPartition, offset: i64) -> Result<Fetched, Error> {
        self.keep_rate();
        let reader = if side == Side::Source { &mut self.source } else { &mut self.target };
        reader.read(Side::Source, partition, offset)
    }

    /// Waits until more may be read.
    fn keep_rate(&self) {
        if let Some(rate) = self.rate {
            let earliest = Duration::from_secs_f64(self.bytes() as f64 / rate as f64);
            thread::sleep(earliest.saturating_sub(self.started.elapsed()));
        }
    }
}

/// A partition from an offset up to another.
pub struct Span {
    side: Side,
    partition: TopicPartition,
    next: i64,
    end: i64,
    /// Whether records were removed before they could be read.
    pub has_gap: bool,
    ready: VecDeque<Batch>,
}

impl Span {
    pub fn new(side: Side, partition: TopicPartition, (next, end): (i64, i64)) -> Self {
        Self { side, partition, next, end, has_gap: false, ready: VecDeque::new() }
    }

    /// The next batch. `None` at the end.
    pub fn next(&mut self, throttled: &mut Throttled) -> Result<Option<Batch>, Error> {
        loop {
            if let Some(batch) = self.ready.pop_front() {
                return Ok(Some(batch));
            }
            if self.next >= self.end {
                return Ok(None);
            }
            let before = self.next;
            let mut fetched = throttled.read(self.side, &self.partition, before)?;
            if fetched.log_start_offset > before {
                (self.has_gap, self.next) = (true, fetched.log_start_offset);
                continue;
            }
            let mut transactions = Transactions::new(fetched.aborted);
            while let Some(batch) = Batch::take(&mut fetched.batches) {
                let batch = batch.map_err(|error: Damaged| Error::new(ErrorKind::Corrupt, error))?;
                self.next = self.next.max(batch.header.next_offset());
                if transactions.shows(&batch) && batch.header.records > 0 && batch.header.base_offset < self.end {
                    self.ready.push_back(batch);
                }
            }
        }
    }
}
