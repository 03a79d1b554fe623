//! Maps the paths of Confluent's REST API to the store.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::associations;
use super::content::Content;
use super::error::{Error, NO_PATH, NO_SCHEMA, NO_SUBJECT, NO_VERSION};
use super::server::Request;
use super::store::{Store, Version};
use super::variant::Variant;
use crate::schema_registry::CONTENT_TYPE;

const ALL_CONTEXTS: &str = ":*:";

struct Call<'a> {
    store: &'a mut Store,
    request: &'a Request,
    variant: Variant,
    /// From a path that begins with `/contexts/NAME`.
    context: String,
}

/// Null stands for a response without a body.
pub fn call(store: &mut Store, request: &Request) -> Result<Value, Error> {
    if !request.body.is_empty() && request.headers.get("content-type").map(String::as_str) != Some(CONTENT_TYPE) {
        return Err(Error::new(415, "HTTP 415 Unsupported Media Type"));
    }
    let variant = store.variant();
    let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
    let (context, path) = match path.as_slice() {
        ["contexts", name, rest @ ..] if variant.is_confluent() => {
            (format!(":.{}:", name.trim_matches([':', '.'])), rest)
        }
        path => (String::new(), path),
    };
    let scope = variant.qualify(&context, path.get(1).unwrap_or(&""));
    let mut call = Call { store, request, variant, context };
    match (request.method.as_str(), path) {
        ("GET", ["contexts"]) if variant.is_confluent() => Ok(call.contexts()),
        ("GET", ["subjects"]) => Ok(call.subjects()),
        ("GET", ["schemas"]) => Ok(call.schemas()),
        ("GET", ["schemas", "ids", id, rest @ ..]) => call.by_id(id, rest),
        ("GET", ["schemas", "guids", guid]) if variant.is_confluent_8() => call.by_guid(guid),
        ("POST", ["compatibility", "subjects", name, "versions", rest @ ..]) => call.compatibility(name, rest),
        (method, ["subjects", name, rest @ ..]) => call.subject(method, name, rest),
        (method, ["mode"] | ["mode", _]) => call.mode(method, &scope),
        ("GET", ["config"] | ["config", _]) => call.store.read_config(&scope, request.flag("defaultToGlobal")),
        ("PUT", ["config"] | ["config", _]) => call.store.update_config(&scope, &request.json()),
        ("DELETE", ["config"] | ["config", _]) => call.store.delete_config(&scope),
        (_, ["associations", rest @ ..]) if variant.is_confluent_8() => {
            associations::call(call.store, request, &call.context, rest)
        }
        (_, ["dek-registry", "v1", "keks", rest @ ..]) if variant == Variant::Confluent => {
            let subject = call.resolve(rest.get(2).unwrap_or(&""));
            call.store.keys.call(request, rest, &subject, call.store.options.list_length_max)
        }
        _ => Err(NO_PATH),
    }
}

/// A lookup and a test of compatibility use POST, but change nothing.
pub fn is_write(request: &Request) -> bool {
    let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
    let is_lookup =
        matches!(path.as_slice(), [.., "subjects", _] | ["compatibility", ..] | ["contexts", _, "compatibility", ..]);
    request.method != "GET" && !(request.method == "POST" && is_lookup)
}

