//! Records, borrowed from the client that has read them.

use common::offsets::LeaderEpoch;

/// The index of a partition within a lane, which is a worker thread with its own clients. Records and delivery reports
/// carry this index instead of a topic name and a partition number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PartitionIndex(pub u16);

/// A header. A null value differs from an empty one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Header<'a> {
    /// Names can repeat.
    pub name: &'a [u8],
    pub value: Option<&'a [u8]>,
}

/// A record of the source.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Record<'a> {
    /// The offset in the source partition.
    pub offset: i64,
    /// The epoch of the leader that returned the record, if known.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Milliseconds since the Unix epoch; `None` for records from before Kafka had timestamps.
    pub timestamp_ms: Option<i64>,
    /// A null key differs from an empty one.
    pub key: Option<&'a [u8]>,
    /// A null value is a tombstone and differs from an empty one.
    pub value: Option<&'a [u8]>,
    pub headers: &'a [Header<'a>],
}

impl Record<'_> {
    /// The size of the key, the value and the headers in bytes.
    pub fn payload_bytes(&self) -> usize {
        let header = |header: &Header<'_>| header.name.len() + header.value.map_or(0, <[u8]>::len);
        self.key.map_or(0, <[u8]>::len)
            + self.value.map_or(0, <[u8]>::len)
            + self.headers.iter().map(header).sum::<usize>()
    }

    /// The size of an uncompressed batch with only this record, which the broker compares with `max.message.bytes`: the
    /// batch header and the record in message format 2
    /// (`org.apache.kafka.common.record.DefaultRecordBatch.RECORD_BATCH_OVERHEAD`, `DefaultRecord.sizeInBytes`).
    pub fn batch_bytes(&self) -> u64 {
        const BATCH_HEADER: u64 = 61;
        let field = |bytes: Option<&[u8]>| match bytes {
            None => 1,
            Some(bytes) => varint_bytes(bytes.len() as u64) + bytes.len() as u64,
        };
        // The attributes, the timestamp delta 0 and the offset delta 0 have one byte each.
        let mut body = 3 + field(self.key) + field(self.value) + varint_bytes(self.headers.len() as u64);
        for header in self.headers {
            body += field(Some(header.name)) + field(header.value);
        }
        BATCH_HEADER + varint_bytes(body) + body
    }
}

/// The size of a non-negative number as a zigzag varint.
fn varint_bytes(number: u64) -> u64 {
    let zigzag = number << 1;
    u64::from((64 - zigzag.max(1).leading_zeros()).div_ceil(7))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_varint_takes_a_byte_for_each_seven_bits_of_its_zigzag() {
        for (number, bytes) in [(0, 1), (63, 1), (64, 2), (8191, 2), (8192, 3), (1_048_576, 4)] {
            assert_eq!(varint_bytes(number), bytes, "{number}");
        }
    }

    #[test]
    fn null_and_empty_take_the_space_they_take_on_the_wire() {
        let record =
            Record { offset: 0, leader_epoch: None, timestamp_ms: Some(0), key: None, value: Some(b""), headers: &[] };
        // 3 + null key 1 + empty value 1 + no headers 1 = 6, its length 1, the batch header 61
        assert_eq!(record.batch_bytes(), 68);
    }
}
