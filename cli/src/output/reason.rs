//! The JSON form of a reason why something is not copied.

use proto::v1::Reason;
use serde::Serialize;

#[derive(Serialize)]
pub struct ReasonRow {
    /// A stable name for scripts.
    kind: String,
    /// The reason and the fix, for display.
    text: String,
    /// Whether copying resumes by itself when the cause is fixed.
    heals: bool,
    /// The numbers and names in the reason. The fields depend on `kind`.
    data: serde_json::Value,
}

impl From<Reason> for ReasonRow {
    fn from(reason: Reason) -> Self {
        let data = serde_json::from_str(&reason.json).unwrap_or_default();
        Self { kind: reason.kind, text: reason.text, heals: reason.heals, data }
    }
}

/// The text of a reason and that of a pause, as far as they exist.
pub fn text(reason: Option<&ReasonRow>, pause_reason: Option<&str>) -> String {
    match (reason, pause_reason) {
        (Some(reason), Some(why)) if reason.kind != common::reason::Reason::Paused.kind() => {
            format!("{}; {}", reason.text, paused(why))
        }
        (_, Some(why)) => paused(why),
        (reason, None) => reason.map(|reason| reason.text.clone()).unwrap_or_default(),
    }
}

/// The text for a pause with its reason.
pub fn paused(why: &str) -> String {
    format!("paused by an operator: {why}")
}
