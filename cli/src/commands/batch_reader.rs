//! Reads batches of partitions that consumers see, at a limited rate. Blocks.

use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use common::config::ClusterConfig;
use common::ids::{ClusterName, TopicPartition};
use common::reason::Side;
use kafka::batch::Batch;
use kafka::client::Clients;
use kafka::client::batch_cursor::{BatchCursor, LogBatch};
use kafka::client::batches::Fetched;
use kafka::client::reader::Reader;
use kafka::client::source::SourceBounds;
use kafka::clients::KafkaClients;
use kafka::error::{Error, ErrorKind};

/// The maximum size of a Fetch response.
const READ_BYTES: usize = 4 << 20;
/// How long one read may take. A quota can hold it back for many seconds.
const READ_MAX: Duration = Duration::from_secs(30);

/// Reads from both clusters of a route, and keeps to a rate.
pub struct Throttled {
    source: ClusterReader,
    target: ClusterReader,
    started: Instant,
    /// In bytes per second.
    rate: Option<usize>,
}

impl Throttled {
    pub fn new(source: &ClusterConfig, target: &ClusterConfig, rate: Option<usize>) -> Result<Self, Error> {
        let source = ClusterReader::new(source, READ_MAX)?;
        let target = ClusterReader::new(target, READ_MAX)?;
        Ok(Self { source, target, started: Instant::now(), rate })
    }

    /// How much was read in bytes.
    pub fn bytes(&self) -> u64 {
        self.source.reader.bytes + self.target.reader.bytes
    }

    /// The batches from an offset on, which is before the end.
    pub fn read(&mut self, side: Side, partition: &TopicPartition, offset: i64) -> Result<Fetched, Error> {
        self.keep_rate();
        let reader = if side == Side::Source { &mut self.source } else { &mut self.target };
        reader.read(partition, offset)
    }

    /// Waits until more may be read.
    fn keep_rate(&self) {
        if let Some(rate) = self.rate {
            let earliest = Duration::from_secs_f64(self.bytes() as f64 / rate as f64);
            thread::sleep(earliest.saturating_sub(self.started.elapsed()));
        }
    }
}

/// Reads from one cluster, and names it in each error.
struct ClusterReader {
    name: ClusterName,
    reader: Reader,
}

impl ClusterReader {
    fn new(cluster: &ClusterConfig, timeout: Duration) -> Result<Self, Error> {
        let client = KafkaClients.batch_client(cluster, cluster, SourceBounds { queued_bytes: READ_BYTES }).map_err(
            |error| match error.kind {
                // Errors in client properties name their cluster.
                ErrorKind::Config => error,
                _ => error.context(format!("cluster {}", cluster.name)),
            },
        )?;
        Ok(Self { name: cluster.name.clone(), reader: Reader::new(Box::new(client), timeout) })
    }

    fn read(&mut self, partition: &TopicPartition, offset: i64) -> Result<Fetched, Error> {
        // Each cluster is the source of its client, because only a source is read with `read_committed`.
        self.reader
            .read(Side::Source, partition, offset)
            .map_err(|error| error.context(format!("cluster {}", self.name)))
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

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use common::config::ClientProperties;
    use common::ids::{Partition, TopicName};

    use super::*;

    #[test]
    fn a_failed_read_names_the_cluster_of_its_side_once() {
        let silent_broker = TcpListener::bind("127.0.0.1:0").unwrap();
        let reader = |name: &str| {
            let address = silent_broker.local_addr().unwrap().to_string();
            let properties = ClientProperties([("bootstrap.servers".to_owned(), address)].into());
            let cluster = ClusterConfig { name: ClusterName::new(name).unwrap(), properties };
            ClusterReader::new(&cluster, Duration::ZERO).unwrap()
        };
        let mut throttled =
            Throttled { source: reader("west"), target: reader("east"), started: Instant::now(), rate: None };
        let partition = TopicPartition::new(TopicName::new("orders").unwrap(), Partition(0));
        for (side, name) in [(Side::Source, "west"), (Side::Target, "east")] {
            let error = throttled.read(side, &partition, 0).unwrap_err();
            assert!(error.text.starts_with(&format!("cluster {name}: reading ")), "{error}");
            assert_eq!(error.text.matches(&format!("cluster {name}:")).count(), 1, "{error}");
        }
    }
}
