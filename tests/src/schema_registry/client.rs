//! A client of Confluent's REST API. Never retries.

use serde_json::{Value, json};

use super::exchange_in_memory;
use super::{CONTENT_TYPE, avro};
use crate::simulated;

/// A registry without TLS and authentication.
#[derive(Clone, Debug)]
pub struct Client {
    address: String,
    base_path: String,
    url: String,
}

impl Client {
    #[track_caller]
    pub fn at(url: &str) -> Self {
        let url = url.trim_end_matches('/');
        let rest = url.strip_prefix("http://").expect("the address of a registry has the form http://HOST:PORT[/PATH]");
        let (address, base_path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        Self { address: address.to_owned(), base_path: base_path.to_owned(), url: url.to_owned() }
    }

    /// The client of an application whose address ends in a context, such as `.team`.
    pub fn in_context(&self, name: &str) -> Self {
        let base_path = format!("{}/contexts/{name}", self.base_path);
        Self { address: self.address.clone(), base_path, url: format!("{}/contexts/{name}", self.url) }
    }

    /// For a registry that the product reaches at another address than the test.
    pub(super) fn with_url(self, url: String) -> Self {
        Self { url, ..self }
    }

    /// The value for `--schema-registry`.
    pub fn url(&self) -> String {
        self.url.clone()
    }

    /// Registers an Avro schema, and returns its id.
    #[track_caller]
    pub fn register(&self, subject: &str, avro_text: &str) -> i32 {
        self.register_json(subject, &json!({"schema": avro_text}))
    }

    /// Registers a schema with further fields, such as `schemaType` and `references`, and returns its id.
    #[track_caller]
    pub fn register_json(&self, subject: &str, body: &Value) -> i32 {
        let path = format!("/subjects/{}/versions", encoded(subject));
        self.ok("POST", &path, body)["id"].as_i64().expect("an id") as i32
    }

    /// Uses up so many ids for schemas that belong to no topic.
    #[track_caller]
    pub fn occupy_ids(&self, count: usize) {
        for number in 0..count {
            self.register(&format!("occupied-{number}-value"), &avro(&format!("Occupied{number}")));
        }
    }

    /// Ties the values of a topic to a subject.
    #[track_caller]
    pub fn associate(&self, topic: &str, subject: &str) {
        let mut body = json!({"resourceName": topic, "resourceNamespace": "kafka", "resourceId": topic});
        body["associations"] = json!([{"subject": subject}]);
        self.ok("POST", "/associations", &body);
    }

    /// The mode that applies to a subject.
    #[track_caller]
    pub fn mode(&self, subject: &str) -> String {
        let found = self.get(&format!("/mode/{}?defaultToGlobal=true", encoded(subject)));
        let found = found.unwrap_or_else(|| self.ok("GET", "/mode", &Value::Null));
        found["mode"].as_str().expect("a mode").to_owned()
    }

    /// The text of the schema with this id. A consumer can get another one: see [`Self::decode_as_consumer`].
    #[track_caller]
    pub fn schema(&self, id: i32) -> Option<String> {
        let found = self.get(&format!("/schemas/ids/{id}"))?;
        Some(found["schema"].as_str().expect("a schema").to_owned())
    }

    /// Returns `None` for status 404.
    #[track_caller]
    pub fn get(&self, path: &str) -> Option<Value> {
        match self.send("GET", path, &Value::Null) {
            Some((200, body)) => Some(body),
            Some((404, _)) => None,
            other => panic!("GET {path}: {other:?}"),
        }
    }

    /// Sends a request that must succeed.
    #[track_caller]
    pub fn ok(&self, method: &str, path: &str, body: &Value) -> Value {
        match self.send(method, path, body) {
            Some((200 | 204, body)) => body,
            other => panic!("{method} {path} {body}: {other:?}"),
        }
    }

    /// Returns the body, or else the registry's error code, or else the status.
    #[track_caller]
    pub fn call(&self, method: &str, path: &str, body: &Value) -> Result<Value, u16> {
        match self.send(method, path, body) {
            Some((200 | 204, body)) => Ok(body),
            Some((status, body)) => Err(body["error_code"].as_u64().map_or(status, |code| code as u16)),
            None => panic!("{method} {path}: no response"),
        }
    }

    /// Returns the status and the body, which is null unless it is JSON. A null `body` is not sent.
    pub fn send(&self, method: &str, path: &str, body: &Value) -> Option<(u16, Value)> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, body) = match simulated::current() {
            Some(_) => exchange_in_memory(&self.address, method, path, body.as_bytes())?,
            None => self.send_text(method, path, &body).map(|response| (response.status, response.body))?,
        };
        Some((status, body.parse().unwrap_or_default()))
    }

    pub(super) fn send_text(&self, method: &str, path: &str, body: &str) -> Option<test_http::Response> {
        let path = format!("{}{path}", self.base_path);
        let headers = [("Content-Type", CONTENT_TYPE)];
        test_http::Request::new(method, &self.address, &path).headers(&headers).body(body).send()
    }

    pub(super) fn is_ready(&self) -> bool {
        matches!(self.send("GET", "/subjects", &Value::Null), Some((200, _)))
    }
}

pub(super) fn encoded(subject: &str) -> String {
    subject.replace('/', "%2F")
}
