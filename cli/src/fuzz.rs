//! Handles bytes as the files and values that users give to commands, for fuzzing. Follows no references.

use std::collections::BTreeSet;

use kafka_core::properties::{PropertiesFile, check_for_table, shown_bootstrap};

use crate::commands::apply::FleetFile;
use crate::commands::import::files::Files;
use crate::commands::{import, offset};
use crate::config_file;
use crate::input::{other_tools, start, values};
use crate::mirror::whitelist;

/// Reads a file in each format, and its first line as each kind of value.
///
/// # Panics
/// If a file of `apply` cannot be written again without a change.
pub fn file(bytes: &[u8]) {
    let _ = other_tools::recognize(bytes);
    if let Ok(PropertiesFile { properties, .. }) = PropertiesFile::parse(bytes) {
        let _ = (check_for_table(&properties), shown_bootstrap(&properties));
    }
    if let Ok(files) = Files::parse(&[("file".to_owned(), bytes.to_vec())], "secrets") {
        let _ = files.read().and_then(|read| import::converted(&read.setup, &files)).map(|fleet| fleet.to_text());
    }
    let Ok(text) = common::text::decode(bytes) else { return };
    config_file::fuzz(&text);
    if let Ok(fleet) = FleetFile::parse(&text, &BTreeSet::new()) {
        assert_eq!(
            FleetFile::parse(&fleet.to_text(), &BTreeSet::new()),
            Ok(fleet),
            "the file changes when it is written again"
        );
    }
    let (line, rest) = text.split_once('\n').unwrap_or((&text, ""));
    let _ =
        import::positions::Positions::default().note(line.as_bytes(), rest.as_bytes(), "MirrorSourceConnector", "west");
    let _ = (offset::parse(line), offset::parse_json(&text), values::rate(line));
    let _ =
        (values::host_and_port(line), values::memory_bytes(line), values::duration(line), values::long_duration(line));
    let _ = (start::parse(line), whitelist::pattern("--whitelist", line));
}
