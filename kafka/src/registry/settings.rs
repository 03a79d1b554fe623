//! The settings of a subject, which the API has under `/config`. Pure.

use serde::Deserialize;
use serde_json::{Map, Value};

/// Also keeps the fields of later releases.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
pub struct Settings(Map<String, Value>);

impl Settings {
    pub fn alias(&self) -> Option<&str> {
        self.0.get("alias")?.as_str().filter(|alias| !alias.is_empty())
    }
}
