//! Rejects impossible lengths in responses. `kafka-protocol` allocates an array before it reads the elements, so one
//! corrupt length would abort the process.
//!
//! So the library decodes from a wrapper of the buffer, which checks each value that may be a length:
//!
//! - In flexible versions (KIP-482), lengths are varints. They are read with `try_get_u8`, like tags and booleans.
//! - In the other versions, lengths of arrays and bytes have 32 bits, like ports and ids. The response is first read
//!   with a negative number in place of each large one, which fails only if that is a length. If it succeeds, the
//!   unchanged response is decoded.

use std::ops::Range;

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::Decodable;
use kafka_protocol::protocol::buf::ByteBuf;

/// A value may exceed the remaining bytes by this much, because it may be the tag of a tagged field and not a length.
const TAG_MAX: usize = u16::MAX as usize;
/// A varint has at most five bytes.
const VARINT_SHIFT_MAX: u32 = 28;
/// A value that is neither a valid length nor null (-1).
const INVALID_LENGTH: i32 = -2;

/// Decodes a response in which no length may exceed `length_max`.
pub(super) fn decode<T: Decodable>(
    mut bytes: Bytes,
    version: i16,
    is_flexible: bool,
    length_max: usize,
) -> Result<T, String> {
    let mut checked =
        CheckedBytes { bytes: bytes.clone(), is_flexible, length_max, varint_shift: 0, has_replaced_value: false };
    let response = match T::decode(&mut checked, version) {
        Ok(_) if checked.has_replaced_value => T::decode(&mut bytes, version),
        response => response,
    };
    response.map_err(|error| error.to_string())
}

/// The unread bytes of a response. Reading a value that may be a length checks it.
struct CheckedBytes {
    bytes: Bytes,
    is_flexible: bool,
    length_max: usize,
    /// The position of the next byte within its varint, in bits.
    varint_shift: u32,
    /// Whether a value was replaced with `INVALID_LENGTH`.
    has_replaced_value: bool,
}

impl CheckedBytes {
    fn check(&self, length: u64) -> Result<(), TryGetError> {
        let requested = usize::try_from(length).unwrap_or(usize::MAX);
        let available = self.bytes.len();
        let is_possible = requested <= self.length_max.min(available + TAG_MAX);
        if is_possible { Ok(()) } else { Err(TryGetError { requested, available }) }
    }
}

impl Buf for CheckedBytes {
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
        self.check(u64::from(byte & 0x7f) << self.varint_shift)?;
        self.varint_shift = if byte < 0x80 { 0 } else { (self.varint_shift + 7).min(VARINT_SHIFT_MAX) };
        Ok(byte)
    }

    fn try_get_i32(&mut self) -> Result<i32, TryGetError> {
        let number = self.bytes.try_get_i32()?;
        if !self.is_flexible && self.check(number.try_into().unwrap_or(0)).is_err() {
            self.has_replaced_value = true;
            return Ok(INVALID_LENGTH);
        }
        Ok(number)
    }
}

impl ByteBuf for CheckedBytes {
    fn peek_bytes(&mut self, range: Range<usize>) -> Bytes {
        self.bytes.slice(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.bytes.split_to(size)
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
    use kafka_protocol::messages::{ApiVersionsRequest, MetadataRequest, MetadataResponse, ProduceRequest};
    use kafka_protocol::protocol::Encodable;

    use super::super::messages::{Versioned, decode_response};

    #[test]
    fn an_array_that_is_too_long_is_refused_before_it_is_read() {
        for trailing_bytes in [0, 8 << 20] {
            let bytes = |start: &[u8]| [start, &vec![0; trailing_bytes]].concat().into();
            let flexible = decode_response::<ProduceRequest>(bytes(&[0, 0x80, 0x80, 0x80, 0x02]), 9).unwrap_err();
            assert!(flexible.contains("requested 4194304"), "{flexible}");
            let other = decode_response::<ApiVersionsRequest>(bytes(&[0, 0, 0, 0x10, 0, 0]), 0).unwrap_err();
            assert!(other.contains("length is negative"), "{other}");
        }
    }

    #[test]
    fn large_numbers_and_unknown_tags_pass() {
        for version in MetadataRequest::SUPPORTED_VERSIONS {
            let broker = MetadataResponseBroker::default().with_node_id(i32::MAX.into()).with_port(9092);
            let mut sent = MetadataResponse::default().with_brokers(vec![broker]);
            let mut bytes = Vec::new();
            if version >= 9 {
                sent = sent.with_unknown_tagged_field(10_000, vec![1].into());
                bytes.push(0);
            }
            sent.encode(&mut bytes, version).unwrap();
            assert_eq!(decode_response::<MetadataRequest>(bytes.into(), version), Ok(sent));
        }
    }
}
