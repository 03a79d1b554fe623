//! Switches a route or one of its topics, and interrupts the switch (W1 to W3).
//!
//! ```text
//!   copy ─> producers stop, ─> start ─> the client dies, ─┬─> finish ──────────────────────────┬─> copy in reverse
//!           or the site is lost         then the leader   └─> cancel ─> copy ─> switch again ──┘
//! ```
//!
//! The stage of the switch is read from the table, and never from a response.
//!
//! | producer | writes | expected result |
//! | --- | --- | --- |
//! | late | to the source as the pause enters the table | the switch drains again |
//! | early | to the target before the command is repeated | the reverse route copies these records |
//! | both | | the switch is refused, and finishes with `--now` |
//!
//! With the `records` engine, early producers start only after the start offsets are stored. That engine cannot tell
//! copies from other records, so its reverse route skips what producers write earlier.
//!
//! These runs have no consumer groups, no network partitions and no switch back.

mod consistent;
mod rolling;

use std::sync::Arc;
use std::time::Duration;

use common::config::Engine;
use common::ids::{RouteName, TopicName};
use model::table::{Risk, State};
use proto::v1::{AdvanceSwitchReply, CancelSwitchRequest, StartSwitchRequest};

use super::late_producer::LateProducer;
use super::{Run, Wrong};
use crate::brokers::{Direction, REVERSE_ROUTE};
use crate::checks::{offsets, switch};
use crate::dice::Dice;
use crate::hosts::switch_client::{self, Command, Exit, Terminal};
use crate::site::Site;
use crate::workload::{RATE, ROUTES, SWITCH_TOPICS};
use crate::world::lock;

/// The time limit of each wait: the 30 s for which lost workers keep their partitions, and two attempts to switch.
const TIMEOUT: Duration = Duration::from_secs(60);

type Rule = (&'static str, &'static str);
const FINISHES: Rule = ("W1", "a switch can be finished");
const RESUMES: Rule = ("W2", "the leader ends the pause at the start of a rolling switch without a request");
const CANCELS: Rule = ("W1", "a switch can be cancelled until it is done");

common::named_enums! {
    Stage {
        /// Not started, or cancelled.
        Absent = "absent",
        Draining = "draining",
        Paused = "paused",
        /// Paused, with start offsets in the table.
        CutOver = "cut-over",
        Done = "done",
    }

    Mode {
        Planned = "planned",
        Detached = "detached",
        Now = "now",
    }

    Scope {
        Route = "route",
        Topic = "topic",
    }
}

const IN_PROGRESS: [Stage; 3] = [Stage::Draining, Stage::Paused, Stage::CutOver];

/// The cases that a large batch must contain.
pub fn cases() -> Vec<String> {
    let mut cases = Vec::from(["late-producer", "loss-reported", "site-lost"].map(str::to_owned));
    for stage in IN_PROGRESS {
        cases.extend(["client-dies", "leader-dies", "finish", "cancel"].map(|event| format!("{stage}/{event}")));
    }
    cases.extend([Stage::Paused, Stage::CutOver].map(|stage| format!("{stage}/early-producer")));
    for mode in Mode::ALL {
        cases.extend(Scope::ALL.iter().map(|scope| format!("switched/{mode}-{scope}")));
    }
    cases
}

pub(super) struct Switch<'a> {
    run: &'a mut Run,
    site: Arc<Site>,
    dice: Dice,
    route: RouteName,
    scope: Scope,
    /// The topics that move.
    topics: Vec<TopicName>,
    mode: Mode,
    /// Whether the command has `--rolling`. It is done when the route is rolling.
    starts_rolling: bool,
    late_producer: LateProducer,
    stage: Stage,
    /// While the client is dead: how often the stage may still change, by a request that was in flight.
    changes_left: Option<u32>,
}

impl<'a> Switch<'a> {
    pub fn new(run: &'a mut Run) -> Self {
        let site = run.site.clone();
        let mut dice = site.world.dice("switch");
        let scope = dice.pick(Scope::ALL).expect("there are scopes");
        let topics = if scope == Scope::Route { &SWITCH_TOPICS[..] } else { &SWITCH_TOPICS[..1] };
        let mode =
            dice.pick(&[Mode::Planned, Mode::Planned, Mode::Detached, Mode::Now, Mode::Now]).expect("there are modes");
        let late_producer =
            if mode != Mode::Now && dice.hits(400) { LateProducer::WaitsForPause } else { LateProducer::Stopped };
        Self {
            run,
            site,
            dice,
            route: ROUTES[0].0.parse().expect("a legal name"),
            scope,
            topics: topics.iter().map(|topic| topic.parse().expect("a legal name")).collect(),
            mode,
            starts_rolling: false,
            late_producer,
            stage: Stage::Absent,
            changes_left: None,
        }
    }

