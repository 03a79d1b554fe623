//! Compares parallel ranges with a sequential read of a generated log.

use std::collections::VecDeque;

use bytes::BufMut;
use kafka_core::batch::{Aborted, Batch, HEADER_BYTES, Transactions};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::*;

const TRANSACTIONAL: i16 = 1 << 4;
const CONTROL: i16 = 1 << 5;
const EPOCH: i32 = 3;

/// What happens next in a log.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Producer 0 has no transactions.
    Records {
        producer: i64,
        offsets: i32,
        bytes: usize,
    },
    End {
        producer: i64,
        is_aborted: bool,
    },
    /// Compaction has removed these offsets.
    Gap(i64),
}

#[derive(Default)]
struct Log {
    /// Each batch with the offset after it.
    batches: Vec<(i64, Vec<u8>)>,
    /// Each aborted transaction with the offset of its marker.
    aborted: Vec<(Aborted, i64)>,
    end: i64,
}

impl Log {
    /// The log ends with records, and has no open transaction.
    fn new(steps: impl IntoIterator<Item = Step>) -> Self {
        let mut log = Self::default();
        let mut open = BTreeMap::new();
        let ends = [1, 2].map(|producer| Step::End { producer, is_aborted: false });
        for step in steps.into_iter().chain(ends).chain([Step::Records { producer: 0, offsets: 1, bytes: 1 }]) {
            match step {
                Step::Records { producer: 0, offsets, bytes } => log.append(0, 0, offsets, bytes),
                Step::Records { producer, offsets, bytes } => {
                    open.entry(producer).or_insert(log.end);
                    log.append(producer, TRANSACTIONAL, offsets, bytes);
                }
                Step::End { producer, is_aborted } => {
                    let Some(first_offset) = open.remove(&producer) else { continue };
                    if is_aborted {
                        log.aborted.push((Aborted { first_offset, producer }, log.end));
                    }
                    log.append(producer, TRANSACTIONAL | CONTROL, 1, 17);
                }
                Step::Gap(offsets) => log.end += offsets,
            }
        }
        log
    }

    /// Only the header is valid.
    fn append(&mut self, producer: i64, attributes: i16, offsets: i32, bytes: usize) {
        let mut batch = Vec::new();
        batch.put_i64(self.end);
        batch.put_i32((HEADER_BYTES + bytes - 12) as i32);
        batch.put_i32(EPOCH);
        batch.put_slice(&[2, 0, 0, 0, 0]);
        batch.put_i16(attributes);
        batch.put_i32(offsets - 1);
        batch.put_bytes(0, 16);
        batch.put_i64(producer);
        batch.resize(HEADER_BYTES + bytes, 0);
        self.end += i64::from(offsets);
        self.batches.push((self.end, batch));
    }

    /// Responds as Kafka does while the log ends at `end`: the first batch is whole, and the last one may be cut off.
    fn fetch(&self, offset: i64, bytes_max: usize, end: i64) -> Fetched {
        let first = self.batches.partition_point(|(next_offset, _)| *next_offset <= offset);
        let mut batches = Vec::new();
        let mut until = offset;
        for (next_offset, batch) in self.batches[first..].iter().take_while(|(next_offset, _)| *next_offset <= end) {
            let bytes = if batches.is_empty() { batch.len() } else { bytes_max.saturating_sub(batches.len()) };
            if bytes == 0 {
                break;
            }
            batches.extend_from_slice(&batch[..bytes.min(batch.len())]);
            until = *next_offset;
        }
        let aborted = self.aborted.iter().filter(|(aborted, marker)| *marker >= offset && aborted.first_offset < until);
        let aborted = aborted.map(|(aborted, _)| *aborted).collect();
        Fetched { batches: batches.into(), aborted, log_start_offset: 0, last_stable_offset: end }
    }

    fn bytes(&self) -> usize {
        self.batches.iter().map(|(_, batch)| batch.len()).sum()
    }
}

