//! The numbers of the data formats, and why stored data cannot be read.

use std::io;

/// The only format that is serialised with postcard. All later ones are protobuf messages.
pub const OLDEST: u8 = 7;
/// The newest format of the previous release. Each leader enables it, and nothing is written in an older one.
pub const PREVIOUS: u8 = 17;
/// The format that a new fleet has, and that `controller upgrade-format` enables. It equals `PREVIOUS` while this release
/// adds nothing to the stored data.
pub const NEWEST: u8 = 18;

/// Why stored bytes cannot be read.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unreadable {
    #[error(
        "it was written in format {0}, but this release of replisome reads only formats {OLDEST} to {NEWEST}; nothing \
         was changed: use the release that wrote it"
    )]
    Format(u8),
    /// Ignoring the content would change what the data means.
    #[error(
        "it contains {0} of a later release of replisome; nothing was changed: use the release that wrote it, or a later \
         one"
    )]
    Later(&'static str),
    #[error("{0}")]
    Damaged(String),
}

impl From<Unreadable> for io::Error {
    fn from(error: Unreadable) -> Self {
        let kind = match error {
            Unreadable::Format(_) | Unreadable::Later(_) => io::ErrorKind::Unsupported,
            Unreadable::Damaged(_) => io::ErrorKind::InvalidData,
        };
        Self::new(kind, error.to_string())
    }
}
