//! A fake of Confluent's Schema Registry, which is not available as a package. It exists for what Apicurio lacks:
//! IMPORT mode, contexts, soft deletes, GUIDs, authentication and faults.
//!
//! ```text
//!   product ── url() ── TLS, request log, faults, authentication ──┐
//!                                                                  ├── api ── store
//!   test ───── Client, on a port of its own ───────────────────────┘
//! ```

mod api;
mod server;
mod store;

use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

use super::Client;
use crate::certificates::Certificate;
use server::{Request, Response};
use store::{Error, Store};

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
    fault: Option<Fault>,
    authorization: Option<String>,
    requests: Vec<Request>,
}

#[derive(Clone, Debug, Default)]
struct SharedState(Arc<Mutex<State>>);

impl FakeRegistry {
    /// Starts an empty registry in mode READWRITE, with compatibility BACKWARD.
    pub fn start() -> Self {
        Self::listen(None)
    }

    /// The same with HTTPS.
    pub fn start_with_tls(certificate: &Certificate) -> Self {
        Self::listen(Some(certificate))
    }

    fn listen(certificate: Option<&Certificate>) -> Self {
        let state = SharedState::default();
        let for_product = state.clone();
        let product_port = server::listen(certificate, move |request| for_product.lock().respond(request));
        let for_test = state.clone();
        let test_port =
            server::listen(None, move |request| to_response(api::call(&mut for_test.lock().store, request)));
        let scheme = if certificate.is_some() { "https" } else { "http" };
        let client = Client::new(test_port, "").with_url(format!("{scheme}://127.0.0.1:{product_port}"));
        Self { client, state }
    }

    pub fn set_fault(&self, fault: Option<Fault>) {
        let mut state = self.state.lock();
        state.fault = fault;
        state.store.ignores_ids = fault == Some(Fault::IgnoresIds);
    }

    /// Requires this value of the header `Authorization`.
    pub fn require_authorization(&self, value: &str) {
        self.state.lock().authorization = Some(value.to_owned());
    }

    /// The mode that applies to a subject.
    pub fn mode(&self, subject: &str) -> String {
        self.state.lock().store.mode(subject).to_owned()
    }

    /// How many requests the product has sent.
    pub fn request_count(&self) -> usize {
        self.state.lock().requests.len()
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
}

impl State {
    fn respond(&mut self, request: &Request) -> Response {
        self.requests.push(request.clone());
        if self.authorization.is_some() && request.headers.get("authorization") != self.authorization.as_ref() {
            return to_response(Err(Error(401, "Unauthorized")));
        }
        match self.fault {
            Some(Fault::Down) => Response::Close,
            Some(Fault::StoreError) => to_response(Err(Error(50001, "Error in the backend data store"))),
            Some(Fault::ProxyNotFound) => Response::Complete { status: 404, body: "<h1>Not Found</h1>".to_owned() },
            Some(Fault::EndlessResponse) => Response::Endless,
            Some(Fault::IgnoresIds) | None => to_response(api::call(&mut self.store, request)),
        }
    }
}

fn to_response(result: Result<Value, Error>) -> Response {
    match result {
        Ok(body) => Response::Complete { status: 200, body: body.to_string() },
        Err(Error(code, message)) => {
            let status = if code < 1_000 { code } else { code / 100 };
            Response::Complete { status, body: json!({"error_code": code, "message": message}).to_string() }
        }
    }
}
