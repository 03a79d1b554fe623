//! Reads settings from a file and the environment, and knows where each value was set. Environment variables have priority.
//! Overridden values are still checked, so that mistakes in the file are found at once, and a note names them.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use common::file::{self, SETTINGS_MIB_MAX};
use common::text::{self, Place, UNDECODED};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::input::pasted;
use crate::output::failure::Failure;

/// The prefix of environment variables.
const PREFIX: &str = "REPLISOME_";
/// The maximum edit distance of a suggestion.
const DISTANCE_MAX: usize = 2;

/// A key and the type of its value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Key {
    /// The name with its section: `timing.lease`.
    pub name: &'static str,
    /// Whether its value is a table.
    pub is_map: bool,
}

/// A key with a plain value or a list.
pub const fn key(name: &'static str) -> Key {
    Key { name, is_map: false }
}

/// A key whose value is a table.
pub const fn map(name: &'static str) -> Key {
    Key { name, is_map: true }
}

/// A value.
#[derive(Clone, Debug)]
enum Value {
    /// From the environment: a text that is parsed as the type of the key.
    Environment(String),
    Text(String),
    Whole(String),
    Switch(bool),
    List(Vec<Value>),
    Map(BTreeMap<String, Value>),
    /// Another type, with its name.
    Other(&'static str),
}

/// A value and the place where it was set.
struct Given {
    place: String,
    value: Value,
}

/// All settings.
pub struct Layers {
    file: Option<String>,
    /// The values of each key, from the file and the environment. The last one counts.
    given: BTreeMap<&'static str, Vec<Given>>,
    /// Notes for the user.
    pub notes: Vec<String>,
}

impl Layers {
    /// Reads the file, if there is one, and the environment of this process.
    pub fn read(path: Option<&Path>, keys: &[Key]) -> Result<Self, Failure> {
        let read = |path: &Path| -> Result<_, Failure> {
            let name = path.display().to_string();
            let bytes = file::read(path, SETTINGS_MIB_MAX)
                .map_err(|error| Failure::usage(format!("--config {name}: can't be read: {error}")))?;
            let text = text::decode(&bytes).map_err(|error| Failure::usage(format!("--config {name}: {error}")))?;
            Ok((name, text))
        };
        // Variables with invalid Unicode are not settings.
        let environment = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .filter(|(name, value)| name.starts_with(PREFIX) && !value.is_empty());
        Self::of(path.map(read).transpose()?, environment, keys)
    }

    pub(super) fn of(
        file: Option<(String, String)>,
        environment: impl Iterator<Item = (String, String)>,
        keys: &[Key],
    ) -> Result<Self, Failure> {
        let mut layers = Self { file: None, given: BTreeMap::new(), notes: Vec::new() };
        if let Some((name, text)) = file {
            layers.take_file(&name, &text, keys)?;
            layers.file = Some(name);
        }
        for (variable, text) in environment {
            let distance = |key: &&Key| strsim::osa_distance(&variable, &environment_name(key.name));
            let Some(nearest) = keys.iter().min_by_key(distance) else { continue };
            match distance(&nearest) {
                0 => layers.take_variable(nearest.name, variable, text),
                1..=DISTANCE_MAX => layers.notes.push(format!(
                    "the environment variable {variable} is not read: did you mean {}?",
                    environment_name(nearest.name)
                )),
                _ => {}
            }
        }
        Ok(layers)
    }

    fn take_variable(&mut self, key: &'static str, variable: String, text: String) {
        let given = self.given.entry(key).or_default();
        if let Some(Given { place, .. }) = given.last() {
            self.notes.push(format!("{key} is taken from {variable}, not from {place}"));
        }
        given.push(Given { place: variable, value: Value::Environment(text) });
    }

