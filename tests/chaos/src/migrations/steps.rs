//! Turns the choices of a migration into its steps. Pure.
//!
//! ```text
//! fill topics ─> add routes ─> pause, change and kill in any order ─> switch or fail over ─> check ─> back ─> check
//! ```

use replisome_tests::random::Random;

use super::choices::Choice::*;
use super::choices::{Choices, WAVE};
use super::setup::PARTITIONS;
use super::site::Site::{East, North, West};
use super::site::{Route, Site};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    Kafka(Action),
    Fleet(Fault),
    Add(Route),
    Remove(Route),
    Pause(Route),
    Resume(Route),
    Wait(Route),
    /// Switches the route, accepts the risks that it names, and moves the applications.
    Switch {
        route: Route,
        now: bool,
    },
    /// Recovers the stranded records of the main route.
    Recover,
    /// Each harm at this site must have been reported by now, so before the applications have moved there.
    CheckMove(Site),
    /// Each harm at any site must be reported, and each problem must have a cause.
    CheckSites,
    Verify(Route),
}

/// What applications and their owners do in Kafka.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    CreateTopic {
        site: Site,
        partitions: i32,
    },
    /// Each producer writes some new and some known keys, and deletes some keys of a compacted topic.
    Produce {
        is_old: bool,
    },
    /// Each producer registers a new schema at its site, and uses it from then on.
    EvolveSchema,
    /// Each producer writes one key very often.
    Overwrite,
    /// Each consumer reads, and commits.
    Consume {
        to_end: bool,
    },
    CommitMirrorGroup,
    /// Waits until the producers' topics are compacted.
    AwaitCleaner,
    /// Waits until retention has emptied the producers' topics.
    AwaitRetention,
    /// The producers delete all their records.
    CutSources,
    CutTarget,
    ShortenRetention,
    EnableCompaction,
    AddPartition,
}

/// What happens to all migrations of a fleet at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    KillLeader,
    KillWorker,
    /// The fleet no longer reaches west. The applications there still do.
    LoseWest,
    RestoreWest,
}

impl Step {
    pub fn fault(&self) -> Option<Fault> {
        if let Self::Fleet(fault) = self { Some(*fault) } else { None }
    }
}

pub fn of(choices: &Choices) -> Vec<Step> {
    let mut random = Random::new(!choices.seed);
    let mut script =
        Script { choices, steps: Vec::new(), running: choices.routes(), is_old: choices.has(ShortenRetention) };
    script.fill_topics();
    script.add_routes(random.one_in(2));
    let mut episodes = [Script::pause, Script::change, Script::kill];
    if random.one_in(2) {
        episodes.swap(0, 1);
    }
    // The migrations of a wave wait for each other at a kill, so they have it at the same position.
    if (choices.seed / WAVE) % 3 == 1 {
        episodes.rotate_right(1);
    }
    for episode in episodes {
        episode(&mut script);
    }
    script.end();
    script.steps
}

struct Script<'a> {
    choices: &'a Choices,
    steps: Vec<Step>,
    /// In the order in which records pass them.
    running: Vec<Route>,
    /// Whether records get timestamps that a short retention does not keep.
    is_old: bool,
}

