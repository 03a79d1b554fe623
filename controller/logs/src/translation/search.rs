//! Translates the offsets of one partition for which records must be read: by a *count* of source records, which gives
//! the sequence of the copy, or by a *comparison* of records. A result is exact or too early, never too late.

use std::ops::Range;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use kafka_core::batch::ProducerSequence;
use kafka_core::error::{Error, ErrorKind};

use super::offset::{Source, SourceOffset, TargetOffset, TypedSync};
use super::offset_map::{Mapping, OffsetMap};
use super::run::Run;
use super::scan::{Filters, Match, RecordCount, Scanner, TimestampType};
use super::translate::{Translation, TranslationRequest};

/// How often a comparison is repeated, because compaction can change its result.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// How often the target is searched for records that a match has skipped. With records in random order, each search
/// halves their number on average.
const SKIPPED_SEARCHES_MAX: usize = 16;

pub(crate) struct PartitionSearch<'a> {
    /// At least one.
    pub requests: Vec<&'a TranslationRequest>,
    pub offset_map: &'a mut OffsetMap,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Method {
    /// Counts wherever that is possible.
    Cheapest,
    Comparison,
}

pub struct Outcome {
    pub partition: TopicPartition,
    /// By source offset; see `Search::translate`.
    pub results: Vec<(SourceOffset, Option<SearchResult>)>,
    /// Why the other offsets have no entry.
    pub error: Option<Error>,
}

pub(crate) struct SearchResult {
    pub translation: Translation,
    /// When to repeat a comparison. `None` for a count, whose result never changes.
    pub refresh_at: Option<Instant>,
}

impl SearchResult {
    fn compared(translation: Translation) -> Self {
        Self { translation, refresh_at: Some(Instant::now() + REFRESH_INTERVAL) }
    }
}

impl PartitionSearch<'_> {
    /// `index` is the position of this search in the run.
    pub async fn run(self, run: &Run<'_>, index: usize, method: Method, filters: &Filters) -> Outcome {
        let first = self.requests[0];
        let mut scanner = Scanner::new(run, index, &first.source, &first.target);
        scanner.filter = filters.get(if self.offset_map.is_reversed { &first.target } else { &first.source });
        scanner.requested = self.requests.iter().map(|request| request.source_offset).collect();
        scanner.requested.sort_unstable();
        let mut results = Vec::new();
        let mut search = Search { scanner, run };
        run.start_search(index);
        let error = self.translate_all(&mut search, method, &mut results).await.err();
        run.end_search(index);
        Outcome { partition: first.source.clone(), results, error }
    }

    async fn translate_all(
        self,
        search: &mut Search<'_>,
        method: Method,
        results: &mut Vec<(SourceOffset, Option<SearchResult>)>,
    ) -> Result<(), Error> {
        let Self { requests, offset_map } = self;
        search.scanner.use_map(offset_map)?;
        for request in requests {
            results.push((request.source_offset, search.translate(request, offset_map, method).await?));
        }
        Ok(())
    }
}

/// Reads records of both clusters to translate an offset.
struct Search<'a> {
    scanner: Scanner<'a>,
    run: &'a Run<'a>,
}

