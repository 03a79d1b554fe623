//! A file for `apply` stays valid through switches, and its changes reach the direction that runs.

use replisome_tests::fleet::wire::Operator;
use replisome_tests::fleet::{Output, TIMEOUT};
use replisome_tests::groups::FROZEN;
use replisome_tests::scratch::Scratch;
use replisome_tests::sites::Side::{self, East, West};
use replisome_tests::sites::{Sites, wait_for_value};
use replisome_tests::wait;
use scenario::scenario;
use serde_json::json;

/// A fleet with each file that has described it so far.
struct Deployment {
    sites: Sites,
    scratch: Scratch,
    files: Vec<String>,
}

/// A route from west to east. Semicolons separate the keys.
fn route(name: &str, keys: &str) -> String {
    format!("[routes.{name}]\nsource = 'west'\ntarget = 'east'\n{}\n", keys.replace("; ", "\n"))
}

impl Deployment {
    /// Creates the topics at west, and copies them with route `r`.
    fn start(sites: Sites, topics: &[&str], keys: &str) -> Self {
        for topic in topics {
            sites.create_topic(West, topic, 1, 10);
        }
        let mut deployment = Self { sites, scratch: Scratch::new("applied-files"), files: Vec::new() };
        deployment.change(&route("r", keys));
        deployment.sites.ok("route wait r");
        deployment.assert_files_change_nothing();
        deployment
    }

    fn apply(&self, text: &str, flags: &str) -> Output {
        let path = self.scratch.write("fleet.toml", text);
        self.sites.run(&format!("apply -f {} -o json {flags}", path.display()))
    }

    /// Replaces all earlier files.
    #[track_caller]
    fn change(&mut self, text: &str) -> Output {
        let planned = self.apply(text, "--prune --dry-run");
        let applied = self.apply(text, "--prune");
        applied.expect(0, &[]);
        assert_eq!(planned.json()["changes"], applied.json()["changes"]);
        self.files = vec![text.to_owned()];
        self.assert_files_change_nothing();
        applied
    }

    #[track_caller]
    fn switch(&mut self, arguments: &str) {
        self.sites.ok(&format!("route switch {arguments}"));
        self.assert_files_change_nothing();
    }

    #[track_caller]
    fn assert_files_change_nothing(&mut self) {
        let exported = self.sites.ok("route export").stdout;
        if !self.files.contains(&exported) {
            self.files.push(exported.clone());
        }
        for text in &self.files {
            let applied = self.apply(text, "--prune");
            let is_unchanged = applied.code == 0 && applied.json()["changes"] == json!([]);
            assert!(is_unchanged, "{applied}\n--- file\n{text}\n--- fleet\n{exported}");
        }
    }

    #[track_caller]
    fn assert_refused(&mut self, text: &str, why: &str) {
        for flags in ["--prune --dry-run", "--prune"] {
            self.apply(text, flags).expect(4, &[why]);
        }
        self.assert_files_change_nothing();
    }

    #[track_caller]
    fn assert_copied_from(&self, side: Side, topics: &[&str]) {
        for topic in topics {
            self.sites.assert_each_once(topic, &[side]);
        }
    }

    #[track_caller]
    fn wait_for_topics(&self, route: &str, topics: &[&str]) {
        wait_for_value(&format!("the topics of route {route}"), &json!(topics), || {
            let rows = self.sites.json(&format!("topic list --route {route}"));
            rows.as_array().expect("rows").iter().map(|row| row["topic"].clone()).collect()
        });
    }
}

