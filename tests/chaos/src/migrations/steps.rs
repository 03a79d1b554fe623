//! Turns the choices of a migration into its steps. Pure.
//!
//! ```text
//! fill topics ─> add routes ─> pause, change and kill in any order ─> rehearse ─> move ─> check ─> back ─> check
//! ```

use replisome_tests::random::Random;

use super::choices::Choice::*;
use super::choices::{Choices, FAILOVERS, WAVE};
use super::setup::PARTITIONS;
use super::site::Site::{East, North, West};
use super::site::{Route, Site};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    Kafka(Action),
    Fleet(Fault),
    /// Follows the remedies of the plan, and adds the route.
    Add(Route),
    Remove(Route),
    Pause(Route),
    Resume(Route),
    Wait(Route),
    /// The main route stops. Follows the remedy of `status`.
    Mend,
    /// Waits until the purged records are gone at all sites, or a report says why they stay.
    AwaitPurge,
    /// Waits until the fleet knows that the main route has a lag.
    AwaitLag,
    /// Waits until the fleet knows that west has deleted the other topic.
    AwaitDeletion,
    /// Follows the remedies of a dry run of the main route.
    Rehearse,
    /// A dry run of the main route must wait for the open transaction.
    RehearseTooEarly,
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
    CreateOtherTopic(Site),
    DeleteOtherTopic,
    /// Each producer writes some new and some known keys, and deletes some keys of a compacted topic.
    Produce {
        is_old: bool,
    },
    ProduceLarge,
    /// The producer at west writes records, and leaves its transaction open.
    BeginTransaction,
    CommitTransaction,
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
    /// West deletes all its records. The group reads nothing until it has moved.
    Purge,
    CutTarget,
    RecreateTarget,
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
    let mut script = Script {
        choices,
        steps: Vec::new(),
        running: choices.routes(),
        is_old: choices.has_any(&[ShortenRetention, OldRecords]),
    };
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
        if choices.has(DeletedTopic) {
            self.act(Action::CreateOtherTopic(West));
        }
        if choices.has(OwnTopic) {
            self.act(Action::CreateOtherTopic(East));
        }
        self.evolve_schema();
        self.act(Action::Produce { is_old: self.is_old || choices.has(ShortRetention) });
        for choice in &choices.all {
            match choice {
                Cut => self.act(Action::CutSources),
                ShortRetention => self.act(Action::AwaitRetention),
                SmallRetention => self.overwrite(),
                LargeRecord => self.act(Action::ProduceLarge),
                _ => {}
            }
        }
        self.produce();
        self.is_old = choices.has(ShortenRetention);
        self.await_cleaner();
    }

    fn overwrite(&mut self) {
        self.act(Action::Overwrite);
        if !self.choices.has(NoSchemas) {
            // Both halves of these larger records would exceed the retention of the source itself.
            self.await_cleaner();
        }
        self.act(Action::Overwrite);
    }

    fn add_routes(&mut self, is_reversed: bool) {
        // Such a start depends on what west has at that moment.
        let needs_source = self.choices.has(ChainTail) && !self.choices.has(StartEarliest);
        // Only the main route makes east fit for other routes.
        let is_east_unfit = self.choices.has_any(&[DefaultTarget, NarrowTarget]);
        let mut routes = self.running.clone();
        if is_reversed && !needs_source && !is_east_unfit {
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
            if route == Route::MAIN && is_east_unfit {
                self.steps.push(Step::Wait(route));
            }
        }
        self.wait();
        if self.choices.has(DeletedTopic) {
            self.act(Action::DeleteOtherTopic);
        }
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
        let choices = self.choices;
        for choice in &choices.all {
            match choice {
                ShortenRetention => self.act(Action::ShortenRetention),
                EnableCompaction => self.act(Action::EnableCompaction),
                AddPartitions => self.act(Action::AddPartition),
                CutTarget => self.act(Action::CutTarget),
                RecreateTarget => self.act(Action::RecreateTarget),
                Purge => self.act(Action::Purge),
                PurgeUncopied => self.purge_uncopied(),
                _ => continue,
            }
            self.is_old = false;
            self.produce();
            if matches!(choice, RecreateTarget | PurgeUncopied) {
                self.steps.push(Step::Mend);
            }
            self.wait();
            let has_retention = choices.has_any(&[ShortRetention, ShorterTarget, EventHubs]);
            if matches!(choice, Purge | PurgeUncopied) && (choices.has(FollowPurge) || !has_retention) {
                self.steps.push(Step::AwaitPurge);
            }
        }
    }

    fn purge_uncopied(&mut self) {
        self.steps.push(Step::Pause(Route::MAIN));
        self.produce();
        self.wait_for(|route| route != Route::MAIN);
        self.act(Action::Purge);
        self.steps.push(Step::Resume(Route::MAIN));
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
        let is_lost = choices.has_any(FAILOVERS);
        if choices.has(Outage) && !is_lost {
            self.inject(&[Fault::LoseWest, Fault::RestoreWest]);
        }
        if !choices.has(Provenance) {
            self.steps.push(Step::Rehearse);
        }
        if choices.has(Stay) {
            self.check();
            return;
        }
        self.steps.push(Step::Verify(Route::MAIN));
        if choices.has(OpenTransaction) && !is_lost {
            self.act(Action::BeginTransaction);
            self.steps.extend([Step::AwaitLag, Step::RehearseTooEarly]);
            self.act(Action::CommitTransaction);
        }
        let paused = self.running.iter().copied().find(|route| *route != Route::MAIN && choices.has(PauseOther));

        self.steps.extend(paused.map(Step::Pause));
        if is_lost {
            self.fail_over();
        } else {
            self.switch(Route::MAIN);
        }
        self.steps.extend(paused.map(Step::Resume));
        if choices.has(OpenTransaction) && is_lost {
            // West cannot be read to its end.
            self.wait_for(|route| route.source != West);
            self.steps.push(Step::Recover);
            self.act(Action::CommitTransaction);
        }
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
            self.switch(Route::MAIN.reverse());
            self.check_move(West);
        }
    }

    fn fail_over(&mut self) {
        if self.choices.has(DeletedTopic) {
            self.steps.push(Step::AwaitDeletion);
        }
        if self.choices.has(Backlog) {
            self.steps.push(Step::Pause(Route::MAIN));
            self.produce();
            self.steps.extend([Step::AwaitLag, Step::Fleet(Fault::LoseWest)]);
        } else {
            self.steps.push(Step::Fleet(Fault::LoseWest));
            self.produce();
        }
        self.act(Action::Consume { to_end: false });
        if self.choices.has(OpenTransaction) {
            self.act(Action::BeginTransaction);
        }
        self.move_along(Route::MAIN, true);
        self.steps.push(Step::Fleet(Fault::RestoreWest));
    }

    fn switch(&mut self, route: Route) {
        self.produce();
        self.act(Action::Consume { to_end: false });
        self.move_along(route, false);
    }

    fn move_along(&mut self, route: Route, now: bool) {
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
        self.wait_for(|_| true);
    }

    fn wait_for(&mut self, is_selected: fn(Route) -> bool) {
        self.steps.extend(self.running.iter().copied().filter(|route| is_selected(*route)).map(Step::Wait));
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
