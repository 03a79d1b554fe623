//! Runs each loop of a worker as a task, with simulated durations. While a host is paused (SIGSTOP, or a snapshot of a
//! virtual machine), its loops make no turns.

use std::sync::Arc;
use std::sync::Mutex;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::time::sleep;
use worker::host::{Host, Turn, Work};

use crate::dice::Dice;
use crate::hosts::stops::Stops;
use crate::world::lock;

/// The maximum sleep between two turns, because events cannot wake a loop.
const LOOKS_EVERY: Duration = Duration::from_millis(20);

pub struct SimHost {
    stops: Arc<Stops>,
    name: String,
    dice: Mutex<Dice>,
}

impl SimHost {
    pub fn new(stops: &Arc<Stops>, name: &str, dice: Dice) -> Self {
        Self { stops: stops.clone(), name: name.to_owned(), dice: Mutex::new(dice) }
    }
}

impl Host for SimHost {
    fn start(&self, loop_name: String, mut work: Box<dyn Work>) -> Option<JoinHandle<()>> {
        let (stops, host) = (self.stops.clone(), self.name.clone());
        let mut dice = Dice::new(lock(&self.dice).draw(), &loop_name);
        tokio::spawn(async move {
            loop {
                stops.passed(&host).await;
                let longest = match work.turn(Duration::ZERO) {
                    Turn::Next(timeout) => timeout,
                    Turn::Pause(pause) => pause,
                    Turn::End => return,
                };
                sleep(dice.millis(1, 5).max(longest.min(LOOKS_EVERY))).await;
            }
        });
        None
    }

    fn rss_bytes(&self) -> u64 {
        0
    }
}