#[scenario]
fn no_earlier_file_undoes_a_planned_switch_of_topics_or_of_the_route() {
    let topics @ [a, b, named] = ["filed-a", "filed-b", "filed_named"];
    let keys = "include = ['filed-.*']; groups = ['filed-.*']; topics.filed_named = {}";
    let mut fleet = Deployment::start(Sites::start(), &topics, keys);
    fleet.switch(&format!("r --topic {a} --topic {named}"));
    fleet.assert_copied_from(East, &[a, named]);
    fleet.assert_copied_from(West, &[b]);
    fleet.assert_refused(&route("r", "include = ['filed-b']"), "topic remove --route r-back filed-a");
    fleet.assert_refused(&route("q", keys), "which route r has switched");

    fleet.switch(&format!("r-back --topic {named} --now"));
    fleet.assert_copied_from(West, &[named]);
    fleet.switch("r");
    fleet.assert_copied_from(East, &topics);
    fleet.switch(&format!("r-back --topic {b} --now"));
    fleet.switch("r-back");
    fleet.assert_copied_from(West, &topics);
    fleet.change(&route("q", keys));
    fleet.assert_copied_from(West, &topics);
}

#[scenario]
fn no_earlier_file_undoes_a_rolling_switch_its_cancel_or_its_end() {
    let topics @ [a, joined, table] = ["filedroll-a", "filedroll-joined", "filedroll-table"];
    let sites = Sites::start();
    sites.admin(West).create_topic(table, 1, &FROZEN);
    let mut fleet = Deployment::start(sites, &[a], "include = ['filedroll-(a|table)']");
    fleet.switch("r --rolling");
    let keys = "include = ['filedroll-.*']; rate-limit = '9MiB'";
    fleet.change(&route("r", keys));
    fleet.sites.create_topic(East, joined, 1, 10);
    fleet.sites.assert_each_once(joined, &Side::BOTH);
    fleet.assert_refused(&route("q", keys), "is in a switch of route r");
    fleet.assert_refused(&route("q", ""), "route r is in a rolling switch");

    fleet.switch("r --cancel");
    fleet.assert_copied_from(West, &[a, joined]);
    fleet.switch("r --rolling");
    fleet.switch("r");
    fleet.assert_copied_from(East, &[a, joined]);
    fleet.wait_for_topics("r-back", &topics);
    fleet.switch("r-back --rolling");
    fleet.sites.assert_each_once(a, &Side::BOTH);
}

#[scenario]
fn a_file_leaves_a_switch_in_progress_and_a_failover_alone() {
    let topics @ [a, later] = ["filedlost-a", "filedlost-later"];
    let mut fleet = Deployment::start(Sites::start(), &[a], "include = ['filedlost-a']");
    let mut client = Operator::new(fleet.sites.fleet.addresses());
    client.start_switch("r").expect("a started switch");
    fleet.assert_files_change_nothing();
    wait::until_true("the switch is paused", TIMEOUT, || client.advance_switch("r").expect("a step").state == "paused");
    fleet.assert_refused(&route("q", ""), "route r is in a switch");
    fleet.switch("r --cancel");
    fleet.assert_copied_from(West, &[a]);

    fleet.sites.ok("route wait r");
    fleet.sites.proxy(West).set_down(true);
    fleet.switch("r --now");
    fleet.change(&route("r", "include = ['filedlost-.*']; rate-limit = '9MiB'"));
    fleet.sites.write(East, a, 5);
    fleet.sites.create_topic(East, later, 1, 5);
    fleet.sites.proxy(West).set_down(false);
    fleet.assert_copied_from(East, &topics);
    fleet.switch("r-back");
    fleet.assert_copied_from(West, &topics);
}

#[scenario]
fn a_route_is_not_replaced_before_its_stranded_records_are_counted_and_settled() {
    let topic = "filedstranded-a";
    let mut fleet = Deployment::start(Sites::start(), &[topic], "include = ['filedstranded-a']");
    let replacement = "[routes.east-west]\nsource = 'east'\ntarget = 'west'\ninclude = ['filedstranded-a']";
    fleet.sites.proxy(West).set_down(true);
    // Before the failover, a Fetch request that is under way could still get the records.
    fleet.switch("r --now");
    fleet.sites.write(West, topic, 3);
    let unknown = "route r may have stranded records on cluster west";
    fleet.assert_refused(replacement, unknown);
    fleet.sites.expect("route remove r", 4, &[unknown, "route recover r --dismiss"]);

    // For a cluster that is gone for good. Records that are found later count again.
    fleet.sites.ok("route recover r --dismiss");
    fleet.apply(replacement, "--prune --dry-run").expect(0, &[]);
    fleet.sites.proxy(West).set_down(false);
    wait_for_value("the stranded records", &json!(3), || {
        fleet.sites.run("route recover r -o json").json()["stranded_records"].take()
    });
    fleet.assert_refused(replacement, "route r has 3 stranded records");
    fleet.sites.ok("route recover r --dismiss");
    fleet.change(replacement);
}

