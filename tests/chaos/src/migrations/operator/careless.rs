//! The commands that only a careless operator runs.

use std::collections::BTreeMap;

use replisome_tests::fleet::items;
use replisome_tests::wait;
use serde_json::Value;

use super::{CONFLICT, Operator, Result, TIMEOUT, text};
use crate::migrations::fleet_file::FleetFile;
use crate::migrations::site::Route;

impl Operator<'_> {
    /// The routes of this migration.
    pub fn export(&mut self) -> Result<FleetFile> {
        Ok(FleetFile::parse(&self.run("route export", &[])?.stdout)?.with_prefix(&self.choices.prefix()))
    }

    /// Returns the changes. A pipeline runs it, so nobody reads its notes.
    ///
    /// With `--prune`, the file also gets the current routes of the other migrations, which change none meanwhile.
    pub fn apply(&mut self, file: &FleetFile, prunes: bool) -> Result<Vec<String>> {
        self.transcript.push(format!("# the file has the routes {:?}", file.route_names()));
        let output = if prunes {
            // A writer that queues behind one slow switch would block all other migrations.
            let _alone =
                wait::until("no other migration changes a route", 3 * TIMEOUT, || self.changes.try_write().ok());
            let current = FleetFile::parse(&self.execute("route export", &[])?.stdout)?;
            let path = self.transcript.write_file(&current.replacing(&self.choices.prefix(), file).to_text());
            self.run_change(&format!("apply -f {} --prune", path.display()), &[])?
        } else {
            let path = self.transcript.write_file(&file.to_text());
            self.run(&format!("apply -f {}", path.display()), &[])?
        };
        Ok(items(&output.json()["changes"]).iter().map(|change| text(change).to_owned()).collect())
    }

    /// For each route of this migration, the fields that say whether it copies.
    pub fn directions(&self) -> Result<BTreeMap<String, String>> {
        let routes = self.query("route list")?;
        let own = items(&routes).iter().filter(|route| text(&route["name"]).starts_with(&self.choices.prefix()));
        let direction = |route: &Value| {
            let is_paused = route["state"] == "paused";
            format!("paused: {is_paused}, switched: {}, rolling with: {}", route["switched"], route["rolling_with"])
        };
        let staying = own.filter(|route| route["state"] != "leaving");
        Ok(staying.map(|route| (text(&route["name"]).to_owned(), direction(route))).collect())
    }

    /// A planned switch that accepts no risk. Returns whether it has switched.
    pub fn try_switch(&mut self) -> Result<bool> {
        let [name, back] = [Route::MAIN, Route::MAIN.reverse()].map(|route| self.name(route));
        Ok(self.run(&format!("route switch {name} --back {back} --wait {TIMEOUT:?}"), &[CONFLICT])?.code == 0)
    }

    /// Whether a finding about the main route's patterns has this word.
    pub fn is_pointed_out(&self, word: &str) -> Result<bool> {
        let route = self.query(&format!("route describe {}", self.main_name))?;
        Ok(route["coverage"]["findings"].to_string().contains(word))
    }

    pub fn wait_for_split_route(&mut self) -> Result<()> {
        self.run(&format!("route wait {}", self.choices.split_route_name()), &[]).map(drop)
    }
}
