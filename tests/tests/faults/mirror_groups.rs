//! The consumer group that contains a mirror's offsets. A mirror waits until all members have left,
//! and stops if a newer mirror uses the group.

mod latest;
mod opposite;
mod ownership;

use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};

use replisome_tests::admin::{self, Admin};
use replisome_tests::compare::assert_equal_hashes;
use replisome_tests::contents;
use replisome_tests::kafka_cluster::{KafkaCluster, shared};
use replisome_tests::load::fill;
use replisome_tests::mirror::Mirror;
use replisome_tests::probe::Probe;
use replisome_tests::process::Replisome;
use replisome_tests::wait;

const MINUTE: Duration = Duration::from_secs(60);

/// A mirror between the shared clusters. Its group has the name of the topic.
fn mirror(topic: &str, probe: &Probe) -> Mirror {
    let (source, target) = shared();
    let mirror = Mirror::new(source.bootstrap(), target.bootstrap(), topic, topic);
    mirror.flags(["--num.streams", "2", "--http-listen", probe.address()])
}

/// Waits until the group has stored the end offset of each partition.
#[track_caller]
pub fn wait_until_all_is_stored(running: &Replisome, group: &str, topic: &str) {
    let admin = Admin::new(shared().0.bootstrap());
    let partitions = admin.partitions(topic);
    let ends: Vec<i64> = (0..partitions).map(|partition| admin.offsets(topic, partition, false).1).collect();
    let stored = || admin.committed(group, topic).into_values().map(|committed| committed.offset).collect::<Vec<_>>();
    let all = wait::until_or_none(MINUTE, || (stored() == ends).then_some(()));
    assert!(all.is_some(), "{topic}: ends {ends:?}, stored {:?}\n{}", stored(), running.tail());
}

fn hashes(cluster: &KafkaCluster, topic: &str) -> contents::Hashes {
    contents::hashes(cluster.bootstrap(), topic)
}

/// A consumer that has joined a group. It leaves the group when dropped.
struct Member {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Member {
    fn join(group: &str, topic: &str, client_id: &str) -> Self {
        let mut config = admin::client_config(shared().0.bootstrap());
        config.set("group.id", group).set("client.id", client_id).set("enable.auto.commit", "false");
        let consumer: BaseConsumer = config.create().expect("create a consumer");
        consumer.subscribe(&[topic]).expect("subscribe");
        wait::until_true("the consumer has joined", MINUTE, || {
            drop(consumer.poll(Duration::from_millis(50)));
            consumer.assignment().is_ok_and(|assigned| assigned.count() > 0)
        });
        let (stop, stopped) = channel::<()>();
        let thread = std::thread::spawn(move || {
            while stopped.try_recv() == Err(std::sync::mpsc::TryRecvError::Empty) {
                drop(consumer.poll(Duration::from_millis(50)));
            }
        });
        Self { stop: Some(stop), thread: Some(thread) }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.stop = None;
        self.thread.take().map(JoinHandle::join);
    }
}

#[test]
fn a_mirror_names_live_group_members_and_starts_when_they_leave() {
    let (source, target) = shared();
    let topic = "groups-live";
    Admin::new(source.bootstrap()).create_topic(topic, 2, &[]);
    fill(source.bootstrap(), topic, 2, 1_000, 0);
    let member = Member::join(topic, topic, "somebody-else");
    let probe = Probe::default();
    let mirror = mirror(topic, &probe);
    let mut running = mirror.start();
    running.wait_for_output("has members: somebody-else at ", MINUTE);
    assert_eq!(Admin::new(target.bootstrap()).partitions(topic), 0, "nothing must be created before they leave");
    drop(member);
    probe.wait_until_ready(&mut running, MINUTE);
    wait_until_all_is_stored(&running, topic, topic);
    assert_equal_hashes(&hashes(source, topic), &hashes(target, topic));
}

#[test]
fn a_member_that_joins_later_pauses_the_mirror_until_it_leaves() {
    let (source, target) = shared();
    let topic = "groups-joined-later";
    Admin::new(source.bootstrap()).create_topic(topic, 2, &[]);
    fill(source.bootstrap(), topic, 2, 1_000, 0);
    let probe = Probe::default();
    let mirror = mirror(topic, &probe);
    let mut running = mirror.start();
    probe.wait_until_ready(&mut running, MINUTE);
    wait_until_all_is_stored(&running, topic, topic);
    let member = Member::join(topic, topic, "somebody-else");
    fill(source.bootstrap(), topic, 2, 1_000, 0);
    probe.wait_until_held(&running, topic, 0, "group-has-members", MINUTE);
    drop(member);
    wait_until_all_is_stored(&running, topic, topic);
    assert_equal_hashes(&hashes(source, topic), &hashes(target, topic));
}

#[test]
fn members_that_stay_end_the_mirror_with_code_4_after_a_minute_timed() {
    let (source, target) = shared();
    let topic = "groups-staying";
    Admin::new(source.bootstrap()).create_topic(topic, 1, &[]);
    let _member = Member::join(topic, topic, "stays-for-ever");
    let started = Instant::now();
    let mirror = mirror(topic, &Probe::default());
    let mut running = mirror.start();
    running.wait_for_code(4, 2 * MINUTE);
    let took = started.elapsed();
    assert!(took >= MINUTE, "{took:?}");
    time_limit::check("giving up on members", took, MINUTE + MINUTE / 4);
    assert!(running.stderr().contains("still has members after 60 s: stays-for-ever at "), "{}", running.tail());
    assert_eq!(Admin::new(target.bootstrap()).partitions(topic), 0);
}
