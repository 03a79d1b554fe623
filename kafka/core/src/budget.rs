//! The size of a Fetch request. Pure. Other modules only supply facts.
//!
//! ```text
//!   needed    the most of:   a minimum, what the link carries in a round trip, a share for each partition with lag
//!   allowed   the least of:  this connection's share of the memory, the broker's quota, the route's rate limit
//!   size      the lesser of both, but always one whole batch
//! ```

use std::time::Duration;

/// Half of the greatest response that a connection accepts.
const BATCH_BYTES_MAX: usize = 256 << 20;
/// Small responses stay in the processor's cache, and their memory is free as soon as all their batches are written.
const BYTES_MIN: usize = 512 << 10;
/// Enough of one partition of a near broker. With less, more of each response is a batch that was cut off.
const PARTITION_BYTES: usize = 1 << 20;
/// The assumed bandwidth to a cluster. Its connections share it, and each has one request in flight.
const BYTES_PER_MS: usize = 400_000;
/// A broker looks up the offset of each listed partition with lag, even if the response is full. This pays for that.
const BYTES_PER_LAGGING_PARTITION: usize = 32 << 10;
const LAGGING_PARTITIONS_MAX: usize = 512;
/// A broker that needs longer for a response reads from slow storage. Shorter times vary with the load.
const SLOW_STORAGE: Duration = Duration::from_millis(50);
/// Under a quota or a rate limit, a request reads what the rate allows in this time.
pub const RATE_INTERVAL: Duration = Duration::from_millis(250);
/// A broker cuts off the last batch of a response, and sends it again. With smaller ones, that would waste too much.
const RATED_BYTES_MIN: usize = 64 << 10;

/// What all connections to a cluster may request together.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// `fetch.max.bytes` and `max.partition.fetch.bytes`.
    pub configured: FetchSize,
    /// Set while the lane is short of memory.
    pub free_bytes: Option<usize>,
    /// The number of connections that share it.
    pub connections: usize,
    /// What their open requests can return.
    pub requested_bytes: usize,
}

/// The facts about one request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Demand {
    pub round_trip: Duration,
    /// How long the broker has worked on the last response for these partitions.
    pub broker_time: Duration,
    /// The listed partitions that may have records, and have no rate limit.
    pub lagging_partitions: usize,
    /// The broker's quota in bytes per second, while it enforces one.
    pub quota: Option<u64>,
    /// The largest batch that an earlier response has cut off.
    pub batch_bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FetchSize {
    pub bytes_max: usize,
    pub partition_bytes_max: usize,
}

impl Budget {
    pub fn size(self, demand: Demand) -> FetchSize {
        let storage_time = if demand.broker_time >= SLOW_STORAGE { demand.broker_time } else { Duration::ZERO };
        let response_ms = (demand.round_trip + storage_time).as_millis() as usize;
        let bytes_in_transit = response_ms.saturating_mul(BYTES_PER_MS);
        let for_link = (bytes_in_transit / self.connections.max(1)).max(BYTES_MIN);
        let needed = for_link.max(demand.lagging_partitions.min(LAGGING_PARTITIONS_MAX) * BYTES_PER_LAGGING_PARTITION);

        let memory = self.configured.bytes_max.min(self.free_bytes.unwrap_or(usize::MAX));
        // One response gets at most a half, because its batches may have to be copied out of it.
        let memory_share = (memory / self.connections.max(2)).min(memory.saturating_sub(self.requested_bytes));
        let memory_share = memory_share.max(BYTES_MIN).min(self.configured.bytes_max);
        let allowed = memory_share.min(at_rate(demand.quota, RATE_INTERVAL.max(2 * demand.round_trip)));

        let bytes_max = needed.min(allowed);
        // A Produce request carries one batch of each partition, so a response should have several partitions.
        let partition_bytes_max = bytes_max.min(for_link.max(PARTITION_BYTES)).min(self.configured.partition_bytes_max);
        let batch_bytes = demand.batch_bytes.min(BATCH_BYTES_MAX);
        FetchSize { bytes_max: bytes_max.max(batch_bytes), partition_bytes_max: partition_bytes_max.max(batch_bytes) }
    }
}

