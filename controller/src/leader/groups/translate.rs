//! Translates source offsets to target offsets. Most follow from the offset syncs in an `OffsetMap`. The others need a
//! blocking search: a *count* of source records, which gives the sequence of the copy, or a *comparison* of records.
//!
//! - A result is exact or too early, never too late. A failed fetch is an error. An unfinished search has no result.
//! - Each round has a time limit for searches, so that a slow partition does not delay the other groups for long.
//!
//! A *route* replicates topics from a source cluster to a target cluster. An *offset sync* pairs a source offset with
//! its target offset and its *sequence*, the number of records copied before it. A *round* is one periodic translation
//! of all its groups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::offset_syncs::{OffsetSync, OffsetSyncs};
use common::record_rules::RuleHistory;
use kafka::batch::ProducerSequence;
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::error::Error;

use super::offset_map::{Mapping, OffsetMap};
use super::scan::{Filters, Match, RecordCount, Scanner};
use crate::leader::topics::configs::is_compacted;

/// After this time, a round starts no further search for a new offset.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(3);
/// After repeating comparisons for this time, a round repeats no further one.
const REFRESH_TIME_MAX: Duration = Duration::from_millis(500);
/// How often a comparison is repeated, because compaction can change its result.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// How long a partition is not searched after a failed search.
const RETRY_BACKOFF: Duration = Duration::from_secs(10);
/// How often the target is searched for records that a match has skipped. With records in random order, each search
/// halves their number on average.
const SKIPPED_SEARCHES_MAX: usize = 16;

/// An offset of a source partition.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SourceOffset {
    partition: TopicPartition,
    offset: i64,
}

/// How far a route has copied a partition.
pub(crate) struct CopyProgress {
    /// All records before this source offset are copied.
    pub next_offset: i64,
    pub offset_syncs: OffsetSyncs,
    pub rules: RuleHistory,
}

/// An offset to translate.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct TranslationRequest {
    pub source: TopicPartition,
    pub source_offset: i64,
    pub target: TopicPartition,
    /// The log start offset of the target partition.
    pub target_start: i64,
    /// Whether other routes write the target partition. The result is then after their records, at the next copy.
    pub is_shared: bool,
}

/// The translation of an offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Translation {
    /// The target offset of the next record to read. The target may have deleted that record.
    pub offset: i64,
    /// False if the comparison has reached its byte limit. The offset is then an earlier one.
    pub is_exact: bool,
    /// How many unread records the target lacks, apart from those that it has deleted from this offset on.
    pub missing: u64,
}

#[derive(Default)]
pub(crate) struct Translator {
    /// The scanner has its own connections, so it exists only while a translation needs a search.
    scanner: Option<Scanner>,
    offset_maps: BTreeMap<TopicPartition, OffsetMap>,
    results: BTreeMap<SourceOffset, SearchResult>,
    /// The partitions whose last search has failed.
    failures: BTreeMap<TopicPartition, SearchFailure>,
    /// The partition at which the time of the last round ran out. The next round begins after it.
    interrupted_at: Option<TopicPartition>,
}

struct SearchFailure {
    error: Error,
    failed_at: Instant,
}

struct SearchResult {
    translation: Translation,
    /// When to repeat a comparison. `None` for a count, whose result never changes.
    refresh_at: Option<Instant>,
}

impl TranslationRequest {
    fn key(&self) -> SourceOffset {
        SourceOffset { partition: self.source.clone(), offset: self.source_offset }
    }
}

impl Translation {
    fn at(offset: i64) -> Self {
        Self { offset, is_exact: true, missing: 0 }
    }
}

impl SearchResult {
    fn compared(translation: Translation) -> Self {
        Self { translation, refresh_at: Some(Instant::now() + REFRESH_INTERVAL) }
    }
}

impl Translator {
    /// Adds the route's newest offset syncs, and drops the search results that they invalidate.
    pub fn update(&mut self, progress: &BTreeMap<TopicPartition, CopyProgress>) {
        self.offset_maps.retain(|partition, _| progress.contains_key(partition));
        let mut valid_partitions = BTreeSet::new();
        for (partition, CopyProgress { next_offset, offset_syncs, rules }) in progress {
            let offset_map = self.offset_maps.entry(partition.clone()).or_default();
            let results_stay_valid = offset_map.update(*next_offset, offset_syncs);
            if results_stay_valid && offset_map.rules == *rules {
                valid_partitions.insert(partition);
            }
            offset_map.rules = rules.clone();
        }
        self.results.retain(|key, _| valid_partitions.contains(&key.partition));
    }

    /// Whether everything before this source offset is copied.
    pub fn has_copied(&self, source: &TopicPartition, source_offset: i64) -> bool {
        self.offset_maps.get(source).is_some_and(|offset_map| offset_map.has_copied(source_offset))
    }

