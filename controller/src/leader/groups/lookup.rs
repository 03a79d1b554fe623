//! Translates the offsets that an operator names, as those of groups are translated. Blocks.
//!
//! ```text
//!   source answers ──> stored offsets of the route ──> marks, counted and compared records ──> exact
//!   source is lost ──> reports, or checkpoints ──────> marks that the target confirms ─────> exact, or earlier
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::config::ClusterConfig;
use common::identity::CommittedOffset;
use common::ids::{TopicId, TopicName, TopicPartition};
use common::offset_syncs::{OffsetSync, OffsetSyncs};
use common::plural::counted_with;
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::error::{Error, ErrorKind};

use super::scan::{Filters, Scanner};
use super::translate::{Question, Translator};
use crate::leader::clusters::ClusterAccess;
use crate::leader::last_copy::{self, Search, Searches};
use crate::leader::observed::positions::Reached;
use crate::leader::topics::selection::describe;
use crate::state::TopicFacts;

/// How long one read may take, and until when comparisons begin.
const READ_MAX: Duration = Duration::from_secs(2);
const SEARCHING_MAX: Duration = Duration::from_secs(5);

/// How far partitions are copied, and where.
type Copied = BTreeMap<TopicPartition, (i64, OffsetSyncs)>;

/// Offsets of one route, and what the leader knows about them.
pub(crate) struct Lookup {
    pub clusters: (ClusterConfig, ClusterConfig),
    /// The group with the route's own offsets.
    pub group: String,
    pub offsets: Vec<(TopicPartition, i64)>,
    /// Their topics, with the names at the target.
    pub topics: BTreeMap<TopicName, (TopicName, TopicFacts)>,
    pub reached: BTreeMap<TopicPartition, Reached>,
    pub filters: Filters,
}

pub(crate) struct Answer {
    pub target: TopicName,
    pub offset: i64,
    pub inexact: Option<Inexact>,
}

/// Why an application would repeat or miss records.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Inexact {
    #[error("the source has no such offset; this is the end of the copies")]
    NoSuchOffset,
    #[error("records before it are not copied")]
    NotCopied,
    #[error("the search has not ended; records can be read again")]
    Searching,
    #[error("{0}; records can be read again")]
    Earlier(String),
    #[error("{} not at the target", counted_with(*.0, "unread record", ["is", "are"]))]
    Missing(u64),
}