    pub fn run(mut self) -> Result<(), Wrong> {
        self.await_checkpoints()?;
        if self.mode == Mode::Now && self.dice.hits(800) {
            self.lose_source()?;
        }
        self.move_producers(None);
        self.start(self.mode);
        self.interrupt()?;
        if self.dice.hits(333) {
            self.cancel()?;
        } else {
            self.count("finish");
        }
        if self.stage == Stage::Absent {
            self.copy(Direction::Forward, ("W3", "after a cancellation, the route copies again"))?;
            if self.dice.hits(500) {
                return Ok(());
            }
            // Nothing of the cancelled switch may affect the next one.
            self.move_producers(None);
        }
        self.finish()?;
        self.copy(Direction::Reverse, ("W4", "the reverse route copies all that producers write to the target"))
    }

    /// Runs the command to its end. In half of the runs, it is interrupted first.
    fn complete(&mut self, mode: Mode) -> Result<Box<AdvanceSwitchReply>, Wrong> {
        self.mode = mode;
        if self.dice.hits(500) {
            self.start(mode);
            self.interrupt()?;
            // Otherwise the repeated command races with the leader.
            if self.is_paused_for_rolling() && self.dice.hits(700) {
                self.count("left-to-leader");
                self.until(RESUMES, |switch| !switch.is_paused_for_rolling())?;
            }
        }
        self.start(mode);
        match (self.exit(FINISHES)?, self.stage) {
            (Ok(Exit::Switched(response)), Stage::Done) => Ok(response),
            (exit, _) => Err(self.violated(FINISHES, format!("{exit:?}"))),
        }
    }

    fn await_checkpoints(&mut self) -> Result<(), Wrong> {
        self.until(("C10", "each partition gets a checkpoint"), |switch| {
            switch.table().partitions().values().all(|slot| slot.checkpoint.is_some())
        })?;
        self.sleep_ms(0, 2_000)
    }

    /// The source is lost with a lag: alone, or together with the workers and the leader.
    fn lose_source(&mut self) -> Result<(), Wrong> {
        let site = self.site.clone();
        self.set_cut(&site.workers, self.direction().target(), Some("kafka-cut"));
        self.sleep_ms(0, 4_000)?;
        self.set_cut(&site.workers, self.direction().target(), None);
        self.set_source_cut(Some("kafka-down"));
        self.run.workload.rate = 0;
        if self.dice.hits(500) {
            site.world.bit("site-lost");
            let hosts: Vec<String> = site.workers.iter().cloned().chain(site.leader()).collect();
            self.kill_and_restart(&hosts)?;
        }
        Ok(())
    }

    /// Kills the client in a random stage, and usually the leader after it.
    fn interrupt(&mut self) -> Result<(), Wrong> {
        let stage = self.dice.pick(&IN_PROGRESS).expect("there are stages");
        self.until(FINISHES, |switch| switch.stage >= stage)?;
        // At the start of the stage, or within one of its steps.
        if self.dice.hits(500) {
            let is_quiet_time = stage == Stage::Draining && self.mode != Mode::Now;
            self.sleep_ms(0, if is_quiet_time { 6_000 } else { 300 })?;
        }
        let is_detached = self.mode == Mode::Detached;
        if !is_detached {
            self.count("client-dies");
            self.run.faults.kill(&mut self.run.sim, switch_client::NAME);
            self.changes_left = Some(lock(&self.site.terminal).has_request_in_flight.into());
            self.sleep_ms(0, 100)?;
        }
        if is_detached || self.dice.hits(700) {
            let mut hosts = Vec::from_iter(self.site.leader());
            if !hosts.is_empty() {
                self.count("leader-dies");
            }
            if self.dice.hits(200) {
                self.site.world.bit("worker-dies");
                hosts.extend(self.dice.pick(&self.site.workers));
            }
            self.kill_and_restart(&hosts)?;
        }
        if !is_detached {
            self.until(FINISHES, |switch| switch.site.leader().is_some())?;
            // Often long enough for the next stage, if the leader went on by itself.
            self.sleep_ms(1_000, if self.stage == Stage::Draining { 9_000 } else { 4_000 })?;
        }
        Ok(())
    }

