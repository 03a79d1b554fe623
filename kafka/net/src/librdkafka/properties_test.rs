use common::config::ClusterConfig;
use kafka_core::client::Clients;
use kafka_core::client::sink::SinkBounds;
use kafka_core::client::source::SourceBounds;
use kafka_core::properties::passed;

use crate::clients::KafkaClients;

fn cluster(pairs: &[(&str, &str)]) -> ClusterConfig {
    let properties = [("bootstrap.servers", "127.0.0.1:1")].iter().chain(pairs).copied().collect();
    ClusterConfig { name: "east".parse().unwrap(), properties }
}

/// The C library knows every name that the table lets through, and takes the bounds that it sets.
#[test]
fn librdkafka_knows_every_name_that_is_passed() {
    for (name, values) in passed() {
        for value in values {
            let config = rdkafka::ClientConfig::new().set(name, &value).create_native_config();
            assert!(config.is_ok(), "{name}={value}: {:?}", config.err());
        }
    }
}

/// librdkafka rejects some values for the sake of others. A client has both the user's settings and its own.
#[test]
fn whatever_is_accepted_makes_every_client() {
    let passed: Vec<_> =
        passed().filter(|(name, _)| !name.starts_with("ssl.") && *name != "bootstrap.servers").collect();
    let all = |pick: fn(&Vec<String>) -> Option<&String>| {
        passed.iter().map(|(name, values)| (*name, pick(values).unwrap().as_str())).collect::<Vec<_>>()
    };
    let each = passed.iter().flat_map(|(name, values)| values.iter().map(|value| vec![(*name, value.as_str())]));
    let fetched = [("fetch.max.bytes", "500000"), ("reconnect.backoff.ms", "20000")].map(|pair| vec![pair]);
    for pairs in each.chain([all(|values| values.first()), all(|values| values.last())]).chain(fetched) {
        let pairs: Vec<_> = pairs.into_iter().filter(|(name, _)| *name != "debug").collect();
        let cluster = cluster(&pairs);
        let clients = KafkaClients;
        let outcomes = [
            clients.source(&cluster, SourceBounds { queued_bytes: 1 << 20 }).err(),
            clients.sink(&cluster, SinkBounds { queued_bytes: 1 << 20, batch_bytes: 1 << 20 }).err(),
            clients.offsets(&cluster, "g").err(),
            clients.admin(&cluster).err(),
        ];
        assert_eq!(outcomes, [None, None, None, None], "{pairs:?}");
    }
}
