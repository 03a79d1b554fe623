//! The header of a batch (`org.apache.kafka.common.record.DefaultRecordBatch`).

use common::offset_syncs::is_computed;
use common::offsets::LeaderEpoch;

use super::{Codec, ProducerSequence};

/// The size of a header.
pub const HEADER_BYTES: usize = 61;
/// The checksum covers everything from this byte position on.
pub(super) const CHECKSUMMED_FROM: usize = 21;

const CHECKSUM_POSITION: usize = 17;
const MAGIC_POSITION: usize = 16;
/// The size of the base offset and the length field, which the length of a batch does not include.
pub(super) const LOG_OVERHEAD_BYTES: usize = 12;

// The attributes.
const CODEC_MASK: i16 = 0b111;
pub(crate) const APPEND_TIME: i16 = 1 << 3;
pub(crate) const TRANSACTIONAL: i16 = 1 << 4;
pub(crate) const CONTROL: i16 = 1 << 5;
const DELETE_HORIZON: i16 = 1 << 6;

/// The fields of a header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Header {
    pub base_offset: i64,
    /// The size of the whole batch in bytes.
    pub size: u32,
    /// The epoch of the leader that appended the batch; -1 if unknown.
    pub leader_epoch: i32,
    /// The message format version, which Kafka calls the magic byte.
    pub format: i8,
    pub checksum: u32,
    pub attributes: i16,
    /// The last offset, counted from the first one.
    pub last_offset_delta: i32,
    pub base_timestamp: i64,
    pub max_timestamp: i64,
    /// The producer id; -1 without idempotence.
    pub producer: i64,
    pub producer_epoch: i16,
    pub base_sequence: i32,
    /// The number of records.
    pub records: i32,
}

/// The leading fields that all message formats have at the same positions.
pub(super) struct Prefix {
    pub base_offset: i64,
    /// The size of the whole batch in bytes. It is not validated.
    pub size: i64,
    pub format: i8,
}

/// Reads the prefix of the first batch. Returns `None` if `bytes` is too short.
pub(super) fn read_prefix(bytes: &[u8]) -> Option<Prefix> {
    let base_offset = i64::from_be_bytes(*bytes.first_chunk()?);
    let length = i32::from_be_bytes(*bytes.get(8..)?.first_chunk()?);
    let format = *bytes.get(MAGIC_POSITION)? as i8;
    Some(Prefix { base_offset, size: i64::from(length) + LOG_OVERHEAD_BYTES as i64, format })
}

pub(super) fn write_checksum(header: &mut [u8; HEADER_BYTES], checksum: u32) {
    header[CHECKSUM_POSITION..CHECKSUMMED_FROM].copy_from_slice(&checksum.to_be_bytes());
}

impl Header {
    /// Reads a header. The records after it may be truncated. Returns `None` if the header is incomplete or in an older
    /// format.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let Prefix { base_offset, size, format } = read_prefix(bytes)?;
        let mut remaining = bytes.get(..HEADER_BYTES)?.get(LOG_OVERHEAD_BYTES..)?;
        let mut read_field = |count: usize| {
            let (field, tail) = remaining.split_at(count);
            remaining = tail;
            field.iter().fold(0u64, |value, byte| value << 8 | u64::from(*byte))
        };
        let leader_epoch = read_field(4) as i32;
        let _format = read_field(1);
        let checksum = read_field(4) as u32;
        let attributes = read_field(2) as i16;
        let last_offset_delta = read_field(4) as i32;
        let base_timestamp = read_field(8) as i64;
        let max_timestamp = read_field(8) as i64;
        let producer = read_field(8) as i64;
        let producer_epoch = read_field(2) as i16;
        let base_sequence = read_field(4) as i32;
        let records = read_field(4) as i32;
        (format >= 2).then_some(Self {
            base_offset,
            size: u32::try_from(size).ok()?,
            leader_epoch,
            format,
            checksum,
            attributes,
            last_offset_delta,
            base_timestamp,
            max_timestamp,
            producer,
            producer_epoch,
            base_sequence,
            records,
        })
    }

    pub(crate) fn encode(&self) -> [u8; HEADER_BYTES] {
        let length = i32::try_from(self.size as usize - LOG_OVERHEAD_BYTES).expect("a batch is smaller than 2 GiB");
        let mut header = [0; HEADER_BYTES];
        let mut remaining = &mut header[..];
        let mut write = |field: &[u8]| {
            let (destination, tail) = std::mem::take(&mut remaining).split_at_mut(field.len());
            destination.copy_from_slice(field);
            remaining = tail;
        };
        write(&self.base_offset.to_be_bytes());
        write(&length.to_be_bytes());
        write(&self.leader_epoch.to_be_bytes());
        write(&self.format.to_be_bytes());
        write(&self.checksum.to_be_bytes());
        write(&self.attributes.to_be_bytes());
        write(&self.last_offset_delta.to_be_bytes());
        write(&self.base_timestamp.to_be_bytes());
        write(&self.max_timestamp.to_be_bytes());
        write(&self.producer.to_be_bytes());
        write(&self.producer_epoch.to_be_bytes());
        write(&self.base_sequence.to_be_bytes());
        write(&self.records.to_be_bytes());
        header
    }

    /// Returns the header for producing these records to the target: idempotent, and outside of any transaction.
    pub(super) fn for_target(&self, sequence: ProducerSequence) -> Self {
        Self {
            base_offset: 0,
            leader_epoch: -1,
            attributes: self.attributes & CODEC_MASK,
            producer: sequence.producer,
            producer_epoch: 0,
            base_sequence: sequence.wire_sequence(),
            ..*self
        }
    }

    /// The epoch of the leader that appended the batch, if known.
    pub fn known_leader_epoch(&self) -> Option<LeaderEpoch> {
        (self.leader_epoch >= 0).then_some(LeaderEpoch(self.leader_epoch))
    }

    /// The offset after the last offset of the batch.
    pub fn next_offset(&self) -> i64 {
        self.base_offset.saturating_add(i64::from(self.last_offset_delta)).saturating_add(1)
    }

    /// The codec's number, as in the attributes.
    pub(super) fn codec_id(&self) -> i16 {
        self.attributes & CODEC_MASK
    }

    /// The codec, if it is known.
    pub fn codec(&self) -> Option<Codec> {
        Codec::from_id(self.codec_id())
    }

    /// Whether this is a control batch, which holds a commit or abort marker.
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// Whether the batch has a positive sequence and a producer id that Replisome has computed, without InitProducerId.
    /// A broker that does not store sequences returns -1 or 0.
    pub fn has_computed_sequence(&self) -> bool {
        is_computed(self.producer) && self.base_sequence > 0
    }

    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// Whether the timestamp type is `LogAppendTime`. Consumers then see `max_timestamp` for each record.
    pub fn has_append_time(&self) -> bool {
        self.attributes & APPEND_TIME != 0
    }

    /// Whether each offset of the batch has its record. Compaction leaves gaps.
    pub fn is_gapless(&self) -> bool {
        self.records == self.last_offset_delta.saturating_add(1)
    }

    /// Whether the record section can be produced to the target unchanged.
    ///
    /// A batch with offset gaps must be rebuilt, because brokers reject it (`LogValidator.validateBatch`). So must a
    /// batch with `LogAppendTime` or a delete horizon (KIP-534): the meaning of its timestamps depends on attributes
    /// that a producer cannot set.
    pub fn is_forwardable(&self) -> bool {
        self.records > 0 && self.is_gapless() && self.attributes & (APPEND_TIME | CONTROL | DELETE_HORIZON) == 0
    }
}