    pub fn first_sync(&self, source: &TopicPartition) -> Option<OffsetSync> {
        self.offset_maps.get(source)?.first_sync()
    }

    pub fn newest_sync(&self, source: &TopicPartition) -> Option<OffsetSync> {
        self.offset_maps.get(source)?.newest_sync()
    }

    /// See `OffsetMap::exclusive_ranges`.
    pub fn exclusive_ranges(&self, source: &TopicPartition) -> Vec<Range<i64>> {
        self.offset_maps.get(source).map(OffsetMap::exclusive_ranges).unwrap_or_default()
    }

    /// The translation of an offset. `None` if it is not known yet.
    pub fn get(&self, request: &TranslationRequest) -> Result<Option<Translation>, Error> {
        match (self.locate(request), self.results.get(&request.key())) {
            (Mapping::At(offset), _) => Ok(Some(Translation::at(offset))),
            (_, Some(result)) => Ok(Some(result.translation)),
            (_, None) => self.failures.get(&request.source).map_or(Ok(None), |failure| Err(failure.error.clone())),
        }
    }

    /// Searches for as many of these offsets as the time limit allows. Drops the results for offsets that are no longer
    /// requested. `admin` is the client of the target.
    pub fn search(
        &mut self,
        requests: &BTreeSet<TranslationRequest>,
        admin: &dyn ClusterAdmin,
        filters: &Filters,
        connect: impl FnOnce() -> Result<Scanner, Error>,
    ) -> Result<(), Error> {
        let unresolved: BTreeMap<SourceOffset, &TranslationRequest> = requests
            .iter()
            .filter(|request| matches!(self.locate(request), Mapping::Between(..) | Mapping::Before(_)))
            .map(|request| (request.key(), request))
            .collect();
        self.results.retain(|key, _| unresolved.contains_key(key));
        self.failures.retain(|partition, _| unresolved.keys().any(|key| key.partition == *partition));
        let scanner = self.scanner.take();
        if unresolved.is_empty() {
            return Ok(());
        }
        let mut search = Search { scanner: scanner.map_or_else(connect, Ok)?, admin };
        search.scanner.filters.clone_from(filters);
        let now = Instant::now();
        let mut new_requests = Vec::new();
        let mut refreshes = Vec::new();
        for (key, request) in unresolved {
            let Some(result) = self.results.get(&key) else {
                new_requests.push(request);
                continue;
            };
            if let Some(refresh_at) = result.refresh_at
                && refresh_at <= now
            {
                refreshes.push((refresh_at, request));
            }
        }
        let resume_index =
            new_requests.partition_point(|request| Some(&request.source) <= self.interrupted_at.as_ref());
        new_requests.rotate_left(resume_index);
        refreshes.sort();
        self.interrupted_at = self.search_with_time_limit(SEARCH_TIME_MAX, new_requests, &mut search);
        self.search_with_time_limit(
            REFRESH_TIME_MAX,
            refreshes.into_iter().map(|(_, request)| request).collect(),
            &mut search,
        );
        search.scanner.clear_cache();
        self.scanner = Some(search.scanner);
        Ok(())
    }

    /// Translates the offsets whose counts `search` has not finished, by comparing records instead.
    pub fn compare_remaining(
        &mut self,
        requests: &BTreeSet<TranslationRequest>,
        admin: &dyn ClusterAdmin,
        deadline: Instant,
    ) {
        let Some(scanner) = self.scanner.take() else { return };
        let mut search = Search { scanner, admin };
        for request in requests.iter().take_while(|_| Instant::now() < deadline) {
            let (Mapping::Between(_, after), Ok(None)) = (self.locate(request), self.get(request)) else { continue };
            let from = self.lower_bound(request).unwrap_or(request.target_start);
            let rules = &self.offset_maps[&request.source].rules;
            match search.scanner.use_rules(rules).and_then(|()| search.compare_between(request, from, after)) {
                Ok(translation) => {
                    self.results.insert(request.key(), SearchResult::compared(translation));
                }
                Err(error) => self.record_failure(request, error),
            }
        }
    }

    /// A target offset at or before the translation, computed without a search.
    pub fn lower_bound(&self, request: &TranslationRequest) -> Option<i64> {
        self.offset_maps.get(&request.source)?.lower_bound(request.source_offset)
    }

    /// Searches in this order until the time is up. Returns the partition at which that happened.
    fn search_with_time_limit(
        &mut self,
        time: Duration,
        requests: Vec<&TranslationRequest>,
        search: &mut Search<'_>,
    ) -> Option<TopicPartition> {
        let deadline = Instant::now() + time;
        for request in requests {
            if self.failures.get(&request.source).is_some_and(|failure| failure.failed_at.elapsed() < RETRY_BACKOFF) {
                continue;
            }
            match self.search_one(request, search, deadline) {
                Ok(result) => {
                    self.failures.remove(&request.source);
                    if let Some(result) = result {
                        self.results.insert(request.key(), result);
                    }
                }
                Err(error) => self.record_failure(request, error),
            }
            if Instant::now() > deadline {
                return Some(request.source.clone());
            }
        }
        None
    }

