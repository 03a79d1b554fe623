//! The file of `replisome apply` and `replisome route export`: clusters and routes in TOML. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use common::config::ClientProperties;
use common::ids::{ClusterName, PoolName, TopicName};
use common::route_options::{GivenOptions, OPTIONS, RouteOption, RouteOptions};
use common::text::{SAVE_AS_UTF_8, UNDECODED};
use controller::api::check_new_route;
use kafka::properties;
use proto::v1::{AddRouteRequest, Delivery, Engine};
use serde::{Deserialize, Deserializer, Serialize};
use toml::{Spanned, Value};

use crate::input::route_options::{from_toml, toml_keys};
use crate::input::start;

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
const ROUTE_KEYS: [&[&str]; 2] = [
    &[
        "source",
        "target",
        "include",
        "exclude",
        "engine",
        "delivery",
        "start",
        "manage-topics",
        "pool",
        "continue",
        "groups",
        "exclude-groups",
        "rename",
    ],
    &["take-over-group", "paused", "topics"],
];

/// A route with the flags of `route add` as keys.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RouteFile {
    pub source: String,
    pub target: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub include: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "text_or_time")]
    pub start: Option<String>,
    #[serde(default = "yes", skip_serializing_if = "Clone::clone")]
    pub manage_topics: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub pool: PoolName,
    #[serde(default, rename = "continue", skip_serializing_if = "is_default")]
    pub accept_foreign_offsets: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exclude_groups: Vec<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rename: String,
    /// Read by `read_options`.
    #[serde(flatten, skip_deserializing, serialize_with = "toml_keys")]
    pub options: RouteOptions,
    /// Counts only when the route is added.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub take_over_group: String,
    #[serde(default, skip_serializing_if = "is_default")]
    pub paused: bool,
    /// Only for a route of the fleet.
    #[serde(skip)]
    pub switched: bool,
    /// Only for a route of the fleet: whether it delivers exactly once.
    #[serde(skip)]
    pub is_exact: bool,
    /// Only for a route of the fleet: the patterns in `exclude` that stand for topics that an operator removed.
    #[serde(skip)]
    pub removed: Vec<String>,
    /// Topics that are copied by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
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

fn yes() -> bool {
    true
}

/// A text, or one of TOML's own times as a text.
fn text_or_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) => Ok(Some(text)),
        Value::Datetime(time) => Ok(Some(time.to_string())),
        other => Err(serde::de::Error::custom(format!("start: give a text or a time, not {other}"))),
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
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
            route.options = options;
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
        let text = "source = ''\ntarget = ''";
        Self { source, target, ..toml::from_str(text).expect("all other keys have defaults") }
    }

    /// Whether the file demands that each record arrives once.
    pub fn wants_exact(&self) -> bool {
        self.delivery.as_deref() == Some("exactly-once")
    }

    /// The request that adds the route.
    pub fn request(self, name: String) -> AddRouteRequest {
        let engine = match self.engine.as_deref() {
            Some("records") => Engine::Records,
            Some("batches") => Engine::Batches,
            _ => Engine::Unspecified,
        };
        let delivery = if self.wants_exact() { Delivery::ExactlyOnce } else { Delivery::Unspecified };
        AddRouteRequest {
            name,
            delivery: delivery.into(),
            engine: engine.into(),
            start: self.start.as_deref().and_then(|text| start::parse(text).ok()),
            source: self.source,
            target: self.target,
            include: self.include,
            exclude: self.exclude,
            leave_topics: !self.manage_topics,
            accept_foreign_offsets: self.accept_foreign_offsets,
            pool: self.pool.into(),
            groups: self.groups,
            exclude_groups: self.exclude_groups,
            rename: self.rename,
            take_over_group: self.take_over_group,
            options: Some(self.options.into()),
            ..AddRouteRequest::default()
        }
    }

    fn mistakes(&self, name: &str, is_known: impl Fn(&str) -> bool) -> Vec<String> {
        let mut wrong: Vec<String> = check_new_route(self.clone().request(name.to_owned())).err().into_iter().collect();
        for (key, cluster) in [("source", &self.source), ("target", &self.target)] {
            if !is_known(cluster) {
                wrong.push(format!("{key}: there is no cluster {cluster:?} in the file or in the fleet"));
            }
        }
        if !matches!(self.engine.as_deref(), None | Some("auto" | "records" | "batches")) {
            wrong.push("engine: must be auto, records or batches".to_owned());
        }
        if !matches!(self.delivery.as_deref(), None | Some("at-least-once" | "exactly-once")) {
            wrong.push("delivery: must be at-least-once or exactly-once".to_owned());
        }
        if self.wants_exact() && self.engine.as_deref() == Some("records") {
            wrong.push("delivery: exactly-once needs whole batches: leave out engine".to_owned());
        }
        let starts = self.topics.values().map(|topic| &topic.start).chain([&self.start]).flatten();
        wrong.extend(starts.filter_map(|text| start::parse(text).err()).map(|error| format!("start: {error}")));
        let names = self.topics.iter().flat_map(|(name, topic)| [Some(name), topic.target.as_ref()]).flatten();
        wrong.extend(names.filter_map(|name| TopicName::new(name).err()).map(|error| format!("topics: {error}")));
        wrong
    }
}

