//! The Kafka clusters of a run, and each process's access to them.
//!
//! ```text
//! product --Clients--> View (one per process) --> the in-memory cluster
//!                        |  disconnected, slow, failing commits
//!                        +--> checks: each read, commit, claim and arrival, with its process
//! ```

mod admin;
mod batch_client;
mod clients;
mod direction;
mod offsets;
mod sink;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use common::ids::{Partition, TopicPartition};
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::{Error, ErrorKind};
use kafka_core::fake::{FakeCluster, Faults};

use crate::checks::copies::{Copies, rank};
use crate::dice::Dice;
use crate::world::{World, lock};

pub use clients::View;
pub use direction::{Direction, REVERSE_ROUTE};

pub const SOURCE: &str = "source";
pub const TARGET: &str = "target";

/// One process: a host, and the number of earlier processes on it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Process {
    pub host: String,
    pub number: u32,
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.host, self.number)
    }
}

pub struct Brokers {
    pub world: Arc<World>,
    pub source: FakeCluster,
    pub target: FakeCluster,
    /// The copied records and their owners.
    pub copies: Mutex<Copies>,
    /// The same for the reverse route.
    reverse_copies: Mutex<Copies>,
    trouble: Mutex<Trouble>,
    /// The target partitions that whole batches were written to.
    in_batches: Mutex<BTreeSet<(Direction, TopicPartition)>>,
    /// The last offset of each previous owner, with its group.
    earlier: Mutex<BTreeMap<TopicPartition, (String, GroupOffset)>>,
}

/// The active faults.
struct Trouble {
    /// Hosts that cannot reach a cluster, with the kind of fault.
    cuts: BTreeMap<(String, String), &'static str>,
    /// Target partitions without a responding leader.
    stalled: BTreeSet<TopicPartition>,
    /// Until when the new leader of a source partition does not know its high watermark.
    new_leaders: BTreeMap<TopicPartition, Duration>,
    /// How many of a thousand commits fail.
    commits: u64,
    /// When delayed commits arrive.
    late_at: Option<Duration>,
    dice: Dice,
}

impl Brokers {
    /// Creates two empty clusters.
    pub fn new(world: &Arc<World>) -> Self {
        let (source, target) = (FakeCluster::new(SOURCE), FakeCluster::new(TARGET));
        let (cuts, stalled, dice) = (BTreeMap::new(), BTreeSet::new(), world.dice("brokers"));
        let trouble =
            Mutex::new(Trouble { cuts, stalled, new_leaders: BTreeMap::new(), commits: 0, late_at: None, dice });
        let brokers = Self {
            world: world.clone(),
            source,
            target,
            copies: Mutex::new(Copies::new(world, Direction::Forward)),
            reverse_copies: Mutex::new(Copies::new(world, Direction::Reverse)),
            trouble,
            in_batches: Mutex::default(),
            earlier: Mutex::default(),
        };
        let Faults { seed, empty_answer, .. } = brokers.roughness();
        brokers.source.set_faults(Faults { seed, empty_answer, ..Faults::none() });
        brokers.target.set_faults(brokers.roughness());
        brokers
    }

    pub fn cluster(&self, name: &str) -> &FakeCluster {
        if name == SOURCE { &self.source } else { &self.target }
    }

