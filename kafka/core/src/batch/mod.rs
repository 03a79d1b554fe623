//! Kafka's record batches (message format 2) as bytes. This module does no I/O.
//!
//! ```text
//!   Fetch response ── Batch::take ──> Batch ── Transactions: aborted and control batches are left out
//!                                       │
//!                  is_forwardable ──────┼────── otherwise: records ─> Builder ─> Batch
//!                                       v
//!                                 with_sequence ──> SequencedBatch ──> Produce request
//! ```
//!
//! A forwarded batch keeps its record section byte for byte. Only its header changes. The new checksum is derived from
//! the old one, so the target broker still detects records that were corrupted in transit.
//!
//! - A batch is *forwardable* if it can be produced without being rebuilt: it has data records, no offset gaps, and
//!   neither `LogAppendTime` nor a delete horizon.
//! - *Fillers* (empty records) and *markers* (transaction abort markers) use up target offsets where the source has no
//!   record to copy, so that offsets stay identical. `marker_epoch` is the coordinator epoch of such a marker.
//! - A `Footprint` estimates the disk space of a log at the target, including these markers.
//! - The *body* of a record is its encoded key, value and headers.
//!
//! Owns: the format, its checks, and the filtering of aborted and control batches.
//! Never does: decide what is copied, or in which order.

#[cfg(test)]
mod batch_test;
mod builder;
mod checksum;
mod codec;
mod filler;
mod footprint;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
mod header;
mod legacy;
pub(crate) mod records;
mod transactions;
pub mod varint;

use bytes::Bytes;

pub use builder::Builder;
pub use codec::Codec;
pub use filler::{FILLERS_MAX, fillers, marker_epoch};
pub use footprint::{Footprint, MARKER_BYTES};
#[cfg(any(test, feature = "fake"))]
pub(crate) use header::{APPEND_TIME, CONTROL, TRANSACTIONAL};
pub use header::{HEADER_BYTES, Header};
pub(crate) use records::DECOMPRESSED_BYTES_MAX;
pub use records::{RawRecord, Records, body};
pub use transactions::{Aborted, Transactions};

/// The error for a batch that is corrupt, or too large to be read.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the batch at offset {offset} is {}: {why}", if *.is_too_large { "too large" } else { "damaged" })]
pub struct Damaged {
    pub offset: i64,
    pub why: String,
    is_too_large: bool,
}

impl Damaged {
    pub fn new(offset: i64, why: impl ToString) -> Self {
        Self { offset, why: why.to_string(), is_too_large: false }
    }

    pub(crate) fn too_large(offset: i64, bytes_max: usize) -> Self {
        let why = format!("its decompressed records exceed the limit of {} MiB in memory", bytes_max.div_ceil(1 << 20));
        Self { offset, why, is_too_large: true }
    }
}

/// A complete batch.
#[derive(Clone, PartialEq, Debug)]
pub struct Batch {
    pub header: Header,
    /// The header and the records.
    bytes: Bytes,
}

/// The producer and the sequence number of a batch's first record. A broker accepts each sequence number of a producer
/// once, and only in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ProducerSequence {
    pub producer: i64,
    /// How many records of this producer precede the batch.
    pub sequence: u64,
}

impl ProducerSequence {
    /// The sequence number as brokers count it: after 2,147,483,647 follows 0 (`DefaultRecordBatch.incrementSequence`).
    pub fn wire_sequence(self) -> i32 {
        (self.sequence & i32::MAX as u64) as i32
    }

    /// Returns this sequence minus a nearby sequence from a batch header, allowing for the wrap-around.
    pub fn distance_from(self, wire_sequence: i32) -> i32 {
        // Extends the sign of a difference of 31 bits.
        self.wire_sequence().wrapping_sub(wire_sequence) << 1 >> 1
    }
}

/// A batch that is ready for a Produce request. The header is separate, so that it can change without a copy of the
/// records.
#[derive(Clone, PartialEq, Debug)]
pub struct SequencedBatch {
    pub header: [u8; HEADER_BYTES],
    /// The records as they are stored, perhaps compressed.
    pub records: Bytes,
}

impl SequencedBatch {
    /// The batch that the target receives. Copies the records.
    pub fn to_batch(&self) -> Batch {
        let bytes = Bytes::from([&self.header[..], &self.records].concat());
        Batch { header: Header::read(&bytes).expect("long enough"), bytes }
    }
}

