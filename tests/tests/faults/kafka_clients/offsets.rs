//! A group's offsets.

use std::time::Duration;

use common::offsets::{LeaderEpoch, NextOffset};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::ErrorKind;
use rdkafka::consumer::{BaseConsumer, Consumer};
use replisome_tests::admin::{self, Admin};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::{ports, wait};

use super::*;

fn stored(offset: i64, epoch: Option<i32>, metadata: &str) -> GroupOffset {
    let leader_epoch = epoch.map(LeaderEpoch);
    GroupOffset { next_offset: NextOffset(offset), leader_epoch, metadata: metadata.to_owned() }
}

#[test]
fn an_offset_is_read_back_with_its_epoch_and_metadata() {
    let (cluster, _) = shared();
    Admin::new(cluster.bootstrap()).create_topic("clients-stored", 4, &[]);
    let mut store = offsets(cluster.bootstrap(), "clients-stored");
    let places: Vec<_> = (0..4).map(|partition| place("clients-stored", partition)).collect();
    // After its start, a broker answers other requests slightly before it can coordinate groups.
    let none = wait::until("the group has a coordinator", Duration::from_secs(30), || match store.read(&places) {
        Err(error) if error.kind == ErrorKind::Unreachable => None,
        read => Some(read),
    });
    assert_eq!(none.unwrap(), [None, None, None, None]);
    assert_eq!(store.read_all().unwrap(), []);
    let long = "m".repeat(4_000);
    let commits = [
        (places[2].clone(), stored(0, None, "")),
        (place("clients-stored-nowhere", 0), stored(5, None, "x")),
        (places[0].clone(), stored(1 << 40, Some(0), "a=b;c=d")),
        (places[3].clone(), stored(7, Some(41), &long)),
    ];
    let outcomes = store.commit(&commits).unwrap();
    let kinds: Vec<_> = outcomes.into_iter().map(|outcome| outcome.map_err(|error| error.kind)).collect();
    assert_eq!(kinds, [Ok(()), Err(ErrorKind::UnknownTopic), Ok(()), Ok(())], "only the missing topic must fail");
    let mut other = offsets(cluster.bootstrap(), "clients-stored");
    let missing = place("clients-stored-nowhere", 0);
    let asked = [&places[3], &places[1], &missing, &places[0], &places[2]].map(Clone::clone);
    let expected = [Some(commits[3].1.clone()), None, None, Some(commits[2].1.clone()), Some(commits[0].1.clone())];
    assert_eq!(other.read(&asked).unwrap(), expected);
    let many: Vec<_> = asked.into_iter().chain((4..500).map(|partition| place("clients-stored", partition))).collect();
    assert_eq!(other.read(&many).unwrap(), [&expected[..], &vec![None; 496]].concat());
    let mut all = other.read_all().unwrap();
    all.sort_by(|a, b| a.0.cmp(&b.0));
    assert_eq!(all, [commits[2].clone(), commits[0].clone(), commits[3].clone()]);
    let judged = Admin::new(cluster.bootstrap()).committed("clients-stored", "clients-stored");
    assert_eq!((judged[&0].offset, &*judged[&0].metadata), (1 << 40, "a=b;c=d"));
    // A lower offset is accepted, because Kafka does not fence commits of groups without members.
    store.commit(&[(places[3].clone(), stored(2, None, "lower"))]).unwrap();
    assert_eq!(store.read(&places[3..]).unwrap(), [Some(stored(2, None, "lower"))]);
}