    fn take_file(&mut self, name: &str, text: &str, keys: &[Key]) -> Result<(), Failure> {
        let file = File { name, text };
        let document = DeTable::parse(text).map_err(|error| {
            let place = error.span().map_or_else(|| name.to_owned(), |span| file.line(span.start));
            let hint = error.span().map(|span| pasted::toml_hint(text, span.start)).unwrap_or_default();
            Failure::usage(format!("{place}: is not TOML: {}{hint}", error.message()))
        })?;
        self.take_table("", document.get_ref(), keys, &file)
    }

    fn take_table(&mut self, section: &str, table: &DeTable<'_>, keys: &[Key], file: &File<'_>) -> Result<(), Failure> {
        for (name, value) in table {
            let full = format!("{section}{}", name.get_ref());
            let place = file.line(name.span().start);
            if let Some(key) = keys.iter().find(|key| key.name == full) {
                if let Some(at) = file.text[value.span()].find(UNDECODED) {
                    let column = Place::of(file.text, value.span().start + at).column;
                    let text = format!("{place}: key {full}: column {column}: {}", text::SAVE_AS_UTF_8);
                    return Err(Failure::usage(text));
                }
                self.given.insert(key.name, vec![Given { place, value: value_of(value) }]);
                continue;
            }
            let inside = format!("{full}.");
            match value.get_ref() {
                DeValue::Table(table) if keys.iter().any(|key| key.name.starts_with(&inside)) => {
                    self.take_table(&inside, table, keys, file)?;
                }
                _ => return Err(Failure::usage(format!("{place}: {}", unknown(&full, keys)))),
            }
        }
        Ok(())
    }

    /// A text.
    pub fn text(&self, key: &Key) -> Result<Option<String>, Failure> {
        self.parsed(key, |text| Ok(text.to_owned()))
    }

    /// A text that is converted by `parse`. The error of `parse` is the remedy.
    pub fn parsed<T>(&self, key: &Key, parse: impl Fn(&str) -> Result<T, String>) -> Result<Option<T>, Failure> {
        self.take(key, |value| match value {
            Value::Text(text) | Value::Environment(text) => parse(text).map_err(|remedy| format!("{text:?}: {remedy}")),
            _ => Err(other_form("a text in quotes", value)),
        })
    }

    /// A whole number within these bounds.
    pub fn whole(&self, key: &Key, min: u64, max: u64) -> Result<Option<u64>, Failure> {
        self.take_form(key, &format!("a whole number from {min} to {max}"), |value| match value {
            Value::Whole(text) | Value::Environment(text) => {
                text.trim().parse().ok().filter(|number| (min..=max).contains(number))
            }
            _ => None,
        })
    }

    /// A whole number from 1, or a text that `of_name` converts to one. `names` describes these texts.
    pub fn whole_or_name(
        &self,
        key: &Key,
        names: &str,
        of_name: fn(&str) -> Option<u64>,
    ) -> Result<Option<u64>, Failure> {
        let whole = |text: &str| text.trim().parse().ok().filter(|number| *number >= 1);
        self.take_form(key, &format!("a whole number from 1, or {names}"), |value| match value {
            Value::Whole(text) => whole(text),
            Value::Text(text) => of_name(text),
            Value::Environment(text) => whole(text).or_else(|| of_name(text)),
            _ => None,
        })
    }

    /// `true` or `false`. False if it is not set.
    pub fn switch(&self, key: &Key) -> Result<bool, Failure> {
        let found = self.take_form(key, "true or false", |value| match value {
            Value::Switch(is_on) => Some(*is_on),
            Value::Environment(text) => text.trim().parse().ok(),
            _ => None,
        })?;
        Ok(found.unwrap_or_default())
    }

    /// A list of texts; separated by commas in the environment.
    pub fn list(&self, key: &Key) -> Result<Option<Vec<String>>, Failure> {
        self.take_form(key, "a list of texts, such as [\"127.0.0.1:7401\"]", |value| match value {
            Value::List(values) => values.iter().map(as_text).collect(),
            Value::Environment(text) => Some(items(text).map(str::to_owned).collect()),
            _ => None,
        })
    }

