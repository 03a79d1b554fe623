//! Confluent's rules for modes and configurations. A subject inherits from its own context, and that from the global
//! one, never from the default one. The nearest configuration counts as a whole.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::error::{Error, NO_SUBJECT};
use super::store::{Store, Version};
use super::variant::Variant;

const GLOBAL_CONTEXT: &str = ":.__GLOBAL:";
const LEVELS: &[&str] =
    &["NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"];

impl Store {
    /// The mode that applies.
    pub fn mode(&self, scope: &str) -> &str {
        self.inherited(&self.modes, scope).map_or("READWRITE", String::as_str)
    }

    pub fn read_mode(&self, scope: &str, inherits: bool) -> Result<&str, Error> {
        self.check_known(scope)?;
        match self.modes.get(scope) {
            Some(mode) => Ok(mode.as_str()),
            None if inherits => Ok(self.mode(scope)),
            None if is_top(scope) || self.variant() == Variant::Karapace => Ok("READWRITE"),
            None => Err(Error::new(40409, "Subject has no mode of its own")),
        }
    }

    /// Unless it is forced, a change to IMPORT needs a scope without live versions, and erases the soft-deleted ones.
    pub fn set_mode(&mut self, scope: &str, mode: &str, is_forced: bool) -> Result<(), Error> {
        if !["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"].contains(&mode) {
            return Err(Error::new(42204, "Invalid mode"));
        }
        self.check_mode_change()?;
        if mode == "IMPORT" && self.mode(scope) != "IMPORT" && !is_forced {
            let variant = self.variant();
            let is_in_scope = |old: &Version| old.subject == scope || variant.context_of(&old.subject) == scope;
            if self.versions.iter().any(|version| is_in_scope(version) && !version.is_deleted) {
                return Err(Error::new(42205, "Cannot import, because subjects exist"));
            }
            self.versions.retain(|version| !is_in_scope(version));
        }
        self.modes.insert(scope.to_owned(), mode.to_owned());
        Ok(())
    }

    pub fn delete_mode(&mut self, scope: &str) -> Result<String, Error> {
        let mode = self.read_mode(scope, false).or(Err(NO_SUBJECT))?.to_owned();
        self.check_mode_change()?;
        self.modes.remove(scope);
        Ok(mode)
    }

    pub fn check_writable(&self, scope: &str) -> Result<(), Error> {
        if self.mode(scope).starts_with("READONLY") {
            return Err(Error::new(42205, "Subject is in read-only mode"));
        }
        Ok(())
    }

    /// The configuration that applies.
    pub fn config(&self, scope: &str) -> Value {
        with_level(self.inherited(&self.configs, scope))
    }

    pub fn read_config(&self, scope: &str, inherits: bool) -> Result<Value, Error> {
        self.check_known(scope)?;
        match self.configs.get(scope) {
            None if inherits => Ok(self.config(scope)),
            None if !is_top(scope) => Err(Error::new(40408, "Subject has no compatibility level of its own")),
            own => Ok(with_level(own)),
        }
    }

    /// Changes only the fields of the request. Since release 8, a null removes a field.
    pub fn update_config(&mut self, scope: &str, body: &Value) -> Result<Value, Error> {
        let variant = self.variant();
        match body["compatibility"].as_str() {
            Some(level) if !LEVELS.contains(&level) => return Err(Error::new(42203, "Invalid compatibility level")),
            None if !variant.is_confluent() => return Err(Error::new(422, "The compatibility level is missing")),
            _ => self.check_writable(scope)?,
        }
        let mut fields = self.configs.get(scope).and_then(Value::as_object).cloned().unwrap_or_default();
        for (name, value) in body.as_object().into_iter().flatten() {
            if !value.is_null() && has_setting(variant, name) {
                fields.insert(name.clone(), value.clone());
            } else if variant.is_confluent_8() {
                fields.remove(name);
            }
        }
        let config = Value::Object(fields);
        self.configs.insert(scope.to_owned(), config.clone());
        Ok(config)
    }

    pub fn delete_config(&mut self, scope: &str) -> Result<Value, Error> {
        if self.variant() == Variant::Karapace {
            self.configs.remove(scope);
            return Ok(json!({"compatibility": self.config("")["compatibilityLevel"]}));
        }
        let config = self.read_config(scope, false).or(Err(NO_SUBJECT))?;
        self.check_writable(scope)?;
        self.configs.remove(scope);
        Ok(config)
    }

    /// An alias of an alias is not followed.
    pub fn follow_alias(&self, subject: &str) -> String {
        match self.configs.get(subject).and_then(|config| config["alias"].as_str()) {
            Some(alias) if !alias.is_empty() => self.variant().qualify(subject, alias),
            _ => subject.to_owned(),
        }
    }

    fn inherited<'a, T>(&self, settings: &'a BTreeMap<String, T>, scope: &str) -> Option<&'a T> {
        let global = if self.variant().is_confluent_8() { settings.get(GLOBAL_CONTEXT) } else { None };
        settings.get(scope).or(settings.get(self.variant().context_of(scope))).or(global)
    }

    /// Karapace shows no settings of an unknown subject, not even inherited ones.
    fn check_known(&self, scope: &str) -> Result<(), Error> {
        let is_known = scope.is_empty() || self.configs.contains_key(scope) || self.has_subject(scope, true);
        if is_known || self.variant() != Variant::Karapace { Ok(()) } else { Err(NO_SUBJECT) }
    }

    fn check_mode_change(&self) -> Result<(), Error> {
        if self.options.has_fixed_modes { Err(Error::new(42205, "Mode changes are not allowed")) } else { Ok(()) }
    }
}

fn is_top(scope: &str) -> bool {
    scope.is_empty() || scope == GLOBAL_CONTEXT
}

fn has_setting(variant: Variant, name: &str) -> bool {
    match name {
        "compatibility" => true,
        "alias" | "normalize" | "compatibilityGroup" | "defaultMetadata" | "overrideMetadata" => variant.is_confluent(),
        "aliasForDeks" | "compatibilityPolicy" | "validateFields" | "validateNewSchemas" | "validateRules" => {
            variant.is_confluent_8()
        }
        "defaultRuleSet" | "overrideRuleSet" => variant == Variant::Confluent,
        _ => false,
    }
}

/// A missing level is the default of the server, and not that of the context.
fn with_level(config: Option<&Value>) -> Value {
    let mut fields = config.and_then(Value::as_object).cloned().unwrap_or_default();
    let level = fields.remove("compatibility").unwrap_or(json!("BACKWARD"));
    fields.insert("compatibilityLevel".to_owned(), level);
    Value::Object(fields)
}
