//! Translates offsets of the source to offsets of the target. Most are known from marks. The others need a search, which blocks.
//!
//! - A result is exact or earlier. What cannot be read is an error, and what does not fit into this sync is not known yet.
//! - Searches get a limited time in each sync, so that a slow partition does not delay the groups of others for long.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::offset_syncs::{OffsetSync, OffsetSyncs};
use kafka::batch::ProducerSequence;
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::error::Error;

use super::offset_map::{Mapping, OffsetMap};
use super::scan::{Filters, Match, Scanner};
use crate::leader::topics::configs::is_compacted;

/// For how long searches begin in one sync: first ones, and repeated ones.
const SEARCHING_MAX: Duration = Duration::from_secs(3);
const REPEATING_MAX: Duration = Duration::from_millis(500);
/// When a comparison is repeated. Compaction can change its result.
const COMPARE_EVERY: Duration = Duration::from_secs(30);
/// For how long a partition is left alone after a failed search.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// An offset of a source partition.
type Key = (TopicPartition, i64);

/// An offset to translate.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Question {
    pub source: TopicPartition,
    pub next: i64,
    pub target: TopicPartition,
    /// The first available offset of the target partition.
    pub target_start: i64,
    /// Whether other routes write the target partition. The result is then after their records, at the next copy.
    pub is_shared: bool,
}

/// The translation of an offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Translation {
    /// The place of the next record. The target may have deleted it.
    pub offset: i64,
    /// False if there was too much to compare. The offset is then an earlier one.
    pub is_exact: bool,
    /// How many unread records the target lacks, apart from those that it has deleted from this offset on.
    pub missing: u64,
}

#[derive(Default)]
pub(super) struct Translator {
    /// Has its own connections, so it exists only while a translation needs a search.
    scanner: Option<Scanner>,
    places: BTreeMap<TopicPartition, OffsetMap>,
    searched: BTreeMap<Key, Searched>,
    /// The partitions whose last search has failed, and when.
    failed: BTreeMap<TopicPartition, (Error, Instant)>,
    /// The partition at which the time of the last sync ran out. The next sync begins after it.
    turn: Option<TopicPartition>,
}

struct Searched {
    found: Translation,
    /// When to search again. A count never changes.
    due: Option<Instant>,
}

impl Question {
    fn key(&self) -> Key {
        (self.source.clone(), self.next)
    }
}

impl Translation {
    fn at(offset: i64) -> Self {
        Self { offset, is_exact: true, missing: 0 }
    }
}

impl Searched {
    fn compared(found: Translation) -> Self {
        Self { found, due: Some(Instant::now() + COMPARE_EVERY) }
    }
}

impl Translator {
    /// Learns from the stored offsets of the route.
    pub fn learn(&mut self, stored: &BTreeMap<TopicPartition, (i64, OffsetSyncs)>) {
        self.places.retain(|place, _| stored.contains_key(place));
        let mut unchanged = BTreeSet::new();
        for (place, (next_offset, offset_syncs)) in stored {
            if self.places.entry(place.clone()).or_default().learn(*next_offset, offset_syncs) {
                unchanged.insert(place);
            }
        }
        self.searched.retain(|(place, _), _| unchanged.contains(place));
    }

    /// Whether everything before this source offset is copied.
    pub fn has_copied(&self, source: &TopicPartition, next: i64) -> bool {
        self.places.get(source).is_some_and(|places| places.has_copied(next))
    }

    /// The first and the newest mark of a partition.
    pub fn marks(&self, source: &TopicPartition) -> Option<(OffsetSync, OffsetSync)> {
        self.places.get(source)?.ends()
    }

    /// The translation of an offset. `None` if it is not known yet.
    pub fn get(&self, question: &Question) -> Result<Option<Translation>, Error> {
        match (self.place(question), self.searched.get(&question.key())) {
            (Mapping::At(offset), _) => Ok(Some(Translation::at(offset))),
            (_, Some(searched)) => Ok(Some(searched.found)),
            (_, None) => self.failed.get(&question.source).map_or(Ok(None), |(error, _)| Err(error.clone())),
        }
    }