impl Call<'_> {
    fn contexts(&self) -> Value {
        let names = self.store.greatest_ids.keys().map(|context| context.trim_matches(':'));
        self.request.page(BTreeSet::from_iter(names.filter(|name| !name.is_empty()).chain(["."])), None)
    }

    fn subjects(&self) -> Value {
        let prefix = self.prefix(ALL_CONTEXTS);
        let listed = self.store.versions.iter().filter(|old| self.shows(old) && self.has_prefix(&old.subject, &prefix));
        self.page(BTreeSet::from_iter(listed.map(|version| version.subject.as_str())))
    }

    /// The only list that shows aliases.
    fn schemas(&self) -> Value {
        let prefix = self.prefix("");
        let mut listed = Vec::new();
        for version in self.store.versions.iter().filter(|version| self.shows(version)) {
            let last = self.store.of_subject(&version.subject, self.request.flag("deleted")).next_back();
            if self.request.flag("latestOnly") && last.is_some_and(|last| last.number != version.number) {
                continue;
            }
            let mut body = self.version_json(version);
            let others =
                self.store.configs.keys().filter(|name| **name != version.subject && self.has_prefix(name, &prefix));
            let aliases = Vec::from_iter(others.filter(|name| self.store.follow_alias(name) == version.subject));
            if self.request.flag("aliases") && !aliases.is_empty() {
                body["aliases"] = json!(aliases);
            } else if !self.has_prefix(&version.subject, &prefix) {
                continue;
            }
            listed.push(body);
        }
        self.page(listed)
    }

    fn by_id(&self, id: &str, path: &[&str]) -> Result<Value, Error> {
        let subject = self.resolve(self.request.parameter("subject"));
        let is_karapace = self.variant == Variant::Karapace;
        let Some(found) = self.store.by_id(id.parse::<i64>().or(Err(NO_PATH))?, &subject) else {
            return if is_karapace && matches!(path, ["versions"]) { Ok(json!([])) } else { Err(NO_SCHEMA) };
        };
        match path {
            [] if self.variant.is_confluent_8() => Ok(without(self.version_json(found), &["id"])),
            [] => Ok(found.content.0.clone()),
            ["subjects"] if !is_karapace => {
                Ok(self.page(self.uses(found).into_iter().map(|version| version.subject.as_str())))
            }
            ["versions"] => {
                let to_json = |version: &Version| json!({"subject": version.subject, "version": version.number});
                Ok(self.page(self.uses(found).into_iter().map(to_json)))
            }
            _ => Err(NO_PATH),
        }
    }

    /// The last version of each subject that has the newest id of this schema.
    fn uses(&self, found: &Version) -> Vec<&Version> {
        let id = self.store.id_of(&found.subject, &found.content).unwrap_or(found.id);
        let versions = self.store.with_id(&found.subject, id);
        let of_subjects = versions.chunk_by(|first, second| first.subject == second.subject);
        of_subjects.filter_map(|versions| versions.last().copied()).filter(|version| self.shows(version)).collect()
    }

    fn by_guid(&self, guid: &str) -> Result<Value, Error> {
        let found = self.store.versions.iter().find(|version| version.content.guid() == guid).ok_or(NO_SCHEMA)?;
        Ok(without(self.version_json(found), &["id", "subject", "version"]))
    }

    fn subject(&mut self, method: &str, name: &str, path: &[&str]) -> Result<Value, Error> {
        let subject = self.resolve(name);
        let with_deleted = self.request.flag("deleted");
        let is_permanent = self.request.flag("permanent");
        match (method, path) {
            ("GET", ["versions"]) if !self.store.has_subject(&subject, with_deleted) => Err(NO_SUBJECT),
            ("GET", ["versions"]) => {
                Ok(self.page(self.store.of_subject(&subject, with_deleted).map(|version| version.number)))
            }
            ("GET", ["versions", number]) => Ok(self.version_json(self.version(&subject, parse_number(number)?)?)),
            ("POST", []) => {
                let found = self.store.look_up(&subject, &self.content(&subject)?, with_deleted)?;
                Ok(without(self.version_json(found), &["deleted"]))
            }
            ("POST", ["versions"]) => self.register(&subject),
            ("DELETE", []) => self.store.delete_subject(&subject, is_permanent).map(Value::from),
            ("DELETE", ["versions", number]) => {
                self.store.delete_version(&subject, parse_number(number)?, is_permanent).map(Value::from)
            }
            _ => Err(NO_PATH),
        }
    }

    fn version(&self, subject: &str, number: i64) -> Result<&Version, Error> {
        let with_deleted = self.request.flag("deleted");
        let absence = if self.store.has_subject(subject, with_deleted) { NO_VERSION } else { NO_SUBJECT };
        let names = self.store.in_each_context(subject);
        names.iter().find_map(|name| self.store.version(name, number, with_deleted)).ok_or(absence)
    }

    fn register(&mut self, subject: &str) -> Result<Value, Error> {
        let content = self.content(subject)?;
        let version = self.store.register(subject, content, &self.request.json())?;
        if self.variant.is_confluent_8() {
            return Ok(without(self.version_json(&version), &["subject", "deleted"]));
        }
        Ok(json!({"id": version.id}))
    }

    fn compatibility(&self, name: &str, path: &[&str]) -> Result<Value, Error> {
        let subject = self.resolve(name);
        let earlier = match path {
            [] => Vec::from_iter(self.store.of_subject(&subject, false)),
            ["latest"] => Vec::from_iter(self.store.latest(&subject)),
            [number] => vec![self.version(&subject, parse_number(number)?)?],
            _ => return Err(NO_PATH),
        };
        let is_compatible = self.store.is_compatible(&subject, &self.content(&subject)?, earlier);
        Ok(json!({"is_compatible": is_compatible}))
    }

    fn mode(&mut self, method: &str, scope: &str) -> Result<Value, Error> {
        let has_modes = self.variant != Variant::Karapace;
        let mode = match method {
            "GET" => self.store.read_mode(scope, self.request.flag("defaultToGlobal"))?.to_owned(),
            "PUT" if has_modes => {
                let mode = self.request.json()["mode"].as_str().unwrap_or_default().to_owned();
                self.store.set_mode(scope, &mode, self.request.flag("force"))?;
                mode
            }
            "DELETE" if has_modes => self.store.delete_mode(scope)?,
            _ => return Err(Error::new(405, "HTTP 405 Method Not Allowed")),
        };
        Ok(json!({"mode": mode}))
    }

    /// The subject that a name in the request stands for.
    fn resolve(&self, name: &str) -> String {
        self.store.follow_alias(&self.variant.qualify(&self.context, name))
    }

    fn content(&self, subject: &str) -> Result<Content, Error> {
        let is_configured = self.store.config(subject)["normalize"].as_bool().unwrap_or(false);
        Content::parse(&self.request.json(), self.variant, is_configured || self.request.flag("normalize"))
    }

    /// The prefix of the listed subjects. `default` applies unless the request has a prefix or a context.
    fn prefix(&self, default: &str) -> String {
        let given = self.request.parameter("subjectPrefix");
        if !self.variant.is_confluent() || (given.is_empty() && self.context.is_empty()) {
            default.to_owned()
        } else if given.starts_with(ALL_CONTEXTS) {
            given.to_owned()
        } else {
            self.variant.qualify(&self.context, given)
        }
    }

    fn has_prefix(&self, subject: &str, prefix: &str) -> bool {
        let context = self.variant.context_of(subject);
        match prefix.strip_prefix(ALL_CONTEXTS) {
            Some(name) => subject[context.len()..].starts_with(name),
            None => subject.starts_with(prefix) && context == self.variant.context_of(prefix),
        }
    }

    fn page<T: Into<Value>>(&self, items: impl IntoIterator<Item = T>) -> Value {
        let length_max = self.store.options.list_length_max;
        if self.variant.is_confluent_8() {
            return self.request.page(items, length_max);
        }
        items.into_iter().take(length_max.unwrap_or(usize::MAX)).collect()
    }

    fn shows(&self, version: &Version) -> bool {
        !version.is_deleted || self.request.flag("deleted")
    }

    fn version_json(&self, version: &Version) -> Value {
        let mut body = version.content.0.clone();
        body["subject"] = json!(version.subject);
        body["version"] = json!(version.number);
        body["id"] = json!(version.id);
        if self.variant.is_confluent_8() {
            body["guid"] = json!(version.content.guid());
            body["deleted"] = json!(version.is_deleted);
        }
        body
    }
}

fn parse_number(text: &str) -> Result<i64, Error> {
    if text == "latest" { Ok(-1) } else { text.parse::<i64>().or(Err(Error::new(42202, "Invalid version"))) }
}

fn without(mut body: Value, names: &[&str]) -> Value {
    body.as_object_mut().expect("a version is an object").retain(|name, _| !names.contains(&name.as_str()));
    body
}
