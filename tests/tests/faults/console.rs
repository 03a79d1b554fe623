//! The console in a real browser, for a fleet with certificates.

use std::collections::BTreeMap;

use replisome_tests::admin::Admin;
use replisome_tests::browser::Browser;
use replisome_tests::fleet::{Certificates, Fleet, TIMEOUT};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::process::Replisome;
use replisome_tests::{load, wait};
use serde_json::Value;

const MEMBERS: [&str; 5] = ["controller/1", "worker/w1", "worker/w2", "operator/anna", "viewer/team"];
const PARTITIONS: usize = 6;

/// A running `replisome console`.
pub struct Console {
    url: String,
    process: Replisome,
}

impl Console {
    pub fn start(fleet: &Fleet, flags: &[&str]) -> Self {
        let mut process =
            Replisome::start([&["console", "--controllers", &fleet.addresses().join(",")], flags].concat());
        process.wait_for_output("open this URL", TIMEOUT);
        Self { url: process.stdout().trim().to_owned(), process }
    }

    fn address(&self) -> &str {
        self.url.split('/').nth(2).expect("a URL has a host")
    }

    fn path(&self, page: &str) -> String {
        format!("/{}/{page}", self.url.split('/').nth(3).expect("the URL has a secret"))
    }

    pub fn get(&self, page: &str) -> String {
        test_http::Request::new("GET", self.address(), &self.path(page)).send().expect("a response").body
    }

    /// Sends a form as a page of this origin would.
    fn post(&self, origin: &str, form: &str) -> test_http::Response {
        let path = self.path("change");
        test_http::Request::new("POST", self.address(), &path)
            .headers(&[("Origin", origin)])
            .body(form)
            .send()
            .expect("a response")
    }
}

/// A fleet of two workers that copies a topic with this name on a route with this name.
fn copying(name: &str, groups: &str) -> (Fleet, Certificates) {
    let (source, target) = shared();
    Admin::new(source.bootstrap()).create_topic(name, PARTITIONS as i32, &[]);
    load::fill(source.bootstrap(), name, PARTITIONS as i32, 10, 10);
    let certificates = Certificates::create(&MEMBERS);
    let mut fleet = certificates.secure_all(Fleet::prepare(1, 2));
    fleet.start_all();
    fleet.add_route(name, source, target, &["--include", name, "--groups", groups]);
    fleet.wait_until_copying(PARTITIONS);
    (fleet, certificates)
}

fn console_of(member: &str, fleet: &Fleet, certificates: &Certificates, flags: &[&str]) -> Console {
    Console::start(fleet, &[&["--tls", &certificates.of(member).display().to_string()], flags].concat())
}

/// The worker and the painted colour of each cell of the map.
fn cells(browser: &Browser) -> Vec<(String, String)> {
    let cells =
        "[...document.querySelectorAll('.map i')].map(it => [it.dataset.worker, getComputedStyle(it).backgroundColor])";
    serde_json::from_value(browser.evaluate(cells)).expect("pairs of texts")
}

#[test]
fn the_map_shows_the_partitions_of_a_killed_worker_move_and_a_group_name_stays_text() {
    const GROUP: &str = "<script>document.title='ran'</script>console-map";
    let (mut fleet, certificates) = copying("console-map", ".*console-map");
    Admin::new(shared().0.bootstrap()).commit(GROUP, "console-map", 0, 5, "");
    let (mut console, browser) = (console_of("viewer/team", &fleet, &certificates, &[]), Browser::start());

    browser.open(&console.url);
    browser.wait_for("#topology .cluster .name", &["west", "east"]);
    browser.wait_for("#topology .arrow title", &["console-map from west to east: running, lag 0"]);
    browser.press("#topology .arrow", "\n");
    browser.wait_for("#groups td:first-child", &[GROUP]);
    assert_eq!(
        browser.evaluate("[document.title, document.scripts.length]"),
        serde_json::json!(["console-map · Replisome", 1])
    );
    browser.wait_for("#figures div:first-child dd", &["0"]);
    browser.wait_for("#switch h2", &["Switch to east"]);

    browser.wait_for(".legend li", &["w13", "w23"]);
    let colours: BTreeMap<String, String> = cells(&browser).into_iter().collect();
    assert_ne!(colours["w1"], colours["w2"]);
    browser.evaluate("window.isSamePage = true");
    fleet.worker("w1").kill();
    let moved = vec![("w2".to_owned(), colours["w2"].clone()); PARTITIONS];
    wait::until_true("all cells have the colour of w2", TIMEOUT, || cells(&browser) == moved);
    assert_eq!(browser.evaluate("window.isSamePage"), true);
    assert_eq!(browser.errors(), Vec::<Value>::new());

    fleet.kill_controllers();
    browser.wait_for("h1", &["No controller responds"]);
    fleet.start_controllers();
    browser.wait_for("h1", &["console-map"]);
    assert_eq!(console.process.stop(TIMEOUT).code, Some(0));
    browser.wait_for("#offline:not([hidden])", &["The console does not respond. This page is out of date."]);
}