    fn search_one(
        &mut self,
        request: &TranslationRequest,
        search: &mut Search<'_>,
        deadline: Instant,
    ) -> Result<Option<SearchResult>, Error> {
        let mapping = self.locate(request);
        let Some(offset_map) = self.offset_maps.get_mut(&request.source) else { return Ok(None) };
        search.scanner.use_rules(&offset_map.rules)?;
        let compared = match mapping {
            Mapping::Between(before, after) if before.source >= offset_map.rules.known_from() => {
                return search.count(request, offset_map, before, after, deadline);
            }
            Mapping::Between(before, after) => search.compare_between(request, before.target, after)?,
            Mapping::Before(first) => search.compare_before(request, first)?,
            Mapping::At(_) | Mapping::Unknown => return Ok(None),
        };
        Ok(Some(SearchResult::compared(compared)))
    }

    fn record_failure(&mut self, request: &TranslationRequest, error: Error) {
        self.failures.insert(request.source.clone(), SearchFailure { error, failed_at: Instant::now() });
    }

    fn locate(&self, request: &TranslationRequest) -> Mapping {
        match self.offset_maps.get(&request.source) {
            Some(offset_map) if request.is_shared => offset_map.locate_next_copy(request.source_offset),
            Some(offset_map) => offset_map.locate(request.source_offset),
            None => Mapping::Unknown,
        }
    }
}

/// Reads records of both clusters to translate an offset.
struct Search<'a> {
    scanner: Scanner,
    /// The admin client of the target.
    admin: &'a dyn ClusterAdmin,
}

