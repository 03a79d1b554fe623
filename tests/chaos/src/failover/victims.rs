//! The victims of an act. Owns the choice; the same seed gives the same choice.

use std::collections::BTreeSet;

use replisome_tests::fleet::{Fleet, Place, Table};
use replisome_tests::random::Random;

use super::scenario::Whom;

/// Workers by id, controllers by index, or a partition.
#[derive(Clone, Debug, Default)]
pub struct Victims {
    /// Worker ids.
    pub workers: BTreeSet<String>,
    /// Indices in [`Fleet::controllers`].
    pub controllers: BTreeSet<usize>,
    /// The partition, for acts on a partition.
    pub partition: Option<Place>,
    /// The cluster, for acts on a broker.
    pub broker: Option<Whom>,
}

impl Victims {
    /// Chooses the victims; `before` holds those of the previous step.
    pub fn choose(whom: Whom, round: usize, fleet: &Fleet, table: &Table, random: &mut Random, before: Self) -> Self {
        let leader = || BTreeSet::from([fleet.leader()]);
        let mut drawn = |count| draw(fleet, count, random);
        match whom {
            Whom::AWorker => Self { workers: drawn(1), ..Self::default() },
            Whom::TwoWorkers => Self { workers: drawn(2), ..Self::default() },
            Whom::ThreeWorkers => Self { workers: drawn(3), ..Self::default() },
            Whom::NextWorker => {
                let next = fleet.workers[round % fleet.workers.len()].name().to_owned();
                Self { workers: BTreeSet::from([next]), ..Self::default() }
            }
            Whom::Leader => Self { controllers: leader(), ..Self::default() },
            Whom::LeaderAndAWorker => Self { workers: drawn(1), controllers: leader(), ..Self::default() },
            Whom::Controllers => Self { controllers: (0..fleet.controllers.len()).collect(), ..Self::default() },
            Whom::APartition => {
                let index = random.below(table.rows.len() as u64) as usize;
                Self { partition: table.rows.keys().nth(index).cloned(), ..Self::default() }
            }
            Whom::Source | Whom::Target => Self { broker: Some(whom), ..Self::default() },
            Whom::Those => before,
        }
    }

    /// The partitions of the victims. A broker has all of them.
    pub fn own(&self, table: &Table) -> BTreeSet<Place> {
        if self.broker.is_some() {
            return table.rows.keys().cloned().collect();
        }
        self.workers.iter().flat_map(|worker| table.of(worker)).chain(self.partition.clone()).collect()
    }
}

fn draw(fleet: &Fleet, count: usize, random: &mut Random) -> BTreeSet<String> {
    let mut drawn = BTreeSet::new();
    while drawn.len() < count {
        let index = random.below(fleet.workers.len() as u64) as usize;
        drawn.insert(fleet.workers[index].name().to_owned());
    }
    drawn
}

impl std::fmt::Display for Victims {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let controllers = self.controllers.iter().map(|index| format!("controller-{}", index + 1));
        let partition = self.partition.iter().map(|(topic, number)| format!("{topic}-{number}"));
        let broker = self.broker.iter().map(|whom| format!("{whom:?}").to_lowercase());
        let names: Vec<String> =
            self.workers.iter().cloned().chain(controllers).chain(partition).chain(broker).collect();
        f.write_str(&names.join(", "))
    }
}
