//! Moves the applications to east and back, as the manual says, and shows the oracle what they find.

use std::time::Duration;

use replisome_tests::fleet::Output;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::wait;
use serde_json::Value;

use crate::applications::Group;
use crate::history::{COMMAND_INTERVAL, Ended, History, PATIENCE};
use crate::operator::FEED_ROUTE;
use crate::oracle::{RecordId, Repeats};
use crate::plan::{Ending, Mistake, Outage, Step};
use crate::steps::CONSOLE_GROUP;
use crate::verdict::{Readiness, Verdict, now_ms, recovery_point_ms};
use crate::violation::Kind;

/// A leader stores its translations only now and then, so its successor can have some that are so much older.
const STORED_TRANSLATION_AGE_MS_MAX: i64 = 15_000;
/// The most time between the last work at west and its loss.
const LAST_MOMENTS_MS_MAX: u64 = 4_000;
const ACCEPT_ACLS: &str = "--accept acls-missing";

impl History {
    pub fn end(&mut self) -> Result<(), Ended> {
        self.check_feed();
        match self.plan.ending {
            Ending::Stay => {
                self.check_logs(East);
                Ok(())
            }
            Ending::Switch { by_sites, returns } => {
                let verdict = self.decide();
                self.switch(by_sites, &verdict)?;
                if returns { self.go_back(&[]) } else { Ok(()) }
            }
            Ending::Failover { by_sites, returns, outage } => {
                if returns {
                    self.wait_for_copied_acls();
                }
                self.decide();
                let stranded = self.fail_over(by_sites, outage)?;
                if returns { self.go_back(&stranded) } else { Ok(()) }
            }
        }
    }

    /// Looks at `status`, and perhaps at a dry run.
    fn decide(&mut self) -> Verdict {
        let verdict = self.look();
        if self.plan.has_dry_run || verdict.readiness == Readiness::NotReady {
            let output = self.operator.run(&format!("route failover {} --dry-run", self.operator.route));
            // A dry run repeats the checks, so its own verdict counts.
            match Readiness::of(&serde_json::from_str(&output.stdout).unwrap_or_default()) {
                Readiness::NotReady => self.oracle.check(Kind::DryRunPasses, output.code != 0, &verdict.codes),
                _ => self.oracle.check_unless_mistaken(Kind::Refused, output.code == 0, &output.stderr),
            }
        }
        verdict
    }

    fn switch(&mut self, by_sites: bool, verdict: &Verdict) -> Result<(), Ended> {
        self.work(West);
        self.stop_groups();
        let is_unready = verdict.readiness == Readiness::NotReady;
        let command = format!("route switch {} --wait {}s", self.selection(by_sites), if is_unready { 20 } else { 40 });
        let mut output = self.operator.run(&command);
        if output.code == 0 {
            self.oracle.check(Kind::SwitchPasses, !is_unready, &verdict.codes);
            self.check_access();
        } else if self.oracle.has_mistake(|it| it == Mistake::ForgottenAcl) && output.contains(ACCEPT_ACLS) {
            output = self.operator.run(&format!("{command} {ACCEPT_ACLS}"));
        }
        self.check_switched(&output, East)
    }

    /// Returns the stranded records.
    fn fail_over(&mut self, by_sites: bool, outage: Outage) -> Result<Vec<RecordId>, Ended> {
        self.work(West);
        wait::pass(Duration::from_millis(self.random.below(LAST_MOMENTS_MS_MAX)));
        let (_, promise) = self.glance();
        self.report.note("west is lost");
        self.operator.sites.proxy(West).set_down(true);
        if self.random.one_in(2) {
            self.work(West);
        }
        self.stop_groups();
        let outage_work = self.live_through(outage);

        let output = self.operator.run(&format!("route failover {}", self.selection(by_sites)));
        self.require(&output)?;
        let json = output.json();
        let results = json.as_array().map_or(std::slice::from_ref(&json), Vec::as_slice);
        let switched = |route: &str| results.iter().find(|it| it["route"] == route && it["result"] == "switched");
        self.oracle.check(Kind::FeedSwitched, switched(FEED_ROUTE).is_none(), FEED_ROUTE);
        let Some(result) = switched(&self.operator.route) else {
            self.oracle.check(Kind::Refused, false, "the failover has left the standby out");
            return Err(Ended);
        };
        self.check_recovery_point(recovery_point_ms(result).max(promise.recovery_point_ms));
        self.check_group(0, East, &self.allowed_repeats(0, &promise, outage, &output));
        let repeats = outage_work.map_or_else(|| self.allowed_repeats(1, &promise, outage, &output), Repeats::AllBut);
        self.check_group(1, East, &repeats);

        let missing = |topic: &&str| self.oracle.missing(topic, &self.cluster(East).log(topic));
        let stranded = Vec::from_iter(self.plan.topics.iter().flat_map(missing));
        self.oracle.on_given_up(&stranded);
        if switched(FEED_ROUTE).is_some() { Err(Ended) } else { Ok(stranded) }
    }

