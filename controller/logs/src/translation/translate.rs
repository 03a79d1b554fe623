//! Translates source offsets to target offsets. Most follow from the offset syncs in an `OffsetMap`. The others need a
//! blocking search: a *count* of source records, which gives the sequence of the copy, or a *comparison* of records.
//!
//! - A result is exact or too early, never too late. A failed fetch is an error. An unfinished search has no result.
//! - All partitions are searched at once. The offsets of one partition are searched in order, and share responses.
//! - Each round has a time limit for searches, so that a slow partition does not delay the other groups for long.
//! - A *reversed* translator works against the route's direction. Its "source" has the copies, and its "target" the
//!   originals. Only the reader and the filters keep the sides of the route.
//!
//! A *route* replicates topics from a source cluster to a target cluster. An *offset sync* pairs a source offset with
//! its target offset and its *sequence*, the number of records copied before it. A *round* is one periodic translation
//! of all its groups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::offset_syncs::OffsetSyncs;
use common::record_rules::RuleHistory;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::reader::{Budget, Cancellation, Reader};
use kafka_core::error::{Error, ErrorKind};

use super::offset::{Offset, SourceOffset, Target, TargetOffset, TypedSync};
use super::offset_map::{Mapping, OffsetMap};
use super::run::{MEMORY_MAX, RUN_BYTES_MAX, Run};
use super::scan::Filters;
use super::search::{Method, PartitionSearch, SearchResult};

/// After this time, a round starts no further search for a new offset.
pub const SEARCH_TIME_MAX: Duration = Duration::from_secs(3);
/// After repeating comparisons for this time, a round repeats no further one.
const REFRESH_TIME_MAX: Duration = Duration::from_millis(500);
/// How many comparisons a round repeats. More would only interrupt each other.
const REFRESHES_MAX: usize = 64;
/// How long the connections stay open without a search. Consumers commit every 5 s, and Kafka Streams every 30 s.
const IDLE_TIME_MAX: Duration = Duration::from_secs(60);
/// How long a round waits for partitions that stall. The reader then waits for them in the background.
const DEFER_AFTER: Duration = Duration::from_secs(2);
/// The time from a failed search of a partition to the next one.
pub(crate) const RETRY_BACKOFF: Duration = Duration::from_secs(10);

/// An offset of a source partition.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ResultKey {
    partition: TopicPartition,
    offset: SourceOffset,
}

/// Why the last search of a partition has failed.
struct Failure {
    error: Error,
    retry_at: Instant,
}

/// How far a route has copied a partition.
#[derive(Clone)]
pub struct CopyProgress {
    /// All records before this source offset are copied.
    pub next_offset: i64,
    pub offset_syncs: OffsetSyncs,
    pub rules: RuleHistory,
}

/// An offset to translate.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TranslationRequest {
    pub source: TopicPartition,
    pub source_offset: SourceOffset,
    pub target: TopicPartition,
    /// The log start offset of the target partition.
    pub target_start: TargetOffset,
    /// Whether the result must be at the next record of this route, after those of other routes or producers.
    pub is_shared: bool,
}

/// The translation of an offset to the cluster `C`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Translation<C = Target> {
    /// The target offset of the next record to read. The target may have deleted that record.
    pub offset: Offset<C>,
    /// False if the comparison has reached its byte limit. The offset is then an earlier one.
    pub is_exact: bool,
    /// How many unread records the target lacks, apart from those that it has deleted from this offset on.
    pub missing: u64,
}

/// What a caller provides for searches.
pub struct SearchContext<'a> {
    pub target: &'a dyn ClusterAdmin,
    pub filters: &'a Filters,
    /// Opens a reader of both clusters that reads the target with `read_uncommitted`.
    pub connect: &'a dyn Fn() -> Result<Reader, Error>,
    pub read_timeout: Duration,
    pub cancellation: &'a Cancellation,
}

#[derive(Default)]
pub struct Translator {
    is_reversed: bool,
    reader: IdleReader,
    offset_maps: BTreeMap<TopicPartition, OffsetMap>,
    results: BTreeMap<ResultKey, SearchResult>,
    failures: BTreeMap<TopicPartition, Failure>,
    /// The next round begins with this partition, which the last one has not finished.
    interrupted_at: Option<TopicPartition>,
}

/// A reader, and when it was last used. It has its own connections, so it exists only while searches recur.
#[derive(Default)]
pub(crate) struct IdleReader(Option<(Reader, Instant)>);

