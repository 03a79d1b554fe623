//! Messages in the formats 0 and 1, from before Kafka 0.11 (`org.apache.kafka.common.record.LegacyRecord`). They become
//! batches that hold the same records at the same offsets.

use bytes::{Buf, Bytes};

use super::header::{LOG_OVERHEAD_BYTES, Prefix, read_prefix};
use super::records::DECOMPRESSED_BYTES_MAX;
use super::{Batch, Builder, Codec, Damaged, RawRecord, body, codec};
use crate::record::Record;

const CODEC_MASK: i8 = 0b111;
const APPEND_TIME: i8 = 1 << 3;
/// Brokers return this for records without a timestamp.
const NO_TIMESTAMP: i64 = -1;
/// The maximum size of the keys and values when consecutive uncompressed messages are joined into one batch.
const JOINED_BYTES_MAX: usize = 64 << 10;

/// A single record, or a wrapper whose value contains several compressed records.
#[derive(Debug)]
struct Message {
    offset: i64,
    format: i8,
    attributes: i8,
    timestamp_ms: i64,
    key: Option<Bytes>,
    value: Option<Bytes>,
}

/// Splits the first messages off `from`, and converts them to a batch. Returns `None` if no complete message is left.
pub(super) fn take(from: &mut Bytes) -> Option<Result<Batch, Damaged>> {
    Some(match Message::take(from)? {
        Ok(first) if first.codec() == Some(Codec::None) => join(first, from),
        Ok(compressed) => decompress(compressed),
        Err(damaged) => Err(damaged),
    })
}

/// Builds a batch from uncompressed messages: the first one, and those that follow it.
fn join(first: Message, from: &mut Bytes) -> Result<Batch, Damaged> {
    let mut bytes = first.size();
    let mut messages = vec![first];
    let mut remaining = from.clone();
    while let Some(Prefix { format: 0 | 1, .. }) = read_prefix(&remaining) {
        let Some(Ok(next)) = Message::take(&mut remaining) else { break };
        let can_join = next.codec() == Some(Codec::None)
            && next.offset > messages[messages.len() - 1].offset
            && bytes + next.size() <= JOINED_BYTES_MAX;
        if !can_join {
            break;
        }
        bytes += next.size();
        messages.push(next);
        *from = remaining.clone();
    }
    build(Codec::None, &messages, 0, None)
}

/// Builds a batch from compressed messages.
fn decompress(wrapper: Message) -> Result<Batch, Damaged> {
    let damaged = |why: String| Damaged::new(wrapper.offset, why);
    let codec = wrapper.codec().ok_or_else(|| damaged(format!("unknown codec {}", wrapper.attributes & CODEC_MASK)))?;
    let compressed = wrapper.value.clone().ok_or_else(|| damaged("it has no records".to_owned()))?;
    let compressed =
        if wrapper.format == 0 && codec == Codec::Lz4 { codec::repair_lz4_header(&compressed) } else { compressed };
    let mut decompressed =
        codec::decompress(codec, compressed, DECOMPRESSED_BYTES_MAX).map_err(|failure| failure.at(wrapper.offset))?;
    let mut messages = Vec::new();
    while let Some(message) = Message::take(&mut decompressed) {
        // The offset of an inner message can be a relative one.
        messages.push(message.map_err(|inner| damaged(inner.why))?);
    }
    let last = messages.last().filter(|_| decompressed.is_empty());
    let last = last.ok_or_else(|| damaged("its records are cut off".to_owned()))?;
    // The outer offset is that of the last record. Format 1 counts the inner ones from 0.
    let shift = wrapper.offset.wrapping_sub(last.offset);
    build(codec, &messages, shift, wrapper.has_append_time().then_some(wrapper.timestamp_ms))
}

