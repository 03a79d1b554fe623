//! A topic of one partition that is copied through a filter, between the shared clusters. A test states which records
//! it expects, and this module checks the target, the offsets of groups and `verify` against that.

use std::sync::atomic::{AtomicU32, Ordering};

use crate::admin::Admin;
use crate::compare::assert_equal;
use crate::contents::{self, Record};
use crate::fleet::{Fleet, TIMEOUT};
use crate::kafka_cluster::shared;
use crate::load::numbered;
use crate::produce::{NewRecord, Producer};
use crate::{groups, wait};

pub const DROPPED_METRIC: &str = "replisome_partition_dropped_records_total";
pub const KEEP_EU: [&str; 2] = ["--keep-header", "region=eu"];
pub const KEEP_US: [&str; 2] = ["--keep-header", "region=us"];

pub struct FilteredTopic {
    /// Also the name of its route.
    pub name: &'static str,
    pub source: Admin,
    pub target: Admin,
    /// The source records that the target must have.
    expected: Vec<Record>,
    /// The first source offset that `expect` has not seen.
    next_offset: i64,
}

impl FilteredTopic {
    pub fn create(name: &'static str, configs: &[(&str, &str)]) -> Self {
        let [source, target] = [west(), east()].map(Admin::new);
        source.create_topic(name, 1, configs);
        target.create_topic(name, 1, configs);
        Self { name, source, target, expected: Vec::new(), next_offset: 0 }
    }

    /// Starts a fleet with a route for the topic and its groups.
    pub fn start_fleet(&self, filter: &[&str]) -> Fleet {
        let fleet = Fleet::start(1, 1);
        let flags = ["--include", self.name, "--groups", &format!("{}-reader-.*", self.name)];
        fleet.add_route(self.name, shared().0, shared().1, &[&flags, filter].concat());
        fleet
    }

    /// Writes records whose regions take turns.
    pub fn write(&self, regions: &[&str], count: usize) {
        Producer::new(west()).send_all(self.name, &orders(regions, count));
    }

    /// States which of the source records since the last call must be copied.
    pub fn expect(&mut self, is_copied: impl Fn(&Record) -> bool) {
        for record in contents::read(west(), self.name) {
            if record.offset >= self.next_offset {
                self.next_offset = record.offset + 1;
                self.expected.extend(Some(record).filter(&is_copied));
            }
        }
    }

    pub fn update(&self, fleet: &Fleet, flags: &[&str]) {
        fleet.ok(&[&["route", "update", self.name], flags].concat());
    }

    pub fn source_end(&self) -> i64 {
        self.source.offsets(self.name, 0, true).1
    }

    pub fn target_end(&self) -> i64 {
        self.target.offsets(self.name, 0, true).1
    }

    /// The offset that a route or a mirror has committed for its group.
    pub fn committed(&self, group: &str) -> i64 {
        self.source.committed(group, self.name).get(&0).map_or(0, |committed| committed.offset)
    }

    #[track_caller]
    pub fn wait_for_target_end(&self, end: i64) {
        wait::until_true(&format!("the target has {end} records"), TIMEOUT, || self.target_end() >= end);
    }

    #[track_caller]
    pub fn assert_target(&self) {
        assert_equal(&self.expected, &contents::read(east(), self.name));
    }

    /// Waits for the route. The target must then have the expected records, and `verify` must agree.
    #[track_caller]
    pub fn assert_copied(&self, fleet: &Fleet) {
        fleet.ok(&["route", "wait", self.name, "--timeout", "55s"]);
        self.assert_target();
        let report = fleet.json(&["verify", "--route", self.name]);
        assert_eq!(report["equal"], self.expected.len(), "{report:#}");
    }

    /// Commits each source offset for a new group, which must continue with its next expected record at the target.
    #[track_caller]
    pub fn assert_groups(&self, fleet: &Fleet, offsets: &[i64]) {
        static GROUPS: AtomicU32 = AtomicU32::new(0);
        let names = groups::each(offsets, |offset| {
            let group = format!("{}-reader-{}", self.name, GROUPS.fetch_add(1, Ordering::Relaxed));
            Admin::new(west()).commit(&group, self.name, 0, *offset, "");
            group
        });
        groups::wait_for_state(fleet, &names, "synced");
        for (group, offset) in names.iter().zip(offsets) {
            let expected = self.expected.partition_point(|record| record.offset < *offset) as i64;
            assert_eq!(self.target.committed(group, self.name)[&0].offset, expected, "source offset {offset}");
        }
    }
}

pub fn west() -> &'static str {
    shared().0.bootstrap()
}

pub fn east() -> &'static str {
    shared().1.bootstrap()
}

/// Unique records with the header `region`, whose values take turns.
pub fn orders(regions: &[&str], count: usize) -> Vec<NewRecord> {
    let order =
        |region: &&str| NewRecord { headers: vec![("region".to_owned(), Some((*region).into()))], ..numbered(0, 0) };
    regions.iter().cycle().take(count).map(order).collect()
}

pub fn is_of(region: &str) -> impl Fn(&Record) -> bool {
    move |record| record.headers.contains(&("region".to_owned(), Some(region.into())))
}
