//! Handles bytes as the body of a record. For random tests and the fuzz targets.

use bytes::BytesMut;
use common::ids::{ClusterName, TopicName};
use common::reason::Side;
use common::record_rules::{IdMode, RecordFilter, RecordRules, RuleHistory, SchemaRules};

use super::{Outcome, Provenance, SchemaId, SchemaUse, Transform};
use crate::batch::RawRecord;

/// Transforms a record with all options.
///
/// # Panics
/// If its copy would be sent back, or would not be recognised.
pub fn body(body: &[u8]) {
    let topic = TopicName::new("t").expect("a valid name");
    let history = RuleHistory::constant(RecordRules {
        filter: RecordFilter { drop_header: vec!["h".to_owned()], ..RecordFilter::default() },
        schemas: SchemaRules { keys: Some(IdMode::Translate), values: Some(IdMode::Translate), ignored_ids: vec![7] },
    });
    let [there, back] = [["a", "b"], ["b", "a"]].map(|names| {
        let [source, target] = names.map(|name| ClusterName::new(name).expect("a valid name"));
        let provenance = Provenance { source, target, left_out: [].into() }.for_topic(&topic, &topic);
        Transform::new(Some(provenance), &history).expect("valid rules")
    });
    let target_ids = |schema: SchemaUse| match schema.id {
        SchemaId::Number(_) => Some(SchemaId::Number(9)),
        other => Some(other.blank()),
    };
    let record = RawRecord { offset: 0, timestamp_ms: 0, body };
    if let Ok(Outcome::Changed(copy)) = there.apply(&record, &target_ids, &mut BytesMut::new()) {
        assert_eq!(back.apply(&copy, &target_ids, &mut BytesMut::new()), Ok(Outcome::Skipped), "a copy has returned");
        assert_eq!(there.fingerprint(Side::Source, &record, false), there.fingerprint(Side::Target, &copy, false));
    }
}