/// Builds a batch, and adds `shift` to each offset. If `append_time` is set, it replaces each timestamp.
fn build(codec: Codec, messages: &[Message], shift: i64, append_time: Option<i64>) -> Result<Batch, Damaged> {
    let base_offset = messages[0].offset.wrapping_add(shift);
    let mut builder = Builder::new(codec);
    for message in messages {
        let offset_delta = i32::try_from(message.offset.wrapping_sub(messages[0].offset));
        let offset_delta = offset_delta.ok().filter(|delta| *delta >= 0 && *delta < i32::MAX);
        let offset_delta = offset_delta.ok_or_else(|| Damaged::new(base_offset, "its offsets are not in order"))?;
        let record = Record {
            offset: 0,
            leader_epoch: None,
            timestamp_ms: None,
            key: message.key.as_deref(),
            value: message.value.as_deref(),
            headers: &[],
        };
        let timestamp_ms = append_time.unwrap_or(message.timestamp_ms);
        builder.push_at(offset_delta, &RawRecord { offset: 0, timestamp_ms, body: &body(&record) });
    }
    builder.finish(base_offset, -1).map_err(|why| Damaged::new(base_offset, why))
}

impl Message {
    /// Splits one message off `from`. Returns `None` if the message is truncated.
    fn take(from: &mut Bytes) -> Option<Result<Self, Damaged>> {
        let Prefix { base_offset: offset, size, format } = read_prefix(from)?;
        let size = usize::try_from(size).ok().filter(|size| *size > LOG_OVERHEAD_BYTES);
        let Some(size) = size else { return Some(Err(Damaged::new(offset, "it has no content"))) };
        if from.len() < size {
            return None;
        }
        let mut content = from.split_to(size).slice(LOG_OVERHEAD_BYTES..);
        let message = Self::read(offset, &mut content);
        Some(message.ok_or_else(|| Damaged::new(offset, format_args!("it is no message of format {format}"))))
    }

    fn read(offset: i64, from: &mut Bytes) -> Option<Self> {
        let checksum = from.try_get_u32().ok()?;
        if crc32fast::hash(from) != checksum {
            return None;
        }
        let format = from.try_get_i8().ok()?;
        let attributes = from.try_get_i8().ok()?;
        let timestamp_ms = match format {
            0 => NO_TIMESTAMP,
            1 => from.try_get_i64().ok()?,
            _ => return None,
        };
        let key = take_field(from)?;
        let value = take_field(from)?;
        Some(Self { offset, format, attributes, timestamp_ms, key, value })
    }

    /// The size of its key and value.
    fn size(&self) -> usize {
        [&self.key, &self.value].into_iter().flatten().map(Bytes::len).sum()
    }

    fn codec(&self) -> Option<Codec> {
        Codec::from_id((self.attributes & CODEC_MASK).into())
    }

    fn has_append_time(&self) -> bool {
        self.attributes & APPEND_TIME != 0
    }
}

