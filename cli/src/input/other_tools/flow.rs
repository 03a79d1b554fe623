//! Turns the settings of MirrorMaker 2's connectors for one direction into a route that copies the same topics under the same
//! names. The rules are those of Kafka 4: `MirrorSourceConnector.shouldReplicateTopic`, and the classes named below.

use common::protection::{ALL_GROUPS, Protection, Protections};

use super::commands::Route;
use super::keys::{Entry, Keys};
use super::regex_router::{self, RegexRouter};
use super::transforms::Chain;
use crate::input::java_regex;

/// The default of `topics.exclude` (`DefaultTopicFilter`).
const EXCLUDED: [&str; 3] = [r"mm2.*\.internal", r".*\.replica", "__.*"];
/// The default of `groups.exclude` (`DefaultGroupFilter`).
const EXCLUDED_GROUPS: [&str; 3] = ["console-consumer-.*", "connect-.*", "__.*"];

const EXCLUDE: [&str; 2] = ["groups.exclude", "groups.blacklist"];
const SYNC_GROUPS: &str = "sync.group.offsets.enabled";

const DEFAULT_POLICY: &str = "org.apache.kafka.connect.mirror.DefaultReplicationPolicy";
/// Kafka's, and the one that Strimzi had before.
const IDENTITY_POLICIES: [&str; 2] = [
    "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
    "io.strimzi.kafka.connect.mirror.IdentityReplicationPolicy",
];

pub const JAVA_CODE: &str = "Replisome runs no Java code, so it would copy what this filters out or changes";
const BYTES: &str = "ByteArrayConverter";
/// Keys that name Java code which selects or changes records, each with a part of the names of classes that do neither.
const CODE: [(&str, &str); 8] = [
    ("key.converter", BYTES),
    ("value.converter", BYTES),
    ("header.converter", BYTES),
    ("topic.filter.class", "org.apache.kafka.connect.mirror.DefaultTopicFilter"),
    ("group.filter.class", "org.apache.kafka.connect.mirror.DefaultGroupFilter"),
    ("consumer.interceptor.classes", MONITORING),
    ("producer.override.interceptor.classes", MONITORING),
    ("producer.interceptor.classes", MONITORING),
];
const MONITORING: &str = "io.confluent.monitoring.clients.interceptor.";

/// One direction of copying.
pub struct Flow<'a> {
    pub source: &'a str,
    pub target: &'a str,
    /// The keys of the file that can give a setting of the connectors. The first one counts.
    pub keys_of: &'a dyn Fn(&str) -> Vec<String>,
}

/// How MirrorMaker 2 names topics.
#[derive(Debug)]
pub struct Policy {
    /// The name of the source in topics and in positions.
    pub source_alias: String,
    target_alias: String,
    separator: String,
    /// Whether topics keep their names, with one [exception](Self::exception).
    is_identity: bool,
    /// They change the names that the policy gives.
    pub(super) routers: Vec<RegexRouter>,
}

