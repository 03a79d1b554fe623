//! What can go wrong between us and a cluster, sorted by what a caller can do about it.

use std::fmt;

/// Follows the error of an address that a broker advertises.
pub const ADVERTISED_REMEDY: &str =
    "; check that the broker runs; if this host cannot reach that address, change advertised.listeners on the broker";

/// Follows the error if no broker of a cluster can be reached.
pub const BOOTSTRAP_REMEDY: &str = "; check that the brokers run, and bootstrap.servers";

/// A failed request, with the client's own words.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    /// What kind of failure it is.
    pub kind: ErrorKind,
    /// What was being done and what the client said; no secrets.
    pub text: String,
}

/// Failures by their remedy.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ErrorKind {
    /// No broker could be reached, or none answered in time. Passes by itself.
    Unreachable,
    /// The brokers refuse our credentials.
    Authentication,
    /// The client's configuration does not fit the brokers: TLS or not, SASL or not, another certificate.
    Protocol,
    /// We lack a right on a topic.
    TopicDenied,
    /// We lack a right on the group.
    GroupDenied,
    /// We lack a right on the cluster.
    ClusterDenied,
    /// The topic or partition does not exist.
    UnknownTopic,
    /// The topic exists already.
    TopicExists,
    /// The group has members, so offsets cannot be committed from outside.
    GroupHasMembers,
    /// The record is larger than the target takes.
    RecordTooLarge,
    /// The record's timestamp is outside the target's window.
    InvalidTimestamp,
    /// The batch that holds the offset is damaged: its checksum or its compression is wrong.
    Corrupt,
    /// The record is refused for another reason of its own (no key on a compacted topic, a policy).
    InvalidRecord,
    /// The offset to read does not exist (any more).
    OffsetOutOfRange,
    /// The source's log was truncated below what was read, and holds other records there now.
    Truncated,
    /// The producer cannot go on: it must be thrown away and its unacknowledged records read again.
    ProducerFatal,
    /// The producer of a marker has written one with a greater coordinator epoch.
    CoordinatorFenced,
    /// The record was thrown away unsent because its producer was.
    Purged,
    /// The client's own queue is full.
    QueueFull,
    /// The cluster lacks this request.
    Unsupported,
    /// The target refuses the codec of a batch.
    UnsupportedCodec,
    /// A setting is wrong.
    Config,
    /// The value of a topic setting is refused by the cluster.
    InvalidConfig,
    /// Anything else that may pass.
    Other,
}

impl Error {
    /// An error of `kind` with a text.
    pub fn new(kind: ErrorKind, text: impl fmt::Display) -> Self {
        Self { kind, text: text.to_string() }
    }

    /// Puts what was being done, or where, before the text.
    pub fn context(self, context: impl fmt::Display) -> Self {
        Self::new(self.kind, format_args!("{context}: {}", self.text))
    }

    /// Names the missing right, if the request was denied: it needs `operation`, as `kafka-acls` calls it.
    pub fn needing(mut self, operation: &str) -> Self {
        let resource = match self.kind {
            ErrorKind::TopicDenied => "topic",
            ErrorKind::GroupDenied => "group",
            ErrorKind::ClusterDenied => "cluster",
            _ => return self,
        };
        self.text = format!("{}; grant {operation} on the {resource}", self.text);
        self
    }

    /// Whether the same request may succeed later without anyone's doing.
    pub fn is_retryable(&self) -> bool {
        match self.kind {
            ErrorKind::Unreachable | ErrorKind::QueueFull | ErrorKind::Other => true,
            ErrorKind::Authentication
            | ErrorKind::Protocol
            | ErrorKind::TopicDenied
            | ErrorKind::GroupDenied
            | ErrorKind::ClusterDenied
            | ErrorKind::UnknownTopic
            | ErrorKind::TopicExists
            | ErrorKind::GroupHasMembers
            | ErrorKind::RecordTooLarge
            | ErrorKind::InvalidTimestamp
            | ErrorKind::InvalidRecord
            | ErrorKind::Corrupt
            | ErrorKind::OffsetOutOfRange
            | ErrorKind::Truncated
            | ErrorKind::ProducerFatal
            | ErrorKind::CoordinatorFenced
            | ErrorKind::Purged
            | ErrorKind::Unsupported
            | ErrorKind::UnsupportedCodec
            | ErrorKind::Config
            | ErrorKind::InvalidConfig => false,
        }
    }
}
