//! The requests of Confluent's serializers and deserializers. An error is the registry's code, such as 40403.

use serde_json::Value;

use super::client::encoded;
use super::{Client, guid_text, protobuf, unframed};

/// What a consumer has after it has looked a schema up. If two are equal, it decodes the same value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// The schema and all that it references, independent of how a registry prints them.
    pub schema: String,
    pub data: Vec<u8>,
}

impl Client {
    /// The subject of a topic's `"key"` or `"value"`: the associated one, or else the one with the topic's name.
    #[track_caller]
    pub fn subject_of(&self, topic: &str, part: &str) -> String {
        let path = format!("/associations/resources/-/{topic}?resourceType=topic&associationType={part}");
        let associations = self.get(&path).unwrap_or_default();
        associations[0]["subject"].as_str().map_or(format!("{topic}-{part}"), str::to_owned)
    }

    /// `bytes` begin with an id or a GUID, as a key, a value or a header does. `subject` is usually `TOPIC-value`.
    #[track_caller]
    pub fn decode_as_consumer(&self, subject: &str, bytes: &[u8]) -> Result<Decoded, u16> {
        if let Some((id, data)) = unframed(bytes) {
            return Ok(Decoded { schema: self.schema_as_consumer(subject, id)?, data: data.to_vec() });
        }
        let guid_and_data = bytes.strip_prefix(&[1]).and_then(|rest| rest.split_at_checked(16));
        let (guid, data) = guid_and_data.expect("the bytes begin with an id or a GUID");
        let found = self.call("GET", &format!("/schemas/guids/{}", guid_text(guid)), &Value::Null)?;
        Ok(Decoded { schema: self.with_references(&found)?, data: data.to_vec() })
    }

    /// The [`Decoded::schema`] of an id.
    #[track_caller]
    pub fn schema_as_consumer(&self, subject: &str, id: i32) -> Result<String, u16> {
        let path = format!("/schemas/ids/{id}?subject={}", encoded(subject));
        self.with_references(&self.call("GET", &path, &Value::Null)?)
    }

    /// The [`Decoded::schema`] of an application with `use.latest.version`.
    #[track_caller]
    pub fn latest_schema(&self, subject: &str) -> Result<String, u16> {
        let path = format!("/subjects/{}/versions/latest", encoded(subject));
        self.with_references(&self.call("GET", &path, &Value::Null)?)
    }

    /// The id that a producer with `auto.register.schemas=false` gets. `body` is as for [`Self::register_json`].
    #[track_caller]
    pub fn look_up_as_producer(&self, subject: &str, body: &Value) -> Result<i32, u16> {
        self.call("POST", &format!("/subjects/{}", encoded(subject)), body).map(id_in)
    }

    /// The id that a producer with default settings gets.
    #[track_caller]
    pub fn register_as_producer(&self, subject: &str, body: &Value) -> Result<i32, u16> {
        self.call("POST", &format!("/subjects/{}/versions", encoded(subject)), body).map(id_in)
    }

    #[track_caller]
    fn with_references(&self, found: &Value) -> Result<String, u16> {
        let text = found["schema"].as_str().expect("a schema");
        let mut texts = text.parse::<Value>().map_or_else(|_| protobuf::print(text, true), |sorted| sorted.to_string());
        // A reference is in the context of its schema.
        let context = found["subject"].as_str().and_then(|subject| subject.strip_prefix(':')?.split_once(':'));
        for reference in found["references"].as_array().into_iter().flatten() {
            let mut subject = encoded(reference["subject"].as_str().expect("a subject"));
            if let Some((context, _)) = context
                && !subject.starts_with(":.")
            {
                subject = format!(":{context}:{subject}");
            }
            let path = format!("/subjects/{subject}/versions/{}?deleted=true", reference["version"]);
            texts += &self.with_references(&self.call("GET", &path, &Value::Null)?)?;
        }
        Ok(texts)
    }
}

fn id_in(response: Value) -> i32 {
    response["id"].as_i64().expect("an id") as i32
}
