//! Reads, finds, registers and deletes single versions of a subject.

use kafka_core::error::Error;
use serde::Deserialize;
use serde_json::json;

use crate::client::{Placement, Registration, Registry};
use crate::is_outage;
use crate::schema::{Schema, Version};

#[derive(Deserialize)]
struct WithId {
    id: i32,
}

#[derive(Deserialize)]
struct Compatibility {
    is_compatible: bool,
}

impl Registry {
    /// Also finds a soft-deleted one.
    pub(super) fn version(&self, subject: &str, number: i32) -> Result<Option<Version>, Error> {
        let found = self.get(&format!("/subjects/{}/versions/{number}?deleted=true", self.encoded(subject)))?;
        let found = found.filter(|version| self.is_in_context(version));
        Ok(found.map(|version: Version| Version { schema: self.with_local_references(version.schema), ..version }))
    }

    /// The number and the id of the last live version.
    pub(super) fn latest(&self, subject: &str) -> Result<Option<(i32, i32)>, Error> {
        let found = self.get(&format!("/subjects/{}/versions/latest", self.encoded(subject)))?;
        Ok(found.map(|version: Version| (version.number, version.id)))
    }

    /// The number of the version that the registry takes for this schema. Writes nothing.
    pub(super) fn look_up(&self, subject: &str, schema: &Schema) -> Result<Option<i32>, Error> {
        let path = format!("/subjects/{}?deleted=true", self.encoded(subject));
        let response = self.send("POST", &path, Some(json!(schema)))?;
        if response.is_refusal() {
            return Ok(None);
        }
        let version: Version = self.decode(&response)?;
        Ok(self.is_in_context(&version).then_some(version.number))
    }

    /// Whether the registry refuses even to look for this schema. Writes nothing.
    pub(super) fn detect_invalid_schema(&self, subject: &str, schema: &Schema) -> Result<bool, Error> {
        let response = self.send("POST", &format!("/subjects/{}", self.encoded(subject)), Some(json!(schema)))?;
        Ok(response.is_refusal() && !response.is_absence())
    }

    /// Whether the registry says that this schema cannot follow the latest version. Writes nothing.
    pub(super) fn detect_incompatibility(&self, subject: &str, schema: &Schema) -> Result<bool, Error> {
        let path = format!("/compatibility/subjects/{}/versions/latest", self.encoded(subject));
        match self.decode::<Compatibility>(&self.send("POST", &path, Some(json!(schema)))?) {
            Err(error) if is_outage(&error) => Err(error),
            result => Ok(result.is_ok_and(|found| !found.is_compatible)),
        }
    }

    pub(super) fn register(
        &self,
        subject: &str,
        schema: &Schema,
        placement: Placement<'_>,
    ) -> Result<Registration, Error> {
        let mut body = json!(schema);
        match placement {
            Placement::Any => {}
            Placement::Latest => body["version"] = json!(-1),
            Placement::Like(original) => {
                body["id"] = original.id.into();
                body["version"] = original.number.into();
            }
        }
        let response = self.send("POST", &format!("/subjects/{}/versions", self.encoded(subject)), Some(body))?;
        Ok(match response.status {
            409 => Registration::Incompatible(response.error().context(self).text),
            _ if response.is_refusal() => Registration::Refused(response.error().context(self).text),
            _ => Registration::Id(self.decode::<WithId>(&response)?.id),
        })
    }

    pub(super) fn soft_delete(&self, subject: &str, number: i32) -> Result<(), Error> {
        self.change(&format!("/subjects/{}/versions/{number}", self.encoded(subject)), None)
    }

    /// A registry can respond with a version of another context if the default one lacks the subject.
    fn is_in_context(&self, version: &Version) -> bool {
        version
            .subject
            .as_deref()
            .is_none_or(|subject| !subject.starts_with(":.") || self.unqualified(subject).is_some())
    }
}
