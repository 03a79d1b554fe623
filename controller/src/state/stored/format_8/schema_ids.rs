//! The schema ids in the copies of a topic.

use kafka::transform::{Field, SchemaId};
use proto::store as m;

use super::message::{Stored, damaged, enumerations, messages, required};
use crate::state::types::format::Unreadable;
use crate::state::types::schema_ids::{CopiedIds, IdPair, Validity};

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
        match self {
            Self::Number(number) => number.to_be_bytes().to_vec(),
            Self::Guid(guid) => guid.as_bytes().to_vec(),
            Self::ApicurioHeader => Vec::new(),
        }
    }

    fn load(bytes: Vec<u8>) -> Result<Self, Unreadable> {
        match <[u8; 4]>::try_from(bytes.as_slice()) {
            Ok(number) => Ok(Self::Number(i32::from_be_bytes(number))),
            Err(_) if bytes.is_empty() => Ok(Self::ApicurioHeader),
            Err(_) => uuid::Uuid::from_slice(&bytes).map(Self::Guid).map_err(damaged),
        }
    }
}
