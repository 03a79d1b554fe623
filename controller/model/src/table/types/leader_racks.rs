//! The racks of the preferred leaders of a target topic.

use common::ids::Partition;
use common::rack::Rack;

/// Stores each name once, because a topic can have many partitions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeaderRacks {
    pub(in crate::table) racks: Vec<Rack>,
    /// For each partition, the position of its rack in `racks`, from 1; 0 for none.
    pub(in crate::table) positions: Vec<u32>,
}

impl LeaderRacks {
    pub fn of(&self, partition: Partition) -> Option<&Rack> {
        let position = *self.positions.get(partition.0 as usize)?;
        self.racks.get(position.checked_sub(1)? as usize)
    }

    /// The number of partitions in a rack.
    pub(in crate::table) fn count_in(&self, rack: &Rack) -> usize {
        let Some(index) = self.racks.iter().position(|known| known == rack) else { return 0 };
        self.positions.iter().filter(|position| **position as usize == index + 1).count()
    }

    /// Whether no partition has a rack.
    pub fn is_empty(&self) -> bool {
        self.racks.is_empty()
    }
}

/// In the order of the partitions.
impl<'a> FromIterator<Option<&'a Rack>> for LeaderRacks {
    fn from_iter<I: IntoIterator<Item = Option<&'a Rack>>>(of_partitions: I) -> Self {
        let mut racks: Vec<Rack> = Vec::new();
        let mut position = |rack: &Rack| {
            let index = racks.iter().position(|known| known == rack).unwrap_or(racks.len());
            if index == racks.len() {
                racks.push(rack.clone());
            }
            index as u32 + 1
        };
        let positions = of_partitions.into_iter().map(|rack| rack.map_or(0, &mut position)).collect();
        Self { racks, positions }
    }
}