impl Search<'_> {
    /// Counts the source records from `before` to the requested offset, and finds the resulting sequence at the target.
    /// Returns `None` for a partial count, which adds an offset sync at which the next call continues.
    fn count(
        &mut self,
        request: &TranslationRequest,
        offset_map: &mut OffsetMap,
        before: OffsetSync,
        after: OffsetSync,
        deadline: Instant,
    ) -> Result<Option<SearchResult>, Error> {
        let TranslationRequest { source, source_offset, target, .. } = request;
        let mut count = RecordCount { records: 0, until: before.source, has_gaps: false };
        if before.sequence < after.sequence {
            count = self.scanner.count(source, before.source..*source_offset, Some(deadline))?;
        }
        if before.sequence + count.records == after.sequence {
            // No further record was copied. A filter can have dropped millions, and they need not be read.
            count.until = *source_offset;
        }
        if count.has_gaps || offset_map.hides_sequences {
            // Either the source has lost records since they were copied, or the target does not return sequences. So
            // the count gives only a lower bound for a comparison.
            let first = before.target + count.records.cast_signed();
            return self.compare_between(request, first, after).map(SearchResult::compared).map(Some);
        }
        let sequence = before.sequence + count.records;
        let producer_sequence = ProducerSequence { producer: offset_map.producer, sequence };
        let offset = match offset_map.sync_after(sequence) {
            _ if !request.is_shared => self.scanner.find_sequence(target, producer_sequence, before, after)?,
            Some(after) => self.scanner.find_sequence_in_shared(target, producer_sequence, before, after)?,
            None => {
                // The next copy does not exist yet. Until it does, this offset sync gives the result.
                offset_map.add(OffsetSync { source: count.until, sequence, target: after.target });
                return Ok(None);
            }
        };
        if count.until > before.source {
            offset_map.add(OffsetSync { source: count.until, sequence, target: offset });
        }
        Ok((count.until == *source_offset)
            .then_some(SearchResult { translation: Translation::at(offset), refresh_at: None }))
    }

    /// Compares records that this route has copied, from the target offset `from` up to an offset sync.
    fn compare_between(
        &mut self,
        request: &TranslationRequest,
        from: i64,
        after: OffsetSync,
    ) -> Result<Translation, Error> {
        let from = from.max(request.target_start);
        let (matched, offset) = match self.find_first_unread(request, from, after)? {
            Match::At { source, target } => (source, target),
            Match::None => (after.source, after.target),
            Match::Unknown => return Ok(Translation { is_exact: false, ..Translation::at(from) }),
        };
        let unread = first_needed_offset(request, matched, offset, self.admin)?;
        let missing = self.scanner.count(&request.source, unread..matched, None)?.records;
        Ok(Translation { missing, ..Translation::at(offset) })
    }

    /// Compares records before the first offset sync. They were copied without offset syncs, or not at all.
    fn compare_before(&mut self, request: &TranslationRequest, first: OffsetSync) -> Result<Translation, Error> {
        let found = self.find_first_unread(request, request.target_start, first)?;
        let (unread, offset) = match found {
            Match::At { source, target } => (first_needed_offset(request, source, target, self.admin)?, target),
            Match::None if self.are_all_replaced(request, first)? => return Ok(Translation::at(first.target)),
            Match::None => (request.source_offset, first.target),
            Match::Unknown => (request.source_offset, request.target_start),
        };
        let count = self.scanner.count(&request.source, unread..first.source, None)?;
        // If the count is partial and no copy was found, each uncounted offset is taken to be a record, unless a filter
        // may have dropped it.
        let uncounted = if matches!(found, Match::At { .. }) || self.scanner.has_record_filter() {
            0
        } else {
            first.source.abs_diff(count.until)
        };
        let mut missing = (count.records + uncounted).saturating_sub(first.target.abs_diff(offset));
        // Other records at the target, such as stranded ones, lower that difference, but replace no unread record.
        if let Match::At { source: matched, .. } = found
            && matched.abs_diff(unread) > missing
        {
            missing = missing.max(self.count_skipped(request, unread..matched, offset + 1..first.target)?);
        }
        Ok(Translation { offset, is_exact: found != Match::Unknown, missing })
    }

    /// Whether a compacted target has a later record for each unread one before the first offset sync. Only the keys tell
    /// originals that the cleaner has replaced from records that were never copied.
    fn are_all_replaced(&mut self, request: &TranslationRequest, first: OffsetSync) -> Result<bool, Error> {
        let TranslationRequest { source, source_offset, target, .. } = request;
        if first_needed_offset(request, first.source, first.target, self.admin)? < first.source {
            return Ok(false);
        }
        let end = self.admin.offsets(&[(target.clone(), OffsetQuery::LastStable)])?.remove(0)?;
        self.scanner.has_all_keys(source, *source_offset..first.source, target, first.target..end.0.max(first.target))
    }

    /// Counts the unread source records before a match, up to the first one that the target has after that match. The
    /// target can have such a record if the match is too early, because the topic has equal records.
    fn count_skipped(
        &mut self,
        request: &TranslationRequest,
        mut source_offsets: Range<i64>,
        mut target_offsets: Range<i64>,
    ) -> Result<u64, Error> {
        for _ in 0..SKIPPED_SEARCHES_MAX {
            let found = self.scanner.find_record(
                &request.source,
                source_offsets.clone(),
                &request.target,
                target_offsets.clone(),
            )?;
            let Match::At { source, target } = found else { break };
            source_offsets.end = source;
            target_offsets.start = target + 1;
        }
        Ok(self.scanner.count(&request.source, source_offsets, None)?.records)
    }

    /// Finds the first unread record at the target, from the offset `from` up to an offset sync. A ListOffsets request
    /// by timestamp narrows the range first.
    fn find_first_unread(&mut self, request: &TranslationRequest, from: i64, end: OffsetSync) -> Result<Match, Error> {
        let TranslationRequest { source, source_offset, target, .. } = request;
        let unread_offsets = *source_offset..end.source;
        if from < end.target
            && let Some(time @ 0..) = self.scanner.min_timestamp(source, unread_offsets.clone())?
            && let Some(offset_for_time) =
                self.admin.offsets(&[(target.clone(), OffsetQuery::Time(time))])?.pop().transpose()?
            && offset_for_time.0 > from
        {
            let found =
                self.scanner.find_record(source, unread_offsets.clone(), target, offset_for_time.0..end.target)?;
            // With `LogAppendTime`, copies of earlier unread records can be before `offset_for_time`. The match then counts
            // only if no unread record precedes it at the source.
            if let Match::At { source: matched, .. } = found
                && (!self.scanner.has_append_time(target, offset_for_time.0..end.target)?
                    || self.scanner.count(source, *source_offset..matched, None)?.records == 0)
            {
                return Ok(found);
            }
        }
        self.scanner.find_record(source, unread_offsets, target, from..end.target)
    }
}

/// The source offset from which records count as missing. `source` and `target` are the offsets of the group's first
/// unread record that the target has. Unread records before it are not missing if compaction has replaced them.
fn first_needed_offset(
    request: &TranslationRequest,
    source: i64,
    target: i64,
    admin: &dyn ClusterAdmin,
) -> Result<i64, Error> {
    let is_replaced = source > request.source_offset
        && target > request.target_start
        && is_compacted(&admin.topic_configs(std::slice::from_ref(&request.target.topic))?.remove(0)?);
    Ok(if is_replaced { source } else { request.source_offset })
}

#[cfg(test)]
#[path = "translate_test.rs"]
mod tests;
