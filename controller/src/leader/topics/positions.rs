//! Reads how far a route has copied each partition, from the source alone. Unlike the reports of workers, the result includes records,
//! partitions and topics that have only just appeared. Blocks.

use common::config::ClusterConfig;
use common::ids::{Partition, RouteName, TopicPartition};
use common::offsets::NextOffset;
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::client::offsets::GroupStore;
use kafka::error::Error;

use super::selection::Selected;
use super::view::RouteView;
use crate::leader::clusters::ClusterAccess;
use crate::state::State;

/// The number of partitions in one request.
const PARTITIONS_MAX: usize = 1_000;

/// What the table knows of a route.
pub(crate) struct Question(RouteView);

/// How far a partition is copied. An offset is `None` if it is unknown.
pub(crate) struct Position {
    pub partition: TopicPartition,
    /// The stored offset, or the first offset of the partition if none is stored.
    pub next: Option<NextOffset>,
    /// The high watermark.
    pub end: Option<NextOffset>,
}

impl Question {
    /// `None` if the route does not exist, is being removed, or is switched.
    pub fn of(state: &State, route: &RouteName) -> Option<Self> {
        RouteView::of(state, route, state.routes().get(route)?.incarnation).map(Self)
    }

    pub fn source(&self) -> ClusterConfig {
        self.0.source.clone()
    }

    /// The positions of all source partitions that the route copies or will copy.
    pub fn ask(&self, access: &dyn ClusterAccess, source: &dyn ClusterAdmin) -> Result<Vec<Position>, Error> {
        let Self(view) = self;
        let mut offsets = GroupStore::new(access.offset_store(&view.source)?, &view.settings.group);
        let listing = source.topics()?;
        let mut partitions = Vec::new();
        for topic in Selected::of(view, &listing)?.topics.into_keys() {
            // The source may hide a topic that it has. Only a topic that waits is known to be gone.
            let known = view.topics.get(&topic).filter(|known| known.waiting.is_none()).and_then(|known| known.facts);
            let count = listing.get(&topic).copied().or(known.map(|facts| facts.partitions)).unwrap_or(0);
            partitions.extend((0..count).map(|number| TopicPartition::new(topic.clone(), Partition(number))));
        }
        let mut positions = Vec::with_capacity(partitions.len());
        for partitions in partitions.chunks(PARTITIONS_MAX) {
            positions.extend(read(partitions, source, &mut offsets)?);
        }
        Ok(positions)
    }
}

fn read(
    partitions: &[TopicPartition],
    source: &dyn ClusterAdmin,
    offsets: &mut GroupStore,
) -> Result<Vec<Position>, Error> {
    let ask = |query| source.offsets(&partitions.iter().map(|place| (place.clone(), query)).collect::<Vec<_>>());
    let (stored, starts, ends) =
        (offsets.read(partitions)?, ask(OffsetQuery::Earliest)?, ask(OffsetQuery::HighWatermark)?);
    let mut positions = Vec::with_capacity(partitions.len());
    for (((partition, stored), start), end) in partitions.iter().zip(stored).zip(starts).zip(ends) {
        let (next, end) = (stored.map(|stored| stored.next_offset).or(start.ok()), end.ok());
        // An offset behind the end belongs to records that the source no longer has, and says nothing about the current ones.
        positions.push(Position { partition: partition.clone(), next: next.filter(|next| Some(*next) <= end), end });
    }
    Ok(positions)
}
