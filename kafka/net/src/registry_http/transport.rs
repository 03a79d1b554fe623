//! Gets a response from a real registry: several addresses, retries, the request rate and outages.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use common::backoff::Backoff;
use common::config::ClientProperties;
use kafka_core::client::schemas::{RegistryTransport, Response};
use kafka_core::error::{Error, ErrorKind};
use kafka_core::properties::registry::RATE;
use kafka_registry::is_outage;
use parking_lot::Mutex;

use super::rate::Demand;
use super::request::{Attempt, LIMITS, Session};

/// Enough for a connection that the server has closed, and a concurrent write.
const RETRIES_MAX: u32 = 4;
const RETRY_BACKOFF: Backoff = Backoff::from_millis(100, 1_000);
/// For how long requests fail at once after no address has responded, so that callers do not queue behind timeouts.
const OUTAGE_MIN: Duration = Duration::from_secs(1);
const OUTAGE_MAX: Duration = Duration::from_secs(5);
/// Secrets and certificates are read again after this time, and after each outage.
const SESSION_AGE_MAX: Duration = Duration::from_secs(60);

pub struct HttpTransport {
    properties: ClientProperties,
    /// The session or the error of an outage, and when it expires.
    session: Mutex<Option<(SessionResult, Instant)>>,
    /// The index of the address that has responded last.
    preferred_url: AtomicUsize,
    is_background: AtomicBool,
}

type SessionResult = Result<Arc<Session>, Error>;

impl HttpTransport {
    /// Reads no file before the first request: those of a lost site may be gone.
    pub fn new(properties: ClientProperties) -> Self {
        Self {
            properties,
            session: Mutex::default(),
            preferred_url: AtomicUsize::new(0),
            is_background: AtomicBool::new(false),
        }
    }

    fn session(&self) -> SessionResult {
        let mut current = self.session.lock();
        if let Some((session, _)) = current.as_ref().filter(|(_, expiry)| Instant::now() < *expiry) {
            return session.clone();
        }
        let session = Session::new(&self.properties).map(Arc::new).map_err(|why| Error::new(ErrorKind::Config, why));
        let lifetime = if session.is_ok() { SESSION_AGE_MAX } else { OUTAGE_MIN };
        *current = Some((session.clone(), Instant::now() + lifetime));
        session
    }

    /// A long pause is an error, so that the caller can report it and serve other registries.
    fn wait_for_turn(&self, session: &Session, method: &str) -> Result<(), Error> {
        if session.limiter.pause_left() > LIMITS.timeout && !may_restore(method) {
            let text =
                format!("it is overloaded and has asked for a pause (HTTP 429 or 503); if that lasts, lower {RATE}");
            return Err(Error::new(ErrorKind::Unreachable, text));
        }
        // A lookup changes nothing, but a quota may count each POST as a write.
        let demand = || Demand {
            rate: session.rate,
            is_write: method != "GET",
            is_background: self.is_background.load(Ordering::Relaxed),
        };
        session.limiter.wait_for_turn(demand);
        Ok(())
    }

    /// Tries each address until one responds. Otherwise the result is that of the last address.
    fn send_to_any(&self, session: &Session, method: &str, path: &str, body: &Bytes) -> Result<Response, Error> {
        let first = self.preferred_url.load(Ordering::Relaxed) % session.urls.len();
        let mut index = first;
        let Attempt { response, pause } = loop {
            let result = session.send(method, &format!("{}{path}", session.urls[index]), body.clone());
            if result.as_ref().is_ok_and(|attempt| attempt.response.status < 500) {
                self.preferred_url.store(index, Ordering::Relaxed);
                break result?;
            }
            index = (index + 1) % session.urls.len();
            if index == first {
                break result?;
            }
        };
        match pause {
            Some(pause) if response.status == 429 => session.limiter.on_throttled(session.rate, pause),
            Some(pause) => session.limiter.pause(pause),
            None => {}
        }
        Ok(response)
    }
}

impl RegistryTransport for HttpTransport {
    fn send(&self, method: &str, path: &str, body: Bytes) -> Result<Response, Error> {
        if may_restore(method) {
            self.session.lock().take_if(|(session, _)| session.is_err());
        }
        let session = self.session()?;
        self.wait_for_turn(&session, method)?;
        let started_at = Instant::now();
        let mut result = self.send_to_any(&session, method, path, &body);
        let mut retries = 0;
        while may_pass(&result, retries) && started_at.elapsed() < LIMITS.timeout {
            thread::sleep(RETRY_BACKOFF.jittered(retries, started_at));
            self.wait_for_turn(&session, method)?;
            result = self.send_to_any(&session, method, path, &body);
            retries += 1;
        }
        let error = match &result {
            Ok(response) if response.is_success() => return result,
            Ok(response) => response.error(),
            Err(error) => error.clone(),
        };
        if is_outage(&error) {
            let duration = started_at.elapsed().clamp(OUTAGE_MIN, OUTAGE_MAX);
            *self.session.lock() = Some((Err(error), Instant::now() + duration));
        }
        result
    }

    fn set_background(&self, is_background: bool) {
        self.is_background.store(is_background, Ordering::Relaxed);
    }
}

/// Whether a request may restore a mode or a level after a failed write. It is then tried even during an outage.
fn may_restore(method: &str) -> bool {
    matches!(method, "PUT" | "DELETE")
}

fn may_pass(result: &Result<Response, Error>, retries: u32) -> bool {
    match result {
        Ok(response) if response.status == 429 => true,
        Ok(response) => matches!(response.status, 500 | 502..=504) && retries < RETRIES_MAX,
        Err(error) => error.kind == ErrorKind::Unreachable && retries == 0,
    }
}
