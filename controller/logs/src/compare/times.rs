//! Lets the searches of a reader share their requests for the offsets of timestamps.

use common::ids::{ClusterName, TopicPartition};
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::client::reader::{Lookup, Reader};
use kafka_core::error::Error;

/// Finds the offset of a timestamp in a partition.
pub type TimeLookup<'a> = Lookup<'a, (TopicPartition, i64), i64>;

pub fn time_lookup<'a>(reader: &'a Reader, cluster: &'a ClusterName, admin: &'a dyn ClusterAdmin) -> TimeLookup<'a> {
    Lookup::new(reader, move |keys: &[(TopicPartition, i64)]| {
        let queries = Vec::from_iter(keys.iter().map(|(partition, ms)| (partition.clone(), OffsetQuery::Time(*ms))));
        let named = |error: Error| error.context(format_args!("cluster {cluster}"));
        let results = admin.chunked_offsets(&queries).map_err(named)?;
        Ok(results.into_iter().map(|result| result.map(|offset| offset.0).map_err(named)).collect())
    })
}
