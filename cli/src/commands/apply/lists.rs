//! Gives a file the patterns that the fleet would store for its lists with commas. Pure.

use common::route_options::{GivenSpec, Value, all_options};
use model::coverage::lists::takes_lists;
use model::pattern_syntax::split_lists;

use super::file::FleetFile;

/// An option stays as it is if an earlier release has stored just that, so that an unchanged file is no change.
pub fn split(fleet: &FleetFile, file: &FleetFile) -> FleetFile {
    let mut file = file.clone();
    for (name, route) in &mut file.routes {
        let mut given = GivenSpec::default();
        for option in all_options().filter(|option| takes_lists(option)) {
            let value = (option.get)(&route.spec);
            let is_stored = fleet.routes.get(name).is_some_and(|known| (option.get)(&known.spec) == value);
            if !is_stored && let Value::Patterns(patterns) = value {
                (option.set)(&mut given, Value::Patterns(split_lists(&patterns)));
            }
        }
        route.spec = route.spec.clone().with(given);
    }
    file
}
