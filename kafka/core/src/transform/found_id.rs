//! What looks like a schema id in a record, whatever the rules of its route are. For comparisons.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::body::Body;
use super::schema_id::{Field, PREFIX_BYTES, SchemaId, locate};
use crate::batch::{Damaged, RawRecord};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct FoundId {
    pub field: Field,
    pub id: SchemaId,
    /// Whether it begins a field of 8 bytes. Integers of that size look like ids from 16,777,216 on.
    pub may_be_integer: bool,
}

/// A record, split into its ids and the rest.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RecordIds {
    /// Of the key and of the value.
    pub ids: [Option<FoundId>; 2],
    /// A hash of the timestamp, and of the key and the value without their ids. A copy has that of its original.
    pub content: u64,
}

impl RecordIds {
    /// # Errors
    /// If the record cannot be read.
    pub fn of(record: &RawRecord<'_>) -> Result<Self, Damaged> {
        let body = Body::of(record)?;
        let (key_id, key) = split(&body, Field::Key);
        let (value_id, value) = split(&body, Field::Value);
        let mut hasher = DefaultHasher::new();
        (record.timestamp_ms, key, value).hash(&mut hasher);
        Ok(Self { ids: [key_id, value_id], content: hasher.finish() })
    }
}

/// The id of a field, and its data without the id.
pub(super) fn split<'a>(body: &Body<'a>, field: Field) -> (Option<FoundId>, Option<&'a [u8]>) {
    let data = if field == Field::Key { body.key } else { body.value };
    let Some((located, bytes)) = locate(body, field).zip(data) else { return (None, data) };
    let is_prefix = located.position == body.position_of(bytes) + 1;
    let found = FoundId { field, id: located.id, may_be_integer: is_prefix && bytes.len() == size_of::<i64>() };
    (Some(found), if is_prefix { bytes.get(PREFIX_BYTES..) } else { data })
}
