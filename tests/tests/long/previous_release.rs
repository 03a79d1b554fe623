//! A fleet changes its release while it copies, and goes back again. Meanwhile the CLIs of both releases switch routes.
//! `make test-long` provides the previous release.

use std::mem;
use std::path::{Path, PathBuf};

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Fleet, TIMEOUT, problems_of};
use replisome_tests::groups::wait_for_offsets;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::fill;
use replisome_tests::process::Replisome;
use replisome_tests::rolling::Rolling;
use replisome_tests::{contents, process, wait, with_both_engines};
use serde_json::{Value, json};

const TOPICS: [&str; 6] = ["upgrade-0", "upgrade-1", "upgrade-2", "upgrade-3", "upgrade-4", "upgrade-5"];
const CONTROLLERS: [&str; 3] = ["controller-1", "controller-2", "controller-3"];
const WORKERS: [&str; 3] = ["w1", "w2", "w3"];
const UPGRADE_FORMAT: [&str; 2] = ["controller", "upgrade-format"];
/// Whether this release has a data format that the previous one cannot read.
const HAS_NEW_FORMAT: bool = true;

fn previous() -> PathBuf {
    process::previous_binary().expect("REPLISOME_PREVIOUS names the binary of the previous release")
}

with_both_engines!(a_fleet_is_upgraded_and_downgraded_member_by_member_timed);
fn a_fleet_is_upgraded_and_downgraded_member_by_member_timed(engine: Engine) {
    let old = &previous();
    let new = &process::binary();
    let mut fleet = Fleet::prepare(3, 3);
    for node in fleet.controllers.iter_mut().chain(&mut fleet.workers) {
        node.set_binary(old);
    }
    let mut rolling = Rolling::start(fleet, &TOPICS.map(|topic| engine.prefixed(topic)), &engine.flag());
    let mut service = Service::add(&rolling.fleet, engine, "upgrade-service");

    restart(&mut rolling, &mut service, &CONTROLLERS[..2], new);
    rolling.fleet.ok(&["cluster", "update", "west", "--property", "client.id=upgraded"]);
    service.switch(&rolling.fleet, new, &[]);
    restart(&mut rolling, &mut service, &[CONTROLLERS[2], WORKERS[0]], new);
    if HAS_NEW_FORMAT {
        rolling.fleet.cli(&UPGRADE_FORMAT).expect(4, &["upgrade these members first", "worker w2", "worker w3"]);
    } else {
        // It must not prevent the downgrade below.
        rolling.fleet.cli(&UPGRADE_FORMAT).expect(0, &["has the newest data format already"]);
    }
    service.switch(&rolling.fleet, new, &[]);
    restart(&mut rolling, &mut service, &WORKERS[1..], new);
    assert_eq!(notes_of_healthy(&rolling.fleet).to_string().contains("controller upgrade-format"), HAS_NEW_FORMAT);
    service.switch(&rolling.fleet, old, &[]);

    // A downgrade starts with the workers.
    restart(&mut rolling, &mut service, &[WORKERS, CONTROLLERS].concat(), old);
    service.switch(&rolling.fleet, new, &[]);

    restart(&mut rolling, &mut service, &[CONTROLLERS, WORKERS].concat(), new);
    rolling.fleet.ok(&UPGRADE_FORMAT);
    assert_eq!(notes_of_healthy(&rolling.fleet), json!([]));
    // The first switch of a route adds its reverse route, and later ones reuse it.
    for (name, flags) in [("upgrade-planned", &[][..]), ("upgrade-now", &["--now"])] {
        service.switch(&rolling.fleet, old, flags);
        let mut added = Service::add(&rolling.fleet, engine, name);
        added.switch(&rolling.fleet, old, flags);
        added.switch(&rolling.fleet, new, &[]);
    }
    rolling.judge();
}