impl IdleReader {
    pub fn with<T>(&mut self, context: &SearchContext<'_>, work: impl FnOnce(&Reader) -> T) -> Result<T, Error> {
        let reader = match self.0.take() {
            Some((reader, _)) => reader,
            None => (context.connect)()?,
        };
        let result = work(&reader);
        self.0 = Some((reader, Instant::now()));
        Ok(result)
    }

    pub fn close_if_idle(&mut self) {
        self.0.take_if(|(_, used_at)| used_at.elapsed() >= IDLE_TIME_MAX);
    }

    /// After an authentication error, the next reader loads the secrets again.
    pub fn on_error(&mut self, error: &Error) {
        if error.kind == ErrorKind::Authentication {
            self.0 = None;
        }
    }

    pub fn probe_stalls(&self, context: &SearchContext<'_>) -> Result<(), Error> {
        self.0.as_ref().map_or(Ok(()), |(reader, _)| reader.probe_stalls(context.connect, context.read_timeout))
    }
}

impl SearchContext<'_> {
    pub fn budget(&self) -> Budget {
        Budget {
            bytes: RUN_BYTES_MAX,
            memory: MEMORY_MAX,
            read_timeout: self.read_timeout,
            defer_after: DEFER_AFTER,
            cancellation: self.cancellation.clone(),
            ..Budget::default()
        }
    }
}

impl TranslationRequest {
    pub fn locate(&self, offset_map: &OffsetMap) -> Mapping {
        if self.is_shared {
            offset_map.locate_next_copy(self.source_offset)
        } else {
            offset_map.locate_any(self.source_offset)
        }
    }

    fn key(&self) -> ResultKey {
        ResultKey { partition: self.source.clone(), offset: self.source_offset }
    }
}

impl<C> Translation<C> {
    pub fn at(offset: Offset<C>) -> Self {
        Self { offset, is_exact: true, missing: 0 }
    }
}

impl Translator {
    pub fn reversed() -> Self {
        Self { is_reversed: true, ..Self::default() }
    }

    /// Adds the route's newest offset syncs, and drops the search results that they invalidate.
    pub fn update(&mut self, progress: &BTreeMap<TopicPartition, CopyProgress>) {
        self.offset_maps.retain(|partition, _| progress.contains_key(partition));
        let mut valid_partitions = BTreeSet::new();
        for (partition, CopyProgress { next_offset, offset_syncs, rules }) in progress {
            let offset_map =
                self.offset_maps.entry(partition.clone()).or_insert_with(|| OffsetMap::new(self.is_reversed));
            let results_stay_valid = offset_map.update(*next_offset, offset_syncs);
            if results_stay_valid && offset_map.rules == *rules {
                valid_partitions.insert(partition);
            }
            offset_map.rules = rules.clone();
        }
        self.results.retain(|key, _| valid_partitions.contains(&key.partition));
    }

    /// Drops the offset syncs of a partition. The next update drops its results.
    pub fn forget(&mut self, source: &TopicPartition) {
        self.offset_maps.remove(source);
    }

    /// Whether everything before this source offset is copied.
    pub fn has_copied(&self, source: &TopicPartition, source_offset: SourceOffset) -> bool {
        self.offset_maps.get(source).is_some_and(|offset_map| offset_map.has_copied(source_offset))
    }

    pub(crate) fn offset_map_mut(&mut self, source: &TopicPartition) -> Option<&mut OffsetMap> {
        self.offset_maps.get_mut(source)
    }

    pub fn first_sync(&self, source: &TopicPartition) -> Option<TypedSync> {
        self.offset_maps.get(source)?.first_sync()
    }

    pub fn newest_sync(&self, source: &TopicPartition) -> Option<TypedSync> {
        self.offset_maps.get(source)?.newest_sync()
    }

