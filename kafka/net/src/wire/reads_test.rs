use bytes::Bytes;
use common::ids::{Partition, TopicName};

use super::*;

fn read(partition: u32, offset: i64, returns_at_end: bool) -> Read {
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(partition));
    Read::new(partition, FetchPosition { offset, leader_epoch: None, returns_at_end })
}

fn info(fetch_index: u64, has_earlier_records: bool, now: Instant) -> ResponseInfo {
    ResponseInfo {
        isolation_level: IsolationLevel::ReadCommitted,
        fetch_index,
        requested_at: now,
        broker_time: Duration::ZERO,
        has_earlier_records,
        now,
    }
}

/// The first bytes of a batch with 100 bytes, from a partition that ends at this offset.
fn partition_response(bytes: usize, end: i64) -> PartitionResponse {
    let mut batch = [0; 100];
    batch[LENGTH_START..LENGTH_END].copy_from_slice(&88_i32.to_be_bytes());
    PartitionResponse {
        batches: Bytes::copy_from_slice(&batch[..bytes]),
        last_stable_offset: end,
        high_watermark: end,
        ..PartitionResponse::default()
    }
}

#[test]
fn only_a_whole_batch_or_the_end_is_a_result() {
    for (bytes, end, is_result) in
        [(0, 10, false), (5, 10, false), (99, 10, false), (0, -1, false), (100, 10, true), (0, 5, true)]
    {
        let outcome = read(0, 5, true).outcome(partition_response(bytes, end), info(1, false, Instant::now()));
        assert_eq!(matches!(outcome, Outcome::Done(Ok(_))), is_result, "{bytes} bytes, end {end}: {outcome:?}");
    }
}

#[test]
fn the_target_does_not_end_before_records_that_only_its_leader_has() {
    let info = ResponseInfo { isolation_level: IsolationLevel::ReadUncommitted, ..info(1, false, Instant::now()) };
    assert!(matches!(read(0, 6, true).outcome(partition_response(0, 5), info), Outcome::Pending));
}

#[test]
fn a_batch_that_was_cut_off_is_requested_whole() {
    let mut read = read(0, 5, false);
    read.outcome(partition_response(70, 10), info(1, false, Instant::now()));
    assert_eq!(read.batch_bytes, 100);
}

#[test]
fn only_empty_responses_that_are_not_full_and_below_the_end_are_reported() {
    let now = Instant::now();
    for (end, has_earlier_records, is_reported) in [(10, false, true), (10, true, false), (5, false, false)] {
        let mut read = read(0, 5, false);
        for fetch_index in 1..=3 {
            read.outcome(partition_response(0, end), info(fetch_index, has_earlier_records, now));
        }
        let is_named = read.delay.is_some_and(|delay| delay.reason.contains("remote.fetch.max.wait.ms"));
        assert_eq!((is_named, read.paused_until.is_some()), (is_reported, is_reported), "{end} {has_earlier_records}");
    }
}

#[test]
fn each_error_code_leads_to_another_leader_or_is_reported() {
    for code in 1..200 {
        let partition_response = PartitionResponse { error_code: code, ..partition_response(100, 10) };
        let kind = match read(0, 0, false).outcome(partition_response, info(1, false, Instant::now())) {
            Outcome::Retriable(_) => None,
            Outcome::OffsetOutOfRange => Some(ErrorKind::OffsetOutOfRange),
            Outcome::Done(Err(error)) => Some(error.kind),
            Outcome::Pending | Outcome::PreferredReplica(_) | Outcome::Done(Ok(_)) => panic!("error {code} is ignored"),
        };
        let expected = match code {
            3 | 5..=9 | 56 | 74 | 75 | 78 | 100 => None,
            1 => Some(ErrorKind::OffsetOutOfRange),
            2 => Some(ErrorKind::Corrupt),
            29 => Some(ErrorKind::TopicDenied),
            35 => Some(ErrorKind::Unsupported),
            76 | 199 => Some(ErrorKind::Other),
            _ => continue,
        };
        assert_eq!(kind, expected, "error {code}");
    }
}

#[test]
fn a_server_error_is_retried_and_reported_if_it_repeats() {
    let mut read = read(0, 5, true);
    for is_reported in [false, true] {
        let response = PartitionResponse { error_code: -1, ..PartitionResponse::default() };
        assert!(matches!(read.outcome(response, info(1, false, Instant::now())), Outcome::Pending));
        assert_eq!(read.delay.is_some(), is_reported);
    }
}

