//! Reads a schema by its id or GUID.

use std::collections::BTreeSet;

use common::bug::{self, Bug};
use kafka_core::error::{Error, ErrorKind};
use kafka_core::percent::percent_encode;
use kafka_core::transform::SchemaId;
use serde::Deserialize;

use crate::client::Registry;
use crate::is_outage;
use crate::schema::Schema;

#[derive(Deserialize)]
struct WithSubject {
    subject: String,
}

impl Registry {
    /// With a subject, it is what a consumer gets. The default context tries that subject, then the same name in each
    /// other context, and then the bare id. A named context tries only the subject.
    ///
    /// Without a subject, it is the schema that has the id in this context.
    pub(super) fn schema(&self, id: SchemaId, subject: Option<&str>) -> Result<Option<Schema>, Error> {
        let found = match id {
            SchemaId::Number(id) => self.schema_by_number(id, subject)?,
            SchemaId::Guid(guid) => self.get_if_supported(&format!("/schemas/guids/{guid}"))?,
            SchemaId::ApicurioHeader => None,
        };
        Ok(found.map(|schema| self.with_local_references(schema)))
    }

    /// What a consumer of the topic with this subject decodes with. Where the id is outside that subject, a consumer in a
    /// named context needs the producer's strategy, and then gets the schema that has the id there.
    pub(super) fn schema_for_consumer(&self, id: SchemaId, subject: &str) -> Result<Option<Schema>, Error> {
        if bug::is(Bug::BareSchemaId) {
            return self.schema(id, None);
        }
        match self.schema(id, Some(subject))? {
            None if matches!(id, SchemaId::Number(_)) => self.schema(id, None),
            found => Ok(found),
        }
    }

    /// A context is named in the path, as consumers do. Not every registry with contexts has that path.
    fn schema_by_number(&self, id: i32, subject: Option<&str>) -> Result<Option<Schema>, Error> {
        let context = self.context_prefix.trim_matches(':');
        if !context.is_empty() {
            let query = subject.map(|name| format!("?subject={}", percent_encode(name))).unwrap_or_default();
            match self.get(&format!("/contexts/{context}/schemas/ids/{id}{query}")) {
                Err(error) if error.kind == ErrorKind::Unsupported => {}
                result => return result,
            }
        }
        let query = match subject {
            Some(subject) => format!("?subject={}", self.encoded(subject)),
            None => self.context_parameter('?'),
        };
        self.get(&format!("/schemas/ids/{id}{query}"))
    }

    /// Only a hint: not every registry has this call, or permits it.
    pub(super) fn subjects_with(&self, id: i32) -> Result<BTreeSet<String>, Error> {
        let path = format!("/schemas/ids/{id}/versions?deleted=true{}", self.context_parameter('&'));
        let found: Vec<WithSubject> = match self.get(&path) {
            Err(error) if is_outage(&error) => return Err(error),
            result => result.ok().flatten().unwrap_or_default(),
        };
        Ok(found.iter().filter_map(|version| self.unqualified(&version.subject)).collect())
    }

    fn context_parameter(&self, separator: char) -> String {
        if self.context_prefix.is_empty() {
            String::new()
        } else {
            format!("{separator}subject={}", self.context_prefix)
        }
    }
}
