//! Zigzag varints, as the record format uses them.

use bytes::{BufMut, BytesMut};

/// Reads a varint and advances `from` past it. Returns `None` if it is truncated or has more than 64 bits.
pub(crate) fn take(from: &mut &[u8]) -> Option<i64> {
    let mut value = 0u64;
    for shift in (0..64).step_by(7) {
        let (byte, remaining) = from.split_first()?;
        *from = remaining;
        value |= u64::from(byte & 0x7F) << shift;
        if byte & 0x80 == 0 {
            return Some((value >> 1) as i64 ^ -((value & 1) as i64));
        }
    }
    None
}

pub(crate) fn put(value: i64, into: &mut BytesMut) {
    put_unsigned(zigzag(value), into);
}

/// Writes an unsigned varint, without zigzag encoding.
pub fn put_unsigned(value: u64, into: &mut BytesMut) {
    let mut remaining = value;
    while remaining >= 0x80 {
        into.put_u8(remaining as u8 | 0x80);
        remaining >>= 7;
    }
    into.put_u8(remaining as u8);
}

/// The number of bytes that `put` writes.
pub(super) fn size(value: i64) -> usize {
    (64 - zigzag(value).max(1).leading_zeros()).div_ceil(7) as usize
}

fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_is_read_as_written() {
        for value in [0, -1, 1, 63, 64, -64, -65, 300, i64::from(i32::MAX), i64::MAX, i64::MIN] {
            let mut bytes = BytesMut::new();
            put(value, &mut bytes);
            assert_eq!(bytes.len(), size(value));
            assert_eq!(take(&mut &bytes[..]), Some(value));
            assert_eq!(take(&mut &bytes[..bytes.len() - 1]), None, "it is cut off");
        }
        assert_eq!(take(&mut &[0xFF; 11][..]), None);
    }
}
