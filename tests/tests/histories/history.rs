//! Runs the history of one seed: the clusters and applications, the steps of its plan, a look at `status`, and its ending.
//!
//! Applications work between all steps. A violation does not end a history, unless the following steps would make no sense.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use replisome_tests::fleet::{Fleet, Output, problems_of};
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::random::Random;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::Sites;
use replisome_tests::wait;
use serde_json::Value;

use crate::applications::{Cluster, Group};
use crate::operator::{FEED_ROUTE, FEED_TOPIC, Operator};
use crate::oracle::{Oracle, RecordId};
use crate::plan::{Acls, Feed, Mistake, Plan, Step, Style};
use crate::report::Report;
use crate::verdict::{Readiness, Verdict, now_ms};
use crate::violation::Kind;

/// No route copies this topic, and only this group reads it.
pub const OTHER_TOPIC: &str = "salaries";
pub const OTHER_GROUP: &str = "payroll";
/// How long an operator waits for the fleet: the regular checks run every 30 s, and need some time themselves.
pub const PATIENCE: Duration = Duration::from_secs(45);
/// A command costs far more CPU time than a look into a cluster, so waits run it less often.
pub const COMMAND_INTERVAL: Duration = Duration::from_secs(2);
/// Two rounds of the leader's frequent tasks. What a step has broken shows after this time.
const NOTICE_TIME: Duration = Duration::from_secs(4);
const RECORDS_MAX: u64 = 6;
/// Kafka's default, which the brokers of the tests do not have.
const RETENTION_MS: i64 = 7 * 24 * 3_600_000;
/// Long enough to add the route and to copy the records.
const EXPIRES_AFTER_MS: i64 = 12_000;

pub struct History {
    pub plan: Plan,
    pub random: Random,
    pub report: Rc<Report>,
    pub oracle: Oracle,
    /// `billing` and `shipping`.
    pub groups: [Group; 2],
    pub operator: Operator,
    clusters: [Cluster; 2],
    last_id: RecordId,
    /// They stop last.
    pub brokers: Vec<KafkaCluster>,
}

/// The history cannot go on.
pub struct Ended;

pub fn run(seed: u64, report: &Path) {
    let mut random = Random::new(seed);
    let plan = Plan::draw(&mut random);
    let report = Rc::new(Report::create(report));
    report.note(format_args!("seed {seed}: {plan:?}"));
    let mut history = History::start(plan, random, report);
    if history.live().is_err() {
        history.report.note("the history ends early");
    }
    history.check_duplicates();
    history.oracle.end();
}

impl History {
    fn start(plan: Plan, random: Random, report: Rc<Report>) -> Self {
        let users: &[_] = if plan.acls == Acls::NoAuthorizer { &[] } else { &[("shop", "secret")] };
        let start = |name, retention_ms: i64| {
            let properties = &[("log.retention.ms", &*retention_ms.to_string())];
            KafkaCluster::start(name, Options { users, properties, ..Options::default() })
        };
        let west = start("history-west", RETENTION_MS);
        let east = start("history-east", if plan.steps.contains(&Step::Expiry) { 4 } else { 1 } * RETENTION_MS);
        let sites = Sites::new(Fleet::start(1, 1), (&west, &east));
        let last_topic = plan.topics[plan.topics.len() - 1];
        Self {
            groups: [
                Group::new("billing", plan.topics[0], plan.styles[0]),
                Group::new("shipping", last_topic, plan.styles[1]),
            ],
            operator: Operator::new(sites, &plan, report.clone()),
            oracle: Oracle::new(report.clone()),
            clusters: [&west, &east].map(|broker| Cluster::new(broker.bootstrap())),
            brokers: vec![west, east],
            last_id: 0,
            plan,
            random,
            report,
        }
    }

