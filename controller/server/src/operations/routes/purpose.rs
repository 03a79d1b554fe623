//! Decides what a route is for: when it is added, and when a command says so. Pure.

use std::collections::BTreeSet;

use common::command;
use common::config::RouteSettings;
use common::ids::RouteName;
use common::protection::{Protection, Protections};
use common::route_options::Purpose;
use leader::base::errors::RequestError;
use model::table::State;

/// Gives a new route its purpose unless it has one. Returns the line that says so.
pub fn choose(settings: &mut RouteSettings, has_shared_target: bool) -> Option<String> {
    if settings.options.purpose != Purpose::Auto {
        return None;
    }
    let why_feed = settings.why_feed(has_shared_target);
    settings.options.purpose = if why_feed.is_some() { Purpose::Feed } else { Purpose::Standby };
    Some(match why_feed {
        Some(why) => format!(
            "the route is a feed, because {why}; if applications will move to its target, use --purpose standby"
        ),
        None => "the route is a standby; if applications only read its copies, use --purpose feed".to_owned(),
    })
}

/// Lets the groups that nobody has named follow a change of the purpose. `open` has the options to decide about.
pub fn change_from(old: Purpose, to: &mut RouteSettings, open: &mut Protections) {
    match to.options.purpose {
        Purpose::Auto => to.options.purpose = old,
        new if new == old => {}
        _ => {
            open.insert(Protection::Groups);
            if to.chosen.remove(&Protection::Groups) {
                to.groups.iter_mut().for_each(|groups| groups.include.clear());
            }
        }
    }
}

/// The settings as the table can store them. Before data format 18, it has no purpose, so the other settings must imply it
/// if it `is_given`.
pub fn storable(
    state: &State,
    mut settings: RouteSettings,
    is_given: bool,
    has_shared_target: impl FnOnce(&State) -> bool,
) -> Result<RouteSettings, RequestError> {
    if state.has_newest_format() {
        return Ok(settings);
    }
    let purpose = std::mem::replace(&mut settings.options.purpose, Purpose::Auto);
    if is_given && purpose != settings.implied_purpose(has_shared_target(state)) {
        return Err(RequestError::Conflict(format!(
            "--purpose {}: the fleet cannot store that while it can still be downgraded; first finish its upgrade: {}",
            if purpose == Purpose::Feed { "feed" } else { "standby" },
            command!("replisome controller upgrade-format")
        )));
    }
    Ok(settings)
}

/// Those of these routes that lose their groups in the topics that another route shares with them.
pub fn standbys_without_names(state: &State, sharing: &BTreeSet<RouteName>) -> Vec<String> {
    let loses_groups = |name: &&RouteName| {
        let settings = state.routes().get(*name).map(|route| &route.settings);
        settings
            .is_some_and(|settings| settings.options.purpose == Purpose::Standby && settings.why_feed(true).is_some())
    };
    sharing.iter().filter(loses_groups).map(ToString::to_string).collect()
}
