//! Limits how many connections are in their handshake at a time.
//!
//! At the limit, slow connections make room for new ones, which wait in the kernel meanwhile. A client sends its first message
//! at once, so a silent connection is slow much earlier than one that has begun its handshake.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

use crate::refusals::Refusals;

const HANDSHAKES_MAX: usize = 1_000;
/// A handshake takes milliseconds, or a second if all workers connect at once.
const HANDSHAKE_IS_SLOW: Duration = Duration::from_secs(3);
/// Much shorter than the time for which a command waits for a controller.
const SILENCE_IS_SLOW: Duration = Duration::from_millis(200);
/// How often the handshakes are checked at the limit.
const CHECK_EVERY: Duration = Duration::from_millis(20);

#[derive(Default)]
pub struct Handshakes(Vec<Handshake>);

struct Handshake {
    since: Instant,
    hello: Hello,
    task: AbortHandle,
}

/// Whether the first message of a client has arrived.
#[derive(Clone, Default)]
pub struct Hello(Arc<AtomicBool>);

impl Hello {
    pub fn arrive(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Handshakes {
    /// Waits until another handshake may start.
    pub async fn room(&mut self, refusals: &Refusals) {
        while self.is_full() {
            self.0.retain(|handshake| !handshake.task.is_finished());
            if !self.is_full() {
                return;
            }
            for slow in self.0.extract_if(.., |handshake| handshake.is_slow()) {
                slow.task.abort();
                refusals.add("connections", None, &"it was slow while too many others connected");
            }
            if self.is_full() {
                sleep(CHECK_EVERY).await;
            }
        }
    }

    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&mut self, handshake: impl FnOnce(Hello) -> F) {
        let hello = Hello::default();
        let task = tokio::spawn(handshake(hello.clone())).abort_handle();
        self.0.push(Handshake { since: Instant::now(), hello, task });
    }

    fn is_full(&self) -> bool {
        self.0.len() >= HANDSHAKES_MAX
    }
}

impl Handshake {
    fn is_slow(&self) -> bool {
        let has_begun = self.hello.0.load(Ordering::Relaxed);
        self.since.elapsed() >= if has_begun { HANDSHAKE_IS_SLOW } else { SILENCE_IS_SLOW }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_connections_make_room_before_those_that_have_begun() {
        for (silent, wait, left) in [(3, SILENCE_IS_SLOW, HANDSHAKES_MAX - 3), (0, HANDSHAKE_IS_SLOW, 0)] {
            let (mut handshakes, began) = (Handshakes::default(), Instant::now());
            for number in 0..HANDSHAKES_MAX {
                handshakes.spawn(|hello| {
                    if number >= silent {
                        hello.arrive();
                    }
                    std::future::pending()
                });
            }
            handshakes.room(&Refusals::default()).await;
            assert_eq!((began.elapsed(), handshakes.0.len()), (wait, left));
        }
    }
}
