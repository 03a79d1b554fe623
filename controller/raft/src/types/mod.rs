//! The types of the log for openraft, and their stored form.

pub mod settings;

use std::{fmt, io};

use model::table::stored::{self, Unreadable};
use model::table::{Envelope, Outcome, Rejection};
use openraft::EntryPayload;
use openraft::type_config::alias;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer, ser};

openraft::declare_raft_types!(
    /// The type configuration of openraft.
    pub(crate) Types:
        D = Batch,
        R = Vec<Result<Outcome, Rejection>>,
        NodeId = u64,
        Node = Member,
);

pub(crate) type Entry = alias::EntryOf<Types>;
/// The position of an entry: term, leader and index.
pub(crate) type LogId = alias::LogIdOf<Types>;
pub(crate) type LeaderId = alias::CommittedLeaderIdOf<Types>;
/// The last vote of this node.
pub(crate) type Vote = alias::VoteOf<Types>;
/// The last entry and the membership that a snapshot covers.
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<Types>;
/// The metadata and the encoded table.
pub(crate) type Snapshot = alias::SnapshotOf<Types, Vec<u8>>;
/// The stored form of a snapshot.
pub(crate) type StoredSnapshot = (SnapshotMeta, Vec<u8>);
/// The voters and the learners.
pub(crate) type Membership = openraft::Membership<u64, Member>;
/// A membership and the log entry that set it.
pub(crate) type StoredMembership = alias::StoredMembershipOf<Types>;
pub(crate) type Metrics = openraft::RaftMetrics<Types>;
pub(crate) type MetricsReceiver = alias::WatchReceiverOf<Types, Metrics>;

/// The size of a snapshot's chunks, and that at which an append request takes no further entry. At 10 Mbit/s, this
/// delays heartbeats on the same link by 160 ms, and still uses over a third of a link with a round trip of 250 ms.
pub(crate) const TRANSFER_BYTES: usize = 192 * 1024;

/// The content of a log entry.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Batch {
    #[serde(deserialize_with = "stored::deserialize_commands_7")]
    pub envelopes: Vec<Envelope>,
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} commands", self.envelopes.len())
    }
}

/// openraft requires this trait. Commands are written by [`encode_entry`].
impl Serialize for Batch {
    fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        Err(ser::Error::custom("commands are not written in format 7"))
    }
}

/// A member of the fleet, as stored in the membership.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Member {
    /// The address for peers.
    pub address: String,
    /// The store id of its data directory.
    pub store: String,
}

/// The format of openraft's own values and of requests between controllers. Commands, and the table within a snapshot,
/// have a newer one: see `model::table::stored`.
pub(crate) const FORMAT: u8 = stored::OLDEST;

/// Encodes a value of openraft: the format, then postcard.
pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    encode_as(FORMAT, value)
}

fn encode_as(format: u8, value: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![format];
    postcard::to_extend(value, &mut bytes).expect("openraft's values can be encoded");
    bytes
}

/// Decodes the output of `encode`.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    match bytes.split_first() {
        Some((&FORMAT, rest)) => postcard::from_bytes(rest).map_err(|error| damaged(&error)),
        Some((&format, _)) => Err(Unreadable::Format(format).into()),
        None => Err(damaged(&"it is empty")),
    }
}

/// Encodes a log entry. One with commands has their format, the log id in postcard, and then the commands.
pub(crate) fn encode_entry(entry: &Entry) -> Vec<u8> {
    let EntryPayload::Normal(Batch { envelopes }) = &entry.payload else { return encode(entry) };
    [encode_as(stored::format_of(envelopes), &entry.log_id), stored::encode_commands(envelopes)].concat()
}

/// Decodes the output of `encode_entry`.
pub(crate) fn decode_entry(bytes: &[u8]) -> io::Result<Entry> {
    match bytes.split_first() {
        Some((format, rest)) if (FORMAT + 1..=stored::NEWEST).contains(format) => {
            let (log_id, commands) = postcard::take_from_bytes(rest).map_err(|error| damaged(&error))?;
            Ok(Entry { log_id, payload: EntryPayload::Normal(Batch { envelopes: stored::decode_commands(commands)? }) })
        }
        _ => decode(bytes),
    }
}

fn damaged(error: &impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}
