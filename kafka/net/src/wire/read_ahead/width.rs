//! How many connections to a broker fetch ranges at once. Pure.
//!
//! While a socket buffer limits each connection, another one slows none of them down. Once the link or a host is the
//! limit, they share it. So the number grows while responses keep their speed, and shrinks when they lose half of it.

use std::time::{Duration, Instant};

const CONNECTIONS_FIRST: usize = 4;
/// How long the number stays down after the broker has refused a connection.
const REFUSAL_PAUSE: Duration = Duration::from_secs(60);
/// A range should take no longer, because the caller waits for the first one while the others share the link.
const RANGE_TIME_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Width {
    connections: usize,
    /// That of the fastest response.
    bytes_per_second: f64,
    refusal: Option<Refusal>,
}

#[derive(Clone, Copy, Debug)]
struct Refusal {
    connections_max: usize,
    until: Instant,
}

/// The size and the timing of a Fetch response.
#[derive(Clone, Copy, Debug)]
pub(in crate::wire) struct Transfer {
    pub bytes: usize,
    pub round_trip: Duration,
    /// From its first byte to its last.
    pub duration: Duration,
}

impl Transfer {
    /// Whether the broker had to wait for acknowledgements while it sent the response.
    pub(super) fn is_limited_by_link(self) -> bool {
        self.duration >= self.round_trip
    }

    /// Without the time that the broker has worked or waited, which other connections do not prolong.
    pub(super) fn latency(self) -> Duration {
        self.round_trip + self.duration
    }

    fn bytes_per_second(self) -> f64 {
        self.bytes as f64 / self.latency().as_secs_f64()
    }
}

impl Width {
    /// Begins with the response of a single connection.
    pub(super) fn new(first: Transfer) -> Self {
        Self { connections: CONNECTIONS_FIRST, bytes_per_second: first.bytes_per_second(), refusal: None }
    }

    pub(super) fn connections(&self, now: Instant) -> usize {
        let refusal = self.refusal.filter(|refusal| now < refusal.until);
        self.connections.min(refusal.map_or(usize::MAX, |refusal| refusal.connections_max))
    }

    pub(super) fn is_refused(&self, now: Instant) -> bool {
        self.refusal.is_some_and(|refusal| now < refusal.until)
    }

    /// The speed of a single connection.
    pub(super) fn bytes_per_second(&self) -> f64 {
        self.bytes_per_second
    }

    pub(super) fn range_bytes_max(&self) -> usize {
        (self.bytes_per_second * RANGE_TIME_MAX.as_secs_f64()) as usize
    }

    /// Handles the response for a range of the full size. `in_flight` includes its request. A new connection is slow
    /// until TCP has opened its window, which says nothing about the link.
    pub(super) fn on_response(&mut self, transfer: Transfer, in_flight: usize, is_new_connection: bool) {
        self.bytes_per_second = self.bytes_per_second.max(transfer.bytes_per_second());
        let fastest = (transfer.bytes as f64 / self.bytes_per_second).max(transfer.round_trip.as_secs_f64());
        if transfer.latency().as_secs_f64() <= 2.0 * fastest {
            self.connections = self.connections.max((self.connections + 1).min(2 * in_flight));
        } else if !is_new_connection {
            self.connections = self.connections.min(in_flight).saturating_sub(1).max(1);
        }
    }

    /// Keeps half of the remaining connections, because other clients of this host share `max.connections.per.ip`.
    pub(super) fn on_refused(&mut self, remaining: usize, now: Instant) {
        let connections_max = self.connections(now).min(remaining.div_ceil(2));
        self.refusal = Some(Refusal { connections_max, until: now + REFUSAL_PAUSE });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_TRIP: Duration = Duration::from_millis(70);

    /// A megabyte at this speed in MB/s.
    fn transfer(speed: f64) -> Transfer {
        Transfer {
            bytes: 1_000_000,
            round_trip: ROUND_TRIP,
            duration: Duration::from_secs_f64(1.0 / speed) - ROUND_TRIP,
        }
    }

    /// The connections in use after many responses, if each carries at most 2 MB/s and the link this much.
    fn steady_width(link: f64) -> usize {
        let now = Instant::now();
        let mut width = Width::new(transfer(link.min(2.0)));
        for _ in 0..200 {
            let in_flight = width.connections(now).min(48);
            width.on_response(transfer((link / in_flight as f64).min(2.0)), in_flight, false);
        }
        width.connections(now).min(48)
    }

    #[test]
    fn connections_are_added_only_while_the_link_has_room() {
        assert_eq!(steady_width(1_000.0), 48);
        assert!((10..=21).contains(&steady_width(20.0)), "{}", steady_width(20.0));
        assert!(steady_width(0.5) <= 3, "{}", steady_width(0.5));
    }

    #[test]
    fn a_refusal_leaves_half_of_the_connections_to_other_clients_for_a_while() {
        let now = Instant::now();
        let mut width = Width::new(transfer(2.0));
        width.on_refused(4, now);
        assert_eq!([width.connections(now), width.connections(now + REFUSAL_PAUSE)], [2, CONNECTIONS_FIRST]);
        width.on_refused(1, now);
        assert_eq!(width.connections(now), 1, "the refused connection is not opened again");
    }
}
