//! The picture of the clusters and the routes between them, as SVG. Colours only repeat what its words say.
//!
//! ```text
//! status, topology ──> graph: boxes and arrows ──> layout: their positions ──> markup
//! ```

mod graph;
mod layout;
#[cfg(test)]
mod topology_test;

use common::plural::counted;
use maud::{Markup, html};
use proto::v1::{Problem, Route, TopologyCluster};

use super::{View, parts};
use crate::commands::console::request::query::link;
use crate::output::grouped;
use graph::{Arrow, Graph, Health, Names};
use layout::{Area, Layout, Line, Point};

/// A generous mean width of a character of a name, in pixels. The server cannot measure the browser's font.
const CHAR_WIDTH: i32 = 8;
const ARROWHEAD_LENGTH: i32 = 10;

/// The routes of the box or the arrow that the user has chosen, or all.
pub fn selected_routes<'a>(view: View<'a>, clusters: &[TopologyCluster]) -> Vec<&'a Route> {
    let [cluster, source, target] = ["cluster", "source", "target"].map(|key| view.query.get(key));
    let names = graph::names(clusters, cluster);
    let is_selected = |route: &&Route| {
        (cluster.is_empty() || names.contains(route.source.as_str()) || names.contains(route.target.as_str()))
            && (source.is_empty() || route.source == source)
            && (target.is_empty() || route.target == target)
    };
    view.status.routes.iter().filter(is_selected).collect()
}

pub fn section(view: View<'_>, clusters: &[TopologyCluster], routes: &[&Route]) -> Markup {
    let graph = Graph::new(view, clusters, routes);
    let all = &view.status.routes;
    let is_used = |name: &str| all.iter().any(|route| route.source == name || route.target == name);
    let unused = Vec::from_iter(clusters.iter().map(|cluster| cluster.name.as_str()).filter(|name| !is_used(name)));
    html! {
        section #topology hidden[all.is_empty() && unused.is_empty()] {
            h2 { "Clusters" }
            @if routes.len() < all.len() {
                p .notice {
                    "This page shows " (routes.len()) " of " (counted(all.len(), "route")) ". "
                    a href="./" { "Show all" }
                }
            }
            @if !routes.is_empty() {
                div .table { (picture(view, &graph)) }
                (list(view, &graph))
            }
            @if graph.omitted > 0 {
                p .hint { "Not drawn: " (counted(graph.omitted, "route")) ", none in a worse state. The table has all." }
            }
            @if !unused.is_empty() { p .hint { "Without a route: " (parts::text(&unused.join(", "))) } }
        }
    }
}

fn picture(view: View<'_>, graph: &Graph<'_>) -> Markup {
    let Layout { width, height, column_width, boxes, lines } = Layout::new(graph.boxes.len(), &graph.edges);
    html! {
        svg width=(width) height=(height) role="group" aria-label="Clusters and the routes between them" {
            @for (names, area) in graph.boxes.iter().zip(boxes) { (draw_box(view, names, area, column_width)) }
            @for (arrow, line) in graph.arrows.iter().zip(&lines) { (draw_arrow(arrow, line, column_width)) }
        }
    }
}

/// It replaces the picture on a phone, where the table of routes stands for the arrows.
fn list(view: View<'_>, graph: &Graph<'_>) -> Markup {
    html! {
        ul {
            @for names in &graph.boxes {
                @let shown = Vec::from_iter(names.iter().copied());
                li {
                    a href=(link("./", &[("cluster", shown[0])])) { (parts::text(&shown.join(" = "))) }
                    @if outage(view, names).is_some() { " " (parts::state("unreachable")) }
                }
            }
        }
    }
}

fn outage<'a>(view: View<'a>, names: &Names<'_>) -> Option<&'a Problem> {
    view.status.problems.iter().find(|problem| names.contains(problem.unreachable_cluster.as_str()))
}