impl FetchSize {
    /// The limit of a partition whose read has its own limit, and whose next batch has this size.
    pub fn of_partition(self, bytes_max: usize, batch_bytes: usize) -> usize {
        self.partition_bytes_max.min(bytes_max.max(batch_bytes))
    }
}

/// The most that a response has of one partition under a rate limit, unless a single batch is larger.
pub fn fetch_bytes_at_rate(bytes_per_second: u64) -> usize {
    at_rate(Some(bytes_per_second), RATE_INTERVAL)
}

fn at_rate(bytes_per_second: Option<u64>, time: Duration) -> usize {
    bytes_per_second.map_or(usize::MAX, |rate| ((rate as f64 * time.as_secs_f64()) as usize).max(RATED_BYTES_MIN))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUDGET: Budget = Budget {
        configured: FetchSize { bytes_max: 24 << 20, partition_bytes_max: 8 << 20 },
        free_bytes: None,
        connections: 1,
        requested_bytes: 0,
    };

    fn kib(budget: Budget, demand: Demand) -> (usize, usize) {
        let size = budget.size(demand);
        (size.bytes_max >> 10, size.partition_bytes_max >> 10)
    }

    fn far() -> Demand {
        Demand { round_trip: Duration::from_millis(150), ..Demand::default() }
    }

    #[test]
    fn a_request_grows_with_distance_slow_storage_and_lagging_partitions() {
        let after = |ms| Demand { broker_time: Duration::from_millis(ms), ..Demand::default() };
        assert_eq!(kib(BUDGET, after(20)), (512, 512));
        assert_eq!(kib(BUDGET, after(300)), (12 << 10, 8 << 10));
        assert_eq!(kib(BUDGET, far()), (12 << 10, 8 << 10));
        assert_eq!(kib(BUDGET, Demand { lagging_partitions: 250, ..Demand::default() }), (8_000, 1_024));
    }

    #[test]
    fn connections_share_the_bandwidth_of_the_link() {
        let demand = Demand { round_trip: Duration::from_millis(20), ..Demand::default() };
        let size = |connections| Budget { connections, ..BUDGET }.size(demand).bytes_max;
        assert_eq!([1, 4, 24].map(size), [8_000_000, 2_000_000, 512 << 10]);
    }

    #[test]
    fn connections_share_the_free_memory_and_none_gets_nothing() {
        let share = |free_bytes| kib(Budget { free_bytes, connections: 4, ..BUDGET }, far()).0;
        assert_eq!([None, Some(usize::MAX), Some(8 << 20), Some(0)].map(share), [6 << 10, 6 << 10, 2 << 10, 512]);
        assert_eq!(kib(Budget { requested_bytes: 23 << 20, ..BUDGET }, far()).0, 1 << 10);
    }

    #[test]
    fn a_quota_limits_the_request_and_a_rate_limit_only_its_partition() {
        assert_eq!(kib(BUDGET, Demand { quota: Some(1 << 20), ..Demand::default() }), (256, 256));
        let of_partition =
            |rate: Option<u64>| BUDGET.size(far()).of_partition(rate.map_or(usize::MAX, fetch_bytes_at_rate), 0) >> 10;
        assert_eq!([None, Some(1 << 20), Some(1)].map(of_partition), [8 << 10, 256, 64]);
    }

    #[test]
    fn only_a_whole_batch_exceeds_the_limits() {
        let budget = Budget { configured: FetchSize { bytes_max: 2 << 10, partition_bytes_max: 1 << 10 }, ..BUDGET };
        assert_eq!(kib(budget, far()), (2, 1));
        let size = budget.size(Demand { quota: Some(1), batch_bytes: 30 << 20, ..far() });
        assert_eq!((size.bytes_max, size.of_partition(1, 30 << 20)), (30 << 20, 30 << 20));
    }
}
