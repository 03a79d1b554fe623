//! The fleet at a glance, as `replisome status` shows it.

use common::states::{BalanceState, ControllerRole, PartitionState, RouteState, WorkerState};
use maud::{Markup, html};
use proto::v1::{Controller, Route, RouteHistory, TopologyCluster, Worker};

use super::parts::{self, message, state, table};
use super::{Page, View, readiness, route, topology};
use crate::commands::console::request::query::{Part, Query, Window, link};
use crate::output::failover::SwitchRow;
use crate::output::switched::{SWITCHED, shown_partitions, shown_route_state};
use crate::output::{grouped, units};

pub fn page(
    view: View<'_>,
    routes: Window,
    workers: Window,
    history: &[RouteHistory],
    clusters: &[TopologyCluster],
) -> Page {
    let selected = topology::selected_routes(view, clusters);
    let status = view.status;
    let share = |some: u64, all: u64| format!("{} / {}", grouped(some), grouped(all));
    let mut partitions = shown_partitions(status);
    partitions.remove(SWITCHED);
    let assigned = partitions.get(PartitionState::Assigned.name()).copied().unwrap_or(0);
    let unswitched = status.routes.iter().filter(|route| !route.switched).count();
    let live = status.workers.iter().filter(|worker| worker.state == WorkerState::Live.name()).count();
    let reached =
        status.controllers.iter().filter(|controller| controller.role != ControllerRole::Unreachable.name()).count();
    let running =
        status.routes.iter().filter(|route| RouteState::parse(&route.state) == Some(RouteState::Running)).count();
    let summary = [
        ("Routes running", share(running as u64, unswitched as u64)),
        ("Partitions assigned", share(assigned.into(), partitions.into_values().map(u64::from).sum())),
        ("Workers live", share(live as u64, status.workers.len() as u64)),
        ("Controllers reachable", share(reached as u64, status.controllers.len() as u64)),
    ];
    let content = html! {
        (heading(view))
        (readiness::section(view))
        (parts::problems(&status.problems, &status.routes))
        @if !status.notes.is_empty() {
            div #notes { @for note in &status.notes { p .notice { (message(note)) } } }
        }
        (parts::summary(&summary))
        (topology::section(view, clusters, &selected))
        (self::routes(view, &routes.of(selected), history))
        (self::workers(view, workers))
        (controllers(view))
    };
    Page::live("Fleet", content)
}

/// What a controller knows while none leads. It stands in for each page.
pub fn without_leader(view: View<'_>) -> Page {
    let content = html! {
        (heading(view))
        p #unled .notice { "Routes, workers and lag are unknown until a controller leads." }
        (parts::problems(&view.status.problems, &view.status.routes))
        (controllers(view))
    };
    Page::live("No leader", content)
}

fn heading(View { status, .. }: View<'_>) -> Markup {
    let rebalance = status.rebalance.as_ref().filter(|rebalance| rebalance.state != BalanceState::Idle.name());
    html! {
        div #heading {
            div {
                h1 { "Fleet" }
                @if let Some(rebalance) = rebalance { span .tag { "rebalance " (rebalance.state) } }
                span .aside { (status.fleet) " · revision " (status.revision) }
            }
        }
    }
}

fn routes(view: View<'_>, routes: &Part<&Route>, history: &[RouteHistory]) -> Markup {
    let columns = ["Route", "State", "Topics>", "Partitions>", "Lag>", "History", "Throughput>", "History"];
    let row = |route: &&Route| {
        let [lag, bytes] = route::series(history, &route.name);
        html! {
            td {
                a .name href=(link("route", &[("route", &route.name)])) { (route.name) }
                small { (route.source) " → " (route.target) }
            }
            td {
                (state(shown_route_state(route)))
                @for summary in route.switches.iter().filter_map(|switch| SwitchRow::from(switch.clone()).summary()) {
                    small { (summary) }
                }
            }
            td .number.detail { (grouped(route.topics.into())) }
            td .number.detail { (grouped(route.partitions.into())) }
            td .number data-label="lag" { (parts::lag(route.lag, route.lag_records, &route.lag_state)) }
            td .lag.detail { (lag.spark()) }
            td .number { (units::rate(route.bytes_per_second)) }
            td .detail { (bytes.spark()) }
        }
    };
    let empty = html! { "No routes. Add one with " code { "replisome route add" } };
    html! { section #routes .cards { h2 { "Routes" } (table(view, &columns, routes, empty, row)) } }
}

fn workers(view: View<'_>, window: Window) -> Markup {
    let has_racks = view.status.workers.iter().any(|worker| !worker.rack.is_empty());
    let mut columns = vec!["Worker", "State", "Pool", "Rack", "Partitions>", "Throughput>", "Memory>", "Version"];
    columns.retain(|column| has_racks || *column != "Rack");
    let row = |worker: &&Worker| {
        html! {
            td { (parts::worker(view, &worker.id)) }
            td { (state(&worker.state)) }
            td .detail { (worker.pool) }
            @if has_racks { td { (parts::text(&worker.rack)) } }
            td .number data-label="partitions" { (grouped(worker.partitions.into())) }
            td .number.detail { (units::rate(worker.copied_bytes_per_second)) }
            td .number.detail { (units::bytes(Some(worker.rss_bytes).filter(|bytes| *bytes > 0))) }
            td .detail { (worker.version) }
        }
    };
    // In a long list, those that need attention are on the first page.
    let mut workers = Vec::from_iter(&view.status.workers);
    workers.sort_by_key(|worker| worker.state == WorkerState::Live.name());
    let empty = html! { "No workers. Start one with " code { "replisome worker run" } };
    html! { section #workers .cards { h2 { "Workers" } (table(view, &columns, &window.of(workers), empty, row)) } }
}

fn controllers(view: View<'_>) -> Markup {
    let columns = ["Controller", "Role", "Address", "Term>", "Applied>", "Version", "Note"];
    let row = |controller: &&Controller| {
        let if_reached =
            |number| units::count((controller.role != ControllerRole::Unreachable.name()).then_some(number));
        html! {
            td { (controller.id) }
            @let is_leader = controller.role == ControllerRole::Leader.name();
            td { (state(if is_leader && !view.status.led { "no quorum" } else { &controller.role })) }
            td { (controller.address) }
            td .number.detail { (if_reached(controller.term)) }
            td .number.detail { (if_reached(controller.applied)) }
            td .detail { (units::text(&controller.version)) }
            td .prose { (message(&controller.trouble)) (message(&controller.warning)) }
        }
    };
    let all = Query::default().window("", u32::MAX).of(Vec::from_iter(&view.status.controllers));
    html! { section #controllers .cards { h2 { "Controllers" } (table(view, &columns, &all, html! { "None is known." }, row)) } }
}
