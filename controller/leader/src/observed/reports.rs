//! The last inventory and progress of one session. A fleet has many partitions, so the rows are compact.

use std::collections::BTreeMap;
use std::time::Duration;

use common::assignment::{Inventory, Phase, Progress, Running, UncleanRelease, Version};
use common::ids::{Epoch, RouteName, RoutePartition};
use common::offsets::OptionalOffset;
use common::reason::Reason;

use super::search_hint::SearchHint;
use super::throughput::Copied;

/// What one session reported.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    applied: Version,
    unclean: Vec<UncleanRelease>,
    /// Whether there is an inventory, and it does not say that the worker prepares.
    is_prepared: bool,
    /// In the order of partitions.
    rows: Vec<Row>,
    hint: SearchHint,
    /// Whether any progress was reported. The counters of the first report can include what an earlier leader has counted.
    has_counted: bool,
}

/// What was reported of one partition.
#[derive(Debug)]
struct Row {
    partition: RoutePartition,
    /// From the last inventory; `None` if the progress arrived first.
    running: Option<(Epoch, Phase)>,
    progress: Option<CompactProgress>,
    /// Whether the partition ran before the session's first report, so possibly under an earlier leader.
    is_inherited: bool,
    /// See `Heartbeat::complete_at_ms`.
    complete_at_ms: Option<i64>,
}

/// A partition's progress without its name.
#[derive(Debug)]
struct CompactProgress {
    epoch: Epoch,
    next_offset: OptionalOffset,
    stored_offset: OptionalOffset,
    source_end: OptionalOffset,
    source_high_watermark: OptionalOffset,
    lag_ms: u64,
    records: u64,
    bytes: u64,
    dropped: u64,
    offsets_to_fill: u64,
    /// In seconds since the Unix epoch; 0 for none.
    transaction_since: u32,
    source_silent: bool,
    source_throttled: bool,
    target_throttled: bool,
    gaps_too_slow: bool,
}

impl Reports {
    /// Whether an inventory differs from the previous one. Workers list partitions in order.
    pub fn is_new_inventory(&self, inventory: &Inventory) -> bool {
        let Inventory { applied, running, unclean, is_preparing } = inventory;
        *applied != self.applied
            || *unclean != self.unclean
            || *is_preparing == self.is_prepared
            || !self.lists(running)
    }

    /// Stores an inventory, and drops the progress of partitions that it does not list.
    pub fn set_inventory(&mut self, inventory: Inventory) {
        let Inventory { applied, mut running, unclean, is_preparing } = inventory;
        self.is_prepared = !is_preparing;
        running.sort_unstable_by(|one, other| one.partition.cmp(&other.partition));
        let mut before = std::mem::take(&mut self.rows).into_iter().peekable();
        let row = |Running { partition, epoch, phase }: Running| {
            while before.next_if(|row| row.partition < partition).is_some() {}
            let previous = before.next_if(|row| row.partition == partition);
            let is_inherited = !self.has_counted || previous.as_ref().is_some_and(|row| row.is_inherited);
            let (progress, complete_at_ms) = previous.map(|row| (row.progress, row.complete_at_ms)).unwrap_or_default();
            Row { partition, running: Some((epoch, phase)), progress, is_inherited, complete_at_ms }
        };
        self.rows = running.into_iter().map(row).collect();
        (self.applied, self.unclean) = (applied, unclean);
    }

    /// Whether the last inventory listed exactly these partitions, in this order.
    fn lists(&self, running: &[Running]) -> bool {
        let listed = self.rows.iter().filter_map(|row| Some((&row.partition, row.running.as_ref()?)));
        let named = running.iter().map(|running| (&running.partition, running.epoch, &running.phase));
        listed.map(|(partition, (epoch, phase))| (partition, *epoch, phase)).eq(named)
    }

    /// What a report adds to the known counters, by route. Call it before `add_progress`.
    pub fn count(&mut self, report: &[Progress]) -> BTreeMap<RouteName, Copied> {
        let mut routes = BTreeMap::<RouteName, Copied>::new();
        for &Progress { ref partition, epoch, records, bytes, .. } in report {
            let row = self.row(partition);
            // A large report arrives in parts, so the first counters of a partition can come after the first message.
            let is_baseline = !self.has_counted || row.is_some_and(|row| row.is_inherited && row.progress.is_none());
            let known = row.and_then(|row| row.progress.as_ref()).filter(|known| known.epoch == epoch);
            let before = known.map(|known| Copied { records: known.records, bytes: known.bytes });
            let sum = routes.entry(partition.route.clone()).or_default();
            if !is_baseline {
                *sum = *sum + Copied { records, bytes }.since(before.unwrap_or_default());
            }
        }
        self.has_counted = true;
        routes
    }

