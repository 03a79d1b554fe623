//! The settings of a subject, which the API has under `/config`, and which of them to write. Pure.
//!
//! A subject with any setting of its own inherits none from its registry. So the first write repeats the target's
//! defaults, which would otherwise cease to apply.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

pub const LEVEL: &str = "compatibility";
pub const ALIAS: &str = "alias";
pub const NORMALIZE: &str = "normalize";
/// The level that allows any version.
pub const NONE: &str = "NONE";
/// The level of most registries that nobody has configured.
pub const FACTORY_LEVEL: &str = "BACKWARD";

/// By their names in a request, also those of later releases. In a request, null removes a setting.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(from = "BTreeMap<String, Value>")]
pub struct SubjectConfig(pub BTreeMap<String, Value>);

/// What subjects without settings get.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Defaults {
    pub source: SubjectConfig,
    pub target: SubjectConfig,
}

/// The own settings of a subject in both registries.
pub struct SettingsPair {
    pub source: Option<SubjectConfig>,
    pub target: Option<SubjectConfig>,
    pub defaults: Defaults,
}

#[derive(PartialEq, Eq, Debug)]
pub enum Change {
    Put(SubjectConfig),
    /// The subject inherits the defaults again.
    Delete,
}

impl From<BTreeMap<String, Value>> for SubjectConfig {
    fn from(mut fields: BTreeMap<String, Value>) -> Self {
        if let Some(level) = fields.remove("compatibilityLevel") {
            fields.insert(LEVEL.to_owned(), level);
        }
        fields.retain(|_, value| !value.is_null() && value.as_str() != Some(""));
        Self(fields)
    }
}

impl SubjectConfig {
    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.0.insert(name.to_owned(), value.into());
        self
    }

    pub fn alias(&self) -> Option<&str> {
        self.get(ALIAS)?.as_str()
    }

    pub fn level(&self) -> Option<&str> {
        self.get(LEVEL)?.as_str()
    }

    pub fn normalizes(&self) -> bool {
        self.get(NORMALIZE).is_some()
    }

    pub fn includes(&self, other: &Self) -> bool {
        other.0.keys().all(|name| self.get(name) == other.get(name))
    }

    /// `None` also for a value without an effect. Only one switch is on by default.
    pub fn get(&self, name: &str) -> Option<&Value> {
        let is_on_by_default = name == "validateNewSchemas";
        self.0.get(name).filter(|value| !value.is_null() && value.as_bool() != Some(is_on_by_default))
    }

    fn shown(&self, name: &str) -> String {
        self.get(name).map_or("unset".to_owned(), |it| it.as_str().map_or_else(|| it.to_string(), str::to_owned))
    }
}

impl SettingsPair {
    pub fn at_source(&self) -> &SubjectConfig {
        self.source.as_ref().unwrap_or(&self.defaults.source)
    }

    pub fn at_target(&self) -> &SubjectConfig {
        self.target.as_ref().unwrap_or(&self.defaults.target)
    }

    /// For a registry that behaves like that without the setting.
    pub fn assume_normalize_at_source(&mut self, is_on: bool) {
        self.source.as_mut().unwrap_or(&mut self.defaults.source).0.insert(NORMALIZE.to_owned(), is_on.into());
    }

    /// For a `missing` setting: whether today's applications work, and the subject keeps any level that was chosen.
    pub fn is_harmless(&self, name: &str) -> bool {
        if name != LEVEL {
            return name.starts_with("validate");
        }
        let wanted = self.at_source().level().unwrap_or(NONE);
        let has_only_defaults = self.source.is_none() && self.target.is_none() && wanted == FACTORY_LEVEL;
        has_only_defaults || is_as_strict(self.at_target().level().unwrap_or(NONE), wanted)
    }

    /// The settings that apply at the source, and not at the target. The defaults of a reverse route's source are no
    /// part of what the applications have brought there.
    pub fn missing(&self, is_reverse: bool) -> Vec<&str> {
        let source = self.at_source();
        let target = self.at_target();
        let is_inherited =
            |name: &str| self.source.is_none() || (name != LEVEL && source.get(name) == self.defaults.source.get(name));
        let ignores_defaults = is_reverse || target.level().is_none();
        let names = source.0.keys().map(String::as_str);
        let different = names.filter(|name| source.get(name).is_some() && source.get(name) != target.get(name));
        different.filter(|name| !(ignores_defaults && is_inherited(name))).collect()
    }

    /// The settings that only the target's subject has, and not from its registry.
    pub fn additional(&self) -> Vec<&str> {
        let target = self.at_target();
        let names = target.0.keys().map(String::as_str).filter(|name| *name != LEVEL);
        let own = names.filter(|name| target.get(name).is_some() && target.get(name) != self.defaults.target.get(name));
        own.filter(|name| self.at_source().get(name).is_none()).collect()
    }