impl Lookup {
    /// The answers by both clusters.
    pub fn search(
        &self,
        access: &dyn ClusterAccess,
        source: &dyn ClusterAdmin,
        target: &dyn ClusterAdmin,
    ) -> Result<Vec<Answer>, Error> {
        let deadline = Instant::now() + SEARCHING_MAX;
        self.check_ids(source, |name, _, facts| (name, facts.source_topic_id))?;
        let stored = source.group_offsets(&self.group)?;
        // The target first: each copy that it has then is before the end of the source.
        let questions = self.questions(target)?;
        let target_ends = offsets(target, &questions, |it| &it.target, OffsetQuery::HighWatermark)?;
        let source_ends = offsets(source, &questions, |it| &it.source, OffsetQuery::HighWatermark)?;
        let source_starts = offsets(source, &questions, |it| &it.source, OffsetQuery::Earliest)?;
        let ends: BTreeMap<_, _> =
            questions.iter().map(|it| &it.source).zip(source_ends.iter().copied().zip(target_ends)).collect();
        let (mut copied, mut without_offset_syncs) = (Copied::new(), BTreeSet::new());
        for (place, offset) in &stored {
            let Some(&(source, target)) = ends.get(place) else { continue };
            let offset_syncs =
                CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata).offset_syncs;
            without_offset_syncs.extend(offset_syncs.is_none().then_some(place));
            // Without a trail, records are compared.
            let offset_syncs = offset_syncs.unwrap_or(OffsetSyncs::at(0, OffsetSync { source, sequence: 0, target }));
            copied.insert(place.clone(), (offset.next_offset.0, offset_syncs));
        }
        let mut translator = Translator::default();
        translator.learn(&copied);
        // The last record before an offset, which can be followed by the end of its transaction.
        let before =
            |question: &Question| [1, 2].map(|back| Question { next: question.next - back, ..question.clone() });
        let asked = questions.iter().zip(source_starts).flat_map(|(question, start)| {
            let before =
                without_offset_syncs.contains(&question.source).then(|| before(question)).into_iter().flatten();
            // A search in what is left of the source would pass the copies of deleted records.
            before.chain([question.clone()]).filter(move |question| question.next >= start)
        });
        let asked: BTreeSet<Question> = asked.collect();
        let connect = || Ok(Scanner::new(access.batch_client(&self.clusters.0, &self.clusters.1)?, READ_MAX));
        translator.search(&asked, target, &self.filters, connect)?;
        translator.compare_rest(&asked, target, deadline);
        let answer = |question: &Question| {
            let (source_end, target_end) = ends[&question.source];
            let deleted = || Inexact::Earlier("the source has deleted this offset".to_owned());
            let mut found =
                answer(&translator, question, if asked.contains(question) { Inexact::Searching } else { deleted() });
            if found.offset == target_end && without_offset_syncs.contains(&question.source) {
                // Other producers can have written behind the last copy.
                let copies =
                    before(question).map(|it| Some(translator.get(&it).ok()??.offset).filter(|at| *at < target_end));
                found =
                    found.at_most(copies.into_iter().flatten().max().map_or(question.target_start, |last| last + 1));
            }
            let found = found.within(target_end);
            Answer { inexact: (question.next > source_end).then_some(Inexact::NoSuchOffset).or(found.inexact), ..found }
        };
        Ok(questions.iter().map(answer).collect())
    }

    /// The answers without the source.
    pub fn estimate(&self, access: &dyn ClusterAccess, target: &dyn ClusterAdmin) -> Result<Vec<Answer>, Error> {
        let questions = self.questions(target)?;
        let ends = offsets(target, &questions, |it| &it.target, OffsetQuery::HighWatermark)?;
        let mut searches = Searches::new();
        for (question, &end) in questions.iter().zip(&ends) {
            let reached = self.reached.get(&question.source);
            let search = reached.and_then(|reached| Search::new(reached.checkpoint(), question.target_start..end));
            searches.extend(search.map(|search| (question.target.clone(), search)));
        }
        let mut client = access.target_reader(&self.clusters.1)?;
        let last_copies = last_copy::find(&mut *client, &mut searches, SEARCHING_MAX);
        let confirmed = |question: &Question| {
            let checkpoint = last_copies.get(&question.target)?.as_ref().ok()?.checkpoint;
            let mark = checkpoint.offset_syncs?.newest;
            let mut offset_syncs = self.reached[&question.source].offset_syncs?;
            offset_syncs.go_back_to(mark);
            offset_syncs.reach(mark);
            Some((question.source.clone(), (checkpoint.next_offset.0, offset_syncs)))
        };
        let mut translator = Translator::default();
        translator.learn(&questions.iter().filter_map(confirmed).collect());
        let estimate = |(question, end): (&Question, i64)| {
            let last_copy = last_copies.get(&question.target);
            let unknown = match last_copy {
                Some(Ok(_)) => Inexact::Earlier("only the source has its exact place".to_owned()),
                Some(Err(error)) => Inexact::Earlier(format!("the target does not confirm its copies: {error}")),
                None if searches.contains_key(&question.target) => Inexact::Searching,
                None => Inexact::Earlier(
                    "only the source has its exact place: the fleet has no checkpoint of the engine batches".to_owned(),
                ),
            };
            let mut found = answer(&translator, question, unknown.clone()).within(end);
            let has_later_copies = matches!(last_copy, Some(Ok(last)) if last.checkpoint.records_beyond > 0);
            if has_later_copies && found.inexact == Some(Inexact::NotCopied) {
                found.inexact = Some(unknown);
            }
            found
        };
        Ok(questions.iter().zip(ends).map(estimate).collect())
    }

    fn questions(&self, target: &dyn ClusterAdmin) -> Result<Vec<Question>, Error> {
        self.check_ids(target, |_, name, facts| (name, facts.target_topic_id))?;
        let question = |(source, next): &(TopicPartition, i64)| {
            let target = TopicPartition::new(self.topics[&source.topic].0.clone(), source.partition);
            Question { source: source.clone(), next: *next, target, target_start: 0, is_shared: false }
        };
        let questions: Vec<Question> = self.offsets.iter().map(question).collect();
        let starts = offsets(target, &questions, |it| &it.target, OffsetQuery::Earliest)?;
        Ok(questions
            .into_iter()
            .zip(starts)
            .map(|(question, target_start)| Question { target_start, ..question })
            .collect())
    }

    /// Refuses a cluster whose topics are not those that were copied. `side` picks its name and its id of a topic.
    fn check_ids(
        &self,
        cluster: &dyn ClusterAdmin,
        side: for<'a> fn(&'a TopicName, &'a TopicName, TopicFacts) -> (&'a TopicName, TopicId),
    ) -> Result<(), Error> {
        let known: BTreeMap<_, _> =
            self.topics.iter().map(|(name, (target, facts))| side(name, target, *facts)).collect();
        for (name, found) in describe(cluster, known.keys().copied())?.0 {
            if found?.is_none_or(|found| found.id.contradicts(known[&name])) {
                return Err(Error::new(
                    ErrorKind::UnknownTopic,
                    format_args!("topic {name} was deleted or created again"),
                ));
            }
        }
        Ok(())
    }
}

