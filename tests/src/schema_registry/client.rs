//! A client of Confluent's REST API. Never retries.

use serde_json::{Value, json};

use super::avro;

/// A registry on a local port.
#[derive(Clone, Debug)]
pub struct Client {
    address: String,
    base_path: &'static str,
    url: String,
}

impl Client {
    pub(super) fn new(port: u16, base_path: &'static str) -> Self {
        let address = format!("127.0.0.1:{port}");
        Self { url: format!("http://{address}{base_path}"), address, base_path }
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
        let path = format!("/subjects/{}/versions", subject.replace('/', "%2F"));
        self.ok("POST", &path, body)["id"].as_i64().expect("an id") as i32
    }

    /// Uses up so many ids for schemas that belong to no topic.
    #[track_caller]
    pub fn occupy_ids(&self, count: usize) {
        for number in 0..count {
            self.register(&format!("occupied-{number}-value"), &avro(&format!("Occupied{number}")));
        }
    }

    /// The text of the schema with this id.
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
            Some((200, body)) => body,
            other => panic!("{method} {path} {body}: {other:?}"),
        }
    }

    /// Returns the status and the body, or `None` without a response in JSON. A null `body` is not sent.
    pub fn send(&self, method: &str, path: &str, body: &Value) -> Option<(u16, Value)> {
        let path = format!("{}{path}", self.base_path);
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let headers = [("Content-Type", "application/vnd.schemaregistry.v1+json")];
        let response = test_http::Request::new(method, &self.address, &path).headers(&headers).body(&body).send()?;
        Some((response.status, serde_json::from_str(&response.body).ok()?))
    }

    pub(super) fn is_ready(&self) -> bool {
        matches!(self.send("GET", "/subjects", &Value::Null), Some((200, _)))
    }
}