    /// A setting of the target's subject is replaced or removed only while it has the value that was last `agreed`.
    pub fn change(&self, agreed: &SubjectConfig, is_reverse: bool) -> Option<Change> {
        let is_replaceable = |name: &str| {
            let own = self.target.as_ref().and_then(|own| own.0.get(name));
            own.is_none() || own == agreed.0.get(name)
        };
        let mut fields = BTreeMap::new();
        for name in self.missing(is_reverse).into_iter().chain(self.additional()) {
            if is_replaceable(name) {
                let value = self.at_source().get(name).or(self.defaults.target.get(name));
                fields.insert(name.to_owned(), json!(value));
            }
        }
        if fields.is_empty() {
            return None;
        }
        let Some(own) = &self.target else {
            return Some(Change::Put(SubjectConfig(
                self.defaults.target.0.clone().into_iter().chain(fields).collect(),
            )));
        };
        let may_inherit = self.source.is_none() && self.defaults.target.includes(self.at_source());
        if may_inherit && own.0.keys().all(|name| is_replaceable(name)) {
            return Some(Change::Delete);
        }
        Some(Change::Put(SubjectConfig(fields)))
    }

    /// Adds the values that both have now, and drops those that the target no longer has.
    pub fn agreed(&self, before: &SubjectConfig) -> SubjectConfig {
        let mut fields = self.at_target().0.clone();
        fields.retain(|name, value| [self.at_source(), before].iter().any(|other| other.0.get(name) == Some(&*value)));
        SubjectConfig(fields)
    }

    pub fn describe(&self, name: &str) -> String {
        format!(
            "{name} {} at the target, and {} at the source",
            self.at_target().shown(name),
            self.at_source().shown(name)
        )
    }
}

fn is_as_strict(level: &str, other: &str) -> bool {
    let has_directions = level.starts_with("FULL") || level.starts_with(other.trim_end_matches("_TRANSITIVE"));
    other == NONE || (has_directions && (level.ends_with("_TRANSITIVE") || !other.ends_with("_TRANSITIVE")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A level, and the switches that are on.
    fn settings(text: &str) -> Option<SubjectConfig> {
        let mut words = text.split_whitespace();
        let mut response = json!({"compatibilityLevel": words.next()?, "alias": null});
        for name in words {
            response[name] = true.into();
        }
        serde_json::from_value(response).unwrap()
    }

    fn change(defaults: [&str; 2], own: [&str; 2], agreed: &str, is_reverse: bool) -> Option<Change> {
        let [source, target] = defaults.map(|text| settings(text).unwrap());
        let defaults = Defaults { source, target };
        let [source, target] = own.map(settings);
        SettingsPair { source, target, defaults }.change(&settings(agreed).unwrap_or_default(), is_reverse)
    }

    fn put(text: &str) -> Option<Change> {
        settings(text).map(Change::Put)
    }

    #[test]
    fn inherited_settings_are_written_if_they_differ_and_keep_the_defaults_of_the_target() {
        assert_eq!(change(["FULL", "FULL normalize"], ["", ""], "", false), None);
        assert_eq!(change(["FULL", "NONE normalize"], ["", ""], "", false), put("FULL normalize"));
        assert_eq!(change(["FULL normalize", "FULL"], ["", ""], "", false), put("FULL normalize"));
    }

    #[test]
    fn a_reverse_route_carries_back_only_what_was_set_for_the_subject() {
        let back = |own| change(["NONE normalize", "FULL"], [own, ""], "", true);
        assert_eq!(back(""), None);
        assert_eq!(back("FULL normalize"), None);
        assert_eq!(back("NONE normalize"), put("NONE"));
    }

    #[test]
    fn a_level_is_as_strict_if_it_has_all_checks_of_the_other() {
        for (strict, weak) in [("FULL", "FORWARD"), ("FORWARD_TRANSITIVE", "FORWARD"), ("BACKWARD", "NONE")] {
            assert!(is_as_strict(strict, weak) && !is_as_strict(weak, strict), "{strict} and {weak}");
        }
        assert!(!is_as_strict("FULL", "BACKWARD_TRANSITIVE") && !is_as_strict("FORWARD", "BACKWARD"));
    }

    #[test]
    fn only_agreed_values_are_replaced_or_deleted() {
        let with = |own, agreed| change(["BACKWARD"; 2], own, agreed, false);
        assert_eq!(with(["FULL", "NONE"], ""), None);
        assert_eq!(with(["FULL", "NONE"], "NONE"), put("FULL"));
        assert_eq!(with(["", "NONE"], "NONE"), Some(Change::Delete));
        assert_eq!(with(["", "NONE normalize"], "NONE"), put("BACKWARD"));
        let removal = SubjectConfig(BTreeMap::from([(NORMALIZE.to_owned(), Value::Null)]));
        assert_eq!(with(["FULL", "FULL normalize"], "FULL normalize"), Some(Change::Put(removal)));
    }
}
