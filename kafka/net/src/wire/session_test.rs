use common::ids::{Partition, TopicName};
use proptest::prelude::*;

use super::*;

fn read(partition: u32, offset: i64) -> Read {
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), Partition(partition));
    Read::new(partition, FetchPosition { offset, leader_epoch: None, returns_at_end: false })
}

/// The epoch, and the listed and the forgotten partitions of a request that gets a response with this session id.
fn exchange(session: &mut Session, reads: &BTreeMap<RequestId, Read>, id: i32) -> (i32, Vec<u32>, Vec<u32>) {
    let SessionChanges { key, listed, forgotten, .. } = session.update(reads, false, Instant::now());
    session.on_response(id);
    let listed = listed.iter().map(|read| read.partition.partition.0).collect();
    (key.epoch, listed, forgotten.iter().map(|(_, partition)| partition.partition.0).collect())
}

#[test]
fn a_request_lists_only_changes_while_the_broker_keeps_the_session() {
    let mut session = Session::default();
    let mut reads = BTreeMap::from_iter((0..3).map(|number| (RequestId(number.into()), read(number, 9))));
    assert_eq!(exchange(&mut session, &reads, 0), (0, vec![0, 1, 2], vec![]), "the broker has no free slot");
    assert_eq!(exchange(&mut session, &reads, 7), (0, vec![0, 1, 2], vec![]));
    assert_eq!(exchange(&mut session, &reads, 7), (1, vec![], vec![]));
    reads.retain(|id, _| id.0 == 0);
    reads.insert(RequestId(3), read(1, 4));
    assert_eq!(exchange(&mut session, &reads, 8), (2, vec![1], vec![2]));
    assert_eq!(exchange(&mut session, &reads, 8), (0, vec![0, 1], vec![]), "the response was of another session");
}

#[test]
fn a_large_session_needs_topic_ids_and_forgets_those_of_deleted_topics() {
    let id = |number| TopicId(uuid::Uuid::from_u128(number));
    let mut reads = BTreeMap::from_iter((0..501).map(|number| (RequestId(number.into()), read(number, 9))));
    let mut session = Session::default();
    assert_eq!(session.update(&reads, true, Instant::now()).key, SessionIdAndEpoch::NONE);
    for read in reads.values_mut() {
        read.topic_id = id(1);
    }
    assert_eq!(session.update(&reads, false, Instant::now()).key, SessionIdAndEpoch::NONE);
    assert_eq!(session.update(&reads, true, Instant::now()).listed.len(), 501);
    session.on_response(7);
    reads.get_mut(&RequestId(3)).unwrap().topic_id = id(2);
    let SessionChanges { key, listed, forgotten, .. } = session.update(&reads, true, Instant::now());
    assert_eq!((key.epoch, listed.len(), forgotten), (1, 1, vec![(id(1), read(3, 9).partition)]));
}

proptest! {
    /// The model of the broker follows `FetchSession.update` of Kafka.
    #[test]
    fn the_broker_always_has_the_position_of_the_read_that_gets_its_batches(
        steps in prop::collection::vec((0..7_u8, 0..4_u32, 0..3_i64), 1..200),
    ) {
        let mut session = Session::default();
        let mut reads = BTreeMap::<RequestId, Read>::new();
        let mut cached = BTreeMap::new();
        for (id, (step, partition, offset)) in (0..).map(RequestId).zip(steps) {
            match step {
                0 | 1 => drop(reads.insert(id, read(partition, offset))),
                2 => reads.retain(|_, read| read.position.offset != offset),
                3 => {
                    for read in reads.values_mut().filter(|read| read.position.offset == offset) {
                        read.current_leader_epoch += 1;
                    }
                }
                4 => session.reset(),
                _ => {
                    let changes = session.update(&reads, false, Instant::now());
                    if changes.key.epoch == 0 {
                        cached.clear();
                    }
                    for read in &changes.listed {
                        cached.insert(read.partition.clone(), (read.position, read.current_leader_epoch));
                    }
                    cached.retain(|partition, _| !changes.forgotten.contains(&(TopicId::NONE, partition.clone())));
                    for (partition, position) in &cached {
                        let key = WirePartition { topic: "t".into(), index: partition.partition.0 as i32 };
                        let read = &reads[&session.read_id_of(&key).unwrap()];
                        prop_assert_eq!((read.position, read.current_leader_epoch), *position);
                    }
                    for (id, read) in &reads {
                        prop_assert_eq!(cached[&read.partition].0 != read.position, changes.conflicts.contains(id));
                    }
                    session.on_response(partition.min(1).cast_signed());
                }
            }
        }
    }
}
