//! The case `many-routes`: what idle routes of the engine `batches` cost the leader and a worker, and how long the
//! failover of all takes after their source is lost.

use std::time::{Duration, Instant};

use replisome_tests::engine::Engine;
use replisome_tests::fleet::{Cli, Fleet, words};
use replisome_tests::small_routes::{add_idle_routes, fleet_of};
use replisome_tests::wait;

use crate::brokers;
use crate::report::Figure;

pub const NAME: &str = "many-routes";
/// It includes the slower cycles, such as the comparison of topic settings.
const IDLE_TIME: Duration = Duration::from_secs(30);
const FAILOVER_MAX: Duration = Duration::from_secs(60);

/// `size` is in thousandths of 1,000 routes.
pub fn measure(size: u32) -> Vec<Figure> {
    let count = size as usize;
    let (west, east) = brokers::plain_pair(NAME);
    let mut fleet = fleet_of(&[("west", &west), ("east", &east)]);
    add_idle_routes(&fleet, &west, Engine::Batches, count);

    let of = format!("{count} idle routes");
    let nodes = [("leader's CPU", &fleet.controllers[0]), ("worker's CPU", &fleet.workers[0])];
    let started = Instant::now();
    let before = nodes.map(|(_, node)| node.cpu());
    wait::pass(IDLE_TIME);
    let mut figures = Vec::new();
    for ((what, node), before) in nodes.into_iter().zip(before) {
        figures.push(Figure::new(what, &of, (node.cpu() - before).div_duration_f64(started.elapsed()), "cores"));
    }
    figures.push(Figure::new("leader's peak memory", &of, leader_peak_mib(&mut fleet), "MiB"));
    // A process that has ended would seem to cost nothing.
    fleet.wait_until_copying(count);

    west.kill();
    figures.push(fail_over(&fleet, count));
    for Figure { what, of, value, unit } in &figures {
        eprintln!("{NAME}: {what}, {of}: {value:.3} {unit}");
    }
    figures
}

/// Since its start.
pub fn leader_peak_mib(fleet: &mut Fleet) -> f64 {
    (fleet.controllers[0].process().rss_peak_bytes() >> 20) as f64
}

fn fail_over(fleet: &Fleet, count: usize) -> Figure {
    let of = format!("{count} routes");
    let command = format!("route failover --from west --to east --controllers {}", fleet.addresses().join(","));
    let output = match (Cli { limit: FAILOVER_MAX, environment: &[] }).run(&words(&command)) {
        Ok(output) if output.code == 0 => output,
        Ok(output) => return Figure::new("failover of all FAILED after", &of, output.took.as_secs_f64(), "s"),
        Err(unfinished) => {
            return Figure::new("failover of all NOT ENDED after", &of, unfinished.output.took.as_secs_f64(), "s");
        }
    };
    let routes = fleet.ok(&["route", "list"]).stdout;
    assert_eq!(routes.lines().filter(|route| route.contains(" switched ")).count(), count, "{routes}");
    Figure::new("failover of all, with the source lost", &of, output.took.as_secs_f64(), "s")
}
