//! One worker, with its partitions.

use maud::html;
use proto::v1::{Assignment, Worker};

use super::{Page, View, parts};
use crate::commands::console::request::action::Action;
use crate::commands::console::request::query::Part;
use crate::output::{grouped, units};

pub fn page(view: View<'_>, worker: &Worker, partitions: &Part<Assignment>) -> Page {
    let id = &worker.id;
    let action =
        if worker.state.starts_with("drain") { Action::Undrain(id.clone()) } else { Action::Drain(id.clone()) };
    let beside = html! {
        (parts::state(&worker.state))
        span .aside {
            "pool " (worker.pool)
            @if !worker.rack.is_empty() { " · rack " (worker.rack) }
            " · version " (worker.version) " · " (parts::text(&worker.address))
        }
        (parts::button(view, &action))
    };
    let summary = [
        ("Partitions", grouped(worker.partitions.into())),
        ("Throughput", units::rate(worker.copied_bytes_per_second)),
        ("Avg. load", units::rate(worker.bytes_per_second)),
        ("Memory", units::bytes(Some(worker.rss_bytes).filter(|bytes| *bytes > 0))),
        ("Weight", units::count(Some(worker.weight.into()).filter(|weight| *weight > 0))),
    ];
    let content = html! {
        (parts::heading(&[], id, beside))
        (parts::problems(parts::problems_of_worker(view, id), &view.status.routes))
        (parts::summary(&summary))
        (parts::partitions(view, partitions))
    };
    Page::live(id, content)
}
