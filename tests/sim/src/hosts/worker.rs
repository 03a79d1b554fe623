//! A worker's host: runs the unchanged `worker::run` with a simulated network, and with tasks instead of threads. If a
//! worker ends by itself, it is restarted after a short time, as by a service manager.

use std::sync::Arc;
use std::time::Duration;

use common::weight::Weight;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use worker::dial::Controllers;
use worker::{Bounds, RunError, WorkerConfig};

use crate::brokers::{Process, View};
use crate::dice::Dice;
use crate::hosts::clock::Clock;
use crate::hosts::relay::Relay;
use crate::hosts::tasks::SimHost;
use crate::site::Site;
use crate::wire::SimWire;

/// The delay before a restart.
const RESTART_AFTER: Duration = Duration::from_secs(1);
/// The memory limit: small, so that it is reached.
const MEMORY_BYTES: usize = 4 * 1024 * 1024;
/// How many of a thousand processes have three times the normal weight.
const WEIGHTY: u64 = 250;

/// Runs the worker repeatedly.
pub async fn run(site: Arc<Site>, name: String, mut dice: Dice) -> turmoil::Result {
    loop {
        let process = site.next_process(&name);
        let (view, wire) = (View::new(&site.brokers, process.clone()), SimWire::new(&site.links, &name));
        let controllers = Controllers::over(Arc::new(wire), site.addresses());
        let dial = Relay::new(&site.brokers, &process, controllers, Dice::new(dice.draw(), "relay"));
        let host = Arc::new(SimHost::new(&site.stops, &name, Dice::new(dice.draw(), "turns")));
        let config = WorkerConfig {
            id: name.parse()?,
            address: process.to_string(),
            bounds: Bounds {
                lanes: usize::try_from(dice.between(1, 2))?,
                memory_bytes: MEMORY_BYTES,
                total_memory_bytes: MEMORY_BYTES * usize::try_from(dice.between(1, 4))?,
            },
            weight: Weight::try_from(if dice.hits(WEIGHTY) { 3 } else { 1 })?,
            rack: None,
            pool: site.pools.of_worker(&name, &mut dice),
        };
        let clock = Clock::draw(&mut dice);
        let (unready_reason, shutdown) = (watch::Sender::new(None), CancellationToken::new());
        site.world.note(&name, format_args!("{process} started, {clock:?}"));
        site.worker_started(&process, &shutdown);
        let work = worker::run(config, Arc::new(view), host, Box::new(dial), &unready_reason, shutdown);
        let ended = clock.time(&site.world, site.stops.stoppable(&name, work)).await;
        site.world.note(&name, format_args!("{process} ended: {ended:?}"));
        ended_well(&site, &process, ended);
        site.brokers.ended(&process);
        sleep(RESTART_AFTER).await;
    }
}

/// Checks the result of a worker: which errors are possible under faults, and which are not.
fn ended_well(site: &Site, process: &Process, ended: Result<(), RunError>) {
    match ended {
        Ok(()) | Err(RunError::InUse(_) | RunError::NotReleased(_)) => {}
        Err(error @ (RunError::Refused(_) | RunError::ThreadPanicked(_))) => {
            site.world.violated("PROCESS", "a worker ends only on request", format!("{process}: {error}"));
        }
    }
}