    fn live(&mut self) -> Result<(), Ended> {
        self.fill_source();
        let steps = self.plan.steps.clone();
        for (index, step) in steps.iter().enumerate() {
            self.report.note(format_args!("{step:?}"));
            self.take(*step)?;
            // Around an expiry the topic is quiet, so that the next step meets only copies without originals.
            let is_quiet = steps[index..].iter().take(2).any(|step| *step == Step::Expiry);
            let has_route = steps[..=index].contains(&Step::AddRoute);
            if has_route && !is_quiet && *step != Step::Mistake(Mistake::ShortRetention) {
                self.work(West);
                self.catch_up()?;
            }
        }
        self.report.note(format_args!("{:?}", self.plan.ending));
        self.end()
    }

    fn fill_source(&mut self) {
        for (index, topic) in self.plan.topics.iter().enumerate() {
            let expires = index == 0 && self.plan.steps.contains(&Step::Expiry);
            let timestamp = expires.then(|| now_ms() - RETENTION_MS + EXPIRES_AFTER_MS);
            let (deleted, kept) = (self.new_ids(7), self.new_ids(8));
            let west = self.cluster(West);
            west.admin.create_topic(topic, self.plan.partitions, &[]);
            // The log begins later than its copy, so an offset that was not translated is wrong there.
            west.write_dated(topic, &deleted, timestamp);
            west.delete_all_records(topic);
            west.write_dated(topic, &kept, timestamp);
            self.oracle.on_written(topic, &kept, now_ms());
            self.report.note(format_args!("{topic} begins with {kept:?}"));
        }
        self.cluster(West).admin.create_topic(OTHER_TOPIC, 1, &[]);
        self.write(West, OTHER_TOPIC);
        Group::new(OTHER_GROUP, OTHER_TOPIC, Style::NoMember).read(self.cluster(West), 1);
        for group in 0..if self.plan.has_late_group { 1 } else { 2 } {
            self.read(group, West, 1);
        }
        self.grant_first_acls();
    }

    pub fn cluster(&self, side: Side) -> &Cluster {
        &self.clusters[side as usize]
    }

    pub fn new_ids(&mut self, count: u32) -> Vec<RecordId> {
        self.last_id += count;
        (self.last_id + 1 - count..=self.last_id).collect()
    }

    /// A producer writes a few records.
    pub fn write(&mut self, side: Side, topic: &'static str) -> Vec<RecordId> {
        let count = 2 + self.random.below(RECORDS_MAX - 1) as u32;
        let ids = self.new_ids(count);
        self.cluster(side).write(topic, &ids);
        self.oracle.on_written(topic, &ids, now_ms());
        self.report.note(format_args!("{topic} gets {ids:?} at {side}"));
        ids
    }

    /// The group with this index reads at most so many records.
    pub fn read(&mut self, group: usize, side: Side, count_max: usize) -> Vec<RecordId> {
        let group = &mut self.groups[group];
        let ids = group.read(&self.clusters[side as usize], count_max);
        self.oracle.on_read(group.name, &ids, now_ms());
        self.report.note(format_args!("{} reads {ids:?} at {side}", group.name));
        ids
    }

    /// Each topic gets records, and each group reads some.
    pub fn work(&mut self, side: Side) {
        for topic in self.plan.topics {
            self.write(side, topic);
        }
        for group in 0..self.groups.len() {
            let count_max = 1 + self.random.below(RECORDS_MAX) as usize;
            self.read(group, side, count_max);
        }
    }

    /// Waits until east has the records of each topic that no mistake holds back.
    pub fn catch_up(&mut self) -> Result<(), Ended> {
        let waiting = usize::from(self.oracle.has_mistake(Mistake::makes_topic_wait));
        let topics = &self.plan.topics[..self.plan.topics.len() - waiting];
        if wait::until_or_none(PATIENCE, || self.uncopied(topics).is_empty().then_some(())).is_some() {
            return Ok(());
        }
        let text = format!("east lacks {:?}: {}", self.uncopied(topics), self.operator.status()["problems"]);
        // To hold a topic back is a fair answer to records that the source never had.
        let is_explained =
            self.oracle.has_mistake(|it| matches!(it, Mistake::TestProducer | Mistake::SecondReplicator));
        self.oracle.check(Kind::Stalled, is_explained, &text);
        if is_explained {
            self.look();
        }
        Err(Ended)
    }

