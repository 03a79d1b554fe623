use bytes::BytesMut;
use kafka_core::batch::{Builder, Codec, RawRecord};

use super::*;

const OTHER: i64 = 5;

/// Offset syncs that started at offset 0 of both clusters, with older entries at 0 and 40.
fn offset_syncs(newest: u64) -> OffsetSyncs {
    let mut offset_syncs = OffsetSyncs::begin("p", 0, 0);
    for sequence in [40, 40, 40, 40, 40, 40, newest] {
        offset_syncs.advance_to(OffsetSync { source: sequence as i64, sequence, target: sequence as i64 });
        offset_syncs.rotate();
    }
    offset_syncs.advance_to(OffsetSync { source: newest as i64, sequence: newest, target: newest as i64 });
    offset_syncs
}

/// Batches of a target partition: producer, sequence number and count of each.
fn log(offset_syncs: &OffsetSyncs, batches: &[(bool, u64, u32)]) -> Vec<Batch> {
    let mut offset = 0;
    let mut build = |&(is_ours, sequence, count): &(bool, u64, u32)| {
        let mut builder = Builder::new(Codec::None);
        for _ in 0..count {
            builder.push(&RawRecord { offset: 0, timestamp_ms: 0, body: &[1, 1, 0] });
        }
        let batch = builder.finish_with_header(offset, 0, |header| {
            header.producer = if is_ours { offset_syncs.producer } else { OTHER };
            header.base_sequence = wire_sequence(sequence);
        });
        offset += i64::from(count);
        batch.expect("there is no codec")
    };
    batches.iter().map(&mut build).collect()
}

/// Searches a partition that starts at `start`. A response has two batches.
fn search_from(offset_syncs: &OffsetSyncs, log: &[Batch], start: i64) -> SearchResult {
    let end = log.last().map_or(0, |last| last.header.next_offset());
    let mut search = Search::new(*offset_syncs, UnreplicatedTail::Ignore);
    let mut next = search.first_fetch_offset();
    for _ in 0..1_000 {
        let mut batches = BytesMut::new();
        let found = log.iter().filter(|batch| batch.header.next_offset() > next.max(start));
        if (start..=end).contains(&next) {
            for batch in found.take(2) {
                batches.extend_from_slice(batch.bytes());
            }
        }
        match search.on_fetched(Fetched {
            batches: batches.freeze(),
            aborted: Vec::new(),
            log_start_offset: start,
            last_stable_offset: end,
        }) {
            Step::Fetch(from) => next = from,
            Step::Retry => panic!("the response at {next} has batches"),
            Step::Done(found) => return found,
        }
    }
    panic!("the search does not end");
}

fn search(offset_syncs: &OffsetSyncs, batches: &[(bool, u64, u32)]) -> (u64, u64, bool) {
    let found = search_from(offset_syncs, &log(offset_syncs, batches), 0);
    (found.sync.sequence, found.records_after_sync, found.restarts_sequence)
}

#[test]
fn records_beyond_the_newest_offset_sync_are_counted_between_those_of_others() {
    let offset_syncs = offset_syncs(50);
    assert_eq!(search(&offset_syncs, &[(true, 0, 40), (true, 40, 10)]), (50, 0, false));
    let batches = [(true, 0, 40), (true, 40, 10), (false, 7, 3), (true, 50, 5), (false, 10, 9), (true, 55, 1)];
    assert_eq!(search(&offset_syncs, &batches), (50, 6, false));
}

#[test]
fn a_target_that_lost_its_latest_records_is_searched_from_an_older_offset_sync() {
    let offset_syncs = offset_syncs(100);
    assert_eq!(search(&offset_syncs, &[(true, 0, 40), (true, 40, 10)]), (40, 10, false));
    let others_followed = [(true, 0, 40), (true, 40, 10), (false, 0, 70)];
    assert_eq!(search(&offset_syncs, &others_followed), (40, 10, false));
    assert_eq!(search(&offset_syncs, &[(true, 0, 30)]), (0, 30, false), "counted from the start");
    assert_eq!(search(&offset_syncs, &[]), (0, 0, false), "everything is lost");
}

#[test]
fn a_target_that_lost_one_record_is_searched_from_an_older_offset_sync() {
    let offset_syncs = offset_syncs(50);
    let all_but_one = [(true, 0, 40), (true, 40, 9)];
    assert_eq!(search(&offset_syncs, &all_but_one), (40, 9, false));
}

