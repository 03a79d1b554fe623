//! Whether the offsets of partitions are identical, for lists and for the status. Pure.

use std::collections::BTreeMap;

use common::command;
use common::ids::{RouteName, RoutePartition};
use common::offset_syncs::DivergedRange;
use common::plural::{counted, counted_with};
use common::states::OffsetsState;
use leader::observed::positions::Reached;
use model::condition::{Code, Condition};
use proto::v1;

use crate::views::partitions::Row;

/// `None` unless the route keeps offsets identical.
pub fn state(row: &Row<'_>) -> Option<OffsetsState> {
    row.keeps_offsets.then(|| match reported(row) {
        None => OffsetsState::Unknown,
        Some((_, diverged)) if !diverged.is_empty() => OffsetsState::Differ,
        Some((reached, _)) if reached.offsets_to_fill > 0 => OffsetsState::Preparing,
        Some(_) => OffsetsState::Identical,
    })
}

pub fn offsets_to_fill(row: &Row<'_>) -> u64 {
    reported(row).map_or(0, |(reached, _)| reached.offsets_to_fill)
}

/// Adds the fields about identical offsets.
pub fn describe(row: &Row<'_>, assignment: &mut v1::Assignment) {
    assignment.offsets = state(row).map(|state| state.to_string()).unwrap_or_default();
    assignment.offsets_to_fill = offsets_to_fill(row);
    if let Some((reached, diverged)) = reported(row).filter(|(_, diverged)| !diverged.is_empty()) {
        assignment.offsets_differ_from = Some(diverged.from);
        assignment.offsets_differ_until = diverged.end(reached.next_offset.0);
    }
}

fn reported(row: &Row<'_>) -> Option<(Reached, DivergedRange)> {
    row.reached.and_then(|reached| Some((reached, reached.offset_syncs?.diverged?)))
}

/// For each route: how many partitions are concerned, and the first one with its number.
#[derive(Default)]
pub struct Findings {
    /// The number is the first offset that differs.
    diverged: BTreeMap<RouteName, (usize, RoutePartition, i64)>,
    /// The number is the sum of the offsets to fill.
    filling: BTreeMap<RouteName, (usize, RoutePartition, u64)>,
    too_slow: BTreeMap<RouteName, (usize, RoutePartition)>,
}

impl Findings {
    /// Partitions without an owner are left out: the applications of a switched topic have moved already.
    pub fn note(&mut self, row: &Row<'_>) {
        if row.partition_row.assignment.owner().is_none() {
            return;
        }
        if row.progress.as_ref().is_some_and(|progress| progress.gaps_too_slow) {
            self.too_slow.entry(row.id.route.clone()).or_insert_with(|| (0, row.id.clone())).0 += 1;
        }
        let Some(reached) = row.reached else { return };
        if let Some(diverged) =
            reached.offset_syncs.and_then(|offset_syncs| offset_syncs.diverged).filter(|diverged| !diverged.is_empty())
        {
            self.diverged.entry(row.id.route.clone()).or_insert_with(|| (0, row.id.clone(), diverged.from)).0 += 1;
        }
        if reached.offsets_to_fill > 0 {
            let (count, _, sum) = self.filling.entry(row.id.route.clone()).or_insert_with(|| (0, row.id.clone(), 0));
            (*count, *sum) = (*count + 1, sum.saturating_add(reached.offsets_to_fill));
        }
    }

    pub fn conditions(self) -> Vec<Condition> {
        let list = |id: &RoutePartition| command!("replisome topic describe --route {} {}", id.route, id.topic);
        let diverged = self.diverged.into_iter().map(|(route, (count, example, from))| {
            Condition::failed(
                Code::OffsetsDiffer,
                format!(
                    "the offsets of {} are not identical, such as those of {example} from offset {from} on",
                    counted(count, "partition")
                ),
                format!(
                    "translate offsets that are kept outside Kafka: {}; to see each partition: {}",
                    command!("replisome offset translate --route {} TOPIC:PARTITION:OFFSET", route),
                    list(&example)
                ),
            )
            .on_route(route)
        });
        let filling = self.filling.into_iter().map(|(route, (count, example, sum))| {
            Condition::failed(
                Code::OffsetsPreparing,
                format!(
                    "{} prepared for identical offsets, with {} left to fill",
                    counted_with(count, "partition", ["is", "are"]),
                    counted(sum, "offset")
                ),
                format!("wait, and start no consumer at the target before; for each partition: {}", list(&example)),
            )
            .on_route(route)
        });
        let too_slow = self.too_slow.into_iter().map(|(route, (count, example))| {
            Condition::failed(
                Code::GapsTooSlow,
                format!(
                    "{} cannot keep up, such as {example}: with identical offsets, each transaction takes two round trips to \
                     the target",
                    counted(count, "partition")
                ),
                format!(
                    "run the workers near the target, or give up identical offsets: {}",
                    command!("replisome route update {} --offsets translated", route)
                ),
            )
            .on_route(route)
        });
        diverged.chain(filling).chain(too_slow).collect()
    }
}
