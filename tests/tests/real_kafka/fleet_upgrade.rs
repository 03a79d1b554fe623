//! A fleet changes its engine or its release while it copies, and goes back again. One test needs a binary of the previous
//! release:
//!
//! ```text
//! REPLISOME_PREVIOUS=PATH cargo test --locked --workspace --features replisome/crash-points --test real_kafka -- --ignored
//! ```

use std::env;
use std::path::PathBuf;

use replisome_tests::fleet::{Fleet, PATIENCE};
use replisome_tests::process;
use replisome_tests::rolling::Rolling;
use replisome_tests::{admin::Admin, kafka_cluster::shared, wait};

const TOPICS: [&str; 6] = ["upgrade-0", "upgrade-1", "upgrade-2", "upgrade-3", "upgrade-4", "upgrade-5"];

fn previous() -> PathBuf {
    env::var_os("REPLISOME_PREVIOUS").map(PathBuf::from).expect("name the binary of the previous release")
}

#[test]
#[ignore = "needs a binary of the previous release in REPLISOME_PREVIOUS"]
fn a_fleet_is_upgraded_and_downgraded_member_by_member() {
    let mut fleet = Fleet::prepare(3, 3);
    fleet.controllers.iter_mut().chain(&mut fleet.workers).for_each(|node| node.set_binary(&previous()));
    let mut rolling = Rolling::start(fleet, &TOPICS);
    let update = ["cluster", "update", "west", "--property", "client.id=upgraded"];
    let controllers = ["controller-1", "controller-2", "controller-3"];
    let workers = ["w1", "w2", "w3"];
    // A downgrade starts with the workers.
    let steps = [
        (process::binary(), [controllers, workers].concat()),
        (previous(), [workers, controllers].concat()),
        (process::binary(), [controllers, workers].concat()),
    ];
    for (binary, names) in steps {
        for name in names {
            rolling.restart(name, |node| node.set_binary(&binary));
            if name == "controller-2" {
                let refused = rolling.fleet.cli(&update);
                eprintln!("with two versions: exit {}: {}", refused.code, refused.stderr.trim());
                assert_ne!(refused.code, 0, "a controller does not know the command");
                eprintln!("{}", rolling.fleet.ok(&["status"]).stdout);
            }
        }
    }
    rolling.fleet.ok(&update);
    rolling.judge();
}

#[test]
fn a_route_changes_its_engine_in_both_directions_and_repeats_nothing() {
    let rolling = Rolling::start(Fleet::prepare(1, 2), &["engines"]);
    let source = Admin::new(shared().0.bootstrap());
    for engine in ["records", "batches", "records", "batches"] {
        rolling.fleet.ok(&["route", "update", "rolling", "--engine", engine]);
        let end = source.offsets("engines", 0, false).1;
        wait::until_true("the other engine has copied records", PATIENCE, || {
            source.groups().iter().map(|group| source.committed(group, "engines")).any(|stored| {
                // Only whole batches have a producer id.
                stored.values().all(|it| it.metadata.contains(" p=") == (engine == "batches"))
                    && stored.get(&0).is_some_and(|it| it.offset > end + 20)
            })
        });
    }
    rolling.judge();
}