/// The options of all routes, ordered by name. They have a pass of their own, because serde loses the lines of flattened keys.
fn read_options(text: &str) -> Result<Vec<RouteOptions>, SyntaxError> {
    #[derive(Deserialize)]
    struct File {
        #[serde(default)]
        routes: BTreeMap<String, BTreeMap<Spanned<String>, Value>>,
    }
    let of_route = |keys: BTreeMap<Spanned<String>, Value>| {
        let mut given = GivenOptions::default();
        for (key, value) in keys {
            let (span, key) = (Some(key.span()), key.into_inner());
            match OPTIONS.iter().find(|option| option.key() == key) {
                Some(option) => {
                    (option.set)(&mut given, from_toml(option, value).map_err(|why| (span, why.message().to_owned()))?)
                }
                None if ROUTE_KEYS.concat().contains(&key.as_str()) => {}
                None => return Err((span, unknown_key(&key))),
            }
        }
        Ok(RouteOptions::default().with(given))
    };
    toml::from_str::<File>(text).map_err(syntax_error)?.routes.into_values().map(of_route).collect()
}

fn unknown_key(key: &str) -> String {
    let [before, after] = ROUTE_KEYS.map(|keys| keys.join("`, `"));
    let options = OPTIONS.iter().map(RouteOption::key).collect::<Vec<_>>().join("`, `");
    format!("unknown field `{key}`, expected one of `{before}`, `{options}`, `{after}`")
}

/// The bytes of the file that are wrong, and why.
type SyntaxError = (Option<Range<usize>>, String);

fn syntax_error(error: toml::de::Error) -> SyntaxError {
    (error.span(), error.message().to_owned())
}

/// Adds the number of the line to an error. The line itself is not shown, because it may contain a secret.
fn with_line(text: &str, span: Option<Range<usize>>, why: &str) -> String {
    let before = span.and_then(|span| text.get(..span.start));
    let place = before.map(|before| format!("line {}: ", before.matches('\n').count() + 1));
    format!("{}{why}", place.unwrap_or_default())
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
        assert!(route.manage_topics && !route.paused);
        let request = route.clone().request("r".to_owned());
        assert_eq!(request.delivery(), Delivery::ExactlyOnce);
        assert_eq!(start::shown(request.start.as_ref()), "2026-01-31T07:00:00.000Z");
        assert_eq!(route.topics["customers"].target.as_deref(), Some("clients"));
        assert_eq!(FleetFile::parse(&file.to_text(), &BTreeSet::new()), Ok(file));
    }

    #[test]
    fn all_mistakes_are_named_without_secrets() {
        let route = |more: &str| format!("[routes.r]\nsource = 'a'\ntarget = 'b'\n{more}");
        for (text, part) in [
            ("[clusters.a]\nsasl.password = 'canary'", "sasl.password holds a secret"),
            ("[clusters.a]\nsasl.password = 'canary", "line 2: "),
            ("[clusters.a]\nsasl.password = ['canary']", "property sasl.password must be a text"),
            ("[cluster.a]", "unknown field `cluster`"),
            (&route("includes = []"), "line 4: unknown field `includes`, expected one of `source`, "),
            (&route("on_delete = 'keep'"), "`rename`, `provenance`, `on-delete`, "),
            (&route("on-delete = 'drop'"), "line 4: unknown variant `drop`, expected one of `stop`, `keep`, `delete`"),
            (&route("acls = 'on'"), "line 4: invalid type: string \"on\", expected a boolean"),
            (&route("include = ['(']"), "pattern \"(\" is not a valid regular expression"),
            (&route("groups = ['\u{fffd}']"), "save the file in UTF-8"),
            (&route("engine = 'fast'"), "engine: must be auto, records or batches"),
            (&route("rename = 'fixed'"), "it must contain {topic} once"),
            (&route("on-delete-after = 'soon'"), "on-delete-after \"soon\": give a time"),
            (&route("provenance = 'header'\ngroups = ['a']"), "--groups does not work with --provenance header"),
            (&route("provenance = 'header'\nengine = 'records'"), "--provenance header needs whole batches"),
            (&route("start = 'now'"), "start: give earliest, latest or a time"),
            (&route("start = 2026-01-31"), "a time with its zone"),
            (&route("delivery = 'once'"), "delivery: must be at-least-once or exactly-once"),
            (&route("delivery = 'exactly-once'\nengine = 'records'"), "exactly-once needs whole batches"),
            (&route("topics = { 'a b' = {} }"), "topics: "),
            (&route(""), "source: there is no cluster \"a\""),
        ] {
            let wrong = FleetFile::parse(text, &BTreeSet::from(["b"])).unwrap_err().join("; ");
            assert!(wrong.contains(part) && !wrong.contains("canary"), "{text}: {wrong}");
        }
    }
}
