//! The case `many-routes`: what idle routes of the engine `batches` cost the leader and a worker.

use std::time::{Duration, Instant};

use replisome_tests::engine::Engine;
use replisome_tests::small_routes::{add_idle_routes, fleet_of};
use replisome_tests::wait;

use crate::brokers;
use crate::report::Figure;

pub const NAME: &str = "many-routes";
/// It includes the slower cycles, such as the comparison of topic settings.
const IDLE_TIME: Duration = Duration::from_secs(30);

/// `size` is in thousandths of 200 routes.
pub fn measure(size: u32) -> Vec<Figure> {
    let count = (200 * size as usize).div_ceil(1_000);
    let (west, east) = brokers::plain_pair(NAME);
    let fleet = fleet_of(&[("west", &west), ("east", &east)]);
    add_idle_routes(&fleet, &west, Engine::Batches, count);

    let nodes = [("leader's CPU", &fleet.controllers[0]), ("worker's CPU", &fleet.workers[0])];
    let started = Instant::now();
    let before = nodes.map(|(_, node)| node.cpu());
    wait::pass(IDLE_TIME);
    let mut figures = Vec::new();
    for ((what, node), before) in nodes.into_iter().zip(before) {
        let cores = (node.cpu() - before).div_duration_f64(started.elapsed());
        eprintln!("{NAME}: {what}: {cores:.3} cores");
        figures.push(Figure::new(what, &format!("{count} idle routes"), cores, "cores"));
    }
    // A process that has ended would seem to cost nothing.
    fleet.wait_until_copying(count);
    figures
}
