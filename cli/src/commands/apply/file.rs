//! The file of `replisome apply` and `replisome route export`: clusters and routes in TOML. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use common::config::ClientProperties;
use common::ids::{ClusterName, TopicName};
use common::protection::{Protection, Protections};
use common::route_options::{
    self as options, Delivery, EngineChoice, GivenSpec, Kind, RouteOption, RouteSpec, all_options,
};
use common::text::{Place, SAVE_AS_UTF_8, UNDECODED};
use controller::operations::check_new_route;
use kafka_core::properties;
use proto::v1::{AddRouteRequest, UpdateRouteRequest};
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use toml::{Spanned, Value};

use crate::input::route_options::{self, from_toml, to_toml};
use crate::input::{pasted, start};

/// Clusters and routes, by name. Keys that are missing have their defaults.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FleetFile {
    pub clusters: BTreeMap<String, Properties>,
    pub routes: BTreeMap<String, RouteFile>,
}

/// Client properties. `a.b = 1` and `"a.b" = "1"` are the same.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(try_from = "toml::Table")]
pub struct Properties(pub BTreeMap<String, String>);

/// The keys of a route before its options, and after them. `read_options` refuses all others.
const ROUTE_KEYS: [&[&str]; 2] = [&["source", "target"], &["take-over-group", "paused", "topics"]];

/// The plan for a new route shows these options as the file has them, also with their defaults. An invalid text
/// for one of them is listed together with the other mistakes of the file.
const VERBATIM_KEYS: [&str; 3] = ["engine", "delivery", "start"];

/// A route with the flags of `route add` as keys.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RouteFile {
    pub source: String,
    pub target: String,
    /// Read by `read_options`.
    #[serde(skip)]
    pub spec: RouteSpec,
    /// The texts of the `VERBATIM_KEYS` that the file contains.
    #[serde(skip)]
    pub verbatim: BTreeMap<String, String>,
    /// The protections whose default value in `spec` is an explicit off. The route decides about the others.
    #[serde(skip)]
    pub declined: Protections,
    /// Counts only when the route is added.
    #[serde(default)]
    pub take_over_group: String,
    #[serde(default)]
    pub paused: bool,
    /// Whether the file says `paused = false`. Without that key, an operator's pause continues.
    #[serde(skip)]
    pub resumes: bool,
    /// Only for a route of the fleet: whether it delivers exactly once.
    #[serde(skip)]
    pub is_exact: bool,
    /// Only for a route of the fleet: the patterns that an export adds to `exclude`, for removed and switched topics,
    /// and for named ones with a target of their own.
    #[serde(skip)]
    pub removed: Vec<String>,
    /// Topics that are copied by name.
    #[serde(default)]
    pub topics: BTreeMap<String, TopicFile>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicFile {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "text_or_time")]
    pub start: Option<String>,
}

impl Serialize for RouteFile {
    /// Leaves out the keys that have their defaults.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut table = serializer.serialize_map(None)?;
        table.serialize_entry("source", &self.source)?;
        table.serialize_entry("target", &self.target)?;
        for (option, value) in self.spec.values() {
            let key = option.key();
            if let Some(text) = self.verbatim.get(&key) {
                table.serialize_entry(&key, text)?;
            } else if value != option.default_value() || self.declines(option) {
                table.serialize_entry(&key, &to_toml(value))?;
            }
        }
        if !self.take_over_group.is_empty() {
            table.serialize_entry("take-over-group", &self.take_over_group)?;
        }
        if self.paused || self.resumes {
            table.serialize_entry("paused", &self.paused)?;
        }
        if !self.topics.is_empty() {
            table.serialize_entry("topics", &self.topics)?;
        }
        table.end()
    }
}

/// A text, or one of TOML's own times as a text.
fn text_or_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) => Ok(Some(text)),
        Value::Datetime(time) => Ok(Some(time.to_string())),
        other => Err(serde::de::Error::custom(format!("start: give a text or a time, not {other}"))),
    }
}

impl TryFrom<toml::Table> for Properties {
    type Error = String;

    fn try_from(table: toml::Table) -> Result<Self, String> {
        let mut properties = BTreeMap::new();
        flatten("", table, &mut properties)?;
        Ok(Self(properties))
    }
}

