//! Finds the partitions whose translations would be the same as in the last sync. Pure.
//!
//! A partition is *quiet* if all of this holds:
//!
//! - Its groups have the same offsets as before, and the route's last known commit covers them.
//! - The owner that made this commit reports the partition, and has at most copied further records without an offset gap.
//!   Offset syncs between those records would save no search.
//!
//! A report only decides whether a commit is fetched again. No translation uses its offsets.

use std::collections::BTreeMap;

use common::identity::CommittedOffset;
use common::ids::{Epoch, TopicPartition};
use common::offset_syncs::OffsetSyncs;
use common::reason::Side;
use kafka_core::client::offsets::GroupOffset;
use logs::translation::group_offset::Request;

/// By source partition.
pub(crate) type Reports = BTreeMap<TopicPartition, Report>;

/// What the current owner of a partition has reported.
#[derive(Clone, Copy)]
pub(crate) struct Report {
    pub epoch: Epoch,
    pub offset_syncs: OffsetSyncs,
}

/// The groups of one partition, with their offsets at home.
#[derive(PartialEq, Eq, Default)]
pub(crate) struct Readers(Vec<(String, Side, i64)>);

impl Readers {
    /// By source partition.
    pub fn of(requests: &[Request]) -> BTreeMap<TopicPartition, Self> {
        let mut all = BTreeMap::<TopicPartition, Self>::new();
        for Request { group, source, home, offset, .. } in requests {
            all.entry(source.clone()).or_default().0.push((group.clone(), *home, offset.get()));
        }
        all
    }
}

/// `commit` and `before` are those of the last sync.
pub(crate) fn is_quiet(commit: &GroupOffset, report: Report, before: Option<&Readers>, now: Option<&Readers>) -> bool {
    let mut readers = now.iter().flat_map(|readers| &readers.0);
    if before != now || readers.any(|(_, home, offset)| *home == Side::Target || *offset > commit.next_offset.0) {
        return false;
    }
    let commit = CommittedOffset::parse(commit.next_offset, commit.leader_epoch, &commit.metadata);
    commit.epoch() == report.epoch && commit.offset_syncs.is_some_and(|known| continues(&known, &report.offset_syncs))
}

fn continues(known: &OffsetSyncs, reported: &OffsetSyncs) -> bool {
    let identity = |syncs: &OffsetSyncs| (syncs.producer, syncs.rewinds(), syncs.diverged, syncs.hides_sequences);
    identity(known) == identity(reported)
        && known.newest() <= reported.newest()
        && known.newest().is_gapless_to(reported.newest())
}

#[cfg(test)]
mod tests {
    use common::ids::SessionId;
    use common::offset_syncs::{OffsetSync, computed_producer_id};
    use common::offsets::NextOffset;

    use super::*;

    fn syncs(source: i64, sequence: u64, target: i64) -> OffsetSyncs {
        OffsetSyncs::at(computed_producer_id("test"), OffsetSync { source, sequence, target })
    }

    /// For a commit of offset 100 in epoch 3.
    fn is_quiet_with(report: Report, before: Option<&Readers>, now: Option<&Readers>) -> bool {
        let session = SessionId::generate();
        let metadata = format!("rpl2 f=test i=1 s=- t=- e=3 l=- n={session} p={}", syncs(100, 90, 90).to_text());
        is_quiet(&GroupOffset { next_offset: NextOffset(100), leader_epoch: None, metadata }, report, before, now)
    }

    #[test]
    fn only_copies_without_a_gap_by_the_same_owner_leave_a_partition_quiet() {
        let is_quiet = |epoch, offset_syncs| is_quiet_with(Report { epoch: Epoch(epoch), offset_syncs }, None, None);
        assert!(is_quiet(3, syncs(100, 90, 90)));
        assert!(is_quiet(3, syncs(105, 95, 95)));
        assert!(!is_quiet(4, syncs(100, 90, 90)), "a new owner");
        assert!(!is_quiet(3, syncs(106, 95, 95)), "a marker at the source");
        assert!(!is_quiet(3, syncs(105, 95, 96)), "another producer at the target");
        assert!(!is_quiet(3, syncs(95, 85, 85)), "lost copies");
        assert!(!is_quiet(3, syncs(100, 90, 90).restart_at(100, 90)), "another producer id");
        let mut rewound = syncs(100, 90, 90);
        rewound.count_rewind();
        assert!(!is_quiet(3, rewound), "lost copies that are written again");
    }

    #[test]
    fn a_group_that_has_moved_or_is_not_covered_needs_the_newest_commit() {
        let report = Report { epoch: Epoch(3), offset_syncs: syncs(100, 90, 90) };
        let at = |home, offset| Readers(vec![("app".to_owned(), home, offset)]);
        let stays_quiet = |before: Readers, now: Readers| is_quiet_with(report, Some(&before), Some(&now));
        assert!(stays_quiet(at(Side::Source, 100), at(Side::Source, 100)));
        assert!(!stays_quiet(at(Side::Source, 50), at(Side::Source, 60)));
        assert!(!stays_quiet(at(Side::Source, 101), at(Side::Source, 101)));
        assert!(!stays_quiet(at(Side::Target, 50), at(Side::Target, 50)));
        assert!(!is_quiet_with(report, None, Some(&at(Side::Source, 50))));
    }
}
