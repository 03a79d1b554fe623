//! The calls for what a subject has besides versions: settings, aliases, associations and data keys.

use std::collections::BTreeMap;

use kafka_core::error::{Error, ErrorKind};
use kafka_core::percent::percent_encode;
use serde::Deserialize;
use serde_json::json;

use crate::client::{Association, Registry};
use crate::paging;
use crate::settings::SubjectConfig;

/// A daily rotation for 27 years.
const KEY_VERSIONS_MAX: usize = 10_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DataKey {
    encrypted_key_material: Option<String>,
}

impl Registry {
    /// The subject's own settings. This call does not follow an alias.
    pub(super) fn settings(&self, subject: &str) -> Result<Option<SubjectConfig>, Error> {
        self.get_if_supported(&format!("/config/{}", self.encoded(subject)))
    }

    /// What a subject without settings gets. A named context does not inherit from the default one.
    pub(super) fn default_settings(&self) -> Result<SubjectConfig, Error> {
        let separator = if self.context_prefix.is_empty() { "" } else { "/" };
        let path = format!("/config{separator}{}?defaultToGlobal=true", self.context_prefix);
        Ok(self.get_if_supported(&path)?.unwrap_or_default())
    }

    /// Leaves other settings as they are. The response lacks those that the registry does not know.
    pub(super) fn put_settings(&self, subject: &str, settings: &SubjectConfig) -> Result<SubjectConfig, Error> {
        self.decode(&self.send("PUT", &format!("/config/{}", self.encoded(subject)), Some(json!(settings.0)))?)
    }

    pub(super) fn delete_settings(&self, subject: &str) -> Result<(), Error> {
        self.change(&format!("/config/{}", self.encoded(subject)), None)
    }

    /// The subject that this name stands for. It begins with `:.` if it is in another context.
    pub(super) fn alias(&self, subject: &str) -> Result<Option<String>, Error> {
        let settings = self.settings(subject)?.unwrap_or_default();
        Ok(settings.alias().map(|alias| self.local_name(alias)).filter(|alias| alias != subject))
    }

    /// Those of a topic with this name in any Kafka cluster.
    pub(super) fn associations(&self, topic: &str) -> Result<Vec<Association>, Error> {
        let path = format!("/associations/resources/-/{}?resourceType=topic", percent_encode(topic));
        let found: Vec<Association> = self.get_if_supported(&path)?.unwrap_or_default();
        Ok(found.into_iter().map(|it| Association { subject: self.local_name(&it.subject), ..it }).collect())
    }

    /// The encrypted form of each version of a data key. Consumers also use the soft-deleted ones.
    pub(super) fn data_keys(&self, subject: &str, kek: &str, algorithm: &str) -> Result<BTreeMap<i32, String>, Error> {
        let path = format!("/dek-registry/v1/keks/{}/deks/{}", percent_encode(kek), self.encoded(subject));
        let query = format!("?algorithm={}&deleted=true", percent_encode(algorithm));
        let list_path = format!("{path}/versions{query}");
        let page_at = |offset| {
            self.get_if_supported::<Vec<i32>>(&paging::with_offset(&list_path, offset)).map(Option::unwrap_or_default)
        };
        let mut numbers = paging::read(page_at, |all| all.len() > KEY_VERSIONS_MAX)?.items;
        // Releases without rotation have one key, and no paths for versions.
        numbers.insert(1);
        if numbers.len() > KEY_VERSIONS_MAX {
            return Err(Error::new(
                ErrorKind::Other,
                format_args!("{self} has over {KEY_VERSIONS_MAX} versions of a key"),
            ));
        }
        let mut keys = BTreeMap::new();
        for number in numbers {
            let version = if number == 1 { String::new() } else { format!("/versions/{number}") };
            let key: Option<DataKey> = self.get_if_supported(&format!("{path}{version}{query}"))?;
            keys.extend(key.and_then(|key| key.encrypted_key_material).map(|material| (number, material)));
        }
        Ok(keys)
    }

    /// A subject of another context keeps its prefix.
    fn local_name(&self, subject: &str) -> String {
        self.unqualified(subject).unwrap_or_else(|| subject.to_owned())
    }
}
