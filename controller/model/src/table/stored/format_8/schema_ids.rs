//! The schema ids in the copies of a topic.

use kafka_core::transform::{Field, SchemaId};
use proto::store as m;

use super::message::{Stored, damaged, enumerations, messages, required};
use crate::table::types::format::Unreadable;
use crate::table::types::schema_ids::{CopiedIds, IdPair, Validity};

messages! {
    CopiedIds as CopiedIds { pair, validity, until };
    IdPair as IdPair { field, source, target };
}

enumerations! {
    Field as RecordField { Key, Value }
    Validity as Validity { Valid, Wrong, Dismissed }
}

impl Stored<Vec<u8>> for SchemaId {
    fn store(&self) -> Vec<u8> {
        self.to_bytes()
    }

    fn load(bytes: Vec<u8>) -> Result<Self, Unreadable> {
        Self::from_bytes(&bytes).map_err(damaged)
    }
}
