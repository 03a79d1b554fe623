//! Each option of a route is stored and audited.

use std::time::Duration;

use common::config::RouteSettings;
use common::offsets::StartPosition;
use common::route_options::{EXTENDED_OPTIONS, GivenSpec, Kind, Provenance, Rate, RouteOption, RouteOptions, Value};

use crate::table::fixtures::{done, fleet, route, settings};
use crate::table::{Command, RequestId, State};

/// Adds a route on which these options do not have their defaults.
fn add_route(changed: &[RouteOption]) -> Command {
    let mut given = GivenSpec::default();
    for option in changed {
        let values = match option.kind {
            Kind::Switch => vec![Value::Switch(true), Value::Switch(false)],
            Kind::Choice(names) => names.iter().copied().map(Value::Choice).collect(),
            Kind::Time => vec![Value::Time(Duration::from_secs(90))],
            Kind::Rate => vec![Value::Rate(Rate::new(1_024))],
            Kind::Text => vec![Value::Text("text".to_owned())],
            Kind::Patterns => vec![Value::Patterns(vec!["orders.*".to_owned()])],
            Kind::Replicas => vec![Value::Replicas("2".parse().unwrap())],
            Kind::Pool => vec![Value::Pool("other".parse().unwrap())],
            Kind::Start => vec![Value::Start(StartPosition::Earliest), Value::Start(StartPosition::Latest)],
        };
        (option.set)(&mut given, values.into_iter().find(|value| *value != option.default_value()).unwrap());
    }
    let options = RouteOptions::default().with(given.options);
    Command::AddRoute { route: route(1), settings: RouteSettings { group: "other".into(), options, ..settings() } }
}

#[test]
fn each_option_is_stored_and_reaches_workers() {
    for option in EXTENDED_OPTIONS {
        let mut state = fleet();
        let command = add_route(std::slice::from_ref(option));
        done(&mut state, command);
        let bytes = state.to_bytes();
        let options = State::from_bytes(&bytes).unwrap().route_config(&route(1)).unwrap().options;
        assert_eq!(options.changed().map(|(option, _)| option.name).collect::<Vec<_>>(), [option.name]);
    }
}

/// Controllers of different releases must record the same event.
#[test]
fn the_audit_event_has_the_options_that_are_set() {
    let audited =
        |changed| fleet().audit(&add_route(changed), String::new(), RequestId(ulid::Ulid::nil())).change.unwrap().new;
    let none = audited(&[]);
    let all = audited(EXTENDED_OPTIONS);
    assert!(EXTENDED_OPTIONS.iter().all(|option| !none.contains(option.name)), "{none}");
    for field in [
        r#""group_id":"text""#,
        r#""provenance":"header""#,
        r#""on_delete":"keep""#,
        r#""on_delete_after_seconds":90"#,
        r#""on_purge":"delete""#,
        r#""existing_copies":"copy-again""#,
        r#""acls":true"#,
        r#""rewind_groups":true"#,
        r#""mm2_checkpoints":true"#,
        r#""offsets":"identical""#,
        r#""rate_limit":1024"#,
        r#""follow_settings":false"#,
    ] {
        assert!(all.contains(field), "{field}: {all}");
    }
}

#[test]
fn only_the_purpose_the_rate_limit_and_the_fence_restart_no_partition() {
    for option in EXTENDED_OPTIONS {
        let mut state = fleet();
        let route = route(1);
        let Command::AddRoute { settings: from, .. } = add_route(&[]) else { unreachable!() };
        let Command::AddRoute { settings: to, .. } = add_route(std::slice::from_ref(option)) else { unreachable!() };
        done(&mut state, add_route(&[]));
        let before = state.routes()[&route].incarnation;
        done(&mut state, Command::UpdateRoute { route: route.clone(), from, to, unmatched: Default::default() });
        let is_exempt = ["purpose", "rate_limit", "fence", "fleet_principal"].contains(&option.name);
        assert_eq!(state.routes()[&route].incarnation == before, is_exempt, "{}", option.name);
    }
}

#[test]
fn a_removed_filter_is_remembered() {
    let mut state = fleet();
    let Command::AddRoute { route, settings } = add_route(&[]) else { unreachable!() };
    let settings = RouteSettings { had_record_filter: true, ..settings };
    done(&mut state, Command::AddRoute { route: route.clone(), settings });
    let bytes = state.to_bytes();
    assert!(State::from_bytes(&bytes).unwrap().routes()[&route].settings.may_have_dropped_records());
}

#[test]
fn a_filter_is_found_only_where_records_have_several_paths() {
    let between = |source: &str, target: &str, drop_tombstones| RouteSettings {
        source: source.parse().unwrap(),
        target: target.parse().unwrap(),
        options: RouteOptions { provenance: Provenance::Header, drop_tombstones, ..RouteOptions::default() },
        ..settings()
    };
    let mut state = fleet();
    state.routes.add(route(1), between("a", "b", true), state.revision());
    state.routes.add(route(2), between("b", "c", false), state.revision());
    assert_eq!(state.filter_among_several_paths(&route(3), &between("b", "a", true)), None);
    assert_eq!(state.filter_among_several_paths(&route(3), &between("a", "c", false)), Some(&route(1)));
}
