//! Decodes Fetch responses of versions 5 to 13. The schema is Apache Kafka's
//! `clients/src/main/resources/common/message/FetchResponse.json`.
//!
//! `kafka-protocol` allocates an array before it reads the elements, so a corrupt length can exhaust the memory. For
//! other responses, `lengths.rs` prevents that with one limit for all lengths. That fails for Fetch, because a limit
//! that admits megabytes of records also admits arrays with millions of elements. With this decoder, memory grows only
//! with the bytes that were read.

use bytes::{Buf, Bytes, TryGetError};
use kafka_core::batch::Aborted;
use kafka_core::client::batches::Fetched;

use super::messages::{FETCH_WITH_TOPIC_IDS, IsolationLevel};

/// The first version with compact lengths and tagged fields.
const FLEXIBLE: i16 = 12;
/// The tag of the field that reports where the broker's log diverges from what the client has fetched.
const DIVERGING_EPOCH: usize = 0;

#[derive(Debug, Default)]
pub(super) struct DecodedFetch {
    pub throttle_time_ms: i32,
    pub error_code: i16,
    pub session_id: i32,
    pub partitions: Vec<PartitionResponse>,
}

/// The data of one partition in a Fetch response.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct PartitionResponse {
    /// The topic's name or id, as in the request.
    pub topic: Bytes,
    pub partition: i32,
    pub error_code: i16,
    pub log_start_offset: i64,
    pub last_stable_offset: i64,
    pub high_watermark: i64,
    pub aborted: Vec<Aborted>,
    /// The broker to read from instead (KIP-392).
    pub preferred_read_replica: Option<i32>,
    /// Whether the response has a diverging epoch, which means that the broker's log was truncated.
    pub has_diverging_epoch: bool,
    pub batches: Bytes,
}

impl PartitionResponse {
    /// The end of the readable offsets. A broker that does not support transactions may return no last stable offset.
    pub(super) fn end_offset(&self, isolation_level: IsolationLevel) -> i64 {
        let ends_at_last_stable = isolation_level == IsolationLevel::ReadCommitted && self.last_stable_offset >= 0;
        if ends_at_last_stable { self.last_stable_offset } else { self.high_watermark }
    }

    pub(super) fn into_fetched(self, isolation_level: IsolationLevel) -> Fetched {
        let last_stable_offset = self.end_offset(isolation_level);
        Fetched {
            batches: self.batches,
            aborted: self.aborted,
            log_start_offset: self.log_start_offset,
            last_stable_offset,
        }
    }
}

/// Why a response cannot be decoded.
struct DecodeError(String);

impl From<TryGetError> for DecodeError {
    fn from(error: TryGetError) -> Self {
        Self(error.to_string())
    }
}

struct Decoder {
    bytes: Bytes,
    version: i16,
}

impl DecodedFetch {
    /// Decodes the response to a request for this many partitions. The bytes start after the correlation id.
    pub(super) fn decode(bytes: Bytes, version: i16, partitions_max: usize) -> Result<Self, String> {
        Decoder { bytes, version }
            .response(partitions_max)
            .map_err(|DecodeError(reason)| format!("the response is damaged: {reason}"))
    }

    /// Whether a quota has kept the broker from reading any partition.
    pub(super) fn is_throttled(&self) -> bool {
        self.throttle_time_ms > 0 && self.partitions.is_empty()
    }
}

impl Decoder {
    fn response(&mut self, partitions_max: usize) -> Result<DecodedFetch, DecodeError> {
        self.tagged_fields(None)?;
        let mut response = DecodedFetch { throttle_time_ms: self.bytes.try_get_i32()?, ..DecodedFetch::default() };
        if self.version >= 7 {
            response.error_code = self.bytes.try_get_i16()?;
            response.session_id = self.bytes.try_get_i32()?;
        }
        for _ in 0..self.length()? {
            let length = match self.version {
                FETCH_WITH_TOPIC_IDS.. => size_of::<u128>(),
                FLEXIBLE => self.length()?,
                _ => self.bytes.try_get_u16()?.into(),
            };
            let topic = self.take(length)?;
            for _ in 0..self.length()? {
                if response.partitions.len() == partitions_max {
                    return Err(DecodeError("it has more partitions than its request".to_owned()));
                }
                response.partitions.push(self.partition(topic.clone())?);
            }
            self.tagged_fields(None)?;
        }
        Ok(response)
    }

    fn partition(&mut self, topic: Bytes) -> Result<PartitionResponse, DecodeError> {
        let mut data = PartitionResponse {
            topic,
            partition: self.bytes.try_get_i32()?,
            error_code: self.bytes.try_get_i16()?,
            high_watermark: self.bytes.try_get_i64()?,
            last_stable_offset: self.bytes.try_get_i64()?,
            log_start_offset: self.bytes.try_get_i64()?,
            ..PartitionResponse::default()
        };
        for _ in 0..self.length()? {
            data.aborted.push(Aborted { producer: self.bytes.try_get_i64()?, first_offset: self.bytes.try_get_i64()? });
            self.tagged_fields(None)?;
        }
        if self.version >= 11 {
            data.preferred_read_replica = Some(self.bytes.try_get_i32()?).filter(|broker| *broker >= 0);
        }
        let length = self.length()?;
        data.batches = self.take(length)?;
        if let Some(mut diverging) = self.tagged_fields(Some(DIVERGING_EPOCH))? {
            let _epoch = diverging.try_get_i32()?;
            let end = diverging.try_get_i64()?;
            data.has_diverging_epoch = end >= 0;
        }
        Ok(data)
    }

