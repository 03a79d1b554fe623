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

use std::collections::BTreeMap;
use std::time::Duration;

use common::reason::Reason;
use kafka::client::batches::RequestId;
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
                self.known.keys().copied().collect()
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
        for Resolution { schema, target_id } in resolutions {
            match target_id {
                Ok(target_id) => {
                    self.known.insert(schema, target_id);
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