#[scenario]
fn changes_reach_the_direction_that_runs() {
    let topics @ [a, b, c, d] = ["refiled-a", "refiled-b", "refiled-c", "refiled-d"];
    let mut fleet = Deployment::start(Sites::start(), &[a, b], "include = ['refiled-[ab]']");
    fleet.switch(&format!("r --topic {a} --now"));
    fleet.sites.create_topic(West, c, 1, 10);
    let changed = fleet.change(&route("r", "include = ['refiled-[abc]']; groups = ['refiled']"));
    assert_eq!(changed.json()["changes"], json!(["update route r-back: groups", "update route r: include, groups"]));
    fleet.sites.set_offset(East, "refiled", a, 10);
    fleet.sites.wait_for_offset(West, "refiled", a, Some(10));
    fleet.assert_copied_from(West, &[c]);

    fleet.switch("r");
    fleet.assert_copied_from(East, &[b]);
    fleet.change(&route("r", "include = ['refiled-c']"));
    fleet.wait_for_topics("r-back", &[c]);
    fleet.sites.create_topic(East, d, 1, 10);
    let keys = "include = ['refiled-.*']";
    let remedy = format!("topic add --route r-back {a}");
    fleet.change(&route("r", keys)).expect(0, &[&remedy]);
    fleet.sites.ok(&remedy);
    fleet.assert_copied_from(East, &topics);

    fleet.files = vec![route("r", keys)];
    fleet.assert_refused(&route("q", keys), "which route r has switched");
    fleet.assert_refused("[routes.r]\nsource = 'east'\ntarget = 'west'", "cannot be swapped");
    let exported = fleet.sites.ok("route export").stdout;
    let changed = fleet.change(&format!("{exported}\n[routes.r-back.topics.{d}]"));
    assert_eq!(changed.json()["changes"], json!([format!("add topic {d} to route r-back")]));
    let reverse = &exported[exported.find("[routes.r-back]").expect("both routes")..];
    assert_eq!(fleet.change(reverse).json()["changes"], json!(["remove route r"]));
    fleet.assert_refused(&route("r", keys), "route r-back copies them back");
}

#[scenario(in_ci)]
fn changes_reach_the_reverse_route_of_renamed_topics() {
    let [a, b, c, d] = ["prefiled-a", "prefiled-b", "prefiled-c", "prefiled-d"];
    let mut sites = Sites::start();
    sites.east_prefix = "west.";
    let mut fleet = Deployment::start(sites, &[a, b], "include = ['prefiled-[ab]']; rename = 'west.{topic}'");
    fleet.switch("r --now");
    for topic in [c, d] {
        fleet.sites.create_topic(East, topic, 1, 10);
    }
    let keys = "include = ['prefiled-a|prefiled-c|prefiled-absent']; rename = 'west.{topic}'; topics.prefiled-d = {}";
    fleet.change(&route("r", keys));
    fleet.wait_for_topics("r-back", &["west.prefiled-a", "west.prefiled-absent", "west.prefiled-c", "west.prefiled-d"]);
    fleet.assert_copied_from(East, &[a, c, d]);
    fleet.switch("r-back");
    fleet.assert_copied_from(West, &[a, c, d]);
    assert_eq!(
        fleet.change(&route("q", "")).json()["changes"],
        json!(["remove route r-back", "remove route r", "add route q"])
    );
}

