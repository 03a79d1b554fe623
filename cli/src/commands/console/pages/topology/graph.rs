//! Decides what the picture of a fleet shows: a box for each Kafka cluster, and an arrow for all routes from one to
//! another. Pure.

use std::collections::{BTreeMap, BTreeSet};

use common::lag::Lag;
use common::states::{RouteState, Severity, SwitchState};
use proto::v1::{Route, TopologyCluster};

use super::layout::Edge;
use crate::commands::console::pages::{View, parts};

/// Enough for a full mesh of five clusters.
const ARROWS_MAX: usize = 20;

common::named_enums! {
    /// The state of a route together with its problems. What needs attention sorts first.
    Health {
        Critical = "critical",
        /// A problem whose severity is unknown.
        Problem = "problem",
        Warning = "warning",
        Switching = "switching",
        Unknown = "unknown",
        Starting = "starting",
        Paused = "paused",
        Running = "running",
        Leaving = "leaving",
        Switched = "switched",
    }
}

/// All names of one Kafka cluster.
pub type Names<'a> = BTreeSet<&'a str>;

pub struct Graph<'a> {
    pub boxes: Vec<Names<'a>>,
    /// The oldest first, so that a reverse route does not turn the picture around.
    pub arrows: Vec<Arrow<'a>>,
    /// One for each arrow.
    pub edges: Vec<Edge>,
    /// The number of routes beyond the limit of arrows. No arrow is healthier than they are.
    pub omitted: usize,
}

pub struct Arrow<'a> {
    /// At least one.
    pub routes: Vec<&'a Route>,
    /// The worst of its routes, and how many have it.
    pub health: Health,
    pub with_health: usize,
}

impl<'a> Graph<'a> {
    pub fn new(view: View<'_>, clusters: &'a [TopologyCluster], routes: &[&'a Route]) -> Self {
        let mut by_ends = BTreeMap::<(&str, &str), Vec<&Route>>::new();
        for &route in routes {
            by_ends.entry((route.source.as_str(), route.target.as_str())).or_default().push(route);
        }
        let mut arrows = Vec::from_iter(by_ends.into_values().map(|routes| Arrow::new(view, routes)));
        arrows.sort_by_key(|arrow| arrow.health);
        let omitted = arrows.iter().skip(ARROWS_MAX).map(|arrow| arrow.routes.len()).sum();
        arrows.truncate(ARROWS_MAX);
        arrows.sort_by_key(|arrow| arrow.routes.iter().map(|route| route.incarnation).min());

        let mut boxes = Vec::new();
        let mut edges = Vec::new();
        for arrow in &arrows {
            let route: &'a Route = arrow.routes[0];
            let from = find_or_add(&mut boxes, names(clusters, &route.source), None);
            // A route within one cluster leads to a second box for it.
            let to = find_or_add(&mut boxes, names(clusters, &route.target), Some(from));
            edges.push(Edge { from, to });
        }
        Self { boxes, arrows, edges, omitted }
    }
}

/// A name with its aliases.
pub fn names<'a>(clusters: &'a [TopologyCluster], name: &'a str) -> Names<'a> {
    let aliases = clusters.iter().filter(|cluster| cluster.name == name).flat_map(|cluster| &cluster.aliases);
    aliases.map(String::as_str).chain([name]).collect()
}

fn find_or_add<'a>(boxes: &mut Vec<Names<'a>>, names: Names<'a>, except: Option<usize>) -> usize {
    if let Some(index) = (0..boxes.len()).find(|&index| boxes[index] == names && Some(index) != except) {
        return index;
    }
    boxes.push(names);
    boxes.len() - 1
}

impl<'a> Arrow<'a> {
    fn new(view: View<'_>, routes: Vec<&'a Route>) -> Self {
        let all = Vec::from_iter(routes.iter().map(|route| Health::of(view, route)));
        let health = *all.iter().min().expect("an arrow has a route");
        Self { routes, health, with_health: all.iter().filter(|other| **other == health).count() }
    }

    /// `None` if no route has anything to copy, because each is switched or leaving.
    pub fn lag(&self) -> Option<Lag> {
        self.routes.iter().filter_map(|route| route.failover_loss()).map(|loss| loss.lag).reduce(|sum, lag| sum + lag)
    }
}

impl Health {
    fn of(view: View<'_>, route: &Route) -> Self {
        let of_state = match RouteState::parse(&route.state) {
            Some(RouteState::Failing) => Self::Warning,
            _ if route
                .switches
                .iter()
                .any(|switch| SwitchState::parse(&switch.state) != Some(SwitchState::Rolling)) =>
            {
                Self::Switching
            }
            _ if route.switched => Self::Switched,
            Some(RouteState::Starting) => Self::Starting,
            Some(RouteState::Running) => Self::Running,
            Some(RouteState::Paused) => Self::Paused,
            Some(RouteState::Leaving) => Self::Leaving,
            None => Self::Unknown,
        };
        let of_problems = parts::problems_of_route(view, route).map(|problem| match problem.severity() {
            Some(Severity::Critical) => Self::Critical,
            Some(Severity::Warning) => Self::Warning,
            Some(Severity::Info) => of_state,
            None => Self::Problem,
        });
        of_problems.fold(of_state, Ord::min)
    }
}
