//! Orders in Avro. Each version of the schema adds a string field whose value is its name, so a wrong schema shows.

use std::collections::BTreeMap;

use replisome_tests::schema_registry::{Client, framed, unframed};
use serde_json::{Value, json};

pub const SUBJECT: &str = "orders-value";
const ADDED_FIELDS: [&str; 3] = ["gift", "referrer", "coupon"];

/// The request that registers a version. They count from 0.
pub fn schema(version: usize) -> Value {
    let mut fields = vec![json!({"name": "id", "type": "string"})];
    fields.extend(ADDED_FIELDS[..version].iter().map(|name| json!({"name": name, "type": "string", "default": ""})));
    json!({"schema": json!({"type": "record", "name": "Order", "fields": fields}).to_string()})
}

pub fn encode(schema_id: i32, version: usize, order: &str) -> Vec<u8> {
    let mut data = Vec::new();
    for text in [order].iter().chain(&ADDED_FIELDS[..version]) {
        // Avro's zigzag encoding of a length below 64.
        data.push(text.len() as u8 * 2);
        data.extend(text.bytes());
    }
    framed(schema_id, &data)
}

/// Looks each id up once, without a retry, as Confluent's deserializer does.
pub struct Decoder {
    registry: Client,
    schemas: BTreeMap<i32, Value>,
}

impl Decoder {
    pub fn new(registry: Client) -> Self {
        Self { registry, schemas: BTreeMap::new() }
    }

    /// Returns the id of the order.
    pub fn decode(&mut self, bytes: &[u8]) -> String {
        let (id, mut data) = unframed(bytes).expect("an order has a schema id");
        let schema = self.schemas.entry(id).or_insert_with(|| {
            let text = self.registry.schema_as_consumer(SUBJECT, id).expect("the registry has the schema");
            text.parse().expect("a schema is JSON")
        });
        let mut values = Vec::new();
        while let Some((length, rest)) = data.split_first() {
            let (value, rest) = rest.split_at(usize::from(length / 2));
            values.push(String::from_utf8_lossy(value).into_owned());
            data = rest;
        }
        let fields = schema["fields"].as_array().expect("a record has fields");
        let names = Vec::from_iter(fields.iter().filter_map(|field| field["name"].as_str()));
        assert_eq!(values[1..], names[1..], "order {} is misread with schema {id}", values[0]);
        values.swap_remove(0)
    }
}
