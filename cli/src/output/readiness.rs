//! Whether routes are ready for a failover, for JSON output, `status`, `route describe`, dry runs and the console.

use common::plural::{counted, listed};
use common::states::ReadinessState;
use proto::v1::{Readiness, Route};
use serde::Serialize;

/// The verdict in JSON output.
#[derive(Serialize)]
pub struct ReadinessFields {
    state: &'static str,
    codes: Vec<String>,
    standby: bool,
}

impl From<&Readiness> for ReadinessFields {
    fn from(readiness: &Readiness) -> Self {
        Self { state: readiness.state().name(), codes: readiness.codes().to_vec(), standby: readiness.is_standby() }
    }
}

pub fn word(state: ReadinessState) -> &'static str {
    match state {
        ReadinessState::Ready => "ready",
        ReadinessState::NotReady => "not ready",
        ReadinessState::Unknown => "readiness unknown",
    }
}

/// Such as `not ready (acls-missing)`, even for a route that is no standby.
pub fn verdict(readiness: &Readiness) -> String {
    format!("{}{}", word(readiness.state()), reasons(readiness))
}

fn reasons(readiness: &Readiness) -> String {
    match readiness.state() {
        ReadinessState::Ready => String::new(),
        ReadinessState::NotReady => format!(" ({})", listed(readiness.codes())),
        ReadinessState::Unknown => format!(" (no result of the checks for {})", listed(readiness.codes())),
    }
}

/// The verdict of a standby, or why the route is none.
pub fn summary(route: &Route) -> Option<String> {
    let readiness = route.readiness.as_ref()?;
    Some(if readiness.is_standby() { verdict(readiness) } else { format!("no standby ({})", readiness.no_standby) })
}

/// The routes that are standbys, the worst first.
pub fn standbys(routes: &[Route]) -> Vec<(&Route, &Readiness)> {
    let judged = routes.iter().filter_map(|route| Some((route, route.readiness.as_ref()?)));
    let mut standbys = Vec::from_iter(judged.filter(|(_, readiness)| readiness.is_standby()));
    standbys.sort_by_key(|(_, readiness)| readiness.state());
    standbys
}

/// The line of `status`, about the standbys in the worst state. `None` if there is no standby.
pub fn line(routes: &[Route]) -> Option<String> {
    let standbys = standbys(routes);
    let state = standbys.first()?.1.state();
    let worst = Vec::from_iter(standbys.iter().filter(|(_, readiness)| readiness.state() == state));
    let names = worst.iter().map(|(route, readiness)| format!("{}{}", route.name, reasons(readiness)));
    let noun = if worst.len() == 1 { "route" } else { "routes" };
    let mut line = format!("{}: failover of {noun} {}", word(state), listed(names));
    let rpos: Option<Vec<f64>> = worst.iter().map(|(route, _)| route.rpo_seconds).collect();
    if let Some(seconds) = rpos.and_then(|rpos| rpos.into_iter().reduce(f64::max)) {
        line.push_str(&format!("; RPO {seconds:.1}s"));
    }
    for better in [ReadinessState::Unknown, ReadinessState::Ready].into_iter().filter(|better| *better != state) {
        let count = standbys.iter().filter(|(_, readiness)| readiness.state() == better).count();
        if count > 0 {
            line.push_str(&format!("; {} {better}", counted(count, "other route")));
        }
    }
    Some(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_names_the_worst_standbys_and_no_other_route() {
        let route = |name: &str, failed: &[&str], no_standby: &str| {
            let failed = failed.iter().map(ToString::to_string).collect();
            let readiness = Some(Readiness { failed, no_standby: no_standby.into(), ..Readiness::default() });
            Route { name: name.into(), rpo_seconds: Some(1.5), readiness, ..Route::default() }
        };
        let routes = [
            route("feed", &["acls-missing"], "it renames topics"),
            route("a", &[], ""),
            route("b", &["users-missing"], ""),
        ];
        assert_eq!(line(&routes[..1]), None);
        assert_eq!(line(&routes[..2]).unwrap(), "ready: failover of route a; RPO 1.5s");
        assert_eq!(
            line(&routes).unwrap(),
            "not ready: failover of route b (users-missing); RPO 1.5s; 1 other route ready"
        );
    }
}