    /// See `OffsetMap::exclusive_ranges`.
    pub fn exclusive_ranges(&self, source: &TopicPartition) -> Vec<Range<TargetOffset>> {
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
    /// requested.
    pub fn search(
        &mut self,
        requests: &BTreeSet<TranslationRequest>,
        context: &SearchContext<'_>,
    ) -> Result<(), Error> {
        let unresolved: BTreeMap<ResultKey, &TranslationRequest> = requests
            .iter()
            .filter(|request| matches!(self.locate(request), Mapping::Between(..) | Mapping::Before(_)))
            .map(|request| (request.key(), request))
            .collect();
        self.results.retain(|key, _| unresolved.contains_key(key));
        let partitions = BTreeSet::from_iter(unresolved.values().copied().map(|request| &request.source));
        self.failures.retain(|partition, _| partitions.contains(partition));
        self.reader.close_if_idle();
        let now = Instant::now();
        self.reader.probe_stalls(context)?;
        let mut new_requests = Vec::new();
        let mut refreshes = Vec::new();
        for (key, request) in unresolved {
            if self.failures.get(&request.source).is_some_and(|failure| now < failure.retry_at) {
                continue;
            }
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
        let resume_index = new_requests.partition_point(|request| Some(&request.source) < self.interrupted_at.as_ref());
        new_requests.rotate_left(resume_index);
        self.interrupted_at = self.run(new_requests, Method::Cheapest, now + SEARCH_TIME_MAX, context)?;
        refreshes.sort();
        let oldest = refreshes.into_iter().take(REFRESHES_MAX).map(|(_, request)| request).collect();
        self.run(oldest, Method::Cheapest, Instant::now() + REFRESH_TIME_MAX, context)?;
        self.reader.probe_stalls(context)
    }

    /// Translates the offsets that `search` has not finished, by comparing records instead of counting them.
    pub fn compare_remaining(
        &mut self,
        requests: &BTreeSet<TranslationRequest>,
        context: &SearchContext<'_>,
        deadline: Instant,
    ) -> Result<(), Error> {
        let remaining = requests.iter().filter(|request| matches!(self.get(request), Ok(None))).collect();
        self.run(remaining, Method::Comparison, deadline, context)?;
        Ok(())
    }

    /// A target offset at or before the translation, computed without a search.
    pub fn lower_bound(&self, request: &TranslationRequest) -> Option<TargetOffset> {
        self.offset_maps.get(&request.source)?.lower_bound(request.source_offset)
    }

    /// Searches all partitions at once; earlier ones have priority. Returns the partition that should be first next time.
    fn run(
        &mut self,
        requests: Vec<&TranslationRequest>,
        method: Method,
        deadline: Instant,
        context: &SearchContext<'_>,
    ) -> Result<Option<TopicPartition>, Error> {
        if requests.is_empty() {
            return Ok(None);
        }
        let searches = by_partition(requests, &mut self.offset_maps).into_iter().enumerate();
        let outcomes = self.reader.with(context, |reader| {
            let run = Run::new(reader, context.target, deadline);
            reader.run(
                &context.budget(),
                searches.map(|(index, search)| search.run(&run, index, method, context.filters)),
            )
        })?;
        let mut unfinished = None;
        for (index, outcome) in outcomes.into_iter().enumerate() {
            let partition = outcome.partition;
            for (offset, result) in outcome.results {
                self.failures.remove(&partition);
                if let Some(result) = result {
                    self.results.insert(ResultKey { partition: partition.clone(), offset }, result);
                }
            }
            let Some(error) = outcome.error else { continue };
            match error.kind {
                ErrorKind::Cancelled => return Err(error),
                // The first partition has had its turn.
                ErrorKind::BudgetExhausted if index == 0 => {}
                ErrorKind::BudgetExhausted => unfinished = unfinished.or(Some(partition)),
                _ => {
                    self.reader.on_error(&error);
                    self.failures.insert(partition, Failure { error, retry_at: Instant::now() + RETRY_BACKOFF });
                }
            }
        }
        Ok(unfinished)
    }

    fn locate(&self, request: &TranslationRequest) -> Mapping {
        self.offset_maps.get(&request.source).map_or(Mapping::Unknown, |offset_map| request.locate(offset_map))
    }
}

/// One search for each partition with offset syncs, in the order of their first requests.
fn by_partition<'a>(
    requests: Vec<&'a TranslationRequest>,
    offset_maps: &'a mut BTreeMap<TopicPartition, OffsetMap>,
) -> Vec<PartitionSearch<'a>> {
    let mut grouped = BTreeMap::<&TopicPartition, (usize, Vec<&TranslationRequest>)>::new();
    for (rank, request) in requests.into_iter().enumerate() {
        grouped.entry(&request.source).or_insert((rank, Vec::new())).1.push(request);
    }
    let mut searches = BTreeMap::new();
    for (partition, offset_map) in offset_maps {
        let Some((rank, requests)) = grouped.remove(partition) else { continue };
        searches.insert(rank, PartitionSearch { requests, offset_map });
    }
    searches.into_values().collect()
}

#[cfg(test)]
#[path = "translate_test.rs"]
mod tests;