/// The offset of each whole batch, and whether a consumer sees it.
fn visibility(mut fetched: Fetched) -> Vec<(i64, bool)> {
    let mut transactions = Transactions::new(fetched.aborted);
    let batches = std::iter::from_fn(|| Batch::take(&mut fetched.batches)).map(Result::unwrap);
    batches.map(|batch| (batch.header.base_offset, transactions.is_visible(&batch))).collect()
}

#[derive(Clone, Copy, Debug)]
struct Client {
    connections: usize,
    range_bytes: usize,
    memory: usize,
}

#[derive(Default)]
struct Run {
    batches: Vec<(i64, bool)>,
    fetched_bytes: usize,
    /// The number of responses, and the sum of the requests that were in flight when they arrived.
    responses: usize,
    in_flight_sum: usize,
}

/// Reads the whole log. Each choice decides which response arrives next, whether it is throttled, and whether the log
/// grows. After the last one, responses arrive in order.
fn read(log: &Log, client: Client, choices: &[usize]) -> Run {
    let mut visible_batches = if choices.is_empty() { log.batches.len() } else { log.batches.len().div_ceil(2) };
    let first = log.fetch(0, client.range_bytes, log.batches[visible_batches - 1].0);
    let mut ranges = Ranges::after(&first).unwrap();
    let mut run = Run { fetched_bytes: first.batches.len(), batches: visibility(first), ..Run::default() };
    let mut in_flight = VecDeque::new();
    let mut choices = choices.iter().copied();
    while ranges.next_offset() < log.end {
        while in_flight.len() < client.connections {
            let used_bytes = ranges.bytes();
            let limits =
                Limits { range_bytes: client.range_bytes, bytes_max: client.memory, used_bytes, until: i64::MAX };
            let Some(request) = ranges.next_request(limits) else { break };
            assert!(request.offset == ranges.next_offset() || used_bytes + request.estimate.bytes <= client.memory);
            assert!(request.offset <= ranges.end_offset, "the request is out of range");
            ranges.on_sent(request);
            in_flight.push_back(request);
        }
        run.responses += 1;
        run.in_flight_sum += in_flight.len();
        assert!(!in_flight.is_empty(), "the caller waits for ever");
        let choice = choices.next();
        let request = in_flight.remove(choice.unwrap_or(0) % in_flight.len()).unwrap();
        visible_batches = choice.map_or(usize::MAX, |choice| visible_batches + choice % 3).min(log.batches.len());
        let fetched = log.fetch(request.offset, request.estimate.bytes_max, log.batches[visible_batches - 1].0);
        run.fetched_bytes += fetched.batches.len();
        if choice.is_some_and(|choice| choice % 11 == 0) {
            ranges.on_unserved(request);
        } else if !ranges.on_received(request, fetched) {
            assert_eq!(request.kind, RangeKind::Probe);
        }
        run.batches.extend(std::iter::from_fn(|| ranges.take()).flat_map(visibility));
    }
    run
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let bytes = prop_oneof![8 => 1..100_usize, 1 => 1..3_000_usize];
    let records =
        (0..3_i64, 1..40, bytes).prop_map(|(producer, offsets, bytes)| Step::Records { producer, offsets, bytes });
    let end = (1..3_i64, any::<bool>()).prop_map(|(producer, is_aborted)| Step::End { producer, is_aborted });
    prop::collection::vec(prop_oneof![12 => records, 6 => end, 1 => (1..2_000_i64).prop_map(Step::Gap)], 0..400)
}

proptest! {
    #![proptest_config(seeded::cases(500))]

    #[test]
    fn parallel_ranges_give_exactly_the_batches_of_a_sequential_read(
        steps in steps(),
        connections in 1..12_usize,
        range_bytes in 1..3_000_usize,
        memory in 0..40_000_usize,
        choices in prop::collection::vec(0..1_000_usize, 0..200),
    ) {
        let log = Log::new(steps);
        let run = read(&log, Client { connections, range_bytes, memory }, &choices);
        prop_assert_eq!(run.batches, visibility(log.fetch(0, usize::MAX, log.end)));
    }
}

