//! The calls of Confluent's API for one context of one registry. Callers name subjects without the context.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use common::bug::{self, Bug};
use common::ids::ClusterName;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::contexts::ForeignSubject;
use super::modes::{self, ImportSupport};
use super::paging::{self, List};
use super::schema::{Schema, Version};
use super::settings::Settings;
use crate::client::schemas::{RegistryTransport, Response};
use crate::error::{Error, ErrorKind};
use crate::percent::percent_encode;
use crate::transform::SchemaId;

/// For one subject, together with those that it references.
pub const VERSIONS_MAX: usize = 20_000;
/// Five times the limit of Confluent Cloud.
pub const SUBJECTS_MAX: usize = 100_000;
/// A daily rotation for 27 years.
const KEY_VERSIONS_MAX: usize = 10_000;
/// With 40 kB for each schema, a page still fits into a response.
const SCHEMAS_PER_PAGE: usize = 200;
/// An error code of Confluent's API.
const SUBJECT_MODE_NOT_CONFIGURED: i64 = 40_409;

/// Whether an error concerns the whole registry, and not only one request.
pub fn is_outage(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::Unreachable | ErrorKind::Authentication | ErrorKind::Protocol | ErrorKind::Config)
}

/// The schema registry of a cluster.
pub struct Registry {
    pub(super) cluster: ClusterName,
    transport: Box<dyn RegistryTransport>,
    /// The start of each subject's name, such as `:.west:`. Empty for the default context.
    context_prefix: String,
    /// Whether messages name the cluster.
    is_named: bool,
}

pub(super) struct SubjectList {
    pub names: BTreeSet<String>,
    /// Those of the other contexts.
    pub foreign: BTreeSet<ForeignSubject>,
    /// Apicurio lists only its first 1,000 subjects.
    pub is_complete: bool,
}

/// Ties the keys or the values of a topic to a subject of any name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
pub(super) struct Association {
    /// `key` or `value`.
    #[serde(rename = "associationType")]
    pub field: String,
    /// It begins with `:.` if it is in another context.
    pub subject: String,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) struct ListedVersion {
    /// Empty if it is in another context.
    pub subject: String,
    pub version: i32,
    pub id: i32,
    #[serde(default)]
    pub aliases: Vec<String>,
}

/// Which version a registration requests.
#[derive(Clone, Copy)]
pub(super) enum Placement<'a> {
    /// A new one, unless the subject has the schema.
    Any,
    /// A new one, unless the latest version has the schema.
    Latest,
    /// The id and the number of this one.
    Like(&'a Version),
}

/// The response to a new version.
pub(super) enum Registration {
    Id(i32),
    /// With the registry's message.
    Incompatible(String),
    Refused(String),
}

#[derive(Deserialize)]
struct WithId {
    id: i32,
}

#[derive(Deserialize)]
struct WithSubject {
    subject: String,
}

#[derive(Deserialize)]
struct WithMode {
    mode: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DataKey {
    encrypted_key_material: Option<String>,
}

#[derive(Deserialize)]
struct Compatibility {
    is_compatible: bool,
}

impl Registry {
    pub fn new(cluster: ClusterName, transport: Box<dyn RegistryTransport>) -> Self {
        Self { cluster, transport, context_prefix: String::new(), is_named: true }
    }

    /// # Errors
    /// If it does not list its subjects.
    pub fn check_access(&self) -> Result<(), Error> {
        self.subjects().map(drop)
    }

    /// Describes the registry without a change.
    ///
    /// # Errors
    /// If it does not list its subjects.
    pub fn describe(&self) -> Result<String, Error> {
        let list = self.subjects()?;
        let bound = if list.is_complete { "" } else { "at least " };
        let mode = match self.default_mode() {
            Ok(Some(mode)) if self.import_support() != Ok(ImportSupport::Absent) => format!("mode {mode}"),
            Ok(_) => "no IMPORT mode, so routes to it need --schemas translate".to_owned(),
            Err(error) => format!("the mode is unknown: {error}"),
        };
        Ok(format!("{bound}{}; {mode}", common::plural::counted(list.names.len(), "subject")))
    }

    /// For messages about a single cluster, which the user may not have named.
    #[must_use]
    pub fn unnamed(self) -> Self {
        Self { is_named: false, ..self }
    }