    /// The length of an array or of bytes. Null counts as empty.
    fn length(&mut self) -> Result<usize, DecodeError> {
        if self.version >= FLEXIBLE {
            return Ok(self.varint()?.saturating_sub(1));
        }
        match self.bytes.try_get_i32()? {
            -1 => Ok(0),
            length => length.try_into().map_err(|_| DecodeError(format!("it has the length {length}"))),
        }
    }

    /// Reads all tagged fields, and returns the wanted one.
    fn tagged_fields(&mut self, wanted: Option<usize>) -> Result<Option<Bytes>, DecodeError> {
        let mut found = None;
        let count = if self.version >= FLEXIBLE { self.varint()? } else { 0 };
        for _ in 0..count {
            let tag = self.varint()?;
            let length = self.varint()?;
            let value = self.take(length)?;
            if Some(tag) == wanted {
                found = Some(value);
            }
        }
        Ok(found)
    }

    fn varint(&mut self) -> Result<usize, DecodeError> {
        let mut number = 0;
        for shift in (0..32).step_by(7) {
            let byte = self.bytes.try_get_u8()?;
            number |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(DecodeError("it has a number of more than five bytes".to_owned()))
    }

    fn take(&mut self, requested: usize) -> Result<Bytes, TryGetError> {
        let available = self.bytes.len();
        if requested <= available {
            Ok(self.bytes.split_to(requested))
        } else {
            Err(TryGetError { requested, available })
        }
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_response::{
        AbortedTransaction, EpochEndOffset, FetchableTopicResponse, PartitionData,
    };
    use kafka_protocol::messages::{FetchRequest, FetchResponse};
    use kafka_protocol::protocol::{Encodable, StrBytes};

    use super::super::messages::Versioned;
    use super::*;

    /// A response with two partitions, written by another encoder.
    fn encoded(version: i16) -> Bytes {
        let aborted = AbortedTransaction::default().with_producer_id(7.into()).with_first_offset(3);
        let mut full = PartitionData::default().with_partition_index(i32::MAX).with_error_code(9);
        full = full.with_log_start_offset(1).with_last_stable_offset(5).with_high_watermark(6);
        full = full.with_aborted_transactions(Some(vec![aborted])).with_records(Some(vec![0xff; 300].into()));
        if version >= 11 {
            full = full.with_preferred_read_replica(2.into());
        }
        if version >= FLEXIBLE {
            full = full.with_diverging_epoch(EpochEndOffset::default().with_epoch(1).with_end_offset(4));
            full = full.with_unknown_tagged_field(10_000, vec![1].into());
        }
        let null = PartitionData::default().with_aborted_transactions(None).with_records(None);
        let topic = FetchableTopicResponse::default().with_topic(StrBytes::from("t").into());
        let response = FetchResponse::default().with_responses(vec![topic.with_partitions(vec![null, full])]);
        let mut bytes = vec![0; usize::from(version >= FLEXIBLE)];
        response.with_throttle_time_ms(8).encode(&mut bytes, version).unwrap();
        bytes.into()
    }

    #[test]
    fn each_version_is_read_as_another_encoder_writes_it() {
        for version in FetchRequest::SUPPORTED_VERSIONS.chain([FETCH_WITH_TOPIC_IDS]) {
            let response = DecodedFetch::decode(encoded(version), version, 2).unwrap();
            let expected = PartitionResponse {
                topic: if version == FETCH_WITH_TOPIC_IDS { vec![0; 16].into() } else { "t".into() },
                partition: i32::MAX,
                error_code: 9,
                log_start_offset: 1,
                last_stable_offset: 5,
                high_watermark: 6,
                aborted: vec![Aborted { producer: 7, first_offset: 3 }],
                preferred_read_replica: (version >= 11).then_some(2),
                has_diverging_epoch: version >= FLEXIBLE,
                batches: vec![0xff; 300].into(),
            };
            assert_eq!((response.throttle_time_ms, &response.partitions[1]), (8, &expected), "version {version}");
            assert!(
                response.partitions[0].batches.is_empty() && response.partitions[0].preferred_read_replica.is_none()
            );
        }
    }

    #[test]
    fn a_response_that_is_cut_off_or_has_too_many_partitions_is_refused() {
        for version in [6, 12] {
            let whole = encoded(version);
            assert!((0..whole.len() - 1).all(|end| DecodedFetch::decode(whole.slice(..end), version, 2).is_err()));
            assert!(DecodedFetch::decode(whole, version, 1).unwrap_err().contains("more partitions"));
        }
    }
}
