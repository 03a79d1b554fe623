//! Applications of Kafka Streams move to the other cluster and back, by a planned switch or after a failover.

use std::time::{SystemTime, UNIX_EPOCH};

use replisome_tests::admin::Admin;
use replisome_tests::child::{self, Signal};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::wait_for_offsets;
use replisome_tests::jars::{Jars, SHORT_LIVED};
use replisome_tests::kafka_cluster::{KafkaCluster, Options, shared};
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
        let admin = Admin::new(bootstrap);
        let end = admin.offsets(&input, 0, true).1;
        self.run_until("WindowCounts", self.name, bootstrap, || {
            admin.committed(self.name, &input).get(&0).is_some_and(|stored| stored.offset == end)
        });
    }

    /// Adds 100 words to the input, runs under this application id until they are counted, and returns the total.
    fn count(&self, cluster: &KafkaCluster, id: &str, last_word: &str) -> u64 {
        let bootstrap = cluster.bootstrap();
        let mut records = vec![NewRecord::new(0, "key", "word"); 100];
        records.push(NewRecord::new(0, "key", last_word));
        Producer::new(bootstrap).send_all(&self.topic("input"), &records);
        let count_of = |word: &str| {
            let counts = contents::read(bootstrap, &self.topic("counts"));
            let latest = counts.into_iter().rfind(|record| record.key.as_deref() == Some(word.as_bytes()))?;
            String::from_utf8(latest.value?).ok()?.parse::<u64>().ok()
        };
        self.run_until("RegroupedCounts", id, bootstrap, || count_of(last_word).is_some());
        count_of("word").expect("it precedes the last word")
    }

    fn run_until(&self, class: &str, id: &str, bootstrap: &str, is_done: impl Fn() -> bool) {
        let mut java = Jars::Streams.java(256);
        let classes = format!("{}/*:{}", Jars::Streams.directory().display(), self.folder.path().display());
        java.args(SHORT_LIVED).args(["-cp", &classes, class, bootstrap, self.name]);
        java.arg(self.folder.path().join(bootstrap.replace(':', "-"))).arg(id);
        java.stdout(self.folder.log("streams.log")).stderr(self.folder.log("streams.log"));
        let mut running = child::spawn(java).expect("start java");
        let done = wait::until_or_none(2 * TIMEOUT, || is_done().then_some(()));
        assert!(done.is_some(), "{}", scratch::tail(&self.folder.path().join("streams.log"), 40));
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

/// It keeps its stream time, and what it has emitted, in the metadata of its offsets.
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

/// Follows the repair in `docs/recipes.md#kafka-streams`.
#[test]
fn a_failover_warns_of_wrong_state_and_a_new_application_id_repairs_it() {
    const NAME: &str = "streams-lost";
    const NEW_ID: &str = "streams-lost-2";
    let west = &KafkaCluster::start(NAME, Options::default());
    let east = shared().1;
    let folder = &Scratch::new("streams-counts");
    Jars::Streams.compile("RegroupedCounts", include_str!("../../java/RegroupedCounts.java"), folder.path());
    let application = Application { name: NAME, folder };
    let admin = Admin::new(west.bootstrap());
    let input = application.topic("input");
    admin.create_topic(&input, 1, &[]);
    admin.create_topic(&application.topic("counts"), 1, &[]);
    assert_eq!(application.count(west, NAME, "first"), 100);
    let mut fleet = Fleet::start(1, 1);
    fleet.add_route(NAME, west, east, &["--include", "streams-lost-.*", "--groups", NAME]);
    fleet.ok(&["route", "wait", NAME]);
    wait_for_offsets(&fleet, [west.bootstrap(), east.bootstrap()], &[&input], &[NAME.to_owned()]);

    // Records arrive before the offsets of groups do. Without controllers, that moment lasts.
    fleet.kill_controllers();
    assert_eq!(application.count(west, NAME, "second"), 200);
    for topic in admin.topics().keys().filter(|topic| topic.starts_with(NAME)) {
        let has_last_word = |record: &contents::Record| {
            [&record.key, &record.value].iter().any(|field| field.as_deref() == Some(b"second"))
        };
        wait::until_true("it is copied", TIMEOUT, || contents::read(east.bootstrap(), topic).iter().any(has_last_word));
    }
    west.kill();
    fleet.start_controllers();
    let failover = fleet.ok(&["route", "switch", NAME, "--now"]).to_string();
    assert!(failover.contains("application.id"), "{failover}");
    let count = application.count(east, NAME, "third");
    assert!(count > 300, "{count}: the old state counts records again");

    let back = "streams-lost-back";
    fleet.ok(&["route", "update", back, "--groups", NAME, "--groups", NEW_ID]);
    assert_eq!(application.count(east, NEW_ID, "fourth"), 400);
    west.start_again();
    fleet.ok(&["route", "wait", back, "--timeout", "2m"]);
    fleet.ok(&["route", "switch", back]);
    assert_eq!(application.count(west, NEW_ID, "fifth"), 500);
}
