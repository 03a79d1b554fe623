//! The serializers of the applications. They use the registry of their site, and never Replisome.
//!
//! After its schema id, a key or value has the name of its schema, and then its text. A reader gets that text only if
//! its registry has this schema under this id. So the model sees a wrong or an unknown id as a changed record.

use std::collections::BTreeMap;

use replisome_tests::schema_registry::{FakeRegistry, avro, framed, unframed};
use serde_json::json;

use super::choices::Choice::*;
use super::choices::{Choices, WAVE};
use super::model::Record;
use super::site::Site;

/// No registry has this id, so a record with it must arrive unchanged.
pub const UNKNOWN_ID: i32 = 7;
const NO_SCHEMA: &str = "Binary";
/// The migrations of a wave share the registries. Each that keeps its ids has a range of its own.
const IDS_PER_MIGRATION: i32 = 100;
/// Registries assign ids above these ranges.
const RESERVED_ID_MAX: i32 = IDS_PER_MIGRATION * (WAVE as i32 + 1);

pub type Registries = [FakeRegistry; 3];

pub struct Serializers<'a> {
    choices: &'a Choices,
    registries: &'a Registries,
    /// By the origin of the producer.
    key_schemas: BTreeMap<Site, Schema>,
    value_schemas: BTreeMap<Site, Schema>,
    versions: i32,
}

struct Schema {
    name: String,
    id: i32,
}

/// Starts a registry for each site. They assign the same ids to different schemas.
pub fn start_registries() -> Registries {
    Site::ALL.map(|site| {
        let registry = FakeRegistry::start();
        reserve_id(&registry, "", "Last", RESERVED_ID_MAX + site as i32);
        registry
    })
}

impl<'a> Serializers<'a> {
    pub fn new(choices: &'a Choices, registries: &'a Registries) -> Self {
        Self { choices, registries, key_schemas: BTreeMap::new(), value_schemas: BTreeMap::new(), versions: 0 }
    }

    /// The producer from `origin` starts at `site` with a new schema for its values. Returns what it has registered.
    pub fn evolve(&mut self, origin: Site, site: Site) -> String {
        let choices = self.choices;
        if choices.has(TranslateKeys) {
            let name = format!("Key{}", choices.seed);
            let id = self.registries[site as usize].register(&(choices.topic(site) + "-key"), &avro(&name));
            self.key_schemas.insert(origin, Schema { name, id });
        }
        self.versions += 1;
        let name = format!("Order{}v{}", choices.seed, self.versions);
        if choices.has(CheckSchemas) {
            // The owners keep the registries equal by themselves.
            for other in choices.sites().iter().filter(|other| **other != site) {
                self.register_value(*other, &name);
            }
        }
        let id = self.register_value(site, &name);
        let done = format!("{name} as id {id} at {site}");
        self.value_schemas.insert(origin, Schema { name, id });
        done
    }

    /// The bytes of the key and of the value.
    pub fn serialize(&self, origin: Site, site: Site, record: &Record) -> (Vec<u8>, Option<Vec<u8>>) {
        let binary = Schema { name: NO_SCHEMA.to_owned(), id: UNKNOWN_ID };
        // An ignored id is one of the first registry, so a reverse route does not ignore it.
        let is_ignored = self.choices.has(IgnoreId) && site == self.choices.origins()[0] && record.id.is_multiple_of(3);
        let is_binary = self.choices.has(Schemaless) || is_ignored;
        let value_schema = if is_binary { Some(&binary) } else { self.value_schemas.get(&origin) };
        let bytes = |schema: Option<&Schema>, text: &str| match schema {
            Some(Schema { name, id }) => framed(*id, format!("{name} {text}").as_bytes()),
            None => text.into(),
        };
        (bytes(self.key_schemas.get(&origin), &record.key), record.value.as_ref().map(|text| bytes(value_schema, text)))
    }

    /// The deserializer of a new consumer, for keys and values.
    pub fn deserializer(&self, site: Site) -> impl FnMut(&[u8]) -> String {
        let mut schemas = BTreeMap::from([(UNKNOWN_ID, avro(NO_SCHEMA))]);
        move |bytes| {
            let Some((id, data)) = unframed(bytes) else { return String::from_utf8_lossy(bytes).into_owned() };
            let schema = schemas.entry(id).or_insert_with(|| self.schema(site, id).unwrap_or_default());
            match String::from_utf8_lossy(data).split_once(' ') {
                Some((name, text)) if schema.contains(&format!("{name:?}")) => text.to_owned(),
                _ => format!("unreadable with id {id}"),
            }
        }
    }

    fn schema(&self, site: Site, id: i32) -> Option<String> {
        let found = self.registries[site as usize].get(&format!("/schemas/ids/{id}?subject={}", self.context(site)))?;
        found["schema"].as_str().map(str::to_owned)
    }

    fn register_value(&self, site: Site, name: &str) -> i32 {
        let choices = self.choices;
        let registry = &self.registries[site as usize];
        if choices.has_any(&[CheckSchemas, CopySchemas, CopyIntoContext]) {
            let id = IDS_PER_MIGRATION * (1 + (choices.seed % WAVE) as i32) + self.versions;
            reserve_id(registry, &self.context(site), name, id);
        }
        registry.register(&(self.context(site) + &choices.value_subject(site)), &avro(name))
    }

    /// The prefix of the subjects at a site.
    fn context(&self, site: Site) -> String {
        self.choices.schema_context(site).map(|context| format!(":{context}:")).unwrap_or_default()
    }
}

/// Makes a registry give this id to the schema with this name. No route copies the subject that holds it.
fn reserve_id(registry: &FakeRegistry, context: &str, name: &str, id: i32) {
    let subject = format!("{context}reserved-{id}-value");
    registry.ok("PUT", &format!("/mode/{subject}"), &json!({"mode": "IMPORT"}));
    registry.register_json(&subject, &json!({"schema": avro(name), "id": id, "version": 1}));
}
