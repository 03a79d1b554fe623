use common::config::RouteSettings;

use super::rolling_test::{FORWARD, REVERSE, TestSwitch, inspect, standby};
use crate::table::fixtures::{cluster, done, fleet, ready, route, settings, topic, try_do};
use crate::table::types::format::NEWEST;
use crate::table::{Command, State, SwitchCommand};

fn settings_of(number: u8) -> RouteSettings {
    match number {
        0 => settings(),
        _ => RouteSettings::new(cluster("b").name, cluster("a").name, "back".into()),
    }
}

/// Switches topic 0 from this route to the other one.
fn switch(from: u8) -> Command {
    let (topics, reverse_route) = ([topic(0)], 1 - from);
    let (named, topics) = (topics.clone().into(), topics.into());
    Command::Switch(SwitchCommand {
        route: route(from),
        reverse_route: route(reverse_route),
        settings: settings_of(reverse_route),
        topics,
        named,
        is_whole: false,
        paused: [].into(),
        left_out: [].into(),
        rolling: false,
        staying_groups: [].into(),
        returning_groups: [].into(),
        own_topics: [].into(),
        is_adopted: false,
    })
}

fn pause(state: &mut State, on: u8) {
    done(state, Command::PauseTopic { route: route(on), topic: topic(0), partition: None, reason: String::new() });
}

/// For each route: whether topic 0 is switched, and whether it is paused.
fn flags(state: &State) -> [(bool, bool); 2] {
    [0, 1].map(|on| &state.topics()[&(route(on), topic(0))]).map(|row| (row.switched, row.paused))
}

#[test]
fn a_paused_topic_moves_to_the_reverse_route_and_returns_while_the_others_stay() {
    let mut state = fleet();
    let report = ready(&state, route(0), topic(1), 2, 1, 0);
    done(&mut state, report);
    assert!(try_do(&mut state, switch(0)).is_err(), "the topic is still copied");
    pause(&mut state, 0);
    done(&mut state, switch(0));
    assert_eq!(flags(&state), [(true, true), (false, false)]);
    assert!(try_do(&mut state, switch(0)).is_err(), "it was switched before");
    assert_eq!(flags(&State::from_bytes(&state.to_bytes()).unwrap()), flags(&state));

    let (before, other) = (state.routes()[&route(0)].clone(), state.topics()[&(route(0), topic(1))].clone());
    pause(&mut state, 1);
    done(&mut state, switch(1));
    assert_eq!(flags(&state), [(false, false), (true, true)]);
    let after = &state.routes()[&route(0)];
    assert_eq!((&after.settings, after.incarnation), (&before.settings, before.incarnation));
    assert_eq!(state.topics()[&(route(0), topic(1))], other);
}

/// Both routes have the topics 0, 1 and 2, and the reverse route is the active one.
fn switched_once() -> State {
    let mut state = standby();
    done(&mut state, Command::EnableFormat { format: NEWEST });
    TestSwitch::whole(FORWARD, &[0, 1, 2]).run(&mut state);
    inspect(&mut state, REVERSE, &[0, 1, 2]);
    state
}

#[test]
fn a_topic_that_the_original_route_has_lost_is_removed_from_its_reverse_route() {
    let mut state = switched_once();
    TestSwitch::whole(REVERSE, &[0, 1, 2]).run(&mut state);
    done(&mut state, Command::RemoveTopic { route: route(FORWARD), topic: topic(2) });
    TestSwitch::whole(FORWARD, &[0, 1]).run(&mut state);
    assert!(!state.topics().contains_key(&(route(REVERSE), topic(2))));
    assert!(state.routes()[&route(REVERSE)].removed_topics.contains(&topic(2)));
}

#[test]
fn a_topic_that_the_reverse_route_has_lost_stays_paused_on_the_original_route() {
    let mut state = switched_once();
    done(&mut state, Command::RemoveTopic { route: route(REVERSE), topic: topic(2) });
    TestSwitch::whole(REVERSE, &[0, 1]).run(&mut state);
    assert!(state.topics()[&(route(FORWARD), topic(2))].paused);
}