    fn uncopied(&self, topics: &[&str]) -> Vec<RecordId> {
        topics.iter().flat_map(|topic| self.oracle.missing(topic, &self.cluster(East).log(topic))).collect()
    }

    /// Judges `status` once the standby has a verdict.
    pub fn look(&mut self) -> Verdict {
        wait::pass(NOTICE_TIME);
        let deadline_ms = now_ms() + PATIENCE.as_millis() as i64;
        let (mut status, mut verdict) = self.glance();
        while verdict.readiness == Readiness::Unknown && now_ms() < deadline_ms {
            wait::pass(COMMAND_INTERVAL);
            (status, verdict) = self.glance();
        }
        self.oracle.check_verdict(&verdict, !self.uncopied(self.plan.topics).is_empty());
        let mut findings = problems_of(&status);
        findings.extend(status["notes"].as_array().into_iter().flatten().cloned());
        let text = Value::from(&*findings).to_string();
        self.report.note(format_args!("its findings: {text}"));
        self.oracle.check_unless_mistaken(Kind::FalseFinding, findings.is_empty(), &text);
        if self.operator.feed.is_some() {
            self.oracle.check(Kind::FeedIsStandby, !Verdict::of(&status, FEED_ROUTE, 0).is_standby, FEED_ROUTE);
        }
        self.check_exposure();
        verdict
    }

    /// Reads `status` once. Its recovery point must be true at any moment.
    pub fn glance(&mut self) -> (Value, Verdict) {
        let asked_ms = now_ms();
        let status = self.operator.status();
        let verdict = Verdict::of(&status, &self.operator.route, asked_ms);
        self.report.note(format_args!("$ replisome status: {verdict:?}"));
        self.check_recovery_point(verdict.recovery_point_ms);
        (status, verdict)
    }

    pub fn check_recovery_point(&mut self, point_ms: Option<i64>) {
        for topic in self.plan.topics {
            self.oracle.check_recovery_point(topic, &self.cluster(East).log(topic), point_ms);
        }
    }

    /// Writes to the feed's topic, and waits for the copies that the feed should make.
    pub fn check_feed(&mut self) {
        let Some(feed) = self.operator.feed else { return };
        self.write(West, FEED_TOPIC);
        let (kept, dropped): (Vec<_>, Vec<_>) =
            self.oracle.expected(FEED_TOPIC).into_iter().partition(|id| feed != Feed::Filtering || id % 2 == 0);
        self.oracle.on_given_up(&dropped);
        let topic = if feed == Feed::Renaming { format!("west.{FEED_TOPIC}") } else { FEED_TOPIC.to_owned() };
        let is_copied = || self.oracle.missing(FEED_TOPIC, &self.cluster(East).log(&topic)).is_empty();
        wait::until_or_none(PATIENCE, || is_copied().then_some(()));
        let mut log = self.cluster(East).log(&topic);
        self.oracle.check_log(FEED_TOPIC, &log, true);
        log.retain(|id| !kept.contains(id));
        self.oracle.check_records(Kind::ForeignRecords, FEED_TOPIC, &log);
    }

    /// For a command that no mistake of a history may stop.
    pub fn require(&mut self, output: &Output) -> Result<(), Ended> {
        self.oracle.check(Kind::Refused, output.code == 0, &format!("{}: {}", output.command, output.stderr));
        if output.code == 0 { Ok(()) } else { Err(Ended) }
    }

    fn check_duplicates(&mut self) {
        for side in Side::BOTH {
            for topic in self.plan.topics {
                self.oracle.check_log(topic, &self.cluster(side).log(topic), false);
            }
        }
    }
}
