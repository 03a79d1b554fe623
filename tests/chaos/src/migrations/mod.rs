//! Generated migrations on real brokers: each consumer gets the records, and each table the content, that it would have
//! got without the move, or its own choices make the harm unavoidable and the operator has accepted it before.
//!
//! ```text
//!                                            ┌─> applications ─> model ─── harms ───┐
//! seed ─> choices ─> steps ─> wave ─> migration                                     ├─> verdict ─> outcome
//!          ├ mistakes ──┤                    └─> operator ─> commands ─── reports ──┘
//!          └ variations ┘                           ^─────── remedies ───────┘
//! ```
//!
//! A migration moves one topic from `west` to `east`, whose broker has a shorter default retention and a smaller
//! default record size. It ends early if a route is refused or a topic is held for good; its choices still count for
//! the coverage. To test another binary, run `replisome-chaos migrations` with `REPLISOME_BIN`.
//!
//! # Not covered
//!
//! - Each cluster has one broker and no ACLs. So `--replication-factor` and `--acls` are only shown to do no harm, and
//!   so is `--existing-copies copy-again`.
//! - Groups have one member, and use the classic protocol. None moves by itself after a failover.
//! - Only `west` is lost. A rolling switch covers the whole route, and always keeps groups. It meets no
//!   `LogAppendTime`, open transaction, or records that somebody has deleted at the target.
//! - A failover meets no second route, resting job, or topic that began at the target. The topics of variations are
//!   plain and have no schemas.
//! - No source topic is created again.
//! - In the first block, only seed 45 has a consistent route with transactions. No transaction commits offsets.
//! - A route is deployed again only before applications move or somebody deletes records, and without a late `--start`.
//!   Its source never purges, its target has no `LogAppendTime`, and in an aggregate it has `--no-groups`.
//!
//! # Adding a case
//!
//! | to add | change |
//! | --- | --- |
//! | a route option | a choice in `choices.rs`, and its flag in `setup.rs` |
//! | a mistake | `mistakes.rs`, and `careless.rs` in `steps/` and `migration/` |
//! | a variation | `variations.rs` and `steps/moves.rs`; its topic in `applications/side_topics.rs` |
//! | a step | a choice, and `steps/` |
//! | a choice that rules out `--rolling` or `group move` | `unsupported.rs`, and the exclusions in `choices.rs` |
//! | a condition or a refusal | `reports.rs`; its remedy in `remedies.rs`, and its number in `numbers.rs` |
//! | a harm that nothing can prevent | `unavoidable.rs` |
//! | a Kafka request of the applications | `tests/src/socket_client` |
//!
//! Each run fails while `route add --help` has an unused option. Those of the fence are exempt, because these brokers
//! have no authorizer. A new choice changes the migrations of all seeds; a new mistake or variation does not.

mod applications;
mod choices;
mod client;
mod filter;
mod fleet_file;
mod migration;
mod mistakes;
mod model;
mod numbers;
mod operator;
mod outcome;
mod registry_rules;
mod remedies;
mod reports;
mod schemas;
mod setup;
mod site;
mod steps;
mod transcript;
mod unavoidable;
mod unsupported;
mod variations;
mod verdict;
mod wave;

use std::ops::Range;
use std::sync::Mutex;
use std::{iter, thread};

use replisome_tests::fleet::run_cli;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};

pub use choices::BLOCK;
use choices::{Choices, WAVE};
use outcome::Outcome;
use site::Site;

const BROKER_PROPERTIES: &[(&str, &str)] = &[
    ("auto.create.topics.enable", "false"),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
    ("broker.session.timeout.ms", "60000"),
    // The socket client does not reconnect, and a slow wave can leave it idle for more than Kafka's ten minutes.
    ("connections.max.idle.ms", "3600000"),
    ("log.initial.task.delay.ms", "0"),
    // These make requests, cleanings and commits cheaper.
    ("num.network.threads", "1"),
    ("num.io.threads", "2"),
    ("broker.heartbeat.interval.ms", "2000"),
    ("metadata.max.idle.interval.ms", "0"),
    ("group.coordinator.threads", "1"),
    ("log.cleaner.dedupe.buffer.size", "2097152"),
    ("log.cleaner.backoff.ms", "500"),
    ("log.index.size.max.bytes", "65536"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
];

/// Runs the migrations of these seeds on so many fleets at a time, and prints each result and a summary.
///
/// # Errors
/// If the binary has a route option that no migration uses.
pub fn run(seeds: Range<u64>, fleets: u8) -> Result<Vec<Outcome>, String> {
    let help = run_cli(&["route", "add", "--help"], &[]).stdout;
    if let Some(option) = setup::unknown_options(&help).first() {
        return Err(format!(
            "no migration uses {option}: add it to choices.rs and setup.rs in tests/chaos/src/migrations"
        ));
    }
    let migrations = Choices::of_seeds(seeds);
    let clusters = thread::scope(|scope| {
        Site::ALL.map(|site| scope.spawn(move || start_cluster(site))).map(|thread| thread.join().expect("start Kafka"))
    });
    let mut outcomes = run_waves(&migrations, fleets, clusters.each_ref().map(KafkaCluster::bootstrap));
    outcomes.sort_by_key(|outcome| outcome.seed);
    eprintln!("{}", outcome::summary(&migrations, &outcomes));
    Ok(outcomes)
}

fn start_cluster(site: Site) -> KafkaCluster {
    let mut properties = BROKER_PROPERTIES.to_vec();
    if site == Site::East {
        properties.extend(setup::EAST_DEFAULTS);
    }
    let cluster = KafkaCluster::start(&site.to_string(), Options { properties: &properties, ..Options::default() });
    // The first connection starts the coordinators.
    client::connect(cluster.bootstrap());
    cluster
}

fn run_waves(migrations: &[Choices], fleets: u8, brokers: [&str; 3]) -> Vec<Outcome> {
    let waves = Mutex::new(migrations.chunk_by(|one, next| one.seed / WAVE == next.seed / WAVE));
    let next_wave = || waves.lock().expect("no thread panics with the lock").next();
    let run_fleets = || Vec::from_iter(iter::from_fn(next_wave).flat_map(|wave| wave::run(wave, brokers)));
    thread::scope(|scope| {
        let threads = Vec::from_iter((0..fleets).map(|_| scope.spawn(run_fleets)));
        threads.into_iter().flat_map(|thread| thread.join().expect("run a fleet")).collect()
    })
}