#[test]
fn more_offsets_than_fit_into_a_batch_of_the_coordinator_are_stored() {
    let (broker, _) = shared();
    let judge = Admin::new(broker.bootstrap());
    judge.create_topic("clients-many-offsets", 300, &[]);
    // This waits for the coordinator.
    judge.commit("clients-many-offsets", "clients-many-offsets", 0, 0, "");
    let metadata = "m".repeat(4_000);
    let large = |offset| -> Vec<_> {
        (0..300).map(|partition| (place("clients-many-offsets", partition), stored(offset, None, &metadata))).collect()
    };
    let count = |offset| {
        judge
            .committed("clients-many-offsets", "clients-many-offsets")
            .values()
            .filter(|stored| stored.offset == offset)
            .count()
    };

    let outcomes = offsets(broker.bootstrap(), "clients-many-offsets").commit(&large(1)).unwrap();
    assert_eq!((outcomes, count(1)), (vec![Ok(()); 300], 300));

    let admin = KafkaClients.admin(&cluster(broker.bootstrap(), &[])).unwrap();
    let outcomes = admin.set_offsets_of_groups(&[("clients-many-offsets".to_owned(), large(2))]).unwrap();
    assert_eq!((outcomes, count(2)), (vec![Ok(())], 300));
}

#[test]
fn one_store_serves_many_groups() {
    let (broker, _) = shared();
    let judge = Admin::new(broker.bootstrap());
    judge.create_topic("clients-groups", 1, &[]);
    judge.commit("clients-groups-0", "clients-groups", 0, 0, "");
    let (there, missing) = (place("clients-groups", 0), place("clients-groups-nowhere", 0));
    let groups: Vec<_> =
        (0..250).map(|number| (format!("clients-groups-{number}"), stored(number, None, "m"))).collect();
    let entries = groups.iter().flat_map(|(group, offset)| [&missing, &there].map(|at| (&**group, at, offset.clone())));
    let entries: Vec<_> = entries.collect();
    let mut store = KafkaClients.offset_store(&cluster(broker.bootstrap(), &[])).unwrap();
    let kinds: Vec<_> = store.commit(&entries).into_iter().map(|result| result.map_err(|error| error.kind)).collect();
    assert_eq!(kinds, [Err(ErrorKind::UnknownTopic), Ok(())].repeat(250));
    let read = store.read(&Vec::from_iter(entries.iter().map(|(group, at, _)| (*group, *at))));
    assert_eq!(read, Vec::from_iter(groups.iter().flat_map(|(_, offset)| [Ok(None), Ok(Some(offset.clone()))])));
    assert_eq!(judge.committed("clients-groups-249", "clients-groups")[&0].offset, 249);
}

#[test]
fn a_group_with_members_rejects_commits_from_outside() {
    let (cluster, _) = shared();
    Admin::new(cluster.bootstrap()).create_topic("clients-members", 1, &[]);
    let member: BaseConsumer =
        admin::client_config(cluster.bootstrap()).set("group.id", "clients-members").create().expect("a consumer");
    member.subscribe(&["clients-members"]).expect("subscribe");
    wait::until_true("the member has its partition", MINUTE, || {
        member.poll(Duration::from_millis(50));
        member.assignment().is_ok_and(|assignment| assignment.count() == 1)
    });
    let mut store = offsets(cluster.bootstrap(), "clients-members");
    let commit = [(place("clients-members", 0), stored(0, None, "x"))];
    assert_eq!(store.commit(&commit).unwrap_err().kind, ErrorKind::GroupHasMembers);
    drop(member);
    wait::until_true("the group is empty again", MINUTE, || store.commit(&commit).is_ok());
    assert_eq!(store.read(&[place("clients-members", 0)]).unwrap(), [Some(stored(0, None, "x"))]);

    // `renew` joins the group for a moment, so that Kafka keeps its offsets.
    store.renew(&place("clients-members", 0).topic).unwrap();
    wait::until_true("the group is empty once more", MINUTE, || store.commit(&commit).is_ok());
}

#[test]
fn an_unreachable_cluster_is_reported_within_the_timeout_timed() {
    let mut store = offsets(&format!("127.0.0.1:{}", ports::free()), "clients-nowhere");
    let started = Instant::now();
    let read = store.read(&[place("clients-nowhere", 0)]).unwrap_err();
    let committed = store.commit(&[(place("clients-nowhere", 0), stored(0, None, "x"))]).unwrap_err();
    assert_eq!((read.kind, committed.kind), (ErrorKind::Unreachable, ErrorKind::Unreachable), "{read}, {committed}");
    drop(store);
    time_limit::check("reading and committing without a cluster", started.elapsed(), Duration::from_secs(25));
}
