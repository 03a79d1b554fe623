//! Modes on a follower that lags, in a context, and on registries that refuse them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use kafka_core::client::schemas::{RegistryTransport, Response};
use kafka_core::error::{Error, ErrorKind};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::client::Registry;
use crate::modes::{IMPORT, ImportSupport, READWRITE, SCRATCH_SUBJECT, begin_import, end_import, refusing_mode};

/// For so many requests after a write, the follower has the earlier modes.
const LAG_REQUESTS: u32 = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Confluent,
    LosesResponses,
    Immutable,
    Karapace,
}

/// The modes are by path.
struct Follower {
    kind: Kind,
    at_leader: BTreeMap<String, Value>,
    own: BTreeMap<String, Value>,
    lag: u32,
}

impl Follower {
    fn respond(&mut self, method: &str, path: &str, body: &[u8]) -> (u16, Value) {
        match self.lag.checked_sub(1) {
            Some(lag) => self.lag = lag,
            None => self.own = self.at_leader.clone(),
        }
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let inherits = query == "defaultToGlobal=true" && self.kind != Kind::Karapace;
        match (method, self.kind, self.own.get(path).cloned()) {
            ("GET", Kind::Karapace, _) if path == "/contexts" => (404, json!("Not Found")),
            ("GET", ..) if path == "/contexts" => (200, json!(["."])),
            ("GET", _, Some(mode)) => (200, mode),
            ("GET", ..) if inherits => (200, json!({"mode": READWRITE})),
            ("PUT" | "DELETE", Kind::Karapace, _) => panic!("{method} is no read"),
            ("PUT", Kind::Immutable, _) => (422, json!({"error_code": 42205, "message": "modes are fixed"})),
            ("PUT", kind, _) => {
                self.at_leader.insert(path.to_owned(), serde_json::from_slice(body).unwrap());
                self.lag = LAG_REQUESTS;
                (if kind == Kind::LosesResponses { 500 } else { 200 }, json!({}))
            }
            ("DELETE", _, Some(mode)) => {
                self.at_leader.remove(path);
                (200, mode)
            }
            _ => (404, json!({"error_code": 40401})),
        }
    }
}

struct Transport(Arc<Mutex<Follower>>);

impl RegistryTransport for Transport {
    fn send(&self, method: &str, path: &str, body: Bytes) -> Result<Response, Error> {
        let (status, body) = self.0.lock().respond(method, path, &body);
        Ok(Response { status, body: body.to_string().into() })
    }
}

fn start(kind: Kind, default_mode: &str) -> (Registry, Arc<Mutex<Follower>>) {
    let own = BTreeMap::from([("/mode".to_owned(), json!({"mode": default_mode}))]);
    let follower = Arc::new(Mutex::new(Follower { kind, at_leader: own.clone(), own, lag: 0 }));
    (Registry::new("east".parse().unwrap(), Box::new(Transport(follower.clone()))), follower)
}

#[test]
fn a_mode_begins_and_ends_although_the_follower_lags() {
    let (registry, follower) = start(Kind::Confluent, READWRITE);
    assert_eq!(begin_import(&registry, "first"), Ok(true));
    registry.set_mode("second", Some(IMPORT)).unwrap();
    end_import(&registry, "second").unwrap();
    end_import(&registry, "first").unwrap();
    assert!(follower.lock().at_leader.values().all(|found| found["mode"] == READWRITE));
}

#[test]
fn a_mode_is_undone_if_its_response_is_lost() {
    let (registry, follower) = start(Kind::LosesResponses, READWRITE);
    assert!(begin_import(&registry, "orders").is_err());
    assert_eq!(follower.lock().at_leader["/mode/orders"]["mode"], READWRITE);
}

#[test]
fn a_context_does_not_inherit_the_mode_of_the_default_one() {
    for default_mode in [IMPORT, "READONLY"] {
        let (registry, follower) = start(Kind::Confluent, default_mode);
        assert_eq!(begin_import(&registry.in_context(Some(".west".to_owned())), "orders"), Ok(true));
        assert_eq!(follower.lock().at_leader["/mode/:.west:orders"]["mode"], IMPORT);
    }
}

#[test]
fn a_refused_mode_has_the_message_of_the_registry() {
    let error = begin_import(&start(Kind::Immutable, READWRITE).0, "orders").unwrap_err();
    assert!(error.kind == ErrorKind::Unsupported && error.text.contains("modes are fixed"), "{error}");
}

#[test]
fn the_trial_of_another_route_does_not_change_the_mode_of_new_subjects() {
    let (registry, _) = start(Kind::Confluent, READWRITE);
    assert_eq!(begin_import(&registry, SCRATCH_SUBJECT), Ok(true));
    assert_eq!(refusing_mode(&registry, None), Ok(None));
    assert_eq!(refusing_mode(&start(Kind::Confluent, IMPORT).0, None), Ok(Some(IMPORT.to_owned())));
}

#[test]
fn karapace_is_recognised_by_reads() {
    for (kind, expected) in [(Kind::Confluent, ImportSupport::Likely), (Kind::Karapace, ImportSupport::Absent)] {
        assert_eq!(start(kind, READWRITE).0.import_support(), Ok(expected));
    }
}
