//! Whether a switch would be safe, as `replisome route switch --dry-run` prints it.

use maud::{Markup, html};
use proto::v1::{AdvanceSwitchReply, Route, SwitchOutcome};

use super::{Page, parts};
use crate::commands::console::request::query::link;
use crate::commands::switch::checks::detail;
use crate::output::sides::Sides;

/// The checks on the page. Groups with different findings have a line each.
const CHECKS_MAX: usize = 100;

/// A switched route has no checks. The error says why the route cannot switch at all.
pub fn page(route: &Route, dry_run: &Result<AdvanceSwitchReply, String>) -> Page {
    let is_rolling = !route.rolling_with.is_empty();
    let (tone, verdict) = match dry_run.as_ref().map(AdvanceSwitchReply::outcome) {
        Err(_) => ("plain", "This route cannot switch."),
        Ok(SwitchOutcome::Unspecified) => ("plain", "This route was switched already."),
        Ok(SwitchOutcome::Refused) => ("bad", "A switch would be refused: more than traffic is in the way."),
        Ok(SwitchOutcome::WaitsForTraffic) => ("warn", "A switch would wait until everything is at the target."),
        Ok(SwitchOutcome::Warns) => ("warn", "Nothing below stops a switch, but read the warnings."),
        Ok(SwitchOutcome::Safe) if is_rolling => ("good", "A switch would be safe once the producers have moved."),
        Ok(SwitchOutcome::Safe) => ("good", "A switch would be safe once the producers have stopped."),
    };
    let mut checks = Vec::from_iter(dry_run.iter().flat_map(|reply| &reply.checks));
    checks.sort_by_key(|check| check.result());
    let content = html! {
        (parts::heading(&[(&route.name, link("route", &[("route", &route.name)]))], "Switch", html! {}))
        section #switch .cards {
            h2 { "Switch to " (route.target) }
            @if is_rolling { (rolling(route)) }
            p .notice.(tone) { (verdict) }
            @if let Err(why) = dry_run { p { (parts::message(why)) } }
            @if !checks.is_empty() {
                div .table tabindex="0" {
                    table {
                        thead { tr { th { "Check" } th { "Result" } th { "Detail" } } }
                        tbody {
                            @for check in checks.iter().take(CHECKS_MAX) {
                                tr { td { (check.check) } td { (parts::state(&check.result)) } td .prose { (parts::message(&detail(check, Sides::of(route)))) } }
                            }
                        }
                    }
                }
                p .hint { "All checks: " code { "replisome route switch " (route.name) " --dry-run --all" } ". What a finding means: " code { "replisome explain CODE" } }
            }
        }
    };
    Page { title: format!("Switch {}", route.name), is_live: false, content }
}

fn rolling(route: &Route) -> Markup {
    let forward = route.forward_route().unwrap_or(&route.name);
    html! {
        p #rolling {
            (parts::state("rolling")) " This route and "
            a href=(link("route", &[("route", &route.rolling_with)])) { (route.rolling_with) }
            " copy in both directions. To finish: " code { "replisome route switch " (forward) }
            ". To take it back: " code { "replisome route switch " (forward) " --cancel" } "."
        }
    }
}
