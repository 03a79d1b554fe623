//! A fleet changes its release while it copies, and goes back again. `make test-long` provides the previous release.

use std::path::PathBuf;
use std::process::Command;

use replisome_tests::engine::Engine;
use replisome_tests::fleet::Fleet;
use replisome_tests::rolling::Rolling;
use replisome_tests::{process, with_both_engines};

const TOPICS: [&str; 6] = ["upgrade-0", "upgrade-1", "upgrade-2", "upgrade-3", "upgrade-4", "upgrade-5"];

fn previous() -> PathBuf {
    process::previous_binary().expect("REPLISOME_PREVIOUS names the binary of the previous release")
}

with_both_engines!(a_fleet_is_upgraded_and_downgraded_member_by_member_timed);
fn a_fleet_is_upgraded_and_downgraded_member_by_member_timed(engine: Engine) {
    let mut fleet = Fleet::prepare(3, 3);
    fleet.controllers.iter_mut().chain(&mut fleet.workers).for_each(|node| node.set_binary(&previous()));
    let mut rolling = Rolling::start(fleet, &TOPICS.map(|topic| engine.prefixed(topic)), &engine.flag());
    let update = ["cluster", "update", "west", "--property", "client.id=upgraded"];
    let help =
        Command::new(previous()).args(["cluster", "update", "--help"]).output().expect("run the previous release");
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
                let updated = rolling.fleet.cli(&update);
                assert_eq!(
                    updated.code == 0,
                    help.status.success(),
                    "it must be refused exactly if the previous release lacks it: {updated}"
                );
                eprintln!("{}", rolling.fleet.ok(&["status"]).stdout);
            }
        }
    }
    rolling.fleet.ok(&update);
    rolling.judge();
}