/// Joins the parts of names. No error contains a value, because it may be a secret.
fn flatten(prefix: &str, table: toml::Table, into: &mut BTreeMap<String, String>) -> Result<(), String> {
    for (key, value) in table {
        let name = format!("{prefix}{key}");
        let value = match value {
            Value::Table(table) => {
                flatten(&format!("{name}."), table, into)?;
                continue;
            }
            Value::String(text) => text,
            Value::Integer(number) => number.to_string(),
            Value::Float(number) => number.to_string(),
            Value::Boolean(is_so) => is_so.to_string(),
            Value::Array(_) | Value::Datetime(_) => return Err(format!("property {name} must be a text or a number")),
        };
        if into.insert(name.clone(), value).is_some() {
            return Err(format!("property {name} is set twice"));
        }
    }
    Ok(())
}

impl FleetFile {
    /// Parses and checks a file. `known` are the clusters of the fleet, which a route can use, too.
    ///
    /// # Errors
    /// All mistakes.
    pub fn parse(text: &str, known: &BTreeSet<&str>) -> Result<Self, Vec<String>> {
        let file = Self::read(text).map_err(|(span, why)| vec![with_line(text, span, &why)])?;
        let mut wrong = Vec::new();
        // Comments may contain any bytes.
        if file.to_text().contains(UNDECODED) {
            wrong.push(SAVE_AS_UTF_8.to_owned());
        }
        for (name, Properties(properties)) in &file.clusters {
            let place = format!("clusters.{name}");
            wrong.extend(ClusterName::new(name).err().map(|error| format!("{place}: {error}")));
            let properties = ClientProperties(properties.clone());
            wrong.extend(properties::check_for_table(&properties).err().map(|error| format!("{place}: {error}")));
        }
        for (name, route) in &file.routes {
            let is_known = |cluster: &str| known.contains(cluster) || file.clusters.contains_key(cluster);
            wrong.extend(route.mistakes(name, is_known).into_iter().map(|text| format!("routes.{name}: {text}")));
        }
        if wrong.is_empty() { Ok(file) } else { Err(wrong) }
    }

    fn read(text: &str) -> Result<Self, SyntaxError> {
        let options = read_options(text)?;
        let mut file: Self = toml::from_str(text).map_err(syntax_error)?;
        for (route, options) in file.routes.values_mut().zip(options) {
            route.spec = options.spec;
            route.verbatim = options.verbatim;
            route.declined = options.declined;
            route.resumes = options.resumes;
        }
        Ok(file)
    }

    /// Whether a text is a valid file without clusters and routes.
    pub fn names_nothing(text: &str) -> bool {
        toml::from_str(text) == Ok(Self::default())
    }

    pub fn to_text(&self) -> String {
        toml::to_string_pretty(self).expect("texts, numbers and lists")
    }
}

impl RouteFile {
    /// A route with the default settings.
    pub fn between(source: String, target: String) -> Self {
        Self { source, target, ..Self::default() }
    }

    /// Whether the file demands that each record arrives once.
    pub fn wants_exact(&self) -> bool {
        self.spec.delivery == Delivery::ExactlyOnce
    }

    fn declines(&self, option: &RouteOption) -> bool {
        option.protection().is_some_and(|protection| self.declined.contains(&protection))
    }

    /// The value of an option, unless the route decides about it.
    pub fn value(&self, option: &RouteOption) -> Option<options::Value> {
        let is_given =
            |value: &_| option.protection().is_none() || *value != option.default_value() || self.declines(option);
        Some((option.get)(&self.spec)).filter(is_given)
    }

    fn given(&self, is_wanted: impl Fn(&RouteOption) -> bool) -> GivenSpec {
        let mut given = GivenSpec::default();
        for option in all_options().filter(|option| is_wanted(option)) {
            if let Some(value) = self.value(option) {
                (option.set)(&mut given, value);
            }
        }
        given
    }

    /// The request that adds the route.
    pub fn request(self, name: String) -> AddRouteRequest {
        let options = AddRouteRequest::from(self.given(|_| true));
        AddRouteRequest {
            name,
            source: self.source,
            target: self.target,
            take_over_group: self.take_over_group,
            ..options
        }
    }

