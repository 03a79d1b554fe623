//! The serializers of the applications. They use the registry of their site, and never Replisome.
//!
//! After its schema id, a key or value has the name of its schema, and then its text. A reader gets that text only if
//! its registry gives it this schema for this id and the subject of its topic. So the model sees a wrong or an unknown id
//! as a changed record.

use std::collections::BTreeMap;
use std::time::Duration;

use replisome_tests::schema_registry::{Client, FakeRegistry, Variant, avro, framed, unframed};
use replisome_tests::wait;
use serde_json::{Value, json};

use super::choices::Choice::*;
use super::choices::{Choices, WAVE};
use super::model::Record;
use super::registry_rules::{RegistryRule, SubjectRule};
use super::site::{Route, Site};

/// No registry has this id, so a record with it must arrive unchanged.
pub const UNKNOWN_ID: i32 = 7;
const NO_SCHEMA: &str = "Binary";
/// The migrations of a wave share the registries. Each that keeps its ids has a range of its own.
const IDS_PER_MIGRATION: i32 = 100;
/// Registries assign ids above these ranges.
const RESERVED_ID_MAX: i32 = IDS_PER_MIGRATION * (WAVE as i32 + 1);
/// Longer than the time between a write and the next request.
const FOLLOWER_LAG: Duration = Duration::from_millis(50);
/// The subjects of a wave need several pages.
const LIST_LENGTH_MAX: usize = 17;
const OPERATION_NOT_PERMITTED: u16 = 42205;
const COPY_TIMEOUT: Duration = Duration::from_secs(120);
const COPY_POLL_INTERVAL: Duration = Duration::from_millis(500);

pub type Registries = [FakeRegistry; 3];

pub struct Serializers<'a> {
    choices: &'a Choices,
    registries: &'a Registries,
    /// By the origin of the producer.
    key_schemas: BTreeMap<Site, Schema>,
    value_schemas: BTreeMap<Site, Schema>,
    versions: i32,
    has_moved: bool,
}

struct Schema {
    name: String,
    id: i32,
}

/// Starts a registry for each site. They assign the same ids to different schemas.
pub fn start_registries(rule: RegistryRule) -> Registries {
    Site::ALL.map(|site| {
        let is_old = rule == RegistryRule::OldRegistry && site == Site::East;
        let registry = FakeRegistry::start_as(if is_old { Variant::OldConfluent } else { Variant::Confluent });
        reserve_id(&registry, json!({"schema": avro("Last")}), RESERVED_ID_MAX + site as i32);
        match rule {
            RegistryRule::Followers => registry.set_lag(FOLLOWER_LAG),
            RegistryRule::ShortLists => registry.set_list_limit(LIST_LENGTH_MAX),
            RegistryRule::Normalizing => {
                registry.ok("PUT", "/config/:.__GLOBAL:", &json!({"normalize": true}));
            }
            RegistryRule::OldRegistry | RegistryRule::DefaultRegistries => {}
        }
        registry
    })
}

impl<'a> Serializers<'a> {
    pub fn new(choices: &'a Choices, registries: &'a Registries) -> Self {
        Self {
            choices,
            registries,
            key_schemas: BTreeMap::new(),
            value_schemas: BTreeMap::new(),
            versions: 0,
            has_moved: false,
        }
    }

    /// The producer from `origin` starts at `site` with a new schema for its values. Returns what it has registered.
    pub fn evolve(&mut self, origin: Site, site: Site) -> String {
        let choices = self.choices;
        if choices.has_key_schemas() {
            let name = format!("Key{}", choices.seed);
            let id = self.registries[site as usize].register(&(choices.topic(site) + "-key"), &avro(&name));
            self.key_schemas.insert(origin, Schema { name, id });
        }
        self.versions += 1;
        self.has_moved |= site != origin;
        let name = format!("Order{}v{}", choices.seed, self.versions);
        let is_first = !self.value_schemas.contains_key(&origin);
        if choices.has(CheckSchemas) {
            // The owners keep the registries equal by themselves.
            for other in choices.sites().iter().filter(|other| **other != site) {
                self.register_value(*other, &name, is_first);
            }
        }
        let id = self.register_value(site, &name, is_first);
        if choices.registry_rule() == RegistryRule::Followers {
            // The next command of the operator must not overtake the follower.
            wait::pass(FOLLOWER_LAG);
        }
        let done = format!("{name} as id {id} at {site}");
        self.value_schemas.insert(origin, Schema { name, id });
        done
    }

