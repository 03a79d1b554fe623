//! Tokens for SASL/OAUTHBEARER and for schema registries.
//!
//! ```text
//! client_credentials   requests a token from an identity provider ──┐
//!                                                                   ├─> Provider: one token for all clients
//! msk                  signs a URL with AWS credentials ────────────┘
//! ```
//!
//! Owns: how long a token is used, and the pause after a failure. Never shows a secret or a token.

mod client_credentials;
mod msk;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use hyper::body::Bytes;
use hyper::{Request, Response};
use kafka_core::error::{Error, ErrorKind};
use tokio::sync::{Mutex, Notify};

use super::http::{HttpClient, Limits};
use super::tls::Connector;
use client_credentials::ClientCredentials;
use msk::Msk;

#[cfg(feature = "fuzz")]
pub use client_credentials::fuzz;

/// The time limit for a new token.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of a response.
const RESPONSE_BYTES_MAX: usize = 256 << 10;
/// After a failure, no token is requested for this time, however many connections need one.
const RETRY_BACKOFF: Duration = Duration::from_secs(10);
/// The maximum number of cached providers. All clients of a cluster share one.
const PROVIDERS_MAX: usize = 100;

#[derive(Clone)]
pub struct Token {
    pub value: String,
    /// Milliseconds since the Unix epoch.
    pub expires_ms: i64,
}

/// A token as an `Origin` returns it.
pub struct IssuedToken {
    value: String,
    lifetime: Duration,
}

/// The result of the last token request.
struct CachedResult {
    result: Result<Token, Error>,
    received_at: Instant,
    refresh_at: Instant,
}

/// Requests tokens and caches them.
pub struct Provider {
    origin: Origin,
    cache: Mutex<Option<CachedResult>>,
}

#[derive(Clone, PartialEq, Eq)]
enum Origin {
    ClientCredentials(ClientCredentials),
    Msk(Msk),
}

impl fmt::Debug for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Provider").field("name", &self.origin.name()).finish_non_exhaustive()
    }
}

/// Whether a setting is for a provider. librdkafka does not know it in this build.
pub fn is_setting(name: &str) -> bool {
    name.starts_with("sasl.oauthbearer.") || name.starts_with("https.ca.")
}

impl Origin {
    fn read(values: &BTreeMap<String, String>) -> Option<Self> {
        let msk = Msk::read(values).map(Self::Msk);
        msk.or_else(|| ClientCredentials::read(values).map(Self::ClientCredentials))
    }

    /// The name of the provider for errors.
    fn name(&self) -> &str {
        match self {
            Self::ClientCredentials(origin) => origin.host(),
            Self::Msk(_) => "AWS",
        }
    }

    /// Requests a new token.
    async fn request_token(&self) -> Result<IssuedToken, Error> {
        match self {
            Self::ClientCredentials(origin) => origin.request_token().await,
            Self::Msk(origin) => origin.request_token().await,
        }
    }
}

impl Provider {
    /// The provider of these settings, which `properties` has checked. `None` for other mechanisms. All clients with
    /// the same settings share it, so that they ask for one token.
    pub fn of(values: &BTreeMap<String, String>) -> Option<Arc<Self>> {
        static PROVIDERS: parking_lot::Mutex<VecDeque<Arc<Provider>>> = parking_lot::Mutex::new(VecDeque::new());
        let origin = Origin::read(values)?;
        let mut providers = PROVIDERS.lock();
        if let Some(provider) = providers.iter().find(|provider| provider.origin == origin) {
            return Some(provider.clone());
        }
        let provider = Arc::new(Self { origin, cache: Mutex::default() });
        providers.push_back(provider.clone());
        if providers.len() > PROVIDERS_MAX {
            providers.pop_front();
        }
        Some(provider)
    }

    /// The principal name that librdkafka gets with each token.
    pub fn client(&self) -> &str {
        match &self.origin {
            Origin::ClientCredentials(origin) => &origin.client_id,
            Origin::Msk(_) => "replisome",
        }
    }

    /// Names and values that brokers receive with each token.
    pub fn extensions(&self) -> impl Iterator<Item = (&str, &str)> {
        let extensions = match &self.origin {
            Origin::ClientCredentials(origin) => Some(&origin.extensions),
            Origin::Msk(_) => None,
        };
        extensions.into_iter().flatten().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns the cached token, or requests a new one after four fifths of its lifetime.
    ///
    /// # Errors
    /// `Authentication` if the provider rejects the client, and `Unreachable` without a valid response. The error is
    /// cached for `RETRY_BACKOFF`.
    pub async fn token(&self) -> Result<Token, Error> {
        let mut cache = self.cache.lock().await;
        if let Some(cached) = cache.as_ref().filter(|cached| cached.refresh_at > Instant::now()) {
            return cached.result.clone();
        }
        let timed_out = || Err(Error::new(ErrorKind::Unreachable, "it does not respond"));
        let result =
            tokio::time::timeout(REQUEST_TIMEOUT, self.origin.request_token()).await.unwrap_or_else(|_| timed_out());
        let name = self.origin.name();
        let result = result.map_err(|error| error.context(format_args!("no token from {name}")));
        let used_for = match &result {
            Ok(token) => token.lifetime * 4 / 5,
            Err(_) => RETRY_BACKOFF,
        };
        let result = result.map(|IssuedToken { value, lifetime }| {
            let expires_ms = (SystemTime::now() + lifetime).duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
            Token { value, expires_ms: i64::try_from(expires_ms).unwrap_or(i64::MAX) }
        });
        let received_at = Instant::now();
        *cache = Some(CachedResult { result: result.clone(), received_at, refresh_at: received_at + used_for });
        result
    }

    /// Handles a refused token, which may have been revoked.
    pub fn refresh_early(&self) {
        // If the cache is in use, the next refusal has the same effect.
        if let Ok(mut cache) = self.cache.try_lock()
            && let Some(cached) = cache.as_mut()
        {
            cached.refresh_at = cached.refresh_at.min(cached.received_at + RETRY_BACKOFF);
        }
    }

    /// Like `token`, for threads without a runtime. Returns early when `closed` is notified.
    pub fn token_blocking(&self, closed: &Notify) -> Result<Token, Error> {
        let failed = |why: &dyn fmt::Display| Err(Error::new(ErrorKind::Unreachable, why));
        let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return failed(&error),
        };
        let result = runtime.block_on(async {
            tokio::select! {
                result = self.token() => result,
                () = closed.notified() => failed(&"the client has ended"),
            }
        });
        // Do not wait for a name server.
        runtime.shutdown_background();
        result
    }
}

/// Sends one request. Tokens are requested rarely and from any runtime, so no connection is kept.
async fn send(
    request: Request<Bytes>,
    trust: &BTreeMap<String, String>,
    timeout: Duration,
) -> Result<Response<Bytes>, Error> {
    let tls = (request.uri().scheme_str() == Some("https")).then(|| Connector::new(trust)).transpose()?;
    HttpClient::new(tls, Limits { timeout, response_bytes_max: RESPONSE_BYTES_MAX }).send(request).await
}
