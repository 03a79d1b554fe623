//! Builds a batch from records of other batches.

use bytes::{BufMut, BytesMut};

use super::header::{APPEND_TIME, CHECKSUMMED_FROM, HEADER_BYTES, Header, write_checksum};
use super::{Batch, Codec, RawRecord, checksum, codec, varint};

/// A finished batch keeps at most this share of unused capacity, which the memory budgets do not count.
const SPARE_CAPACITY_DIVISOR: usize = 16;

/// A batch under construction.
#[derive(Debug)]
pub struct Builder {
    codec: Codec,
    /// Space for the header, then the records. So an uncompressed batch needs no further copy.
    buffer: BytesMut,
    count: i32,
    /// The offset after the last record, counted from the first one.
    next_offset_delta: i32,
    base_timestamp: i64,
    max_timestamp: i64,
}

impl Builder {
    pub fn new(codec: Codec) -> Self {
        let buffer = BytesMut::zeroed(HEADER_BYTES);
        Self { codec, buffer, count: 0, next_offset_delta: 0, base_timestamp: 0, max_timestamp: i64::MIN }
    }

    /// Allocates for a batch of this size before compression.
    pub fn reserve(&mut self, size: usize) {
        self.buffer.reserve(size.saturating_sub(self.buffer.len()));
    }

    /// Appends a record at the next offset. The record's own offset is ignored.
    pub fn push(&mut self, record: &RawRecord<'_>) {
        self.push_at(self.next_offset_delta, record);
    }

    /// Appends a record at the given distance from the base offset.
    pub(crate) fn push_at(&mut self, offset_delta: i32, record: &RawRecord<'_>) {
        let RawRecord { timestamp_ms, body, .. } = *record;
        if self.count == 0 {
            self.base_timestamp = timestamp_ms;
        }
        self.max_timestamp = self.max_timestamp.max(timestamp_ms);
        let timestamp_delta = timestamp_ms.wrapping_sub(self.base_timestamp);
        self.next_offset_delta = offset_delta + 1;
        let offset_delta = i64::from(offset_delta);
        let size = 1 + varint::size(timestamp_delta) + varint::size(offset_delta) + body.len();
        varint::put(size as i64, &mut self.buffer);
        // The attributes of a record are unused.
        self.buffer.put_u8(0);
        varint::put(timestamp_delta, &mut self.buffer);
        varint::put(offset_delta, &mut self.buffer);
        self.buffer.put_slice(body);
        self.count += 1;
    }

    /// The size of the batch before compression.
    pub fn size(&self) -> usize {
        self.buffer.len()
    }

    /// The number of records.
    pub fn count(&self) -> u32 {
        self.count.unsigned_abs()
    }

    /// Compresses the records and builds the batch. Panics if it has no records.
    ///
    /// # Errors
    /// If the codec fails.
    pub fn finish(self, base_offset: i64, leader_epoch: i32) -> Result<Batch, String> {
        self.finish_with_header(base_offset, leader_epoch, |_| ())
    }

    /// Builds the batch with the base offset, the leader epoch, the producer id and the timestamp type of another one.
    pub(crate) fn finish_like(self, other: &Header) -> Result<Batch, String> {
        self.finish_with_header(other.base_offset, other.leader_epoch, |header| {
            header.attributes |= other.attributes & APPEND_TIME;
            header.producer = other.producer;
        })
    }

    /// Builds the batch like `finish`, but lets `edit_header` edit the header before the checksum is computed.
    ///
    /// # Errors
    /// If the codec fails.
    pub fn finish_with_header(
        self,
        base_offset: i64,
        leader_epoch: i32,
        edit_header: impl FnOnce(&mut Header),
    ) -> Result<Batch, String> {
        assert!(self.count > 0, "a batch has records");
        let mut bytes = with_compressed_records(self.buffer, self.codec)?;
        let mut header = Header {
            base_offset,
            size: bytes.len().try_into().map_err(|_| "a batch has less than 4 GiB".to_owned())?,
            leader_epoch,
            format: 2,
            checksum: 0,
            attributes: self.codec.id(),
            last_offset_delta: self.next_offset_delta - 1,
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer: -1,
            producer_epoch: -1,
            base_sequence: -1,
            records: self.count,
        };
        edit_header(&mut header);
        bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
        let checksum = checksum::of(&bytes[CHECKSUMMED_FROM..]);
        write_checksum((&mut bytes[..HEADER_BYTES]).try_into().expect("just written"), checksum);
        Ok(Batch { header: Header { checksum, ..header }, bytes: bytes.freeze() })
    }
}

/// Both buffers begin with space for the header.
fn with_compressed_records(buffer: BytesMut, codec: Codec) -> Result<BytesMut, String> {
    if codec == Codec::None && buffer.capacity() - buffer.len() <= buffer.len() / SPARE_CAPACITY_DIVISOR {
        return Ok(buffer);
    }
    let records = codec::compress(codec, buffer.freeze().slice(HEADER_BYTES..))?;
    let mut bytes = BytesMut::with_capacity(HEADER_BYTES + records.len());
    bytes.put_bytes(0, HEADER_BYTES);
    bytes.put_slice(&records);
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reservation_changes_no_byte_and_leaves_little_unused_capacity() {
        let build = |size| {
            let mut builder = Builder::new(Codec::None);
            builder.reserve(size);
            builder.push(&RawRecord { offset: 0, timestamp_ms: 1, body: &[7; 1_000] });
            builder.finish(0, 0).unwrap().bytes
        };
        let expected = build(0);
        for size in [expected.len() - 1, expected.len(), expected.len() + 10, 1 << 20] {
            let bytes = build(size);
            assert_eq!(bytes, expected, "{size}");
            let capacity = bytes.try_into_mut().unwrap().capacity();
            assert!(capacity <= expected.len() + expected.len() / SPARE_CAPACITY_DIVISOR, "{size}: {capacity}");
        }
    }
}