    /// Stores the progress of a partition. Returns whether it is the first under its grant.
    pub fn add_progress(&mut self, progress: Progress) -> bool {
        let epoch = progress.epoch;
        let compact = CompactProgress::from(&progress);
        match self.place(&progress.partition) {
            Ok(place) => {
                let before = self.rows[place].progress.replace(compact);
                before.is_none_or(|before| before.epoch != epoch)
            }
            Err(place) => {
                let row = Row {
                    partition: progress.partition,
                    running: None,
                    progress: Some(compact),
                    is_inherited: false,
                    complete_at_ms: None,
                };
                self.rows.insert(place, row);
                true
            }
        }
    }

    /// Takes in `Heartbeat::complete_at_ms`.
    pub fn record_complete(&mut self, times: &BTreeMap<RouteName, i64>, now_ms: i64) {
        for row in &mut self.rows {
            let (Some((epoch, _)), Some(progress)) = (&row.running, &row.progress) else { continue };
            if progress.epoch == *epoch && progress.next_offset.get().is_some() && !progress.source_silent {
                let at_ms = times.get(&row.partition.route).map(|at_ms| now_ms.min(*at_ms));
                row.complete_at_ms = at_ms.or(row.complete_at_ms);
            }
        }
    }

    pub fn complete_at_ms(&self, partition: &RoutePartition) -> Option<i64> {
        self.row(partition)?.complete_at_ms
    }

    /// The newest snapshot that was applied.
    pub fn applied(&self) -> Version {
        self.applied
    }

    pub fn is_prepared(&self) -> bool {
        self.is_prepared
    }

    /// Whether a partition can still be written, by the latest inventory.
    pub fn runs(&self, partition: &RoutePartition) -> bool {
        self.row(partition).is_some_and(|row| row.running.is_some())
    }

    /// Whether the last inventory is empty.
    pub fn runs_nothing(&self) -> bool {
        self.rows.iter().all(|row| row.running.is_none())
    }

    /// Whether the release of a partition under this epoch was unclean.
    pub fn is_unclean(&self, partition: &RoutePartition, epoch: Epoch) -> bool {
        self.unclean.iter().any(|release| release.partition == *partition && release.epoch == epoch)
    }

    /// The phase and the progress of a partition under this epoch.
    pub fn of(&self, partition: &RoutePartition, epoch: Epoch) -> (Option<Phase>, Option<Progress>) {
        let Some(row) = self.row(partition) else { return (None, None) };
        let phase = row.running.as_ref().filter(|(under, _)| *under == epoch).map(|(_, phase)| phase.clone());
        let compact = row.progress.as_ref().filter(|compact| compact.epoch == epoch);
        (phase, compact.map(|compact| compact.progress(partition)))
    }

    /// Whether a partition's start was found under this epoch, and the worker reaches its source. Its progress follows, in a
    /// large fleet some seconds later.
    pub fn reports_lag(&self, partition: &RoutePartition, epoch: Epoch) -> bool {
        let Some(row) = self.row(partition) else { return false };
        if row.progress.as_ref().is_some_and(|compact| compact.epoch == epoch && compact.source_silent) {
            return false;
        }
        let is_placed = |compact: &CompactProgress| compact.epoch == epoch && compact.next_offset.get().is_some();
        matches!(row.running, Some((under, Phase::Copying)) if under == epoch)
            || row.progress.as_ref().is_some_and(is_placed)
    }

    pub fn progress(&self) -> Vec<Progress> {
        let progress = |row: &Row| Some(row.progress.as_ref()?.progress(&row.partition));
        self.rows.iter().filter_map(progress).collect()
    }

    pub fn is_copying(&self, partition: &RoutePartition) -> bool {
        self.row(partition).is_some_and(|row| matches!(row.running, Some((_, Phase::Copying))))
    }

    /// The partitions whose claim found an equal or greater epoch, with the granted and the stored one. Omits partitions that
    /// were claimed first and superseded later: their owner must not take them back.
    pub fn superseded(&self) -> impl Iterator<Item = (&RoutePartition, Epoch, Epoch)> {
        self.rows.iter().filter_map(|row| {
            let (granted, Phase::Held(reason)) = row.running.as_ref()? else { return None };
            let Reason::Superseded { epoch: stored, .. } = **reason else { return None };
            let compact = row.progress.as_ref()?;
            let is_unclaimed = compact.epoch == *granted && compact.next_offset.get().is_none();
            (is_unclaimed && stored >= *granted).then_some((&row.partition, *granted, stored))
        })
    }

    fn place(&self, partition: &RoutePartition) -> Result<usize, usize> {
        self.hint.search(&self.rows, partition, |row| &row.partition)
    }

