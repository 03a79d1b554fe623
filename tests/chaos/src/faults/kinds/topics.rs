//! Faults of topics: `[[topics]]`. Where the manual tells an operator what to do, the fault does that.
//!
//! A fault that destroys records has a topic of its own, and tells the checks which records the target must have.

use replisome_tests::load::fill;
use replisome_tests::tiered_storage::{self, SEGMENT_BYTES};
use replisome_tests::{contents, kafka_tools};
use serde::Deserialize;

use super::brokers::Cluster;
use super::{Context, Fault, Part, counted};
use crate::faults::rules::Expected;
use crate::faults::site::Side::{self, Source, Target};
use crate::faults::site::USER;
use crate::faults::world::{ROUTE, lock, until};

/// How many records a step writes, and their size.
const RECORDS: usize = 100;
const RECORD_BYTES: usize = 100;

#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "fault", deny_unknown_fields, rename_all = "kebab-case")]
pub enum Kind {
    /// The only replica of a partition loses its latest records in a crash.
    Truncate { cluster: Side },
    /// The source deletes records before they are copied.
    DeleteRecords {},
    /// The source compacts records before they are copied.
    Compact {},
    /// A source topic gets further partitions.
    Grow {},
    /// A topic is deleted and created again. A new source topic gets more records than the old one had.
    Recreate { cluster: Side },
    /// The fleet may no longer read at the source, or write at the target.
    WithdrawPermission { cluster: Side },
    /// The source has a topic in tiered storage, and every second read there takes too long.
    SlowStore {},
}

/// The topic of a fault.
struct Topic<'a> {
    cx: &'a Context<'a>,
    name: String,
}

impl Fault for Kind {
    fn parts(&self) -> Vec<Part> {
        match self {
            Self::WithdrawPermission { cluster } => vec![Part::Cluster(*cluster)],
            Self::Truncate { cluster: Target } | Self::Recreate { cluster: Target } => {
                vec![Part::Cluster(Source), Part::Cluster(Target)]
            }
            _ => vec![Part::Cluster(Source)],
        }
    }

    fn inject(&self, cx: &Context<'_>) -> Result<String, String> {
        match *self {
            Self::Truncate { cluster } => Topic::new(cx, ".truncated").truncate(cluster),
            Self::DeleteRecords {} => Topic::new(cx, ".deleted").delete_records(),
            Self::Compact {} => compact(cx),
            Self::Grow {} => Topic::new(cx, ".grown").grow(),
            Self::Recreate { cluster } => Ok(Topic::new(cx, ".recreated").recreate(cluster)),
            Self::WithdrawPermission { cluster } => Ok(withdraw_permission(cx, cluster)),
            // The route's pattern does not match this name.
            Self::SlowStore {} => Topic::new(cx, "-tiered").read_from_slow_store(),
        }
    }
}

impl<'a> Topic<'a> {
    fn new(cx: &'a Context<'a>, suffix: &str) -> Self {
        let mut topics = lock(&cx.world.other_topics);
        let name = format!("{}{suffix}-{}", cx.world.prefix, topics.len());
        topics.insert(name.clone(), Expected::Source);
        Self { cx, name }
    }

