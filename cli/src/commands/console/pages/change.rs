//! The confirmation before a change, and the leader's notes after it.

use common::states::WorkerState;
use maud::html;
use proto::v1::Worker;

use super::{Page, View, parts};
use crate::commands::console::request::action::Action;

pub fn confirm(view: View<'_>, action: &Action) -> Page {
    let title = parts::text(&format!("{} {}?", action.verb(), action.subject()));
    let content = html! {
        form #confirm .dialog method="post" action="change" {
            h1 { (title) }
            p { (action.effect()) }
            @for (name, value) in action.parameters() { input type="hidden" name=(name) value=(value); }
            @match action {
                Action::Pause(_) => label { "Reason, for the event history" input name="reason" maxlength="200" autofocus; },
                Action::Move(partition) => label {
                    "To worker"
                    select name="worker" required autofocus {
                        option value="" { "choose one" }
                        @for worker in candidates(view, &partition.route) {
                            option value=(worker.id) { (worker.id) " (has " (worker.partitions) ")" }
                        }
                    }
                },
                _ => {}
            }
            div { button .primary { (action.verb()) } a .button href=(action.page()) { "Cancel" } }
        }
    };
    Page { title, is_live: false, content }
}

/// The workers that can take a partition of a route.
fn candidates<'a>(View { status, .. }: View<'a>, route: &str) -> impl Iterator<Item = &'a Worker> + use<'a> {
    let pool = status.routes.iter().find(|known| known.name == route).map(|route| &route.pool);
    status.workers.iter().filter(move |worker| worker.state == WorkerState::Live.name() && Some(&worker.pool) == pool)
}

pub fn done(action: &Action, notes: &[String]) -> Page {
    let content = html! {
        section #done .dialog {
            h1 { "The change was made" }
            @for note in notes { p { "Note: " (parts::message(note)) } }
            a .button href=(action.page()) { "Show " (action.subject()) }
        }
    };
    Page { title: "The change was made".to_owned(), is_live: false, content }
}