    fn cancel(&mut self) -> Result<(), Wrong> {
        self.count("cancel");
        let request = CancelSwitchRequest { context: None, name: self.route.to_string(), topics: self.named_topics() };
        self.execute(Command::Cancel(request));
        match (self.exit(CANCELS)?, self.stage) {
            (Ok(Exit::Cancelled), Stage::Absent) | (Err(_), Stage::Done) => Ok(()),
            (exit, _) => Err(self.violated(CANCELS, format!("{exit:?}"))),
        }
    }

    /// Repeats the command, unless the leader goes on by itself, and checks the result.
    fn finish(&mut self) -> Result<(), Wrong> {
        let has_early_producer = self.may_use_target() && self.dice.hits(700);
        if has_early_producer {
            self.count("early-producer");
            self.move_producers(Some(Direction::Reverse));
            self.run.workload.rate = RATE;
            self.sleep_ms(300, 1_500)?;
        }
        if self.mode == Mode::Detached {
            if self.stage == Stage::Absent {
                self.start(self.mode);
            }
            self.until(FINISHES, |switch| switch.stage == Stage::Done)?;
            // Only to get the result.
            self.start(Mode::Planned);
        } else {
            self.start(self.mode);
        }
        let mut exit = self.exit(FINISHES)?;
        // With new records on both clusters, only the operator can decide to leave those of the source behind.
        let has_diverged =
            has_early_producer && switch::missing_records(&self.site, Direction::Forward, &self.topics) > 0;
        if has_diverged && self.mode == Mode::Planned && matches!(exit, Ok(Exit::Refused)) {
            self.count("refused");
            self.mode = Mode::Now;
            self.start(self.mode);
            exit = self.exit(FINISHES)?;
        }
        let (Ok(Exit::Switched(response)), Stage::Done) = (&exit, self.stage) else {
            return Err(self.violated(FINISHES, format!("{exit:?}")));
        };
        self.site.world.bit(&format!("switched/{}-{}", self.mode, self.scope));
        if self.mode != Mode::Now {
            switch::check_complete(&self.site, Direction::Forward, &self.topics);
        }
        let engine = self.table().routes()[&self.route].settings.engine;
        switch::check_report(&self.site, &self.topics, engine, response);
        Ok(())
    }

    /// Whether the reverse route must copy what producers write to the target from now on.
    fn may_use_target(&self) -> bool {
        let can_recognise_copies = self.table().routes()[&self.route].settings.engine == Engine::Batches;
        // A detached switch can be about to drain again.
        let stays_paused = self.stage == Stage::Paused && self.mode != Mode::Detached;
        self.stage == Stage::CutOver || stays_paused && can_recognise_copies
    }

    /// Producers write for a while, a lost source returns, and everything must be copied.
    fn copy(&mut self, direction: Direction, rule: Rule) -> Result<(), Wrong> {
        self.move_producers(Some(direction));
        self.run.workload.rate = RATE;
        self.sleep_ms(0, 1_000)?;
        self.set_source_cut(None);
        self.sleep_ms(1_000, 2_000)?;
        self.run.workload.rate = 0;
        self.until(rule, |switch| offsets::unfinished(&switch.site, switch.table()).is_empty())
    }

    fn start(&mut self, mode: Mode) {
        let back = if self.direction() == Direction::Forward { REVERSE_ROUTE } else { ROUTES[0].0 };
        self.execute(Command::Switch(StartSwitchRequest {
            context: None,
            name: self.route.to_string(),
            topics: self.named_topics(),
            back: back.to_owned(),
            now: mode == Mode::Now,
            // The workload causes duplicates and late markers.
            accept: vec![Risk::OffsetsDiffer.to_string()],
            detach: mode == Mode::Detached,
            rolling: self.starts_rolling,
        }));
    }

    fn named_topics(&self) -> Vec<String> {
        match self.scope {
            Scope::Route => Vec::new(),
            Scope::Topic => self.topics.iter().map(TopicName::to_string).collect(),
        }
    }

