use bytes::BytesMut;
use kafka::batch::{Builder, Codec, RawRecord};

use super::*;

const OTHER: i64 = 5;

/// A trail that started at source offset 0 and target offset 0, and has older marks at 0 and 40.
fn offset_syncs(newest: u64) -> OffsetSyncs {
    let mut offset_syncs = OffsetSyncs::begin("p", 0, 0);
    for sequence in [40, 40, 40, 40, 40, 40, newest] {
        offset_syncs.reach(OffsetSync { source: sequence as i64, sequence, target: sequence as i64 });
        offset_syncs.keep();
    }
    offset_syncs.reach(OffsetSync { source: newest as i64, sequence: newest, target: newest as i64 });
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
        let batch = builder.finish_as(offset, 0, |header| {
            header.producer = if is_ours { offset_syncs.producer } else { OTHER };
            header.base_sequence = wire(sequence);
        });
        offset += i64::from(count);
        batch.expect("there is no codec")
    };
    batches.iter().map(&mut build).collect()
}

/// Searches a partition that starts at `start`. An answer has two batches.
fn search_from(offset_syncs: &OffsetSyncs, log: &[Batch], start: i64) -> Found {
    let end = log.last().map_or(0, |last| last.header.next_offset());
    let (mut search, mut next) = Search::new(*offset_syncs, Tail::Ignore);
    for _ in 0..1_000 {
        let mut batches = BytesMut::new();
        let found = log.iter().filter(|batch| batch.header.next_offset() > next.max(start));
        if (start..=end).contains(&next) {
            found.take(2).for_each(|batch| batches.extend_from_slice(batch.bytes()));
        }
        match search.see(Fetched {
            batches: batches.freeze(),
            aborted: Vec::new(),
            log_start_offset: start,
            last_stable_offset: end,
        }) {
            Step::Read(from) => next = from,
            Step::Again => panic!("the answer at {next} has batches"),
            Step::Done(found) => return found,
        }
    }
    panic!("the search does not end");
}

fn search(offset_syncs: &OffsetSyncs, batches: &[(bool, u64, u32)]) -> (u64, u64, bool) {
    let found = search_from(offset_syncs, &log(offset_syncs, batches), 0);
    (found.mark.sequence, found.beyond, found.starts_again)
}

#[test]
fn records_beyond_the_newest_mark_are_counted_between_those_of_others() {
    let offset_syncs = offset_syncs(50);
    assert_eq!(search(&offset_syncs, &[(true, 0, 40), (true, 40, 10)]), (50, 0, false));
    let batches = [(true, 0, 40), (true, 40, 10), (false, 7, 3), (true, 50, 5), (false, 10, 9), (true, 55, 1)];
    assert_eq!(search(&offset_syncs, &batches), (50, 6, false));
}

#[test]
fn a_target_that_lost_its_latest_records_is_searched_from_an_older_mark() {
    let offset_syncs = offset_syncs(100);
    assert_eq!(search(&offset_syncs, &[(true, 0, 40), (true, 40, 10)]), (40, 10, false));
    let others_followed = [(true, 0, 40), (true, 40, 10), (false, 0, 70)];
    assert_eq!(search(&offset_syncs, &others_followed), (40, 10, false));
    assert_eq!(search(&offset_syncs, &[(true, 0, 30)]), (0, 30, false), "counted from the start");
    assert_eq!(search(&offset_syncs, &[]), (0, 0, false), "everything is lost");
}

#[test]
fn a_target_that_lost_one_record_is_searched_from_an_older_mark() {
    let offset_syncs = offset_syncs(50);
    let all_but_one = [(true, 0, 40), (true, 40, 9)];
    assert_eq!(search(&offset_syncs, &all_but_one), (40, 9, false));
}

