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

use bytes::{BufMut, BytesMut};
use common::config::RouteConfig;
use common::ids::{ClusterName, TopicName};

use super::body::{Body, Header};
use crate::batch::records::put;
use crate::batch::varint;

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
    /// Whether a source record would loop, or reaches the target over another route.
    pub(super) fn skips(&self, body: &Body<'_>) -> bool {
        let Some(path) = path(body, &self.source_topic) else { return false };
        let Provenance { source, target, left_out } = &self.route;
        let origin = path.split(',').next();
        path.split(',').any(|cluster| cluster == target.as_str() || cluster == source.as_str())
            || left_out.iter().any(|cluster| Some(cluster.as_str()) == origin)
    }

    /// Appends the body of a source record to `buffer`, with an updated provenance header as its last header.
    pub(super) fn add_to(&self, body: &Body<'_>, buffer: &mut BytesMut) {
        let replaced_position = last_header(body).map(|header| body.position_of(header.encoded));
        let path_prefix = path(body, &self.source_topic).map_or(["", ""], |path| [path, ","]);
        let value = [path_prefix[0], path_prefix[1], self.route.source.as_str(), "/", self.target_topic.as_str()];
        buffer.put_slice(body.encoded_key_and_value);
        varint::put(body.header_count + i64::from(replaced_position.is_none()), buffer);
        for header in body.headers().filter(|header| Some(body.position_of(header.encoded)) != replaced_position) {
            buffer.put_slice(header.encoded);
        }
        put(Some(HEADER_NAME), buffer);
        varint::put(value.iter().map(|part| part.len() as i64).sum(), buffer);
        for part in value.iter() {
            buffer.put_slice(part.as_bytes());
        }
    }

    /// Whether a record of the target came from the route's source.
    pub(super) fn is_copy_from_source(&self, body: &Body<'_>) -> bool {
        path(body, &self.target_topic).and_then(|path| path.rsplit(',').next()) == Some(self.route.source.as_str())
    }
}

fn last_header<'a>(body: &Body<'a>) -> Option<Header<'a>> {
    body.headers().filter(|header| header.name == HEADER_NAME).last()
}

/// The clusters that a record of this topic came through. `None` if it was produced there.
fn path<'a>(body: &Body<'a>, topic: &TopicName) -> Option<&'a str> {
    str::from_utf8(last_header(body)?.value?).ok()?.strip_suffix(topic.as_str())?.strip_suffix('/')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{RawRecord, body};
    use crate::record::{Header, Record};
    use crate::transform::{Outcome, Transform};

    /// From topic `t` of cluster `b` to topic `u` of cluster `c`. The records of `x` take another route.
    fn transform() -> Transform {
        let cluster = |name: &str| ClusterName::new(name).unwrap();
        let route = Provenance { source: cluster("b"), target: cluster("c"), left_out: [cluster("x")].into() };
        let header = route.for_topic(&TopicName::new("t").unwrap(), &TopicName::new("u").unwrap());
        Transform::new(Some(header), &Default::default()).unwrap()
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
            let copy =
                transform().apply(&RawRecord { offset: 7, timestamp_ms: 1, body: &body }, &|_| None, &mut buffer);
            let expected = expected.map(|value| body_with(&[first, last, mark(value)]));
            let expected = expected.as_ref().map(|body| RawRecord { offset: 7, timestamp_ms: 1, body });
            assert_eq!(copy, Ok(expected.map_or(Outcome::Skipped, Outcome::Changed)), "{given:?}");
        }
    }

    #[test]
    fn a_record_that_is_cut_off_is_an_error() {
        let body = body_with(&[Header { name: HEADER_NAME, value: Some(b"c/t") }]);
        for end in 0..body.len() {
            let record = RawRecord { offset: 0, timestamp_ms: 0, body: &body[..end] };
            assert!(transform().apply(&record, &|_| None, &mut BytesMut::new()).is_err(), "{end}");
        }
    }
}