/// Pauses the route of the service meanwhile: `Rolling` expects the workers to copy only its own route.
fn restart(rolling: &mut Rolling, service: &mut Service, members: &[&str], binary: &Path) {
    let route = &service.active.route;
    rolling.fleet.ok(&["route", "pause", route]);
    rolling.fleet.wait_for_table("it is released", TIMEOUT, |table| {
        table.of_route(route).rows.values().all(|row| row.owner.worker.is_empty())
    });
    for member in members {
        rolling.restart(member, |node| node.set_binary(binary));
    }
    rolling.fleet.ok(&["route", "resume", route]);
    service.work(&rolling.fleet);
}

/// The notes of `status`, once it has no problem.
#[track_caller]
fn notes_of_healthy(fleet: &Fleet) -> Value {
    let healthy =
        wait::until_or_none(TIMEOUT, || Some(fleet.json(&["status"])).filter(|status| problems_of(status).is_empty()));
    healthy.unwrap_or_else(|| panic!("problems remain: {}", fleet.ok(&["status"])))["notes"].take()
}

/// An application that moves between the clusters. Its topic, its group and its first route have the same name.
struct Service {
    name: &'static str,
    has_group: bool,
    /// How many records it has written to each partition.
    written: usize,
    active: Location,
    passive: Location,
}

/// A cluster, and the route that copies from it.
struct Location {
    bootstrap: &'static str,
    route: String,
}

impl Service {
    /// One for each worker, so that the other partitions stay evenly spread.
    const PARTITIONS: i32 = 3;

    fn add(fleet: &Fleet, engine: Engine, name: &str) -> Self {
        let (west, east) = shared();
        let name = engine.prefixed(name);
        let has_group = engine == Engine::Batches;
        Admin::new(west.bootstrap()).create_topic(name, Self::PARTITIONS, &[]);
        let mut add = vec!["route", "add", name, "--source", "west", "--target", "east", "--include", name];
        add.extend(engine.flag());
        if has_group {
            add.extend(["--groups", name]);
        }
        fleet.ok(&add);
        let active = Location { bootstrap: west.bootstrap(), route: name.to_owned() };
        let passive = Location { bootstrap: east.bootstrap(), route: format!("{name}-back") };
        let mut service = Self { name, has_group, written: 0, active, passive };
        service.work(fleet);
        service
    }

    #[track_caller]
    fn switch(&mut self, fleet: &Fleet, cli: &Path, flags: &[&str]) {
        let controllers = fleet.addresses().join(",");
        let args = [&["route", "switch", &self.active.route], flags].concat();
        let mut command = Replisome::start_binary(cli, "cli", &args, &[("REPLISOME_CONTROLLERS", &controllers)]);
        command.wait_for_code(0, 2 * TIMEOUT);
        eprint!("{} {}: {}", cli.display(), args.join(" "), command.stdout());
        mem::swap(&mut self.active, &mut self.passive);
        self.work(fleet);
    }

    /// Writes and commits at the active cluster. Then both must have each record once, and the same position of the group.
    #[track_caller]
    fn work(&mut self, fleet: &Fleet) {
        const RECORDS: usize = 100;
        self.written += RECORDS;
        let Self { name, active, passive, .. } = &*self;
        fill(active.bootstrap, name, Self::PARTITIONS, RECORDS, 0);
        fleet.ok(&["route", "wait", &active.route]);
        let records = contents::read(active.bootstrap, name);
        assert_eq!(records.len(), self.written * Self::PARTITIONS as usize);
        assert_equal(&records, &contents::read(passive.bootstrap, name));
        if self.has_group {
            let admin = Admin::new(active.bootstrap);
            for partition in 0..Self::PARTITIONS {
                admin.commit(name, name, partition, (self.written - RECORDS / 2) as i64, "");
            }
            wait_for_offsets(fleet, [active.bootstrap, passive.bootstrap], &[name], &[(*name).to_owned()]);
        }
    }
}
