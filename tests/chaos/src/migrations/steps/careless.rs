//! The steps of the operator's mistakes. They draw no random number, so the other steps stay as they are. Pure.

use super::{Fault, Script, Step};
use crate::migrations::choices::Choice::*;
use crate::migrations::mistakes::Mistake::*;
use crate::migrations::mistakes::{MATCHING_NO_TOPIC, OLD_FILES, WITH_SECOND_TOPIC};
use crate::migrations::site::Route;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Careless {
    /// The main route has no topic, and the operator switches it.
    SwitchEmptyRoute,
    /// `route describe` must name the mistyped pattern. The operator corrects it only then.
    CorrectTypo,
    AddAgain,
    /// Renames the main route in the file, perhaps splits it, and applies that.
    EditFile,
    Export,
    /// Gives the file to a new fleet.
    Restore,
    /// It must change nothing.
    ApplyUnchanged,
    /// East must have the topics that the operator has meant, and each record once.
    CheckCopies,
}

impl Script<'_> {
    /// Before the routes are added.
    pub(super) fn await_new_fleet(&mut self) {
        if self.choices.replaces_fleet() && !self.choices.makes(LoseFleet) {
            self.steps.push(Step::Fleet(Fault::ReplaceFleet));
        }
    }

    /// Directly after the main route is added.
    pub(super) fn switch_empty_route(&mut self) {
        if self.choices.makes_any(MATCHING_NO_TOPIC) {
            self.steps.extend([Careless::SwitchEmptyRoute, Careless::CorrectTypo].map(Step::Careless));
        }
    }

    /// The routes have copied all records, and the group has offsets.
    pub(super) fn make_early_mistakes(&mut self) {
        if self.choices.makes_any(&[MisspeltTopic, MisspeltGroup]) {
            self.careless(Careless::CorrectTypo);
            self.wait();
        }
        if self.choices.makes_any(WITH_SECOND_TOPIC) {
            self.careless(Careless::CheckCopies);
        }
        if !self.redeploys_late() {
            self.redeploy();
        }
    }

    /// After the pause and the change.
    pub(super) fn make_late_mistakes(&mut self) {
        if self.redeploys_late() {
            self.redeploy();
        }
    }

    /// Only the route that has seen records disappear can report them. All migrations of a wave wait for a new fleet.
    fn redeploys_late(&self) -> bool {
        self.choices.has_any(&[NoChange, AddPartitions, EnableCompaction])
            && !self.choices.has(ShortTombstones)
            && !self.choices.makes(LoseFleet)
    }

    /// Records are in flight when the old route ends.
    fn redeploy(&mut self) {
        for mistake in self.choices.mistakes() {
            match mistake {
                AddAgain => {
                    self.produce();
                    self.steps.push(Step::Remove(Route::MAIN));
                    self.produce();
                    self.careless(Careless::AddAgain);
                }
                RenameRoute | SplitRoute => {
                    self.careless(Careless::Export);
                    self.produce();
                    self.careless(Careless::EditFile);
                }
                LoseFleet => {
                    self.careless(Careless::Export);
                    self.produce();
                    self.steps.push(Step::Fleet(Fault::ReplaceFleet));
                    self.produce();
                    self.careless(Careless::Restore);
                }
                _ => continue,
            }
            self.wait();
            self.careless(Careless::CheckCopies);
        }
    }

    pub(super) fn export(&mut self) {
        if self.choices.makes_any(OLD_FILES) {
            self.steps.extend([Careless::Export, Careless::ApplyUnchanged].map(Step::Careless));
        }
    }

    /// No route may be paused by hand, because the file would rightly resume it.
    pub(super) fn apply_old_file(&mut self) {
        if self.choices.makes_any(OLD_FILES) {
            self.careless(Careless::ApplyUnchanged);
        }
    }

    fn careless(&mut self, step: Careless) {
        self.steps.push(Step::Careless(step));
    }
}
