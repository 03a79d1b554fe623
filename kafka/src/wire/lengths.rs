//! Refuses lengths that an answer cannot contain. `kafka-protocol` reserves memory for an array before it reads it, so one damaged
//! length would end the process.
//!
//! The library reads lengths with calls that it uses for no other large number:
//!
//! - In flexible versions (KIP-482), lengths are varints. It reads them with `try_get_u8`, like tags and booleans.
//! - In the other versions that this client uses, lengths are the only numbers with 32 bits.

use std::ops::Range;

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::buf::ByteBuf;

/// A length may exceed the rest of the answer by this much, because it can also be a tag.
const TAG_MAX: usize = u16::MAX as usize;
/// A varint has at most five bytes.
const SHIFT_MAX: u32 = 28;

/// The unread rest of an answer.
pub(super) struct Checked {
    bytes: Bytes,
    is_flexible: bool,
    /// The position of the next byte within its varint, in bits.
    shift: u32,
}

impl Checked {
    pub(super) fn new(bytes: Bytes, is_flexible: bool) -> Self {
        Self { bytes, is_flexible, shift: 0 }
    }

    fn check(&self, length: u64) -> Result<(), TryGetError> {
        let (requested, available) = (usize::try_from(length).unwrap_or(usize::MAX), self.bytes.len());
        if requested <= available + TAG_MAX { Ok(()) } else { Err(TryGetError { requested, available }) }
    }
}

impl Buf for Checked {
    fn remaining(&self) -> usize {
        self.bytes.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.bytes.chunk()
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
    }

    fn try_get_u8(&mut self) -> Result<u8, TryGetError> {
        let byte = self.bytes.try_get_u8()?;
        self.check(u64::from(byte & 0x7f) << self.shift)?;
        self.shift = if byte < 0x80 { 0 } else { (self.shift + 7).min(SHIFT_MAX) };
        Ok(byte)
    }

    fn try_get_i32(&mut self) -> Result<i32, TryGetError> {
        let number = self.bytes.try_get_i32()?;
        if !self.is_flexible {
            self.check(number.try_into().unwrap_or(0))?;
        }
        Ok(number)
    }
}

impl ByteBuf for Checked {
    fn peek_bytes(&mut self, range: Range<usize>) -> Bytes {
        self.bytes.slice(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.bytes.split_to(size)
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::{ApiVersionsRequest, FetchRequest, FetchResponse, ProduceRequest};
    use kafka_protocol::protocol::Encodable;

    use super::super::messages::{Versioned, answer};

    #[test]
    fn an_array_that_is_longer_than_its_answer_is_refused_before_it_is_read() {
        let flexible = answer::<ProduceRequest>(vec![0, 0x80, 0x80, 0x80, 0x80, 0x08].into()).unwrap_err();
        assert!(flexible.contains("requested 2147483648"), "{flexible}");
        let other = answer::<ApiVersionsRequest>(vec![0, 0, 0x7f, 0xff, 0xff, 0xff].into()).unwrap_err();
        assert!(other.contains("requested 2147483647"), "{other}");
    }

    #[test]
    fn large_numbers_long_records_and_unknown_tags_pass() {
        let partition =
            PartitionData::default().with_partition_index(i32::MAX).with_records(Some(vec![0xff; 3 << 20].into()));
        let topic = FetchableTopicResponse::default().with_partitions(vec![partition]);
        let sent =
            FetchResponse::default().with_responses(vec![topic]).with_unknown_tagged_field(10_000, vec![1].into());
        let mut bytes = vec![0];
        sent.encode(&mut bytes, FetchRequest::VERSION).unwrap();
        assert!(answer::<FetchRequest>(bytes.into()) == Ok(sent));
    }
}
