//! Appends a checksum to the content of files: CRC-32, little endian.

const BYTES: usize = 4;

/// The checksum to write behind a content.
pub(crate) fn of(content: &[u8]) -> [u8; BYTES] {
    crc32fast::hash(content).to_le_bytes()
}

/// The content without its checksum; `None` if the checksum does not match.
pub(crate) fn checked(bytes: &[u8]) -> Option<&[u8]> {
    let (content, checksum) = bytes.split_last_chunk::<BYTES>()?;
    (of(content) == *checksum).then_some(content)
}