/// Splits a length-prefixed field off `from`. Returns `None` if it is truncated, and `Some(None)` if it is null.
#[expect(clippy::option_option, reason = "a field that is null differs from one that is missing")]
fn take_field(from: &mut Bytes) -> Option<Option<Bytes>> {
    match from.try_get_i32().ok()? {
        -1 => Some(None),
        length => {
            let length = usize::try_from(length).ok().filter(|length| *length <= from.len())?;
            Some(Some(from.split_to(length)))
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::{BufMut, BytesMut};
    use proptest::prelude::*;

    use super::*;

    /// A message as brokers store it.
    fn message(offset: i64, format: i8, attributes: i8, timestamp_ms: i64, value: Option<&[u8]>) -> Vec<u8> {
        let mut content = BytesMut::new();
        content.put_i8(format);
        content.put_i8(attributes);
        if format == 1 {
            content.put_i64(timestamp_ms);
        }
        content.put_i32(1);
        content.put_u8(b'k');
        content.put_i32(value.map_or(-1, |value| value.len() as i32));
        content.put_slice(value.unwrap_or_default());
        let mut message = BytesMut::new();
        message.put_i64(offset);
        message.put_i32(content.len() as i32 + 4);
        message.put_u32(crc32fast::hash(&content));
        message.put_slice(&content);
        message.to_vec()
    }

    /// The offset, the timestamp and the value of each record.
    fn decoded(batch: &Batch) -> Vec<(i64, i64, Option<Vec<u8>>)> {
        batch.check().expect("a valid batch");
        let records = batch.records().expect("readable");
        let decoded = |record: RawRecord<'_>| {
            let value = record.read(|record| {
                assert_eq!(record.key, Some(&b"k"[..]));
                record.value.map(<[u8]>::to_vec)
            });
            (record.offset, record.timestamp_ms, value.expect("a valid record"))
        };
        records.iter().map(|record| decoded(record.expect("a valid record"))).collect()
    }

    fn take_one(bytes: Vec<u8>) -> (Batch, usize) {
        let mut bytes = Bytes::from(bytes);
        let batch = Batch::take(&mut bytes).expect("complete").expect("valid");
        (batch, bytes.len())
    }

    #[test]
    fn uncompressed_messages_become_one_batch_with_the_same_gaps() {
        let messages =
            [message(7, 1, 0, 100, Some(b"a")), message(8, 1, APPEND_TIME, 300, None), message(11, 0, 0, 0, Some(b""))];
        let (batch, remaining) = take_one(messages.concat());
        assert_eq!(decoded(&batch), [(7, 100, Some(b"a".to_vec())), (8, 300, None), (11, -1, Some(Vec::new()))]);
        assert_eq!((remaining, batch.header.next_offset(), batch.header.is_gapless()), (0, 12, false));
    }

    #[test]
    fn a_message_that_is_cut_off_or_damaged_is_left_for_the_next_batch() {
        let good = message(7, 1, 0, 100, Some(b"a"));
        let mut bad = message(8, 1, 0, 100, Some(b"b"));
        let cut = [&good[..], &bad[..20]].concat();
        assert_eq!(take_one(cut).1, 20);
        *bad.last_mut().expect("it has a value") ^= 1;
        let mut bytes = Bytes::from([good, bad].concat());
        assert!(Batch::take(&mut bytes).expect("complete").is_ok());
        let damaged = Batch::take(&mut bytes).expect("complete").expect_err("its checksum is wrong");
        assert_eq!(damaged.offset, 8);
    }

    #[cfg(feature = "codecs")]
    #[test]
    fn compressed_messages_keep_their_offsets_timestamps_and_codec() {
        let inner = |format: i8, offsets: [i64; 2]| {
            Bytes::from(offsets.map(|offset| message(offset, format, 0, 50 + offset, Some(b"v"))).concat())
        };
        let value = || Some(b"v".to_vec());
        for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4] {
            let codec_id = codec.id() as i8;
            let compressed = codec::compress(codec, inner(1, [0, 2])).expect("packed");
            let (batch, _) = take_one(message(12, 1, codec_id, 60, Some(&compressed)));
            assert_eq!(decoded(&batch), [(10, 50, value()), (12, 52, value())]);
            assert_eq!(batch.header.codec(), Some(codec));
            let (batch, _) = take_one(message(12, 1, codec_id | APPEND_TIME, 60, Some(&compressed)));
            assert_eq!(decoded(&batch), [(10, 60, value()), (12, 60, value())]);
            let mut compressed = codec::compress(codec, inner(0, [11, 12])).expect("packed").to_vec();
            if codec == Codec::Lz4 {
                // Old clients computed the checksum of the header wrongly. It follows the size of the content.
                compressed[14] ^= 0x55;
            }
            let (batch, _) = take_one(message(12, 0, codec_id, 0, Some(&compressed)));
            assert_eq!(decoded(&batch), [(11, -1, value()), (12, -1, value())]);
        }
    }

    proptest! {
        #[test]
        fn random_bytes_cause_an_error_and_no_panic(mut bytes in proptest::collection::vec(any::<u8>(), 0..200), format in 0..2u8) {
            if let Some(at) = bytes.get_mut(16) {
                *at = format;
            }
            let mut bytes = Bytes::from(bytes);
            while let Some(Ok(_)) = Batch::take(&mut bytes) {}
        }
    }
}