    /// Searches for as many of these offsets as there is time for, and forgets all others.
    pub fn search(
        &mut self,
        questions: &BTreeSet<Question>,
        admin: &dyn ClusterAdmin,
        filters: &Filters,
        connect: impl FnOnce() -> Result<Scanner, Error>,
    ) -> Result<(), Error> {
        let open: BTreeMap<Key, &Question> = questions
            .iter()
            .filter(|question| matches!(self.place(question), Mapping::Between(..) | Mapping::Before(_)))
            .map(|question| (question.key(), question))
            .collect();
        self.searched.retain(|key, _| open.contains_key(key));
        self.failed.retain(|place, _| open.keys().any(|(source, _)| source == place));
        let scanner = self.scanner.take();
        if open.is_empty() {
            return Ok(());
        }
        let mut search = Search { scanner: scanner.map_or_else(connect, Ok)?, admin };
        search.scanner.filters.clone_from(filters);
        let now = Instant::now();
        let (mut new, mut due) = (Vec::new(), Vec::new());
        for (key, question) in open {
            match self.searched.get(&key) {
                None => new.push(question),
                Some(searched) => due.extend(searched.due.filter(|due| *due <= now).map(|due| (due, question))),
            }
        }
        let served = new.partition_point(|question| Some(&question.source) <= self.turn.as_ref());
        new.rotate_left(served);
        due.sort();
        self.turn = self.search_for(SEARCHING_MAX, new, &mut search);
        self.search_for(REPEATING_MAX, due.into_iter().map(|(_, question)| question).collect(), &mut search);
        self.scanner.insert(search.scanner).forget();
        Ok(())
    }

    /// Finds the offsets for which too many records had to be counted, by their timestamps and their content. Call it after `search`.
    pub fn compare_rest(&mut self, questions: &BTreeSet<Question>, admin: &dyn ClusterAdmin, deadline: Instant) {
        let Some(scanner) = self.scanner.take() else { return };
        let mut search = Search { scanner, admin };
        for question in questions.iter().take_while(|_| Instant::now() < deadline) {
            let (Mapping::Between(_, after), Ok(None)) = (self.place(question), self.get(question)) else { continue };
            let from = self.at_least(question).unwrap_or(question.target_start);
            match search.compare_between(question, from, after) {
                Ok(found) => drop(self.searched.insert(question.key(), Searched::compared(found))),
                Err(error) => drop(self.failed.insert(question.source.clone(), (error, Instant::now()))),
            }
        }
    }

    /// See `OffsetMap::at_least`.
    pub fn at_least(&self, question: &Question) -> Option<i64> {
        self.places.get(&question.source)?.at_least(question.next)
    }

    /// Searches in this order until the time is up. Returns the partition at which that happened.
    fn search_for(
        &mut self,
        time: Duration,
        questions: Vec<&Question>,
        search: &mut Search<'_>,
    ) -> Option<TopicPartition> {
        let deadline = Instant::now() + time;
        for question in questions {
            if self.failed.get(&question.source).is_some_and(|(_, at)| at.elapsed() < RETRY_AFTER) {
                continue;
            }
            let found = match self.place(question) {
                Mapping::Between(before, after) => {
                    let places = self.places.get_mut(&question.source).expect("the marks are from there");
                    search.count(question, places, (before, after), deadline)
                }
                Mapping::Before(first) => search.compare_before(question, first).map(Searched::compared).map(Some),
                Mapping::At(_) | Mapping::Unknown => Ok(None),
            };
            match found {
                Ok(searched) => {
                    self.failed.remove(&question.source);
                    self.searched.extend(searched.map(|searched| (question.key(), searched)));
                }
                Err(error) => drop(self.failed.insert(question.source.clone(), (error, Instant::now()))),
            }
            if Instant::now() > deadline {
                return Some(question.source.clone());
            }
        }
        None
    }

    fn place(&self, question: &Question) -> Mapping {
        match self.places.get(&question.source) {
            Some(places) if question.is_shared => places.of_next_copy(question.next),
            Some(places) => places.of(question.next),
            None => Mapping::Unknown,
        }
    }
}

/// Reads records of both clusters to translate an offset.
struct Search<'a> {
    scanner: Scanner,
    /// Of the target.
    admin: &'a dyn ClusterAdmin,
}

