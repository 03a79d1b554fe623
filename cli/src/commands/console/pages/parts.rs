//! The parts that several pages have. They format values as the commands do.

use common::printable;
use common::shell::{self, Part as Text};
use common::states::{PartitionState, Severity, WorkerState};
use maud::{Markup, html};
use proto::v1::{Assignment, Problem, Reason, Route, Worker};

use super::View;
use crate::commands::console::request::action::Action;
use crate::commands::console::request::query::{Part, Window, link};
use crate::output::lag::LagFields;
use crate::output::offsets::OffsetFields;
use crate::output::problems::{explain, with_cluster_names};
use crate::output::switched::shown_state;
use crate::output::{grouped, units};

/// The problems on one page. The most severe ones come first.
const PROBLEMS_MAX: usize = 50;
/// The characters of one text. The name of a group can have 32,767.
const TEXT_CHARS_MAX: usize = 2_000;

/// Any text, with its control characters written out.
pub fn text(text: &str) -> String {
    let text = printable::line(text);
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.into_owned(),
    }
}

/// A message of the fleet, with its suggested commands as code.
pub fn message(message: &str) -> Markup {
    let message = text(message);
    html! {
        @for part in shell::parts(&message) {
            @match part {
                Text::Prose(prose) => { (prose) " " }
                Text::Command(command) => { code { (command) } " " }
            }
        }
    }
}

/// A state in words. The colour only repeats it.
pub fn state(word: &str) -> Markup {
    let tone = match word {
        "running" | "rolling" | "replicating" | "assigned" | "live" | "leader" | "follower" | "synced" | "ok" => "good",
        "failing" | "failed" | "lost" | "unreachable" | "incomplete" | "stop" => "bad",
        "waiting" | "suspect" | "unassigned" | "candidate" | "no quorum" | "ahead" | "wait" | "warning" => "warn",
        _ => "plain",
    };
    html! { span .state.(tone) { (word) } }
}

pub fn lag(lag: Option<u64>, records: u64, state: &str) -> String {
    LagFields::new(lag, records, state.to_owned()).cell()
}

/// The title of a page, below links to the pages above it.
pub fn heading(above: &[(&str, String)], title: &str, beside: Markup) -> Markup {
    html! {
        div #heading {
            nav aria-label="Path" {
                a href="./" { "Fleet" }
                @for (name, link) in above { " / " a href=(link) { (name) } }
            }
            div { h1 { (title) } (beside) }
        }
    }
}

/// A row of numbers with their names.
pub fn summary(summary: &[(&str, String)]) -> Markup {
    html! { dl #figures { @for (name, value) in summary { div { dt { (name) } dd { (value) } } } } }
}

pub fn problems<'a>(problems: impl IntoIterator<Item = &'a Problem>, routes: &[Route]) -> Markup {
    let problems = Vec::from_iter(problems.into_iter().map(|problem| with_cluster_names(problem, routes)));
    html! {
        section #problems hidden[problems.is_empty()] {
            h2 { "Problems" }
            ol {
                @for problem in problems.iter().take(PROBLEMS_MAX) {
                    li .(tone(problem.severity())) {
                        p {
                            span .state { (problem.severity) } " "
                            (message(&problem.what))
                        }
                        p .remedy { (message(&problem.remedy)) }
                        p .remedy { (message(&format!("{}; {}", units::code_since(problem), explain(&problem.code)))) }
                    }
                }
            }
            @if problems.len() > PROBLEMS_MAX { p { "All " (problems.len()) ": " code { "replisome status" } } }
        }
    }
}

/// The class with the colour of a severity. An unknown one may be critical.
pub fn tone(severity: Option<Severity>) -> &'static str {
    match severity {
        Some(Severity::Critical) | None => "bad",
        Some(Severity::Warning) => "warn",
        Some(Severity::Info) => "plain",
    }
}

pub fn problems_of_worker<'a>(view: View<'a>, id: &'a str) -> impl Iterator<Item = &'a Problem> {
    view.status.problems.iter().filter(move |problem| problem.workers.iter().any(|worker| worker == id))
}

pub fn problems_of_route<'a>(view: View<'a>, route: &'a Route) -> impl Iterator<Item = &'a Problem> {
    view.status.problems.iter().filter(move |problem| problem.routes.contains(&route.name))
}

/// A link to the confirmation of a change, if the caller may make it.
pub fn button(view: View<'_>, action: &Action) -> Markup {
    let parameters = action.parameters();
    let parameters = Vec::from_iter(parameters.iter().map(|(key, value)| (*key, value.as_str())));
    html! {
        @if view.may_change {
            a .button href=(link("confirm", &parameters)) aria-label={ (action.verb()) " " (action.subject()) } { (action.verb()) }
        }
    }
}

