//! `--schemas translate` together with groups, crashes, compaction, filters and provenance.

use replisome_tests::audit::Audit;
use replisome_tests::groups::{FROZEN, next_record};
use replisome_tests::identical::EAGER;
use replisome_tests::schema_registry::Fault;
use scenario::scenario;

use super::*;

#[test]
fn a_compacted_topic_is_copied_once_through_a_crash_and_its_group_is_exact() {
    let mut setup = Setup::start("schemas-compacted").with_conflicting_ids();
    let topic = setup.topic;
    setup.west.admin().replace_topic_configs(topic, &EAGER);
    wait::until_true("the topic is compacted", TIMEOUT, || {
        setup.evolve(&setup.west, "First");
        setup.west.read(topic)[0].offset > 0
    });
    setup.west.admin().replace_topic_configs(topic, &FROZEN);
    setup.add_route("translate", &["--groups", topic]);
    setup.wait_until_copied();
    let copied = setup.east.read(topic).len();
    crash_while_copying(&mut setup);

    let Setup { west, east, .. } = &setup;
    // The log cleaner may have been at work when the topic was frozen.
    assert!(values(east.decode(topic)).ends_with(&values(west.decode(topic))));
    assert_eq!(east.read(topic).len(), copied + 20);
    let (_, end) = west.admin().offsets(topic, 0, false);
    wait_for_exact_group(&setup, end - 15, &west.decode(topic));
}

#[test]
fn the_audit_finds_translated_records_equal() {
    let setup = Setup::start("schemas-audit").with_conflicting_ids();
    setup.evolve(&setup.west, "First");
    setup.add_route("translate", &[]);
    let mut audit = Audit::start(&setup.fleet, &[]);
    assert_eq!(audit.wait_until_verified(&setup.fleet, setup.topic)["equal_records"], 10);
    setup.evolve(&setup.west, "Second");
    assert_eq!(audit.wait_until_verified(&setup.fleet, setup.topic)["equal_records"], 20);
    audit.stop_without_alarm();
}

#[scenario]
fn a_filter_works_with_translate() {
    copy_with_filter(Setup::start("schemas-filter-translate").with_conflicting_ids(), "translate");
}

#[scenario]
fn a_filter_works_with_copy() {
    copy_with_filter(Setup::start("schemas-filter-copy"), "copy");
}

fn copy_with_filter(mut setup: Setup, schemas: &str) {
    let topic = setup.topic;
    // A dropped record needs no schema.
    setup.west.send(topic, &records(0, &[777]));
    setup.evolve(&setup.west, "First");
    setup.add_route(schemas, &["--drop-key", "key [0-4]", "--groups", topic]);
    setup.wait_until_copied();
    crash_while_copying(&mut setup);

    let mut kept = setup.west.read(topic);
    kept.retain(|record| record.key >= Some("key 5".into()));
    let kept = decode(kept, &setup.west.registry);
    assert_equal(&kept, &setup.east.decode(topic));
    wait_for_exact_group(&setup, 13, &kept);
    setup.assert_verified();
}

#[scenario]
fn with_provenance_both_sites_get_each_record_and_each_version_once() {
    let mut setup = Setup::start("schemas-both-ways").with_conflicting_ids();
    let topic = setup.topic;
    setup.east.admin().create_topic(topic, 2, &[]);
    setup.add_route("translate", &["--provenance", "header"]);
    let opposite = ["route", "add", "schemas-opposite", "--source", "east", "--target", "west", "--include", topic];
    setup.fleet.ok(&[&opposite[..], &["--schemas", "translate", "--provenance", "header"]].concat());
    setup.evolve(&setup.east, "FromEast");
    setup.west.wait_for_records(topic, 10);
    setup.wait_until_copied();
    crash_while_copying(&mut setup);

    let Setup { subject, fleet, west, east, .. } = &setup;
    fleet.ok(&["route", "wait", "schemas-opposite"]);
    assert_eq!(values(east.decode(topic)), values(west.decode(topic)));
    for site in [west, east] {
        assert_eq!(site.read(topic).len(), 30);
        assert_eq!(site.registry.get(&format!("/subjects/{subject}/versions")), Some(json!([1, 2, 3])));
    }
    setup.assert_verified();
}

#[scenario(in_ci)]
fn groups_and_a_failover_need_no_source_registry_even_with_a_new_leader() {
    let mut setup = Setup::start("schemas-failover").with_conflicting_ids();
    setup.evolve(&setup.west, "First");
    setup.west.admin().delete_records(setup.topic, 0, 3);
    setup.add_route("translate", &["--groups", setup.topic]);
    setup.wait_until_copied();
    setup.west.registry.set_fault(Some(Fault::Down));
    setup.fleet.kill_controllers();
    setup.fleet.start_controllers();

    let Setup { topic, fleet, west, east, .. } = &setup;
    wait_for_exact_group(&setup, 7, &west.decode(topic));
    fleet.ok(&["route", "switch", topic, "--now"]);
    setup.evolve(east, "AfterTheFailover");
    west.registry.set_fault(None);
    west.wait_for_records(topic, 17);
    setup.assert_same_meaning(topic);
}

/// Writes ten records, and kills the worker as soon as copies arrive, which is up to a second before it commits their
/// offset. Then writes ten more for its successor.
fn crash_while_copying(setup: &mut Setup) {
    let admin = setup.east.admin();
    let offsets = || admin.offsets(setup.topic, 0, false);
    let before = offsets();
    setup.evolve(&setup.west, "BeforeTheCrash");
    wait::until_true("copies have arrived", TIMEOUT, || offsets() != before);
    setup.fleet.workers[0].kill();
    setup.evolve(&setup.west, "AfterTheCrash");
    setup.fleet.workers[0].start();
    setup.wait_until_copied();
}

/// Commits an offset at the source, and waits until the group would read the same record at the target.
#[track_caller]
fn wait_for_exact_group(Setup { topic, west, east, .. }: &Setup, offset: i64, originals: &[Record]) {
    west.admin().commit(topic, topic, 0, offset, "");
    let admin = east.admin();
    let copies = east.decode(topic);
    wait::until_true("the group is at the same record", TIMEOUT, || {
        let committed = admin.committed(topic, topic).remove(&0);
        committed.is_some_and(|found| next_record(&copies, found.offset) == next_record(originals, offset))
    });
}

fn values(records: Vec<Record>) -> Vec<Option<Vec<u8>>> {
    records.into_iter().map(|record| record.value).collect()
}
