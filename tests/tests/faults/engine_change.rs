//! A route changes its engine while it copies.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::rolling::Rolling;
use replisome_tests::wait;

#[test]
fn a_route_changes_its_engine_in_both_directions_and_repeats_nothing() {
    let rolling = Rolling::start(Fleet::prepare(1, 2), &["engines"], &[]);
    let source = Admin::new(shared().0.bootstrap());
    let route = rolling.fleet.json(&["route", "describe", "rolling"]);
    let group = route["group"].as_str().expect("a group");
    for engine in ["records", "batches", "records", "batches"] {
        rolling.fleet.ok(&["route", "update", "rolling", "--engine", engine]);
        let end = source.offsets("engines", 0, false).1;
        wait::until_true("the other engine has copied records", TIMEOUT, || {
            let stored = source.committed(group, "engines");
            // Only whole batches have a producer id.
            stored.values().all(|it| it.metadata.contains(" p=") == (engine == "batches"))
                && stored.get(&0).is_some_and(|it| it.offset > end + 20)
        });
    }
    rolling.judge();
}
