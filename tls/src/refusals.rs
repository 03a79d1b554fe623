//! Logs refused connections or requests together, so that a client cannot flood the log.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The shortest time between two lines.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// When the last line was logged, and how many refusals followed. Clones share this.
#[derive(Clone, Debug, Default)]
pub struct Refusals(Arc<Mutex<(Option<Instant>, u64)>>);

impl Refusals {
    /// Counts a refusal. `what` is a plural, such as `connections`.
    pub fn add(&self, what: &str, address: Option<SocketAddr>, why: &dyn Display) {
        let (told, count) = &mut *self.0.lock();
        *count += 1;
        if told.is_none_or(|told| told.elapsed() >= TELL_EVERY) {
            let last = address.map(tracing::field::display);
            tracing::warn!(count = *count, last, %why, "{what} were refused");
            (*told, *count) = (Some(Instant::now()), 0);
        }
    }
}