#[test]
fn an_operator_makes_changes_with_the_keyboard_and_nobody_else_can() {
    const PAUSE: &str = "action=pause&route=console-roles";
    let (fleet, certificates) = copying("console-roles", "console-roles");
    let state = || fleet.json(&["route", "list"])[0]["state"].clone();
    let (operator, browser) = (console_of("operator/anna", &fleet, &certificates, &[]), Browser::start());

    for (member, flags, why) in
        [("viewer/team", &[][..], "it needs the role operator"), ("operator/anna", &["--read-only"], "read-only")]
    {
        let console = console_of(member, &fleet, &certificates, flags);
        browser.open(&format!("{}route?route=console-roles", console.url));
        assert_eq!([browser.texts("h1"), browser.texts("#heading .button")], [vec!["console-roles"], vec![]]);
        let response = console.post(&format!("http://{}", console.address()), PAUSE);
        assert!(response.status == 403 && response.body.contains(why), "{response:?}");
    }
    let get = |path: &str, headers: &[(&str, &str)]| {
        test_http::Request::new("GET", operator.address(), path).headers(headers).send().expect("a response").status
    };
    let page = operator.path("");
    assert_eq!(
        [get(&page, &[]), get("/", &[]), get("/style.css", &[]), get("/0123456789abcdef/", &[])],
        [200, 403, 403, 403]
    );
    assert_eq!(
        [get(&page, &[("Host", "other.example")]), get(&page, &[("Origin", "http://other.example")])],
        [403, 403]
    );
    assert_eq!(operator.post("http://other.example", PAUSE).status, 403);
    assert_eq!(get(&operator.path(&format!("change?{PAUSE}")), &[]), 404);
    let nested = test_http::get(operator.address(), &operator.path("no/such/page")).expect("a response");
    assert!(nested.status == 404 && nested.body.contains(r#"href="../../style.css""#), "{nested:?}");
    assert_eq!(state(), "running");
    fleet.cli(&["console", "--listen", "0.0.0.0:0"]).expect(2, &["add --read-only"]);

    browser.open(&format!("{}route?route=console-roles", operator.url));
    browser.press("[aria-label='Pause route console-roles']", "\n");
    browser.wait_for("h1", &["Pause route console-roles?"]);
    assert_eq!(state(), "running", "nothing changes before the confirmation");
    browser.press("[name=reason]", "<b>repair</b>\n");
    browser.wait_for("#pause", &["Paused: <b>repair</b>"]);
    assert_eq!(state(), "paused");

    let confirm = |button: &str, title: &str, keys: &str| {
        browser.press(&format!("[aria-label='{button}']"), "\n");
        browser.wait_for("h1", &[&format!("{button}?")]);
        if !keys.is_empty() {
            browser.press("select", keys);
        }
        browser.press("#confirm button", "\n");
        browser.wait_for("h1", &[title]);
    };
    confirm("Resume route console-roles", "console-roles", "");
    let table = fleet.wait_until_copying(PARTITIONS);
    let (_, partition) = table.of("w1").pop_first().expect("w1 has partitions");
    browser.open(&format!("{}worker?worker=w1", operator.url));
    confirm(&format!("Move partition console-roles/{partition}"), "console-roles", "w2");
    fleet.wait_for_counts(&[("w1", 2), ("w2", 4)]);
    browser.open(&format!("{}worker?worker=w1", operator.url));
    confirm("Drain worker w1", "w1", "");
    browser.wait_for("#heading .state", &["drained"]);

    browser.open(&format!("{}events?kind=audit", operator.url));
    browser.press("[name=text]", "PAUSE\n");
    browser.wait_for("#events td:nth-child(4)", &["operator/anna"]);
}
