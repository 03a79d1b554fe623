//! `--schemas translate` between two real registries with conflicting ids, with Confluent's Python serializers.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use replisome_tests::admin::Admin;
use replisome_tests::child::{self, Child, Signal};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::advance;
use replisome_tests::kafka_cluster::{KafkaCluster, shared};
use replisome_tests::load::fill;
use replisome_tests::random::Random;
use replisome_tests::schema_registry::{Apicurio, unframed};
use replisome_tests::scratch::Scratch;
use replisome_tests::{contents, python, wait};
use serde_json::json;

const REQUIREMENTS: [&str; 4] = [
    "confluent-kafka[avro,json,protobuf,schemaregistry]==2.16.2",
    "fastavro==1.16.0",
    "jsonschema==4.26.0",
    "protobuf==7.37.1",
];
/// As in `schema_clients.py`.
const TOPICS: [&str; 3] = ["evolving-avro", "evolving-json", "evolving-protobuf"];
const PARTITIONS: i32 = 2;
const GROUP: &str = "evolving-readers";
/// Enough for two new versions of each topic's schema.
const RECORDS_BETWEEN_KILLS: usize = 1_500;

#[test]
fn evolving_schemas_of_three_formats_survive_kills_a_switch_and_a_switch_back() {
    let mut west = Site { cluster: shared().0, registry: Apicurio::start() };
    let east = Site { cluster: shared().1, registry: Apicurio::start() };
    east.registry.occupy_ids(25);
    create_topics(west.cluster);
    let mut fleet = Fleet::start(1, 2);
    fleet.add_cluster_with_registry("west", west.cluster, &west.registry);
    fleet.add_cluster_with_registry("east", east.cluster, &east.registry);
    let add = ["route", "add", "evolving", "--source", "west", "--target", "east", "--include", "evolving-.*"];
    fleet.ok(&[&add[..], &["--schemas", "translate", "--groups", GROUP]].concat());
    fleet.wait_until_copying(TOPICS.len() * PARTITIONS as usize);

    // They decode each record as it arrives, and fail if its schema is not there yet.
    let mut west_consumer = west.run(&["consume"]);
    let mut east_consumer = east.run(&["consume"]);
    let mut random = Random::for_test();
    let mut written = produce_with_kills(&mut fleet, west.run(&["produce", "before"]), &mut east_consumer, 3);
    verify_and_switch(&fleet, "evolving", &west, &east, &mut random);
    written += &produce_with_kills(&mut fleet, east.run(&["produce", "switched"]), &mut west_consumer, 1);
    verify_and_switch(&fleet, "evolving-back", &east, &west, &mut random);
    written += &produce_with_kills(&mut fleet, west.run(&["produce", "back"]), &mut east_consumer, 1);
    verify(&fleet, "evolving");
    west_consumer.assert_reads(&written);
    east_consumer.assert_reads(&written);

    west.registry.kill();
    east.run(&["consume"]).assert_reads(&written);
    let source_ids = west.schema_ids();
    let target_ids = east.schema_ids();
    assert_eq!([source_ids.len(), target_ids.len()], [written.lines().count(); 2]);
    assert!(source_ids != target_ids, "the ids do not conflict");
    let schemas = BTreeSet::from_iter(&target_ids).len();
    eprintln!("{} records with {schemas} schemas decode to the same values, once", target_ids.len());
}

/// Their first records are deleted, so that the offsets of the copies differ.
fn create_topics(cluster: &KafkaCluster) {
    let admin = Admin::new(cluster.bootstrap());
    for topic in TOPICS {
        admin.create_topic(topic, PARTITIONS, &[]);
        fill(cluster.bootstrap(), topic, PARTITIONS, 100, 0);
        for partition in 0..PARTITIONS {
            admin.delete_records(topic, partition, 100);
        }
    }
}

/// Kills a worker each time that more copies have arrived. Returns what the producer has written.
fn produce_with_kills(fleet: &mut Fleet, producer: Script, consumer: &mut Script, kills: usize) -> String {
    for round in 0..kills {
        consumer.wait_for_more_lines();
        let worker = &mut fleet.workers[round % 2];
        worker.kill();
        worker.start();
    }
    consumer.wait_for_more_lines();
    producer.stop()
}

