//! Tests `InFlight` directly, and against a simple model.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

fn from_zero() -> InFlight {
    InFlight::new(Position::at(NextOffset::ZERO))
}

#[test]
fn the_acked_offset_waits_for_the_first_gap() {
    let mut in_flight = from_zero();
    for offset in 0..3 {
        in_flight.begin(offset, None, 10);
    }
    in_flight.ack(1);
    in_flight.ack(2);
    assert_eq!(
        (in_flight.acked_offset().next_offset, in_flight.outstanding(), in_flight.bytes()),
        (NextOffset(0), 1, 10)
    );
    in_flight.ack(0);
    assert_eq!(
        (in_flight.acked_offset().next_offset, in_flight.outstanding(), in_flight.bytes()),
        (NextOffset(3), 0, 0)
    );
}

#[test]
fn a_failed_record_holds_the_acked_offset_until_it_is_read_again() {
    let mut in_flight = from_zero();
    in_flight.begin(0, None, 1);
    in_flight.begin(1, None, 1);
    in_flight.fail(0);
    in_flight.ack(1);
    assert_eq!(in_flight.acked_offset().next_offset, NextOffset(0));
    assert_eq!(in_flight.rewind(), Position::at(NextOffset(0)));
    in_flight.begin(0, None, 1);
    in_flight.ack(0);
    assert_eq!(in_flight.acked_offset().next_offset, NextOffset(1));
}

#[test]
fn gaps_are_passed_only_after_the_records_before_them() {
    let mut in_flight = from_zero();
    in_flight.begin(0, None, 1);
    in_flight.skip_to(NextOffset(5));
    assert_eq!(in_flight.acked_offset().next_offset, NextOffset(0));
    in_flight.ack(0);
    assert_eq!(in_flight.acked_offset().next_offset, NextOffset(5));
    in_flight.skip_to(NextOffset(9));
    assert_eq!(in_flight.acked_offset().next_offset, NextOffset(9));
    in_flight.skip_to(NextOffset(3));
    assert_eq!(in_flight.acked_offset().next_offset, NextOffset(9));
}

#[test]
fn the_acked_offset_carries_the_leader_epoch_of_the_last_record_below_it() {
    let mut in_flight = from_zero();
    in_flight.begin(0, Some(LeaderEpoch(4)), 1);
    in_flight.begin(1, Some(LeaderEpoch(5)), 1);
    in_flight.skip_to(NextOffset(7));
    in_flight.ack(0);
    assert_eq!(in_flight.acked_offset(), Position { next_offset: NextOffset(1), leader_epoch: Some(LeaderEpoch(4)) });
    in_flight.ack(1);
    assert_eq!(in_flight.acked_offset(), Position { next_offset: NextOffset(7), leader_epoch: Some(LeaderEpoch(5)) });
}

#[test]
#[should_panic(expected = "settled, which is not in flight")]
fn an_unknown_acknowledgement_is_a_programming_error() {
    from_zero().ack(3);
}

#[derive(Clone, Debug)]
enum Op {
    Begin { hole: i64, weight: u32 },
    Pass { hole: i64 },
    Settle { pick: usize, acked: bool },
    Rewind,
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        5 => (0..3i64, 1..100u32).prop_map(|(hole, weight)| Op::Begin { hole, weight }),
        1 => (0..4i64).prop_map(|hole| Op::Pass { hole }),
        5 => (any::<usize>(), prop::bool::weighted(0.9)).prop_map(|(pick, acked)| Op::Settle { pick, acked }),
        1 => Just(Op::Rewind),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    /// D6: for any order of acknowledgements, failures, gaps and rewinds, the acked offset is the first unacknowledged
    /// offset, and the counted memory is that of outstanding records.
    #[test]
    fn the_acked_offset_is_the_first_unacknowledged_offset(ops in prop::collection::vec(op(), 0..80)) {
        let mut in_flight = from_zero();
        let mut read_offset = 0i64;
        // Maps each offset begun since the last rewind to whether it was acknowledged; `None` while it is outstanding.
        let mut begun: BTreeMap<i64, Option<bool>> = BTreeMap::new();
        let mut weights: BTreeMap<i64, usize> = BTreeMap::new();
        for op in ops {
            match op {
                Op::Begin { hole, weight } => {
                    let offset = read_offset + hole;
                    in_flight.begin(offset, None, weight);
                    begun.insert(offset, None);
                    weights.insert(offset, weight as usize);
                    read_offset = offset + 1;
                }
                Op::Pass { hole } => {
                    read_offset += hole;
                    in_flight.skip_to(NextOffset(read_offset));
                }
                Op::Settle { pick, acked } => {
                    let open: Vec<i64> = begun.iter().filter(|(_, state)| state.is_none()).map(|(o, _)| *o).collect();
                    if let Some(offset) = open.get(pick % open.len().max(1)) {
                        if acked { in_flight.ack(*offset); } else { in_flight.fail(*offset); }
                        begun.insert(*offset, Some(acked));
                        weights.remove(offset);
                    }
                }
                Op::Rewind if in_flight.outstanding() == 0 => {
                    read_offset = in_flight.rewind().next_offset.0;
                    begun.retain(|offset, _| *offset < read_offset);
                }
                Op::Rewind => {}
            }
            let first_missing = begun.iter().find(|(_, state)| **state != Some(true)).map(|(offset, _)| *offset);
            let acked_offset = in_flight.acked_offset().next_offset.0;
            match first_missing {
                Some(missing) => {
                    prop_assert!(acked_offset <= missing);
                    let is_current = begun.range(acked_offset..missing).next().is_none();
                    prop_assert!(is_current, "acked offset {} lags {}", acked_offset, missing);
                }
                None => prop_assert_eq!(acked_offset, read_offset),
            }
            prop_assert_eq!(in_flight.outstanding(), weights.len());
            prop_assert_eq!(in_flight.bytes(), weights.values().sum::<usize>());
        }
    }
}
