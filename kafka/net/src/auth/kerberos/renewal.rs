//! The thread that logs in while the old tickets still serve. As in `calls`, one that is stuck is replaced.

use std::thread::{self, JoinHandle};
use std::time::Instant;

use tracing::warn;

use super::calls::{STUCK_AFTER, STUCK_THREADS_MAX};

pub(super) struct Renewal<T> {
    /// With the time of its start.
    current: Option<(JoinHandle<T>, Instant)>,
    abandoned: Vec<JoinHandle<T>>,
}

impl<T> Default for Renewal<T> {
    fn default() -> Self {
        Self { current: None, abandoned: Vec::new() }
    }
}

impl<T: Send + 'static> Renewal<T> {
    /// Does nothing while an earlier login may still succeed.
    pub fn start(&mut self, log_in: impl FnOnce() -> T + Send + 'static, now: Instant) {
        if self.current.as_ref().is_some_and(|(_, started_at)| now >= *started_at + STUCK_AFTER) {
            warn!("renewing Kerberos tickets hangs, so it begins anew; set request_timeout in krb5.conf");
            self.abandon();
        }
        self.abandoned.retain(|handle| !handle.is_finished());
        if self.current.is_none() && self.abandoned.len() < STUCK_THREADS_MAX {
            // If the system has no further thread, the next connection tries again.
            let started = thread::Builder::new().name("kerberos-renew".to_owned()).spawn(log_in);
            self.current = started.ok().map(|handle| (handle, now));
        }
    }

    /// Never waits.
    pub fn take_result(&mut self) -> Option<T> {
        let (handle, _) = self.current.take_if(|(handle, _)| handle.is_finished())?;
        handle.join().ok()
    }

    pub fn abandon(&mut self) {
        self.abandoned.extend(self.current.take().map(|(handle, _)| handle));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn a_renewal_that_hangs_is_replaced_after_a_minute() {
        let now = Instant::now();
        let (_kdc, response) = sync_channel::<&str>(0);
        let mut renewal = Renewal::default();
        renewal.start(move || response.recv().unwrap_or("closed"), now);
        renewal.start(|| "early", now + STUCK_AFTER / 2);
        assert_eq!((renewal.take_result(), renewal.abandoned.len()), (None, 0));
        renewal.start(|| "late", now + STUCK_AFTER);
        assert_eq!(renewal.abandoned.len(), 1);
        assert_eq!(renewal.current.unwrap().0.join().unwrap(), "late");
    }
}
