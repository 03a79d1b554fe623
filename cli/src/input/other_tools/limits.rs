//! Parses a properties file with limits on its size.

use kafka_core::properties;

use super::Properties;

/// Kafka's clients have about 150 properties, and MirrorMaker 2 some more for each flow. The search for a similar name takes
/// long for each unknown one.
const PROPERTIES_MAX: usize = 2_000;
const NAME_BYTES_MAX: usize = 1_000;

/// Parses a properties file of a plausible size. Returns all mistakes.
pub fn parse_properties(bytes: &[u8]) -> Result<properties::PropertiesFile, Vec<String>> {
    let file = properties::PropertiesFile::parse(bytes)?;
    check_size(&file.properties.0).map(|()| file)
}

pub fn check_size(names: &Properties) -> Result<(), Vec<String>> {
    if names.len() > PROPERTIES_MAX || names.keys().any(|name| name.len() > NAME_BYTES_MAX) {
        return Err(vec![format!(
            "the limits are {PROPERTIES_MAX} properties, and {NAME_BYTES_MAX} bytes for a name; give the path of a properties file"
        )]);
    }
    Ok(())
}
