//! Carries out the steps of a plan, while west is the active site.

use std::time::Duration;

use replisome_tests::fleet::TIMEOUT;
use replisome_tests::kafka_cluster::{KafkaCluster, Options};
use replisome_tests::sites::Side::{East, West};
use replisome_tests::wait;

use crate::applications::{Cluster, Group};
use crate::history::{Ended, History, PATIENCE};
use crate::operator::{FEED_TOPIC, Operator};
use crate::plan::{Mistake, Step, Style};
use crate::violation::Kind;

pub const CONSOLE_GROUP: &str = "console-consumer-1";
/// The most time that passes before a step. It varies, so that steps meet the leader's rounds in each phase.
const PAUSE_MS_MAX: u64 = 2_500;
/// A route finds a new group, and syncs it, within this time.
const GROUP_SYNC_TIME: Duration = Duration::from_secs(6);
const SIXTY_DAYS_MS: &str = "5184000000";

impl History {
    pub fn take(&mut self, step: Step) -> Result<(), Ended> {
        wait::pass(Duration::from_millis(self.random.below(PAUSE_MS_MAX)));
        let topic = self.plan.topics[0];
        match step {
            Step::Predecessor => {
                let copied = self.oracle.expected(topic);
                self.cluster(East).create_unless_present(topic, self.plan.partitions);
                self.cluster(East).copy_from(self.cluster(West), topic, &copied);
                self.write(West, topic);
            }
            Step::AddRoute => self.require(&self.operator.add_route())?,
            Step::ConsoleConsumer => self.test_read(CONSOLE_GROUP),
            Step::Expiry => self.expire(topic)?,
            Step::Rename | Step::Replace => {
                self.require(&self.operator.run(&format!("route remove {}", self.operator.route)))?;
                if step == Step::Rename {
                    self.operator.route += "-new";
                }
                self.require(&self.operator.add_route())?;
            }
            Step::RenameInFile => {
                self.operator.route += "-new";
                self.require(&self.operator.apply())?;
            }
            Step::AddFeed(feed) => {
                self.cluster(West).admin.create_topic(FEED_TOPIC, 1, &[]);
                self.write(West, FEED_TOPIC);
                let output = self.operator.add_feed(feed);
                self.require(&output)?;
            }
            Step::LongerRetention => {
                self.cluster(West).admin.replace_topic_configs(topic, &[("retention.ms", SIXTY_DAYS_MS)]);
            }
            Step::NewReader => self.grant("analytics", true),
            Step::RestartWorker | Step::KillWorker => {
                self.write(West, topic);
                let worker = self.operator.sites.fleet.worker("w1");
                if step == Step::KillWorker {
                    worker.kill();
                } else {
                    worker.stop(TIMEOUT);
                }
                worker.start();
            }
            Step::Election => self.operator.sites.kill_leader(),
            Step::Look => _ = self.look(),
            Step::Mistake(mistake) => self.make(mistake)?,
        }
        Ok(())
    }

    fn make(&mut self, mistake: Mistake) -> Result<(), Ended> {
        self.oracle.on_mistake(mistake, &[]);
        let (topic, last_topic) = (self.groups[0].topic, self.groups[1].topic);
        let partitions = self.plan.partitions;
        match mistake {
            Mistake::TrialStart => {
                self.cluster(East).create_unless_present(topic, partitions);
                self.test_read(self.groups[0].name);
            }
            Mistake::ForeignRecords => {
                self.cluster(East).create_unless_present(last_topic, partitions);
                self.test_write(mistake, last_topic);
            }
            Mistake::WiderTarget => {
                self.cluster(East).create_unless_present(last_topic, partitions);
                self.cluster(East).admin.grow_topic(last_topic, partitions + 1);
            }
            Mistake::TestAsProduction => self.test_read(self.groups[0].name),
            Mistake::TestProducer => self.test_write(mistake, topic),
            Mistake::SecondReplicator => {
                let ids = self.write(West, topic);
                self.cluster(East).copy_from(self.cluster(West), topic, &ids);
                self.oracle.on_mistake(mistake, &ids);
            }
            Mistake::SharedTarget => self.share_target(topic)?,
            Mistake::OldFile => {
                Operator::FIRST_ROUTE.clone_into(&mut self.operator.route);
                self.operator.feed = None;
                self.require(&self.operator.apply())?;
            }
            Mistake::ShortRetention => {
                self.cluster(West).admin.replace_topic_configs(topic, &[("retention.ms", "1000")]);
                self.oracle.on_mistake(mistake, &self.oracle.expected(topic));
                // Only time can show that the copies stay.
                let has_lost = || !self.oracle.missing(topic, &self.cluster(East).log(topic)).is_empty();
                wait::until_or_none(PATIENCE, || has_lost().then_some(()));
            }
            Mistake::ForgottenAcl => self.grant("support", false),
            Mistake::WithdrawnRead => self.withdraw_read(),
        }
        Ok(())
    }

    /// What a test reads at the standby does not count as the work of its group.
    fn test_read(&mut self, group: &'static str) {
        let style = if self.random.one_in(2) { Style::Member } else { Style::NoMember };
        let count_max = if self.random.one_in(2) { 2 } else { usize::MAX };
        let ids = Group::new(group, self.plan.topics[0], style).read(self.cluster(East), count_max);
        self.report.note(format_args!("a test reads {ids:?} at east as {group}"));
    }

    fn test_write(&mut self, mistake: Mistake, topic: &str) {
        let ids = self.new_ids(2);
        self.cluster(East).write(topic, &ids);
        self.oracle.on_mistake(mistake, &ids);
        self.report.note(format_args!("a test writes {ids:?} at east"));
    }

    fn expire(&mut self, topic: &'static str) -> Result<(), Ended> {
        for group in 0..self.groups.len() {
            self.read(group, West, usize::MAX);
        }
        self.catch_up()?;
        wait::until_true("the first records expire", TIMEOUT, || self.cluster(West).log(topic).is_empty());
        self.oracle.on_given_up(&self.oracle.expected(topic));
        Ok(())
    }

    /// Makes the topic an aggregate. A new application there must get all records, although both sources have a group with its name.
    fn share_target(&mut self, topic: &'static str) -> Result<(), Ended> {
        let broker = KafkaCluster::start("history-north", Options::default());
        let north = Cluster::new(broker.bootstrap());
        let ids = self.new_ids(4);
        north.admin.create_topic(topic, self.plan.partitions, &[]);
        north.write(topic, &ids);
        let mut group = Group::new("regional", topic, Style::NoMember);
        group.read(&north, usize::MAX);
        let add_cluster = format!("cluster add north --bootstrap {}", broker.bootstrap());
        self.brokers.push(broker);
        self.require(&self.operator.run(&add_cluster))?;
        self.require(&self.operator.run(&format!("route add north --source north --target east --include {topic}")))?;

        let has_all = |log: Vec<_>| ids.iter().all(|id| log.contains(id));
        let is_copied = wait::until_or_none(PATIENCE, || has_all(self.cluster(East).log(topic)).then_some(()));
        self.oracle.check(Kind::Stalled, is_copied.is_some(), "east lacks records of north");
        group.read(self.cluster(West), usize::MAX);
        wait::pass(GROUP_SYNC_TIME);
        let mut skipped = self.cluster(East).log(topic);
        let ahead = self.cluster(East).ahead(group.name, topic);
        skipped.retain(|id| !ahead.contains(id));
        self.oracle.check_records(Kind::NamesakeSkips, group.name, &skipped);
        Ok(())
    }
}