impl Search<'_> {
    /// `None` if the offset map has the result, or the progress towards it.
    async fn translate(
        &mut self,
        request: &TranslationRequest,
        offset_map: &mut OffsetMap,
        method: Method,
    ) -> Result<Option<SearchResult>, Error> {
        if self.run.is_overdue() {
            return Err(Error::new(ErrorKind::BudgetExhausted, "the search starts in the next round"));
        }
        let compared = match request.locate(offset_map) {
            Mapping::Between(before, after) if method == Method::Comparison => {
                let from = offset_map.lower_bound(request.source_offset).unwrap_or(before.target);
                self.compare_between(request, from, after).await?
            }
            Mapping::Between(before, after) if offset_map.can_count_from(before) => {
                if offset_map.is_reversed || offset_map.copies.is_some() && !offset_map.hides_sequences {
                    return self.count_both(request, offset_map, before, after).await;
                }
                return self.count(request, offset_map, before, after).await;
            }
            Mapping::Between(before, after) => self.compare_between(request, before.target, after).await?,
            Mapping::Before(first) => self.compare_before(request, first, offset_map.stranded_from).await?,
            Mapping::At(_) | Mapping::Unknown => return Ok(None),
        };
        Ok(Some(SearchResult::compared(compared)))
    }

    /// Counts the source records from `before` to the requested offset, and finds the resulting sequence at the target.
    /// Returns `None` for a partial count, which adds an offset sync at which the next call continues.
    async fn count(
        &mut self,
        request: &TranslationRequest,
        offset_map: &mut OffsetMap,
        before: TypedSync,
        after: TypedSync,
    ) -> Result<Option<SearchResult>, Error> {
        let mut count = RecordCount::at(before.source);
        if before.sequence < after.sequence {
            count = self.scanner.count_until_overdue(before.source..request.source_offset).await?;
        }
        if before.sequence + count.records == after.sequence {
            // No further record was copied. A filter can have dropped millions, and they need not be read.
            count.until = request.source_offset;
        }
        if count.has_gaps || offset_map.hides_sequences {
            // Either the source has lost records since they were copied, or the target does not return sequences. So
            // the count gives only a lower bound for a comparison.
            let records = count.records.max(self.count_backwards(request, before, after).await?);
            let first = before.target + records.cast_signed();
            return self.compare_between(request, first, after).await.map(SearchResult::compared).map(Some);
        }
        let sequence = before.sequence + count.records;
        let producer_sequence = ProducerSequence { producer: offset_map.producer, sequence };
        let offset = match offset_map.sync_after(sequence) {
            _ if !request.is_shared => self.scanner.find_sequence(producer_sequence, before, after).await?,
            Some(after) => self.scanner.find_sequence_in_shared(producer_sequence, before, after).await?,
            None => {
                // The next copy does not exist yet. Until it does, this offset sync gives the result.
                offset_map.add(TypedSync { source: count.until, sequence, target: after.target });
                return Ok(None);
            }
        };
        if count.until > before.source {
            offset_map.add(TypedSync { source: count.until, sequence, target: offset });
        }
        Ok((count.until == request.source_offset)
            .then_some(SearchResult { translation: Translation::at(offset), refresh_at: None }))
    }

    /// Like `count`, but counts at the target, too. Originals have no sequences to search for, and copies can be far
    /// apart if an opposite flow runs. Both counts can be partial.
    async fn count_both(
        &mut self,
        request: &TranslationRequest,
        offset_map: &mut OffsetMap,
        before: TypedSync,
        after: TypedSync,
    ) -> Result<Option<SearchResult>, Error> {
        let read = self.skip_at_source(before, after, request.source_offset, u64::MAX).await?;
        let earliest = before.target + read.records.cast_signed();
        if read.has_gaps {
            let records = read.records.max(self.count_backwards(request, before, after).await?);
            let earliest = self.skip_at_target(request, records, before, after).await?;
            return self.compare_between(request, earliest, after).await.map(SearchResult::compared).map(Some);
        }
        let sequence = before.sequence + read.records;
        let next = if sequence < after.sequence || request.is_shared { offset_map.sync_after(sequence) } else { None };
        let Some(next) = next else {
            offset_map.add(TypedSync { source: request.source_offset, ..after });
            return Ok(None);
        };
        let mut found = RecordCount { records: read.records, is_at_record: true, ..RecordCount::at(earliest) };
        if next.target.abs_diff(before.target) != next.sequence - before.sequence {
            found = self.scanner.count_records(before.target..next.target, read.records, true).await?;
        }
        if found.has_gaps || !found.is_at_record && found.until >= next.target {
            let earliest = self.skip_at_target(request, read.records, before, next).await?;
            return self.compare_between(request, earliest, next).await.map(SearchResult::compared).map(Some);
        }
        let mut matching = read;
        if found.records < read.records {
            matching = self.skip_at_source(before, after, read.until, found.records).await?;
        }
        if matching.records == found.records && !matching.has_gaps {
            let sequence = before.sequence + found.records;
            offset_map.add(TypedSync { source: matching.until, sequence, target: found.until });
        }
        let is_complete = found.is_at_record && read.until == request.source_offset;
        Ok(is_complete.then_some(SearchResult { translation: Translation::at(found.until), refresh_at: None }))
    }

    /// A lower bound of the records that the group has read after `before`. If the source has deleted them, as Kafka Streams
    /// does, the number of unread records gives it. A comparison alone would stop at an earlier, equal record.
    async fn count_backwards(
        &mut self,
        request: &TranslationRequest,
        before: TypedSync,
        after: TypedSync,
    ) -> Result<u64, Error> {
        let start = self.scanner.source_start(request.source_offset..after.source).await?;
        if start <= before.source || start >= after.source {
            return Ok(0);
        }
        let unread = self.scanner.count(request.source_offset.max(start)..after.source).await?;
        if unread.has_gaps || unread.until < after.source {
            return Ok(0);
        }
        Ok((after.sequence - before.sequence).saturating_sub(unread.records))
    }

    /// A lower bound of the target offset that is so many records after `before`. If the target has deleted the first of
    /// them, the number of kept records tells how many.
    async fn skip_at_target(
        &mut self,
        request: &TranslationRequest,
        records: u64,
        before: TypedSync,
        after: TypedSync,
    ) -> Result<TargetOffset, Error> {
        let earliest = before.target + records.cast_signed();
        let offsets = request.target_start..after.target;
        if offsets.start <= before.target || offsets.is_empty() {
            return Ok(earliest);
        }
        let kept = self.scanner.count_records(offsets.clone(), u64::MAX, false).await?;
        let is_complete = !kept.has_gaps && kept.until == after.target;
        match (after.sequence - before.sequence).checked_sub(kept.records) {
            Some(deleted) if is_complete && deleted < records => {
                let found = self.scanner.count_records(offsets, records - deleted, false).await?;
                Ok(if found.has_gaps { earliest } else { found.until })
            }
            _ => Ok(earliest),
        }
    }

    /// Counts up to `records_max` records from `before` to the offset `end`, without a fetch if the offset syncs allow it.
    /// With `u64::MAX`, the count also ends when the run is overdue.
    async fn skip_at_source(
        &mut self,
        before: TypedSync,
        after: TypedSync,
        end: SourceOffset,
        records_max: u64,
    ) -> Result<RecordCount<Source>, Error> {
        let copied = after.sequence - before.sequence;
        if copied == 0 {
            return Ok(RecordCount::at(end));
        }
        if records_max == 0 || after.source.abs_diff(before.source) == copied {
            let records = end.abs_diff(before.source).min(records_max);
            return Ok(RecordCount { records, ..RecordCount::at(before.source + records.cast_signed()) });
        }
        self.scanner.count_records(before.source..end, records_max, records_max == u64::MAX).await
    }

    /// Compares records that this route has copied, from the target offset `from` up to an offset sync.
    async fn compare_between(
        &mut self,
        request: &TranslationRequest,
        from: TargetOffset,
        after: TypedSync,
    ) -> Result<Translation, Error> {
        let from = from.max(request.target_start);
        let (matched, offset) = match self.find_first_unread(request, from, after).await? {
            Match::At { source, target } => (source, target),
            Match::None => (after.source, after.target),
            Match::Unknown => return Ok(Translation { is_exact: false, ..Translation::at(from) }),
        };
        let unread = first_needed_offset(request, matched, offset, self.run).await?;
        let missing = self.scanner.count(unread..matched).await?.records;
        Ok(Translation { missing, ..Translation::at(offset) })
    }

    /// Compares records before the first offset sync. They were copied without offset syncs, or not at all.
    async fn compare_before(
        &mut self,
        request: &TranslationRequest,
        first: TypedSync,
        stranded_from: Option<TargetOffset>,
    ) -> Result<Translation, Error> {
        let found = self.find_first_unread(request, request.target_start, first).await?;
        let (unread, offset) = match found {
            Match::At { source, target } => (first_needed_offset(request, source, target, self.run).await?, target),
            Match::None => {
                let are_all_replaced = self.check_all_replaced(request, first, stranded_from).await?;
                if are_all_replaced {
                    return Ok(Translation::at(first.target));
                }
                (request.source_offset, first.target)
            }
            Match::Unknown => (request.source_offset, request.target_start),
        };
        let count = self.scanner.count(unread..first.source).await?;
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
            missing = missing.max(self.count_skipped(unread..matched, offset + 1..first.target).await?);
        }
        Ok(Translation { offset, is_exact: found != Match::Unknown, missing })
    }

    /// Checks whether a compacted target has a later record for each unread one before the first offset sync. Only the
    /// keys tell originals that the cleaner has replaced from records that were never copied.
    async fn check_all_replaced(
        &mut self,
        request: &TranslationRequest,
        first: TypedSync,
        stranded_from: Option<TargetOffset>,
    ) -> Result<bool, Error> {
        let needed_from = first_needed_offset(request, first.source, first.target, self.run).await?;
        if needed_from < first.source {
            return Ok(false);
        }
        let end = TargetOffset::new(self.run.last_stable_offsets.get(request.target.clone()).await?.0);
        let from = stranded_from.unwrap_or(first.target).max(request.target_start).min(first.target);
        self.scanner.find_all_keys(request.source_offset..first.source, from..end.max(first.target)).await
    }

    /// Counts the unread source records before a match, up to the first one that the target has after that match. The
    /// target can have such a record if the match is too early, because the topic has equal records.
    async fn count_skipped(
        &mut self,
        mut source_offsets: Range<SourceOffset>,
        mut target_offsets: Range<TargetOffset>,
    ) -> Result<u64, Error> {
        for _ in 0..SKIPPED_SEARCHES_MAX {
            let found = self.scanner.find_record(source_offsets.clone(), target_offsets.clone()).await?;
            let Match::At { source, target } = found else { break };
            source_offsets.end = source;
            target_offsets.start = target + 1;
        }
        Ok(self.scanner.count(source_offsets).await?.records)
    }

    /// Finds the first unread record at the target, from the offset `from` up to an offset sync. A ListOffsets request
    /// by timestamp narrows the range first.
    async fn find_first_unread(
        &mut self,
        request: &TranslationRequest,
        from: TargetOffset,
        end: TypedSync,
    ) -> Result<Match, Error> {
        if from < end.target {
            let found = self.find_by_timestamp(request, from, end).await?;
            if let Some(found) = found {
                return Ok(found);
            }
        }
        self.scanner.find_record(request.source_offset..end.source, from..end.target).await
    }

    /// Skips the target records that are older than all unread ones. `None` if the whole range must be searched.
    async fn find_by_timestamp(
        &mut self,
        request: &TranslationRequest,
        from: TargetOffset,
        end: TypedSync,
    ) -> Result<Option<Match>, Error> {
        let unread_offsets = request.source_offset..end.source;
        let Some(time @ 0..) = self.scanner.min_timestamp(unread_offsets.clone()).await? else { return Ok(None) };
        let offset_for_time = self.scanner.offset_for_time(time).await?;
        if offset_for_time <= from {
            return Ok(None);
        }
        let found = self.scanner.find_record(unread_offsets, offset_for_time..end.target).await?;
        let Match::At { source: matched, .. } = found else { return Ok(None) };
        let timestamp_type = self.scanner.fetch_timestamp_type(offset_for_time..end.target).await?;
        if timestamp_type == TimestampType::CreateTime {
            return Ok(Some(found));
        }
        // With `LogAppendTime`, copies of earlier unread records can be before `offset_for_time`. The match then counts
        // only if no unread record precedes it at the source.
        let earlier = self.scanner.count(request.source_offset..matched).await?;
        Ok((earlier.records == 0).then_some(found))
    }
}

/// The source offset from which records count as missing. `source` and `target` are the offsets of the group's first
/// unread record that the target has. Unread records before it are not missing if compaction has replaced them.
async fn first_needed_offset(
    request: &TranslationRequest,
    source: SourceOffset,
    target: TargetOffset,
    run: &Run<'_>,
) -> Result<SourceOffset, Error> {
    let is_replaced = source > request.source_offset
        && target > request.target_start
        && run.is_compacted.get(request.target.topic.clone()).await?;
    Ok(if is_replaced { source } else { request.source_offset })
}