/// Reads batches with these numbers of records and sizes of a record. Returns the additional bytes in percent, and the
/// mean number of requests in flight. To save memory, sizes are a sixteenth of real ones.
fn cost(batches: impl Iterator<Item = (i32, usize)>) -> (f64, f64) {
    let records =
        |(offsets, bytes): (i32, usize)| Step::Records { producer: 0, offsets, bytes: offsets as usize * bytes };
    let mut total = 0;
    let log = Log::new(batches.map(records).take_while(|step| {
        total += if let Step::Records { bytes, .. } = step { *bytes } else { 0 };
        total < 32 << 20
    }));
    let run = read(&log, Client { connections: 32, range_bytes: 64 << 10, memory: 3 << 20 }, &[]);
    (100.0 * (run.fetched_bytes as f64 / log.bytes() as f64 - 1.0), run.in_flight_sum as f64 / run.responses as f64)
}

#[test]
fn few_bytes_are_fetched_twice_and_many_ranges_at_once() {
    let random = |records: Range<i32>, bytes: Range<usize>| {
        let mut runner = TestRunner::deterministic();
        std::iter::repeat_with(move || (records.clone(), bytes.clone()).new_tree(&mut runner).unwrap().current())
    };
    // The size of the records changes tenfold after every 64 MB.
    let changing = [(64, 16), (6, 160)].into_iter().flat_map(|batch| std::iter::repeat_n(batch, 4_000)).cycle();
    let cases = [
        ("equal batches of 64 KiB", cost(random(64..65, 64..65)), 1.0, 15.0),
        ("equal batches of 1 MB", cost(random(1_000..1_001, 64..65)), 1.0, 15.0),
        ("uneven batches up to 16 KiB", cost(random(1..16, 8..120)), 3.0, 15.0),
        ("uneven batches up to 128 KiB", cost(random(1..64, 8..120)), 5.0, 15.0),
        ("uneven batches up to 1 MB", cost(random(100..1_000, 40..64)), 5.0, 15.0),
        ("changing records", cost(changing), 5.0, 5.0),
    ];
    for (name, (percent, in_flight), percent_max, in_flight_min) in cases {
        println!("{name}: {percent:.1} % more bytes, {in_flight:.0} requests in flight");
        assert!(percent <= percent_max && in_flight >= in_flight_min, "{name}");
    }
}

#[test]
fn no_range_begins_where_the_caller_stops() {
    let log = Log::new([Step::Records { producer: 0, offsets: 10, bytes: 939 }; 100]);
    let mut ranges = Ranges::after(&log.fetch(0, 20_000, log.end)).unwrap();
    let limits = Limits { range_bytes: 10_000, bytes_max: usize::MAX, used_bytes: 0, until: 450 };
    let requests = std::iter::from_fn(|| ranges.next_request(limits).inspect(|request| ranges.on_sent(*request)));
    let requests = Vec::from_iter(requests.map(|request| (request.offset, request.estimate.bytes_max / 1_000)));
    assert_eq!(requests, [(200, 10), (300, 10), (400, 5)]);
}

#[test]
fn a_caller_that_has_read_another_epoch_gets_no_range() {
    let log = Log::new([Step::Records { producer: 0, offsets: 10, bytes: 939 }; 9]);
    let ranges = Ranges::after(&log.fetch(0, 2_500, log.end)).unwrap();
    let continues_at = |(offset, epoch): (i64, Option<i32>)| {
        ranges.continues_at(FetchPosition { offset, leader_epoch: epoch.map(LeaderEpoch), returns_at_end: false })
    };
    let positions = [(20, Some(EPOCH)), (20, None), (20, Some(EPOCH - 1)), (30, Some(EPOCH))];
    assert_eq!(positions.map(continues_at), [true, true, false, false]);
}
