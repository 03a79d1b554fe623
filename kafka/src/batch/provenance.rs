//! A record header with the clusters that a record came through. With it, routes in both directions can copy topics
//! with equal names.
//!
//! Its value is `west,east/orders`: the record was produced in `west`, was copied to `east`, and from there to the
//! topic `orders` that contains it now. No record is copied to a cluster that it came through, so every loop ends.
//!
//! Applications often pass headers on to the records that they write to other topics. The topic name in the header then
//! differs, which shows that these are new records.
//!
//! A *route* replicates topics from a source cluster to a target cluster.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::{BufMut, BytesMut};
use common::config::RouteConfig;
use common::ids::{ClusterName, TopicName};
use common::reason::Side;

use super::records::{field, put};
use super::{Batch, Builder, Codec, Damaged, RawRecord, varint};

const HEADER_NAME: &[u8] = b"replisome-provenance";

/// The settings of a route that decide which records it skips, and what it writes into the header.
#[derive(Clone, Debug)]
pub struct Provenance {
    pub source: ClusterName,
    pub target: ClusterName,
    /// The clusters whose records reach the target over other routes.
    pub left_out: BTreeSet<ClusterName>,
}

/// Adds the provenance header to the records of one topic.
#[derive(Clone, Debug)]
pub struct ProvenanceHeader {
    route: Provenance,
    source_topic: TopicName,
    target_topic: TopicName,
}

/// The parts of a record's body.
struct RecordParts<'a> {
    key_and_value: &'a [u8],
    header_count: i64,
    headers: &'a [u8],
    /// The last provenance header of the record.
    provenance: Option<ExistingHeader<'a>>,
}

/// A provenance header that a record already has.
struct ExistingHeader<'a> {
    /// The position of the whole header in `RecordParts::headers`.
    range: Range<usize>,
    value: &'a [u8],
}

impl Provenance {
    /// Returns `None` if the route adds no provenance header.
    pub fn of(route: &RouteConfig) -> Option<Self> {
        let left_out = route.left_out.clone()?;
        Some(Self { source: route.source.name.clone(), target: route.target.name.clone(), left_out })
    }

    pub fn for_topic(&self, source_topic: &TopicName, target_topic: &TopicName) -> ProvenanceHeader {
        ProvenanceHeader { route: self.clone(), source_topic: source_topic.clone(), target_topic: target_topic.clone() }
    }
}

impl ProvenanceHeader {
    /// Returns the source record with an updated provenance header, or `None` if the route must skip the record. The
    /// new body is written to `buffer`.
    ///
    /// # Errors
    /// If the record cannot be read.
    pub fn add_to<'a>(
        &self,
        record: &RawRecord<'_>,
        buffer: &'a mut BytesMut,
    ) -> Result<Option<RawRecord<'a>>, Damaged> {
        let parts = RecordParts::of(record)?;
        let path = parts.path(&self.source_topic);
        if path.is_some_and(|path| self.skips(path)) {
            return Ok(None);
        }
        let replaced_range = parts.provenance.as_ref().map_or(0..0, |header| header.range.clone());
        let path_prefix = path.map_or(["", ""], |path| [path, ","]);
        let value = [path_prefix[0], path_prefix[1], self.route.source.as_str(), "/", self.target_topic.as_str()];
        buffer.clear();
        buffer.put_slice(parts.key_and_value);
        varint::put(parts.header_count + i64::from(replaced_range.is_empty()), buffer);
        buffer.put_slice(&parts.headers[..replaced_range.start]);
        buffer.put_slice(&parts.headers[replaced_range.end..]);
        put(Some(HEADER_NAME), buffer);
        varint::put(value.iter().map(|part| part.len() as i64).sum(), buffer);
        for part in value.iter() {
            buffer.put_slice(part.as_bytes());
        }
        Ok(Some(RawRecord { offset: record.offset, timestamp_ms: record.timestamp_ms, body: buffer }))
    }

    /// Extracts the route's records from a batch of either cluster, so that both sides can be compared. Source records
    /// get the header that their copies must have. All records keep their offsets. Returns `None` if the batch has no
    /// record of the route.
    ///
    /// # Errors
    /// If the batch cannot be read.
    pub fn copies_in(&self, side: Side, batch: &Batch) -> Result<Option<Batch>, Damaged> {
        batch.check()?;
        let header = &batch.header;
        let mut builder = Builder::new(Codec::None);
        let mut buffer = BytesMut::new();
        for record in batch.records()?.iter() {
            let record = record?;
            let copy = match side {
                Side::Source => self.add_to(&record, &mut buffer)?,
                Side::Target => self.is_copy_from_source(&record)?.then_some(record),
            };
            if let Some(copy) = copy {
                let delta = i32::try_from(copy.offset.wrapping_sub(header.base_offset)).ok();
                let delta = delta.filter(|delta| (0..i32::MAX).contains(delta));
                builder.push_at(delta.ok_or_else(|| Damaged::new(header.base_offset, "an offset is invalid"))?, &copy);
            }
        }
        let built = (builder.count() > 0).then(|| builder.finish(header.base_offset, header.leader_epoch));
        built.transpose().map_err(|why| Damaged::new(header.base_offset, why))
    }

    /// Whether a record that came through the clusters in `path` would loop, or reaches the target over another route.
    fn skips(&self, path: &str) -> bool {
        let Provenance { source, target, left_out } = &self.route;
        let origin = path.split(',').next();
        path.split(',').any(|cluster| cluster == target.as_str() || cluster == source.as_str())
            || left_out.iter().any(|cluster| Some(cluster.as_str()) == origin)
    }

    /// Whether a record of the target came from the route's source.
    fn is_copy_from_source(&self, record: &RawRecord<'_>) -> Result<bool, Damaged> {
        let last = RecordParts::of(record)?.path(&self.target_topic).and_then(|path| path.rsplit(',').next());
        Ok(last == Some(self.route.source.as_str()))
    }
}

