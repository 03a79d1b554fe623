//! Whether the offsets of a partition are identical at the target.

use proto::v1::Assignment;
use serde::Serialize;

use super::{grouped, units};

/// The fields in JSON output. They are null for a route without identical offsets.
#[derive(Serialize)]
pub struct OffsetFields {
    offsets: Option<String>,
    offsets_differ_from: Option<i64>,
    offsets_differ_until: Option<i64>,
    offsets_to_fill: Option<u64>,
}

impl OffsetFields {
    pub fn of(row: &Assignment) -> Self {
        let offsets = units::given(row.offsets.clone());
        Self {
            offsets_to_fill: offsets.is_some().then_some(row.offsets_to_fill),
            offsets,
            offsets_differ_from: row.offsets_differ_from,
            offsets_differ_until: row.offsets_differ_until,
        }
    }

    /// `None` for a route without identical offsets.
    pub fn text(&self) -> Option<String> {
        let state = self.offsets.as_ref()?;
        Some(match (self.offsets_differ_from, self.offsets_differ_until, self.offsets_to_fill) {
            (Some(from), Some(until), _) => format!("offsets differ from {from} until {until}"),
            (Some(from), None, _) => format!("offsets differ from {from} on"),
            (None, _, Some(left @ 1..)) => format!("offsets {state}: {} to fill", grouped(left)),
            _ => format!("offsets {state}"),
        })
    }
}
