//! Reads the commits of a large route and the log start offsets of its source, and keeps those of `quiet` partitions for
//! the next syncs. A commit has over 200 bytes, so they would be most of the leader's traffic. Blocks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::ids::{RouteName, TopicPartition};
use common::offsets::NextOffset;
use common::reason::Side;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::{Error, ErrorKind};
use logs::translation::group_offset::Request;

use super::quiet::{Readers, Report, Reports, is_quiet};
use crate::base::context::Context;
use crate::clusters::Cluster;
use crate::observed::Observations;
use crate::routes::groups::view::GroupsView;

/// Smaller routes read everything, in requests that they share.
const PARTITIONS_MIN: u32 = 100;
/// How often all partitions are read. Nothing else shows that the log start offset of a quiet one has moved.
const FULL_READ_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct SourceOffsets(Option<Known>);

/// What the last sync has used.
struct Known {
    commits: BTreeMap<TopicPartition, GroupOffset>,
    starts: BTreeMap<TopicPartition, NextOffset>,
    readers: BTreeMap<TopicPartition, Readers>,
    fully_read_at: Instant,
}

impl SourceOffsets {
    /// Makes the next read a full one.
    pub fn forget(&mut self) {
        self.0 = None;
    }

    /// Returns the source with the offsets that these requests need, or `None` for a small route. Call it after the
    /// offsets of the groups were read.
    pub fn read(
        &mut self,
        view: &GroupsView,
        source: &Cluster,
        requests: &[Request],
        reports: &dyn Fn() -> Reports,
    ) -> Result<Option<Cluster>, Error> {
        let last = self.0.take().filter(|known| known.fully_read_at.elapsed() < FULL_READ_INTERVAL);
        if !is_large(view) {
            return Ok(None);
        }
        let readers = Readers::of(requests);
        let updated = match last {
            Some(known) => known.update(view, source, &readers, &reports())?,
            None => None,
        };
        let mut known = updated.map_or_else(|| Known::read(view, source), Ok)?;
        let missing = Vec::from_iter(readers.keys().filter(|name| !known.starts.contains_key(name)).cloned());
        let mut starts = BTreeMap::from_iter(missing.iter().cloned().zip(source.starts(&missing)?));
        starts.extend(std::mem::take(&mut known.starts).into_iter().map(|(name, start)| (name, Ok(start))));
        known.starts = starts.iter().filter_map(|(name, start)| Some((name.clone(), *start.as_ref().ok()?))).collect();
        known.readers = readers;
        let commits = Arc::new(Vec::from_iter(known.commits.clone()));
        self.0 = Some(known);
        Ok(Some(source.with_offsets(&view.route_group, commits, starts)))
    }
}

impl Known {
    fn read(view: &GroupsView, source: &Cluster) -> Result<Self, Error> {
        let fully_read_at = Instant::now();
        let commits = source.offsets_of_route(&view.route_group)?.iter().cloned().collect();
        Ok(Self { commits, starts: BTreeMap::new(), readers: BTreeMap::new(), fully_read_at })
    }

    /// Reads the commits of the partitions that are not quiet, and drops their log start offsets. `None` if that needs a
    /// full read.
    fn update(
        mut self,
        view: &GroupsView,
        source: &Cluster,
        readers: &BTreeMap<TopicPartition, Readers>,
        reports: &Reports,
    ) -> Result<Option<Self>, Error> {
        let mut due = Vec::new();
        for (topic, flows) in &view.flows.topics {
            let has_one_writer = !flows.needs_both_flows(Side::Source) && !view.shared.contains_key(&flows.target);
            for name in view.partitions(Side::Source, topic) {
                let known = self.commits.get(&name).zip(reports.get(&name));
                let is_quiet = known.is_some_and(|(commit, report)| {
                    has_one_writer && is_quiet(commit, *report, self.readers.get(&name), readers.get(&name))
                });
                if !is_quiet {
                    due.push((view.route_group.clone(), name));
                }
            }
        }
        // A group can have an offset in a partition that the table does not contain yet.
        let has_all_partitions = readers.keys().all(|name| view.has_partition(name));
        if !has_all_partitions || due.len() == view.partition_count() as usize {
            return Ok(None);
        }
        for ((_, name), commit) in due.iter().zip(source.stored(&due)?) {
            self.starts.remove(name);
            match commit {
                Ok(Some(commit)) => _ = self.commits.insert(name.clone(), commit),
                Ok(None) => _ = self.commits.remove(name),
                Err(error) if error.kind == ErrorKind::Unreachable => return Err(error),
                // A full read omits a topic that is missing or denied.
                Err(_) => return Ok(None),
            }
        }
        Ok(Some(self))
    }
}

pub(crate) fn is_large(view: &GroupsView) -> bool {
    view.partition_count() >= PARTITIONS_MIN
}

/// The reports of those owners that are connected, copy their partitions, and reach the source.
pub(crate) fn reports(context: &Context, observations: &Observations, route: &RouteName) -> Reports {
    let missing = context.missing();
    let state = context.log.read();
    let reports = state.partitions_of_route(route).filter_map(|(id, row)| {
        let (session, epoch) = row.assignment.owner().filter(|(session, _)| !missing.contains(session))?;
        if !context.sessions.is_copying(session, id) || !context.sessions.reports_lag((session, epoch), id) {
            return None;
        }
        let reached = observations.positions.of(id, row).filter(|reached| reached.epoch == epoch)?;
        Some((id.source(), Report { epoch, offset_syncs: reached.offset_syncs? }))
    });
    reports.collect()
}
