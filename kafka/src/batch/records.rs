//! The records of a batch, one by one (`org.apache.kafka.common.record.DefaultRecord`).

use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::{BufMut, Bytes, BytesMut};

use super::{Damaged, Header, codec, varint};
use crate::record::{self, Record};

/// The limit for the records of one batch after decompression. Kafka's batches have at most 2 GiB, and usually 1 MiB.
pub(super) const UNPACKED_BYTES_MAX: usize = 256 << 20;
/// A null key, value or header value.
const NULL: i64 = -1;

/// The decompressed records of a batch.
#[derive(Clone, Debug)]
pub struct Records {
    header: Header,
    bytes: Bytes,
}

/// A record as it is stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RawRecord<'a> {
    pub offset: i64,
    /// As consumers see it, in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// Key, value and headers. They do not depend on the batch.
    pub body: &'a [u8],
}

impl Records {
    pub(super) fn of(header: &Header, packed: Bytes) -> Result<Self, Damaged> {
        let damaged = |why| Damaged::new(header.base_offset, why);
        let codec = header.codec().ok_or_else(|| damaged(format!("unknown codec {}", header.codec_number())))?;
        let bytes = codec::unpack(codec, packed, UNPACKED_BYTES_MAX).map_err(damaged)?;
        Ok(Self { header: *header, bytes })
    }

    /// The records in order.
    pub fn iter(&self) -> impl Iterator<Item = Result<RawRecord<'_>, Damaged>> {
        let Header { base_offset, base_timestamp, max_timestamp, records, .. } = self.header;
        let mut rest = &self.bytes[..];
        let append_time = self.header.has_append_time().then_some(max_timestamp);
        (0..records).map(move |number| {
            let (timestamp_delta, offset_delta, body) = take(&mut rest)
                .ok_or_else(|| Damaged::new(base_offset, format_args!("its record {number} is cut off")))?;
            let timestamp_ms = append_time.unwrap_or(base_timestamp.wrapping_add(timestamp_delta));
            Ok(RawRecord { offset: base_offset.wrapping_add(offset_delta), timestamp_ms, body })
        })
    }
}

/// Reads a record off the start: the differences of its timestamp and its offset from the first ones, and its body.
fn take<'a>(from: &mut &'a [u8]) -> Option<(i64, i64, &'a [u8])> {
    let size = usize::try_from(varint::take(from)?).ok()?;
    let mut record = from.get(..size)?;
    *from = &from[size..];
    // Records have attributes, but none is in use.
    record = record.get(1..)?;
    Some((varint::take(&mut record)?, varint::take(&mut record)?, record)).filter(|(.., body)| !body.is_empty())
}

impl RawRecord<'_> {
    /// Equal for equal records. The offset does not count.
    pub fn fingerprint(&self, without_time: bool) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.body.hash(&mut hasher);
        (!without_time).then_some(self.timestamp_ms).hash(&mut hasher);
        hasher.finish()
    }

    pub fn has_key(&self) -> bool {
        varint::take(&mut &*self.body) != Some(NULL)
    }

    /// Calls `with` with the record. `None` if the body is damaged.
    pub fn read<T>(&self, with: impl FnOnce(&Record<'_>) -> T) -> Option<T> {
        let mut rest = self.body;
        let (key, value) = (field(&mut rest)?, field(&mut rest)?);
        let count = usize::try_from(varint::take(&mut rest)?).ok().filter(|count| *count <= rest.len())?;
        let header = |_| Some(record::Header { name: field(&mut rest)??, value: field(&mut rest)? });
        let headers = (0..count).map(header).collect::<Option<Vec<_>>>()?;
        let timestamp_ms = Some(self.timestamp_ms).filter(|time| *time >= 0);
        Some(with(&Record { offset: self.offset, leader_epoch: None, timestamp_ms, key, value, headers: &headers }))
    }
}

/// Reads a field off the start. The inner `None` is null.
#[expect(clippy::option_option, reason = "a field that is null differs from one that is missing")]
pub(super) fn field<'a>(from: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let size = varint::take(from)?;
    if size == NULL {
        return Some(None);
    }
    let (field, rest) = from.split_at_checked(usize::try_from(size).ok()?)?;
    *from = rest;
    Some(Some(field))
}

/// The body of a record.
pub fn body(record: &Record<'_>) -> Bytes {
    let mut body = BytesMut::with_capacity(record.payload_bytes() + 16);
    put(record.key, &mut body);
    put(record.value, &mut body);
    varint::put(record.headers.len() as i64, &mut body);
    for header in record.headers {
        put(Some(header.name), &mut body);
        put(header.value, &mut body);
    }
    body.freeze()
}

pub(super) fn put(field: Option<&[u8]>, into: &mut BytesMut) {
    varint::put(field.map_or(NULL, |bytes| bytes.len() as i64), into);
    into.put_slice(field.unwrap_or_default());
}
