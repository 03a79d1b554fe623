//! Plain HTTP: for the API server behind `kubectl proxy`, and for the probes of pods.

use std::time::Duration;

use serde_json::Value;
use test_http::{Request, Response};

/// The address of `kubectl proxy` in the test's own network.
const PROXY: &str = "127.0.0.1:8001";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

pub fn is_ready() -> bool {
    call(PROXY, "GET", "/readyz", "").is_some_and(|response| response.status == 200)
}

/// The object at a path, if it exists.
pub fn get(path: &str) -> Option<Value> {
    let Response { status, body, .. } = call(PROXY, "GET", path, "")?;
    (status == 200).then(|| serde_json::from_str(&body).expect("JSON"))
}

/// The items of a list.
#[track_caller]
pub fn list(path: &str) -> Vec<Value> {
    items(&get(path).expect("a list")["items"]).to_vec()
}

/// Changes an object, unless it is gone or was replaced.
#[track_caller]
pub fn patch(path: &str, patch: &Value) {
    let Response { status, body, .. } = call(PROXY, "PATCH", path, &patch.to_string()).expect("a response");
    assert!(matches!(status, 200 | 404 | 409) || body.contains("metadata.uid"), "{path}: {body}");
}

/// Sends a request. Returns `None` without a response.
pub fn call(address: &str, method: &str, path: &str, body: &str) -> Option<Response> {
    let request = Request::new(method, address, path).timeout(RESPONSE_TIMEOUT);
    request.headers(&[("Content-Type", "application/merge-patch+json")]).body(body).send()
}

/// The elements of an optional list.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[track_caller]
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a text"))
}
