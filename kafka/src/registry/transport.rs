//! Sends requests to a real registry: credentials, TLS, several addresses, retries and the request rate.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, mpsc};
use std::time::{Duration, Instant};
use std::{io, thread};

use bytes::Bytes;
use common::backoff::Backoff;
use common::config::ClientProperties;
use hyper::Request;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use openssl::base64::encode_block;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};

use super::client::is_outage;
use crate::auth::http::{HttpClient, Limits};
use crate::auth::tls::{self, Connector};
use crate::client::schemas::{RegistryTransport, Response};
use crate::error::{Error, ErrorKind};
use crate::properties::registry::{Credentials, RegistryConfig};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// The size is that of a list of 100,000 subjects. Confluent's registry limits a schema to 1 MB.
const LIMITS: Limits = Limits { timeout: Duration::from_secs(10), response_bytes_max: 8 << 20 };
/// Enough for a connection that the server has closed, a concurrent write, and a rate limit per second.
const RETRIES_MAX: u32 = 4;
const RETRY_BACKOFF: Backoff = Backoff::from_millis(100, 1_000);
/// For how long requests fail at once after no address has responded, so that callers do not queue behind timeouts.
const OUTAGE_MIN: Duration = Duration::from_secs(1);
const OUTAGE_MAX: Duration = Duration::from_secs(5);
/// Secrets and certificates are read again after this time, and after each outage.
const SESSION_AGE_MAX: Duration = Duration::from_secs(60);
/// At most 1,000 requests per second.
const REQUEST_INTERVAL: Duration = Duration::from_millis(1);

/// Serves the connections to all registries. It starts with the first request.
static RUNTIME: LazyLock<io::Result<Runtime>> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).thread_name("registry").enable_all().build());

pub struct HttpTransport {
    properties: ClientProperties,
    /// The session or the error of an outage, and when it expires.
    session: Mutex<Option<(SessionResult, Instant)>>,
    /// The index of the address that has responded last.
    preferred_url: AtomicUsize,
    next_request_at: Mutex<Instant>,
}

type SessionResult = Result<Arc<Session>, Error>;

/// The connections for one reading of the properties.
struct Session {
    client: HttpClient,
    urls: Vec<String>,
    authorization: Option<String>,
    /// What a server must not get into an error text by repeating it.
    secrets: Vec<String>,
}

impl HttpTransport {
    /// Reads no file before the first request: those of a lost site may be gone.
    pub fn new(properties: ClientProperties) -> Self {
        Self {
            properties,
            session: Mutex::default(),
            preferred_url: AtomicUsize::new(0),
            next_request_at: Mutex::new(Instant::now()),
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

    /// Tries each address until one responds. Otherwise the result is that of the last address.
    fn send_to_any(&self, session: &Session, method: &str, path: &str, body: &Bytes) -> Result<Response, Error> {
        let first = self.preferred_url.load(Ordering::Relaxed) % session.urls.len();
        let mut index = first;
        loop {
            self.wait_for_turn();
            let result = session.send(method, &format!("{}{path}", session.urls[index]), body.clone());
            if result.as_ref().is_ok_and(|response| response.status < 500) {
                self.preferred_url.store(index, Ordering::Relaxed);
                return result;
            }
            index = (index + 1) % session.urls.len();
            if index == first {
                return result;
            }
        }
    }

    fn wait_for_turn(&self) {
        let now = Instant::now();
        let mut next_request_at = self.next_request_at.lock();
        let turn = now.max(*next_request_at);
        *next_request_at = turn + REQUEST_INTERVAL;
        drop(next_request_at);
        thread::sleep(turn - now);
    }
}

impl RegistryTransport for HttpTransport {
    fn send(&self, method: &str, path: &str, body: Bytes) -> Result<Response, Error> {
        if matches!(method, "PUT" | "DELETE") {
            // It may restore a mode or a level after a failed write, so it is tried even during an outage.
            self.session.lock().take_if(|(session, _)| session.is_err());
        }
        let session = self.session()?;
        let started_at = Instant::now();
        let mut result = self.send_to_any(&session, method, path, &body);
        for retries in 0..RETRIES_MAX {
            let may_pass = match &result {
                Ok(response) => matches!(response.status, 429 | 500 | 502..=504),
                Err(error) => error.kind == ErrorKind::Unreachable && retries == 0,
            };
            if !may_pass || started_at.elapsed() >= LIMITS.timeout {
                break;
            }
            thread::sleep(RETRY_BACKOFF.jittered(retries, started_at));
            result = self.send_to_any(&session, method, path, &body);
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
}

impl Session {
    fn new(properties: &ClientProperties) -> Result<Self, String> {
        let config = RegistryConfig::read(properties)?;
        let uses_tls = config.urls.iter().any(|url| url.starts_with("https:"));
        let client = HttpClient::new(uses_tls.then(|| connector(&config)).transpose()?, LIMITS);
        let (authorization, mut secrets) = match config.credentials {
            None => (None, Vec::new()),
            Some(Credentials::Bearer(token)) => (Some(format!("Bearer {token}")), vec![token]),
            Some(Credentials::Basic(user_info)) => {
                let encoded = encode_block(user_info.as_bytes());
                let (_user, password) = user_info.split_once(':').unwrap_or_default();
                (Some(format!("Basic {encoded}")), vec![encoded, password.to_owned()])
            }
        };
        secrets.retain(|secret| !secret.is_empty());
        Ok(Self { client, urls: config.urls, authorization, secrets })
    }

    fn send(&self, method: &str, url: &str, body: Bytes) -> Result<Response, Error> {
        let failed = |why: &dyn std::fmt::Display| Error::new(ErrorKind::Other, why).context("sending a request");
        let mut request = Request::builder()
            .method(method)
            .uri(url)
            .header(USER_AGENT, "replisome")
            .header(ACCEPT, format!("{MEDIA_TYPE}, application/json"))
            .header(CONTENT_TYPE, MEDIA_TYPE);
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = request.body(body).map_err(|error| failed(&error))?;
        let client = self.client.clone();
        // Unlike `block_on`, this also works on a thread of another runtime.
        let (sender, receiver) = mpsc::sync_channel(1);
        let runtime = RUNTIME.as_ref().map_err(|error| failed(error))?;
        runtime.spawn(async move { sender.send(client.send(request).await).ok() });
        let response = receiver.recv().map_err(|error| failed(&error))?.map_err(with_tls_remedy)?;
        Ok(self.without_secrets(Response { status: response.status().as_u16(), body: response.into_body() }))
    }

    fn without_secrets(&self, response: Response) -> Response {
        if response.is_success() || self.secrets.is_empty() {
            return response;
        }
        let mut json: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
        if let Some(serde_json::Value::String(message)) = json.get_mut("message") {
            for secret in &self.secrets {
                *message = message.replace(secret, "…");
            }
        }
        Response { body: json.to_string().into(), ..response }
    }
}

fn connector(config: &RegistryConfig) -> Result<Connector, String> {
    let (mut values, _) = tls::load(&config.tls).map_err(|why| why.replace(" ssl.", " schema.registry.ssl."))?;
    if !config.checks_host {
        values.insert("ssl.endpoint.identification.algorithm".to_owned(), "none".to_owned());
    }
    Connector::new(&values).map_err(|error| error.text)
}

fn with_tls_remedy(mut error: Error) -> Error {
    if error.kind == ErrorKind::Protocol {
        error.text += "; check schema.registry.ssl.ca.location and schema.registry.ssl.keystore.location";
    }
    error
}
