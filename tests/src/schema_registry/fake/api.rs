//! Maps the paths of Confluent's REST API to the store.

use std::collections::BTreeSet;

use openssl::hash::{MessageDigest, hash};
use serde_json::{Value, json};

use super::server::Request;
use super::store::{Error, NO_SCHEMA, NO_SUBJECT, NO_VERSION, Store, Version, content_of, context_of, qualify};

const NO_PATH: Error = Error(404, "HTTP 404 Not Found");

struct Call<'a> {
    store: &'a mut Store,
    request: &'a Request,
    body: Value,
    /// From a path that begins with `/contexts/NAME`.
    context: String,
}

pub fn call(store: &mut Store, request: &Request) -> Result<Value, Error> {
    let content_type = request.headers.get("content-type").map(String::as_str);
    if !request.body.is_empty() && content_type != Some("application/vnd.schemaregistry.v1+json") {
        return Err(Error(415, "HTTP 415 Unsupported Media Type"));
    }
    let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
    let (context, path) = match path.as_slice() {
        ["contexts", name, rest @ ..] => (format!(":{name}:"), rest),
        path => (String::new(), path),
    };
    let scope = qualify(&context, path.get(1).unwrap_or(&""));
    let body = serde_json::from_slice(&request.body).unwrap_or_default();
    let mut call = Call { store, request, body, context };
    match (request.method.as_str(), path) {
        ("GET", ["contexts"]) => Ok(call.contexts()),
        ("GET", ["subjects"]) => Ok(call.subjects()),
        ("GET", ["schemas", "ids", id, rest @ ..]) => call.by_id(id, rest),
        ("GET", ["schemas", "guids", guid]) => call.by_guid(guid),
        ("POST", ["subjects", _, "versions"]) => Ok(json!({"id": call.store.register(&scope, &call.body)?})),
        ("DELETE", ["subjects", _, "versions", number]) => call.delete(&scope, number),
        (method, ["subjects", _, rest @ ..]) => call.read_subject(method, &scope, rest),
        (method, ["mode"] | ["mode", _]) => call.mode(method, &scope),
        (method, ["config"] | ["config", _]) => call.config(method, &scope),
        _ => Err(NO_PATH),
    }
}

/// `POST /subjects/S` only looks a schema up.
pub fn is_write(request: &Request) -> bool {
    match request.method.as_str() {
        "GET" => false,
        "POST" => request.path.last().is_some_and(|segment| segment == "versions"),
        _ => true,
    }
}