fn draw_box(view: View<'_>, names: &Names<'_>, area: Area, width: i32) -> Markup {
    let outage = outage(view, names);
    let tone = outage.map_or("plain", |problem| parts::tone(problem.severity()));
    let names = Vec::from_iter(names.iter().copied());
    let name = parts::text(&names.join(" = "));
    let Point { x, y } = area.center;
    let name_y = if outage.is_some() { y - 3 } else { y + 5 };
    html! {
        a .cluster.(tone) href=(link("./", &[("cluster", names[0])])) {
            title { "Cluster " (name) @if outage.is_some() { ": unreachable" } }
            (rectangle(area, width))
            text .name x=(x) y=(name_y) { (shortened(&name, width)) }
            @if outage.is_some() { text .health x=(x) y=(y + 14) { "unreachable" } }
        }
    }
}

fn draw_arrow(arrow: &Arrow<'_>, line: &Line, width: i32) -> Markup {
    let Route { name, source, target, .. } = arrow.routes[0];
    let count = arrow.routes.len();
    let href = match count {
        1 => link("route", &[("route", name)]),
        _ => link("./", &[("source", source), ("target", target)]),
    };
    let name = if count == 1 { parts::text(name) } else { counted(count, "route") };
    let share = if arrow.with_health < count { format!("{} ", arrow.with_health) } else { String::new() };
    let health = format!("{share}{}", arrow.health);
    let tone = match arrow.health {
        Health::Critical | Health::Problem => "bad",
        Health::Warning => "warn",
        Health::Running => "good",
        _ => "plain",
    };
    let Point { x, y } = line.label.center;
    html! {
        a .arrow.(tone) href=(href) {
            title {
                (name) " from " (parts::text(source)) " to " (parts::text(target)) ": " (health)
                @if let Some(lag) = arrow.lag() { ", lag " (lag.text(grouped)) }
            }
            (rectangle(line.label, width))
            (draw_line(&line.points))
            text .name x=(x) y=(y - 7) { (shortened(&name, width)) }
            text x=(x) y=(y + 16) {
                tspan .health { (health) }
                @if let Some(lag) = arrow.lag() { " · lag " (lag.text(abbreviated)) }
            }
        }
    }
}

/// A curve that is horizontal at each point, with an arrowhead at the last.
fn draw_line(points: &[Point]) -> Markup {
    let [start, between @ .., tip] = points else { return html! {} };
    let base = Point { x: tip.x - ARROWHEAD_LENGTH * (tip.x - start.x).signum(), y: tip.y };
    let mut shaft = format!("M{} {}", start.x, start.y);
    for (from, to) in points.iter().zip(between.iter().chain([&base])) {
        let middle = from.x.midpoint(to.x);
        shaft.push_str(&format!("C{middle} {} {middle} {} {} {}", from.y, to.y, to.x, to.y));
    }
    let head = format!("M{} {}L{} {}v{ARROWHEAD_LENGTH}z", tip.x, tip.y, base.x, base.y - ARROWHEAD_LENGTH / 2);
    html! { path .shaft d=(shaft) {} path .head d=(head) {} }
}

fn rectangle(Area { center, height }: Area, width: i32) -> Markup {
    html! { rect x=(center.x - width / 2) y=(center.y - height / 2) width=(width) height=(height) rx="8" {} }
}

/// Cuts out the middle of a name that is too wide. Similar names mostly differ at one end.
fn shortened(name: &str, width: i32) -> String {
    let chars = Vec::from_iter(name.chars());
    let limit = (width / CHAR_WIDTH) as usize;
    if chars.len() <= limit {
        return name.to_owned();
    }
    let kept = (limit - 1) / 2;
    chars[..kept].iter().chain(&['…']).chain(&chars[chars.len() - kept..]).collect()
}

fn abbreviated(number: u64) -> String {
    let units = [(1_000_000_000_u64, 'G'), (1_000_000, 'M'), (1_000, 'k')];
    match units.into_iter().find(|(size, _)| number >= 10 * size) {
        Some((size, unit)) => format!("{}{unit}", number / size),
        None => grouped(number),
    }
}
