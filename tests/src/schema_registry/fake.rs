//! A fake of Confluent's Schema Registry and of similar ones, which are not available as packages. The contract suite
//! compares it with them.
//!
//! ```text
//!   product ── url() ── TLS, request log, headers, rate limit, faults ── follower ──┐
//!                                                                                   ├── api ── store
//!   test ───── Client, on a port of its own ────────────────────────────────────────┘
//! ```
//!
//! A real registry can take the place of follower, api and store.

mod api;
mod associations;
mod avro;
mod content;
mod delete;
mod error;
mod follower;
mod keys;
mod rate_limit;
mod register;
mod server;
mod settings;
mod store;
mod variant;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{Client, real};
use crate::certificates::Certificate;
use error::Error;
use follower::Follower;
use rate_limit::RateLimit;
pub use server::exchange_in_memory;
use server::{Request, Response};
use store::Store;
pub use variant::Variant;

/// A registry in this process. It runs until the process ends.
#[derive(Debug)]
pub struct FakeRegistry {
    client: Client,
    state: SharedState,
}

/// How the registry misbehaves towards the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It closes each connection without a response.
    Down,
    /// It responds with error 50001.
    StoreError,
    /// It responds with 404 and a page of HTML, like a proxy without its backend.
    ProxyNotFound,
    /// The body of each response never ends.
    EndlessResponse,
    /// It accepts IMPORT mode, but assigns its own ids and versions, like Apicurio 3.3.
    IgnoresIds,
}

#[derive(Debug, Default)]
struct State {
    store: Store,
    real: Option<Client>,
    follower: Option<Follower>,
    fault: Option<Fault>,
    /// By lowercase name.
    required_headers: BTreeMap<String, String>,
    rate_limit: Option<RateLimit>,
    requests: Vec<Request>,
}

#[derive(Clone, Debug)]
struct SharedState(Arc<Mutex<State>>);

impl FakeRegistry {
    /// Starts an empty registry like Confluent's 8, in mode READWRITE, with compatibility BACKWARD. If
    /// `REPLISOME_EMPTY_REGISTRIES` is set, it forwards to the next of those instead.
    pub fn start() -> Self {
        Self::listen(None, State { real: real::take(), ..State::default() })
    }

    /// The same with HTTPS.
    pub fn start_with_tls(certificate: &Certificate) -> Self {
        Self::listen(Some(certificate), State { real: real::take(), ..State::default() })
    }

    /// Starts an empty registry that no real one replaces.
    pub fn start_as(variant: Variant) -> Self {
        let mut state = State::default();
        state.store.options.variant = variant;
        Self::listen(None, state)
    }

    fn listen(certificate: Option<&Certificate>, state: State) -> Self {
        let state = SharedState(Arc::new(Mutex::new(state)));
        let for_product = state.clone();
        let product_port = server::listen(certificate, move |request| {
            let early_response = for_product.lock().intercept(request);
            early_response.unwrap_or_else(|| for_product.respond(request))
        });
        let for_test = state.clone();
        let test_port = server::listen(None, move |request| for_test.respond(request));
        let scheme = if certificate.is_some() { "https" } else { "http" };
        let client = Client::at(&format!("http://127.0.0.1:{test_port}"));
        Self { client: client.with_url(format!("{scheme}://127.0.0.1:{product_port}")), state }
    }

    #[track_caller]
    pub fn set_fault(&self, fault: Option<Fault>) {
        let ignores_ids = fault == Some(Fault::IgnoresIds);
        let mut state = if ignores_ids { self.state.lock_fake() } else { self.state.lock() };
        state.fault = fault;
        state.store.options.ignores_ids = ignores_ids;
    }

    /// From now on, the product reaches a follower that shows each write so much later. The test reaches the leader.
    #[track_caller]
    pub fn set_lag(&self, lag: Duration) {
        let mut state = self.state.lock_fake();
        state.follower = Some(Follower::new(&state.store, lag));
    }

    /// Cuts each list of subjects or versions at this length, without a sign.
    #[track_caller]
    pub fn set_list_limit(&self, length_max: usize) {
        self.state.lock_fake().store.options.list_length_max = Some(length_max);
    }

    /// Like `mode.mutability=false`.
    #[track_caller]
    pub fn forbid_mode_changes(&self) {
        self.state.lock_fake().store.options.has_fixed_modes = true;
    }

