//! The tickets of one login. Its calls block.
//!
//! Tickets are requested when a connection needs them. With a keytab, a new login replaces all of them shortly before
//! they expire, and reads the keytab again. The library could do that itself, but it hides why a renewal has failed,
//! and then waits 30 s. A ticket cache is opened again for each connection, because another program renews it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::config::{Config, Source};
use super::errors;
use super::gssapi::{Context, Credential, Library};
use crate::error::{Error, ErrorKind};

/// The fraction of their lifetime for which tickets are used. Java's `sasl.kerberos.ticket.renew.window.factor`.
const RENEWAL_LIFETIME_FRACTION: f64 = 0.8;
/// The backoff after the KDC could not be reached.
const OUTAGE_BACKOFF: Duration = Duration::from_secs(1);
/// The backoff after a refusal, however many connections need a ticket. A KDC logs and counts failed logins.
const REFUSAL_BACKOFF: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Tickets {
    current: Option<CachedCredential>,
    /// The failures whose backoff has not passed.
    failures: HashMap<Request, Failure>,
}

struct CachedCredential {
    credential: Arc<Credential>,
    acquired_at: Instant,
    renew_at: Instant,
}

#[derive(PartialEq, Eq, Hash)]
enum Request {
    Login,
    ServiceTicket(String),
}

struct Failure {
    error: Error,
    retry_at: Instant,
}

impl Tickets {
    /// Starts a security context with a service, and returns its first token.
    pub fn start_context(
        &mut self,
        config: &Config,
        credential: Arc<Credential>,
        service: &str,
    ) -> Result<(Context, Vec<u8>), Error> {
        let started = self.with_backoff(Request::ServiceTicket(service.to_owned()), || {
            let explain = |status| errors::explain(config, &status);
            let mut context = Context::new(credential, service).map_err(explain)?;
            let token = context.step(&[]).map_err(explain)?;
            Ok((context, token))
        });
        if started.as_ref().is_err_and(|error| !error.is_retryable()) {
            self.renew_early();
        }
        started
    }

    /// Handles a refused ticket. The key of the broker or of the KDC may have changed since it was issued.
    pub fn renew_early(&mut self) {
        if let Some(current) = &mut self.current {
            current.renew_at = current.renew_at.min(current.acquired_at + REFUSAL_BACKOFF);
        }
    }

    /// Returns the ticket-granting ticket, after a new login if that is due.
    pub fn credential(&mut self, config: &Config) -> Result<Arc<Credential>, Error> {
        if let Some(current) = self.current.as_ref().filter(|current| Instant::now() < current.renew_at) {
            return Ok(current.credential.clone());
        }
        let credential = Arc::new(self.with_backoff(Request::Login, || log_in(config))?);
        if config.has_keytab() {
            let acquired_at = Instant::now();
            let renew_at = acquired_at + credential.lifetime.mul_f64(RENEWAL_LIFETIME_FRACTION);
            self.current = Some(CachedCredential { credential: credential.clone(), acquired_at, renew_at });
        }
        Ok(credential)
    }

    /// Sends a request, or repeats its last error until the backoff has passed.
    fn with_backoff<T>(&mut self, request: Request, send: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        self.failures.retain(|_, failure| Instant::now() < failure.retry_at);
        if let Some(failure) = self.failures.get(&request) {
            return Err(failure.error.clone());
        }
        let result = send();
        if let Err(error) = &result {
            let backoff = if error.is_retryable() { OUTAGE_BACKOFF } else { REFUSAL_BACKOFF };
            self.failures.insert(request, Failure { error: error.clone(), retry_at: Instant::now() + backoff });
        }
        result
    }
}

fn log_in(config: &Config) -> Result<Credential, Error> {
    let failed = |reason| Error::new(ErrorKind::Authentication, reason);
    config.check().map_err(failed)?;
    let library = Library::load().map_err(failed)?;
    let principal = config.principal.as_deref();
    let credential = match &config.source {
        Source::Keytab(path) => Credential::from_keytab(library, principal, path),
        Source::TicketCache(path) => Credential::from_cache(library, principal, path.as_deref()),
    };
    let credential = credential.map_err(|status| errors::explain(config, &status))?;
    if credential.lifetime.is_zero() {
        return Err(errors::expired(config));
    }
    Ok(credential)
}
