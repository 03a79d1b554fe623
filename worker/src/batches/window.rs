//! How many batches of a partition may be in flight. It does no I/O.
//!
//! Kafka's producers allow five, because a broker detects duplicates only among the last five batches. This engine
//! checks the target before it resends a batch, so it can allow more. That helps only if the round-trip time is high.
//! The window grows while batches wait for it, and shrinks when the latency shows that they queue in the network.

use std::time::Duration;

const BATCHES_MIN: usize = 5;
/// This is below the limit of in-flight requests on a connection.
const BATCHES_MAX: usize = 96;

#[derive(Debug)]
pub(super) struct Window {
    batches: usize,
    /// The lowest Produce latency so far, which approximates the round-trip time.
    latency_min: Duration,
}

impl Default for Window {
    fn default() -> Self {
        Self { batches: BATCHES_MIN, latency_min: Duration::MAX }
    }
}

impl Window {
    pub(super) fn batches(&self) -> usize {
        self.batches
    }

    /// Adapts the window to the latency of a batch. `wants_to_grow` is true if a larger window would be used.
    pub(super) fn on_acked(&mut self, latency: Duration, wants_to_grow: bool) {
        self.latency_min = self.latency_min.min(latency);
        if latency > 2 * self.latency_min {
            self.batches = (self.batches - 1).max(BATCHES_MIN);
        } else if wants_to_grow {
            self.batches = (self.batches + 1).min(BATCHES_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The window after many batches, on a link of 150 ms that carries one batch in this time.
    fn steady_window(batch_ms: u64, wants_to_grow: bool) -> usize {
        let mut window = Window::default();
        window.on_acked(Duration::from_millis(150), wants_to_grow);
        for _ in 0..1_000 {
            window.on_acked(Duration::from_millis(150.max(batch_ms * window.batches() as u64)), wants_to_grow);
        }
        window.batches()
    }

    #[test]
    fn the_window_fills_a_long_link_and_queues_for_no_more_than_a_round_trip() {
        assert_eq!(steady_window(1, true), BATCHES_MAX);
        assert!((30..=31).contains(&steady_window(10, true)), "{}", steady_window(10, true));
        assert_eq!(steady_window(500, true), BATCHES_MIN);
    }

    #[test]
    fn a_window_that_is_not_used_does_not_grow() {
        assert_eq!(steady_window(1, false), BATCHES_MIN);
    }
}
