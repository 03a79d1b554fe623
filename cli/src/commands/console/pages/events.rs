//! The event history, the newest first, with a filter.

use maud::html;
use proto::v1::Event;

use super::{Page, View, parts};
use crate::commands::console::request::query::{Part, Query};
use crate::commands::event::KINDS;
use crate::output::units;

/// Whether an event passes the filter of the page.
pub fn matches(query: &Query, event: &Event) -> bool {
    let is = |key, value: &str| ["", value].contains(&query.get(key));
    let text = query.get("text").to_lowercase();
    let has_text = [&event.text, &place(event), &event.actor].iter().any(|field| field.to_lowercase().contains(&text));
    // A lost worker or an election can explain what has happened to any route.
    let is_of_route = is("route", &event.route) || event.kind == "session";
    is("kind", &event.kind) && is_of_route && has_text
}

/// Such as `west-east/orders/3`.
fn place(event: &Event) -> String {
    let partition = event.partition.map(|partition| partition.to_string()).unwrap_or_default();
    Vec::from_iter([&*event.route, &*event.topic, &*partition].into_iter().filter(|part| !part.is_empty())).join("/")
}

pub fn page(view: View<'_>, events: &Part<Event>) -> Page {
    let [kind, route, text] = ["kind", "route", "text"].map(|key| view.query.get(key));
    // A route that was removed still has events.
    let mut routes = Vec::from_iter(view.status.routes.iter().map(|route| route.name.as_str()));
    routes.extend(Some(route).filter(|route| !route.is_empty() && !routes.contains(route)));
    let row = |event: &Event| {
        let time = units::time(event.time_ms);
        html! {
            td { time datetime=(time) title={ "revision " (event.revision) } { (time.split('.').next().unwrap_or_default().replace('T', " ")) } }
            td { span .tag { (event.kind) } }
            td { (units::text(&place(event))) }
            td .detail { (parts::text(&units::text(&event.actor))) }
            td .prose { (parts::message(&event.text)) }
        }
    };
    let content = html! {
        (parts::heading(&[], "Events", html! {}))
        form #filter action="events" {
            label { "Kind" select name="kind" { option value="" { "all" } @for one in KINDS { option selected[one == kind] { (one) } } } }
            label { "Route" select name="route" { option value="" { "all" } @for one in routes { option selected[one == route] { (one) } } } }
            label { "Text" input type="search" name="text" value=(text); }
            button { "Filter" }
        }
        section #events .cards { (parts::table(view, &["Time (UTC)", "Kind", "Where", "Actor", "What"], events, html! { "No event matches." }, row)) }
    };
    Page::live("Events", content)
}
