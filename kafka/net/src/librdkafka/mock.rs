//! Embedded brokers on loopback ports that any client can reach, and plain clients for them.
//!
//! Uses librdkafka's mock cluster, for the demo and for tests that need no real broker. The clients here are
//! deliberately not those of `Source` and `Sink`, so they check the result independently.
//!
//! Unlike real brokers, these cannot create, describe or alter topics, describe groups, or isolate transactions. They
//! store at most 5 MiB per partition and drop the oldest batches.

use std::fmt::Display;
use std::time::{Duration, Instant};

use common::ids::{Partition, TopicName, TopicPartition};
use kafka_core::error::{Error, ErrorKind};
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer, DefaultConsumerContext};
use rdkafka::error::KafkaError;
use rdkafka::message::Message;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};

/// The timeout for one call.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A cluster of one broker. Stops when dropped. Must stay on the thread that started it.
pub struct EmbeddedCluster {
    brokers: MockCluster<'static, DefaultProducerContext>,
}

/// A record to write.
#[derive(Clone, Copy, Debug)]
pub struct PlainRecord<'a> {
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    pub key: &'a [u8],
    pub value: &'a [u8],
}

/// A record that was read.
#[derive(Clone, Copy, Debug)]
pub struct PlainRead<'a> {
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: Option<i64>,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
}

impl EmbeddedCluster {
    pub fn start() -> Result<Self, Error> {
        Ok(Self { brokers: MockCluster::new(1).map_err(|error| failed("starting an embedded broker", error))? })
    }

    pub fn bootstrap_servers(&self) -> String {
        self.brokers.bootstrap_servers()
    }

    /// Creates a topic. Clients cannot create topics on this broker.
    pub fn create_topic(&self, topic: &TopicName, partitions: u32) -> Result<(), Error> {
        let count = i32::try_from(partitions).unwrap_or(i32::MAX);
        self.brokers.create_topic(topic.as_str(), count, 1).map_err(|error| failed("creating an embedded topic", error))
    }

    /// A producer that collects batches for `linger`.
    pub fn writer(&self, linger: Duration) -> Result<PlainWriter, Error> {
        let producer = self
            .config()
            .set("enable.idempotence", "true")
            .set("linger.ms", linger.as_millis().to_string())
            .create()
            .map_err(|error| failed("creating a writer", error))?;
        Ok(PlainWriter { producer })
    }

    /// A consumer that reads these partitions from their first records.
    pub fn reader(&self, partitions: &[TopicPartition]) -> Result<PlainReader, Error> {
        let doing = "creating a reader";
        let consumer: BaseConsumer = self
            .config()
            // The client needs a group id to assign partitions. No offsets are stored in the group.
            .set("group.id", "plain-reader")
            .set("enable.auto.commit", "false")
            .set("auto.offset.reset", "error")
            .set("fetch.wait.max.ms", "10")
            .set("fetch.queue.backoff.ms", "10")
            .create()
            .map_err(|error| failed(doing, error))?;
        let mut list = TopicPartitionList::new();
        for partition in partitions {
            list.add_partition_offset(partition.topic.as_str(), number(partition), Offset::Offset(0))
                .map_err(|error| failed(doing, error))?;
        }
        consumer.assign(&list).map_err(|error| failed(doing, error))?;
        Ok(PlainReader { consumer, partitions: partitions.to_vec() })
    }

    fn config(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", self.bootstrap_servers());
        config
    }
}

pub struct PlainWriter {
    producer: ThreadedProducer<DefaultProducerContext>,
}

impl PlainWriter {
    /// Queues a record. Records of a partition are written in order.
    pub fn write(&self, to: &TopicPartition, record: PlainRecord<'_>) -> Result<(), Error> {
        let waiting = BaseRecord::to(to.topic.as_str())
            .partition(number(to))
            .timestamp(record.timestamp_ms)
            .key(record.key)
            .payload(record.value);
        self.producer.send(waiting).map_err(|(error, _)| failed(format_args!("writing to {to}"), error))
    }

    /// Waits until all queued records are written.
    pub fn finish(self) -> Result<(), Error> {
        self.producer.flush(CALL_TIMEOUT).map_err(|error| failed("writing the last records", error))
    }
}

pub struct PlainReader {
    consumer: BaseConsumer<DefaultConsumerContext>,
    partitions: Vec<TopicPartition>,
}

impl PlainReader {
    /// Waits for the next record and passes it to `visit`. Returns false after the timeout.
    pub fn next(&self, timeout: Duration, visit: impl FnOnce(TopicPartition, PlainRead<'_>)) -> Result<bool, Error> {
        let doing = "reading an embedded cluster";
        let Some(message) = self.consumer.poll(timeout) else { return Ok(false) };
        let message = message.map_err(|error| failed(doing, error))?;
        let topic = TopicName::new(message.topic()).map_err(|error| Error::new(ErrorKind::Other, error))?;
        let partition = Partition(u32::try_from(message.partition()).unwrap_or(u32::MAX));
        let read =
            PlainRead { timestamp_ms: message.timestamp().to_millis(), key: message.key(), value: message.payload() };
        visit(TopicPartition::new(topic, partition), read);
        Ok(true)
    }

    /// Reads all partitions up to their current ends.
    pub fn read(&self, mut visit: impl FnMut(TopicPartition, PlainRead<'_>)) -> Result<(), Error> {
        let mut left = 0;
        for partition in &self.partitions {
            left += self.records(partition)?;
        }
        let mut last_arrival = Instant::now();
        while left > 0 {
            if self.next(Duration::from_millis(100), &mut visit)? {
                left -= 1;
                last_arrival = Instant::now();
            } else if last_arrival.elapsed() > CALL_TIMEOUT {
                let text = format_args!("reading an embedded cluster: {left} records did not arrive within 10 s");
                return Err(Error::new(ErrorKind::Unreachable, text));
            }
        }
        Ok(())
    }

    /// The number of records in a partition. Fails if the broker has dropped any.
    fn records(&self, partition: &TopicPartition) -> Result<u64, Error> {
        let (start, end) = self
            .consumer
            .fetch_watermarks(partition.topic.as_str(), number(partition), CALL_TIMEOUT)
            .map_err(|error| failed(format_args!("asking for the end of {partition}"), error))?;
        if start > 0 {
            let text = format_args!(
                "an embedded broker dropped the oldest {start} records of {partition}: the partition is full"
            );
            return Err(Error::new(ErrorKind::Other, text));
        }
        Ok(u64::try_from(end).unwrap_or(0))
    }
}

fn number(partition: &TopicPartition) -> i32 {
    i32::try_from(partition.partition.0).unwrap_or(i32::MAX)
}

fn failed(doing: impl Display, error: KafkaError) -> Error {
    Error::new(ErrorKind::Other, format_args!("{doing}: {error}"))
}
