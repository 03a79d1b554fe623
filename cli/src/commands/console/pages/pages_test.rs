use proto::v1::{
    Assignment, Event, GetCoverageReply, Group, GroupClient, Migration, Problem, Reason, RemainingGroup, Route,
    RoutePartition, SwitchInProgress, Topic, Worker,
};

use super::*;
use crate::commands::console::request::action::Action;
use crate::output::coverage::CoverageFields;

const HOSTILE: &str = "\"><script>x</script>\u{202e}";

fn status(name: &str) -> GetStatusReply {
    GetStatusReply {
        led: true,
        routes: vec![Route { name: name.to_owned(), pause_reason: HOSTILE.to_owned(), ..Route::default() }],
        workers: vec![Worker { id: "w".to_owned(), address: HOSTILE.to_owned(), ..Worker::default() }],
        problems: vec![Problem {
            what: format!("route {name}: {HOSTILE}"),
            remedy: HOSTILE.to_owned(),
            code: HOSTILE.to_owned(),
            routes: vec![name.to_owned()],
            ..problem("warning")
        }],
        ..GetStatusReply::default()
    }
}

fn route_page(view: View<'_>, cells: Vec<Assignment>, groups: Vec<Group>) -> Page {
    let window = view.query.window("rows", 2_000);
    let topics = window.of(vec![Topic { pause_reason: HOSTILE.to_owned(), ..Topic::default() }]);
    let coverage = GetCoverageReply { summary: HOSTILE.into(), findings: vec![HOSTILE.into()], ..Default::default() };
    route::page(
        view,
        &view.status.routes[0],
        &[],
        &window.of(cells),
        &topics,
        &(window.of(groups), Some(HOSTILE.to_owned())),
        CoverageFields::of(coverage).as_ref(),
    )
}

fn problem(severity: &str) -> Problem {
    Problem { severity: severity.to_owned(), ..Problem::default() }
}

#[test]
fn names_and_reasons_stay_text() {
    let (status, query) = (status("r"), Query::parse(b"text=%22%3E%3Cscript%3E&route=%3Cscript%3E"));
    let view = View { status: &status, query: &query, may_change: true };
    let window = query.window("rows", 10);
    let cell =
        Assignment { reason: Some(Reason { text: HOSTILE.to_owned(), ..Reason::default() }), ..Assignment::default() };
    let group = Group { name: HOSTILE.to_owned(), trouble: HOSTILE.to_owned(), ..Group::default() };
    let event = Event { actor: HOSTILE.to_owned(), text: HOSTILE.to_owned(), ..Event::default() };
    let clients = vec![GroupClient { client_id: HOSTILE.to_owned(), host: HOSTILE.to_owned() }];
    let groups = vec![RemainingGroup { name: HOSTILE.to_owned(), clients, ..RemainingGroup::default() }];
    let left = Migration { groups, next_step: HOSTILE.to_owned(), ..Migration::default() };
    for page in [
        migration::page(view, "r", Some(&left.into()), window, window),
        fleet::page(view, window, window, &[], &[]),
        route_page(view, vec![cell.clone()], vec![group]),
        worker::page(view, &status.workers[0], &window.of(vec![cell])),
        events::page(view, &window.of(vec![event])),
        change::confirm(view, &Action::Pause("<script>".to_owned()), None),
        failure(&Failure::failed(HOSTILE)),
    ] {
        let html = frame(view, page).into_string();
        assert!(html.contains("&lt;script&gt;") && !html.contains("<script>") && !html.contains('\u{202e}'), "{html}");
    }
}

#[test]
fn a_route_shows_its_own_problems_and_a_button_only_to_operators() {
    let (mut status, query) = (status("a"), Query::default());
    let of_route = |(route, what): (&str, &str)| Problem {
        what: what.to_owned(),
        routes: vec![route.to_owned()],
        ..problem("warning")
    };
    let others = [
        ("a-back", "route a-back fails"),
        ("a", "1 partition has failed: a:orders/0: why"),
        ("a", "cluster west does not respond"),
    ];
    status.problems.extend(others.map(of_route));
    for may_change in [true, false] {
        let html = route_page(View { status: &status, query: &query, may_change }, Vec::new(), Vec::new())
            .content
            .into_string();
        assert!(html.contains("route a: ") && html.contains("a:orders/0") && !html.contains("a-back"), "{html}");
        assert!(html.contains("cluster west does not respond"), "{html}");
        assert_eq!(html.contains("confirm?action=pause&amp;route=a"), may_change);
    }
}

