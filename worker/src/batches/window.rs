//! How many batches of a partition may be in flight. Pure.
//!
//! Kafka's producers allow five, because a broker recognises only the last five when they are repeated. This engine never repeats a
//! batch without a search, so it can send more. That pays only if the target is far away. While batches wait for the window, it grows
//! until they begin to queue on their way, which shows in the time of their answers.

use std::time::Duration;

const BATCHES_MIN: usize = 5;
/// Fewer than the requests that a connection may have open.
const BATCHES_MAX: usize = 96;

#[derive(Debug)]
pub(super) struct Window {
    batches: usize,
    /// The shortest time from a batch to its answer.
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

    /// Takes in the time from a batch to its acknowledgement, and whether a larger window would be used.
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
