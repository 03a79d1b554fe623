//! Starts a rolling switch, lets producers write to both clusters under random faults, and ends it (W5, W7).
//!
//! ```text
//!   copy ─> start ─> both directions ─> heal ─┬─> producers leave one cluster ─> switch its route ─┬─> copy one way
//!                    under faults             └─> one cluster is lost ─────────> switch it now ────┘
//! ```
//!
//! Only the first partition of each topic, whose brokers forget producers, may repeat records. Stranded records are not
//! recovered.

use std::time::Duration;

use super::{Mode, Rule, Stage, Switch};
use crate::brokers::{Direction, REVERSE_ROUTE};
use crate::checks::{offsets, switch};
use crate::run::Wrong;
use crate::run::late_producer::LateProducer;
use crate::workload::RATE;

/// How long producers stay at the same clusters. A run has two such periods with faults.
const PERIOD: Duration = Duration::from_secs(10);
const COPIES_BOTH_WAYS: Rule = ("W7", "during a rolling switch, each cluster gets the records of the other");
const CONTINUES: Rule = ("W7", "after a rolling switch, the remaining direction copies all records");

/// Each ending, with the direction that stops. Consecutive seeds take them in turn.
const ENDINGS: [(&str, Direction, Mode); 4] = [
    ("rolling/target-lost", Direction::Reverse, Mode::Now),
    ("rolling/ended", Direction::Forward, Mode::Planned),
    ("rolling/source-lost", Direction::Forward, Mode::Now),
    ("rolling/cancelled", Direction::Reverse, Mode::Planned),
];

impl Switch<'_> {
    pub fn run_rolling(mut self) -> Result<(), Wrong> {
        self.late_producer = LateProducer::Stopped;
        self.await_checkpoints()?;
        self.starts_rolling = true;
        self.complete(Mode::Planned)?;
        self.starts_rolling = false;
        self.copy_both_ways()?;
        let (case, direction, mode) = ENDINGS[self.site.world.seed as usize % ENDINGS.len()];
        self.site.world.bit(case);
        self.end_rolling(direction, mode)
    }

    /// Producers keep writing during this pause, so it must not depend on the client.
    pub(super) fn is_paused_for_rolling(&self) -> bool {
        self.starts_rolling && matches!(self.stage, Stage::Paused | Stage::CutOver)
    }

    fn copy_both_ways(&mut self) -> Result<(), Wrong> {
        let choices: [&[Direction]; 3] = [&Direction::ALL, &[Direction::Forward], &[Direction::Reverse]];
        let directions = self.dice.pick(&choices).expect("there are choices");
        self.spread_producers(directions);
        self.run.lasts(PERIOD, |run| run.faults.advance(&mut run.sim))?;
        self.spread_producers(&Direction::ALL);
        self.run.workload.refuse_known_producers();
        self.run.lasts(PERIOD, |run| run.faults.advance(&mut run.sim))?;
        self.run.faults.end(&mut self.run.sim);
        self.run.workload.rate = 0;
        self.until(COPIES_BOTH_WAYS, |switch| offsets::unfinished(&switch.site, switch.table()).is_empty())
    }

    /// Switches the route of this direction, while the producers at its target keep writing.
    fn end_rolling(&mut self, direction: Direction, mode: Mode) -> Result<(), Wrong> {
        if direction == Direction::Reverse {
            self.route = REVERSE_ROUTE.parse().expect("a legal name");
        }
        self.run.workload.rate = RATE;
        self.sleep_ms(500, 2_000)?;
        if mode == Mode::Now {
            self.lose_source()?;
            self.run.workload.rate = RATE;
        }
        let remaining = Direction::with_source(direction.target());
        self.move_producers(Some(remaining));
        self.complete(mode)?;
        if mode == Mode::Planned {
            switch::check_complete(&self.site, direction, &self.topics);
        }
        self.copy(remaining, CONTINUES)
    }

    fn spread_producers(&mut self, directions: &[Direction]) {
        for topic in &self.topics {
            self.run.workload.move_producers(topic.as_str(), directions);
        }
    }
}