    fn row(&self, partition: &RoutePartition) -> Option<&Row> {
        self.place(partition).ok().map(|place| &self.rows[place])
    }
}

impl From<&Progress> for CompactProgress {
    fn from(progress: &Progress) -> Self {
        Self {
            epoch: progress.epoch,
            next_offset: progress.next_offset.into(),
            stored_offset: progress.stored_offset.into(),
            source_end: progress.source_end.into(),
            source_high_watermark: progress.source_high_watermark.into(),
            lag_ms: u64::try_from(progress.lag_time.as_millis()).unwrap_or(u64::MAX),
            records: progress.records,
            bytes: progress.bytes,
            dropped: progress.dropped.unwrap_or(0),
            offsets_to_fill: progress.offsets_to_fill,
            transaction_since: progress.transaction_since_ms.map_or(0, |ms| u32::try_from(ms / 1_000).unwrap_or(0)),
            source_silent: progress.source_silent,
            source_throttled: progress.source_throttled,
            target_throttled: progress.target_throttled,
            gaps_too_slow: progress.gaps_too_slow,
        }
    }
}

impl CompactProgress {
    fn progress(&self, partition: &RoutePartition) -> Progress {
        Progress {
            partition: partition.clone(),
            epoch: self.epoch,
            next_offset: self.next_offset.get(),
            stored_offset: self.stored_offset.get(),
            source_end: self.source_end.get(),
            source_high_watermark: self.source_high_watermark.get(),
            source_silent: self.source_silent,
            source_throttled: self.source_throttled,
            target_throttled: self.target_throttled,
            gaps_too_slow: self.gaps_too_slow,
            transaction_since_ms: (self.transaction_since > 0).then_some(i64::from(self.transaction_since) * 1_000),
            lag_time: Duration::from_millis(self.lag_ms),
            records: self.records,
            bytes: self.bytes,
            dropped: (self.dropped > 0).then_some(self.dropped),
            offsets_to_fill: self.offsets_to_fill,
            // Not kept here: few partitions have them.
            copied_again: None,
            repeated: 0,
            foreign: None,
            lost: None,
            offsets_event: None,
            schema_ids: None,
            // See `Positions`.
            offset_syncs: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use common::offsets::NextOffset;

    use super::*;
    use model::table::fixtures::id;

    fn inventory(partitions: u32) -> Inventory {
        let running = |partition| Running { partition: id(partition), epoch: Epoch(1), phase: Phase::Copying };
        Inventory { running: (0..partitions).map(running).collect(), ..Inventory::default() }
    }

    /// Reports the record counter of one partition, and returns how many records count as newly copied.
    fn report(reports: &mut Reports, partition: u32, records: u64) -> u64 {
        let progress = Progress { records, ..Progress::unknown(id(partition), Epoch(1)) };
        let copied = reports.count(std::slice::from_ref(&progress));
        reports.add_progress(progress);
        copied.values().map(|copied| copied.records).sum()
    }

    #[test]
    fn the_time_of_a_heartbeat_holds_only_for_partitions_that_reach_their_source() {
        let mut reports = Reports::default();
        reports.set_inventory(inventory(3));
        let placed =
            |partition| Progress { next_offset: Some(NextOffset(0)), ..Progress::unknown(id(partition), Epoch(1)) };
        let heartbeat = |reports: &mut Reports, at_ms: Option<i64>| {
            reports.record_complete(&at_ms.map(|at_ms| (id(0).route, at_ms)).into_iter().collect(), 100);
            [0, 1, 2].map(|partition| reports.complete_at_ms(&id(partition)))
        };
        reports.add_progress(placed(0));
        reports.add_progress(placed(1));
        assert_eq!(heartbeat(&mut reports, Some(10)), [Some(10), Some(10), None]);
        reports.add_progress(Progress { source_silent: true, ..placed(1) });
        assert_eq!(heartbeat(&mut reports, Some(20)), [Some(20), Some(10), None]);
        reports.add_progress(placed(2));
        assert_eq!(heartbeat(&mut reports, None), [Some(20), Some(10), None]);
    }

    #[test]
    fn no_part_of_the_first_report_counts_as_throughput() {
        let mut reports = Reports::default();
        reports.set_inventory(inventory(2));
        assert_eq!(report(&mut reports, 0, 1_000_000), 0);
        reports.set_inventory(inventory(3));
        assert_eq!(report(&mut reports, 1, 1_000_000), 0);
        assert_eq!(report(&mut reports, 1, 1_000_050), 50);
        assert_eq!(report(&mut reports, 2, 30), 30, "this partition has started under this leader");
    }
}