fn verify_and_switch(fleet: &Fleet, route: &str, source: &Site, target: &Site, random: &mut Random) {
    advance(random, source.cluster.bootstrap(), &TOPICS, &[GROUP.to_owned()]);
    let expected = source.unread_records();
    verify(fleet, route);
    fleet.ok(&["route", "switch", route]);
    assert_eq!(target.unread_records(), expected, "after the switch of {route}");
}

fn verify(fleet: &Fleet, route: &str) {
    fleet.ok(&["route", "wait", route]);
    assert_eq!(fleet.json(&["verify", "--route", route])["differences"], json!([]));
}

struct Site {
    cluster: &'static KafkaCluster,
    registry: Apicurio,
}

impl Site {
    fn run(&self, args: &[&str]) -> Script {
        let files = Scratch::new(args[0]);
        let mut command = python::script("schema_clients.py", &REQUIREMENTS);
        command.arg(self.cluster.bootstrap()).arg(self.registry.url()).args(args);
        command.stdout(files.log("stdout.log")).stderr(files.log("stderr.log"));
        Script { process: child::spawn(command).expect("start Python"), files }
    }

    /// How many records the group has left in each partition.
    fn unread_records(&self) -> Vec<usize> {
        let admin = Admin::new(self.cluster.bootstrap());
        let mut counts = Vec::new();
        for topic in TOPICS {
            let records = contents::read(self.cluster.bootstrap(), topic);
            for (partition, committed) in admin.committed(GROUP, topic) {
                let of_partition = records.iter().filter(|record| record.partition == partition);
                counts.push(of_partition.filter(|record| record.offset >= committed.offset).count());
            }
        }
        counts
    }

    /// The id in each record.
    fn schema_ids(&self) -> Vec<i32> {
        let records = TOPICS.iter().flat_map(|topic| contents::read(self.cluster.bootstrap(), topic));
        records.map(|record| record.value.as_deref().and_then(unframed).expect("a schema id").0).collect()
    }
}

/// A Python producer or consumer, which prints a line for each record.
struct Script {
    process: Child,
    files: Scratch,
}

impl Script {
    #[track_caller]
    fn assert_reads(mut self, written: &str) {
        self.wait_for_lines(written.lines().count());
        let output = self.stop();
        let read = by_partition(&output);
        for (partition, expected) in by_partition(written) {
            for (index, (found, expected)) in read[partition].iter().zip(&expected).enumerate() {
                assert_eq!(found, expected, "record {index} of {partition}");
            }
            assert_eq!(read[partition].len(), expected.len(), "records of {partition}");
        }
    }

    #[track_caller]
    fn wait_for_more_lines(&mut self) {
        self.wait_for_lines(self.read("stdout.log").lines().count() + RECORDS_BETWEEN_KILLS);
    }

    #[track_caller]
    fn wait_for_lines(&mut self, count: usize) {
        wait::until_true(&format!("the consumer has decoded {count} records"), 3 * TIMEOUT, || {
            assert_eq!(self.process.try_wait(), None, "{}", self.read("stderr.log"));
            self.read("stdout.log").lines().count() >= count
        });
    }

    /// Returns the output.
    #[track_caller]
    fn stop(mut self) -> String {
        self.process.signal(Signal::Terminate);
        let code = self.process.wait(TIMEOUT).and_then(|exit| exit.code);
        assert_eq!(code, Some(0), "{}", self.read("stderr.log"));
        self.read("stdout.log")
    }

    fn read(&self, log: &str) -> String {
        fs::read_to_string(self.files.path().join(log)).expect("read the log")
    }
}

fn by_partition(lines: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut values = BTreeMap::<_, Vec<_>>::new();
    for line in lines.lines() {
        let (partition, value) = line.split_once(' ').expect("a partition and a value");
        values.entry(partition).or_default().push(value);
    }
    values
}
