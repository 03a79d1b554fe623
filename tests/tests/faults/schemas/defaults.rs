//! What a route does about two registries without `--schemas`.

use replisome_tests::fleet::{Output, words};
use scenario::scenario;

use super::Setup;

fn add(setup: &Setup, flags: &str) -> Output {
    let topic = setup.topic;
    setup.fleet.cli(&words(format!("route add {topic} --source west --target east --include {topic} {flags}").trim()))
}

#[scenario]
fn free_ids_are_copied() {
    let setup = Setup::start("schemadefault-free");
    setup.evolve(&setup.west, "Payment");
    add(&setup, "").expect_anywhere(0, &["copies the schemas"]);
    setup.wait_until_copied();
    setup.assert_same_meaning(setup.topic);
}

#[scenario]
fn an_id_with_another_meaning_needs_a_choice() {
    let setup = Setup::start("schemadefault-taken").with_conflicting_ids();
    setup.evolve(&setup.west, "Payment");
    add(&setup, "").expect(4, &["different schema registries", "--schemas none"]);
    assert!(!setup.east.admin().topics().contains_key(setup.topic));
    add(&setup, "--schemas none").expect(0, &[]);
    setup.wait_until_copied();
    setup.fleet.cli(&["route", "switch", setup.topic, "--dry-run"]).expect(0, &[]);
}

#[scenario]
fn a_switch_compares_registries_that_the_route_has_never_known() {
    let setup = Setup::start("schemadefault-later").with_conflicting_ids();
    setup.evolve(&setup.west, "Payment");
    setup.fleet.cli(&words(&format!("cluster add bare --bootstrap {}", setup.east.bootstrap))).expect(0, &[]);
    let route = format!("route add r --source west --target bare --include {}", setup.topic);
    setup.fleet.cli(&words(&route)).expect(0, &[]);
    setup.fleet.cli(&words("route wait r")).expect(0, &[]);
    setup.fleet.cli(&["cluster", "update", "bare", "--schema-registry", &setup.east.registry.url()]).expect(0, &[]);
    setup.fleet.cli(&words("route switch r")).expect(4, &["--accept schema-conflict"]);
}