#[test]
fn the_limit_on_remote_reads_spares_those_near_the_end() {
    let partition_state = PartitionState { end_offset: Some(1_000), ..PartitionState::default() };
    let reads = [read(0, 0, false), read(1, 0, false), read(2, 999, true), read(3, 999, false)];
    let mut reads = reads.map(|read| Read { partition_state, ..read });
    let mut selected = Vec::from_iter((0..).map(RequestId).zip(&mut reads));
    limit_remote(&mut selected, 1, 1);
    assert_eq!(Vec::from_iter(selected.iter().map(|(request_id, _)| request_id.0)), [0, 3]);
}

/// The partitions that get a batch from a broker whose responses hold only one. Each partition keeps its lag.
fn served(lags: &[i64], requests: u64) -> Vec<u32> {
    let now = Instant::now();
    let mut request_ids = (0..).map(RequestId);
    let new = |partition: u32| Read {
        partition_state: PartitionState { end_offset: Some(lags[partition as usize]), ..PartitionState::default() },
        ..read(partition, 0, false)
    };
    let mut reads: BTreeMap<_, _> =
        (0..lags.len() as u32).map(new).zip(&mut request_ids).map(|(a, b)| (b, a)).collect();
    let serve = |fetch_index| {
        let mut first = None;
        for (request_id, read) in select_for_fetch(&mut reads, fetch_index, None, now).0 {
            match first {
                None if read.lag() > 0 => first = Some(request_id),
                _ => drop(read.outcome(partition_response(0, read.lag()), info(fetch_index, first.is_some(), now))),
            }
        }
        let partition = reads.remove(&first.unwrap()).unwrap().partition.partition.0;
        reads.insert(request_ids.next().unwrap(), new(partition));
        partition
    };
    (1..=requests).map(serve).collect()
}

#[test]
fn a_small_lag_waits_for_one_request_at_most_and_each_backlog_has_its_turn() {
    let lags = [[1_000_000, 1].as_slice(), &[0; 500], &[50_000; 4]].concat();
    let served = served(&lags, 22);
    assert!(served.windows(2).all(|pair| pair.contains(&1)), "{served:?}");
    assert!([0, 502, 503, 504, 505].iter().all(|partition| served.contains(partition)), "{served:?}");
}

#[test]
fn a_request_names_a_partition_once_and_no_backlog_before_its_time() {
    let now = Instant::now();
    let partition_state = PartitionState { end_offset: Some(1_000), ..PartitionState::default() };
    let reads = [read(0, 9, true), read(0, 3, true), Read { partition_state, ..read(1, 0, false) }];
    let mut reads = (0..).map(RequestId).zip(reads).collect();
    let later = now + Duration::from_secs(1);
    let (selected, resume_at) = select_for_fetch(&mut reads, 1, Some(later), now);
    assert_eq!((selected.iter().map(|(request_id, _)| request_id.0).collect(), resume_at), (vec![0], Some(later)));
}

#[test]
fn one_response_serves_all_reads_of_the_same_position() {
    let mut first = read(0, 5, false);
    let outcome = first.outcome(partition_response(100, 10), info(1, false, Instant::now()));
    let mut finished = vec![FinishedRead { request_id: RequestId(0), read: first, outcome }];
    let others = [read(0, 5, false), read(0, 4, false), read(0, 5, true), read(1, 5, false)];
    let mut waiting = (1..).map(RequestId).zip(others).collect();
    finish_reads_at_same_position(&mut waiting, &mut finished);
    let [_, shared] = &finished[..] else { panic!("{finished:?}") };
    assert_eq!(shared.request_id, RequestId(1));
    assert!(matches!(&shared.outcome, Outcome::Done(Ok(fetched)) if fetched.batches.len() == 100));
    assert_eq!(waiting.len(), 3);
}

#[test]
fn only_an_estimated_limit_grows_for_an_oversized_batch_and_only_if_the_response_had_room() {
    for (returns_at_end, unused_bytes, expected) in [(true, 2_000, 16_000), (true, 1_999, 2_000), (false, 2_000, 2_000)]
    {
        let mut read = read(0, 5, returns_at_end);
        read.limits.response_bytes = 2_000;
        read.outcome(partition_response(0, 10), info(1, true, Instant::now()));
        read.raise_limit(unused_bytes);
        assert_eq!(read.limits.response_bytes, expected);
        assert!(read.delay.is_none() && read.paused_until.is_none(), "it is fetched again at once");
    }
}
