//! Compresses and decompresses the records of a batch. Decompression has a size limit.

use std::borrow::Cow;
use std::io::Read;

use bytes::Bytes;

/// How much an `Unpacker` decompresses at a time.
const STEP_BYTES: u64 = 64 << 10;
/// Kafka's limit for the records of a batch.
const BATCH_BYTES_MAX: u64 = i32::MAX as u64;

/// How the records of a batch are compressed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Codec {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Codec {
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// As in `compression.type` of a producer.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }

    pub(super) fn from_number(number: i16) -> Option<Self> {
        Self::ALL.get(usize::try_from(number).ok()?).copied()
    }

    pub(super) fn number(self) -> i16 {
        self as i16
    }
}

/// Decompresses the records of a batch, up to `bytes_max`.
pub(super) fn unpack(codec: Codec, packed: Bytes, bytes_max: usize) -> Result<Bytes, String> {
    match codec {
        Codec::None => Ok(packed),
        codec => real::unpack(codec, &packed, bytes_max),
    }
}

/// Decompresses the records of a batch step by step, and keeps only what was not consumed yet.
pub(super) struct Unpacker<'a> {
    codec: Codec,
    decoder: Option<Box<dyn Read + 'a>>,
    unpacked: Cow<'a, [u8]>,
    consumed: usize,
    kept_bytes_max: usize,
}

impl<'a> Unpacker<'a> {
    pub(super) fn new(codec: Codec, packed: &'a [u8], kept_bytes_max: usize) -> Result<Self, String> {
        let (decoder, unpacked): (Option<Box<dyn Read>>, &[u8]) = match codec {
            Codec::None => (None, packed),
            codec => (Some(Box::new(real::decoder(codec, packed, kept_bytes_max)?.take(BATCH_BYTES_MAX))), &[]),
        };
        Ok(Self { codec, decoder, unpacked: unpacked.into(), consumed: 0, kept_bytes_max })
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.unpacked[self.consumed..]
    }

    pub(super) fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }

    /// Decompresses further bytes. Returns whether there were any.
    pub(super) fn extend(&mut self) -> Result<bool, String> {
        let Some(decoder) = &mut self.decoder else { return Ok(false) };
        let unpacked = self.unpacked.to_mut();
        unpacked.drain(..self.consumed);
        self.consumed = 0;
        if unpacked.len() > self.kept_bytes_max {
            return Err(undecodable(self.codec, too_large(self.kept_bytes_max)));
        }
        let added = decoder.take(STEP_BYTES).read_to_end(unpacked).map_err(|error| undecodable(self.codec, error))?;
        Ok(added > 0)
    }
}

fn undecodable(codec: Codec, why: impl std::fmt::Display) -> String {
    format!("its records cannot be decompressed ({codec:?}): {why}")
}

fn too_large(bytes_max: usize) -> String {
    format!("they need more than {bytes_max} bytes")
}

/// Repairs the header checksum of an LZ4 frame. Clients before Kafka 0.10 computed it wrongly (KAFKA-3160).
pub(super) fn with_valid_header(frame: &Bytes) -> Bytes {
    real::with_valid_header(frame).unwrap_or_else(|| frame.clone())
}

pub(super) fn pack(codec: Codec, records: Bytes) -> Result<Bytes, String> {
    match codec {
        Codec::None => Ok(records),
        codec => real::pack(codec, &records),
    }
}

#[cfg(feature = "codecs")]
mod real {
    use std::io::{self, Read, Write};

    use bytes::Bytes;

    use super::{Codec, too_large, undecodable};

    /// The header of snappy-java's stream format, which Kafka uses: a magic number, the version and the oldest
    /// compatible version.
    const SNAPPY_START: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
    /// The block size of snappy-java.
    const SNAPPY_BLOCK_BYTES: usize = 32 * 1024;

    pub fn unpack(codec: Codec, packed: &[u8], bytes_max: usize) -> Result<Bytes, String> {
        if codec == Codec::Snappy {
            return unpack_snappy(packed, bytes_max);
        }
        let mut unpacked = Vec::new();
        match decoder(codec, packed, bytes_max)?.take(bytes_max as u64 + 1).read_to_end(&mut unpacked) {
            Ok(bytes) if bytes > bytes_max => Err(undecodable(codec, too_large(bytes_max))),
            Ok(_) => Ok(unpacked.into()),
            Err(error) => Err(undecodable(codec, error)),
        }
    }

