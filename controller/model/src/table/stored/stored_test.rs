//! Every table and every command survives being stored. Content of a later release is refused.

use std::collections::BTreeMap;

use common::ids::{FleetId, FleetIncarnation};
use common::reason::Reason;
use proptest::prelude::*;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};

use super::*;
use crate::table::fixtures::{cluster, done, envelope, fleet, route, settings, try_do};
use crate::table::random_test::{any_command, any_steps};
use crate::table::types::event::Stamp;
use crate::table::types::request_id::RequestId;
use crate::table::{EventKind, NewEvent};

/// A `string` field with a number that no message has yet.
fn unknown_field() -> Vec<u8> {
    let (mut field, content) = (Vec::new(), b"later");
    encode_key(1_000, WireType::LengthDelimited, &mut field);
    encode_varint(content.len() as u64, &mut field);
    field.extend(content);
    field
}

/// The encoded table with `more` at the end of its first row with this field number.
fn with_more_in_row(table: &[u8], field: u32, more: &[u8]) -> Vec<u8> {
    let (mut out, mut rest) = (vec![PREVIOUS], &table[1..]);
    let mut is_added = false;
    while !rest.is_empty() {
        let (number, wire_type) = prost::encoding::decode_key(&mut rest).unwrap();
        let length = usize::try_from(prost::encoding::decode_varint(&mut rest).unwrap()).unwrap();
        let (row, after) = rest.split_at(length);
        let more = if number == field && !std::mem::replace(&mut is_added, true) { more } else { &[] };
        encode_key(number, wire_type, &mut out);
        encode_varint((length + more.len()) as u64, &mut out);
        out.extend([row, more].concat());
        rest = after;
    }
    assert!(is_added, "the table has no row {field}");
    out
}

proptest! {
    #![proptest_config(seeded::cases(500))]

    #[test]
    fn every_table_and_every_command_survives_being_stored(steps in any_steps()) {
        let mut state = State::new(FleetId::new("f").unwrap(), FleetIncarnation(3));
        done(&mut state, Command::AddCluster(cluster("a")));
        done(&mut state, Command::AddCluster(cluster("b")));
        done(&mut state, Command::AddRoute { route: route(0), settings: settings() });
        for (kind, a, b, c) in steps {
            let envelope = envelope(any_command(&state, kind, a, b, c));
            let envelopes = vec![envelope.clone()];
            prop_assert_eq!(&decode_commands(&encode_commands(&envelopes)).unwrap(), &envelopes);
            let _either = try_do(&mut state, envelope.command);
        }
        let bytes = state.to_bytes();
        prop_assert_eq!(bytes[0], if state.has_newest_format() { NEWEST } else { PREVIOUS });
        prop_assert_eq!(&State::from_bytes(&bytes).unwrap(), &state);
    }
}

#[test]
fn a_field_or_row_of_a_later_release_is_refused_with_the_reason() {
    let table = fleet().to_bytes();
    let in_rows = [1, 2, 3, 4, 5, 7, 9].map(|row| with_more_in_row(&table, row, &unknown_field()));
    let mut route = proto::store::Route::default().encode_to_vec();
    encode_key(2, WireType::LengthDelimited, &mut route);
    encode_varint(unknown_field().len() as u64, &mut route);
    route.extend(unknown_field());
    let mut in_settings = table.clone();
    encode_key(3, WireType::LengthDelimited, &mut in_settings);
    encode_varint(route.len() as u64, &mut in_settings);
    in_settings.extend(route);
    for later in in_rows.into_iter().chain([in_settings, [table, unknown_field()].concat()]) {
        let error = State::from_bytes(&later).unwrap_err();
        assert!(matches!(error, Unreadable::Later(_)), "{error:?}");
        assert!(error.to_string().contains("later release"), "{error}");
    }
    assert_eq!(State::from_bytes(&[NEWEST + 1, 0]).unwrap_err(), Unreadable::Format(NEWEST + 1));
}

#[test]
fn a_table_of_format_7_is_refused_unless_each_request_has_one_result() {
    let [a, b] = [1, 2].map(|id| RequestId(ulid::Ulid::from_parts(id, 0)));
    let open = |with_result: &[RequestId], oldest_first: &[RequestId]| {
        let results = BTreeMap::from_iter(with_result.iter().map(|request| (request, (0_u64, 1_u64, 0_u8))));
        // The fleet, three counters, nine empty collections, and an idle balance; then the requests, and no events.
        let table = (OLDEST, "f", [0_u8; 13], results, oldest_first, 0_u8);
        State::from_bytes(&postcard::to_vec(&table).unwrap())
    };
    let state = open(&[a, b], &[b, a]).unwrap();
    assert_eq!(Vec::from_iter(state.requests.oldest_first().map(|(request, _)| *request)), [b, a]);
    for damaged in [open(&[a], &[a, b]), open(&[a, b], &[a]), open(&[a], &[a, a])] {
        assert_eq!(damaged, Err(Unreadable::Damaged("its requests do not match their results".to_owned())));
    }
}

#[test]
fn an_unknown_command_or_field_of_a_command_is_refused() {
    let known = encode_commands(&[envelope(Command::BeginLeadership)]);
    assert!(decode_commands(&known).is_ok());
    let unknown = proto::store::Envelope { command: Some(proto::store::Command::default()), ..Default::default() };
    let unknown = proto::store::Commands { envelopes: vec![unknown] }.encode_to_vec();
    for later in [unknown, [known, unknown_field()].concat()] {
        assert!(matches!(decode_commands(&later), Err(Unreadable::Later(_))));
    }
}

#[test]
fn the_sentences_of_earlier_releases_are_decoded_into_values_and_stored_unchanged() {
    let route = "r".parse().unwrap();
    let waits = |reason| NewEvent::new(EventKind::Pause, "topic t waits: it is paused: no").because(reason);
    let with_events = |events: [NewEvent; 2]| {
        let mut state = fleet();
        let stamp = Stamp { revision: state.revision(), time_ms: 0, actor: String::new() };
        for event in events {
            state.events.record(&stamp, event.on_route(&route));
        }
        state
    };
    let text = "markers for identical offsets would push records out of target topic t".to_owned();
    let released =
        with_events([waits(Reason::Waiting { text }), NewEvent::new(EventKind::Pause, "route r paused: b paused: c")]);
    let detail = "target topic t".to_owned();
    let typed = with_events([waits(Reason::NoRoomForMarkers { detail }), NewEvent::paused("route r", "b paused: c")]);
    assert_eq!(typed.to_bytes(), released.to_bytes());
    assert_eq!(State::from_bytes(&released.to_bytes()).unwrap(), typed);
}
