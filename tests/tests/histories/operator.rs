//! Runs the commands of a history, and notes them in its report. It keeps the routes that the operator wants, as flags and as a file.

use std::rc::Rc;

use replisome_tests::fleet::Output;
use replisome_tests::scratch::Scratch;
use replisome_tests::sites::Sites;
use serde_json::Value;

use crate::plan::{Acls, Feed, Plan};
use crate::report::Report;

pub const FEED_ROUTE: &str = "feed";
pub const FEED_TOPIC: &str = "logs";

pub struct Operator {
    pub sites: Sites,
    /// The name of the standby route.
    pub route: String,
    pub feed: Option<Feed>,
    /// Of the standby route.
    settings: Vec<Setting>,
    report: Rc<Report>,
    scratch: Scratch,
}

/// As flags, and as a line of a file.
type Setting = (String, String);

impl Operator {
    pub const FIRST_ROUTE: &str = "standby";

    pub fn new(sites: Sites, plan: &Plan, report: Rc<Report>) -> Self {
        let mut settings = vec![list("include", plan.topics)];
        settings.extend(plan.names_groups.then(|| list("groups", &["billing", "shipping"])));
        settings.extend((plan.acls == Acls::ByRoute).then(|| setting("--acls on", "acls = true")));
        let route = Self::FIRST_ROUTE.to_owned();
        Self { sites, route, feed: None, settings, report, scratch: Scratch::new("history-files") }
    }

    pub fn run(&self, command: &str) -> Output {
        let output = self.sites.run(&format!("{command} -o json"));
        let json = serde_json::from_str::<Value>(&output.stdout).unwrap_or_default();
        self.report.note(format_args!("$ replisome {command}: exit code {}\n{}{json}", output.code, output.stderr));
        output
    }

    /// A wait repeats this, so it is not noted. `Null` if no controller responds.
    pub fn status(&self) -> Value {
        self.sites.fleet.json_or_none(&["status"]).unwrap_or_default()
    }

    pub fn add_route(&self) -> Output {
        self.add(&self.route, &self.settings)
    }

    pub fn add_feed(&mut self, feed: Feed) -> Output {
        self.feed = Some(feed);
        self.add(FEED_ROUTE, &feed_settings(feed))
    }

    /// Applies a file with the wanted routes.
    pub fn apply(&self) -> Output {
        let mut text = table(&self.route, &self.settings);
        text.extend(self.feed.map(|feed| table(FEED_ROUTE, &feed_settings(feed))));
        self.report.note(&text);
        self.run(&format!("apply --prune -f {}", self.scratch.write("fleet.toml", &text).display()))
    }

    fn add(&self, route: &str, settings: &[Setting]) -> Output {
        let flags = Vec::from_iter(settings.iter().map(|(flags, _)| &**flags)).join(" ");
        self.run(&format!("route add {route} --source west --target east {flags}"))
    }
}

fn feed_settings(feed: Feed) -> [Setting; 2] {
    let option = match feed {
        Feed::Renaming => setting("--rename west.{topic}", "rename = 'west.{topic}'"),
        Feed::Filtering => list("keep-key", &[".*[02468]"]),
        Feed::WithoutGroups => setting("--no-groups", "groups = []"),
    };
    [list("include", &[FEED_TOPIC]), option]
}

fn table(route: &str, settings: &[Setting]) -> String {
    let lines = Vec::from_iter(settings.iter().map(|(_, line)| &**line)).join("\n");
    format!("[routes.{route}]\nsource = 'west'\ntarget = 'east'\n{lines}\n")
}

fn setting(flags: &str, line: &str) -> Setting {
    (flags.to_owned(), line.to_owned())
}

fn list(key: &str, values: &[&str]) -> Setting {
    let flags = Vec::from_iter(values.iter().map(|value| format!("--{key} {value}")));
    (flags.join(" "), format!("{key} = {values:?}"))
}
