//! Reads the files that flags, keys and properties name, up to a limit. A wrong path may name a disk image or `/dev/zero`.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The limit for files with settings. Parsing takes up to a hundred times their size. The largest ones name each topic of
/// a fleet, in about 50 bytes.
pub const SETTINGS_MIB_MAX: u64 = 8;

/// The limit for certificates, keys and other values. The largest are lists of certificates, with some hundred KiB.
pub const VALUE_MIB_MAX: u64 = 16;

/// Reads a whole file.
///
/// # Errors
/// `FileTooLarge`, with the limit in its text, or the error of the system.
pub fn read(path: impl AsRef<Path>, mib_max: u64) -> io::Result<Vec<u8>> {
    read_from(File::open(path)?, mib_max)
}

/// The same for a stream, such as standard input.
pub fn read_from(stream: impl Read, mib_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let bytes_max = mib_max << 20;
    if stream.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
        return Err(io::Error::new(
            ErrorKind::FileTooLarge,
            format!("it has more than {mib_max} MiB, which is the limit"),
        ));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_is_read_up_to_the_limit_and_refused_beyond_it() {
        assert_eq!(read_from(io::repeat(1).take(1 << 20), 1).unwrap().len(), 1 << 20);
        let error = read_from(io::repeat(1), 1).unwrap_err();
        assert_eq!(error.to_string(), "it has more than 1 MiB, which is the limit");
    }
}
