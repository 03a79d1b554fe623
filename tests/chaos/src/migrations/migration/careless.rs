//! The steps in which the operator makes a mistake. The model learns nothing of them.

use std::time::Instant;

use replisome_tests::wait;

use super::{Migration, STATUS_POLL_INTERVAL, STATUS_TIMEOUT};
use crate::migrations::fleet_file::FleetFile;
use crate::migrations::mistakes::{Mistake, WITH_SECOND_TOPIC};
use crate::migrations::model::Harm;
use crate::migrations::operator::Result;
use crate::migrations::site::Route;
use crate::migrations::site::Site::{East, West};
use crate::migrations::steps::Careless;

impl Migration<'_> {
    pub(super) fn take_careless(&mut self, step: Careless) -> Result<()> {
        match step {
            Careless::SwitchEmptyRoute => self.switch_empty_route(),
            Careless::CorrectTypo => self.correct_typo(),
            Careless::AddAgain => self.add_again(),
            Careless::EditFile => self.edit_file(),
            Careless::Export => {
                self.file = Some(self.operator.export()?);
                Ok(())
            }
            Careless::Restore => {
                let file = self.take_file();
                self.deploy(&file, false)
            }
            Careless::ApplyUnchanged => self.apply_unchanged(),
            Careless::CheckCopies => self.check_copies(),
        }
    }

    fn switch_empty_route(&mut self) -> Result<()> {
        if !self.operator.try_switch()? {
            return Ok(());
        }
        self.applications.model.on_copied(Route::MAIN);
        self.applications.check_log(East);
        Err("the switch has succeeded, although the route has none of the topics that the operator meant".to_owned())
    }

    fn correct_typo(&mut self) -> Result<()> {
        let typo = self.choices.typo().expect("this step follows a typo");
        let started = Instant::now();
        while !self.operator.is_pointed_out(&typo.word)? {
            if started.elapsed() > STATUS_TIMEOUT {
                self.verdict.fail(format!("`route describe` has no finding about {}", typo.typed));
                return Ok(());
            }
            wait::pass(STATUS_POLL_INTERVAL);
        }
        let command = format!("route update {} {}", self.operator.name(Route::MAIN), typo.meant);
        let notes = self.operator.follow(Route::MAIN, &command)?;
        self.on_reports(notes);
        Ok(())
    }

    fn add_again(&mut self) -> Result<()> {
        let mut flags = self.choices.route_flags(Route::MAIN);
        flags.retain(|flag| !flag.starts_with("--start") && !flag.starts_with("--take-over-group"));
        let (is_added, reports) = self.operator.add(Route::MAIN, &flags)?;
        self.on_added(Route::MAIN, reports)?;
        if is_added { Ok(()) } else { Err("the removed route cannot be added again".to_owned()) }
    }

    fn edit_file(&mut self) -> Result<()> {
        let choices = self.choices;
        let name = choices.route_name(Route::MAIN);
        let mut file = self.take_file();
        file.rename(&self.operator.main_name, &name);
        self.operator.main_name.clone_from(&name);
        if !choices.makes(Mistake::SplitRoute) {
            return self.deploy(&file, true);
        }
        file.split(&name, &choices.split_route_name(), &choices.other_topic(West), &choices.other_topic(East));
        self.deploy(&file, true)?;
        self.operator.wait_for_split_route()
    }

    fn take_file(&mut self) -> FleetFile {
        let mut file = self.file.take().expect("an earlier step has exported it");
        file.remove_start(&self.operator.main_name);
        file
    }

    fn deploy(&mut self, file: &FleetFile, prunes: bool) -> Result<()> {
        let changes = self.operator.apply(file, prunes)?;
        self.comment(&changes.join(", "));
        Ok(())
    }

    fn apply_unchanged(&mut self) -> Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        let before = self.operator.directions()?;
        let changes = self.operator.apply(file, !self.choices.makes(Mistake::ApplyOldFile))?;
        let after = self.operator.directions()?;
        if changes.is_empty() && before == after {
            return Ok(());
        }
        Err(format!("the unchanged file has changed the fleet: {changes:?}\nbefore: {before:?}\nafter: {after:?}"))
    }

    /// Only a later fault can excuse a second copy, so this must not wait for the verdict at the end.
    fn check_copies(&mut self) -> Result<()> {
        if self.choices.makes_any(WITH_SECOND_TOPIC) {
            self.applications.check_second_topic()?;
        }
        for site in self.choices.sites() {
            self.applications.check_duplicates(*site);
        }
        let has_duplicates = self.applications.model.harms().keys().any(|(_, harm)| *harm == Harm::Duplicated);
        if has_duplicates && !self.was_interrupted && !self.choices.copies_earlier_keys() {
            return Err("records that the target had already were copied again".to_owned());
        }
        Ok(())
    }
}
