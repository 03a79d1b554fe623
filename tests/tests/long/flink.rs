//! A Flink job moves to the other cluster with a savepoint, which has offsets of the source.

use replisome_tests::admin::Admin;
use replisome_tests::contents;
use replisome_tests::fleet::Fleet;
use replisome_tests::groups::{records, write_ledger};
use replisome_tests::jars::Jars;
use replisome_tests::java::Program;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::produce::Producer;
use replisome_tests::scratch::Scratch;

const TOPIC: &str = "flink-events";

#[test]
fn a_job_that_is_restored_at_the_target_reads_each_record_once() {
    let job = Program::compile(Jars::Flink, "NumberRecords", include_str!("../../java/NumberRecords.java"));
    let savepoints = Scratch::new("savepoints");
    let savepoints = format!("file://{}", savepoints.path().display());
    let (west, east) = shared();
    let admin = Admin::new(west.bootstrap());
    admin.create_topic(TOPIC, 1, &[]);
    Producer::new(west.bootstrap()).send_all(TOPIC, &records("early", 1_100));
    admin.delete_records(TOPIC, 0, 1_000);
    write_ledger(west.bootstrap(), TOPIC, 10);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("flink", west, east, &["--include", TOPIC, "--offsets", "identical"]);

    // The ends of two transactions follow this record.
    let at_source = job.run(&[west.bootstrap(), TOPIC, "plain 9 1", &savepoints]);
    write_ledger(west.bootstrap(), TOPIC, 5);
    let written = contents::read(west.bootstrap(), TOPIC);
    fleet.ok(&["route", "switch", "flink"]);
    Producer::new(east.bootstrap()).send_all(TOPIC, &records("moved", 20));
    let at_target = job.run(&[east.bootstrap(), TOPIC, "moved 19", &savepoints, at_source.after("savepoint: ")[0]]);

    let values = written.into_iter().map(|record| String::from_utf8(record.value.expect("a value")).expect("text"));
    let values = values.chain((0..20).map(|number| format!("moved {number}")));
    let expected: Vec<String> = values.enumerate().map(|(number, value)| format!("{number} {value}")).collect();
    let runs = [at_source.after("record: "), at_target.after("record: ")];
    assert_eq!(runs.concat(), expected);
    assert_eq!(runs.map(|run| run.len()), [170, 55]);
}
