//! A controller's host: runs the unchanged `controller::node::Node` with a simulated network and an in-memory disk.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use controller::node::Node;
use leader::LeaderConfig;
use leader::clusters::ClusterAccess;
use model::table::stored::{NEWEST, OLDEST};
use raft::{OpenError, RaftNode, RaftSettings, RaftTuning};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::dice::Dice;
use crate::hosts::clock::Clock;
use crate::scenario::Scenario;
use crate::site::{Controller, PORT, Site};
use crate::wire::SimWire;

/// Runs controller `number`, counted from 1, until its process dies.
pub async fn run(site: Arc<Site>, number: usize, clusters: Arc<dyn ClusterAccess>, mut dice: Dice) -> turmoil::Result {
    let name = &site.controllers[number - 1];
    let settings = RaftSettings {
        node: number as u64,
        dir: PathBuf::from(name),
        advertise: Site::address(name),
        initial_members: (1..).zip(site.addresses()).collect(),
    };
    let wire = SimWire::new(&site.links, name);
    let mut tuning = tuning(&site, &mut dice);
    let open = async |tuning| {
        RaftNode::open_on(settings.clone(), site.disk(name).open(), Arc::new(wire.clone()), tuning).await
    };
    let raft = match open(tuning.clone()).await {
        // The previous release cannot open this directory any more.
        Err(OpenError::Refused { .. }) if tuning.newest_format < NEWEST => {
            tuning.newest_format = NEWEST;
            open(tuning.clone()).await?
        }
        opened => opened?,
    };
    let leader = LeaderConfig { offsets_interval: OFFSETS_INTERVAL, ..LeaderConfig::default() };
    let node = Node::new(wire.listen(PORT).await?, raft.clone(), clusters, leader);
    let clock = Clock::draw(&mut dice);
    site.world.note(name, format_args!("started, data format {}, {clock:?}", tuning.newest_format));
    site.controller_started(name, Controller { raft, current_leader: node.current_leader() });
    let readiness = watch::Sender::new(None);
    let ended = clock.time(&site.world, node.run(&readiness, CancellationToken::new())).await;
    site.world.violated("PROCESS", "a controller runs until it dies", format!("{name}: {ended:?}"));
    Ok(())
}

/// Short enough to note an offset of each partition that is paused for a while.
const OFFSETS_INTERVAL: Duration = Duration::from_secs(2);
/// The shortest election timeout, and therefore the shortest lease of a voter, because the range of timeouts contains
/// one value.
const ELECTION_MS_MIN: u64 = 500;
/// How often a controller starts with the previous release, in 1,000.
const OLD_RELEASE: u64 = 300;
/// How long a leader acts unconfirmed. The margin is proportional to that of the product.
const ACTS_FOR: Duration = Duration::from_millis(ELECTION_MS_MIN - 25);

/// Short logs, which are purged often, and a single election timeout per start, because openraft draws it once at each
/// start. Some nodes take part like the previous release.
fn tuning(site: &Site, dice: &mut Dice) -> RaftTuning {
    let election = dice.between(ELECTION_MS_MIN, 999);
    let (election_ms, acts_for): (Range<u64>, _) = (election..election + 1, ACTS_FOR);
    let needs_newest = site.pools.keeps_offsets || site.world.scenario() != Scenario::Faults;
    RaftTuning {
        snapshot_entries: dice.between(20, 120),
        keep_entries: dice.between(0, 20),
        election_ms,
        acts_for,
        newest_format: if dice.hits(OLD_RELEASE) && !needs_newest { OLDEST } else { NEWEST },
        checks_entries: true,
    }
}
