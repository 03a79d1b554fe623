//! Information for operators from the last inspection of each route, about conditions that do not stop copying. Kept in memory only,
//! because the next leader finds it again.

use std::collections::{BTreeMap, BTreeSet};

use common::config::RouteSettings;
use common::ids::{RouteName, TopicName};
use kafka_core::error::{Error, ErrorKind};
use model::condition::{Code, Condition, refresh};
use model::table::State;

/// The notes on one route, by source topic.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Notes {
    /// For topics that the source does not have: topics with similar names that it has.
    pub similar: BTreeMap<TopicName, Vec<TopicName>>,
    /// The topics whose first copy has no known obstacle. The table can show them as waiting for a moment.
    pub starting: BTreeSet<TopicName>,
    /// See `excluded_changelogs::find`.
    pub excluded_changelogs: BTreeMap<TopicName, String>,
    /// What is wrong or unknown, each with its route and its topics.
    pub conditions: Vec<Condition>,
}

/// How many similar names are shown.
const SIMILAR_MAX: usize = 3;

impl Notes {
    /// Replaces the conditions about which the fresh ones say something.
    pub(crate) fn refresh(&mut self, fresh: Vec<Condition>) {
        self.conditions = refresh(std::mem::take(&mut self.conditions), fresh);
    }
}

/// Names that an operator may have meant by `name`, the most similar first.
pub fn similar<'a>(name: &TopicName, names: impl Iterator<Item = &'a TopicName>) -> Vec<TopicName> {
    // A third of the letters may differ, or just upper and lower case.
    let distance_max = (name.as_str().len() / 3).max(1);
    let wanted = name.as_str().to_ascii_lowercase();
    let distance = |other: &TopicName| strsim::osa_distance(&wanted, &other.as_str().to_ascii_lowercase());
    let others =
        names.filter(|other| !other.is_internal() && other.as_str().len().abs_diff(wanted.len()) <= distance_max);
    let mut close: Vec<(usize, &TopicName)> =
        others.map(|other| (distance(other), other)).filter(|(distance, _)| *distance <= distance_max).collect();
    close.sort();
    close.into_iter().take(SIMILAR_MAX).map(|(_, other)| other.clone()).collect()
}

/// For a route whose topics cannot be inspected.
pub fn error_condition(state: &State, route: &RouteName, error: &Error) -> Option<Condition> {
    let RouteSettings { source, target, .. } = &state.routes().get(route)?.settings;
    let remedy = match error.kind {
        ErrorKind::Unreachable => {
            format!("make sure that the controllers can reach the brokers of clusters {source} and {target}")
        }
        ErrorKind::Authentication | ErrorKind::Protocol | ErrorKind::Config => {
            format!("correct the client properties of clusters {source} and {target}, or the files that they name")
        }
        ErrorKind::GroupDenied => remedy_for_denied_group(&state.routes()[route].settings),
        ErrorKind::TopicDenied | ErrorKind::ClusterDenied => {
            format!("grant the missing permission to the users of clusters {source} and {target}")
        }
        _ => format!("correct the cause on clusters {source} and {target}"),
    };
    let detail = format!("its topics cannot be inspected: {error}");
    let remedy = format!("{remedy}; assigned partitions are copied meanwhile");
    Some(Condition::failed(Code::InspectionFailed, detail, remedy).on_route(route).with_request_error(error))
}

/// For a source that denies the group in which a route commits its own offsets.
pub fn remedy_for_denied_group(RouteSettings { source, group, .. }: &RouteSettings) -> String {
    format!(
        "grant Read on group {group} at cluster {source}, where the route commits its offsets; or remove the route, and add \
         it with an unused id that the user may read: --group-id ID"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_during_an_outage_ends_and_adds_conditions_and_keeps_the_others() {
        let [mended, harmed, unread] = ["mended", "harmed", "unread"].map(|name| TopicName::new(name).unwrap());
        let loss = |topic: &TopicName| Condition::failed(Code::TargetKeepsLess, "shorter", "").on_topic(topic);
        let mut notes = Notes::default();
        notes.refresh(vec![loss(&mended), loss(&unread)]);
        notes.refresh(vec![loss(&harmed), Condition::cleared(Code::TargetKeepsLess).on_topic(&mended)]);
        assert_eq!(notes.conditions, [loss(&harmed), loss(&unread)]);
    }

    #[test]
    fn a_misspelled_name_is_similar_to_the_one_that_was_meant() {
        let names = ["orders", "orders-eu", "order", "payments", "__consumer_offsets"]
            .map(|name| TopicName::new(name).unwrap());
        let similar = |name: &str| -> Vec<String> {
            similar(&TopicName::new(name).unwrap(), names.iter()).into_iter().map(String::from).collect()
        };
        assert_eq!(similar("ordres"), ["orders", "order"]);
        assert_eq!(similar("Payments"), ["payments"]);
        assert_eq!(similar("inventory"), Vec::<String>::new());
        assert_eq!(similar("__consumer_offset"), Vec::<String>::new());
    }
}
