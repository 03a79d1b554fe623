//! Real registries that somebody has started for the tests, in place of the fake.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use super::Client;

/// Their URLs, separated by commas.
pub const VARIABLE: &str = "REPLISOME_EMPTY_REGISTRIES";

static TAKEN: AtomicUsize = AtomicUsize::new(0);

/// Returns the next one, or `None` without the variable.
#[track_caller]
pub fn take() -> Option<Client> {
    let urls = std::env::var(VARIABLE).ok()?;
    let index = TAKEN.fetch_add(1, Ordering::Relaxed);
    let url = urls.split(',').nth(index).unwrap_or_else(|| panic!("{VARIABLE} needs more than {index} addresses"));
    let registry = Client::at(url.trim());
    assert_eq!(registry.get("/subjects?deleted=true"), Some(json!([])), "{url} in {VARIABLE} is not empty");
    // Tests tell versions apart by the name of the record, which each other level forbids in a real registry.
    registry.ok("PUT", "/config", &json!({"compatibility": "NONE"}));
    eprintln!("using the registry at {url}");
    Some(registry)
}
