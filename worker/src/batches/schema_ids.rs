//! The schemas of one partition that the target's registry is known to have, and their ids there. It does no I/O.
//!
//! ```text
//!            a record has                          the lookup fails
//!   Ready ── another schema ──> Waiting ─────────────────────────────> Held ──┐ the lookup
//!     ^                            │                                    │ ^───┘ is repeated
//!     └────────────────────────────┴──────── the lookup succeeds ───────┘
//! ```
//!
//! Known ids are looked up again while the partition copies, because a registry can lose its schemas.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use common::reason::Reason;
use kafka::client::batches::RequestId;
use kafka::client::schemas::Resolved;
use kafka::transform::{SchemaId, SchemaUse};
use tokio::time::Instant;

use crate::schemas::{LookupResponse, Resolution};

/// The delay before a failed lookup is repeated.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// How often the known ids are confirmed.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(30);
/// How many schemas of later records are looked up together with the one that the partition waits for.
const EXPECTED_MAX: usize = 64;
/// With more ids, all are forgotten. A batch of 1 MB has fewer records with a schema.
const KNOWN_MAX: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct SchemaIds {
    known: BTreeMap<SchemaUse, SchemaId>,
    awaited: Option<Box<Awaited>>,
    /// Set while the keys are binary data: what the latest one looked like. Only that one is confirmed.
    binary_key: Cell<Option<SchemaUse>>,
    /// The lookup that is in flight.
    lookup: Option<RequestId>,
    /// When the known ids are confirmed next.
    confirm_at: Option<Instant>,
}

/// The schema of the next record.
#[derive(Debug)]
struct Awaited {
    schema: SchemaUse,
    offset: i64,
    /// The unknown schemas of later records.
    expected: Vec<SchemaUse>,
    /// Why the last lookup has failed, and when the next one is due.
    failure: Option<(Reason, Instant)>,
}

impl SchemaIds {
    pub(super) fn get(&self, schema: SchemaUse) -> Option<SchemaId> {
        if self.binary_key.get().is_some_and(|key| is_same_field(key, schema)) {
            self.binary_key.set(Some(schema));
            return Some(schema.id);
        }
        self.known.get(&schema).copied()
    }

    pub(super) fn wait_for(&mut self, schema: SchemaUse, offset: i64) {
        self.awaited = Some(Box::new(Awaited { schema, offset, expected: Vec::new(), failure: None }));
    }

    /// Adds the schema of a later record to the next lookup.
    pub(super) fn expect(&mut self, schema: SchemaUse) {
        if let Some(awaited) = &mut self.awaited
            && awaited.schema != schema
            && awaited.expected.len() < EXPECTED_MAX
            && !awaited.expected.contains(&schema)
        {
            awaited.expected.push(schema);
        }
    }

    /// Called when the partition stops. It may continue with another record, or with other rules.
    pub(super) fn stop_waiting(&mut self) {
        self.awaited = None;
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.awaited.is_some()
    }

    /// Why the next record cannot be copied, if a lookup has failed.
    pub(super) fn hold_reason(&self) -> Option<&Reason> {
        self.awaited.as_ref()?.failure.as_ref().map(|(reason, _)| reason)
    }

    /// When the next lookup is due, unless that is at once.
    pub(super) fn timer(&self) -> Option<Instant> {
        match &self.awaited {
            _ if self.lookup.is_some() => None,
            Some(awaited) => awaited.failure.as_ref().map(|(_, retry_at)| *retry_at),
            None => self.confirm_at,
        }
    }

    /// The schemas to look up with this request id, if a lookup is due.
    pub(super) fn next_lookup(&mut self, id: RequestId, now: Instant) -> Option<Vec<SchemaUse>> {
        if self.lookup.is_some() || self.timer().is_some_and(|due_at| now < due_at) {
            return None;
        }
        let schemas = match &mut self.awaited {
            Some(awaited) => [awaited.schema].into_iter().chain(awaited.expected.drain(..)).collect(),
            None => {
                self.confirm_at.take()?;
                self.known.keys().copied().chain(self.binary_key.get()).collect()
            }
        };
        self.lookup = Some(id);
        Some(schemas)
    }

