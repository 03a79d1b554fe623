//! The partitions of a route as cells in the colours of their workers.

use std::collections::BTreeMap;

use common::states::PartitionState;
use maud::{Markup, html};
use proto::v1::Assignment;

use super::{View, parts};
use crate::commands::console::request::query::{Part, link};
use crate::output::switched::shown_state;

/// With more cells, they are too small for their numbers.
const NUMBERED_MAX: usize = 300;
/// A topic with more partitions takes the whole width.
const NARROW_MAX: usize = 120;
/// The workers that the legend names.
const NAMED_MAX: usize = 20;
/// The topics of one map. Their names take more space than the cells.
const TOPICS_MAX: usize = 400;

/// The first cells, as far as their topics fit on a page.
pub fn fitted(mut cells: Part<Assignment>) -> Part<Assignment> {
    let topics = cells.rows.chunk_by(|one, other| topic(one) == topic(other));
    cells.rows.truncate(topics.take(TOPICS_MAX).map(<[_]>::len).sum());
    cells
}

pub fn section(view: View<'_>, route: &str, cells: &Part<Assignment>) -> Markup {
    let mut owners = BTreeMap::<&str, usize>::new();
    for cell in cells.rows.iter().filter(|cell| !cell.worker.is_empty()) {
        *owners.entry(&cell.worker).or_default() += 1;
    }
    let mut others = BTreeMap::<&str, usize>::new();
    for state in cells.rows.iter().filter_map(unusual) {
        *others.entry(state).or_default() += 1;
    }
    html! {
        section #map {
            h2 { "Partitions by worker" }
            @if cells.total == 0 { p .empty { "No partitions." } } @else {
                ul .legend {
                    @for (worker, count) in owners.iter().take(NAMED_MAX) { li { (parts::worker(view, worker)) span { (count) } } }
                    @if owners.len() > NAMED_MAX { li { "and " (owners.len() - NAMED_MAX) " more workers" } }
                    @for (state, count) in others { li { i .nobody.(state) {} (state) span { (count) } } }
                }
                div .map.numbered[cells.rows.len() <= NUMBERED_MAX] {
                    @for cells in cells.rows.chunk_by(|one, other| topic(one) == topic(other)) {
                        a .wide[cells.len() > NARROW_MAX] href=(link("topic", &[("route", route), ("topic", topic(&cells[0]))])) {
                            span { (topic(&cells[0])) }
                            div { @for one in cells { (cell(view, one)) } }
                        }
                    }
                }
                (parts::pager(view, cells))
            }
        }
    }
}

fn cell(view: View<'_>, cell: &Assignment) -> Markup {
    let number = cell.partition.as_ref().map_or(0, |id| id.partition);
    let state = unusual(cell);
    html! {
        i class={ (parts::colour(view, &cell.worker)) @if let Some(state) = state { " " (state) } } data-worker=(cell.worker)
            title={ (number) ": " (cell.worker) " " (state.unwrap_or_default()) } { (number) }
    }
}

/// The state of a partition, unless it is being copied. One that is assigned has a reason while its worker is not heard.
fn unusual(cell: &Assignment) -> Option<&str> {
    match PartitionState::parse(&cell.state) {
        Some(PartitionState::Assigned) => cell.reason.as_ref().map(|_| PartitionState::Waiting.name()),
        _ => Some(shown_state(&cell.state, cell.switched)),
    }
}

fn topic(cell: &Assignment) -> &str {
    cell.partition.as_ref().map_or("", |id| &id.topic)
}
