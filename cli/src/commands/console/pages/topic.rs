//! One topic of a route, with its partitions.

use maud::html;
use proto::v1::{Assignment, Topic};

use super::{Page, View, parts};
use crate::commands::console::request::query::{Part, link};
use crate::output::switched::shown_state;

pub fn page(view: View<'_>, topic: &Topic, partitions: &Part<Assignment>) -> Page {
    let lag = parts::lag(topic.lag, topic.lag_records, &topic.lag_state);
    let state = shown_state(&topic.state, topic.switched || topic.route_switched);
    let beside = html! { (parts::state(state)) span .aside { "copied to " (topic.target_topic) " · lag " (lag) } };
    let content = html! {
        (parts::heading(&[(&topic.route, link("route", &[("route", &topic.route)]))], &topic.topic, beside))
        @if let Some(reason) = &topic.reason { p #reason .notice.warn { (parts::message(&reason.text)) } }
        (parts::partitions(view, partitions))
    };
    Page::live(&topic.topic, content)
}
