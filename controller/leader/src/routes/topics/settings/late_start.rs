//! Finds the compacted topics whose first records a start position leaves out. Blocks.
//!
//! Old events are what an operator means to skip. An old record of a compacted topic is the current value of its key.
//! That also holds for its copies along a chain of routes, whatever their own cleanup policy is.
//!
//! A topic also has a late start if it continues after existing copies that begin late. No operator has chosen that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::command;
use common::ids::{TopicName, TopicPartition};
use common::offsets::StartPosition;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::error::Error;
use model::condition::{Code, Condition};
use tokio::time::Instant;

use super::gap_report::Reporter;
use crate::routes::topics::offsets::partitions_of;
use crate::routes::topics::requests::each;
use crate::routes::topics::view::RouteView;

/// A search by time can be slow, and its result changes only when the source deletes records.
const GOOD_FOR: Duration = Duration::from_secs(60);

pub(crate) type Starts = BTreeMap<TopicPartition, StartPosition>;

/// The topics that have records before their starts, or why that is unknown.
pub(crate) type Cuts = BTreeMap<TopicName, Result<(), Error>>;

/// The last result of a route.
#[derive(Default)]
pub(crate) struct CutCache {
    starts: Starts,
    cuts: Cuts,
    read_at: Option<Instant>,
}

impl CutCache {
    pub fn get(&mut self, source: &dyn ClusterAdmin, starts: Starts) -> &Cuts {
        if starts != self.starts || self.read_at.is_none_or(|time| time.elapsed() >= GOOD_FOR) {
            *self = Self { cuts: cuts(source, &starts), starts, read_at: Some(Instant::now()) };
        }
        &self.cuts
    }
}

/// The late starts that the table has for these topics, unless they are meant to have fewer records.
pub(crate) fn starts_of<'a>(view: &RouteView, compacted: impl Iterator<Item = &'a TopicName>) -> Starts {
    let topics = compacted.filter(|topic| !view.may_keep_less(topic));
    let starts = topics.flat_map(|topic| view.late_starts.range(partitions_of(topic)));
    starts.map(|(partition, start)| (partition.clone(), *start)).collect()
}

pub(crate) fn cuts(source: &dyn ClusterAdmin, starts: &Starts) -> Cuts {
    if starts.is_empty() {
        return Cuts::new();
    }
    let list = |query: fn(StartPosition) -> OffsetQuery| {
        let queries = Vec::from_iter(starts.iter().map(|(partition, start)| (partition.clone(), query(*start))));
        each(source.offsets(&queries), queries.len())
    };
    let log_starts = list(|_| OffsetQuery::Earliest);
    let found = list(|start| match start {
        StartPosition::Earliest => OffsetQuery::Earliest,
        StartPosition::Time(time) => OffsetQuery::Time(time),
        StartPosition::Latest | StartPosition::Offset(_) => OffsetQuery::LastStable,
    });
    let mut cut = BTreeSet::new();
    let mut cuts = Cuts::new();
    for (((partition, start), log_start), found) in starts.iter().zip(log_starts).zip(found) {
        let first_copied = if let StartPosition::Offset(offset) = start { Ok(*offset) } else { found };
        match log_start.and_then(|log_start| Ok(log_start < first_copied?)) {
            Ok(false) => {}
            Ok(true) => _ = cut.insert(partition.topic.clone()),
            Err(error) => _ = cuts.insert(partition.topic.clone(), Err(error)),
        }
    }
    cuts.extend(cut.into_iter().map(|topic| (topic, Ok(()))));
    cuts
}

pub(crate) fn condition(reporter: &Reporter<'_>, cut: &Result<(), Error>) -> Condition {
    let Reporter { view, topic, .. } = *reporter;
    if let Err(error) = cut {
        let detail = format!("the copy of compacted topic {topic} may lack the keys from before its start: {error}");
        return Condition::unknown(Code::StartCutsKeys, detail).on_route(&view.route).on_topic(topic);
    }
    let kind = if view.copies_of_compacted.contains(topic) { "a copy of a compacted topic" } else { "compacted" };
    let detail = format!(
        "topic {topic} is {kind}, and its copy starts after its first record, so keys that were last written before \
         the start are not copied"
    );
    reporter.failed(Code::StartCutsKeys, detail, remedy(reporter))
}

pub(crate) fn is_meant_to_be_whole(view: &RouteView, topic: &TopicName) -> bool {
    view.topics.get(topic).and_then(|row| row.start).unwrap_or(view.settings.start) == StartPosition::Earliest
}

/// The condition of a late start that no operator has chosen.
pub(crate) fn incomplete(reporter: &Reporter<'_>, cut: &Result<(), Error>) -> Condition {
    let Reporter { view, topic, .. } = *reporter;
    if let Err(error) = cut {
        let detail = format!("the copies of topic {topic} may begin later than the source: {error}");
        return Condition::unknown(Code::CopiesIncomplete, detail).on_route(&view.route).on_topic(topic);
    }
    let detail =
        format!("the copies of topic {topic} begin later than the source, so the target lacks its first records");
    reporter.failed(Code::CopiesIncomplete, detail, remedy(reporter))
}

fn remedy(reporter: &Reporter<'_>) -> String {
    let Reporter { view, topic, name, is_mirror } = *reporter;
    let repair = if is_mirror {
        "copy it with another group.id, auto.offset.reset=earliest and --existing-copies copy-again".to_owned()
    } else if view.facts(topic).is_none() {
        "exclude it, and copy it with a route without --start".to_owned()
    } else {
        let resume = command!("replisome topic resume --route {} {} --from-start", view.route, topic);
        format!("if target topic {name} has only these copies, delete it, and when the topic waits: {resume}")
    };
    format!("{repair}; {}", reporter.if_intended())
}

#[cfg(test)]
mod tests {
    use common::config::RouteSettings;

    use super::*;
    use crate::routes::topics::config_keys::CLEANUP_POLICY;
    use crate::routes::topics::view::copies_of_compacted;
    use model::table::ConfigBaseline;
    use model::topology::fixtures::{Table, name};

    fn baseline(copied: &str, pending: Option<&str>) -> ConfigBaseline {
        let policy = |value: &str| (CLEANUP_POLICY.to_owned(), value.to_owned());
        ConfigBaseline {
            copied: [policy(copied)].into(),
            pending: pending.into_iter().map(policy).collect(),
            expired_before_ms: None,
        }
    }

    /// For a new route between these clusters.
    fn copies(table: &Table, source: &str, target: &str) -> String {
        let settings = RouteSettings::new(name(source), name(target), "group".to_owned());
        let topics = copies_of_compacted(table.state(), &settings);
        Vec::from_iter(topics.iter().map(TopicName::as_str)).join(" ")
    }

    #[test]
    fn the_copies_of_a_compacted_topic_are_found_along_a_chain() {
        let mut table = Table::copying(&[("ab", "events later table"), ("bc", "events later"), ("cb", "later")]);
        table.copy("bc", "table", "renamed");
        table.set_baseline("ab", "events", baseline("delete", None));
        table.set_baseline("ab", "later", baseline("delete", Some("compact")));
        table.set_baseline("ab", "table", baseline("compact,delete", None));
        assert_eq!(copies(&table, "b", "c"), "later table");
        assert_eq!(copies(&table, "c", "x"), "later renamed");
        assert_eq!(copies(&table, "a", "c"), "", "nothing feeds the head");
        assert_eq!(copies(&table, "b", "a"), "", "the head has its keys");
    }
}