impl Script<'_> {
    fn fill_topics(&mut self) {
        let choices = self.choices;
        for &site in choices.sites() {
            if choices.origins().contains(&site) || !choices.has(NewTarget) {
                let partitions = if site == East && choices.has(WiderTarget) { PARTITIONS + 2 } else { PARTITIONS };
                self.act(Action::CreateTopic { site, partitions });
            }
        }
        self.evolve_schema();
        self.act(Action::Produce { is_old: self.is_old || choices.has(ShortRetention) });
        for choice in &choices.all {
            match choice {
                Cut => self.act(Action::CutSources),
                ShortRetention => self.act(Action::AwaitRetention),
                SmallRetention => self.act(Action::Overwrite),
                _ => {}
            }
        }
        self.produce();
        self.await_cleaner();
    }

    fn add_routes(&mut self, is_reversed: bool) {
        // Such a start depends on what west has at that moment.
        let needs_source = self.choices.has(ChainTail) && !self.choices.has(StartEarliest);
        let mut routes = self.running.clone();
        if is_reversed && !needs_source {
            routes.reverse();
        }
        for route in routes {
            if route == Route::MAIN && needs_source {
                self.steps.push(Step::Wait(North.to(West)));
            }
            if route == Route::MAIN && self.choices.has(TakeOverGroup) {
                self.act(Action::CommitMirrorGroup);
            }
            self.steps.push(Step::Add(route));
        }
        self.wait();
        if self.choices.has(StartLatest) || self.choices.registers_schemas() {
            self.evolve_schema();
            self.produce();
            self.wait();
        }
        self.act(Action::Consume { to_end: false });
    }

    fn pause(&mut self) {
        if self.choices.has(Pause) {
            self.steps.push(Step::Pause(Route::MAIN));
            self.produce();
            self.await_cleaner();
            self.steps.push(Step::Resume(Route::MAIN));
            self.wait();
        }
    }

    fn change(&mut self) {
        for choice in &self.choices.all {
            self.act(match choice {
                ShortenRetention => Action::ShortenRetention,
                EnableCompaction => Action::EnableCompaction,
                AddPartitions => Action::AddPartition,
                CutTarget => Action::CutTarget,
                _ => continue,
            });
            self.is_old = false;
            self.produce();
            self.wait();
        }
    }

    fn kill(&mut self) {
        let kills = [(Kill, Fault::KillWorker), (Election, Fault::KillLeader)];
        self.inject(&Vec::from_iter(
            kills.iter().filter(|(choice, _)| self.choices.has(*choice)).map(|(_, fault)| *fault),
        ));
    }

    fn inject(&mut self, faults: &[Fault]) {
        for fault in faults {
            self.produce();
            self.steps.push(Step::Fleet(*fault));
        }
        if !faults.is_empty() {
            self.wait();
        }
    }

    fn end(&mut self) {
        let choices = self.choices;
        let is_lost = choices.has_any(&[Failover, Failback]);
        if choices.has(Outage) && !is_lost {
            self.inject(&[Fault::LoseWest, Fault::RestoreWest]);
        }
        if choices.has(Stay) {
            self.check();
            return;
        }
        self.steps.push(Step::Verify(Route::MAIN));
        let paused = self.running.iter().copied().find(|route| *route != Route::MAIN && choices.has(PauseOther));

        self.steps.extend(paused.map(Step::Pause));
        self.steps.extend(is_lost.then_some(Step::Fleet(Fault::LoseWest)));
        self.switch(Route::MAIN, is_lost);
        self.steps.extend(is_lost.then_some(Step::Fleet(Fault::RestoreWest)));
        self.steps.extend(paused.map(Step::Resume));
        if choices.has(SwitchAndReplaceRoute) {
            self.steps.extend([Step::Remove(West.to(North)), Step::Add(East.to(North))]);
            self.running = vec![East.to(West), East.to(North)];
        }
        self.check_move(East);
        // A route that still feeds west strands records without end.
        if is_lost && !choices.has(ChainTail) {
            self.steps.push(Step::Recover);
        }
        if choices.has(Failback) {
            self.act(Action::Consume { to_end: true });
        }
        if choices.has_any(&[SwitchBack, Failback]) {
            self.switch(Route::MAIN.reverse(), false);
            self.check_move(West);
        }
    }

    fn switch(&mut self, route: Route, now: bool) {
        self.produce();
        self.act(Action::Consume { to_end: false });
        self.steps.push(Step::Switch { route, now });
        self.running.retain(|other| *other != route);
        let feeders = self.running.iter().filter(|other| other.target == route.target).count();
        self.running.insert(feeders, route.reverse());
        self.evolve_schema();
        self.produce();
    }

    fn check_move(&mut self, site: Site) {
        self.wait();
        self.steps.push(Step::CheckMove(site));
        self.check();
    }

    fn check(&mut self) {
        self.steps.extend(self.running.iter().copied().map(Step::Verify));
        self.steps.push(Step::CheckSites);
    }

    fn wait(&mut self) {
        self.steps.extend(self.running.iter().copied().map(Step::Wait));
    }

    fn await_cleaner(&mut self) {
        if self.choices.is_compacted() {
            self.act(Action::AwaitCleaner);
        }
    }

    fn evolve_schema(&mut self) {
        if self.choices.registers_schemas() {
            self.act(Action::EvolveSchema);
        }
    }

    fn produce(&mut self) {
        self.act(Action::Produce { is_old: self.is_old });
    }

    fn act(&mut self, action: Action) {
        self.steps.push(Step::Kafka(action));
    }
}
