//! Planted bugs. Each one disables a safeguard, to check that the simulation and the chaos tests detect it. See
//! `docs/testing.md#simulation`.
//!
//! Built only with the feature `bugs`, which `tools/cargo.sh` selects. `REPLISOME_BUG=no-barrier` then plants
//! one bug in the process. Without the feature, the compiler removes all checks for bugs.

macro_rules! bugs {
    ($($(#[$doc:meta])* $bug:ident = $name:literal,)*) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Bug {
            $($(#[$doc])* $bug,)*
        }

        impl Bug {
            pub const ALL: &[Self] = &[$(Self::$bug,)*];

            /// The value of `REPLISOME_BUG` that plants it.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$bug => $name,)*
                }
            }
        }
    };
}

bugs! {
    /// An owner overwrites a stored offset without checking who stored it.
    NoEpochCheck = "no-epoch-check",
    /// A partition is read before its new owner has stored its claim.
    NoClaim = "no-claim",
    /// A leader continues to act without an acknowledgement from a quorum.
    LeaseWithoutQuorum = "lease-without-quorum",
    /// A leadership starts without a barrier entry.
    NoBarrier = "no-barrier",
    /// A partition counts as released when its owner has received the release, even if it still runs.
    GrantBeforeRelease = "grant-before-release",
    /// An inventory from before a release confirms the release.
    ReleaseByOldInventory = "release-by-old-inventory",
    /// A vote is answered before it is durable.
    VoteNotFlushed = "vote-not-flushed",
    /// Log entries are acknowledged before they are durable.
    LogNotFlushed = "log-not-flushed",
    /// The stored offset includes records that the target has not acknowledged.
    CommitsAhead = "commits-ahead",
    /// After a failed delivery, a partition continues after the records that it had sent.
    NoRewind = "no-rewind",
    /// A plan depends on the order of a hash map.
    UnorderedPlan = "unordered-plan",
    /// A worker applies outdated snapshots.
    OldSnapshot = "old-snapshot",
    /// A new leader reassigns all partitions.
    MovesOnElection = "moves-on-election",
    /// An offset that a lost owner stored late is not overwritten.
    LateStoreStays = "late-store-stays",
    /// A repeated request is applied again.
    NoRequestIds = "no-request-ids",
    /// A partition whose offset has expired in Kafka starts from its beginning.
    ForgetsWithKafka = "forgets-with-kafka",
    /// Records that the target already has are not skipped at the source.
    RepeatsKnown = "repeats-known",
    /// Records of aborted transactions are counted.
    CountsHidden = "counts-hidden",
    /// Committed offset syncs are continued without a look at the target.
    TrustsCheckpoint = "trusts-checkpoint",
    /// Each owner numbers its records under a producer id of its own.
    NewProducer = "new-producer",
    /// Several batches are in flight, although the broker may not remember their producer.
    ForgottenFlight = "forgotten-flight",
    /// Records of the source are only counted, and not compared with those at the target.
    OnlyCounts = "only-counts",
    /// The search takes an empty response for the end of the target partition.
    EmptyIsEnd = "empty-is-end",
    /// A producer id that the target refuses is used for ever.
    KeepsRefusedId = "keeps-refused-id",
    /// Records of aborted transactions are copied.
    CopiesAborted = "copies-aborted",
    /// With identical offsets, markers are written before the batch before them is acknowledged.
    EarlyMarkers = "early-markers",
    /// With identical offsets, the offset in the response to a batch is not checked.
    UncheckedOffsets = "unchecked-offsets",
    /// The reverse route starts at the current end of the target, and not at the start offsets in the table.
    SwitchAtCurrentEnd = "switch-at-current-end",
    /// A planned switch completes without confirming the lag after its pause.
    SwitchUnconfirmed = "switch-unconfirmed",
    /// The successor of a producer id from before a rolling switch gets no origin tag.
    UntaggedSuccessor = "untagged-successor",
    /// A transaction counts as whole once one of its markers is read.
    WholeAtMarker = "whole-at-marker",
    /// A cut takes each whole transaction, whatever that has read or follows.
    UnclosedCut = "unclosed-cut",
    /// A consumer group gets the offset after the right one. The simulation has no groups, so scenarios and the chaos tests find it.
    GroupAhead = "group-ahead",
    /// A schema id is looked up without its subject. The simulation has no registries, so a test of `verify` finds it.
    BareSchemaId = "bare-schema-id",
}

/// Whether a bug is planted.
#[cfg(feature = "bugs")]
pub fn is(bug: Bug) -> bool {
    use std::sync::OnceLock;

    static PLANTED: OnceLock<Option<Bug>> = OnceLock::new();
    let planted = PLANTED.get_or_init(|| {
        let name = std::env::var("REPLISOME_BUG").ok()?;
        let bug = Bug::ALL.iter().find(|bug| bug.name() == name);
        Some(*bug.unwrap_or_else(|| panic!("REPLISOME_BUG={name} is none of {:?}", Bug::ALL)))
    });
    *planted == Some(bug)
}

/// Shuffles items if a bug is planted.
#[cfg(feature = "bugs")]
pub fn shuffle<T>(items: &mut [T], bug: Bug) {
    use std::hash::{BuildHasher, RandomState};

    if is(bug) {
        items.sort_by_cached_key(|_| RandomState::new().hash_one(()));
    }
}

/// Always false: the feature `bugs` is off.
#[cfg(not(feature = "bugs"))]
#[inline(always)]
pub const fn is(_bug: Bug) -> bool {
    false
}

/// Does nothing: the feature `bugs` is off.
#[cfg(not(feature = "bugs"))]
#[inline(always)]
pub const fn shuffle<T>(_items: &mut [T], _bug: Bug) {}
