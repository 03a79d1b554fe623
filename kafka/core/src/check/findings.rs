//! What a check has observed.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::batch::Codec;
use crate::error::{Error, ErrorKind};

common::named_enums! {
    /// The probes, in display order. With Apache Kafka, all of them succeed for a user with all permissions.
    Probe {
        Brokers = "reach-brokers",
        Batches = "whole-batches",
        CreateTopic = "create-topic",
        DescribeConfigs = "describe-configs",
        AlterConfigs = "alter-configs",
        AddPartitions = "add-partitions",
        Write = "write",
        Read = "read",
        CommitOffsets = "commit-offsets",
        DescribeAcls = "describe-acls",
        DeleteRecords = "delete-records",
        DeleteTopic = "delete-topic",
        Uncompressed = "codec-none",
        Gzip = "codec-gzip",
        Snappy = "codec-snappy",
        Lz4 = "codec-lz4",
        Zstd = "codec-zstd",
        RecordsUnchanged = "records-unchanged",
        IdsAccepted = "producer-ids-accepted",
        IdsReturned = "producer-ids-returned",
        RepeatDropped = "repeated-batch-dropped",
        RepeatMarked = "repeated-batch-marked",
        SkipRefused = "skipped-sequence-refused",
        Markers = "markers",
        ProducerExpiry = "producer-expiry",
        Compaction = "compaction",
        UnlimitedRetention = "unlimited-retention",
        OldTimestamps = "old-timestamps",
        OffsetMetadata = "offset-metadata",
        TopicDefaults = "topic-defaults",
    }

    /// The worst one sorts first.
    Outcome {
        No = "no",
        Unknown = "unknown",
        Yes = "yes",
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Findings {
    tried: BTreeMap<Probe, Finding>,
    /// The shortest round-trip time of a few requests.
    pub round_trip: Option<Duration>,
    pub producer_expiry: Option<Duration>,
    /// Whether the scratch topic may still exist.
    pub is_topic_left: bool,
    /// Whether ACLs deny the scratch group, which says nothing about the groups of applications.
    pub(super) is_group_denied: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    pub outcome: Outcome,
    pub detail: String,
}

impl Findings {
    pub fn get(&self, probe: Probe) -> Finding {
        self.tried.get(&probe).cloned().unwrap_or_else(|| Finding::unknown("not tried"))
    }

    pub(super) fn set(&mut self, probe: Probe, finding: Finding) {
        self.tried.insert(probe, finding);
    }

    /// Notes whether a request has succeeded, and returns its value.
    pub(super) fn note<T>(&mut self, probe: Probe, result: Result<T, Error>) -> Option<T> {
        self.set(probe, result.as_ref().map_or_else(Finding::of_error, |_| Finding::yes()));
        result.ok()
    }
}

impl Finding {
    pub(super) fn yes() -> Self {
        Self { outcome: Outcome::Yes, detail: String::new() }
    }

    pub(super) fn no(detail: impl ToString) -> Self {
        Self { outcome: Outcome::No, detail: detail.to_string() }
    }

    pub(super) fn unknown(detail: impl ToString) -> Self {
        Self { outcome: Outcome::Unknown, detail: detail.to_string() }
    }

    pub(super) fn yes_if(holds: bool, otherwise: &str) -> Self {
        if holds { Self::yes() } else { Self::no(otherwise) }
    }

    /// Only a rejection by the broker counts as `No`. After other errors, the outcome is unknown.
    pub(super) fn of_error(error: &Error) -> Self {
        match error.kind {
            ErrorKind::Unreachable | ErrorKind::UnknownTopic | ErrorKind::Protocol => Self::unknown(error),
            _ => Self::no(error),
        }
    }
}

impl From<Codec> for Probe {
    fn from(codec: Codec) -> Self {
        match codec {
            Codec::None => Self::Uncompressed,
            Codec::Gzip => Self::Gzip,
            Codec::Snappy => Self::Snappy,
            Codec::Lz4 => Self::Lz4,
            Codec::Zstd => Self::Zstd,
        }
    }
}