    /// Returns a streaming decoder. Snappy alone is decompressed in one piece, up to `bytes_max`; its compression ratio
    /// is below 22.
    pub fn decoder(codec: Codec, packed: &[u8], bytes_max: usize) -> Result<Box<dyn Read + '_>, String> {
        Ok(match codec {
            Codec::None => Box::new(packed),
            Codec::Gzip => Box::new(flate2::read::MultiGzDecoder::new(packed)),
            Codec::Lz4 => Box::new(lz4_flex::frame::FrameDecoder::new(packed)),
            Codec::Zstd => Box::new(zstd::Decoder::with_buffer(packed).map_err(|error| undecodable(codec, error))?),
            Codec::Snappy => Box::new(io::Cursor::new(unpack_snappy(packed, bytes_max)?)),
        })
    }

    fn unpack_snappy(packed: &[u8], bytes_max: usize) -> Result<Bytes, String> {
        let wrong = |why: String| undecodable(Codec::Snappy, why);
        // Some clients write one raw block without the stream header.
        let Some(mut rest) = packed.strip_prefix(SNAPPY_START) else {
            return unpack_block(packed, bytes_max).map(Bytes::from).map_err(wrong);
        };
        let mut unpacked = Vec::new();
        while let Some((size, others)) = rest.split_first_chunk() {
            let size = u32::from_be_bytes(*size) as usize;
            let block = others.get(..size).ok_or_else(|| wrong("a block is cut off".to_owned()))?;
            unpacked.extend(unpack_block(block, bytes_max - unpacked.len()).map_err(wrong)?);
            rest = &others[size..];
        }
        Ok(unpacked.into())
    }

    fn unpack_block(block: &[u8], bytes_max: usize) -> Result<Vec<u8>, String> {
        let size = snap::raw::decompress_len(block).map_err(|error| error.to_string())?;
        if size > bytes_max {
            return Err(too_large(bytes_max));
        }
        snap::raw::Decoder::new().decompress_vec(block).map_err(|error| error.to_string())
    }

    pub fn with_valid_header(frame: &[u8]) -> Option<Bytes> {
        /// The size of the magic number, which precedes the flags.
        const MAGIC_BYTES: usize = 4;
        const HAS_SIZE: u8 = 1 << 3;
        let flags = frame.get(MAGIC_BYTES)?;
        let checksum_at = MAGIC_BYTES + 2 + if flags & HAS_SIZE != 0 { 8 } else { 0 };
        let checksum = twox_hash::XxHash32::oneshot(0, frame.get(MAGIC_BYTES..checksum_at)?) >> 8;
        let mut frame = frame.to_vec();
        *frame.get_mut(checksum_at)? = checksum as u8;
        Some(frame.into())
    }

    pub fn pack(codec: Codec, records: &[u8]) -> Result<Bytes, String> {
        let packed = match codec {
            Codec::None => Ok(records.to_vec()),
            Codec::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
                encoder.write_all(records).and_then(|()| encoder.finish())
            }
            Codec::Lz4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
                encoder.write_all(records).and_then(|()| encoder.finish().map_err(io::Error::from))
            }
            // The bulk API writes the decompressed size into the frame. Without it, librdkafka guesses the size, and
            // can fail for a batch that is within its limit.
            Codec::Zstd => zstd::bulk::compress(records, 0),
            Codec::Snappy => pack_snappy(records),
        };
        packed.map(Bytes::from).map_err(|error| format!("cannot compress records ({codec:?}): {error}"))
    }

    fn pack_snappy(records: &[u8]) -> io::Result<Vec<u8>> {
        let mut packed = SNAPPY_START.to_vec();
        for block in records.chunks(SNAPPY_BLOCK_BYTES) {
            let block = snap::raw::Encoder::new().compress_vec(block).map_err(io::Error::other)?;
            packed.extend((block.len() as u32).to_be_bytes());
            packed.extend(block);
        }
        Ok(packed)
    }
}

/// Most tests and the simulation need no codec, and build faster without.
#[cfg(not(feature = "codecs"))]
mod real {
    use bytes::Bytes;

    use super::Codec;

    pub fn unpack(codec: Codec, _packed: &[u8], _bytes_max: usize) -> Result<Bytes, String> {
        Err(format!("this build has no codec {codec:?}"))
    }

    pub fn decoder(codec: Codec, _packed: &[u8], _bytes_max: usize) -> Result<Box<dyn std::io::Read>, String> {
        Err(format!("this build has no codec {codec:?}"))
    }

    pub fn with_valid_header(_frame: &[u8]) -> Option<Bytes> {
        None
    }

    pub fn pack(codec: Codec, records: &[u8]) -> Result<Bytes, String> {
        unpack(codec, records, 0)
    }
}
