//! Whether the standbys are ready for a failover. It comes first on the page of the fleet, and on that of a route.

use common::states::ReadinessState;
use maud::{Markup, html};
use proto::v1::{Readiness, Route};

use super::View;
use super::parts::{self, message, table};
use crate::commands::console::request::query::link;
use crate::output::readiness::{self, standbys};

/// The problems must not be far below. The worst routes come first.
const ROWS: u32 = 10;

pub fn section(view: View<'_>) -> Markup {
    let standbys = standbys(&view.status.routes);
    let is_empty = standbys.is_empty();
    let row = |(route, verdict): &(&Route, &Readiness)| {
        html! {
            td {
                a .name href=(link("route", &[("route", &route.name)])) { (route.name) }
                small { (route.source) " → " (route.target) }
            }
            td {
                span .state.(tone(verdict)) { (readiness::word(verdict.state())) }
                @for code in verdict.codes() { small { (code) } }
            }
            td .prose { (route.failover_outlook().unwrap_or_default()) }
            td data-label="audit" { @if let Some(audit) = &route.audit { (parts::state(&audit.state)) } @else { "none" } }
            td data-label="fence" { @if route.spec().options.fence { "on" } @else { "off" } }
        }
    };
    let columns = ["Standby", "Readiness", "A failover now", "Audit", "Fence"];
    let rows = view.query.window("standbys", ROWS).of(standbys);
    html! { section #readiness .cards hidden[is_empty] { h2 { "Failover" } (table(view, &columns, &rows, html! {}, row)) } }
}

pub fn summary(route: &Route) -> Markup {
    let Some(outlook) = route.failover_outlook() else { return html! {} };
    let standby = route.readiness.as_ref().filter(|verdict| verdict.is_standby());
    let is_unready = standby.is_some_and(|verdict| verdict.state() != ReadinessState::Ready);
    html! {
        p #failover .notice.(standby.map_or("plain", tone)) {
            "Failover to " (route.target) ": "
            @if let Some(verdict) = readiness::summary(route) { strong { (message(&verdict)) } "· " }
            "it " (outlook)
            @if is_unready { ". For details: " code { "replisome route failover " (route.name) " --dry-run" } }
        }
    }
}

fn tone(verdict: &Readiness) -> &'static str {
    match verdict.state() {
        ReadinessState::Ready => "good",
        ReadinessState::Unknown => "warn",
        ReadinessState::NotReady => "bad",
    }
}