impl Flow<'_> {
    pub fn route(&self, keys: &mut Keys<'_>) -> (Route, Policy) {
        self.refuse_code(keys);
        let mut policy = self.policy(keys);
        let include = self.patterns(keys, &["topics"], &[".*"]);
        let mut exclude = self.patterns(keys, &["topics.exclude", "topics.blacklist"], &EXCLUDED);
        for pattern in policy.never_copied() {
            if !exclude.contains(&pattern) {
                exclude.push(pattern);
            }
        }
        let (groups, exclude_groups) = self.groups(keys);
        let prefix = format!("{}{}", policy.source_alias, policy.separator);
        let declined = self.declined(keys, &groups);
        let mut route = Route {
            declined,
            source: self.source.to_owned(),
            target: self.target.to_owned(),
            include,
            exclude,
            groups,
            exclude_groups,
            rename: (!policy.is_identity && !prefix.is_empty()).then(|| format!("{prefix}{{topic}}")),
            starts_at_end: self.starts_at_end(keys),
            leaves_settings: self.leaves_settings(keys),
            ..Route::default()
        };
        if let Some(entry) = keys.take(&(self.keys_of)("transforms")) {
            let chain = Chain { flow: self, keys, route: &mut route, policy: &mut policy };
            if let Err(why) = chain.convert(&list(&entry.value)) {
                keys.refuse(&entry, &format!("{why}; {}", ways_around(&entry)));
            }
        }
        (route, policy)
    }

    /// Takes a setting that is `true` or `false`.
    pub fn take_bool(&self, keys: &mut Keys<'_>, name: &str) -> bool {
        let Some(entry) = keys.take(&(self.keys_of)(name)) else { return false };
        let value = entry.value.trim().to_lowercase();
        if value != "true" && value != "false" {
            keys.refuse(&entry, "must be true or false");
        }
        value == "true"
    }

    fn refuse_code(&self, keys: &mut Keys<'_>) {
        for (name, harmless) in CODE {
            let Some(entry) = keys.peek(&(self.keys_of)(name)) else { continue };
            if list(&entry.value).iter().all(|class| class.contains(harmless)) {
                keys.pass(&[entry.key], "the routes copy records as they are");
                continue;
            }
            keys.refuse(&entry, &format!("{JAVA_CODE}; {}", ways_around(&entry)));
        }
    }

    fn policy(&self, keys: &mut Keys<'_>) -> Policy {
        let class = keys.take(&(self.keys_of)("replication.policy.class"));
        let is_identity = class.as_ref().is_some_and(|class| IDENTITY_POLICIES.contains(&class.value.trim()));
        if let Some(class) = class.filter(|class| !is_identity && class.value.trim() != DEFAULT_POLICY) {
            let why = format!(
                "the names that this class gives to topics are unknown; use --ignore {} of import mm2, and then set rename and \
                 exclude of each route as the class has them",
                class.key
            );
            keys.refuse(&class, &why);
        }
        let mut text = |name, default: &str| {
            keys.take(&(self.keys_of)(name)).map_or_else(|| default.to_owned(), |entry| entry.value.trim().to_owned())
        };
        Policy {
            source_alias: text("source.cluster.alias", self.source),
            target_alias: text("target.cluster.alias", self.target),
            separator: text("replication.policy.separator", "."),
            is_identity,
            routers: Vec::new(),
        }
    }

    /// The groups to keep at the target, and those to exclude.
    fn groups(&self, keys: &mut Keys<'_>) -> (Vec<String>, Vec<String>) {
        if keys.peek(&(self.keys_of)(SYNC_GROUPS)).is_none() {
            // The route decides. `.*` names no group: it would also take over the target's own groups.
            let named = self.patterns(keys, &["groups"], &[]).into_iter().filter(|pattern| pattern != ALL_GROUPS);
            return (named.collect(), self.patterns(keys, &EXCLUDE, &EXCLUDED_GROUPS));
        }
        let is_on = self.take_bool(keys, SYNC_GROUPS);
        let groups = if is_on { self.patterns(keys, &["groups"], &[ALL_GROUPS]) } else { Vec::new() };
        if groups.is_empty() {
            for name in ["groups", EXCLUDE[0], EXCLUDE[1]] {
                let why = "MirrorMaker 2 commits the offsets of no group at the target (sync.group.offsets.enabled), and \
                           neither does the route; to select some, set its groups";
                keys.pass(&(self.keys_of)(name), why);
            }
            return (groups, Vec::new());
        }
        let checkpoints = (self.keys_of)("emit.checkpoints.enabled");
        if let Some(entry) = keys.peek(&checkpoints).filter(|entry| entry.value.trim().eq_ignore_ascii_case("false")) {
            let why = "with it, MirrorMaker 2 commits no offsets of groups in spite of sync.group.offsets.enabled; the route does, unless \
                       you remove its groups and exclude-groups";
            keys.pass(&[entry.key], why);
        }
        (groups, self.patterns(keys, &EXCLUDE, &EXCLUDED_GROUPS))
    }

    fn declined(&self, keys: &mut Keys<'_>, groups: &[String]) -> Protections {
        let mut declined = Protections::new();
        if groups.is_empty() && keys.peek(&(self.keys_of)(SYNC_GROUPS)).is_some() {
            declined.insert(Protection::Groups);
        }
        let acls = (self.keys_of)("sync.topic.acls.enabled");
        if keys.peek(&acls).is_some_and(|entry| entry.value.trim().eq_ignore_ascii_case("false")) {
            keys.take(&acls);
            declined.insert(Protection::Acls);
        }
        declined
    }

    fn leaves_settings(&self, keys: &mut Keys<'_>) -> bool {
        const NAME: &str = "sync.topic.configs.enabled";
        keys.peek(&(self.keys_of)(NAME)).is_some() && !self.take_bool(keys, NAME)
    }

    fn starts_at_end(&self, keys: &mut Keys<'_>) -> bool {
        let Some(entry) = keys.take(&(self.keys_of)("consumer.auto.offset.reset")) else { return false };
        let value = entry.value.trim().to_lowercase();
        if value != "earliest" && value != "latest" {
            let why = format!(
                "a route starts at earliest, latest or a time; use --ignore {} of import mm2, and set start",
                entry.key
            );
            keys.refuse(&entry, &why);
        }
        value == "latest"
    }

    /// A list of Java's regular expressions, from the first of these settings.
    fn patterns(&self, keys: &mut Keys<'_>, names: &[&str], default: &[&str]) -> Vec<String> {
        let candidates: Vec<String> = names.iter().flat_map(|name| (self.keys_of)(name)).collect();
        let Some(entry) = keys.take(&candidates) else { return default.iter().map(|&text| text.to_owned()).collect() };
        if entry.value.starts_with("[\"") {
            keys.refuse(&entry, "this is a list of JSON or YAML: write one text with commas");
        }
        let translate = |java: String| {
            java_regex::translate(&java).unwrap_or_else(|error| {
                keys.refuse(&Entry { key: entry.key.clone(), value: java.clone() }, &error.to_string());
                java
            })
        };
        list(&entry.value).into_iter().map(translate).collect()
    }
}

