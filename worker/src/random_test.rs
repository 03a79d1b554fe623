//! Tests the invariants of a lane under random combinations of failures.

use kafka_core::fake::Faults;
use proptest::prelude::*;

use crate::world_test::*;

#[derive(Clone, Debug)]
enum Event {
    Append { partition: u32, records: u8 },
    Hole { partition: u32, length: u8 },
    Control { partition: u32 },
    Run { millis: u16 },
    Crash,
    RefuseProducers { partition: u32 },
    Release,
    Stall { seconds: u8 },
    BlinkTarget { seconds: u8 },
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => (0..3u32, 1..60u8).prop_map(|(partition, records)| Event::Append { partition, records }),
        1 => (0..3u32, 1..9u8).prop_map(|(partition, length)| Event::Hole { partition, length }),
        1 => (0..3u32).prop_map(|partition| Event::Control { partition }),
        5 => (1..3_000u16).prop_map(|millis| Event::Run { millis }),
        1 => Just(Event::Crash),
        1 => (0..3u32).prop_map(|partition| Event::RefuseProducers { partition }),
        1 => Just(Event::Release),
        1 => (1..5u8).prop_map(|seconds| Event::Stall { seconds }),
        1 => (1..5u8).prop_map(|seconds| Event::BlinkTarget { seconds }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    /// D1, D2, D3, D6: with refused records, late writes, delayed acknowledgements, lost and unknown commits, crashes
    /// and releases, each record arrives first in the source's order, no committed offset is ahead of the target, and
    /// finally all records arrive.
    #[test]
    fn nothing_is_lost_reordered_or_committed_too_early(seed in any::<u64>(), events in prop::collection::vec(event(), 1..40)) {
        run(&mut RecordWorld::new(3), seed, events, |world, _| assert!(world.process().lane.in_flight_bytes() <= world.memory_bytes / 4));
    }

    /// The same in whole batches, and each record arrives once.
    #[test]
    fn whole_batches_arrive_exactly_once(seed in any::<u64>(), events in prop::collection::vec(event(), 1..40)) {
        let mut world = BatchWorld::new(3);
        if seed.is_multiple_of(3) {
            world.target.set_config("t", "message.timestamp.type", "LogAppendTime");
        }
        run(&mut world, seed, events, |world, partition| world.check_once(partition));
    }
}

fn run<K: Tested>(world: &mut WorldOf<K>, seed: u64, events: Vec<Event>, check: impl Fn(&mut WorldOf<K>, u32)) {
    world.source.set_faults(Faults {
        seed,
        empty_answer: 200,
        commit_lost: 100,
        commit_unknown: 100,
        ..Faults::none()
    });
    world.target.set_faults(Faults::rough(seed));
    world.start(3);
    let mut appended = [0u32; 3];
    for event in events {
        match event {
            Event::Append { partition, records } => {
                let from = &mut appended[partition as usize];
                fill(world, partition, *from..*from + u32::from(records));
                *from += u32::from(records);
            }
            Event::Hole { partition, length } => {
                let end = world.source.end("t", partition).0 + i64::from(length);
                world.source.skip_to("t", partition, end);
            }
            Event::Control { partition } => {
                world.source.append_control("t", partition);
            }
            Event::Run { millis } => world.run_for(Duration::from_millis(millis.into())),
            Event::Crash => {
                world.process = None;
                world.start(3);
            }
            Event::RefuseProducers { partition } => world.target.refuse_known_producers("t", partition),
            Event::Release => {
                world.stop_all(3, Duration::from_secs(10));
                world.await_release();
                world.start(3);
            }
            Event::Stall { seconds } => {
                world.target.stall();
                world.run_for(Duration::from_secs(seconds.into()));
                world.target.unstall();
            }
            Event::BlinkTarget { seconds } => {
                world.target.set_unreachable(true);
                world.run_for(Duration::from_secs(seconds.into()));
                world.target.set_unreachable(false);
            }
        }
        for partition in 0..3 {
            world.check_order(partition);
            world.check_stored(partition);
            check(world, partition);
        }
        assert_eq!(world.incidents(), (0, 0), "nobody else writes, and nothing is lost");
    }
    // The target stops refusing records, so held partitions can continue.
    world.target.set_faults(Faults { refused: 0, ..Faults::rough(seed) });
    world.run_until("all is copied", |world| (0..3).all(|partition| world.is_copied(partition)));
    for partition in 0..3 {
        let arrived = world.check_order(partition);
        assert_eq!(arrived, appended[partition as usize] as usize, "records of partition {partition} at the target");
        check(world, partition);
    }
}
