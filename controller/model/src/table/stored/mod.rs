//! The stored form of the table and of commands. The log, snapshots, backups and requests between controllers use it.
//!
//! - `format_8`: protobuf messages, which only grow. Formats 8 to 18 differ in what they can contain. Everything is written
//!   as such messages.
//! - `format_7`: what release 0.1.0 wrote, and later ones where it sufficed. Copies of its types, serialised with
//!   postcard. It is only read.
//!
//! Until the newest format is enabled, all data has the format of the previous release, so that controllers of both
//! releases can run together. Content of a later release is refused, because all controllers must apply a command in
//! the same way.

mod format_7;
mod format_8;
mod frozen;
mod in_text;
#[cfg(test)]
mod stored_test;

use super::rows::State;
use super::rows::requests::Fingerprint;
use super::types::command::{Command, Envelope};

pub use super::types::format::{NEWEST, OLDEST, PREVIOUS, Unreadable};

/// Commands in format 7, for `#[serde(deserialize_with)]`.
pub use format_7::deserialize_commands as deserialize_commands_7;

/// An item of a command.
pub trait Item {
    /// The size of its stored form in bytes, for the size limit of log entries.
    fn stored_len(&self) -> usize;
}

impl State {
    /// The table with its format as the first byte.
    pub fn to_bytes(&self) -> Vec<u8> {
        format_8::encode_table(self, vec![self.enabled_format.max(PREVIOUS)])
    }

    /// Decodes the output of `to_bytes` of this release or an earlier one.
    ///
    /// # Errors
    /// If the bytes are damaged, or a later release wrote them.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, Unreadable> {
        match bytes.split_first() {
            Some((&OLDEST, table)) => format_7::decode_table(table),
            Some((format, table)) if (OLDEST..=NEWEST).contains(format) => format_8::decode_table(table),
            Some((&format, _)) => Err(Unreadable::Format(format)),
            None => Err(Unreadable::Damaged("it is empty".to_owned())),
        }
    }
}

/// The format of a log entry. The one that enables a newer format stops controllers of the previous release, so they
/// never get to those after it.
pub fn format_of(envelopes: &[Envelope]) -> u8 {
    let enabled = envelopes.iter().filter_map(|envelope| match envelope.command {
        Command::EnableFormat { format } => Some(format),
        _ => None,
    });
    enabled.fold(PREVIOUS, u8::max)
}

/// The fingerprint of a command: FNV-1a over its stored form, which is the same on every controller.
pub(super) fn fingerprint(command: &Command) -> Fingerprint {
    let bytes = format_8::encode_command(command);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// Commands as messages.
pub fn encode_commands(envelopes: &[Envelope]) -> Vec<u8> {
    format_8::encode_commands(envelopes)
}

/// Decodes the output of `encode_commands`.
///
/// # Errors
/// If a command or a field is unknown. All controllers must apply a command in the same way.
pub fn decode_commands(bytes: &[u8]) -> Result<Vec<Envelope>, Unreadable> {
    format_8::decode_commands(bytes)
}