    /// Starts a new process of the client.
    fn execute(&mut self, command: Command) {
        self.changes_left = None;
        *lock(&self.site.terminal) = Terminal { command: Some(command), ..Terminal::default() };
        self.run.faults.restart(&mut self.run.sim, switch_client::NAME);
    }

    /// Waits until the client ends.
    fn exit(&mut self, rule: Rule) -> Result<Result<Exit, String>, Wrong> {
        self.until(rule, |switch| lock(&switch.site.terminal).exit.is_some())?;
        Ok(lock(&self.site.terminal).exit.take().expect("the client has ended"))
    }

    fn move_producers(&mut self, direction: Option<Direction>) {
        for topic in &self.topics {
            self.run.workload.move_producers(topic.as_str(), direction.as_slice());
        }
    }

    fn set_source_cut(&self, kind: Option<&'static str>) {
        self.set_cut(&self.site.workers, self.direction().source(), kind);
        self.set_cut(&self.site.controllers, self.direction().source(), kind);
    }

    fn set_cut(&self, hosts: &[String], cluster: &str, kind: Option<&'static str>) {
        self.site.world.note("fault", format_args!("{hosts:?} to {cluster}: {}", kind.unwrap_or("connected")));
        for host in hosts {
            self.site.brokers.set_cut(host, cluster, kind);
        }
    }

    fn kill_and_restart(&mut self, hosts: &[String]) -> Result<(), Wrong> {
        for host in hosts {
            self.run.faults.kill(&mut self.run.sim, host);
        }
        // A leader that returns soon continues its term. Otherwise another controller is elected.
        self.sleep_ms(50, 4_000)?;
        for host in hosts {
            self.run.faults.restart(&mut self.run.sim, host);
        }
        Ok(())
    }

    /// Runs for a random time.
    fn sleep_ms(&mut self, low: u64, high: u64) -> Result<(), Wrong> {
        let end = self.site.world.now() + self.dice.millis(low, high);
        while self.site.world.now() < end {
            self.step()?;
        }
        Ok(())
    }

    fn until(&mut self, rule: Rule, condition: impl Fn(&Self) -> bool) -> Result<(), Wrong> {
        let deadline = self.site.world.now() + TIMEOUT;
        while !condition(self) {
            if self.site.world.now() >= deadline {
                let unfinished = offsets::unfinished(&self.site, self.table()).join("; ");
                return Err(self.violated(rule, format!("timeout; {unfinished}")));
            }
            self.step()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Result<(), Wrong> {
        self.run.step()?;
        let stage = self.stage_in_table();
        self.late_producer.advance(self.run, SWITCH_TOPICS[0], stage == Stage::Paused);
        if stage == self.stage {
            return Ok(());
        }
        if self.changes_left == Some(0) && !self.is_paused_for_rolling() {
            return Err(self.violated(("W2", "nothing switches without a request"), format!("it becomes {stage}")));
        }
        if self.stage == Stage::Paused && stage == Stage::Draining {
            self.count("drains-again");
        }
        self.site.world.note("switch", stage);
        self.changes_left = self.changes_left.map(|left| left.saturating_sub(1));
        self.stage = stage;
        Ok(())
    }

    fn stage_in_table(&self) -> Stage {
        let table = self.table();
        let Some(switch) = table.routes()[&self.route].switches.first() else {
            let is_done = self.topics.iter().all(|topic| {
                if self.starts_rolling {
                    table.rolling_role(&self.route, topic).is_some()
                } else {
                    offsets::is_switched(table, &self.route, topic)
                }
            });
            return if is_done { Stage::Done } else { Stage::Absent };
        };
        match &switch.pause {
            None => Stage::Draining,
            Some(pause) if pause.start_offsets.is_empty() => Stage::Paused,
            Some(_) => Stage::CutOver,
        }
    }

    /// The direction of the route that is switched.
    fn direction(&self) -> Direction {
        Direction::of_route(&self.route)
    }

    fn table(&self) -> &State {
        self.run.checks.controllers.newest().expect("the fleet is created")
    }

    /// Counts an event under the current stage.
    fn count(&self, event: &str) {
        self.site.world.bit(&format!("{}/{event}", self.stage));
    }

    fn violated(&self, (invariant, rule): Rule, found: String) -> Wrong {
        self.site.world.violated(invariant, rule, format!("the switch is {}: {found}", self.stage));
        Wrong::Violated
    }
}