    /// A table of texts; `NAME=TEXT`, separated by commas, in the environment.
    pub fn map(&self, key: &Key) -> Result<Option<BTreeMap<String, String>>, Failure> {
        assert!(key.is_map, "{} is declared as a plain key", key.name);
        self.take_form(key, "a table, such as { \"1\" = \"127.0.0.1:7401\" }", |value| match value {
            Value::Map(values) => values.iter().map(|(name, value)| Some((name.clone(), as_text(value)?))).collect(),
            Value::Environment(text) => items(text)
                .map(|item| item.split_once('=').map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())))
                .collect(),
            _ => None,
        })
    }

    /// The value of a required key.
    pub fn needed<T>(&self, key: &Key, value: Option<T>, example: &str) -> Result<T, Failure> {
        let variable = environment_name(key.name);
        value.ok_or_else(|| match &self.file {
            Some(file) => Failure::usage(format!(
                "{file}: key {} is missing: add a line such as {} = {example}, or set {variable}",
                key.name, key.name
            )),
            None => {
                Failure::usage(format!("key {} is missing: give a file with --config, or set {variable}", key.name))
            }
        })
    }

    /// The error for an invalid value of a key.
    pub fn wrong(&self, key: &Key, text: impl Display) -> Failure {
        match self.given(key).last() {
            Some(given) => given.wrong(key, text),
            None => Failure::usage(format!("key {}: {text}", key.name)),
        }
    }

    fn given(&self, key: &Key) -> &[Given] {
        self.given.get(key.name).map_or(&[], Vec::as_slice)
    }

    /// The value with priority, converted by `read`. All values of the key are checked.
    fn take<T>(&self, key: &Key, read: impl Fn(&Value) -> Result<T, String>) -> Result<Option<T>, Failure> {
        let mut taken = None;
        for given in self.given(key) {
            taken = Some(read(&given.value).map_err(|text| given.wrong(key, text))?);
        }
        Ok(taken)
    }

    /// The same for a value that can only have a wrong type.
    fn take_form<T>(&self, key: &Key, form: &str, read: impl Fn(&Value) -> Option<T>) -> Result<Option<T>, Failure> {
        self.take(key, |value| read(value).ok_or_else(|| other_form(form, value)))
    }
}

/// A file of settings.
struct File<'a> {
    name: &'a str,
    text: &'a str,
}

impl File<'_> {
    /// The line of a byte offset.
    fn line(&self, at: usize) -> String {
        format!("{}:{}", self.name, Place::of(self.text, at).line)
    }
}

impl Given {
    /// The error for this value.
    fn wrong(&self, key: &Key, text: impl Display) -> Failure {
        let Self { place, value } = self;
        match value {
            Value::Environment(_) => Failure::usage(format!("{place}: {text}")),
            _ => Failure::usage(format!("{place}: key {}: {text}", key.name)),
        }
    }
}

fn other_form(form: &str, value: &Value) -> String {
    format!("give {form}, not {}", shown(value))
}

/// The environment variable of a key.
fn environment_name(key: &str) -> String {
    format!("{PREFIX}{}", key.replace(['-', '.'], "_").to_uppercase())
}

fn value_of(value: &Spanned<DeValue<'_>>) -> Value {
    match value.get_ref() {
        DeValue::String(text) => Value::Text(text.to_string()),
        DeValue::Integer(number) if number.radix() == 10 => Value::Whole(number.as_str().to_owned()),
        DeValue::Boolean(is_on) => Value::Switch(*is_on),
        DeValue::Array(values) => Value::List(values.iter().map(value_of).collect()),
        DeValue::Table(table) => {
            Value::Map(table.iter().map(|(name, value)| (name.get_ref().to_string(), value_of(value))).collect())
        }
        other => Value::Other(other.type_str()),
    }
}

fn as_text(value: &Value) -> Option<String> {
    if let Value::Text(text) = value { Some(text.clone()) } else { None }
}

fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn shown(value: &Value) -> String {
    match value {
        Value::Environment(text) | Value::Text(text) => format!("{text:?}"),
        Value::Whole(number) => number.clone(),
        Value::Switch(is_on) => is_on.to_string(),
        Value::List(_) => "a list".to_owned(),
        Value::Map(_) => "a table".to_owned(),
        Value::Other(name) => format!("a {name}"),
    }
}

/// The error for an unknown key. Also suggests a key if only its section is missing.
fn unknown(name: &str, keys: &[Key]) -> String {
    let distance = |key: &&Key| {
        let last = key.name.rsplit('.').next().unwrap_or(key.name);
        strsim::osa_distance(name, key.name).min(strsim::osa_distance(name, last))
    };
    let nearest = keys.iter().min_by_key(distance).filter(|key| distance(key) <= DISTANCE_MAX);
    match nearest {
        Some(key) => format!("key {name} is not known: did you mean {}?", key.name),
        None => {
            let names: Vec<_> = keys.iter().map(|key| key.name).collect();
            format!("key {name} is not known: remove it; known are {}", names.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: Key = key("node-id");
    const LEASE: Key = key("timing.lease");
    const MEMBERS: Key = map("initial-members");
    const PEERS: Key = key("controllers");
    const KEYS: &[Key] = &[ID, LEASE, MEMBERS, PEERS];

    fn layers(file: &str, environment: &[(&str, &str)]) -> Result<Layers, Failure> {
        let environment = environment.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        Layers::of(Some(("c.toml".to_owned(), file.to_owned())), environment, KEYS)
    }

    #[test]
    fn the_environment_wins() {
        let file = "node-id = 1\ncontrollers = ['a:1']\n[timing]\nlease = '5s'\n[initial-members]\n1 = 'a:1'\n";
        let members = |layers: &Layers| layers.map(&MEMBERS).unwrap().unwrap();
        let plain = layers(file, &[]).unwrap();
        assert_eq!(plain.whole(&ID, 1, 9).unwrap(), Some(1));
        assert_eq!(plain.text(&LEASE).unwrap().as_deref(), Some("5s"));
        assert_eq!(plain.list(&PEERS).unwrap().unwrap(), ["a:1"]);
        assert_eq!(members(&plain), BTreeMap::from([("1".to_owned(), "a:1".to_owned())]));
        let over = [
            ("REPLISOME_NODE_ID", "2"),
            ("REPLISOME_TIMING_LEASE", "7s"),
            ("REPLISOME_INITIAL_MEMBERS", "1=a:1, 2=b:2,"),
            ("REPLISOME_CONTROLLERS", "a:1, b:2"),
        ];
        let over = layers(file, &over).unwrap();
        assert_eq!(over.whole(&ID, 1, 9).unwrap(), Some(2));
        assert_eq!(over.text(&LEASE).unwrap().as_deref(), Some("7s"));
        assert_eq!(over.list(&PEERS).unwrap().unwrap(), ["a:1", "b:2"]);
        assert_eq!(members(&over).len(), 2);
    }

    #[test]
    fn a_key_that_is_not_known_is_named_with_its_line_and_what_was_meant() {
        for (file, text) in [
            ("\nnode_id = 1\n", "c.toml:2: key node_id is not known: did you mean node-id?"),
            ("lease = '5s'\n", "c.toml:1: key lease is not known: did you mean timing.lease?"),
            ("[timing]\nlaese = '5s'\n", "c.toml:2: key timing.laese is not known: did you mean timing.lease?"),
            ("colour = 'red'\n", "c.toml:1: key colour is not known: remove it; known are node-id"),
            ("timing = 5\n", "c.toml:1: key timing is not known"),
        ] {
            let failure = layers(file, &[]).err().unwrap();
            assert!(failure.text.starts_with(text), "{failure}");
        }
    }

    #[test]
    fn what_is_no_toml_is_named_with_its_line() {
        for (file, place) in
            [("node-id = 1\nnode-id = 2\n", "c.toml:2: "), ("node-id = 1\nlease = 5 s\n", "c.toml:2: ")]
        {
            let failure = layers(file, &[]).err().unwrap();
            assert!(failure.text.starts_with(place), "{failure}");
        }
    }

    #[test]
    fn characters_of_text_processors_and_code_pages_are_named_with_their_column() {
        for (file, texts) in [
            ("node-id = “1”\n", ["c.toml:1: is not TOML", "column 11 has a typographic quote (U+201C)"]),
            ("\nnode-id\u{A0}= 1\n", ["c.toml:2: is not TOML", "column 8 has a non-breaking space (U+00A0)"]),
            ("```toml\nnode-id = 1\n```\n", ["c.toml:1: is not TOML", "a Markdown code fence"]),
            ("controllers = ['k\u{FFFD}ln:1']\n", ["c.toml:1: key controllers: column 18", "save the file in UTF-8"]),
        ] {
            let failure = layers(file, &[]).err().unwrap();
            assert!(texts.iter().all(|text| failure.text.contains(text)), "{failure}");
        }
        assert!(layers("# K\u{FFFD}ln\nnode-id = 1 # K\u{FFFD}ln\n", &[]).is_ok());
    }

    #[test]
    fn a_value_of_another_form_is_named_with_its_key() {
        let wrong = layers("node-id = '1'\ncontrollers = 'a:1'\n[timing]\nlease = 5\n", &[]).unwrap();
        let text = |failure: Option<Failure>| failure.unwrap().text;
        assert_eq!(
            text(wrong.whole(&ID, 1, 9).err()),
            "c.toml:1: key node-id: give a whole number from 1 to 9, not \"1\""
        );
        assert!(text(wrong.list(&PEERS).err()).starts_with("c.toml:2: key controllers: give a list"));
        assert!(text(wrong.text(&LEASE).err()).starts_with("c.toml:4: key timing.lease: give a text"));
        let wrong = layers("", &[("REPLISOME_NODE_ID", "0"), ("REPLISOME_INITIAL_MEMBERS", "a:1")]).unwrap();
        assert!(text(wrong.whole(&ID, 1, 9).err()).starts_with("REPLISOME_NODE_ID: give a whole number"));
        assert!(text(wrong.map(&MEMBERS).err()).starts_with("REPLISOME_INITIAL_MEMBERS: give a table"));
    }

    #[test]
    fn what_the_environment_lies_over_is_noted_and_checked_all_the_same() {
        let environment = [("REPLISOME_NODE_ID", "2"), ("REPLISOME_TIMING_LEASE", "7s")];
        let noted = layers("\nnode-id = 1\n", &environment).unwrap();
        assert_eq!(noted.notes, ["node-id is taken from REPLISOME_NODE_ID, not from c.toml:2"]);
        let wrong = layers("node-id = '1'\n[timing]\nlease = '5'\n", &environment).unwrap();
        assert_eq!(
            wrong.whole(&ID, 1, 9).unwrap_err().text,
            "c.toml:1: key node-id: give a whole number from 1 to 9, not \"1\""
        );
        let lease = wrong.parsed(&LEASE, crate::input::values::duration).unwrap_err();
        assert!(lease.text.starts_with("c.toml:3: key timing.lease: \"5\": give a number with a unit"), "{lease}");
    }

    #[test]
    fn a_variable_that_looks_like_a_slip_is_noted_and_others_are_left_alone() {
        let noted =
            layers("", &[("REPLISOME_NODEID", "1"), ("REPLISOME_CRASH_AT", "x"), ("REPLISOME_FULL", "1")]).unwrap();
        assert_eq!(noted.notes.len(), 1);
        assert!(noted.notes[0].contains("REPLISOME_NODEID") && noted.notes[0].contains("REPLISOME_NODE_ID"));
    }
}
