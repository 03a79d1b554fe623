//! Reads batches of partitions that consumers see, at a limited rate. Blocks.

use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use common::config::ClusterConfig;
use common::ids::TopicPartition;
use common::reason::Side;
use kafka::batch::Batch;
use kafka::client::Clients;
use kafka::client::batch_cursor::{BatchCursor, LogBatch};
use kafka::client::batches::Fetched;
use kafka::client::reader::Reader;
use kafka::client::source::SourceBounds;
use kafka::clients::KafkaClients;
use kafka::error::Error;

/// The maximum size of a Fetch response.
const READ_BYTES: usize = 4 << 20;
/// How long one read may take. A quota can hold it back for many seconds.
const READ_MAX: Duration = Duration::from_secs(30);

/// Reads from both clusters of a route, and keeps to a rate.
pub struct Throttled {
    /// Each cluster is the source of a reader, because only a source is read with `read_committed`.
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
    cursor: BatchCursor,
    /// Whether records were removed before they could be read.
    pub has_gap: bool,
}

impl Span {
    pub fn new(side: Side, partition: TopicPartition, offsets: Range<i64>) -> Self {
        Self { side, partition, cursor: BatchCursor::new(offsets), has_gap: false }
    }

    /// The next batch. `None` at the end.
    pub fn next(&mut self, throttled: &mut Throttled) -> Result<Option<Batch>, Error> {
        let mut fetch = |offset: i64| -> Result<Fetched, Error> {
            let fetched = throttled.read(self.side, &self.partition, offset)?;
            self.has_gap |= fetched.log_start_offset > offset;
            Ok(fetched)
        };
        while let Some(LogBatch { batch, is_visible }) = self.cursor.next_batch(&mut fetch)? {
            if is_visible && batch.header.records > 0 {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }
}
