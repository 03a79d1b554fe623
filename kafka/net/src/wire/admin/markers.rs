//! Checks whether a cluster accepts WriteTxnMarkers from this client, without writing a transaction marker.

use kafka_core::error::{Error, ErrorKind};
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{TopicName, WriteTxnMarkersRequest};

use super::pool::Pool;
use super::responses::{READ_TIMEOUT, check_code, deadline_after, omitted_error, str_bytes};

/// Sends a marker for a partition that cannot exist. A broker checks the permission before it looks for the partition.
pub(super) fn probe(pool: &Pool) -> Result<(), Error> {
    pool.versions(deadline_after(READ_TIMEOUT))?.of::<WriteTxnMarkersRequest>()?;
    let topic = WritableTxnMarkerTopic::default()
        .with_name(TopicName(str_bytes("replisome-marker-probe")))
        .with_partition_indexes(vec![i32::MAX]);
    let marker = WritableTxnMarker::default().with_topics(vec![topic]);
    let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
    let response = pool.request(None, |_| request.clone(), deadline_after(READ_TIMEOUT))?;
    let topics = response.markers.iter().flat_map(|marker| &marker.topics);
    let code = topics.flat_map(|topic| &topic.partitions).next().ok_or_else(omitted_error)?.error_code;
    let Err(error) = check_code(code) else { return Ok(()) };
    let kind = match error.kind {
        ErrorKind::UnknownTopic => return Ok(()),
        ErrorKind::ClusterDenied | ErrorKind::TopicDenied | ErrorKind::Unreachable => error.kind,
        _ => ErrorKind::Unsupported,
    };
    Err(Error::new(kind, format_args!("the broker refuses WriteTxnMarkers with error {code}: {error}")))
}