#[test]
fn all_links_of_a_nested_path_lead_up_to_the_pages() {
    let status = status("r");
    let query = Query::default();
    let view = View { status: &status, query: &query, may_change: true };
    for (path, root) in [("/route/", "../"), ("/a/b/c", "../../")] {
        let html = nested_path(view, path, &Failure::new(Exit::NotFound, "no such page")).into_string();
        let attributes = html.split("href=\"").skip(1).chain(html.split("src=\"").skip(1));
        let mut links = Vec::from_iter(attributes.filter_map(|text| text.split('"').next()));
        links.retain(|link| *link != "#main");
        links.sort_unstable();
        links.dedup();
        assert_eq!(links, ["", "events", "icon.svg", "live.js", "style.css"].map(|name| format!("{root}{name}")));
    }
}

#[test]
fn the_header_has_the_tone_of_the_worst_problem() {
    let mut problems = vec![problem("info"), problem("warning"), problem("warning")];
    assert_eq!(count_problems(&problems), ("warn", "2 warnings, 1 info".to_owned()));
    problems.push(problem("critical"));
    assert_eq!(count_problems(&problems), ("bad", "1 critical, 2 warnings, 1 info".to_owned()));
    assert_eq!(count_problems(&[Problem::default()]), ("bad", "1 problem".to_owned()));
}

#[test]
fn pages_show_notes_switches_and_what_a_failover_would_lose() {
    let mut status = status("r");
    status.notes.push("run `replisome controller upgrade-format`".to_owned());
    let route = &mut status.routes[0];
    route.switches.push(SwitchInProgress {
        state: "draining".into(),
        started_by: HOSTILE.into(),
        ..Default::default()
    });
    route.lag_records = 250;
    route.lag_state = "last-known".to_owned();
    route.source_seen_ms = Some(1_700_000_000_000);
    let query = Query::default();
    let view = View { status: &status, query: &query, may_change: true };
    let window = query.window("rows", 10);

    let html = fleet::page(view, window, window, &[], &[]).content.into_string();
    assert!(html.contains("<code>replisome controller upgrade-format</code>"), "{html}");
    assert!(html.contains("switching: draining"), "{html}");
    let html = route_page(view, Vec::new(), Vec::new()).content.into_string();
    assert!(html.contains("about 250 records, as of 2023-11-14T22:13:20Z"), "{html}");
    assert!(html.contains("draining, started at") && !html.contains('\u{202e}'), "{html}");
}

#[test]
fn a_map_with_the_longest_names_stays_below_a_megabyte() {
    let (status, query) = (status(&"r".repeat(64)), Query::default());
    let cell = |number: u32| Assignment {
        partition: Some(RoutePartition { topic: format!("{number:0249}"), ..RoutePartition::default() }),
        worker: "w".repeat(64),
        ..Assignment::default()
    };
    let cells = map::fitted(query.window("cells", 2_000).of((0..2_000).map(cell).collect()));
    let view = View { status: &status, query: &query, may_change: true };
    let html = map::section(view, &status.routes[0].name, &cells).into_string();
    assert!(html.len() < 500_000 && html.contains("?cells=400"), "{} bytes", html.len());
}

#[test]
fn each_action_is_read_back_from_its_parameters() {
    let partition = RoutePartition { route: "r".to_owned(), topic: "t".to_owned(), partition: 7 };
    let named = [Action::Pause, Action::Resume, Action::Drain, Action::Undrain].map(|action| action("a&b".to_owned()));
    for action in named.into_iter().chain([Action::Move(partition)]) {
        let form = serde_urlencoded::to_string(action.parameters()).unwrap();
        assert_eq!(Action::parse(&Query::parse(form.as_bytes())), Ok(action));
    }
    assert_eq!(Action::parse(&Query::parse(b"action=move&partition=x")).unwrap_err().exit, Exit::Usage);
}

#[test]
fn a_route_shows_its_audit_only_if_it_has_one() {
    let mut status = status("a");
    let query = Query::default();
    let html = |status: &GetStatusReply| {
        route_page(View { status, query: &query, may_change: false }, Vec::new(), Vec::new()).content.into_string()
    };
    assert!(!html(&status).contains("Audit"));
    let summary = format!("verified up to 12:03:10, 4.2 million records equal; not compared: {HOSTILE}");
    status.routes[0].audit = Some(proto::v1::Audit { summary, ..Default::default() });
    let html = html(&status);
    assert!(
        html.contains("verified up to 12:03:10, 4.2 million records equal") && !html.contains("<script>"),
        "{html}"
    );
}