    /// The request that changes the options with these keys to the values of the file.
    pub fn update_request(self, name: String, changed_keys: &[String]) -> UpdateRouteRequest {
        let is_changed = |option: &RouteOption| changed_keys.contains(&option.key());
        let mut given = self.given(is_changed);
        // The leader checks the guarantee again, because other patterns mean other topics.
        if self.wants_exact() {
            given.delivery = Some(Delivery::ExactlyOnce);
        }
        // A new mode for schemas ends the options of the old one, unless they are repeated.
        given.options = self.given(|option| is_changed(option) || option.protection().is_none()).options;
        let automatic = all_options().filter(|option| is_changed(option) && self.value(option).is_none());
        let automatic = automatic.map(RouteOption::key).collect();
        // `names` has compared the topics that the file names without a target.
        UpdateRouteRequest { name, keep_named_targets: true, automatic, ..UpdateRouteRequest::from(given) }
    }

    fn mistakes(&self, name: &str, is_known: impl Fn(&str) -> bool) -> Vec<String> {
        let mut wrong: Vec<String> = check_new_route(self.clone().request(name.to_owned())).err().into_iter().collect();
        for (key, cluster) in [("source", &self.source), ("target", &self.target)] {
            if !is_known(cluster) {
                wrong.push(format!("{key}: there is no cluster {cluster:?} in the file or in the fleet"));
            }
        }
        for option in all_options() {
            let key = option.key();
            if let Some(text) = self.verbatim.get(&key)
                && let Err(error) = route_options::parse(option.kind, text)
            {
                wrong.push(format!("{key}: {error}"));
            }
        }
        if self.wants_exact() && self.spec.engine == EngineChoice::Records {
            wrong.push("delivery: exactly-once needs whole batches: leave out engine".to_owned());
        }
        let starts = self.topics.values().filter_map(|topic| topic.start.as_ref());
        wrong.extend(starts.filter_map(|text| start::parse(text).err()).map(|error| format!("start: {error}")));
        let names = self.topics.iter().flat_map(|(name, topic)| [Some(name), topic.target.as_ref()]).flatten();
        wrong.extend(names.filter_map(|name| TopicName::new(name).err()).map(|error| format!("topics: {error}")));
        wrong
    }
}

/// The fields of a `RouteFile` that `read_options` provides.
struct ParsedOptions {
    spec: RouteSpec,
    verbatim: BTreeMap<String, String>,
    declined: Protections,
    resumes: bool,
}

/// The options of all routes, ordered by name. They have a pass of their own, because serde loses the lines of
/// flattened keys.
fn read_options(text: &str) -> Result<Vec<ParsedOptions>, SyntaxError> {
    #[derive(Deserialize)]
    struct File {
        #[serde(default)]
        routes: BTreeMap<String, BTreeMap<Spanned<String>, Value>>,
    }
    toml::from_str::<File>(text).map_err(syntax_error)?.routes.into_values().map(parse_options).collect()
}

fn parse_options(table: BTreeMap<Spanned<String>, Value>) -> Result<ParsedOptions, SyntaxError> {
    let mut given = GivenSpec::default();
    let mut verbatim = BTreeMap::new();
    let resumes = table.get("paused") == Some(&Value::Boolean(false));
    let mut declined = Protections::from_iter(table.keys().filter_map(|key| Protection::parse(key.get_ref())));
    for (key, value) in table {
        let span = Some(key.span());
        let key = key.into_inner();
        if ROUTE_KEYS.concat().contains(&key.as_str()) {
            continue;
        }
        let Some(option) = all_options().find(|option| option.key() == key) else {
            return Err((span, unknown_key(&key)));
        };
        let value = match value {
            Value::Datetime(time) if option.kind == Kind::Start => Value::String(time.to_string()),
            other => other,
        };
        if VERBATIM_KEYS.contains(&key.as_str())
            && let Some(text) = value.as_str()
        {
            verbatim.insert(key, text.to_owned());
            // `RouteFile::mistakes` reports an invalid text.
            if let Ok(parsed) = route_options::parse(option.kind, text) {
                (option.set)(&mut given, parsed);
            }
            continue;
        }
        let value = from_toml(option, value).map_err(|why| (span, why.message().to_owned()))?;
        (option.set)(&mut given, value);
    }
    let spec = RouteSpec::default().with(given);
    for (option, _) in spec.values().filter(|(option, value)| *value != option.default_value()) {
        declined.retain(|protection| option.protection() != Some(*protection));
    }
    Ok(ParsedOptions { spec, verbatim, declined, resumes })
}