    fn truncate(&self, side: Side) -> Result<String, String> {
        let (Self { cx, name }, site) = (self, self.cx.world.site);
        let broker = site.cluster(side).broker(cx.broker);
        let alone = ["--replica-assignment", &cx.broker.to_string(), "--config", "min.insync.replicas=1"];
        kafka_tools::topics(site.bootstrap(side), &[&["--create", "--topic", name], &alone[..]].concat());
        if side == Target {
            self.create();
        }
        self.write_and_copy(1);
        let kept_bytes = broker.stored_bytes(name, 0);
        self.write_and_copy(1);
        let copied = self.records();
        cx.note(format_args!("broker {} of the {side} crashes, and loses the latest records of {name}", cx.broker));
        broker.kill();
        broker.lose_latest(name, 0, broker.stored_bytes(name, 0) - kept_bytes);
        broker.start_again();
        Cluster(cx, side).wait_until_healthy();
        if side == Target {
            self.write_and_copy(1);
            let is_reported = || {
                cx.world
                    .fleet
                    .run(&["event", "list"])
                    .stdout
                    .lines()
                    .any(|event| event.contains(name) && event.contains("has lost"))
            };
            until("an event reports the loss", || is_reported().then_some(()));
            if !cx.world.has_batches {
                self.expect(Expected::Records([&copied[..RECORDS], &self.records()[copied.len()..]].concat()));
            }
            return Ok("an event reports the loss".to_owned());
        }
        let kept = self.records().len();
        // The new records get the offsets of the lost ones, and further ones.
        self.write(1, 2 * RECORDS);
        // A new owner can find the source still shorter than the stored offset.
        let reason =
            cx.wait_until_held(name, if cx.is_alone { &["truncated"] } else { &["truncated", "out-of-range"] });
        self.continue_at(kept);
        self.expect(Expected::Records([&copied, &self.records()[kept..]].concat()));
        counted(copied.len() - kept, format!("copied records lost; held as `{reason}`"))
    }

    fn delete_records(&self) -> Result<String, String> {
        let Self { cx, name } = self;
        self.create();
        self.write_and_copy(1);
        let copied = self.records();
        pause(cx, name);
        self.write(1, 2 * RECORDS);
        cx.note(format_args!("the source deletes records of {name} that are not copied yet"));
        cx.world.site.admin(Source).delete_records(name, 0, 2 * RECORDS as i64);
        cx.world.fleet.ok(&["topic", "resume", "--route", ROUTE, name]);
        cx.wait_until_held(name, &["out-of-range"]);
        self.continue_at(2 * RECORDS);
        self.expect(Expected::Records([copied, self.records()].concat()));
        Ok("held as `out-of-range`".to_owned())
    }

    fn grow(&self) -> Result<String, String> {
        let (Self { cx, name }, admin) = (self, self.cx.world.site.admin(Source));
        self.create();
        self.write_and_copy(1);
        cx.note(format_args!("{name} gets further partitions"));
        admin.grow_topic(name, 4);
        self.write_and_copy(4);
        counted(admin.partitions(name) - 1, "new partitions copied")
    }

    fn recreate(&self, side: Side) -> String {
        let (Self { cx, name }, admin) = (self, self.cx.world.site.admin(side));
        self.create();
        self.write_and_copy(1);
        let copied = self.records();
        cx.note(format_args!("{name} is deleted at the {side}, and created again"));
        admin.delete_topic(name);
        admin.create_topic(name, 1, &[]);
        self.write(1, 2 * RECORDS);
        // The worker holds the partition before the leader has noticed.
        let reported = format!("(topic-recreated): {ROUTE}:{name}: ");
        until("status names the topic", || {
            cx.world.fleet.ask(&["status"])?["problems"].to_string().contains(&reported).then_some(())
        });
        self.resume(if side == Source { "--continue" } else { "--from-start" });
        self.expect(match side {
            Source => Expected::Records([copied, self.records()].concat()),
            Target => Expected::FromStart,
        });
        "held as `topic-recreated`".to_owned()
    }

    fn read_from_slow_store(&self) -> Result<String, String> {
        let (Self { cx, name }, site) = (self, self.cx.world.site);
        let admin = site.admin(Source);
        admin.create_topic(name, 1, tiered_storage::TOPIC);
        (0..10).for_each(|_| fill(site.bootstrap(Source), name, 1, 500, 1_000));
        until("the records are in tiered storage", || {
            let leader = site.cluster(Source).broker(*admin.leaders(name).first().filter(|id| **id > 0)?);
            (leader.stored_bytes(name, 0) <= SEGMENT_BYTES).then_some(())
        });
        self.expect(Expected::Records(self.records()));
        let before = site.store.slow_reads();
        site.store.slow_down_each(2);
        cx.note(format_args!("the route gets {name}, which is in slow tiered storage"));
        cx.world.fleet.ok(&["topic", "add", "--route", ROUTE, name]);
        cx.world.wait_until_copied(Source, &[name]);
        site.store.slow_down_each(0);
        counted(site.store.slow_reads() - before, "reads of the store timed out")
    }