    /// Loses all data, and counts ids from 1 again.
    pub fn wipe(&self) {
        let mut state = self.state.lock();
        state.store = Store { options: state.store.options, ..Store::default() };
        state.follower = None;
        if state.real.is_some() {
            state.real = real::take();
        }
    }

    /// Responds to further requests at `url()` in a window with status 429 and `Retry-After`.
    pub fn set_rate_limit(&self, requests_max: usize, window: Duration) {
        self.state.lock().rate_limit = Some(RateLimit::new(requests_max, window, Instant::now()));
    }

    /// How many requests the current rate limit has refused.
    pub fn throttled_count(&self) -> usize {
        self.state.lock().rate_limit.as_ref().map_or(0, |limit| limit.refused)
    }

    /// Requires this value of the header `Authorization`.
    pub fn require_authorization(&self, value: &str) {
        self.require_header("Authorization", value);
    }

    /// Responds with status 401 unless a header has this value.
    pub fn require_header(&self, name: &str, value: &str) {
        self.state.lock().required_headers.insert(name.to_lowercase(), value.to_owned());
    }

    /// How many requests the product has sent.
    pub fn request_count(&self) -> usize {
        self.state.lock().requests.len()
    }

    /// How many of them had this path, such as `config`.
    pub fn request_count_of(&self, path: &str) -> usize {
        self.state.lock().requests.iter().filter(|request| request.path.join("/") == path).count()
    }

    /// The method and the path of each request of the product that tried to change something.
    pub fn writes(&self) -> Vec<String> {
        let state = self.state.lock();
        let writes = state.requests.iter().filter(|request| api::is_write(request));
        writes.map(|request| format!("{} /{}", request.method, request.path.join("/"))).collect()
    }
}

impl Deref for FakeRegistry {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl SharedState {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the fake registry has not panicked")
    }

    #[track_caller]
    fn lock_fake(&self) -> MutexGuard<'_, State> {
        let is_fake = self.lock().real.is_none();
        assert!(is_fake, "this test needs the fake; use FakeRegistry::start_as, or unset {}", real::VARIABLE);
        self.lock()
    }

    /// The response of the leader.
    fn respond(&self, request: &Request) -> Response {
        let real = self.lock().real.clone();
        let Some(real) = real else { return self.lock().call(request) };
        let response = real.send_text(&request.method, &request.target, &String::from_utf8_lossy(&request.body));
        response.map_or(Response::Close, |response| Response::Complete { status: response.status, body: response.body })
    }
}

impl State {
    /// Returns `None` for a request of the product that reaches the leader.
    fn intercept(&mut self, request: &Request) -> Option<Response> {
        let now = Instant::now();
        self.requests.push(request.clone());
        if self.required_headers.iter().any(|(name, value)| request.headers.get(name) != Some(value)) {
            return Some(self.response(Err(Error::new(401, "Unauthorized"))));
        }
        if let Some(retry_after_seconds) = self.rate_limit.as_mut().and_then(|limit| limit.retry_after(now)) {
            return Some(Response::TooManyRequests { retry_after_seconds });
        }
        Some(match self.fault {
            Some(Fault::Down) => Response::Close,
            Some(Fault::StoreError) => self.response(Err(Error::new(50001, "Error in the backend data store"))),
            Some(Fault::ProxyNotFound) => Response::Complete { status: 404, body: "<h1>Not Found</h1>".to_owned() },
            Some(Fault::EndlessResponse) => Response::Endless,
            Some(Fault::IgnoresIds) | None => {
                let result = self.follower.as_mut()?.respond(request, self.store.options, now)?;
                self.response(result)
            }
        })
    }

    fn call(&mut self, request: &Request) -> Response {
        let result = api::call(&mut self.store, request);
        if let Some(follower) = &mut self.follower
            && result.is_ok()
            && api::is_write(request)
        {
            follower.on_write(request, Instant::now());
        }
        self.response(result)
    }

    fn response(&self, result: Result<Value, Error>) -> Response {
        let (status, body) = match result {
            Ok(Value::Null) => (204, String::new()),
            Ok(body) => (200, body.to_string()),
            // Karapace has no error codes for the calls that it lacks.
            Err(Error { status, code: 404 | 405, message }) if self.store.variant() == Variant::Karapace => {
                (status, json!(message).to_string())
            }
            Err(Error { status, code, message }) => {
                (status, json!({"error_code": code, "message": message}).to_string())
            }
        };
        Response::Complete { status, body }
    }
}
