//! Decides when tickets are replaced, and when a failed request is sent to the KDC again. Pure.
//!
//! ```text
//!   login ──> Fresh ── four fifths of the lifetime, or a refused ticket ──> Due ──> Expired
//! ```

use std::time::{Duration, Instant};

use common::backoff::Backoff;

/// The fraction of their lifetime after which tickets are due. Java's `sasl.kerberos.ticket.renew.window.factor`.
const RENEWAL_LIFETIME_FRACTION: f64 = 0.8;
/// Lifetimes are whole seconds, and a ticket must outlast its exchange.
const EXPIRY_MARGIN: Duration = Duration::from_secs(2);
/// The backoff after the KDC could not be reached.
const OUTAGE_BACKOFF: Duration = Duration::from_secs(1);
/// The backoff after a refusal, however many connections need a ticket.
const REFUSAL_BACKOFF: Duration = Duration::from_secs(10);
/// A KDC counts wrong keys, and can lock the account for all processes. The first retry is for a KDC that gets a new key
/// late.
const WRONG_KEY_BACKOFF: Backoff = Backoff::from_millis(60_000, 900_000);

/// The times of the tickets from one login.
#[derive(Clone, Copy)]
pub(super) struct Validity {
    acquired_at: Instant,
    renew_at: Instant,
    expires_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    Fresh,
    /// The tickets are used until a new login has succeeded.
    Due,
    Expired,
}

/// Why a request for a ticket has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cause {
    Outage,
    WrongKey,
    UnknownService,
    Refusal,
}

/// The backoff of one request, from its first failure until it succeeds.
#[derive(Clone, Copy)]
pub(super) struct Retry {
    at: Instant,
    wrong_keys: u32,
    /// The `Config::keytab_version` with which it has failed.
    keytab: Option<u64>,
}

impl Validity {
    pub fn new(lifetime: Duration, now: Instant) -> Self {
        let renew_at = now + lifetime.mul_f64(RENEWAL_LIFETIME_FRACTION);
        Self { acquired_at: now, renew_at, expires_at: now + lifetime.saturating_sub(EXPIRY_MARGIN) }
    }

    pub fn phase(&self, now: Instant) -> Phase {
        if now < self.renew_at {
            Phase::Fresh
        } else if now < self.expires_at {
            Phase::Due
        } else {
            Phase::Expired
        }
    }

    pub fn time_left(&self, now: Instant) -> Duration {
        self.expires_at.saturating_duration_since(now)
    }

    /// After a refusal, the key of the broker or of the KDC may have changed since the tickets were issued. New tickets
    /// help with no other cause.
    pub fn on_failure(&mut self, cause: Cause) {
        if matches!(cause, Cause::Refusal | Cause::WrongKey) {
            self.renew_at = self.renew_at.min(self.acquired_at + REFUSAL_BACKOFF);
        }
    }
}

impl Retry {
    pub fn after(cause: Cause, previous: Option<Self>, keytab: Option<u64>, now: Instant) -> Self {
        let wrong_keys =
            previous.filter(|previous| previous.keytab == keytab).map_or(0, |previous| previous.wrong_keys);
        let delay = match cause {
            Cause::Outage => OUTAGE_BACKOFF,
            // Without a keytab, no change would end a long backoff.
            Cause::WrongKey if keytab.is_some() => WRONG_KEY_BACKOFF.delay(wrong_keys),
            Cause::WrongKey | Cause::UnknownService | Cause::Refusal => REFUSAL_BACKOFF,
        };
        Self { at: now + delay, wrong_keys: wrong_keys + u32::from(cause == Cause::WrongKey), keytab }
    }

    pub fn is_due(&self, keytab: Option<u64>, now: Instant) -> bool {
        now >= self.at || keytab != self.keytab
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn tickets_serve_until_they_expire_and_only_a_refusal_makes_them_due_early() {
        use Phase::{Due, Expired, Fresh};
        let now = Instant::now();
        let phases = |validity: Validity| [9, 79, 81, 97, 99].map(|seconds| validity.phase(now + SECOND * seconds));
        let mut validity = Validity::new(SECOND * 100, now);
        validity.on_failure(Cause::UnknownService);
        validity.on_failure(Cause::Outage);
        assert_eq!(phases(validity), [Fresh, Fresh, Due, Due, Expired]);
        validity.on_failure(Cause::Refusal);
        assert_eq!(phases(validity), [Fresh, Due, Due, Due, Expired]);
    }

    #[test]
    fn a_wrong_key_is_sent_ever_less_often_until_the_keytab_changes() {
        use Cause::{Outage, Refusal, WrongKey};
        let now = Instant::now();
        let mut previous = None;
        let delays = [WrongKey, WrongKey, Outage, WrongKey, Refusal, WrongKey, WrongKey, WrongKey].map(|cause| {
            let retry = Retry::after(cause, previous, Some(1), now);
            previous = Some(retry);
            (retry.at - now).as_secs()
        });
        assert_eq!(delays, [60, 120, 1, 240, 10, 480, 900, 900]);
        assert_eq!([1, 2].map(|keytab| previous.unwrap().is_due(Some(keytab), now)), [false, true]);
        assert!(Retry::after(WrongKey, previous, Some(2), now).is_due(Some(2), now + SECOND * 60));
    }
}