impl Answer {
    /// The target can have lost its last records.
    fn within(self, end: i64) -> Self {
        match self.offset > end {
            true => Self { offset: end, inexact: Some(Inexact::Missing(self.offset.abs_diff(end))), ..self },
            false => self,
        }
    }

    /// No copy is known from this offset on.
    fn at_most(self, offset: i64) -> Self {
        let why = || Inexact::Earlier("the end of the copies is not known".to_owned());
        if self.offset > offset { Self { offset, inexact: self.inexact.or_else(|| Some(why())), ..self } } else { self }
    }
}

/// `unknown` is the reason if only a search can tell.
fn answer(translator: &Translator, question: &Question, unknown: Inexact) -> Answer {
    let earlier = |why| (translator.at_least(question).unwrap_or(0), Some(why));
    let (offset, inexact) = match translator.get(question) {
        Ok(Some(found)) => {
            let missing = found.missing + u64::try_from(question.target_start - found.offset).unwrap_or(0);
            let reasons = [
                (!translator.has_copied(&question.source, question.next)).then_some(Inexact::NotCopied),
                (missing > 0).then_some(Inexact::Missing(missing)),
                (!found.is_exact).then(|| Inexact::Earlier("there is too much to compare".to_owned())),
            ];
            (found.offset, reasons.into_iter().flatten().next())
        }
        Ok(None) => earlier(unknown),
        Err(error) => earlier(Inexact::Earlier(error.text)),
    };
    Answer { target: question.target.topic.clone(), offset: offset.max(question.target_start), inexact }
}

fn offsets(
    cluster: &dyn ClusterAdmin,
    questions: &[Question],
    side: fn(&Question) -> &TopicPartition,
    query: OffsetQuery,
) -> Result<Vec<i64>, Error> {
    let places =
        Vec::from_iter(BTreeSet::from_iter(questions.iter().map(side)).into_iter().map(|place| (place.clone(), query)));
    let found: BTreeMap<_, _> = places.iter().map(|(place, _)| place).zip(cluster.offsets(&places)?).collect();
    questions.iter().map(|question| Ok(found[side(question)].clone()?.0)).collect()
}
