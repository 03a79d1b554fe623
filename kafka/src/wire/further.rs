//! Which connection to a broker carries the writes and the backlog of a partition. Pure.
//!
//! A TCP connection carries only one socket buffer in a round trip. So the brokers of a far cluster get further connections. A
//! partition keeps its connection, so that its batches stay in order.
//!
//! A broker handles one request of a connection at a time. So a near broker gets the large batches of every second partition on a
//! second connection: it then receives one batch while it stores another. Small batches stay together, because each request costs.
//!
//! Fillers, deletions and long runs of markers have a connection of their own, so that records do not wait behind them.

use std::collections::BTreeMap;
use std::time::Duration;

use common::ids::TopicPartition;

/// A cluster is far away if a round trip takes so long.
pub(super) const FAR: Duration = Duration::from_millis(10);
/// The further connections to one broker, and to all.
const OF_BROKER_MAX: usize = 8;
const OF_CLUSTER_MAX: usize = 24;
/// The number of the connection for slow writes.
const SLOW: usize = OF_BROKER_MAX + 1;
/// The number of the connection for quiet partitions.
pub(super) const QUIET: usize = SLOW + 1;
/// Each connection needs memory for its answer and its buffers.
const CONNECTION_BYTES: usize = 1 << 20;

/// A batch of this size is worth a request of its own.
const LARGE_BYTES: usize = 8 << 10;

/// The id of a broker, and the number of a connection to it. Everything else uses the number 0.
pub(super) type Channel = (i32, usize);

#[derive(Debug)]
pub(super) struct Further {
    /// Decided by the first connection, before any partition has a leader.
    is_far: Option<bool>,
    of_cluster: usize,
    of_broker: usize,
    /// For each broker, the connection of each partition that it has led.
    numbers: BTreeMap<i32, BTreeMap<TopicPartition, usize>>,
    /// The connection for slow writes of each broker that has refused `SLOW`.
    slow_substitutes: BTreeMap<i32, usize>,
}

impl Further {
    /// For a client whose open answers may have so many bytes.
    pub(super) fn new(answer_bytes_max: usize) -> Self {
        let of_cluster = (answer_bytes_max / CONNECTION_BYTES).min(OF_CLUSTER_MAX);
        Self { is_far: None, of_cluster, of_broker: 0, numbers: BTreeMap::new(), slow_substitutes: BTreeMap::new() }
    }

    pub(super) fn connected(&mut self, round_trip: Duration) {
        self.is_far.get_or_insert(round_trip >= FAR);
    }

    pub(super) fn is_far(&self) -> bool {
        self.is_far == Some(true)
    }

    pub(super) fn set_brokers(&mut self, brokers: usize) {
        self.of_broker = (self.of_cluster / brokers.max(1)).min(OF_BROKER_MAX);
    }

    pub(super) fn for_backlog(&mut self, broker: i32, partition: &TopicPartition) -> Channel {
        if self.is_far() { self.own(broker, partition) } else { (broker, 0) }
    }

    /// The connection for a batch of so many bytes. `is_open_at` tells where earlier batches of the partition have no answer yet.
    pub(super) fn for_write(
        &mut self,
        broker: i32,
        partition: &TopicPartition,
        bytes: usize,
        is_open_at: impl Fn(Channel) -> bool,
    ) -> Channel {
        let (first, own) = ((broker, 0), self.own(broker, partition));
        let (wanted, other) = if bytes >= LARGE_BYTES { (own, first) } else { (first, own) };
        match self.is_far() || own == first {
            true => own,
            false if is_open_at(other) => other,
            false => wanted,
        }
    }

    pub(super) fn for_slow_write(&self, broker: i32) -> Channel {
        (broker, self.slow_substitutes.get(&broker).copied().unwrap_or(SLOW))
    }

    fn own(&mut self, broker: i32, partition: &TopicPartition) -> Channel {
        let is_far = self.is_far();
        let numbers = self.numbers.entry(broker).or_default();
        let next = match self.of_broker {
            0 => 0,
            further if is_far => numbers.len() % further + 1,
            _ => numbers.len() % 2,
        };
        (broker, *numbers.entry(partition.clone()).or_insert(next))
    }

    /// Moves the partitions of a connection that the broker has refused, for example because of `max.connections.per.ip`. It must
    /// have no batch in flight.
    pub(super) fn replace(&mut self, (broker, refused): Channel, (_, open): Channel) {
        if self.for_slow_write(broker) == (broker, refused) {
            self.slow_substitutes.insert(broker, open);
        }
        let numbers = self.numbers.get_mut(&broker).into_iter().flat_map(BTreeMap::values_mut);
        numbers.filter(|number| **number == refused).for_each(|number| *number = open);
    }
}

#[cfg(test)]
mod tests {
    use common::ids::{Partition, TopicName};

    use super::*;

    fn further(round_trip_ms: u64, brokers: usize) -> Further {
        let mut further = Further::new(24 << 20);
        further.connected(Duration::from_millis(round_trip_ms));
        further.set_brokers(brokers);
        further
    }

    fn partitions() -> [TopicPartition; 4] {
        [0, 1, 2, 3].map(|number| TopicPartition::new(TopicName::new("t").unwrap(), Partition(number)))
    }

    fn numbers(further: &mut Further) -> [usize; 4] {
        partitions().map(|partition| further.for_backlog(7, &partition).1)
    }

    #[test]
    fn a_near_broker_gets_large_batches_on_two_connections_and_none_overtakes_another() {
        let writes = |round_trip_ms, bytes, open: Option<usize>| {
            let mut further = further(round_trip_ms, 1);
            partitions().map(|partition| further.for_write(7, &partition, bytes, |(_, number)| open == Some(number)).1)
        };
        assert_eq!([writes(1, 100, None), writes(1, 16_000, None)], [[0; 4], [0, 1, 0, 1]]);
        assert_eq!([writes(1, 100, Some(1)), writes(1, 16_000, Some(0))], [[0, 1, 0, 1], [0; 4]]);
        assert_eq!(writes(50, 100, None), [1, 2, 3, 4]);
    }

    #[test]
    fn only_far_brokers_are_read_on_further_connections_and_many_brokers_get_few() {
        let found = [(1, 1), (50, 1), (50, 12), (50, 30)].map(|(ms, brokers)| numbers(&mut further(ms, brokers)));
        assert_eq!(found, [[0; 4], [1, 2, 3, 4], [1, 2, 1, 2], [0; 4]]);
    }

    #[test]
    fn slow_writes_have_their_own_connection_unless_the_broker_refuses_it() {
        let mut further = further(50, 1);
        let slow = further.for_slow_write(7);
        assert!(slow.1 != 0 && !numbers(&mut further).contains(&slow.1));
        further.replace(slow, (7, 0));
        assert_eq!(further.for_slow_write(7), (7, 0));
    }

    #[test]
    fn a_partition_keeps_its_connection_unless_the_broker_refuses_it() {
        let mut further = further(50, 12);
        assert_eq!(numbers(&mut further), [1, 2, 1, 2]);
        further.connected(Duration::ZERO);
        further.set_brokers(1);
        assert_eq!(numbers(&mut further), [1, 2, 1, 2]);
        further.replace((7, 2), (7, 0));
        assert_eq!(numbers(&mut further), [1, 0, 1, 0]);
    }
}