fn unknown_key(key: &str) -> String {
    let [before, after] = ROUTE_KEYS.map(|keys| keys.join("`, `"));
    let options = all_options().map(RouteOption::key).collect::<Vec<_>>().join("`, `");
    format!("unknown field `{key}`, expected one of `{before}`, `{options}`, `{after}`")
}

/// The bytes of the file that are wrong, and why.
type SyntaxError = (Option<Range<usize>>, String);

fn syntax_error(error: toml::de::Error) -> SyntaxError {
    (error.span(), error.message().to_owned())
}

/// Adds the number of the line to an error. The line itself is not shown, because it may contain a secret.
fn with_line(text: &str, span: Option<Range<usize>>, why: &str) -> String {
    let Some(Range { start, .. }) = span else { return why.to_owned() };
    format!("line {}: {why}{}", Place::of(text, start).line, pasted::toml_hint(text, start))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"
        [clusters.west]
        bootstrap.servers = "a:9092"
        "socket.keepalive.enable" = true
        linger.ms = 20

        [clusters.east]
        "bootstrap.servers" = "b:9092"

        [routes.west-east]
        source = "west"
        target = "east"
        include = ["orders.*"]
        pool = "near"
        delivery = "exactly-once"
        start = 2026-01-31 08:00:00+01:00
        on-delete = "keep"
        on-delete-after = "90m"

        [routes.west-east.topics]
        customers = { target = "clients" }
    "#;

    #[test]
    fn a_file_is_written_as_it_was_read() {
        let file = FleetFile::parse(FILE, &BTreeSet::new()).unwrap();
        let west = &file.clusters["west"].0;
        assert_eq!((west["linger.ms"].as_str(), west["socket.keepalive.enable"].as_str()), ("20", "true"));
        let route = &file.routes["west-east"];
        assert!(route.spec.manage_topics && !route.paused);
        let request = route.clone().request("r".to_owned());
        assert_eq!(request.delivery(), proto::v1::Delivery::ExactlyOnce);
        assert_eq!(start::shown(request.start.as_ref()), "2026-01-31T07:00:00.000Z");
        assert_eq!(route.topics["customers"].target.as_deref(), Some("clients"));
        assert_eq!(FleetFile::parse(&file.to_text(), &BTreeSet::new()), Ok(file));
    }

    #[test]
    fn only_an_explicit_off_reaches_the_leader() {
        let route = |keys: &str| {
            let text = format!("[routes.r]\nsource = 'a'\ntarget = 'b'\n{keys}");
            let file = FleetFile::parse(&text, &BTreeSet::from(["a", "b"])).unwrap();
            assert_eq!(FleetFile::parse(&file.to_text(), &BTreeSet::from(["a", "b"])).as_ref(), Ok(&file));
            file.routes["r"].clone()
        };
        let off = "groups = []\nacls = false\nschemas = 'none'\ndelivery = 'at-least-once'\non-purge = 'keep'";
        let keys = Vec::from_iter(Protection::ALL.iter().map(ToString::to_string));
        let of_options = |options: Option<proto::v1::RouteOptions>| {
            let options = options.unwrap();
            [options.acls.is_some(), options.schemas.is_some(), options.follow_purges.is_some()]
        };
        for (route, is_off) in [(route(""), false), (route(off), true)] {
            let add = route.clone().request("r".to_owned());
            assert_eq!([add.no_groups, add.delivery != 0], [is_off; 2]);
            assert_eq!(of_options(add.options), [is_off; 3]);
            let update = route.update_request("r".to_owned(), &keys);
            assert_eq!([update.groups.is_some(), update.delivery.is_some()], [is_off; 2]);
            assert_eq!(update.automatic.len(), if is_off { 0 } else { keys.len() });
            assert_eq!(of_options(update.options), [is_off; 3]);
        }
    }

    #[test]
    fn an_invalid_engine_delivery_or_start_hides_no_other_mistake() {
        let text = "[routes.r]\nsource = 'a'\ntarget = 'b'\nengine = 'fast'\ndelivery = 'once'\nstart = 'now'";
        let mistakes = FleetFile::parse(text, &BTreeSet::from(["b"])).unwrap_err().join("\n");
        for key in ["source", "engine", "delivery", "start"] {
            assert!(mistakes.contains(&format!("routes.r: {key}: ")), "{key}: {mistakes}");
        }
    }

    #[test]
    fn all_mistakes_are_named_without_secrets() {
        let route = |more: &str| format!("[routes.r]\nsource = 'a'\ntarget = 'b'\n{more}");
        for (text, part) in [
            ("[clusters.a]\nsasl.password = 'canary'", "sasl.password holds a secret"),
            ("[clusters.a]\nschema.registry.url = 'http://me:canary@registry'", "property schema.registry.url"),
            ("[clusters.a]\nsasl.password = 'canary", "line 2: "),
            ("[clusters.a]\nsasl.password = ['canary']", "property sasl.password must be a text"),
            ("[cluster.a]", "unknown field `cluster`"),
            (&route("includes = []"), "line 4: unknown field `includes`, expected one of `source`, "),
            (&route("on_delete = 'keep'"), "`rename`, `purpose`, `group-id`, `provenance`, `on-delete`, "),
            (&route("on-delete = 'drop'"), "line 4: unknown variant `drop`, expected one of `stop`, `keep`, `delete`"),
            (&route("acls = 'on'"), "line 4: invalid type: string \"on\", expected a boolean"),
            (&route("include = ['(']"), "pattern \"(\" is not a valid regular expression"),
            (&route("groups = ['\u{fffd}']"), "save the file in UTF-8"),
            (&route("engine = 'fast'"), "engine: unknown variant `fast`, expected one of `auto`, `records`, `batches`"),
            (&route("rename = 'fixed'"), "it must contain {topic} once"),
            (&route("on-delete-after = 'soon'"), "on-delete-after \"soon\": give a time"),
            (&route("provenance = 'header'\ngroups = ['a']"), "--groups does not work with --provenance header"),
            (&route("provenance = 'header'\nengine = 'records'"), "--provenance header needs whole batches"),
            (&route("start = 'now'"), "start: give earliest, latest or a time"),
            (&route("start = 2026-01-31"), "a time with its zone"),
            (&route("delivery = 'once'"), "expected one of `at-least-once`, `exactly-once`"),
            (&route("delivery = 'exactly-once'\nengine = 'records'"), "exactly-once needs whole batches"),
            (&route("topics = { 'a b' = {} }"), "topics: "),
            (&route(""), "source: there is no cluster \"a\""),
        ] {
            let wrong = FleetFile::parse(text, &BTreeSet::from(["b"])).unwrap_err().join("; ");
            assert!(wrong.contains(part) && !wrong.contains("canary"), "{text}: {wrong}");
        }
    }

    #[test]
    fn an_error_names_a_pasted_character_only_if_it_can_be_the_cause() {
        let error = |text: &str| FleetFile::parse(text, &BTreeSet::new()).unwrap_err().concat();
        for (text, cause) in [
            ("[routes.a]\nsource\u{a0}= 'a'", "column 7 has a non-breaking space"),
            ("[routes.a]\n\u{200b}source = 'a'", "column 1 has an invisible character"),
            ("[routes.a]\nsource = \"a”\n", "column 12 has a typographic quote"),
            ("[routes.a]\nrate–limit = '1MiB'", "column 5 has a typographic dash"),
            ("```toml\n[routes.a]\n```\n", "a Markdown code fence"),
            ("[routes.a]\n```", "a Markdown code fence"),
        ] {
            assert!(error(text).contains(cause), "{text:?}: {}", error(text));
        }
        assert!(!error("[routes.a]\nsorce = 'a–b' # “c”").contains("typographic"));
    }
}
