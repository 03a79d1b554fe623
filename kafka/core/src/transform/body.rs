//! The key, the value and the headers of a record, decoded without an allocation.

use crate::batch::records::field;
use crate::batch::{Damaged, RawRecord, varint};

pub(super) struct Body<'a> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// The start of the body, up to the number of headers.
    pub encoded_key_and_value: &'a [u8],
    pub header_count: i64,
    encoded_headers: &'a [u8],
}

pub(super) struct Header<'a> {
    pub name: &'a [u8],
    pub value: Option<&'a [u8]>,
    pub encoded: &'a [u8],
}

impl<'a> Body<'a> {
    pub fn of(record: &RawRecord<'a>) -> Result<Self, Damaged> {
        Self::decode(record.body).ok_or_else(|| Damaged::new(record.offset, "its record is cut off"))
    }

    fn decode(encoded: &'a [u8]) -> Option<Self> {
        let mut remaining = encoded;
        let key = field(&mut remaining)?;
        let value = field(&mut remaining)?;
        let encoded_key_and_value = &encoded[..encoded.len() - remaining.len()];
        let header_count = varint::take(&mut remaining).filter(|count| *count >= 0)?;
        let encoded_headers = remaining;
        for _ in 0..header_count {
            take_header(&mut remaining)?;
        }
        remaining.is_empty().then_some(Self { key, value, encoded_key_and_value, header_count, encoded_headers })
    }

    pub fn headers(&self) -> impl Iterator<Item = Header<'a>> + use<'a> {
        let mut remaining = self.encoded_headers;
        std::iter::from_fn(move || take_header(&mut remaining))
    }

    /// Where a slice of this body begins.
    pub fn position_of(&self, part: &[u8]) -> usize {
        part.as_ptr().addr() - self.encoded_key_and_value.as_ptr().addr()
    }
}

fn take_header<'a>(from: &mut &'a [u8]) -> Option<Header<'a>> {
    let start = *from;
    let name = field(from)??;
    let value = field(from)?;
    Some(Header { name, value, encoded: &start[..start.len() - from.len()] })
}
