//! Clocks with different speeds. Each process has its own clock, and some clocks run fast. The product must not depend
//! on equal clocks, with one exception: a leader acts unconfirmed for a twentieth less than its voters wait
//! (`RaftTuning::acts_for`).

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, advance, sleep};

use crate::dice::Dice;
use crate::run::TICK;
use crate::world::World;

/// How many of a thousand processes have a fast clock.
const FAST: u64 = 500;
/// The greatest speed difference in thousandths. Real clocks are adjusted by NTP or hypervisors by less than one. This
/// value is the most that the leader's margin permits, minus one jump of the clock and the time between two checks.
const PARTS_MAX: u64 = 30;
/// How often a fast clock is advanced.
const LOOKS_EVERY: Duration = Duration::from_millis(20);

/// The speed of a process's clock.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The gain in thousandths.
    parts: u32,
}

impl Clock {
    /// Draws the clock of a new process.
    pub fn draw(dice: &mut Dice) -> Self {
        let parts = if dice.hits(FAST) { dice.between(1, PARTS_MAX) } else { 0 };
        Self { parts: u32::try_from(parts).expect("small") }
    }

    /// Runs a process's work with this clock.
    pub async fn time<F: Future>(self, world: &Arc<World>, work: F) -> F::Output {
        if self.parts == 0 {
            return work.await;
        }
        tokio::select! {
            biased;
            done = work => done,
            never = self.run_fast(world) => never,
        }
    }

    /// turmoil advances each host by one step, or by the jump of its clock if that is longer. Therefore a jump goes to
    /// the correct time at the end of the step. Jumps are whole milliseconds, because tokio rounds sleeps up to
    /// milliseconds. Otherwise a clock would gain almost one millisecond per step.
    async fn run_fast(self, world: &World) -> ! {
        let (started, began) = (Instant::now(), world.now());
        world.bit("fast-clock");
        loop {
            sleep(LOOKS_EVERY).await;
            let passed = world.now() - began + TICK;
            let behind = (passed + passed * self.parts / 1_000).saturating_sub(started.elapsed());
            if behind > TICK {
                advance(Duration::from_millis(u64::try_from(behind.as_millis()).expect("short"))).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_clock_gains_the_configured_time_and_others_nothing() {
        let world = Arc::new(World::new(0, false));
        let mut sim = turmoil::Builder::new().tick_duration(TICK).build();
        let ends = Arc::new(std::sync::Mutex::new(Vec::new()));
        for parts in [0, 30] {
            let (world, ends) = (world.clone(), ends.clone());
            sim.host(format!("host{parts}"), move || {
                let (world, ends) = (world.clone(), ends.clone());
                async move {
                    Clock { parts }.time(&world, sleep(Duration::from_secs(103))).await;
                    ends.lock().unwrap().push(world.now());
                    Ok(())
                }
            });
        }
        while world.now() < Duration::from_secs(104) {
            sim.step().unwrap();
            world.set_now(sim.elapsed());
        }
        let ends = ends.lock().unwrap();
        assert_eq!(ends.len(), 2);
        assert!(ends[0].abs_diff(Duration::from_secs(100)) <= 2 * TICK, "{ends:?}");
        assert!(ends[1].abs_diff(Duration::from_secs(103)) <= 2 * TICK, "{ends:?}");
    }
}
