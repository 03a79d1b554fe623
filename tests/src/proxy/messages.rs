//! What the proxy changes within requests and responses.

use bytes::{Buf, Bytes};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use kafka_protocol::messages::{ProduceRequest, WriteTxnMarkersRequest};

// Where fields are in a batch (`DefaultRecordBatch`).
const LENGTH_AT: usize = 8;
const LEADER_EPOCH_AT: usize = 12;
const CHECKSUM_AT: usize = 17;
const ATTRIBUTES_AT: usize = 21;
const PRODUCER_AT: usize = 43;
const SEQUENCE_AT: usize = 53;
const RECORDS_AT: usize = 57;
/// By their numbers in the attributes.
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];

/// The header of a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Numbers {
    pub producer: i64,
    pub sequence: i32,
    pub records: i32,
    /// As in `compression.type`.
    pub codec: &'static str,
}

/// One of the `count` markers of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Marker {
    pub index: usize,
    pub count: usize,
}

/// The fields of a batch that become -1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Erased {
    /// The producer id, its epoch and the sequence.
    Producer,
    Sequence,
}

/// Takes the refused batches out of a request, and returns the responses to them.
pub(super) fn take_refused(
    request: &mut ProduceRequest,
    refuse: &mut impl FnMut(Numbers) -> Option<i16>,
) -> Vec<TopicProduceResponse> {
    let mut refused = Vec::new();
    for topic in &mut request.topic_data {
        topic.partition_data.retain(|data| {
            let batch = data.records.as_ref().expect("a batch");
            let numbers = Numbers {
                producer: batch.slice(PRODUCER_AT..).get_i64(),
                sequence: batch.slice(SEQUENCE_AT..).get_i32(),
                records: batch.slice(RECORDS_AT..).get_i32(),
                codec: CODECS[usize::from(batch.slice(ATTRIBUTES_AT..).get_u16() & 0b111)],
            };
            let Some(code) = refuse(numbers) else { return true };
            let partition = PartitionProduceResponse::default().with_index(data.index).with_base_offset(-1);
            let response = TopicProduceResponse::default().with_name(topic.name.clone()).with_topic_id(topic.topic_id);
            refused.push(response.with_partition_responses(vec![partition.with_error_code(code)]));
            false
        });
    }
    refused
}

/// The same for markers.
pub(super) fn take_refused_markers(
    request: &mut WriteTxnMarkersRequest,
    refuse: &mut impl FnMut(Marker) -> Option<i16>,
) -> Vec<WritableTxnMarkerResult> {
    let count = request.markers.len();
    let mut refused = Vec::new();
    for (index, marker) in std::mem::take(&mut request.markers).into_iter().enumerate() {
        let Some(code) = refuse(Marker { index, count }) else {
            request.markers.push(marker);
            continue;
        };
        let error = WritableTxnMarkerPartitionResult::default().with_error_code(code);
        let topics = marker.topics.iter().map(|topic| {
            let partitions = topic.partition_indexes.iter().map(|index| error.clone().with_partition_index(*index));
            WritableTxnMarkerTopicResult::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
        });
        let result = WritableTxnMarkerResult::default().with_producer_id(marker.producer_id);
        refused.push(result.with_topics(topics.collect()));
    }
    refused.dedup();
    refused
}

/// Erases fields of all whole batches, and corrects their checksums.
pub(super) fn erase(batches: &mut Option<Bytes>, fields: Erased) {
    let Some(batches) = batches else { return };
    let first_byte = match fields {
        Erased::Producer => PRODUCER_AT,
        Erased::Sequence => SEQUENCE_AT,
    };
    let mut bytes = batches.to_vec();
    let mut start = 0;
    while let Some(mut length) = batches.get(start + LENGTH_AT..start + LEADER_EPOCH_AT) {
        let end = start + LEADER_EPOCH_AT + length.get_u32() as usize;
        let Some(batch) = bytes.get_mut(start..end) else { break };
        batch[first_byte..RECORDS_AT].fill(0xFF);
        let checksum = crc32c(&batch[ATTRIBUTES_AT..]);
        batch[CHECKSUM_AT..ATTRIBUTES_AT].copy_from_slice(&checksum.to_be_bytes());
        start = end;
    }
    *batches = bytes.into();
}

fn crc32c(bytes: &[u8]) -> u32 {
    let step = |crc: u32, _| if crc & 1 == 1 { (crc >> 1) ^ 0x82F6_3B78 } else { crc >> 1 };
    !bytes.iter().fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), step))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_are_those_of_rfc_3720() {
        assert_eq!((crc32c(&[0; 32]), crc32c(&[0xFF; 32])), (0x8A91_36AA, 0x62A8_AB43));
    }
}
