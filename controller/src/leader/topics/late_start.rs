//! Finds the compacted topics whose first records a start position leaves out. Blocks.
//!
//! Old events are what an operator means to skip. An old record of a compacted topic is the current value of its key.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::command;
use common::ids::{TopicName, TopicPartition};
use common::offsets::StartPosition;
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::error::Error;
use tokio::time::Instant;

use super::create::each;
use super::gap_report::Reporter;
use super::observe::partitions_of;
use super::view::RouteView;
use crate::condition::{Code, Condition};

/// A search by time can be slow, and its result changes only when the source deletes records.
const GOOD_FOR: Duration = Duration::from_secs(60);

pub(crate) type Starts = BTreeMap<TopicPartition, StartPosition>;

/// The topics that have records before their starts, or why that is unknown.
pub(crate) type Cuts = BTreeMap<TopicName, Result<(), Error>>;

/// The last result of a route.
#[derive(Default)]
pub(super) struct CutCache {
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
    let Reporter { view, topic, name, is_mirror } = *reporter;
    if let Err(error) = cut {
        let detail = format!("the copy of compacted topic {topic} may lack the keys from before its start: {error}");
        return Condition::unknown(Code::StartCutsKeys, detail).on_route(&view.route).on_topic(topic);
    }
    let detail = format!(
        "topic {topic} is compacted, and its copy starts after its first record, so keys that were last written before \
         the start are not copied"
    );
    let repair = if is_mirror {
        "copy it with another group.id and auto.offset.reset=earliest".to_owned()
    } else if view.facts(topic).is_none() {
        "exclude it, and copy it with a route without --start".to_owned()
    } else {
        let resume = command!("replisome topic resume --route {} {} --from-start", view.route, topic);
        format!("if target topic {name} has only these copies, delete it, and when the topic waits: {resume}")
    };
    reporter.failed(Code::StartCutsKeys, detail, format!("{repair}; {}", reporter.if_intended()))
}
