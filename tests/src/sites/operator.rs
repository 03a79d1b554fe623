//! The commands of an operator, and what the fleet reports. A command is one line, whose arguments contain no spaces.

use std::thread;

use serde_json::Value;

use super::{Side, Sites, wait_for_value};
use crate::fleet::{Output, TIMEOUT, problems_of, words};
use crate::{threads, wait};

impl Sites {
    #[track_caller]
    pub fn run(&self, command: &str) -> Output {
        self.fleet.cli(&words(command))
    }

    #[track_caller]
    pub fn ok(&self, command: &str) -> Output {
        self.expect(command, 0, &[])
    }

    #[track_caller]
    pub fn json(&self, command: &str) -> Value {
        self.ok(&format!("{command} -o json")).json()
    }

    /// Asserts the exit code, and that stdout or stderr has each text.
    #[track_caller]
    pub fn expect(&self, command: &str, code: i32, texts: &[&str]) -> Output {
        let output = self.run(command);
        output.expect(code, &[]);
        for text in texts {
            assert!(output.contains(text), "no {text:?} in {output}");
        }
        output
    }

    /// Adds a route from west to east for the topics and groups `PREFIX-…`, and waits for the first copy.
    #[track_caller]
    pub fn add_route(&self, route: &str, prefix: &str, flags: &str) {
        self.ok(&format!(
            "route add {route} --source west --target east --include {prefix}-.* --groups {prefix}-.* {flags}"
        ));
        self.ok(&format!("route wait {route}"));
    }

    /// Moves a group of route `r`.
    #[track_caller]
    pub fn move_group(&self, group: &str, to: Side) -> Output {
        self.ok(&format!("group move {group} --route r --to {to}"))
    }

    /// Kills the leader, and starts it again. With one controller, that is the next leader.
    #[track_caller]
    pub fn kill_leader(&mut self) {
        let leader = self.fleet.leader();
        self.fleet.controllers[leader].kill();
        self.fleet.start_controllers();
    }

    /// Waits until `status` has exactly one problem or note with this name, and that has all these texts.
    #[track_caller]
    pub fn wait_for_finding(&self, name: &str, texts: &[&str]) {
        wait::until_true(
            &format!("status has one finding about {name}, with {texts:?}"),
            TIMEOUT,
            || matches!(self.findings(name).as_deref(), Some([finding]) if texts.iter().all(|text| finding.contains(text))),
        );
    }

    /// Waits until no problem or note of `status` has this name.
    #[track_caller]
    pub fn wait_for_no_finding(&self, name: &str) {
        wait_for_value(&format!("the findings about {name}"), &Some(Vec::new()), || self.findings(name));
    }

    fn findings(&self, name: &str) -> Option<Vec<String>> {
        let status = self.fleet.json_or_none(&["status"])?;
        let problems = problems_of(&status);
        let all = problems.iter().chain(status["notes"].as_array()?).map(Value::to_string);
        Some(all.filter(|finding| finding.contains(name)).collect())
    }
}

impl Drop for Sites {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }
        let fleet = &self.fleet;
        eprintln!("{}", fleet.tail());
        for command in [&["assignment", "list"][..], &["group", "list"], &["status"]] {
            // A second panic on this thread would abort all tests.
            if let Ok(output) = threads::scope(|scope| scope.spawn(|| fleet.cli(command)).join()) {
                eprintln!("{output}");
            }
        }
    }
}
