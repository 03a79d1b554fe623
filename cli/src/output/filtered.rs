//! What the filter of a route has dropped, for `route describe` and the console.

use common::plural::counted;
use proto::v1::Route;

use super::grouped;

/// `None` if the route never had a filter, or the numbers are unknown.
pub fn dropped_text(route: &Route) -> Option<String> {
    let dropped = route.dropped_records?;
    let bound = if route.dropped_is_exact { "" } else { "up to " };
    let records = counted(grouped(dropped), "record");
    let kept = grouped(route.kept_records?);
    Some(format!("{bound}{records}, and {kept} kept, since the copy began or last took a new producer id"))
}