impl Call<'_> {
    fn contexts(&self) -> Value {
        let names = self.store.versions.iter().map(|version| context_of(&version.subject).trim_matches(':'));
        json!(names.filter(|name| !name.is_empty()).chain(["."]).collect::<BTreeSet<_>>())
    }

    fn subjects(&self) -> Value {
        let prefix = qualify(&self.context, self.parameter("subjectPrefix"));
        let has_prefix = |subject: &&str| {
            prefix == ":*:" || (subject.starts_with(&prefix) && context_of(subject) == context_of(&prefix))
        };
        let visible = self.store.versions.iter().filter(|version| self.shows(version));
        let subjects: BTreeSet<&str> = visible.map(|version| version.subject.as_str()).filter(has_prefix).collect();
        let offset = self.parameter("offset").parse().unwrap_or(0);
        let limit = self.parameter("limit").parse().unwrap_or(usize::MAX);
        subjects.into_iter().skip(offset).take(limit).collect()
    }

    fn by_id(&self, id: &str, path: &[&str]) -> Result<Value, Error> {
        let subject = qualify(&self.context, self.parameter("subject"));
        let versions = self.store.with_id(context_of(&subject), id.parse().map_err(|_| NO_PATH)?);
        let first = versions.first().ok_or(NO_SCHEMA)?;
        let visible = versions.iter().filter(|version| self.shows(version));
        match path {
            [] => Ok(schema_json(first)),
            ["versions"] => {
                Ok(visible.map(|found| json!({"subject": found.subject, "version": found.number})).collect())
            }
            _ => Err(NO_PATH),
        }
    }

    fn by_guid(&self, guid: &str) -> Result<Value, Error> {
        self.store.versions.iter().find(|version| guid_of(version) == guid).map(schema_json).ok_or(NO_SCHEMA)
    }

    fn read_subject(&self, method: &str, subject: &str, path: &[&str]) -> Result<Value, Error> {
        let mut versions = self.store.of_subject(subject, self.flag("deleted")).peekable();
        versions.peek().ok_or(NO_SUBJECT)?;
        let found = match (method, path) {
            ("GET", ["versions"]) => return Ok(versions.map(|version| version.number).collect()),
            ("GET", ["versions", "latest"]) => versions.next_back().ok_or(NO_VERSION),
            ("GET", ["versions", number]) => {
                versions.find(|found| number.parse() == Ok(found.number)).ok_or(NO_VERSION)
            }
            ("POST", []) => {
                let content = content_of(&self.body)?;
                versions.rfind(|version| version.content == content).ok_or(NO_SCHEMA)
            }
            _ => Err(NO_PATH),
        };
        found.map(version_json)
    }

    fn delete(&mut self, subject: &str, number: &str) -> Result<Value, Error> {
        let number = number.parse().map_err(|_| NO_VERSION)?;
        self.store.delete(subject, number, self.flag("permanent"))?;
        Ok(json!(number))
    }

    fn mode(&mut self, method: &str, scope: &str) -> Result<Value, Error> {
        match method {
            "GET" if self.inherits(scope) || self.store.modes.contains_key(scope) => {}
            "GET" => return Err(Error(40409, "Subject has no mode of its own")),
            "PUT" => self.store.set_mode(scope, self.body["mode"].as_str().unwrap_or_default(), self.flag("force"))?,
            "DELETE" => return Ok(json!({"mode": self.store.modes.remove(scope).ok_or(NO_SUBJECT)?})),
            _ => return Err(NO_PATH),
        }
        Ok(json!({"mode": self.store.mode(scope)}))
    }

    fn config(&mut self, method: &str, scope: &str) -> Result<Value, Error> {
        match method {
            "GET" if self.inherits(scope) || self.store.compatibility_levels.contains_key(scope) => {
                Ok(json!({"compatibilityLevel": self.store.compatibility_level(scope)}))
            }
            "GET" => Err(Error(40408, "Subject has no compatibility level of its own")),
            "PUT" => {
                self.store.check_writable(scope)?;
                let level = self.body["compatibility"].as_str().ok_or(Error(42203, "Invalid compatibility level"))?;
                self.store.compatibility_levels.insert(scope.to_owned(), level.to_owned());
                Ok(json!({"compatibility": level}))
            }
            "DELETE" => {
                self.store.check_writable(scope)?;
                Ok(json!({"compatibilityLevel": self.store.compatibility_levels.remove(scope).ok_or(NO_SUBJECT)?}))
            }
            _ => Err(NO_PATH),
        }
    }

    fn shows(&self, version: &Version) -> bool {
        !version.is_deleted || self.flag("deleted")
    }

    fn inherits(&self, scope: &str) -> bool {
        scope.is_empty() || self.flag("defaultToGlobal")
    }

    fn flag(&self, name: &str) -> bool {
        self.parameter(name) == "true"
    }

    fn parameter(&self, name: &str) -> &str {
        self.request.query.get(name).map_or("", String::as_str)
    }
}

fn version_json(version: &Version) -> Value {
    let mut body = schema_json(version);
    body["subject"] = json!(version.subject);
    body["version"] = json!(version.number);
    body["id"] = json!(version.id);
    body
}

fn schema_json(version: &Version) -> Value {
    let mut body = version.content.clone();
    body["guid"] = json!(guid_of(version));
    body
}

fn guid_of(version: &Version) -> String {
    let digest = hash(MessageDigest::md5(), version.content.to_string().as_bytes()).expect("OpenSSL has MD5");
    let hex: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
