//! An application of Kafka Streams moves to the other cluster and back. It keeps its stream time, and what it has emitted, in the
//! metadata of its offsets.

use std::time::{SystemTime, UNIX_EPOCH};

use replisome_tests::admin::Admin;
use replisome_tests::child::{self, Signal};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::jars::{Jars, SHORT_LIVED};
use replisome_tests::kafka_cluster::{KafkaCluster, shared};
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::scratch::{self, Scratch};
use replisome_tests::{contents, wait};

const OUTPUTS: [&str; 2] = ["closed", "suppressed"];

struct Application<'a> {
    name: &'a str,
    /// Its classes, its log, and a state directory for each cluster.
    folder: &'a Scratch,
}

impl Application<'_> {
    fn topic(&self, suffix: &str) -> String {
        format!("{}-{suffix}", self.name)
    }

    fn create_topics(&self, cluster: &KafkaCluster) {
        let admin = Admin::new(cluster.bootstrap());
        OUTPUTS.iter().chain(&["input"]).for_each(|suffix| admin.create_topic(&self.topic(suffix), 1, &[]));
    }

    /// Runs until it has processed these records, too.
    fn process(&self, cluster: &KafkaCluster, records: &[NewRecord]) {
        let (bootstrap, input) = (cluster.bootstrap(), self.topic("input"));
        Producer::new(bootstrap).send_all(&input, records);
        let mut java = Jars::Streams.java(256);
        let classes = format!("{}/*:{}", Jars::Streams.directory().display(), self.folder.path().display());
        java.args(SHORT_LIVED).args(["-cp", &classes, "WindowCounts", bootstrap, self.name]);
        java.arg(self.folder.path().join(bootstrap.replace(':', "-")));
        java.stdout(self.folder.log("streams.log")).stderr(self.folder.log("streams.log"));
        let mut running = child::spawn(java).expect("start java");
        let admin = Admin::new(bootstrap);
        let end = admin.offsets(&input, 0, true).1;
        let is_done = wait::until_or_none(TIMEOUT, || {
            admin.committed(self.name, &input).get(&0).filter(|stored| stored.offset == end).map(drop)
        });
        assert!(is_done.is_some(), "{}", scratch::tail(&self.folder.path().join("streams.log"), 40));
        running.signal(Signal::Terminate);
        running.wait(TIMEOUT).expect("the application ends");
    }

    /// The windows with their counts, for each output.
    fn results(&self, cluster: &KafkaCluster) -> [Vec<String>; 2] {
        let text = |bytes: Option<Vec<u8>>| String::from_utf8(bytes.expect("not null")).expect("text");
        OUTPUTS.map(|suffix| {
            let records = contents::read(cluster.bootstrap(), &self.topic(suffix)).into_iter();
            let mut results: Vec<_> =
                records.map(|record| format!("{}: {}", text(record.key), text(record.value))).collect();
            results.sort();
            results
        })
    }
}

#[test]
fn an_application_that_moves_and_moves_back_emits_each_window_once() {
    let (west, east) = shared();
    let folder = &Scratch::new("streams");
    Jars::Streams.compile("WindowCounts", include_str!("../../java/WindowCounts.java"), folder.path());
    let start = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is right").as_secs() as i64 * 1_000;
    let record = |key: i64, millis: i64| NewRecord {
        timestamp: Some(start + millis),
        ..NewRecord::new(0, format!("key {key}"), "value")
    };
    // Each part ends within a window. The later ones have a record that is too late.
    let parts = [0, 1, 2].map(|part| {
        let mut records: Vec<_> = (part * 55..(part + 1) * 55).map(|at| record(at % 3, at * 100)).collect();
        if part > 0 {
            records.insert(1, record(0, 0));
        }
        records
    });

    let resting = Application { name: "streams-resting", folder };
    resting.create_topics(west);
    resting.process(west, &parts.concat());
    let expected = resting.results(west);
    assert_eq!(expected.each_ref().map(Vec::len), [48, 48], "three keys in 16 closed windows");

    let moving = Application { name: "streams-moving", folder };
    moving.create_topics(west);
    moving.process(west, &parts[0]);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("streams", west, east, &["--include", "streams-moving-.*", "--groups", moving.name]);
    fleet.ok(&["route", "switch", "streams"]);
    moving.process(east, &parts[1]);
    fleet.ok(&["route", "switch", "streams-back"]);
    moving.process(west, &parts[2]);
    assert_eq!(moving.results(west), expected);
}
