//! Finds the routes that the command line means, with their reverse routes.

use std::collections::BTreeSet;
use std::time::Instant;

use common::plural::listed;
use common::route_options::Provenance;
use common::states::RouteState;
use model::switch::reverse;
use model::table::SwitchPlan;
use proto::v1::{Route, StartSwitchRequest};
use tokio::time::sleep;

use super::POLL_INTERVAL;
use super::args::SwitchArgs;
use super::report::Ending;
use crate::client::{self, Fleet};
use crate::output;
use crate::output::failure::{Exit, Failure};

/// The switch of one route.
pub struct Selected {
    pub route: Route,
    pub plan: SwitchPlan,
    /// Whether the command means all routes of a site, and not this one by its name.
    pub is_of_site: bool,
    /// Whether the operator was told that the source of this failover responds.
    pub has_warned: bool,
}

impl Selected {
    pub fn new(args: &SwitchArgs, route: Route, plan: SwitchPlan) -> Self {
        Self { route, plan, is_of_site: args.name.is_none(), has_warned: false }
    }

    pub fn request(&self) -> StartSwitchRequest {
        let plan = &self.plan;
        StartSwitchRequest {
            context: None,
            name: self.route.name.clone(),
            topics: plan.topics.iter().map(ToString::to_string).collect(),
            back: plan.reverse_route.to_string(),
            now: plan.is_failover(),
            accept: plan.accepted_names().map(str::to_owned).collect(),
            detach: plan.detached,
            rolling: plan.starts_rolling(),
        }
    }

    /// For a request that the leader has not accepted. Among the routes of a site, a switched one is no obstacle, even
    /// if its reverse route was removed.
    pub fn ending_after(&self, failure: Failure) -> Ending {
        let is_left_alone = self.is_of_site && self.route.switched && failure.exit == Exit::Conflict;
        if is_left_alone { Ending::SwitchedBefore } else { Ending::Failed(failure) }
    }
}

pub async fn switches(fleet: &Fleet, args: &SwitchArgs) -> Result<Vec<Selected>, Failure> {
    let started = Instant::now();
    loop {
        let (meant, all) = routes(fleet, args).await?;
        // A new route does not know its topics yet.
        let is_starting = meant.iter().any(|route| RouteState::parse(&route.state) == Some(RouteState::Starting));
        if args.topic.is_empty() || !is_starting || started.elapsed() > args.wait {
            return meant.into_iter().map(|route| with_plan(args, route, &all)).collect();
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The routes that are meant, and all routes.
pub async fn routes(fleet: &Fleet, args: &SwitchArgs) -> Result<(Vec<Route>, Vec<Route>), Failure> {
    let all = client::lasting_routes(fleet).await?;
    if let Some(name) = &args.name {
        let route = all.iter().find(|route| route.name == name.as_str()).cloned();
        let route = route.ok_or_else(|| Failure::new(Exit::NotFound, format!("route {name} does not exist")))?;
        return Ok((vec![route], all));
    }
    let (from, to) = args.from.as_ref().zip(args.to.as_ref()).expect("clap requires both without a name");
    let mut meant = Vec::new();
    let mut has_feeds = false;
    for route in all.iter().filter(|route| route.source == from.as_str()) {
        if route.target != to.as_str() {
            if !route.switched {
                output::note(format!(
                    "note: route {} still copies from cluster {from} to cluster {}",
                    route.name, route.target
                ));
            }
        } else if route.spec().options.provenance == Provenance::Header {
            output::note(format!("note: route {} has --provenance header and needs no switch", route.name));
        } else if route.is_feed() && !route.switched && route.switches.is_empty() && route.rolling_with.is_empty() {
            output::note(format!("note: route {} is a feed, and is left out; to switch it, name it", route.name));
            has_feeds = true;
        } else if !route.way_back_of.is_empty() && route.copies_nothing() && route.switches.is_empty() {
            let (name, original) = (&route.name, &route.way_back_of);
            output::note(format!(
                "note: route {name} has no topic, and is left out; to copy again, remove it and route {original}, and add that anew"
            ));
        } else {
            meant.push(route.clone());
        }
    }
    if meant.is_empty() {
        let used = BTreeSet::from_iter(all.iter().flat_map(|route| [route.source.as_str(), route.target.as_str()]));
        if let Some(unused) = [from, to].into_iter().find(|cluster| !used.contains(cluster.as_str())) {
            let hint = if used.is_empty() { String::new() } else { format!("; the routes use {}", listed(used)) };
            let text = format!("there is no route to switch, because no route uses a cluster {unused}{hint}");
            return Err(Failure::new(Exit::NotFound, text));
        }
        let noun = if has_feeds { "standby" } else { "route" };
        let text =
            format!("there is no {noun} to switch from cluster {from} to cluster {to}: see `replisome route list`");
        return Err(Failure::new(Exit::NotFound, text));
    }
    Ok((meant, all))
}

fn with_plan(args: &SwitchArgs, route: Route, all: &[Route]) -> Result<Selected, Failure> {
    // `--from` takes no `--back`, so each route keeps the reverse route of its earlier switches.
    let known = known_reverse(&route, if args.name.is_none() { all } else { &[] }).map(str::to_owned);
    let back =
        args.back.as_ref().map(ToString::to_string).or(known).unwrap_or_else(|| reverse::default_name(&route.name));
    let invalid = |error| Failure::usage(format!("the reverse route of {}: {error}; name it with --back", route.name));
    let plan = args.plan(back.parse().map_err(invalid)?);
    Ok(Selected::new(args, route, plan))
}

/// That of its rolling switch, of its switch in progress, or of its earlier switches among `others`.
pub fn known_reverse<'a>(route: &'a Route, others: &'a [Route]) -> Option<&'a str> {
    let rolling = Some(&route.rolling_with).filter(|name| !name.is_empty());
    let in_progress = route.switches.first().map(|switch| &switch.back);
    rolling.or(in_progress).or_else(|| Some(&partner(route, others)?.name)).map(String::as_str)
}

/// The other route of its earlier switches.
pub fn partner<'a>(route: &Route, all: &'a [Route]) -> Option<&'a Route> {
    all.iter().find(|other| other.way_back_of == route.name || other.name == route.way_back_of)
}