/// A table of a part of a list. `>` after the name of a column aligns it for numbers.
pub fn table<T>(view: View<'_>, columns: &[&str], part: &Part<T>, empty: Markup, row: impl Fn(&T) -> Markup) -> Markup {
    html! {
        @if part.total == 0 {
            p .empty { (empty) }
        } @else {
            div .table tabindex="0" {
                table {
                    thead { tr { @for name in columns { th .number[name.ends_with('>')] { (name.trim_end_matches('>')) } } } }
                    tbody { @for one in &part.rows { tr { (row(one)) } } }
                }
            }
            (pager(view, part))
        }
    }
}

/// Links to the other parts of a list.
pub fn pager<T>(view: View<'_>, part: &Part<T>) -> Markup {
    let (Window { key, skip, limit }, total) = (part.window, part.total);
    let end = skip.saturating_add(u32::try_from(part.rows.len()).unwrap_or(limit)).min(total);
    // A map can end before its limit, and so could the one before it.
    let previous = if end < total { end.saturating_sub(skip).max(1) } else { limit };
    html! {
        @if skip > 0 || end < total {
            nav .pager aria-label="Parts of the list" {
                span { (grouped(u64::from(skip.min(end)) + 1)) "–" (grouped(end.into())) " of " (grouped(total.into())) }
                @if skip > 0 { a .button href=(view.query.with(key, skip.min(total).saturating_sub(previous))) { "Previous" } }
                @if end < total { a .button href=(view.query.with(key, end)) { "Next" } }
            }
        }
    }
}

/// The class with the colour of a worker. A lost worker stays in the list, so a failover changes no colour.
pub fn colour(view: View<'_>, worker: &str) -> String {
    const COLOURS: usize = 10;
    let place = view.status.workers.binary_search_by(|known| known.id.as_str().cmp(worker));
    place.map_or_else(|_| "nobody".to_owned(), |place| format!("worker-{}", place % COLOURS))
}

/// A link to a worker, with its colour.
pub fn worker(view: View<'_>, id: &str) -> Markup {
    html! {
        @if id.is_empty() { "-" } @else { a .worker href=(link("worker", &[("worker", id)])) { i .(colour(view, id)) {} (id) } }
    }
}

/// Why a topic or a partition is not copied.
pub fn reason(reason: Option<&Reason>, pause_reason: &str) -> Markup {
    html! { td .prose { (message(reason.map_or("", |reason| &reason.text))) (message(pause_reason)) } }
}

/// The workers to which an operator can move a partition.
pub fn destinations<'a>(view: View<'a>, row: &'a Assignment) -> impl Iterator<Item = &'a Worker> {
    let route = view.status.routes.iter().find(|route| row.partition.as_ref().is_some_and(|id| id.route == route.name));
    let can_move = row.state == PartitionState::Assigned.name() && row.pinned_to.is_empty();
    view.status.workers.iter().filter(move |worker| {
        let takes_work =
            worker.state == WorkerState::Live.name() && route.is_some_and(|route| route.pool == worker.pool);
        can_move && takes_work && worker.id != row.worker
    })
}

pub fn partitions(view: View<'_>, part: &Part<Assignment>) -> Markup {
    let columns =
        ["Partition", "Route", "State", "Worker", "Next offset>", "Lag>", "Behind>", "Avg. load>", "Reason", ""];
    let row = |row: &Assignment| {
        let id = row.partition.clone().unwrap_or_default();
        html! {
            td { a href=(link("topic", &[("route", &id.route), ("topic", &id.topic)])) { (id.topic) } "/" (id.partition) }
            td .detail { a href=(link("route", &[("route", &id.route)])) { (id.route) } }
            td { (state(shown_state(&row.state, row.switched))) }
            td { (worker(view, &row.worker)) @if !row.pinned_to.is_empty() { " " span .tag { "pinned to " (row.pinned_to) } } }
            td .number.detail { (units::offset(row.next_offset)) @if let Some(text) = OffsetFields::of(row).text() { " " span .tag { (text) } } }
            td .number data-label="lag" { (lag(row.lag, row.lag_records, &row.lag_state)) }
            td .number.detail { (units::behind(row.lag_seconds)) }
            td .number.detail { (units::rate(row.bytes_per_second)) }
            @if row.switched { td {} } @else { (reason(row.reason.as_ref(), &row.pause_reason)) }
            td .number { @if destinations(view, row).next().is_some() { (button(view, &Action::Move(id))) } }
        }
    };
    html! { section #partitions .cards { h2 { "Partitions" } (table(view, &columns, part, html! { "No partitions." }, row)) } }
}
