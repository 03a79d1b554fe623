//! A link with a delay and a limited rate. Computes when data arrives; never loses any.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The default has no delay and no limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Link {
    pub round_trip: Duration,
    /// In each direction.
    pub bits_per_second: Option<u32>,
}

/// One direction of a link. All connections share its queue, so a large request delays those of other connections.
#[derive(Debug, Default)]
pub(super) struct Direction(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    link: Link,
    busy_until: Option<Instant>,
}

impl Direction {
    pub fn set_link(&self, link: Link) {
        self.queue().link = link;
    }

    pub fn round_trip(&self) -> Duration {
        self.queue().link.round_trip
    }

    /// Sends so many bytes, and returns when they arrive.
    pub fn enqueue(&self, bytes: usize) -> Instant {
        let mut queue = self.queue();
        let now = Instant::now();
        let takes = queue.link.bits_per_second.map(|rate| Duration::from_secs(8 * bytes as u64) / rate);
        let sent_at = queue.busy_until.unwrap_or(now).max(now) + takes.unwrap_or_default();
        queue.busy_until = Some(sent_at);
        sent_at + queue.link.round_trip / 2
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
