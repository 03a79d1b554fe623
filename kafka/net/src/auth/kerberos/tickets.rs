//! The tickets of one login. Its calls block.
//!
//! Tickets are requested when a connection needs them. With a keytab, a new login replaces all of them shortly before
//! they expire, and reads the keytab again. It runs on a further thread, so that a silent KDC keeps nobody from the
//! tickets that are still valid. The library could renew them itself, but it hides why that has failed.
//!
//! A ticket cache is opened again for each connection, because another program renews it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use kafka_core::error::{Error, ErrorKind};
use tracing::warn;

use super::config::{Config, Source};
use super::errors;
use super::gssapi::{Context, Credential, Library};
use super::renewal::Renewal;
use super::schedule::{Cause, Phase, Retry, Validity};

#[derive(Default)]
pub(super) struct Tickets {
    current: Option<CachedCredential>,
    renewal: Renewal<LoginResult>,
    login_failure: Option<Failure>,
    /// By service, until their backoff has passed.
    service_failures: HashMap<String, Failure>,
}

type LoginResult = Result<CachedCredential, Failure>;

#[derive(Clone)]
struct CachedCredential {
    credential: Arc<Credential>,
    validity: Validity,
}

#[derive(Clone)]
struct Failure {
    error: Error,
    retry: Retry,
}

impl Tickets {
    /// Starts a security context with a service, and returns its first token.
    pub fn start_context(
        &mut self,
        config: &Config,
        credential: Arc<Credential>,
        service: &str,
    ) -> Result<(Context, Vec<u8>), Error> {
        self.service_failures.retain(|_, failure| !failure.retry.is_due(None, Instant::now()));
        if let Some(failure) = self.service_failures.get(service) {
            return Err(failure.error.clone());
        }
        let started = Context::new(credential, service).and_then(|mut context| {
            let token = context.step(&[])?;
            Ok((context, token))
        });
        started.map_err(|status| {
            let cause = errors::cause_of(&status);
            let error = errors::explain(config, &status);
            let retry = Retry::after(cause, None, None, Instant::now());
            self.service_failures.insert(service.to_owned(), Failure { error: error.clone(), retry });
            self.on_failure(cause);
            error
        })
    }

    /// Handles a failed use of the tickets.
    pub fn on_failure(&mut self, cause: Cause) {
        if let Some(current) = &mut self.current {
            current.validity.on_failure(cause);
        }
    }

    /// Returns the ticket-granting ticket. It waits for a login only if there is no valid one.
    pub fn credential(&mut self, config: &Config) -> Result<Arc<Credential>, Error> {
        if let Some(result) = self.renewal.take_result() {
            self.on_login(config, result);
        }
        if let Some(CachedCredential { credential, validity }) = self.current.clone() {
            match validity.phase(Instant::now()) {
                Phase::Fresh => return Ok(credential),
                Phase::Due => {
                    self.start_renewal(config, validity);
                    return Ok(credential);
                }
                // It may never end.
                Phase::Expired => self.renewal.abandon(),
            }
        }
        let result = log_in(config, self.check_backoff(config)?);
        self.on_login(config, result.clone());
        result.map(|cached| cached.credential).map_err(|failure| failure.error)
    }

    fn start_renewal(&mut self, config: &Config, validity: Validity) {
        let Ok(previous) = self.check_backoff(config) else { return };
        let config = config.clone();
        let known_error = self.login_failure.as_ref().map(|failure| failure.error.clone());
        let renew = move || {
            let result = log_in(&config, previous);
            if let Err(Failure { error, .. }) = &result
                && known_error.as_ref() != Some(error)
            {
                let seconds_left = validity.time_left(Instant::now()).as_secs();
                warn!(%error, seconds_left, "renewing Kerberos tickets failed; they are used until they expire");
            }
            result
        };
        self.renewal.start(renew, Instant::now());
    }

    /// Repeats the error of the last login until its backoff has passed. Then it returns that backoff.
    fn check_backoff(&self, config: &Config) -> Result<Option<Retry>, Error> {
        let Some(Failure { error, retry }) = &self.login_failure else { return Ok(None) };
        if retry.is_due(config.keytab_version(), Instant::now()) { Ok(Some(*retry)) } else { Err(error.clone()) }
    }

    fn on_login(&mut self, config: &Config, result: LoginResult) {
        match result {
            Ok(cached) => {
                self.current = config.has_keytab().then_some(cached);
                self.login_failure = None;
            }
            Err(failure) => self.login_failure = Some(failure),
        }
    }
}

fn log_in(config: &Config, previous: Option<Retry>) -> LoginResult {
    // In this order, a keytab that is replaced during the login counts as new.
    let keytab = config.keytab_version();
    let failed = |cause, error| Failure { error, retry: Retry::after(cause, previous, keytab, Instant::now()) };
    let unusable = |reason: String| failed(Cause::Refusal, Error::new(ErrorKind::Authentication, reason));
    config.check().map_err(unusable)?;
    let library = Library::load().map_err(unusable)?;
    let principal = config.principal.as_deref();
    let credential = match &config.source {
        Source::Keytab(path) => Credential::from_keytab(library, principal, path),
        Source::TicketCache(path) => Credential::from_cache(library, principal, path.as_deref()),
    };
    let credential =
        credential.map_err(|status| failed(errors::cause_of(&status), errors::explain(config, &status)))?;
    if credential.lifetime.is_zero() {
        return Err(failed(Cause::Refusal, errors::expired(config)));
    }
    let validity = Validity::new(credential.lifetime, Instant::now());
    Ok(CachedCredential { credential: Arc::new(credential), validity })
}