    pub(super) fn in_context(self, context: Option<String>) -> Self {
        Self { context_prefix: context.map(|name| format!(":{name}:")).unwrap_or_default(), ..self }
    }

    pub(super) fn set_background(&self, is_background: bool) {
        self.transport.set_background(is_background);
    }

    pub(super) fn has_contexts(&self) -> Result<bool, Error> {
        Ok(self.get_if_supported::<Vec<String>>("/contexts")?.is_some())
    }

    /// A registry without contexts takes their names for parts of subjects, and mixes the ids.
    pub(super) fn check_context(&self) -> Result<(), Error> {
        if self.context_prefix.is_empty() || self.has_contexts()? {
            return Ok(());
        }
        let text =
            format!("{self} has no contexts; use --schemas translate, and a single dot for it in --schema-context");
        Err(Error::new(ErrorKind::Unsupported, text))
    }

    /// With the soft-deleted ones.
    pub(super) fn subjects(&self) -> Result<SubjectList, Error> {
        let contexts = if self.context_prefix.is_empty() { "" } else { "&subjectPrefix=:*:" };
        let path = format!("/subjects?deleted=true{contexts}");
        let page_at = |offset| {
            let response = self.send("GET", &paging::with_offset(&path, offset), None)?;
            if response.status == 404 {
                let remedy = "check the path in schema.registry.url, such as /apis/ccompat/v6 for Apicurio";
                return Err(Error::new(ErrorKind::Config, format_args!("{self} responds with HTTP 404; {remedy}")));
            }
            self.decode::<Vec<String>>(&response)
        };
        let List { items: all, is_complete, .. } = paging::read(page_at, |all| all.len() > SUBJECTS_MAX)?;
        if all.len() > SUBJECTS_MAX {
            return Err(Error::new(ErrorKind::Other, format_args!("{self} has more than {SUBJECTS_MAX} subjects")));
        }
        let names = all.iter().filter_map(|name| self.unqualified(name)).collect();
        let foreign = all.iter().filter(|name| self.unqualified(name).is_none()).map(|name| ForeignSubject::new(name));
        Ok(SubjectList { names, foreign: foreign.collect(), is_complete })
    }

    pub(super) fn version_numbers(&self, subject: &str, with_deleted: bool) -> Result<BTreeSet<i32>, Error> {
        Ok(self.list_versions(subject, with_deleted, |_| false)?.items)
    }

    /// Soft-deleted ones count.
    pub(super) fn has_versions(&self, subject: &str) -> Result<bool, Error> {
        Ok(!self.list_versions(subject, true, |found| !found.is_empty())?.items.is_empty())
    }

    /// Those of these versions that are not soft-deleted.
    pub(super) fn live_among(&self, subject: &str, numbers: &BTreeSet<i32>) -> Result<BTreeSet<i32>, Error> {
        let list = || self.list_versions(subject, false, |found| found.is_superset(numbers));
        let mut live = list()?;
        // A deletion between two pages hides a live version.
        if live.pages > 1 && !live.items.is_superset(numbers) {
            live.items.extend(list()?.items);
        }
        Ok(numbers & &live.items)
    }

    fn list_versions(
        &self,
        subject: &str,
        with_deleted: bool,
        has_enough: impl Fn(&BTreeSet<i32>) -> bool,
    ) -> Result<List<i32>, Error> {
        let query = if with_deleted { "?deleted=true" } else { "" };
        let path = format!("/subjects/{}/versions{query}", self.encoded(subject));
        let page_at = |offset| self.get::<Vec<i32>>(&paging::with_offset(&path, offset)).map(Option::unwrap_or_default);
        let list = paging::read(page_at, |found| found.len() > VERSIONS_MAX || has_enough(found))?;
        if list.items.len() > VERSIONS_MAX {
            let text = format!("a subject in {self} has more than {VERSIONS_MAX} versions");
            return Err(Error::new(ErrorKind::Other, text));
        }
        Ok(list)
    }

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
    pub(super) fn is_invalid(&self, subject: &str, schema: &Schema) -> Result<bool, Error> {
        let response = self.send("POST", &format!("/subjects/{}", self.encoded(subject)), Some(json!(schema)))?;
        Ok(response.is_refusal() && !response.is_absence())
    }

