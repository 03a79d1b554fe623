//! The connection between a worker and its leader. Reports the worker's messages to the checks, and sometimes delivers
//! an old snapshot again, as if it came from a former leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use common::assignment::{Down, Inventory, Snapshot, Up, Version};
use common::ids::SessionId;
use common::net::in_process;
use tokio::sync::mpsc;
use tokio::time::sleep;
use worker::dial::{Controllers, Dial, Dialing};

use crate::brokers::{Brokers, Direction, Process};
use crate::dice::Dice;
use crate::world::lock;

/// How long the worker has to handle the old snapshot before the newest one is delivered again.
const HEARS_WITHIN: Duration = Duration::from_millis(20);
/// The queue length: more than a worker sends while a connection stalls, so that messages are never delayed.
const UNDER_WAY_MAX: usize = 4_096;
/// How many of a thousand snapshots are followed by an old one.
const OLD_SNAPSHOTS: u64 = 60;

/// Connects like the worker does, and observes all messages.
pub struct Relay {
    ear: Ear,
    controllers: Controllers,
}

/// The observations of one process over all its connections.
#[derive(Clone)]
struct Ear {
    brokers: Arc<Brokers>,
    process: Process,
    heard: Arc<Mutex<Heard>>,
}

struct Heard {
    dice: Dice,
    snapshots: Vec<Arc<Snapshot>>,
    /// The last applied version of each session.
    applied: BTreeMap<SessionId, Version>,
}

impl Relay {
    pub fn new(brokers: &Arc<Brokers>, process: &Process, controllers: Controllers, dice: Dice) -> Self {
        let heard = Heard { dice, snapshots: Vec::new(), applied: BTreeMap::new() };
        let (brokers, heard) = (brokers.clone(), Arc::new(Mutex::new(heard)));
        Self { ear: Ear { brokers, process: process.clone(), heard }, controllers }
    }
}

impl Dial for Relay {
    fn dial(&mut self) -> Dialing<'_> {
        Box::pin(async move {
            let mut leader = self.controllers.dial().await?;
            let (worker_end, worker) = in_process();
            let (mut up, down) = worker.split();
            // Observe messages immediately, even if their delivery is delayed. Otherwise outdated ones would look current.
            let (forward, mut forwarded) = mpsc::channel(UNDER_WAY_MAX);
            let ear = self.ear.clone();
            tokio::spawn(async move {
                let mut session = None;
                while let Some(up) = up.recv().await {
                    match &up {
                        Up::Hello(hello) => session = Some(hello.session),
                        Up::Inventory(inventory) => ear.reports(session, inventory),
                        _ => {}
                    }
                    if forward.send(up).await.is_err() {
                        return;
                    }
                }
            });
            let ear = self.ear.clone();
            tokio::spawn(async move {
                loop {
                    let message = tokio::select! {
                        up = forwarded.recv() => {
                            let Some(up) = up else { return };
                            if leader.send(up).await.is_err() {
                                return;
                            }
                            continue;
                        }
                        message = leader.receive() => message,
                        () = down.closed() => return,
                    };
                    let Ok(message) = message else { return };
                    let old = ear.old(&message);
                    down.send(message.clone());
                    if let Some(old) = old {
                        sleep(HEARS_WITHIN).await;
                        ear.brokers.world.bit("old-snapshot");
                        down.send(Down::Snapshot(old));
                        sleep(HEARS_WITHIN).await;
                        down.send(message);
                    }
                }
            });
            Ok(worker_end)
        })
    }
}

impl Ear {
    fn reports(&self, session: Option<SessionId>, inventory: &Inventory) {
        let applied = inventory.applied;
        let known = session.and_then(|session| lock(&self.heard).applied.insert(session, applied));
        if let Some(known) = known.filter(|known| applied < *known) {
            let found = format!("{} went from {known:?} back to {applied:?}", self.process);
            self.brokers.world.violated("C8", "a worker never applies an older snapshot", found);
        }
        for direction in Direction::ALL {
            let partitions = inventory.running.iter().map(|running| &running.partition);
            let running: BTreeSet<_> =
                partitions.filter(|id| Direction::of_route(&id.route) == direction).map(|id| id.source()).collect();
            self.brokers.copies_of(direction).reported(&self.process, &running);
        }
    }

    /// An old snapshot to deliver after this one.
    fn old(&self, down: &Down) -> Option<Arc<Snapshot>> {
        let Down::Snapshot(snapshot) = down else { return None };
        let mut heard = lock(&self.heard);
        let Heard { dice, snapshots, .. } = &mut *heard;
        let old = dice.pick(snapshots).filter(|_| dice.hits(OLD_SNAPSHOTS));
        snapshots.push(snapshot.clone());
        old
    }
}
