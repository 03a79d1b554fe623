//! Reads properties files of Kafka clients, and reports mistakes with their places.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use common::config::ClientProperties;
use common::file::{self, SETTINGS_MIB_MAX};
use common::text::Place;
use kafka_core::properties::{self, Refusal};

use super::other_tools;

/// A file, or no file.
#[derive(Default)]
pub struct PropertiesFile {
    /// The flag and the path; empty without a file.
    name: String,
    /// Its properties.
    pub properties: ClientProperties,
    /// The place of each value.
    places: BTreeMap<String, Place>,
}

impl PropertiesFile {
    /// Reads a file. Returns all mistakes.
    pub fn read(flag: &str, path: &Path) -> Result<Self, Vec<String>> {
        let name = format!("{flag} {}", path.display());
        let bytes = read(path).map_err(|why| vec![format!("{name}: {why}")])?;
        if let Some(text) = other_tools::recognize(&bytes) {
            return Err(vec![format!("{name}: {text}")]);
        }
        match other_tools::parse_properties(&bytes) {
            Ok(properties::PropertiesFile { properties, places }) => Ok(Self { name, properties, places }),
            Err(wrong) => Err(wrong.into_iter().map(|text| format!("{name}: {text}")).collect()),
        }
    }

    /// Sets a property that another flag gives.
    pub fn set(&mut self, key: &str, value: &str) {
        self.places.remove(key);
        self.properties.0.insert(key.to_owned(), value.to_owned());
    }

    /// Adds the place to each rejected property, in the order of the file.
    pub fn mistakes(&self, mut refusals: Vec<Refusal>) -> Vec<String> {
        refusals.sort_by_key(|refusal| self.places.get(&refusal.key));
        let named = |Refusal { key, text }| match self.places.get(&key) {
            Some(place) => format!("{}: {place}: {text}", self.name),
            None if self.name.is_empty() || self.properties.0.contains_key(&key) => text,
            None => format!("{}: {text}", self.name),
        };
        refusals.into_iter().map(named).collect()
    }
}

/// The bytes of a properties file, or why it cannot be read.
pub fn read(path: &Path) -> Result<Vec<u8>, String> {
    file::read(path, SETTINGS_MIB_MAX).map_err(|error| {
        let remedy = match error.kind() {
            ErrorKind::NotFound | ErrorKind::FileTooLarge => "give the path of a properties file",
            ErrorKind::PermissionDenied => "make it readable for this user",
            _ => "give a readable properties file",
        };
        format!("can't be read: {error}; {remedy}")
    })
}