    pub fn copies_of(&self, direction: Direction) -> MutexGuard<'_, Copies> {
        match direction {
            Direction::Forward => lock(&self.copies),
            Direction::Reverse => lock(&self.reverse_copies),
        }
    }

    /// A process has ended.
    pub fn ended(&self, process: &Process) {
        for direction in Direction::ALL {
            self.copies_of(direction).ended(process);
        }
    }

    /// A host has no working access to Kafka now.
    fn set_unwell(&self, host: &str) {
        for direction in Direction::ALL {
            self.copies_of(direction).set_unwell(host, self.world.now());
        }
    }

    /// The permanent faults of the target cluster.
    pub fn roughness(&self) -> Faults {
        let seed = lock(&self.trouble).dice.draw();
        Faults { refused: 0, commit_lost: 0, commit_unknown: 0, ..Faults::rough(seed) }
    }

    /// Disconnects a host from a cluster by a kind of fault, or connects it again.
    pub fn set_cut(&self, host: &str, cluster: &str, kind: Option<&'static str>) {
        let (cut, cuts) = ((host.to_owned(), cluster.to_owned()), &mut lock(&self.trouble).cuts);
        match kind {
            Some(kind) => cuts.insert(cut, kind),
            None => cuts.remove(&cut),
        };
        self.set_unwell(host);
    }

    /// Makes the leader of a target partition unresponsive.
    pub fn stall(&self, topic: &str, partition: u32) {
        lock(&self.trouble).stalled.insert(place(topic, partition));
        self.target.stall_partition(topic, partition);
    }

    /// Makes the leader respond again.
    pub fn unstall(&self, topic: &str, partition: u32) {
        lock(&self.trouble).stalled.remove(&place(topic, partition));
        self.target.unstall_partition(topic, partition);
    }

    fn is_stalled(&self, place: &TopicPartition) -> bool {
        lock(&self.trouble).stalled.contains(place)
    }

    /// The new leader answers no ListOffsets request for a while (KIP-207).
    pub fn change_source_leader(&self, partition: &TopicPartition, silence: Duration) {
        self.source.elect_leader(partition.topic.as_str(), partition.partition.0);
        lock(&self.trouble).new_leaders.insert(partition.clone(), self.world.now() + silence);
    }

    fn has_new_leader(&self, cluster: &str, partition: &TopicPartition) -> bool {
        cluster == SOURCE && lock(&self.trouble).new_leaders.get(partition).is_some_and(|it| self.world.now() < *it)
    }

    /// Sets how many of a thousand commits fail.
    pub fn set_commit_faults(&self, rate: u64) {
        lock(&self.trouble).commits = rate;
    }

    /// Removes all causes of held partitions. Changed limits let refused records through.
    pub fn heal(&self) {
        for topic in ["t0", "t1", "t2", "u0"].into_iter().filter(|topic| self.target.topic_id(topic).is_some()) {
            self.target.set_config(topic, "max.message.bytes", "2000000");
            self.target.fail_next_batch(topic, 0, false);
        }
    }

    /// Stores delayed commits that are due.
    pub fn advance(&self) {
        let mut trouble = lock(&self.trouble);
        if trouble.late_at.is_some_and(|at| at <= self.world.now()) {
            trouble.late_at = None;
            let stored = self.source.store_late_commits() + self.target.store_late_commits();
            self.world.note("brokers", format_args!("{stored} late offsets arrive"));
        }
    }

    fn writes_in_batches(&self, direction: Direction, place: &TopicPartition) {
        lock(&self.in_batches).insert((direction, place.clone()));
    }

    fn written_in_batches(&self, direction: Direction) -> Vec<TopicPartition> {
        lock(&self.in_batches)
            .iter()
            .filter(|(of, _)| *of == direction)
            .map(|(_, partition)| partition.clone())
            .collect()
    }

    /// Records that a process has overwritten an earlier owner's offset.
    fn stored_over(&self, group: &str, place: &TopicPartition, earlier: &GroupOffset) {
        lock(&self.earlier).insert(place.clone(), (group.to_owned(), earlier.clone()));
    }

    /// Stores the last offsets of all earlier owners again, like commits that were delayed.
    pub fn store_late(&self) {
        for (place, (group, offset)) in lock(&self.earlier).iter() {
            let (topic, partition) = (place.topic.as_str(), place.partition.0);
            let stored = self.source.group_offset(group, topic, partition);
            if stored.is_some_and(|stored| rank(&stored) > rank(offset)) {
                self.world.note("brokers", format_args!("{place} {} arrives late", offset.next_offset));
                self.source.set_group_offset(group, topic, partition, offset.clone());
                self.world.bit("late-store");
            }
        }
    }

    /// Fails if the host cannot reach the cluster.
    fn reach(&self, host: &str, cluster: &str) -> Result<(), Error> {
        let Some(kind) = lock(&self.trouble).cuts.get(&(host.to_owned(), cluster.to_owned())).copied() else {
            return Ok(());
        };
        self.world.bit(kind);
        self.set_unwell(host);
        Err(Error::new(ErrorKind::Unreachable, format_args!("{host} can't reach {cluster} (simulated)")))
    }
}

fn place(topic: &str, partition: u32) -> TopicPartition {
    TopicPartition::new(topic.parse().expect("a legal name"), Partition(partition))
}