    /// Whether the registry says that this schema cannot follow the latest version. Writes nothing.
    pub(super) fn is_incompatible(&self, subject: &str, schema: &Schema) -> Result<bool, Error> {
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

    /// `None` if the registry has no modes.
    pub(super) fn default_mode(&self) -> Result<Option<String>, Error> {
        let of_default_context = || Ok::<_, Error>(self.get_if_supported("/mode")?.map(|found: WithMode| found.mode));
        if self.context_prefix.is_empty() {
            return of_default_context();
        }
        match self.inherited_mode("")? {
            // A named context inherits nothing from the default one.
            None => Ok(of_default_context()?.and(Some(modes::READWRITE.to_owned()))),
            mode => Ok(mode),
        }
    }

    /// The subject's own mode, or else that of its context.
    fn inherited_mode(&self, subject: &str) -> Result<Option<String>, Error> {
        let path = format!("/mode/{}?defaultToGlobal=true", self.encoded(subject));
        Ok(self.get_if_supported(&path)?.map(|found: WithMode| found.mode))
    }

    /// Only reads. A registry that imports has a mode for a subject without versions. Karapace has none, and no contexts.
    pub(super) fn import_support(&self) -> Result<ImportSupport, Error> {
        let path = format!("/mode/{}?defaultToGlobal=true", self.encoded(modes::SCRATCH_SUBJECT));
        let response = self.send("GET", &path, None)?;
        if response.is_success() || response.error_code() == SUBJECT_MODE_NOT_CONFIGURED {
            return Ok(ImportSupport::Likely);
        }
        if response.status == 403 {
            return Ok(ImportSupport::Unknown);
        }
        let is_absent = self.default_mode()?.is_none()
            || (response.is_absence() && self.get_if_supported::<Vec<String>>("/contexts")?.is_none());
        Ok(if is_absent { ImportSupport::Absent } else { ImportSupport::Unknown })
    }

    /// The subject's own mode.
    pub(super) fn mode(&self, subject: &str) -> Result<Option<String>, Error> {
        Ok(self.get_if_supported(&format!("/mode/{}", self.encoded(subject)))?.map(|found: WithMode| found.mode))
    }

    pub(super) fn set_mode(&self, subject: &str, mode: Option<&str>) -> Result<(), Error> {
        // Without `force`, IMPORT erases soft-deleted versions for good.
        let query = if mode.is_some() { "?force=true" } else { "" };
        self.change(&format!("/mode/{}{query}", self.encoded(subject)), mode.map(|mode| json!({ "mode": mode })))
    }

    /// The subject's own settings. This call does not follow an alias.
    pub(super) fn settings(&self, subject: &str) -> Result<Option<Settings>, Error> {
        self.get_if_supported(&format!("/config/{}", self.encoded(subject)))
    }

    /// The subject that this name stands for. It begins with `:.` if it is in another context.
    pub(super) fn alias(&self, subject: &str) -> Result<Option<String>, Error> {
        let settings = self.settings(subject)?.unwrap_or_default();
        Ok(settings.alias().map(|alias| self.local_name(alias)).filter(|alias| alias != subject))
    }

    /// Of each subject whose name or alias begins with `prefix`. Some registries list the others too.
    pub(super) fn latest_versions(&self, prefix: &str) -> Result<Vec<ListedVersion>, Error> {
        self.listed_versions(prefix, "aliases=true&latestOnly=true")
    }

    /// With the soft-deleted ones. A list of more than `SUBJECTS_MAX` is incomplete.
    pub(super) fn all_versions(&self) -> Result<Vec<ListedVersion>, Error> {
        self.listed_versions("", "deleted=true")
    }

    fn listed_versions(&self, prefix: &str, query: &str) -> Result<Vec<ListedVersion>, Error> {
        let prefix = self.encoded(prefix);
        let path = format!("/schemas?subjectPrefix={prefix}&{query}&limit={SCHEMAS_PER_PAGE}");
        let page_at =
            |offset| self.get::<Vec<ListedVersion>>(&paging::with_offset(&path, offset)).map(Option::unwrap_or_default);
        let localized = |listed: ListedVersion| ListedVersion {
            subject: self.unqualified(&listed.subject).unwrap_or_default(),
            aliases: listed.aliases.iter().filter_map(|alias| self.unqualified(alias)).collect(),
            ..listed
        };
        Ok(paging::read(page_at, |all| all.len() > SUBJECTS_MAX)?.items.into_iter().map(localized).collect())
    }

    /// Those of a topic with this name in any Kafka cluster.
    pub(super) fn associations(&self, topic: &str) -> Result<Vec<Association>, Error> {
        let path = format!("/associations/resources/-/{}?resourceType=topic", percent_encode(topic));
        let found: Vec<Association> = self.get_if_supported(&path)?.unwrap_or_default();
        Ok(found.into_iter().map(|it| Association { subject: self.local_name(&it.subject), ..it }).collect())
    }

    /// A subject of another context keeps its prefix.
    fn local_name(&self, subject: &str) -> String {
        self.unqualified(subject).unwrap_or_else(|| subject.to_owned())
    }

    /// What a subject without settings gets. A named context does not inherit from the default one.
    pub(super) fn default_settings(&self) -> Result<Settings, Error> {
        let separator = if self.context_prefix.is_empty() { "" } else { "/" };
        let path = format!("/config{separator}{}?defaultToGlobal=true", self.context_prefix);
        Ok(self.get_if_supported(&path)?.unwrap_or_default())
    }

    /// Leaves other settings as they are. The response lacks those that the registry does not know.
    pub(super) fn put_settings(&self, subject: &str, settings: &Settings) -> Result<Settings, Error> {
        self.decode(&self.send("PUT", &format!("/config/{}", self.encoded(subject)), Some(json!(settings.0)))?)
    }

    pub(super) fn delete_settings(&self, subject: &str) -> Result<(), Error> {
        self.change(&format!("/config/{}", self.encoded(subject)), None)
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

    /// Puts a value, or deletes it.
    fn change(&self, path: &str, value: Option<Value>) -> Result<(), Error> {
        let deletes = value.is_none();
        let response = self.send(if deletes { "DELETE" } else { "PUT" }, path, value)?;
        if response.is_success() || (deletes && response.is_absence()) {
            return Ok(());
        }
        Err(response.error().context(self))
    }

    fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Error> {
        let response = self.send("GET", path, None)?;
        if response.is_absence() { Ok(None) } else { self.decode(&response).map(Some) }
    }

    fn get_if_supported<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Error> {
        match self.get(path) {
            Err(error) if matches!(error.kind, ErrorKind::Unsupported | ErrorKind::InvalidConfig) => Ok(None),
            result => result,
        }
    }

    fn send(&self, method: &str, path: &str, body: Option<Value>) -> Result<Response, Error> {
        let body = body.map(|json| json.to_string().into()).unwrap_or_default();
        self.transport.send(method, path, body).map_err(|error| error.context(self))
    }

    fn decode<T: DeserializeOwned>(&self, response: &Response) -> Result<T, Error> {
        response.decode().map_err(|error| error.context(self))
    }

    fn encoded(&self, subject: &str) -> String {
        format!("{}{}", self.context_prefix, percent_encode(subject))
    }

    fn context_parameter(&self, separator: char) -> String {
        if self.context_prefix.is_empty() {
            String::new()
        } else {
            format!("{separator}subject={}", self.context_prefix)
        }
    }

    /// A registry can respond with a version of another context if the default one lacks the subject.
    fn is_in_context(&self, version: &Version) -> bool {
        version
            .subject
            .as_deref()
            .is_none_or(|subject| !subject.starts_with(":.") || self.unqualified(subject).is_some())
    }

    /// `None` for a subject of another context.
    fn unqualified(&self, subject: &str) -> Option<String> {
        subject.strip_prefix(&self.context_prefix).filter(|name| !name.starts_with(":.")).map(str::to_owned)
    }

    /// A reference without a context is in that of its schema.
    fn with_local_references(&self, mut schema: Schema) -> Schema {
        for reference in &mut schema.references {
            if let Some(name) = self.unqualified(&reference.subject) {
                reference.subject = name;
            }
        }
        schema
    }
}

impl fmt::Display for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the schema registry")?;
        if self.is_named { write!(f, " of cluster {}", self.cluster) } else { Ok(()) }
    }
}
