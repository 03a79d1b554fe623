//! Converts a chain of Kafka Connect's transforms into the settings of a route. Pure.
//!
//! | transform | predicate | result | with `negate` |
//! | --- | --- | --- | --- |
//! | `RegexRouter` | none | see `regex_router` | |
//! | `Filter` | `TopicNameMatches` | `exclude` | `exclude` for all other topics |
//! | `Filter` | `HasHeaderKey` | `drop-header` | `keep-header` |
//! | `Filter` | `RecordIsTombstone` | `drop-tombstones` | refused |
//!
//! A record must pass each `Filter` of a chain. A chain that no route equals is refused.

use common::config::NameFilter;
use common::route_options::RouteOptions;
use model::name_matcher::NameMatcher;

use super::commands::Route;
use super::flow::{Flow, JAVA_CODE, Policy, list};
use super::keys::Keys;
use super::pattern_prefix;
use super::regex_router::{self, ANY, RegexRouter};
use crate::input::java_regex;

const FILTER: &str = "org.apache.kafka.connect.transforms.Filter";
const PREDICATES_PACKAGE: &str = "org.apache.kafka.connect.transforms.predicates.";

/// Each router is applied to each topic that `topics` names.
const TRANSFORMS_MAX: usize = 20;

/// The transforms of one flow, and what they change.
pub struct Chain<'a, 'file> {
    pub flow: &'a Flow<'a>,
    pub keys: &'a mut Keys<'file>,
    pub route: &'a mut Route,
    pub policy: &'a mut Policy,
}

impl Chain<'_, '_> {
    /// Converts the transforms with these names, in their order.
    pub fn convert(mut self, names: &[String]) -> Result<(), String> {
        if names.len() > TRANSFORMS_MAX {
            return Err(format!("the limit is {TRANSFORMS_MAX} transforms"));
        }
        for name in names {
            let added = match self.setting(&format!("transforms.{name}.type")).as_deref() {
                Some(regex_router::CLASS) => self.add_router(name),
                Some(FILTER) => self.add_filter(name),
                _ => Err(JAVA_CODE.to_owned()),
            };
            added.map_err(|why| format!("transform {name}: {why}"))?;
        }
        self.check_record_filter()?;
        if self.policy.routers.is_empty() {
            return Ok(());
        }
        regex_router::rename(self.route, |topic| self.policy.target_of(topic)).ok_or_else(|| {
            format!(
                "no rename of a route equals this RegexRouter, which sees orders as {} (it can be converted if topics \
                 lists plain names, and each gets a valid name of its own)",
                self.policy.name_of("orders")
            )
        })
    }

    fn add_router(&mut self, name: &str) -> Result<(), String> {
        if self.setting(&format!("transforms.{name}.predicate")).is_some() {
            return Err("it has a predicate, and a route renames all records alike".to_owned());
        }
        let mut verbatim = |setting: &str| {
            let entry = self.keys.take_verbatim(&(self.flow.keys_of)(&format!("transforms.{name}.{setting}")));
            entry.map(|entry| entry.value.trim().to_owned())
        };
        let regex = verbatim("regex").ok_or("it has no regex")?;
        let replacement = verbatim("replacement").ok_or("it has no replacement")?;
        self.policy.routers.push(RegexRouter::new(&regex, &replacement)?);
        Ok(())
    }

    fn add_filter(&mut self, name: &str) -> Result<(), String> {
        let predicate = self.setting(&format!("transforms.{name}.predicate"));
        let predicate = predicate.ok_or("it has no predicate, so it drops all records")?;
        if !list(&self.setting("predicates").unwrap_or_default()).contains(&predicate) {
            return Err(format!("predicates does not list its predicate {predicate}"));
        }
        let is_negated = self.flow.take_bool(self.keys, &format!("transforms.{name}.negate"));
        let mut required = |setting: &str| {
            let value = self.setting(&format!("predicates.{predicate}.{setting}"));
            value.ok_or_else(|| format!("its predicate {predicate} has no {setting}"))
        };
        match required("type")?.strip_prefix(PREDICATES_PACKAGE) {
            Some("TopicNameMatches") => {
                let pattern = required("pattern")?;
                self.filter_topics(&pattern, is_negated)
            }
            Some("HasHeaderKey") => {
                let header = required("name")?;
                self.filter_header(header, is_negated)
            }
            Some("RecordIsTombstone") if is_negated => Err("it keeps only tombstones, which no route does".to_owned()),
            Some("RecordIsTombstone") => {
                self.route.record_filter.drop_tombstones = true;
                Ok(())
            }
            _ => Err(format!("predicate {predicate}: {JAVA_CODE}")),
        }
    }

    fn filter_header(&mut self, header: String, is_negated: bool) -> Result<(), String> {
        if header.contains('=') {
            return Err(format!("a route cannot name the header {header:?}, because = begins the pattern of a value"));
        }
        let filter = &mut self.route.record_filter;
        let headers = if is_negated { &mut filter.keep_header } else { &mut filter.drop_header };
        if !headers.contains(&header) {
            headers.push(header);
        }
        match filter.keep_header.as_slice() {
            [first, second] => {
                Err(format!("a record needs both headers {first} and {second}, but for keep-header one is enough"))
            }
            _ => Ok(()),
        }
    }

    /// The predicate sees the name that the policy and the earlier routers give, but `exclude` sees that of the source.
    fn filter_topics(&mut self, java: &str, is_negated: bool) -> Result<(), String> {
        let pattern = java_regex::translate(java).map_err(|error| error.to_string())?;
        let as_filter = NameFilter { include: vec![pattern.clone()], exclude: Vec::new() };
        NameMatcher::new(&as_filter).map_err(|error| error.to_string())?;

        let remedy = "select the topics with topics or topics.exclude instead";
        let seen = self.policy.target_of(ANY).unwrap_or_default();
        let Some(prefix) = seen.strip_suffix(ANY) else {
            return Err(format!("its predicate sees names that differ by more than a common prefix ({remedy})"));
        };
        let subject = format!("the pattern {java}, which sees orders as {prefix}orders,");
        let Some(patterns) = pattern_prefix::strip(&pattern, prefix) else {
            return Err(format!("{subject} is too complex to rewrite for the names at the source ({remedy})"));
        };
        match (patterns.is_empty(), is_negated) {
            (true, true) => return Err(format!("{subject} matches no topic, so all records are dropped")),
            (true, false) => self.note(&format!("{subject} matches no topic, so its Filter drops nothing")),
            (false, true) => self.route.exclude.push(format!("(?!(?:{})$).*", patterns.join("|"))),
            (false, false) => self.route.exclude.extend(patterns),
        }
        Ok(())
    }

    fn check_record_filter(&mut self) -> Result<(), String> {
        let options = RouteOptions::default().with_record_filter(self.route.record_filter.clone());
        kafka_core::transform::check_options(&options).map_err(|error| error.to_string())?;
        if let Some(header) = options.keep_header.first().filter(|_| !options.drop_tombstones) {
            self.note(&format!(
                "unlike the Filter, keep-header copies tombstones that lack the header {header}, so that their keys \
                 are deleted at the target; to copy no tombstones, set drop-tombstones = true"
            ));
        }
        Ok(())
    }

    /// The value of a setting, unless it is empty.
    fn setting(&mut self, name: &str) -> Option<String> {
        let entry = self.keys.take(&(self.flow.keys_of)(name))?;
        Some(entry.value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    fn note(&mut self, text: &str) {
        self.keys.notes.push(format!("{} to {}: {text}", self.flow.source, self.flow.target));
    }
}