#[test]
fn missing_sequences_restart_the_sequence_before_the_gap() {
    let offset_syncs = offset_syncs(50);
    let gap = [(true, 0, 40), (true, 40, 10), (true, 50, 5), (true, 60, 5)];
    assert_eq!(search(&offset_syncs, &gap), (50, 5, true));
}

#[test]
fn sequences_that_arrived_twice_count_once() {
    let offset_syncs = offset_syncs(50);
    let twice = [(true, 0, 40), (true, 40, 10), (true, 50, 5), (true, 50, 5), (true, 55, 5)];
    assert_eq!(search(&offset_syncs, &twice), (50, 10, false));
}

#[test]
fn a_target_that_has_deleted_the_synced_offset_restarts_the_sequence() {
    let offset_syncs = offset_syncs(50);
    let found = search_from(&offset_syncs, &log(&offset_syncs, &[(true, 0, 40), (true, 40, 10), (false, 0, 10)]), 55);
    assert_eq!((found.sync.sequence, found.records_after_sync, found.restarts_sequence), (50, 0, true));
    let found = search_from(&offset_syncs, &log(&offset_syncs, &[(true, 0, 40), (true, 40, 10)]), 50);
    assert!(!found.restarts_sequence, "nothing that was written later is deleted");
    let found = search_from(&offset_syncs, &log(&offset_syncs, &[(true, 0, 40), (true, 40, 10), (true, 50, 3)]), 50);
    assert_eq!((found.records_after_sync, found.restarts_sequence), (3, false), "the log starts at the offset sync");
}

#[test]
fn sequences_are_compared_after_they_wrap() {
    let mut offset_syncs = OffsetSyncs::begin("p", 0, 0);
    let sequence = (1 << 31) + (1 << 31) - 5;
    offset_syncs.advance_to(OffsetSync { source: 9, sequence, target: 10 });
    let batches = [(true, sequence - 10, 10), (true, sequence, 10), (true, sequence + 10, 3)];
    assert_eq!(search(&offset_syncs, &batches), (sequence, 13, false));
}

fn response(batches: &[Batch], end: i64) -> Fetched {
    let batches: Vec<u8> = batches.iter().flat_map(|batch| batch.bytes().to_vec()).collect();
    Fetched { batches: batches.into(), last_stable_offset: end, ..Fetched::default() }
}

#[test]
fn a_response_without_a_whole_batch_below_the_end_is_no_result() {
    let offset_syncs = offset_syncs(50);
    let log = log(&offset_syncs, &[(true, 0, 40), (true, 40, 10), (true, 50, 5)]);
    let mut search = Search::new(offset_syncs, UnreplicatedTail::Ignore);
    assert_eq!(search.on_fetched(response(&[], 55)), Step::Retry);
    assert_eq!(search.on_fetched(response(&log[1..2], 55)), Step::Fetch(50));
    assert_eq!(search.on_fetched(Fetched { batches: log[2].bytes().slice(..70), ..response(&[], 55) }), Step::Retry);
    assert!(matches!(
        search.on_fetched(response(&log[2..], 55)),
        Step::Done(SearchResult { records_after_sync: 5, restarts_sequence: false, .. })
    ));
}

#[test]
fn after_refusals_a_batch_that_waits_for_its_replicas_is_counted() {
    let offset_syncs = offset_syncs(50);
    let log = log(&offset_syncs, &[(true, 0, 40), (true, 40, 10), (true, 50, 1)]);
    let mut search = Search::new(offset_syncs, UnreplicatedTail::Await);
    assert_eq!(search.on_fetched(response(&log[1..2], 50)), Step::Fetch(51));
    assert_eq!(search.on_fetched(response(&[], 51)), Step::Fetch(50));
    assert!(matches!(
        search.on_fetched(response(&log[2..], 51)),
        Step::Done(SearchResult { records_after_sync: 1, is_fully_replicated: false, .. })
    ));

    let mut search = Search::new(offset_syncs, UnreplicatedTail::Await);
    assert_eq!(search.on_fetched(response(&log[1..2], 50)), Step::Fetch(51));
    assert_eq!(search.on_fetched(response(&[], 50)), Step::Fetch(50));
    assert!(matches!(
        search.on_fetched(response(&[], 50)),
        Step::Done(SearchResult { records_after_sync: 0, is_fully_replicated: true, .. })
    ));
}