impl Policy {
    /// The name at the target of an application's topic, if it differs from the one that the route gives. `IdentityReplicationPolicy`
    /// takes each topic whose name ends with `heartbeats` for one of its own, and gives it a prefix.
    pub fn exception(&self, topic: &str) -> Option<String> {
        self.target_of(topic).filter(|_| self.is_exception(topic))
    }

    pub(super) fn target_of(&self, topic: &str) -> Option<String> {
        regex_router::routed(&self.routers, self.name_of(topic))
    }

    /// The name before the routers.
    pub(super) fn name_of(&self, topic: &str) -> String {
        if self.is_identity && !self.is_exception(topic) {
            return topic.to_owned();
        }
        format!("{}{}{topic}", self.source_alias, self.separator)
    }

    fn is_exception(&self, topic: &str) -> bool {
        let Some(start) = topic.strip_suffix("heartbeats").filter(|_| self.is_identity) else { return false };
        let is_own =
            start.split(&self.separator).all(|part| ["", &self.source_alias, &self.target_alias].contains(&part));
        !is_own
    }

    /// Patterns for the topics that are left out, whatever `topics.exclude` says.
    fn never_copied(&self) -> Vec<String> {
        let separator = regex::escape(&self.separator);
        // `ReplicationPolicy.isInternalTopic`. The topics of Kafka Connect have dots with any separator.
        let mut patterns = [EXCLUDED[0], "__.*", r"\..*", r".*\.checkpoints\.internal"].map(str::to_owned).to_vec();
        if self.separator != "." {
            patterns
                .extend([format!("mm2.*{separator}internal"), format!(".*{separator}checkpoints{separator}internal")]);
        }
        if self.is_identity {
            // MirrorMaker renames its heartbeats with every policy. Under their own names they would mix with those of the target.
            let aliases = [&self.source_alias, &self.target_alias].map(|alias| regex::escape(alias)).join("|");
            patterns.push(format!("(({aliases}){separator})*heartbeats"));
        } else if !self.separator.is_empty() && !self.target_alias.is_empty() {
            // `MirrorSourceConnector.isCycle`: copies that came from the target, directly or through other clusters.
            patterns.push(format!("(.*{separator})?{}{separator}.+", regex::escape(&self.target_alias)));
        }
        patterns
    }
}

fn ways_around(refused: &Entry) -> String {
    format!("leave these topics to MirrorMaker 2, or accept the difference with --ignore {} of import mm2", refused.key)
}

/// The items of a comma-separated list.
pub fn list(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}
