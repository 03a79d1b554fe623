//! The record filter of the main route: its flag, and its effect as the manual describes it. Pure.

use super::choices::Choice::{self, *};
use super::choices::Choices;
use super::model::Record;
use super::site::{Route, Site};

pub const REGION_HEADER: &str = "region";
/// The last digits of the keys of the region `us`. Each partition has keys of both regions.
const US_DIGITS: &str = "1259";

/// The value of the header. A tombstone lacks it, as with many real producers.
pub fn region(record: &Record) -> Option<&'static str> {
    record.value.is_some().then_some(if has_us_key(record) { "us" } else { "eu" })
}

pub fn flag(choice: Choice) -> Option<String> {
    match choice {
        KeepHeader => Some(format!("--keep-header {REGION_HEADER}=eu")),
        DropHeader => Some(format!("--drop-header {REGION_HEADER}=us")),
        KeepKey => Some(format!("--keep-key '.*[^{US_DIGITS}]'")),
        DropKey => Some(format!("--drop-key '.*[{US_DIGITS}]'")),
        DropTombstones => Some("--drop-tombstones".to_owned()),
        _ => None,
    }
}

/// The sites that must not get a record which is written at `site`. The reverse route has no filter.
pub fn dropped_for(choices: &Choices, site: Site, record: &Record) -> Vec<Site> {
    let takes_main_route = site == Site::West || choices.has(ChainTail);
    let is_dropped = choices.all.iter().any(|choice| match choice {
        KeepHeader | DropHeader => region(record) == Some("us"),
        KeepKey | DropKey => has_us_key(record),
        DropTombstones => record.value.is_none(),
        _ => false,
    });
    if takes_main_route && is_dropped { Route::MAIN.downstream(&choices.routes()) } else { Vec::new() }
}

fn has_us_key(record: &Record) -> bool {
    record.key.ends_with(|last| US_DIGITS.contains(last))
}