    /// Returns what `shipping` has read at east, if it has started there.
    fn live_through(&mut self, outage: Outage) -> Option<Vec<RecordId>> {
        wait::pass(Duration::from_secs(outage.seconds));
        let work = outage.has_early_start.then(|| self.read(1, East, usize::MAX));
        self.stop_groups();
        if outage.has_election {
            self.report.note("an election");
            self.operator.sites.kill_leader();
        }
        work
    }

    /// `promise` is the last verdict before the loss. After `ready`, no note of the failover excuses anything.
    fn allowed_repeats(&self, group: usize, promise: &Verdict, outage: Outage, failover: &Output) -> Repeats {
        let group = &self.groups[group];
        let calls_stale = |line: &str| line.contains("stale") || line.contains("lacks progress");
        let is_named = failover.stderr.lines().any(|line| calls_stale(line) && line.contains(group.name));
        let is_shared = group.topic == self.plan.topics[0] && self.oracle.has_mistake(|it| it == Mistake::SharedTarget);
        let is_ready = promise.readiness == Readiness::Ready;
        match promise.group_point_ms {
            _ if !is_ready && (is_named || is_shared && !self.plan.names_groups) => Repeats::Any,
            Some(time_ms) if outage.has_election => {
                Repeats::ReadSince { time_ms: time_ms - STORED_TRANSLATION_AGE_MS_MAX }
            }
            Some(time_ms) => Repeats::ReadSince { time_ms },
            None if is_ready => Repeats::None,
            None => Repeats::Any,
        }
    }

    fn go_back(&mut self, stranded: &[RecordId]) -> Result<(), Ended> {
        // The manual wants the groups past the records from before a failover.
        for group in 0..self.groups.len() {
            self.read(group, East, usize::MAX);
        }
        // To a switch, an abandoned group looks like an application that would be left behind.
        if self.plan.steps.contains(&Step::ConsoleConsumer) {
            self.cluster(East).admin.delete_group(CONSOLE_GROUP);
        }
        self.work(East);
        // A pipeline applies its file whichever site is active.
        if self.random.one_in(2) {
            self.require(&self.operator.apply())?;
        }
        if matches!(self.plan.ending, Ending::Failover { .. }) {
            self.report.note("west returns");
            self.operator.sites.proxy(West).set_down(false);
            self.recover(stranded)?;
        }
        self.work(East);
        self.stop_groups();
        let output = self.operator.run(&format!("route switch {}-back --wait 40s", self.operator.route));
        self.check_switched(&output, West)?;
        self.work(West);
        self.catch_up()?;
        self.look();
        Ok(())
    }

    fn recover(&mut self, stranded: &[RecordId]) -> Result<(), Ended> {
        let command = format!("route recover {}", self.operator.route);
        let deadline_ms = now_ms() + PATIENCE.as_millis() as i64;
        let mut count = None;
        while count.is_none() && now_ms() < deadline_ms {
            wait::pass(COMMAND_INTERVAL);
            let json: Value = serde_json::from_str(&self.operator.run(&command).stdout).unwrap_or_default();
            count = json["stranded_records"].as_u64();
        }
        if count != Some(0) {
            self.require(&self.operator.run(&format!("{command} --to {{topic}}.recovered --wait 40s")))?;
        }
        let logs = self.plan.topics.iter().map(|topic| self.cluster(East).log(&format!("{topic}.recovered")));
        self.oracle.check_recovered(stranded, &Vec::from_iter(logs.flatten()));
        Ok(())
    }

    /// A planned switch is exact, or it is refused because of a mistake.
    fn check_switched(&mut self, output: &Output, side: Side) -> Result<(), Ended> {
        if output.code != 0 {
            self.oracle.check_unless_mistaken(Kind::Refused, false, &format!("{}: {}", output.command, output.stderr));
            return Err(Ended);
        }
        self.check_logs(side);
        for topic in self.plan.topics {
            self.oracle.check_origins(topic, &self.cluster(side).log(topic));
        }
        for group in 0..self.groups.len() {
            self.check_group(group, side, &Repeats::None);
        }
        Ok(())
    }

    fn check_logs(&mut self, side: Side) {
        for topic in self.plan.topics {
            self.oracle.check_log(topic, &self.cluster(side).log(topic), true);
        }
    }

    fn check_group(&mut self, group: usize, side: Side, repeats: &Repeats) {
        let (name, topic) = (self.groups[group].name, self.groups[group].topic);
        let (log, ahead) = (self.cluster(side).log(topic), self.cluster(side).ahead(name, topic));
        self.report.note(format_args!("{name} has {ahead:?} ahead of it at {side}"));
        self.oracle.check_group(name, topic, &log, &ahead, repeats);
    }

    fn stop_groups(&mut self) {
        self.groups.iter_mut().for_each(Group::stop);
    }

    fn selection(&self, by_sites: bool) -> &str {
        if by_sites { "--from west --to east" } else { &self.operator.route }
    }
}