    /// In a rolling switch with `copy`, the target must refuse a new schema, and get it from the source without a record.
    pub fn evolve_at_source(&mut self, route: Route) -> String {
        let target = self.registry(route.target);
        let subject = self.choices.value_subject(route.target);
        let schema = json!({"schema": avro(&format!("Early{}", self.choices.seed))});
        let response = target.register_as_producer(&subject, &schema);
        assert_eq!(response, Err(OPERATION_NOT_PERMITTED), "the registry at {} must be locked", route.target);
        let done = self.evolve(Site::West, route.source);
        let id = self.value_schemas[&Site::West].id;
        wait::until("the target's registry has the new schema", COPY_TIMEOUT, || {
            wait::pass(COPY_POLL_INTERVAL);
            target.schema_as_consumer(&subject, id).ok()
        });
        format!("register {done}, and wait until {} has it", route.target)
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
    pub fn deserializer(&self, site: Site, topic: &str) -> impl FnMut(&'static str, &[u8]) -> String {
        let registry = self.registry(site);
        let mut schemas = BTreeMap::from([(("value", UNKNOWN_ID), avro(NO_SCHEMA))]);
        move |part, bytes| {
            let Some((id, data)) = unframed(bytes) else { return String::from_utf8_lossy(bytes).into_owned() };
            let look_up = || registry.schema_as_consumer(&registry.subject_of(topic, part), id).unwrap_or_default();
            let schema = schemas.entry((part, id)).or_insert_with(look_up);
            match String::from_utf8_lossy(data).split_once(' ') {
                Some((name, text)) if schema.contains(&format!("{name:?}")) => text.to_owned(),
                _ => format!("unreadable with id {id}"),
            }
        }
    }

    fn register_value(&self, site: Site, name: &str, is_first: bool) -> i32 {
        let choices = self.choices;
        let registry = self.registry(site);
        let subject = choices.value_subject(site);
        let config_path = format!("/config/{subject}");
        let mut schema = json!({"schema": avro(name)});
        match choices.subject_rule() {
            SubjectRule::Metadata => schema["metadata"] = json!({"properties": {"release": name}}),
            SubjectRule::OwnSettings if is_first => {
                registry.ok("PUT", &config_path, &json!({"compatibility": "FULL", "normalize": true}));
            }
            SubjectRule::Alias if is_first => {
                registry.ok("PUT", &config_path, &json!({"alias": format!("sales{}-value", choices.seed)}));
            }
            _ => {}
        }
        if choices.has_any(&[CheckSchemas, CopySchemas, CopyIntoContext]) {
            let id = IDS_PER_MIGRATION * (1 + (choices.seed % WAVE) as i32) + self.versions;
            reserve_id(&registry, schema.clone(), id);
            // After a switch, a route may translate, while the one to north still needs an id that is free there.
            let to_north = choices.routes().into_iter().find(|route| route.target == Site::North);
            if let Some(route) = to_north
                && route.source != site
                && self.has_moved
                && !choices.has_any(&[CheckSchemas, Identical])
            {
                reserve_id(&self.registry(route.source), schema.clone(), id);
            }
        }
        registry.register_json(&subject, &schema)
    }

    /// The address that the applications have at a site.
    fn registry(&self, site: Site) -> Client {
        let registry: &Client = &self.registries[site as usize];
        self.choices.schema_context(site).map_or_else(|| registry.clone(), |context| registry.in_context(&context))
    }
}

/// Makes a registry give this id to a schema. No route copies the subject that holds it.
fn reserve_id(registry: &Client, mut schema: Value, id: i32) {
    let subject = format!("reserved-{id}-value");
    registry.ok("PUT", &format!("/mode/{subject}"), &json!({"mode": "IMPORT"}));
    schema["id"] = json!(id);
    schema["version"] = json!(1);
    registry.register_json(&subject, &schema);
}
