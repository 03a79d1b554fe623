//! Confirms checkpoints at the target, without the source. Blocks.
//!
//! A checkpoint can be too early, because copying went on, or too far, because the target has lost records since.

mod search;
#[cfg(test)]
mod search_test;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;
use kafka::client::batches::{BatchClient, Event, FetchPosition, RequestId};
use kafka::error::Error;

pub use search::{LastCopy, Search};

/// How many partitions are read at a time.
const IN_FLIGHT_MAX: usize = 64;
const POLL: Duration = Duration::from_millis(50);

/// Searches by target partition.
pub type Searches = BTreeMap<TopicPartition, Search>;

/// Runs searches until the timeout. Returns the results of those that have ended; the others stay in `searches`, and can
/// be continued.
pub fn find(
    client: &mut dyn BatchClient,
    searches: &mut Searches,
    timeout: Duration,
) -> BTreeMap<TopicPartition, Result<LastCopy, Error>> {
    let deadline = Instant::now() + timeout;
    let mut results = BTreeMap::new();
    let mut to_read: Vec<TopicPartition> = searches.keys().cloned().collect();
    let mut in_flight = BTreeMap::new();
    let mut requests = 0;
    let mut waited = Duration::ZERO;
    while waited < timeout && Instant::now() < deadline {
        while in_flight.len() < IN_FLIGHT_MAX
            && let Some(partition) = to_read.pop()
        {
            let search = &searches[&partition];
            let Some(offset) = search.next_read() else {
                results.insert(partition, Ok(search.result()));
                continue;
            };
            requests += 1;
            let position = FetchPosition { offset, leader_epoch: None, returns_at_end: true };
            client.fetch(RequestId(requests), Side::Target, &partition, position);
            in_flight.insert(RequestId(requests), partition);
        }
        if in_flight.is_empty() {
            break;
        }
        let Some(Event::Fetched { request_id, outcome }) = client.poll(POLL) else {
            waited += POLL;
            continue;
        };
        let Some(partition) = in_flight.remove(&request_id) else { continue };
        let search = searches.get_mut(&partition).expect("only searches are read");
        match outcome.and_then(|fetched| search.on_fetched(fetched)) {
            Ok(()) => to_read.push(partition),
            Err(error) => drop(results.insert(partition, Err(error))),
        }
    }
    searches.retain(|partition, _| !results.contains_key(partition));
    results
}
