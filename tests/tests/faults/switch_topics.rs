//! `route switch --topic`: services move one at a time, while the others run.

use std::collections::BTreeMap;

use replisome_tests::admin::Admin;
use replisome_tests::compare::assert_equal;
use replisome_tests::contents::{self, Record};
use replisome_tests::fleet::{Fleet, TIMEOUT};
use replisome_tests::groups::wait_for_state;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::{Load, fill, usual_pace};
use replisome_tests::wait;
use scenario::scenario;

/// A producer and a consumer group on a topic, all with one name.
struct Service {
    name: &'static str,
    cluster: &'static str,
    producer: Option<Load>,
    consumed: Vec<Record>,
}

impl Service {
    fn start(&mut self, cluster: &'static str) {
        (self.cluster, self.producer) = (cluster, Some(Load::start(cluster, &[(self.name, 0)], usual_pace())));
    }

    /// Continues at the offset of its group, and leaves so many records unread.
    fn consume(&mut self, unread: usize) {
        let admin = Admin::new(self.cluster);
        let from = admin.committed(self.name, self.name)[&0].offset;
        let mut records = contents::read(self.cluster, self.name);
        records.retain(|record| record.offset >= from);
        records.truncate(records.len().saturating_sub(unread));
        admin.commit(self.name, self.name, 0, records.last().map_or(from, |last| last.offset + 1), "");
        self.consumed.extend(records);
    }

    /// Leaves what a switch leaves if it is interrupted between its two changes.
    fn begin_switch(&mut self, fleet: &Fleet, route: &str) {
        self.producer.take().map(Load::stop);
        fleet.ok(&["route", "wait", route]);
        fleet.ok(&["topic", "pause", "--route", route, self.name]);
    }

    fn switch(&mut self, fleet: &Fleet, route: &str, cluster: &'static str) {
        self.producer.take().map(Load::stop);
        self.consume(5);
        fleet.ok(&["route", "switch", route, "--topic", self.name]);
        assert!(fleet.ok(&["route", "switch", route, "--topic", self.name]).stdout.contains("switched before"));
        self.start(cluster);
    }
}

#[scenario]
fn three_services_move_one_by_one_and_one_moves_back() {
    let (west, east) = shared();
    let (here, at_west, at_east) = (Admin::new(west.bootstrap()), west.bootstrap(), east.bootstrap());
    let mut services = ["service-a", "service-b", "service-c"].map(|name| {
        here.create_topic(name, 1, &[]);
        fill(at_west, name, 1, 50, 0);
        here.delete_records(name, 0, 20);
        here.commit(name, name, 0, 20, "");
        let mut service = Service { name, cluster: at_west, producer: None, consumed: Vec::new() };
        service.start(at_west);
        service
    });
    ["service-a", "service-b"].iter().for_each(|topic| here.commit("service-audit", topic, 0, 30, ""));
    let fleet = Fleet::start(1, 1);
    fleet.add_route("move", west, east, &["--include", "service-.*", "--groups", "service-a.*", "--on-delete", "keep"]);
    wait_for_state(&fleet, &["service-audit".to_owned()], "synced");
    let settings = || {
        let route = fleet.json(&["route", "describe", "move"]);
        BTreeMap::from(["include", "groups", "on_delete", "start"].map(|key| (key, route[key].clone())))
    };

    let tried = fleet.cli(&["route", "switch", "move", "--topic", "service-a", "--dry-run"]);
    let stays = "service-audit: stays at cluster west until its other topics are switched: service-b";
    assert!(tried.contains(stays) && !tried.contains("split-groups"), "{tried}");
    fleet.cli(&["route", "switch", "move", "--topic", "nothing"]).expect(3, &["does not copy topic nothing"]);
    here.delete_group("service-audit");
    let has_audit = || fleet.cli(&["group", "list"]).stdout.contains("service-audit");
    wait::until_true("the group is gone", TIMEOUT, || !has_audit());
    Admin::new(at_east).delete_group("service-audit");

    services[0].switch(&fleet, "move", at_east);
    // The way back exists already, and must get these groups too.
    fleet.ok(&[
        "route",
        "update",
        "move",
        "--groups",
        "service-a.*",
        "--groups",
        "service-.*",
        "--exclude-groups",
        "service-x",
    ]);
    let before = settings();
    services[1].begin_switch(&fleet, "move");
    for (moved, route, cluster) in [(1, "move", at_east), (0, "move-back", at_west), (2, "move", at_east)] {
        services[moved].switch(&fleet, route, cluster);
        services.iter_mut().for_each(|service| service.consume(3));
    }
    assert!(fleet.json(&["route", "describe", "move-back"])["exclude_groups"].to_string().contains("service-x"));
    fleet.cli(&["topic", "resume", "--route", "move", "service-b"]).expect(4, &["was switched"]);
    for route in ["move", "move-back"] {
        assert_eq!(fleet.json(&["verify", "--route", route])["left_out"].to_string(), "{}", "{route}");
    }

    // The last service moves with the rest of the route, and then all return.
    services.iter_mut().for_each(|service| _ = service.producer.take().map(Load::stop));
    for (route, cluster) in [("move", at_east), ("move-back", at_west)] {
        fleet.ok(&["route", "switch", route]);
        for service in &mut services {
            fill(cluster, service.name, 1, 10, 0);
            service.cluster = cluster;
            service.consume(3);
        }
    }
    fleet.ok(&["route", "wait", "move"]);
    for service in &mut services {
        service.consume(0);
        let all = contents::read(at_west, service.name);
        eprintln!("{}: {} records written, {} consumed", service.name, all.len(), service.consumed.len());
        assert_equal(&all, &service.consumed);
        assert_equal(&all, &contents::read(at_east, service.name));
    }
    assert_eq!(settings(), before);
}

#[scenario(in_ci)]
fn a_repeated_switch_names_its_pause_if_records_have_arrived_since() {
    let ((west, east), topic) = (shared(), "switched-late");
    Admin::new(west.bootstrap()).create_topic(topic, 1, &[]);
    fill(west.bootstrap(), topic, 1, 10, 0);
    let fleet = Fleet::start(1, 1);
    fleet.add_route("late", west, east, &["--include", topic]);
    fleet.wait_until_caught_up(west.bootstrap(), &[topic]);
    fleet.ok(&["topic", "pause", "--route", "late", topic]);
    fleet.wait_for_table("no worker copies it", TIMEOUT, |table| table.counts().is_empty());
    fill(west.bootstrap(), topic, 1, 3, 0);

    let switch = ["route", "switch", "late", "--topic", topic];
    fleet.cli(&switch).expect(4, &["replisome topic resume --route late switched-late"]);
    fleet.ok(&["topic", "resume", "--route", "late", topic]);
    fleet.ok(&switch);
    assert_equal(&contents::read(west.bootstrap(), topic), &contents::read(east.bootstrap(), topic));
    fleet.cli(&["route", "wait", "late"]).expect(4, &["all topics of route late are switched"]);
}