    fn create(&self) {
        self.cx.world.site.admin(Source).create_topic(&self.name, 1, &[]);
    }

    fn write(&self, partitions: i32, records: usize) {
        fill(self.cx.world.site.bootstrap(Source), &self.name, partitions, records, RECORD_BYTES);
    }

    fn write_and_copy(&self, partitions: i32) {
        self.write(partitions, RECORDS);
        self.cx.world.wait_until_copied(Source, &[&self.name]);
    }

    /// The records of the source's first partition.
    fn records(&self) -> Vec<u64> {
        contents::hashes(self.cx.world.site.bootstrap(Source), &self.name).remove(&0).expect("a partition")
    }

    fn expect(&self, expected: Expected) {
        lock(&self.cx.world.other_topics).insert(self.name.clone(), expected);
    }

    fn continue_at(&self, offset: usize) {
        let route = self.cx.world.fleet.ok(&["route", "describe", ROUTE, "-o", "json"]).json();
        self.cx.note(format_args!("the operator sets the offset of {} to {offset}", self.name));
        self.cx.world.site.admin(Source).commit(
            route["group"].as_str().expect("a group"),
            &self.name,
            0,
            offset as i64,
            "",
        );
        self.resume("--continue");
    }

    fn resume(&self, flag: &str) {
        self.cx.note(format_args!("the operator resumes {} with {flag}", self.name));
        // The command needs both clusters, which another scenario can disturb.
        until("the topic is resumed", || {
            let output = self.cx.world.fleet.answer(&["topic", "resume", "--route", ROUTE, &self.name, flag]);
            if output.code == 4 && !self.cx.is_alone {
                self.cx.note(format_args!("the operator repeats that after: {}", output.stderr.trim()));
                return None;
            }
            output.expect(0, &[]);
            Some(())
        });
        self.cx.world.wait_until_copied(Source, &[&self.name]);
    }
}

/// Pauses a topic, and waits until no worker copies it.
fn pause(cx: &Context<'_>, topic: &str) {
    cx.note(format_args!("the operator pauses {topic}"));
    cx.world.fleet.ok(&["topic", "pause", "--route", ROUTE, topic]);
    until("the topic is paused", || {
        let table = cx.world.fleet.table_of(ROUTE)?;
        table.rows.iter().all(|((own, _), row)| own != topic || row.state == "paused").then_some(())
    });
}

fn compact(cx: &Context<'_>) -> Result<String, String> {
    let (topic, site) = (&cx.world.topics.compacted, cx.world.site);
    pause(cx, topic);
    let copied = site.admin(Source).offsets(topic, 0, false).1;
    let removed = until("the source has compacted records that are not copied", || {
        let mut entries = contents::entries(site.bootstrap(Source), topic).remove(&0)?;
        entries.retain(|entry| entry.offset >= copied);
        Some(entries.last()?.offset + 1 - copied - entries.len() as i64).filter(|removed| *removed > 0)
    });
    cx.note(format_args!("the source has compacted {topic}, and the operator resumes it"));
    cx.world.fleet.ok(&["topic", "resume", "--route", ROUTE, topic]);
    counted(removed, "records of a partition compacted before their copy")
}

fn withdraw_permission(cx: &Context<'_>, side: Side) -> String {
    let (topic, user) = (&cx.world.topics.ledger, format!("User:{}", USER.0));
    let operation = if side == Source { "Read" } else { "Write" };
    let denial = ["--force", "--deny-principal", &user, "--operation", operation, "--topic", topic];
    let change = |verb| kafka_tools::acls(cx.world.site.bootstrap(side), &[&[verb], &denial[..]].concat());
    change("--add");
    cx.note(format_args!("the {side} denies {operation} on {topic}"));
    cx.wait_until_held(topic, &["denied"]);
    cx.hold();
    change("--remove");
    cx.note(format_args!("the {side} allows {operation} again"));
    "held as `denied`".to_owned()
}
