//! The ids by which records name their schemas, and what workers report about them.

use std::collections::BTreeMap;
use std::fmt;

use uuid::Uuid;

use crate::id_ranges::IdRanges;
use crate::ids::TopicId;

/// How many pairs of ids are reported for a partition, and stored for a topic. A new schema every day for three years.
pub const PAIRS_MAX: usize = 1_024;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Field {
    Key,
    Value,
}

/// A translated id has the same variant as the original.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SchemaId {
    Number(i32),
    Guid(Uuid),
    /// An id in a header of Apicurio's own serializers. Confluent's API cannot resolve it.
    ApicurioHeader,
}

/// The id of an original, and that of its copy.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct IdPair {
    pub field: Field,
    pub source: SchemaId,
    pub target: SchemaId,
}

/// The ids in the copies that a worker has written to one partition, under one epoch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WrittenIds {
    pub target_topic_id: TopicId,
    /// The target offset before which the copies with each pair are.
    pub until: BTreeMap<IdPair, i64>,
    /// What looks like an id in the keys that were taken for binary data.
    pub passed_keys: IdRanges,
}

impl SchemaId {
    /// The id of the same variant that names no schema.
    #[must_use]
    pub fn blank(self) -> Self {
        match self {
            Self::Number(_) => Self::Number(0),
            Self::Guid(_) => Self::Guid(Uuid::nil()),
            Self::ApicurioHeader => self,
        }
    }

    /// An id of the same variant that stands for a hash, and that no registry assigns.
    #[must_use]
    pub fn placeholder(self, hash: u64) -> Self {
        match self {
            Self::Number(_) => Self::Number(hash as i32 | i32::MIN),
            Self::Guid(_) => Self::Guid(Uuid::from_u64_pair(0, hash)),
            Self::ApicurioHeader => self,
        }
    }

    pub fn to_bytes(self) -> Vec<u8> {
        match self {
            Self::Number(number) => number.to_be_bytes().to_vec(),
            Self::Guid(guid) => guid.as_bytes().to_vec(),
            Self::ApicurioHeader => Vec::new(),
        }
    }

    /// # Errors
    /// If no variant has this length.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, uuid::Error> {
        match <[u8; 4]>::try_from(bytes) {
            Ok(number) => Ok(Self::Number(i32::from_be_bytes(number))),
            Err(_) if bytes.is_empty() => Ok(Self::ApicurioHeader),
            Err(_) => Uuid::from_slice(bytes).map(Self::Guid),
        }
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
            Self::ApicurioHeader => f.write_str("in an Apicurio header"),
        }
    }
}

impl fmt::Display for Field {
    /// As in the subjects `TOPIC-key` and `TOPIC-value`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Key => "key",
            Self::Value => "value",
        })
    }
}

impl fmt::Display for IdPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}s with id {} (id {} at the source)", self.field, self.target, self.source)
    }
}
