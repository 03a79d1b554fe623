//! Decides which schemas of one partition are looked up, and when. It does no I/O.
//!
//! ```text
//!            a record has                          the lookup fails
//!   Ready ── another schema ──> Waiting ─────────────────────────────> Held ──┐ the lookup
//!     ^                            │                                    │ ^───┘ is repeated
//!     └────────────────────────────┴──────── the lookup succeeds ───────┘
//! ```
//!
//! A registry can lose its schemas. So the ids in use are confirmed while the partition copies, and the others expire.

use std::time::Duration;

use common::reason::Reason;
use kafka_core::client::batches::RequestId;
use kafka_core::client::schemas::Resolved;
use kafka_core::transform::{SchemaId, SchemaUse};
use tokio::time::Instant;

use super::binary_keys::BinaryKeys;
use super::known_ids::KnownIds;
use crate::schemas::{LookupResponse, Resolution};

/// The delay before a failed lookup is repeated.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// How often the known ids are confirmed.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(30);
/// How many schemas of later records are looked up together with the one that the partition waits for.
const EXPECTED_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct SchemaIds {
    pub known: KnownIds,
    pub binary_keys: BinaryKeys,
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
    /// `copied_offset` is the source offset of the record, if it is about to be copied.
    pub(super) fn get(&self, schema: SchemaUse, copied_offset: Option<i64>) -> Option<SchemaId> {
        let unchanged = || self.binary_keys.pass(schema.kept_key_id()?).then_some(schema.id);
        self.known.get(schema, copied_offset).or_else(unchanged)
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
        let schemas: Vec<SchemaUse> = match &mut self.awaited {
            Some(awaited) => [awaited.schema].into_iter().chain(awaited.expected.drain(..)).collect(),
            None => {
                self.confirm_at.take()?;
                self.known.expire_unused().chain(self.binary_keys.due()).collect()
            }
        };
        if schemas.is_empty() {
            return None;
        }
        self.lookup = Some(id);
        Some(schemas)
    }

    /// Returns a warning if a schema has got another id at the target, or cannot follow its keys.
    pub(super) fn on_response(
        &mut self,
        LookupResponse { id, resolutions }: LookupResponse,
        now: Instant,
    ) -> Option<String> {
        if self.lookup != Some(id) {
            return None;
        }
        let mut warning = None;
        self.lookup = None;
        self.confirm_at.get_or_insert(now + CONFIRM_INTERVAL);
        for Resolution { schema, result } in resolutions {
            if let Ok(resolved) = &result {
                self.awaited.take_if(|awaited| awaited.schema == schema);
                if self.binary_keys.on_resolved(schema, resolved) {
                    self.confirm_at = Some(now + RETRY_BACKOFF);
                }
            }
            match result {
                Ok(Resolved::Id(target_id)) => {
                    if let Some(lost_id) = self.known.insert(schema, target_id) {
                        warning = Some(format!(
                            "the target's schema registry has lost id {lost_id}, so consumers cannot decode earlier \
                             copies with it, or misread them; its schema now has id {target_id}; copy the topic again"
                        ));
                    }
                }
                Ok(Resolved::BinaryKeys(_)) => self.known.expire(schema),
                Err(error) => {
                    warning = self.binary_keys.on_error(schema, &error).or(warning);
                    self.known.expire(schema);
                    if let Some(awaited) = self.awaited.as_mut().filter(|awaited| awaited.schema == schema) {
                        let text =
                            format!("the {} at offset {} waits for its schema: {error}", schema.field, awaited.offset);
                        awaited.failure = Some((Reason::Waiting { text }, now + RETRY_BACKOFF));
                    }
                }
            }
        }
        warning
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use common::offset_syncs::OffsetSync;
    use common::schema_id::IdPair;
    use kafka_core::client::schemas::KeyIds;
    use kafka_core::error::{Error, ErrorKind};
    use kafka_core::transform::Field;

    use super::*;

    fn key(id: i32) -> SchemaUse {
        SchemaUse::kept_key(id)
    }

    /// Responds to the lookup that is due, which must be for this schema.
    fn respond(
        ids: &mut SchemaIds,
        schema: SchemaUse,
        result: Result<Resolved, Error>,
        now: Instant,
    ) -> Option<String> {
        let id = RequestId(1);
        assert_eq!(ids.next_lookup(id, now), Some(vec![schema]));
        ids.on_response(LookupResponse { id, resolutions: vec![Resolution { schema, result }] }, now)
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
        assert_eq!(ids.get(key(1), None), Some(key(1).id));

        respond(&mut ids, key(1), failure(), now + CONFIRM_INTERVAL);
        assert_eq!(ids.get(key(1), None), None);
    }

    #[test]
    fn an_unused_id_expires_without_a_request_and_a_changed_one_is_reported() {
        let now = Instant::now();
        let mut ids = SchemaIds::default();
        ids.wait_for(key(1), 0);
        assert_eq!(respond(&mut ids, key(1), Ok(Resolved::Id(SchemaId::Number(6))), now), None);
        assert_eq!(ids.next_lookup(RequestId(2), now + CONFIRM_INTERVAL), None);
        assert_eq!((ids.get(key(1), None), ids.timer()), (None, None));

        ids.wait_for(key(1), 1);
        let warning = respond(&mut ids, key(1), Ok(Resolved::Id(SchemaId::Number(2))), now + CONFIRM_INTERVAL);
        assert!(warning.unwrap().contains("has lost id 6"));
    }

    #[test]
    fn only_keys_in_the_index_wait_and_a_newer_schema_follows_its_keys() {
        let index = |ids: &[i32]| Ok(Resolved::BinaryKeys(KeyIds::new(ids.iter().copied().collect())));
        let now = Instant::now();
        let mut ids = SchemaIds::default();
        ids.wait_for(key(1), 0);
        respond(&mut ids, key(1), index(&[3]), now);
        assert_eq!(ids.get(key(4), None), Some(key(4).id));
        assert_eq!(ids.get(SchemaUse { field: Field::Value, ..key(4) }, None), None);
        assert_eq!(ids.get(key(3), None), None);
        assert_eq!(ids.binary_keys.passed().ranges(), [[4, 4]]);

        respond(&mut ids, key(1), index(&[3, 4, 5]), now + CONFIRM_INTERVAL);
        let due = ids.next_lookup(RequestId(2), now + CONFIRM_INTERVAL + RETRY_BACKOFF);
        assert_eq!(due, Some(vec![key(4), key(1)]));
    }

    #[test]
    fn passed_keys_are_still_followed_after_the_key_that_renews_the_index_has_got_a_schema() {
        let index = |ids: &[i32]| Ok(Resolved::BinaryKeys(KeyIds::new(ids.iter().copied().collect())));
        let mut now = Instant::now();
        let mut ids = SchemaIds::default();
        ids.wait_for(key(12), 0);
        respond(&mut ids, key(12), index(&[]), now);
        assert_eq!(ids.get(key(11), None), Some(key(11).id));

        now += CONFIRM_INTERVAL;
        respond(&mut ids, key(12), Ok(Resolved::Id(key(12).id)), now);
        now += RETRY_BACKOFF;
        respond(&mut ids, key(i32::MAX), index(&[11, 12]), now);
        assert_eq!(ids.next_lookup(RequestId(2), now + RETRY_BACKOFF), Some(vec![key(11), key(i32::MAX)]));
    }

    #[test]
    fn a_pair_is_reported_from_its_first_acknowledged_copy_on_even_if_its_id_changes() {
        let now = Instant::now();
        let acked = |source: i64| OffsetSync { source, sequence: 0, target: source + 100 };
        let mut ids = SchemaIds::default();
        ids.wait_for(key(1), 5);
        respond(&mut ids, key(1), Ok(Resolved::Id(SchemaId::Number(6))), now);
        ids.get(key(1), Some(5));
        ids.get(key(1), Some(8));
        assert!(ids.known.written(acked(5)).is_empty());
        respond(&mut ids, key(1), Ok(Resolved::Id(SchemaId::Number(2))), now + CONFIRM_INTERVAL);
        let pair = IdPair { field: Field::Key, source: key(1).id, target: SchemaId::Number(6) };
        for (source, until) in [(6, 106), (9, 109), (50, 109)] {
            assert_eq!(ids.known.written(acked(source)), BTreeMap::from([(pair, until)]));
        }
    }
}
