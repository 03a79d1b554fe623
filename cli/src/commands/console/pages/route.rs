//! One route: its history, partitions, topics and groups.

use common::states::RouteState;
use maud::{Markup, html};
use model::audit::AuditState;
use proto::v1::{Assignment, Group, Route, RouteHistory, Topic};

use super::chart::Series;
use super::parts::{self, message, state, table};
use super::{Page, View, map, readiness};
use crate::commands::console::request::action::Action;
use crate::commands::console::request::query::{Part, link};
use crate::output::coverage::CoverageFields;
use crate::output::failover::SwitchRow;
use crate::output::filtered::dropped_text;
use crate::output::switched::{shown_route_state, shown_state};
use crate::output::{grouped, units};

pub fn page(
    view: View<'_>,
    route: &Route,
    history: &[RouteHistory],
    cells: &Part<Assignment>,
    topics: &Part<Topic>,
    groups: &(Part<Group>, Option<String>),
    coverage: Option<&CoverageFields>,
) -> Page {
    let name = &route.name;
    let is_paused = RouteState::parse(&route.state) == Some(RouteState::Paused);
    let action = if is_paused { Action::Resume(name.clone()) } else { Action::Pause(name.clone()) };
    let beside = html! {
        (state(shown_route_state(route)))
        span .aside { (route.source) " → " (route.target) " · pool " (route.pool) }
        nav .jumps aria-label="Sections" {
            a href="#topics" { "Topics" }
            a href="#groups" { "Groups" }
            a href="#switch" { "Switch" }
            a href=(link("migration", &[("route", name)])) { "Left to move" }
            a href=(link("events", &[("route", name)])) { "Events" }
        }
        @if !route.switched && !route.is_leaving() { (parts::button(view, &action)) }
    };
    let summary = [
        ("Lag in records", parts::lag(route.lag, route.lag_records, &route.lag_state)),
        ("Behind", units::behind(route.lag_seconds)),
        ("Throughput", units::rate(route.bytes_per_second)),
        ("Records per second", units::count(route.records_per_second)),
    ];
    let [lag, bytes] = series(history, name);
    let checks = link("switch", &[("route", name)]);
    let content = html! {
        (parts::heading(&[], name, beside))
        (readiness::summary(route))
        @if !route.switched && !route.pause_reason.is_empty() { p #pause .notice { "Paused: " (message(&route.pause_reason)) } }
        (switches(route))
        (parts::problems(parts::problems_of_route(view, route), &view.status.routes))
        (parts::summary(&summary))
        @if let Some(dropped) = dropped_text(route) { p #dropped .notice { "Dropped by the filter: " (dropped) } }
        @if let Some(coverage) = coverage {
            div #coverage {
                p .notice { "The route covers " (parts::text(&coverage.summary)) }
                @for finding in &coverage.findings { p .notice.warn { (message(finding)) } }
            }
        }
        @if let Some(audit) = &route.audit {
            p #audit .notice.warn[audit.differing_records > 0 || audit.state != AuditState::Current.name()] {
                "Audit: " (message(&audit.summary))
            }
        }
        div #history { div .lag { (lag.chart("Lag")) } div { (bytes.chart("Throughput")) } }
        (map::section(view, name, cells))
        (self::topics(view, topics))
        (self::groups(view, route, groups))
        // The checks ask both clusters, so they are loaded separately and less often.
        section #switch .cards data-include=(checks) { h2 { "Switch" } p .empty { a href=(checks) { "Check whether a switch would be safe" } } }
    };
    Page::live(name, content)
}

/// The lag and the throughput of a route.
pub fn series<'a>(history: &'a [RouteHistory], route: &str) -> [Series<'a>; 2] {
    let samples = history.iter().find(|history| history.route == route).map_or(&[][..], |history| &history.samples);
    [
        Series { samples, value: |sample| sample.lag, format: units::count },
        Series { samples, value: |sample| sample.bytes_per_second, format: units::rate },
    ]
}

fn switches(route: &Route) -> Markup {
    html! {
        div #switches hidden[route.switches.is_empty()] {
            @for switch in route.switches.iter().cloned().map(SwitchRow::from) {
                @let tone = if switch.is_rolling() { "plain" } else { "warn" };
                p .notice.(tone) { strong { "Switch in progress: " } (parts::text(&switch.to_string())) }
            }
        }
    }
}

fn topics(view: View<'_>, topics: &Part<Topic>) -> Markup {
    let row = |topic: &Topic| {
        let is_switched = topic.switched || topic.route_switched;
        html! {
            td {
                a .name href=(link("topic", &[("route", &topic.route), ("topic", &topic.topic)])) { (topic.topic) }
                @if topic.target_topic != topic.topic { small { "→ " (topic.target_topic) } }
            }
            td { (state(shown_state(&topic.state, is_switched))) }
            td .number.detail { (grouped(topic.partitions.into())) }
            td .number data-label="lag" { (parts::lag(topic.lag, topic.lag_records, &topic.lag_state)) }
            @if is_switched { td {} } @else { (parts::reason(topic.reason.as_ref(), &topic.pause_reason)) }
        }
    };
    let (columns, empty) =
        (["Topic", "State", "Partitions>", "Lag>", "Reason"], html! { "No topic was found so far." });
    html! { section #topics .cards { h2 { "Topics" } (table(view, &columns, topics, empty, row)) } }
}

fn groups(view: View<'_>, route: &Route, (groups, unread): &(Part<Group>, Option<String>)) -> Markup {
    let row = |group: &Group| {
        html! {
            td .prose.name { (parts::text(&group.name)) }
            td { (state(&group.state)) }
            td .number.detail { (grouped(u64::from(group.partitions).max(group.offsets.len() as u64))) }
            td .number data-label="age" { (units::behind(group.age_seconds)) }
            td .prose { (message(&group.trouble)) }
        }
    };
    let empty = match (unread, route.groups.is_empty()) {
        (Some(_), _) => html! { "No groups are known." },
        (None, true) => {
            html! { "The route keeps no groups. Select some with " code { "replisome route update " (route.name) " --groups REGEX" } }
        }
        (None, false) => html! { "No selected group reads a topic of the route." },
    };
    html! {
        section #groups .cards {
            h2 { "Consumer groups" }
            @if let Some(why) = unread { p .notice { "This list can be incomplete or out of date: " (message(why)) } }
            (table(view, &["Group", "State", "Partitions>", "Age>", "Trouble"], groups, empty, row))
        }
    }
}