#[test]
fn missing_numbers_start_the_count_again_before_the_gap() {
    let offset_syncs = offset_syncs(50);
    let gap = [(true, 0, 40), (true, 40, 10), (true, 50, 5), (true, 60, 5)];
    assert_eq!(search(&offset_syncs, &gap), (50, 5, true));
}

#[test]
fn numbers_that_arrived_twice_count_once() {
    let offset_syncs = offset_syncs(50);
    let twice = [(true, 0, 40), (true, 40, 10), (true, 50, 5), (true, 50, 5), (true, 55, 5)];
    assert_eq!(search(&offset_syncs, &twice), (50, 10, false));
}

#[test]
fn a_target_that_has_deleted_the_place_starts_the_count_again() {
    let offset_syncs = offset_syncs(50);
    let found = search_from(&offset_syncs, &log(&offset_syncs, &[(true, 0, 40), (true, 40, 10), (false, 0, 10)]), 55);
    assert_eq!((found.mark.sequence, found.beyond, found.starts_again), (50, 0, true));
    let found = search_from(&offset_syncs, &log(&offset_syncs, &[(true, 0, 40), (true, 40, 10)]), 50);
    assert!(!found.starts_again, "nothing that was written later is deleted");
    let found = search_from(&offset_syncs, &log(&offset_syncs, &[(true, 0, 40), (true, 40, 10), (true, 50, 3)]), 50);
    assert_eq!((found.beyond, found.starts_again), (3, false), "the log starts at the mark");
}

#[test]
fn numbers_are_compared_after_the_greatest_too() {
    let mut offset_syncs = OffsetSyncs::begin("p", 0, 0);
    let sequence = (1 << 31) + (1 << 31) - 5;
    offset_syncs.reach(OffsetSync { source: 9, sequence, target: 10 });
    let batches = [(true, sequence - 10, 10), (true, sequence, 10), (true, sequence + 10, 3)];
    assert_eq!(search(&offset_syncs, &batches), (sequence, 13, false));
}

fn answer(batches: &[Batch], end: i64) -> Fetched {
    let batches: Vec<u8> = batches.iter().flat_map(|batch| batch.bytes().to_vec()).collect();
    Fetched { batches: batches.into(), last_stable_offset: end, ..Fetched::default() }
}

#[test]
fn an_answer_without_a_whole_batch_below_the_end_is_no_result() {
    let offset_syncs = offset_syncs(50);
    let log = log(&offset_syncs, &[(true, 0, 40), (true, 40, 10), (true, 50, 5)]);
    let (mut search, _) = Search::new(offset_syncs, Tail::Ignore);
    assert_eq!(search.see(answer(&[], 55)), Step::Again);
    assert_eq!(search.see(answer(&log[1..2], 55)), Step::Read(50));
    assert_eq!(search.see(Fetched { batches: log[2].bytes().slice(..70), ..answer(&[], 55) }), Step::Again);
    assert!(matches!(search.see(answer(&log[2..], 55)), Step::Done(Found { beyond: 5, starts_again: false, .. })));
}

#[test]
fn after_refusals_a_batch_that_waits_for_its_replicas_is_counted() {
    let offset_syncs = offset_syncs(50);
    let log = log(&offset_syncs, &[(true, 0, 40), (true, 40, 10), (true, 50, 1)]);
    let (mut search, _) = Search::new(offset_syncs, Tail::Await);
    assert_eq!(search.see(answer(&log[1..2], 50)), Step::Read(51));
    assert_eq!(search.see(answer(&[], 51)), Step::Read(50));
    assert!(matches!(search.see(answer(&log[2..], 51)), Step::Done(Found { beyond: 1, is_complete: false, .. })));

    let (mut search, _) = Search::new(offset_syncs, Tail::Await);
    assert_eq!(search.see(answer(&log[1..2], 50)), Step::Read(51));
    assert_eq!(search.see(answer(&[], 50)), Step::Read(50));
    assert!(matches!(search.see(answer(&[], 50)), Step::Done(Found { beyond: 0, is_complete: true, .. })));
}