impl Search<'_> {
    /// Counts the records from a mark on. `None` if there is too much to count at once; the next count continues.
    fn count(
        &mut self,
        question: &Question,
        places: &mut OffsetMap,
        (before, after): (OffsetSync, OffsetSync),
        deadline: Instant,
    ) -> Result<Option<Searched>, Error> {
        let Question { source, next, target, .. } = question;
        let counted = self.scanner.count(source, before.source..*next, Some(deadline))?;
        if counted.has_gaps || places.hides_sequences {
            // The source had more records when they were copied, or the target does not show which are ours. The next
            // one is behind those that were counted.
            let first = before.target + counted.records.cast_signed();
            return self.compare_between(question, first, after).map(Searched::compared).map(Some);
        }
        let sequence = before.sequence + counted.records;
        let number = ProducerSequence { producer: places.producer, sequence };
        let offset = match places.mark_after(sequence) {
            _ if !question.is_shared => self.scanner.find_number(target, number, (before, after))?,
            Some(after) => self.scanner.find_number_among_others(target, number, (before, after))?,
            None => {
                // The next copy does not exist yet. Until then, this mark is the result.
                places.add(OffsetSync { source: counted.until, sequence, target: after.target });
                return Ok(None);
            }
        };
        if counted.until > before.source {
            places.add(OffsetSync { source: counted.until, sequence, target: offset });
        }
        Ok((counted.until == *next).then_some(Searched { found: Translation::at(offset), due: None }))
    }

    /// Searches for a record that this route has copied, from a target offset up to a mark.
    fn compare_between(&mut self, question: &Question, from: i64, after: OffsetSync) -> Result<Translation, Error> {
        let from = from.max(question.target_start);
        let (matched, offset) = match self.find(question, from, after)? {
            Match::At { source, target } => (source, target),
            Match::None => (after.source, after.target),
            Match::Unknown => return Ok(Translation { is_exact: false, ..Translation::at(from) }),
        };
        let unread = first_needed(question, (matched, offset), self.admin)?;
        let missing = self.scanner.count(&question.source, unread..matched, None)?.records;
        Ok(Translation { missing, ..Translation::at(offset) })
    }

    /// Searches for a record before the first known mark. Another engine or tool may have copied it, or nobody.
    fn compare_before(&mut self, question: &Question, first: OffsetSync) -> Result<Translation, Error> {
        let found = self.find(question, question.target_start, first)?;
        let (unread, offset) = match found {
            Match::At { source, target } => (first_needed(question, (source, target), self.admin)?, target),
            Match::None => (question.next, first.target),
            Match::Unknown => (question.next, question.target_start),
        };
        let counted = self.scanner.count(&question.source, unread..first.source, None)?;
        // If there is too much to count and no sign of a copy, each further offset counts as a record.
        let rest = if matches!(found, Match::At { .. }) { 0 } else { first.source.abs_diff(counted.until) };
        let missing = (counted.records + rest).saturating_sub(first.target.abs_diff(offset));
        Ok(Translation { offset, is_exact: found != Match::Unknown, missing })
    }

    /// Finds the first unread record at the target, from an offset up to a mark. Its timestamp tells where to begin.
    fn find(&mut self, question: &Question, from: i64, end: OffsetSync) -> Result<Match, Error> {
        let Question { source, next, target, .. } = question;
        let unread = (source, *next..end.source);
        if from < end.target
            && let Some(time @ 0..) = self.scanner.least_time(source, *next..end.source)?
            && let Some(since) = self.admin.offsets(&[(target.clone(), OffsetQuery::Time(time))])?.pop().transpose()?
            && since.0 > from
        {
            let found = self.scanner.find_record(unread.clone(), (target, since.0..end.target))?;
            // If the target sets the timestamps, earlier records can be before that time.
            if let Match::At { source: matched, .. } = found
                && (!self.scanner.has_append_time(target, since.0..end.target)?
                    || self.scanner.count(source, *next..matched, None)?.records == 0)
            {
                return Ok(found);
            }
        }
        self.scanner.find_record(unread, (target, from..end.target))
    }
}

/// The first source offset that a group needs. `source` and `target` are the offsets of its first unread record that the target has.
/// The group does not need the records before that one if compaction has replaced them.
fn first_needed(question: &Question, (source, target): (i64, i64), admin: &dyn ClusterAdmin) -> Result<i64, Error> {
    let is_replaced = source > question.next
        && target > question.target_start
        && is_compacted(&admin.topic_configs(std::slice::from_ref(&question.target.topic))?.remove(0)?);
    Ok(if is_replaced { source } else { question.next })
}
