//! Confirms checkpoints at the target, without the source. Blocks.
//!
//! A checkpoint can be too early, because copying went on, or too far, because the target has lost records since.

mod search;
#[cfg(test)]
mod search_test;

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::TopicPartition;
use common::reason::Side;
use kafka_core::client::reader::{Budget, Cancellation, Reader};
use kafka_core::error::{Error, ErrorKind};

pub use search::{LastCopy, Search};

/// The limit of one call. It is high, because applications wait for a failover.
const BYTES_MAX: u64 = 1 << 30;

/// Searches by target partition.
pub type Searches = BTreeMap<TopicPartition, Search>;

/// Runs searches until the timeout or the cancellation. Returns the results of those that have ended; the others stay
/// in `searches`, and can be continued. The reader must read the target with `read_uncommitted`.
pub fn find(
    reader: &Reader,
    searches: &mut Searches,
    timeout: Duration,
    cancellation: &Cancellation,
) -> BTreeMap<TopicPartition, Result<LastCopy, Error>> {
    // A stalled read does not fail, so its search keeps its progress.
    let budget = Budget {
        bytes: BYTES_MAX,
        read_timeout: Duration::MAX,
        run_timeout: Some(timeout),
        cancellation: cancellation.clone(),
        ..Budget::default()
    };
    let results = reader.run(&budget, searches.iter_mut().map(|(partition, search)| run(reader, partition, search)));
    let mut results = BTreeMap::from_iter(searches.keys().cloned().zip(results));
    let is_interrupted = |error: &Error| matches!(error.kind, ErrorKind::BudgetExhausted | ErrorKind::Cancelled);
    results.retain(|_, result| !result.as_ref().is_err_and(is_interrupted));
    searches.retain(|partition, _| !results.contains_key(partition));
    results
}

async fn run(reader: &Reader, partition: &TopicPartition, search: &mut Search) -> Result<LastCopy, Error> {
    while let Some(offsets) = search.next_read() {
        search.on_fetched(reader.read_or_end(Side::Target, partition, offsets).await?)?;
    }
    Ok(search.result())
}
