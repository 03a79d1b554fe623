//! Embedded brokers on loopback ports that any client can reach: librdkafka's mock cluster, for the demo.
//!
//! Unlike real brokers, these cannot create, describe or alter topics, describe groups, or isolate transactions. They
//! store at most 5 MiB per partition and drop the oldest batches.

use common::ids::TopicName;
use kafka_core::error::{Error, ErrorKind};
use rdkafka::error::KafkaError;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::DefaultProducerContext;

/// A cluster of one broker. Stops when dropped. Must stay on the thread that started it.
pub struct EmbeddedCluster {
    brokers: MockCluster<'static, DefaultProducerContext>,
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
}

fn failed(doing: &str, error: KafkaError) -> Error {
    Error::new(ErrorKind::Other, format_args!("{doing}: {error}"))
}