impl<'a> RecordParts<'a> {
    fn of(record: &RawRecord<'a>) -> Result<Self, Damaged> {
        Self::read(record.body).ok_or_else(|| Damaged::new(record.offset, "its record is cut off"))
    }

    fn read(body: &'a [u8]) -> Option<Self> {
        let mut remaining = body;
        let _key = field(&mut remaining)?;
        let _value = field(&mut remaining)?;
        let key_and_value = &body[..body.len() - remaining.len()];
        let header_count = varint::take(&mut remaining).filter(|count| *count >= 0)?;
        let headers = remaining;
        let mut provenance = None;
        for _ in 0..header_count {
            let start = headers.len() - remaining.len();
            let name = field(&mut remaining)??;
            let value = field(&mut remaining)?;
            if name == HEADER_NAME {
                provenance = Some(ExistingHeader {
                    range: start..headers.len() - remaining.len(),
                    value: value.unwrap_or_default(),
                });
            }
        }
        remaining.is_empty().then_some(Self { key_and_value, header_count, headers, provenance })
    }

    /// The clusters that a record of this topic came through. `None` if it was produced there.
    fn path(&self, topic: &TopicName) -> Option<&'a str> {
        str::from_utf8(self.provenance.as_ref()?.value).ok()?.strip_suffix(topic.as_str())?.strip_suffix('/')
    }
}

#[cfg(test)]
mod tests {
    use super::super::body;
    use super::*;
    use crate::record::{Header, Record};

    /// From topic `t` of cluster `b` to topic `u` of cluster `c`. The records of `x` take another route.
    fn provenance_header() -> ProvenanceHeader {
        let cluster = |name: &str| ClusterName::new(name).unwrap();
        let route = Provenance { source: cluster("b"), target: cluster("c"), left_out: [cluster("x")].into() };
        route.for_topic(&TopicName::new("t").unwrap(), &TopicName::new("u").unwrap())
    }

    fn body_with(headers: &[Header<'_>]) -> bytes::Bytes {
        body(&Record { offset: 0, leader_epoch: None, timestamp_ms: None, key: None, value: Some(b"value"), headers })
    }

    #[test]
    fn a_copy_names_its_clusters_and_returns_to_none_of_them() {
        let [first, last] = [b"1", b"2"].map(|name| Header { name, value: None });
        let mark = |value: &'static str| Header { name: HEADER_NAME, value: Some(value.as_bytes()) };
        for (given, expected) in [
            (None, Some("b/u")),
            (Some("a/t"), Some("a,b/u")),
            (Some("a,x/t"), Some("a,x,b/u")),
            (Some("cc/t"), Some("cc,b/u")),
            (Some("c/passed-on-from-t"), Some("b/u")),
            (Some("c/t"), None),
            (Some("a,c/t"), None),
            (Some("b,a/t"), None),
            (Some("x/t"), None),
        ] {
            let headers: Vec<_> = [Some(first), given.map(mark), Some(last)].into_iter().flatten().collect();
            let body = body_with(&headers);
            let mut buffer = BytesMut::new();
            let copy = provenance_header()
                .add_to(&RawRecord { offset: 7, timestamp_ms: 1, body: &body }, &mut buffer)
                .unwrap();
            let expected = expected.map(|value| body_with(&[first, last, mark(value)]));
            assert_eq!(copy, expected.as_ref().map(|body| RawRecord { offset: 7, timestamp_ms: 1, body }), "{given:?}");
        }
    }

    #[test]
    fn a_record_that_is_cut_off_is_an_error() {
        let body = body_with(&[Header { name: HEADER_NAME, value: Some(b"c/t") }]);
        for end in 0..body.len() {
            let record = RawRecord { offset: 0, timestamp_ms: 0, body: &body[..end] };
            assert!(provenance_header().add_to(&record, &mut BytesMut::new()).is_err(), "{end}");
        }
    }
}