    pub(super) fn on_response(&mut self, LookupResponse { id, resolutions }: LookupResponse, now: Instant) {
        if self.lookup != Some(id) {
            return;
        }
        self.lookup = None;
        self.confirm_at.get_or_insert(now + CONFIRM_INTERVAL);
        if self.known.len() > KNOWN_MAX {
            self.known.clear();
        }
        for Resolution { schema, result } in resolutions {
            match result {
                Ok(Resolved::Id(target_id)) => {
                    self.known.insert(schema, target_id);
                    self.binary_key.get_mut().take_if(|key| is_same_field(*key, schema));
                    self.awaited.take_if(|awaited| awaited.schema == schema);
                }
                Ok(Resolved::BinaryKeys) => {
                    self.known.retain(|known, _| !is_same_field(*known, schema));
                    self.binary_key.set(Some(schema));
                    self.awaited.take_if(|awaited| awaited.schema == schema);
                }
                Err(error) => {
                    self.known.remove(&schema);
                    if let Some(awaited) = self.awaited.as_mut().filter(|awaited| awaited.schema == schema) {
                        let text =
                            format!("the {} at offset {} waits for its schema: {error}", schema.field, awaited.offset);
                        awaited.failure = Some((Reason::Waiting { text }, now + RETRY_BACKOFF));
                    }
                }
            }
        }
    }
}

fn is_same_field(one: SchemaUse, other: SchemaUse) -> bool {
    (one.field, one.mode) == (other.field, other.mode)
}

#[cfg(test)]
mod tests {
    use common::record_rules::IdMode;
    use kafka::error::{Error, ErrorKind};
    use kafka::transform::Field;

    use super::*;

    fn key(id: i32) -> SchemaUse {
        SchemaUse { field: Field::Key, id: SchemaId::Number(id), mode: IdMode::Keep }
    }

    /// Responds to the lookup that is due, which must be for this schema.
    fn respond(ids: &mut SchemaIds, schema: SchemaUse, result: Result<Resolved, Error>, now: Instant) {
        let id = RequestId(1);
        assert_eq!(ids.next_lookup(id, now), Some(vec![schema]));
        ids.on_response(LookupResponse { id, resolutions: vec![Resolution { schema, result }] }, now);
    }

    #[test]
    fn a_failed_lookup_holds_until_a_later_one_succeeds_and_a_lost_id_is_forgotten() {
        let failure = || Err(Error::new(ErrorKind::Other, "it is gone"));
        let now = Instant::now();
        let mut ids = SchemaIds::default();
        ids.wait_for(key(1), 7);
        respond(&mut ids, key(1), failure(), now);
        assert!(
            ids.hold_reason().unwrap().to_string().contains("the key at offset 7 waits for its schema: it is gone")
        );
        assert_eq!(ids.next_lookup(RequestId(2), now), None);

        respond(&mut ids, key(1), Ok(Resolved::Id(key(1).id)), now + RETRY_BACKOFF);
        assert!(!ids.is_waiting());
        assert_eq!(ids.get(key(1)), Some(key(1).id));

        respond(&mut ids, key(1), failure(), now + CONFIRM_INTERVAL);
        assert_eq!(ids.get(key(1)), None);
    }

    #[test]
    fn binary_keys_need_no_lookups_until_the_latest_one_has_a_schema() {
        let now = Instant::now();
        let mut ids = SchemaIds::default();
        ids.wait_for(key(1), 0);
        respond(&mut ids, key(1), Ok(Resolved::BinaryKeys), now);
        assert_eq!(ids.get(key(2)), Some(key(2).id));
        assert_eq!(ids.get(SchemaUse { field: Field::Value, ..key(3) }), None);

        respond(&mut ids, key(2), Ok(Resolved::Id(key(2).id)), now + CONFIRM_INTERVAL);
        assert_eq!(ids.get(key(3)), None);
    }
}
