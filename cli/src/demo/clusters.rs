//! Two embedded clusters with the same empty topics.
//!
//! Their brokers do not check sequence numbers, so only the tests on real Kafka cover lost responses and frozen
//! workers.

use std::time::Duration;

use common::config::ClusterConfig;
use common::ids::{Partition, TopicName, TopicPartition};
use kafka_net::librdkafka::ApplicationProducer;
use kafka_net::librdkafka::mock::EmbeddedCluster;

use crate::output::failure::Failure;
use crate::trial::producer::{Pace, Producer};

pub const SOURCE: &str = "west";
pub const TARGET: &str = "east";
pub const ROUTE: &str = "west-east";

/// Topics that match the route's filter, with their partition counts.
pub const FILTERED: [(&str, u32); 3] = [("orders", 12), ("payments", 6), ("invoices", 6)];
/// The topic that is added by name.
pub const ADDED: (&str, u32) = ("clicks", 12);

/// The pace of the script. An embedded broker stores 5 MiB per partition, which is enough for three minutes. It serves one
/// batch per partition at a time, and scans all batches to find it.
pub const BRISK: Pace = Pace { records_per_second: 200, interval: Duration::from_millis(100) };
/// The pace of a fleet that is kept. A route can be paused for a quarter of an hour before the source drops its records.
pub const GENTLE: Pace = Pace { records_per_second: 40, interval: Duration::from_millis(200) };

/// Both clusters. They must stay on the thread that created them.
pub struct Clusters {
    source: EmbeddedCluster,
    target: EmbeddedCluster,
}

impl Clusters {
    /// Starts both clusters and creates all topics, because clients cannot create topics on these brokers.
    pub fn build() -> Result<Self, Failure> {
        let clusters = Self { source: EmbeddedCluster::start()?, target: EmbeddedCluster::start()? };
        for (topic, partitions) in topics() {
            clusters.source.create_topic(&topic_name(topic), partitions)?;
            clusters.target.create_topic(&topic_name(topic), partitions)?;
        }
        Ok(clusters)
    }

    /// The name of each cluster in the fleet, and its address.
    pub fn addresses(&self) -> [(&'static str, String); 2] {
        [(SOURCE, self.source.bootstrap_servers()), (TARGET, self.target.bootstrap_servers())]
    }

    /// The source and the target, for the demo's own clients.
    pub fn configs(&self) -> [ClusterConfig; 2] {
        self.addresses().map(|(name, address)| {
            // An embedded broker lets each Fetch request wait for its whole time.
            let properties = [("bootstrap.servers", &*address), ("linger.ms", "20"), ("fetch.wait.max.ms", "10")];
            ClusterConfig { name: name.parse().expect("a legal name"), properties: properties.into_iter().collect() }
        })
    }

    /// Starts to write to all partitions of the source.
    pub fn producer(&self, pace: Pace) -> Result<Producer, Failure> {
        let [source, _] = self.configs();
        Ok(Producer::start(ApplicationProducer::new(&source)?, partitions(), pace, 0))
    }
}

/// All topics with their partition counts.
pub fn topics() -> impl Iterator<Item = (&'static str, u32)> {
    FILTERED.into_iter().chain([ADDED])
}

pub fn partitions() -> Vec<TopicPartition> {
    topics().flat_map(|(topic, count)| partitions_of(topic, count)).collect()
}

pub fn partitions_of(topic: &str, count: u32) -> impl Iterator<Item = TopicPartition> {
    let topic = topic_name(topic);
    (0..count).map(move |partition| TopicPartition::new(topic.clone(), Partition(partition)))
}

fn topic_name(topic: &str) -> TopicName {
    TopicName::new(topic).expect("the demo's topics have legal names")
}
