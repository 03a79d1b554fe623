//! Which source batches a grant leaves out. After a switch, a partition has batches that must not be copied: late
//! copies at the new source, and the copies of the reverse route between stranded records. During a rolling switch,
//! these are the copies of the opposite route.

use serde::{Deserialize, Serialize};

use crate::origin_tag::OriginTag;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct BatchFilter {
    /// The batches of these producer ids are left out, from `from_offset` on. Needs the engine `batches`.
    pub producers: Vec<i64>,
    pub from_offset: i64,
    /// Nothing is copied from this offset on. It is between two batches.
    pub end_offset: Option<i64>,
    /// The batches with this tag are left out, at any offset.
    pub origin: Option<OriginTag>,
    /// These batches are left out too.
    pub copied_ahead: Vec<CopiedAhead>,
}

/// A consistent failover has copied the batches of this producer before this offset, although the target lacks earlier
/// records of others. They are not stranded.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct CopiedAhead {
    pub producer: i64,
    pub until: i64,
}

impl CopiedAhead {
    pub fn covers(all: &[Self], producer: i64, offset: i64) -> bool {
        all.iter().any(|copied| copied.producer == producer && offset < copied.until)
    }
}

impl BatchFilter {
    pub fn leaves_out(&self, producer: i64, base_offset: i64) -> bool {
        self.ends_before(base_offset)
            || self.origin.is_some_and(|origin| origin.is_on(producer))
            || base_offset >= self.from_offset && self.producers.contains(&producer)
            || CopiedAhead::covers(&self.copied_ahead, producer, base_offset)
    }

    pub fn ends_before(&self, offset: i64) -> bool {
        self.end_offset.is_some_and(|end| offset >= end)
    }
}
