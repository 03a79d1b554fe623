//! Plain HTTP: for the API server behind `kubectl proxy`, and for the probes of pods.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

/// The address of `kubectl proxy` in the test's own network.
const PROXY: &str = "127.0.0.1:8001";
const ANSWER_DEADLINE: Duration = Duration::from_secs(30);

pub fn is_ready() -> bool {
    call(PROXY, "GET", "/readyz", "").is_some_and(|(status, _)| status == 200)
}

/// The object at a path, if it exists.
pub fn get(path: &str) -> Option<Value> {
    let (status, body) = call(PROXY, "GET", path, "")?;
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
    let (status, body) = call(PROXY, "PATCH", path, &patch.to_string()).expect("an answer");
    assert!(matches!(status, 200 | 404 | 409) || body.contains("metadata.uid"), "{path}: {body}");
}

/// The status and the body of an answer.
pub fn call(address: &str, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
    let socket: SocketAddr = address.parse().expect("an address");
    let mut stream = TcpStream::connect_timeout(&socket, ANSWER_DEADLINE).ok()?;
    stream.set_read_timeout(Some(ANSWER_DEADLINE)).ok()?;
    let headers =
        format!("Host: {address}\r\nContent-Type: application/merge-patch+json\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}

/// The elements of an optional list.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[track_caller]
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a text"))
}
