//! The console in a real browser, for a fleet with certificates.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use replisome_tests::admin::Admin;
use replisome_tests::browser::Browser;
use replisome_tests::child::Signal;
use replisome_tests::fleet::{Certificates, Fleet, TIMEOUT, words};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::Load;
use replisome_tests::process::Replisome;
use replisome_tests::sites::{Side, Sites};
use replisome_tests::{load, wait};
use serde_json::Value;

const MEMBERS: [&str; 5] = ["controller/1", "worker/w1", "worker/w2", "operator/anna", "viewer/team"];
const PARTITIONS: usize = 6;
const BANNER: &str = "#offline:not([hidden])";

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

/// Whether there are such elements, and all of them are within the window.
fn is_in_sight(browser: &Browser, selector: &str) -> bool {
    let is_inside =
        "box.width > 0 && box.left >= 0 && box.right <= innerWidth && box.top >= 0 && box.bottom <= innerHeight";
    let boxes = format!("[...document.querySelectorAll({selector:?})].map(it => it.getBoundingClientRect())");
    browser.evaluate(&format!("{boxes}.length > 0 && {boxes}.every(box => {is_inside})")) == true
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
    browser.wait_for(BANNER, &["No controller leads. This page is out of date. Show the controllers"]);
    browser.press("#offline a", "\n");
    browser.wait_for("h1", &["No controller responds"]);
    fleet.start_controllers();
    browser.wait_for("h1", &["Fleet"]);
    browser.evaluate("scrollTo(0, document.body.scrollHeight)");
    assert_eq!(console.process.stop(TIMEOUT).code, Some(0));
    browser.wait_for(BANNER, &["The console does not respond. This page is out of date."]);
    assert_eq!(browser.texts("#live"), ["Out of date"]);
    assert!(is_in_sight(&browser, BANNER));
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
    let move_page =
        format!("{}confirm?action=move&route=console-roles&topic=console-roles&partition={partition}", operator.url);
    fleet.ok(&words(&format!("assignment pin -r console-roles -t console-roles -p {partition} --to w1")));
    browser.open(&format!("{}worker?worker=w1", operator.url));
    assert_eq!(browser.texts("#partitions .button"), ["Move"; 2], "the pinned partition has none");
    browser.open(&move_page);
    assert_eq!(browser.texts("#confirm button"), [""; 0]);
    fleet.ok(&words(browser.texts("#confirm code")[0].trim_start_matches("replisome ")));
    browser.open(&move_page);
    assert_eq!(browser.texts("#owner, option"), ["Worker w1 copies it now.", "choose one", "w2 (has 3)"]);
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

#[test]
fn a_page_stays_usable_and_honest_through_faults_also_on_a_phone() {
    const TOPIC: &str = "console-night-orders";
    let mut sites = Sites::new(Fleet::start(3, 2), shared());
    sites.create_topic(Side::West, TOPIC, 4, 8);
    sites.add_route("r", "console-night", "");
    sites.fleet.wait_until_copying(4);
    let console = Console::start(&sites.fleet, &[]);
    let browser = Browser::start();

    browser.open(&format!("{}route?route=r", console.url));
    browser.wait_for("#figures div:first-child dd", &["0"]);
    sites.ok("route pause r");
    browser.wait_for("#heading .state", &["paused"]);
    browser.evaluate("getSelection().selectAllChildren(document.querySelector('#figures dd'))");
    sites.write(Side::West, TOPIC, 7);
    wait::until_true("the held section is marked", TIMEOUT, || browser.texts("#figures.held").len() == 1);
    browser.wait_for("#figures:not(.held) div:first-child dd", &["7"]);
    sites.ok("route resume r");

    sites.fleet.wait_until_copying(4);
    sites.fleet.worker("w1").kill();
    sites.fleet.wait_for_counts(&[("w2", 4)]);
    browser.open(&format!("{}events?route=r", console.url));
    assert!(browser.texts("#events .prose").iter().any(|text| text.contains("of worker w1 ended")));
    let place = browser.texts("#events td:nth-child(3)").into_iter().find(|place| place.matches('/').count() == 2);
    let place = place.expect("an event of a partition");
    browser.open(&format!("{}events?text={place}", console.url));
    assert!(browser.texts("#events td:nth-child(3)").contains(&place));

    browser.open(&format!("{}events", console.url));
    browser.press("[name=text]", "typed");
    browser.evaluate("scrollTo(0, 40)");
    let state = "[document.activeElement.value, scrollY > 0]";
    sites.kill_leader();
    wait::until_true("the election is an event", TIMEOUT, || {
        browser.texts("#events .prose").iter().any(|text| text.contains("a leader was elected"))
    });
    assert_eq!(browser.evaluate(state), serde_json::json!(["typed", true]));

    browser.set_width(390);
    for (page, selector) in [
        ("?".to_owned(), "#topology li"),
        (format!("topic?route=r&topic={TOPIC}"), "#partitions tbody tr:first-child :is(.state, [data-label=lag])"),
        ("events".to_owned(), "#events tbody tr:first-child :is(time, .prose)"),
        ("route?route=r".to_owned(), "#topics :is(.state, [data-label=lag])"),
    ] {
        browser.open(&format!("{}{page}", console.url));
        browser.evaluate(&format!("document.querySelector({selector:?}).scrollIntoView({{block: 'center'}})"));
        assert!(is_in_sight(&browser, selector), "{selector}");
        assert_eq!(browser.evaluate("document.documentElement.scrollWidth"), 390, "{page}");
    }
}

#[test]
fn a_page_does_not_wait_for_a_frozen_follower_timed() {
    let mut fleet = Fleet::start(3, 0);
    let console = Console::start(&fleet, &[]);
    let leader = fleet.leader();
    // The console asks the first controller first, unless it knows the leader.
    let follower = usize::from(leader == 0);
    console.get("");
    fleet.controllers[follower].signal(Signal::Stop);
    wait::until_true("the page shows the follower as unreachable", TIMEOUT, || console.get("").contains("unreachable"));
    let started = Instant::now();
    let mut slowest = Duration::ZERO;
    // A status is reused for up to a second.
    while started.elapsed() < Duration::from_secs(4) {
        let requested = Instant::now();
        assert!(console.get("").contains("unreachable"));
        slowest = slowest.max(requested.elapsed());
    }
    time_limit::check("a page", slowest, Duration::from_millis(500));
    fleet.controllers[follower].signal(Signal::Continue);
    wait::until_true("the page shows the follower again", TIMEOUT, || !console.get("").contains("unreachable"));
}

#[test]
fn the_section_switch_has_the_verdict_of_the_dry_run_in_each_state() {
    const TOPIC: &str = "console-verdict-orders";
    const GROUP: &str = "console-verdict-billing";
    let sites = Sites::start();
    sites.create_topic(Side::West, TOPIC, 1, 8);
    sites.consume(Side::West, GROUP, TOPIC, 3);
    sites.add_route("r", "console-verdict", "");
    sites.wait_for_offset(Side::East, GROUP, TOPIC, Some(3));
    let console = Console::start(&sites.fleet, &[]);
    let browser = Browser::start();
    let wait_for_verdict = |verdict: &str, exit_code| {
        wait::until_true(&format!("the page says: {verdict}"), TIMEOUT, || {
            browser.open(&format!("{}switch?route=r", console.url));
            browser.texts("#switch .notice").concat().contains(verdict)
                && sites.run("route switch r --dry-run").code == exit_code
        });
    };

    browser.open(&format!("{}route?route=r", console.url));
    browser.wait_for("#groups td:nth-child(-n+2)", &[GROUP, "synced"]);
    wait_for_verdict("would be safe once the producers have stopped", 0);

    let load = Load::start(sites.bootstrap(Side::West), &[(TOPIC, 0)], load::STEADY);
    wait_for_verdict("would wait until everything is at the target", 4);
    sites.ok("route pause r");
    wait_for_verdict("would be refused", 4);
    sites.ok("route resume r");
    load.stop();

    sites.ok(&format!("route update r --groups {GROUP} --groups console-verdict-typo"));
    wait_for_verdict("read the warnings", 0);

    sites.ok("route switch r --rolling");
    browser.open(&format!("{}route?route=r", console.url));
    browser.wait_for("#rolling a", &["r-back"]);
    sites.move_group(GROUP, Side::East).expect(0, &[]);
    sites.ok("route switch r");
    browser.open(&format!("{}route?route=r", console.url));
    browser.wait_for("#switch .notice", &["This route was switched already."]);
    assert_eq!(browser.errors(), Vec::<Value>::new());

    sites.proxy(Side::West).set_down(true);
    browser.open(&format!("{}switch?route=r-back", console.url));
    let checks = browser.texts("#switch tbody tr");
    assert!(checks.iter().any(|check| check.contains("cluster west cannot be checked")), "{checks:#?}");
    let blames_source = |check: &String| check.contains("unknown: cluster east");
    assert!(!checks.iter().any(|check| check.starts_with("writers") || blames_source(check)), "{checks:#?}");
}
