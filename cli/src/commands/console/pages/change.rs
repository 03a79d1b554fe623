//! The confirmation before a change, and the leader's notes after it.

use common::command;
use maud::{Markup, html};
use proto::v1::Assignment;

use super::{Page, View, parts};
use crate::commands::console::request::action::Action;

/// `moved` is the current row of the partition that the action moves.
pub fn confirm(view: View<'_>, action: &Action, moved: Option<&Assignment>) -> Page {
    let title = parts::text(&format!("{} {}?", action.verb(), action.subject()));
    let is_possible = moved.is_none_or(|row| parts::destinations(view, row).next().is_some());
    let content = html! {
        form #confirm .dialog method="post" action="change" {
            h1 { (title) }
            @if is_possible { p { (action.effect()) } }
            @for (name, value) in action.parameters() { input type="hidden" name=(name) value=(value); }
            @if let Action::Pause(_) = action {
                label { "Reason, for the event history" input name="reason" maxlength="200" autofocus; }
            }
            @if let Some(row) = moved { (destination(view, row, is_possible)) }
            div { @if is_possible { button .primary { (action.verb()) } } a .button href=(action.page()) { "Cancel" } }
        }
    };
    Page { title, is_live: false, content }
}

fn destination(view: View<'_>, row: &Assignment, is_possible: bool) -> Markup {
    let id = row.partition.clone().unwrap_or_default();
    let unpin =
        command!("replisome assignment unpin --route {} --topic {} --partition {}", id.route, id.topic, id.partition);
    let is_consistent =
        view.status.routes.iter().any(|route| route.name == id.route && route.spec().options.consistent);
    html! {
        p #owner { @if row.worker.is_empty() { "No worker copies it now." } @else { "Worker " (row.worker) " copies it now." } }
        @if is_possible {
            @if is_consistent { p .notice { "The route has " code { "--consistent on" } ", so all its partitions move." } }
            label {
                "To worker"
                select name="worker" required autofocus {
                    option value="" { "choose one" }
                    @for worker in parts::destinations(view, row) {
                        option value=(worker.id) { (worker.id) " (has " (worker.partitions) ")" }
                    }
                }
            }
        } @else if !row.pinned_to.is_empty() {
            p .notice.warn { (parts::message(&format!("It is pinned to {}. First run {unpin}", row.pinned_to))) }
        } @else {
            p .notice.warn { "It can move only while it is assigned, and to another live worker of its pool." }
        }
    }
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
