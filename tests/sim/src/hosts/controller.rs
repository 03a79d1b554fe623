//! A controller's host: runs the unchanged `controller::node::Node` with a simulated network and an in-memory disk.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use controller::node::Node;
use leader::LeaderConfig;
use leader::clusters::ClusterAccess;
use raft::{RaftNode, RaftSettings, RaftTuning};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::dice::Dice;
use crate::hosts::clock::Clock;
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
    let raft = RaftNode::open_on(settings, site.disk(name).open(), Arc::new(wire.clone()), tuning(&mut dice)).await?;
    let node = Node::new(wire.listen(PORT).await?, raft.clone(), clusters, LeaderConfig::default());
    let clock = Clock::draw(&mut dice);
    site.world.note(name, format_args!("started, {clock:?}"));
    site.controller_started(name, Controller { raft, current_leader: node.current_leader() });
    let readiness = watch::Sender::new(None);
    let ended = clock.time(&site.world, node.run(&readiness, CancellationToken::new())).await;
    site.world.violated("PROCESS", "a controller runs until it dies", format!("{name}: {ended:?}"));
    Ok(())
}
/// The shortest election timeout, and therefore the shortest lease of a voter, because the range of timeouts contains
/// one value.
const ELECTION_MS_MIN: u64 = 500;
/// How long a leader acts unconfirmed. The margin is proportional to that of the product.
const ACTS_FOR: Duration = Duration::from_millis(ELECTION_MS_MIN - 25);

/// Short logs, which are purged often, and an election timeout that follows from the seed.
fn tuning(dice: &mut Dice) -> RaftTuning {
    let election = dice.between(ELECTION_MS_MIN, 999);
    let (election_ms, acts_for): (Range<u64>, _) = (election..election + 1, ACTS_FOR);
    RaftTuning {
        snapshot_entries: dice.between(20, 120),
        keep_entries: dice.between(0, 20),
        election_ms,
        acts_for,
        checks_entries: true,
    }
}