#[scenario]
fn one_apply_renames_splits_or_merges_routes_and_copies_nothing_twice() {
    let topics = ["splitfile-a", "splitfile-b"];
    let [a, b, all] = ["a", "b", ".*"].map(|end| format!("include = ['splitfile-{end}']"));
    let mut fleet = Deployment::start(Sites::start(), &topics, &all);
    fleet.apply(&route("q", &all), "").expect(4, &["add --prune"]);
    for text in [route("q", &all), route("q", &a) + &route("p", &b), route("q", &b) + &route("p", &a), route("p", &all)]
    {
        for topic in topics {
            fleet.sites.write(West, topic, 10);
        }
        let changed = fleet.change(&text);
        assert!(changed.stdout.contains("continues after its copies of splitfile-"), "{changed}");
        fleet.assert_copied_from(West, &topics);
    }
}

#[scenario]
fn new_names_for_copied_topics_are_refused_and_an_export_keeps_the_real_ones() {
    let [old, new] = ["namefile-old", "namefile-new"];
    let mut sites = Sites::start();
    sites.east_prefix = "west.";
    let include = "include = ['(namefile-.*)']";
    let mut fleet = Deployment::start(sites, &[old], &format!("{include}; rename = 'west.{{1}}'"));
    let conflict = "topic namefile-old is copied to west.namefile-old and not to";
    for command in ["update", "plan"] {
        for flags in ["--rename {topic}", "--include namefile-(.*)"] {
            fleet.sites.expect(&format!("route {command} r {flags}"), 4, &[conflict, "replisome route add NAME"]);
        }
    }
    for keys in [include, "include = ['namefile-(.*)']; rename = 'west.{1}'"] {
        fleet.assert_refused(&route("r", keys), conflict);
    }
    fleet.sites.ok("route update r --rename west.{topic}");

    // With its target in the file, the copy stays, and only later topics get the new names.
    fleet.change(&route("r", &format!("{include}; topics.{old}.target = 'west.{old}'")));
    fleet.sites.create_topic(West, new, 1, 10);
    let exported = fleet.sites.ok("route export").stdout;
    fleet.sites.ok("route remove r");
    let is_gone = || fleet.sites.json("route list") == json!([]);
    wait::until_true("the route is removed", TIMEOUT, is_gone);
    fleet.change(&exported.replace("routes.r", "routes.q"));
    fleet.assert_copied_from(West, &[old]);
    assert_eq!(fleet.sites.admin(East).partitions(old), 0);

    fleet.change(&route("p", include));
    fleet.sites.east_prefix = "";
    fleet.assert_copied_from(West, &[old, new]);
}

#[scenario]
fn a_file_declines_only_with_an_explicit_off_and_leaves_a_pause_alone() {
    let keys = "include = ['undecided-.*']";
    let mut fleet = Deployment::start(Sites::start(), &["undecided-a"], keys);
    let marks = |fleet: &Deployment, route: &str| {
        let row = fleet.sites.json(&format!("route describe {route}"));
        json!([row["chosen"], row["declined"]])
    };
    assert_eq!(marks(&fleet, "r"), json!([["groups"], []]));
    fleet.sites.expect("route describe r", 0, &["all that read its topics"]);
    assert!(!fleet.sites.ok("route export").stdout.contains("groups"));
    let plan = fleet.sites.ok("route plan q --source west --target east --include undecided-none");
    assert!(plan.stdout.contains("all groups") && plan.stdout.contains("exactly once"), "{plan}");

    fleet.sites.ok("route pause r");
    assert_eq!(fleet.apply(&route("r", keys), "").json()["changes"], json!([]));
    fleet.change(&route("r", &format!("{keys}; paused = false")));

    fleet.switch("r");
    let off = "groups = []; acls = false; schemas = 'none'; delivery = 'at-least-once'; on-purge = 'keep'";
    let declined = json!([[], ["groups", "acls", "schemas", "delivery", "on-purge"]]);
    for (text, expected) in [(format!("{keys}; {off}"), declined), (keys.to_owned(), json!([["groups"], []]))] {
        fleet.change(&route("r", &text));
        assert_eq!(["r", "r-back"].map(|route| marks(&fleet, route)), [expected.clone(), expected]);
    }
}