impl Batch {
    /// Splits the first batch off `from`. Returns `None` if no complete batch is left: brokers may truncate the last
    /// batch of a Fetch response. Messages in the formats 0 and 1 are converted to a batch.
    pub fn take(from: &mut Bytes) -> Option<Result<Self, Damaged>> {
        let header::Prefix { base_offset: offset, size, format } = header::read_prefix(from)?;
        if format < 2 {
            return legacy::take(from);
        }
        let size = match usize::try_from(size) {
            Ok(size) if size >= HEADER_BYTES => size,
            _ => return Some(Err(Damaged::new(offset, format_args!("it cannot have {size} bytes")))),
        };
        if from.len() < size {
            return None;
        }
        let bytes = from.split_to(size);
        let header = Header::read(&bytes).expect("long enough");
        Some(Ok(Self { header, bytes }))
    }

    /// The header and the records, as they are stored.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The size in bytes.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Validates the checksum and the record count.
    ///
    /// # Errors
    /// If the checksum is wrong, or the record count does not fit the offset range.
    pub fn check(&self) -> Result<(), Damaged> {
        let Header { base_offset, records, last_offset_delta, checksum, .. } = self.header;
        let actual = checksum::of(&self.bytes[header::CHECKSUMMED_FROM..]);
        if actual != checksum {
            let why = format!("its checksum is {actual:08x} instead of {checksum:08x}");
            return Err(Damaged::new(base_offset, why));
        }
        if records < 0 || last_offset_delta < 0 || records > last_offset_delta.saturating_add(1) {
            let why = format!("it cannot have {records} records in {last_offset_delta} + 1 offsets");
            return Err(Damaged::new(base_offset, why));
        }
        Ok(())
    }

    /// The records, decompressed.
    ///
    /// # Errors
    /// If they cannot be decompressed.
    pub fn records(&self) -> Result<Records, Damaged> {
        self.records_within(DECOMPRESSED_BYTES_MAX)
    }

    /// Decompresses the records, with a limit for their decompressed size.
    ///
    /// # Errors
    /// If the records cannot be decompressed, or need more than `bytes_max`.
    pub fn records_within(&self, bytes_max: usize) -> Result<Records, Damaged> {
        Records::of(&self.header, self.bytes.slice(HEADER_BYTES..), bytes_max)
    }

    /// Calls `visit` with each record. Needs the memory of one record, however large the batch is after decompression.
    ///
    /// # Errors
    /// The first error that `visit` returns, or an error if a record cannot be read.
    pub fn each_record<E: From<Damaged>>(&self, visit: impl FnMut(RawRecord<'_>) -> Result<(), E>) -> Result<(), E> {
        records::each(&self.header, &self.bytes[HEADER_BYTES..], visit)
    }

    /// Whether the first record has a key.
    ///
    /// # Errors
    /// If its start cannot be read.
    pub fn first_has_key(&self) -> Result<bool, Damaged> {
        records::first_has_key(&self.header, &self.bytes[HEADER_BYTES..])
    }

    /// Copies the batch out of the buffer of its Fetch response, so that the buffer can be freed.
    pub fn detach(&mut self) {
        self.bytes = Bytes::copy_from_slice(&self.bytes);
    }

    /// Prepares a batch from a `Builder` for a Produce request without idempotence.
    pub fn without_sequence(&self) -> SequencedBatch {
        SequencedBatch { header: self.header.encode(), records: self.bytes.slice(HEADER_BYTES..) }
    }

    /// Prepares the batch for an idempotent Produce request, with the given producer id and base sequence. The batch
    /// must satisfy `Header::is_forwardable`.
    pub fn with_sequence(&self, sequence: ProducerSequence) -> SequencedBatch {
        let records = self.bytes.slice(HEADER_BYTES..);
        let old_header_checksum = checksum::of(&self.bytes[header::CHECKSUMMED_FROM..HEADER_BYTES]);
        let mut header = self.header.for_target(sequence).encode();
        let new_header_checksum = checksum::of(&header[header::CHECKSUMMED_FROM..]);
        let checksum =
            checksum::replace_prefix(self.header.checksum, old_header_checksum, new_header_checksum, records.len());
        header::write_checksum(&mut header, checksum);
        SequencedBatch { header, records }
    }
}
