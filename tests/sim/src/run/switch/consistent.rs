//! Copies transactions with `--consistent on` under random faults, and then switches the route (X1 to X4).
//!
//! ```text
//!   copy under faults ─> heal ─┬─> the target lags behind the journal ─> the site is lost ─> failover ─┬─> copy in reverse
//!   a topic grows              └─> applications stop ─> planned switch ────────────────────────────────┘
//! ```

use std::time::Duration;

use kafka_core::fake::Faults;
use model::condition::Code;

use super::{Mode, Rule, Scope, Switch};
use crate::brokers::Direction;
use crate::checks::{cuts, switch};
use crate::ledger::Ledger;
use crate::run::Wrong;
use crate::run::late_producer::LateProducer;
use crate::workload::SWITCH_TOPICS;
use crate::world::lock;

/// A run has two such periods with faults.
const PERIOD: Duration = Duration::from_secs(10);
const KEEPS_PROMISE: Rule = ("X2", "a failover leaves the target at the last cut, or says that there is none");
const RECOVERS: Rule = ("X3", "after all faults end, the route has a consistent point again");
const COUNTS_STRANDED: Rule = ("X4", "exactly the records that the target lacks count as stranded");

impl Switch<'_> {
    pub fn run_consistent(mut self) -> Result<(), Wrong> {
        self.late_producer = LateProducer::Stopped;
        self.scope = Scope::Route;
        self.topics = SWITCH_TOPICS.iter().map(|topic| topic.parse().expect("a legal name")).collect();
        self.until(RECOVERS, |switch| switch.run.cuts.last.is_some())?;
        self.run.lasts(PERIOD, |run| run.faults.advance(&mut run.sim))?;
        self.ledger().add_partition();
        self.run.lasts(PERIOD, |run| run.faults.advance(&mut run.sim))?;
        self.run.faults.end(&mut self.run.sim);
        // With large keys, the memory holds two seconds of records. The pauses after lost connections can add up to more.
        let brokers = self.site.brokers.clone();
        brokers.target.set_faults(Faults { connection_lost: 0, ..brokers.roughness() });
        let written = self.ledger().transactions.iter().rfind(|transaction| !transaction.aborts);
        let written = written.map(|last| (last.batches[0].partition.clone(), last.batches[0].offset));
        let (partition, offset) = written.expect("applications have run");
        self.until(RECOVERS, |switch| {
            let has_arrived = lock(&switch.site.brokers.copies).latest(&partition) >= Some(offset);
            has_arrived && switch.run.cuts.last.as_ref().is_some_and(|cut| cut.flaws.is_empty())
        })?;
        brokers.target.set_faults(brokers.roughness());
        if self.dice.hits(200) {
            self.ledger().is_running = false;
            self.until(RECOVERS, |switch| switch.run.ledger.as_ref().is_some_and(Ledger::is_idle))?;
            self.complete(Mode::Planned)?;
            switch::check_complete(&self.site, Direction::Forward, &self.topics);
            self.site.world.bit("consistent/planned");
            return self.copy_in_reverse();
        }
        self.lose_site()?;
        self.fail_over()
    }

    /// Some partitions of the target take no copies before the loss, and sometimes the owner has just changed.
    fn lose_site(&mut self) -> Result<(), Wrong> {
        let site = self.site.clone();
        self.sleep_ms(0, 2_000)?;
        if self.dice.hits(300) {
            self.kill_and_restart(&site.workers)?;
            self.sleep_ms(0, 3_000)?;
        }
        let mut stalled = self.ledger().partitions.clone();
        stalled.retain(|_| self.dice.hits(300));
        stalled.iter().for_each(|it| site.brokers.stall(it.topic.as_str(), it.partition.0));
        self.sleep_ms(0, 1_500)?;
        self.set_source_cut(Some("kafka-down"));
        self.ledger().is_running = false;
        if self.dice.hits(700) {
            site.world.bit("site-lost");
            self.kill_and_restart(&Vec::from_iter(site.workers.iter().cloned().chain(site.leader())))?;
        }
        stalled.iter().for_each(|it| site.brokers.unstall(it.topic.as_str(), it.partition.0));
        Ok(())
    }

    fn fail_over(&mut self) -> Result<(), Wrong> {
        lock(&self.site.brokers.copies).end_checks();
        let response = self.complete(Mode::Now)?;
        let verdict = response.checks.iter().find(|check| check.code == Code::NotConsistent.to_string());
        let has_cut = self.run.cuts.last.as_ref().is_some_and(|cut| cut.flaws.is_empty());
        // A command that comes after the end of the switch gets only the notes.
        let texts = verdict.map(|check| &check.detail).into_iter().chain(&response.notes);
        if texts.clone().any(|text| text.contains("is consistent as of")) != has_cut {
            return Err(self.violated(KEEPS_PROMISE, format!("{:?}; {:?}", Vec::from_iter(texts), self.run.cuts.last)));
        }
        if !has_cut {
            self.site.world.bit("consistent/no-promise");
            return self.copy_in_reverse();
        }
        let site = self.site.clone();
        let missing = cuts::judge_target(&site, self.ledger()).map_err(|found| self.violated(KEEPS_PROMISE, found))?;
        site.world.bit("consistent/failover");
        self.copy_in_reverse()?;
        self.until(COUNTS_STRANDED, |switch| switch.stranded().0 == Some(missing as u64))?;
        if self.stranded().1 {
            site.world.bit("consistent/copied-ahead");
        }
        Ok(())
    }

    fn copy_in_reverse(&mut self) -> Result<(), Wrong> {
        self.copy(Direction::Reverse, ("W4", "the reverse route copies all that producers write to the target"))
    }

    /// The count of stranded records if it is exact, and whether the target has records behind them.
    fn stranded(&self) -> (Option<u64>, bool) {
        let topics = self.table().routes()[&self.route].handovers.iter().flat_map(|it| it.topics.values());
        let mut cursors = topics.flat_map(|topic| &topic.cursors);
        let counts = cursors.clone().map(|it| (it.unconfirmed.is_none() && !it.is_upper_bound).then_some(it.records));
        (counts.sum(), cursors.any(|cursor| !cursor.copied_ahead.is_empty()))
    }

    fn ledger(&mut self) -> &mut Ledger {
        self.run.ledger.as_mut().expect("this scenario has one")
    }
}
