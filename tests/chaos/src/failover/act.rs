//! Applies one act to the victims. Owns signals, network cuts and commands. It waits only for processes that it ends
//! itself, never for the fleet's reaction.

use std::time::Duration;

use replisome_tests::child::Signal;
use replisome_tests::fleet::{Fleet, Node, Table};

use super::scenario::{Act, Whom};
use super::scene::clusters;
use super::victims::Victims;

/// A worker that gets SIGTERM hands over all its partitions before it exits.
const STOP_DEADLINE: Duration = Duration::from_secs(60);

/// Applies the act to all victims at once.
pub fn act(act: Act, victims: &Victims, fleet: &mut Fleet, route: &str, table: &Table) {
    if let Some(broker) = victims.broker {
        assert_eq!(act, Act::Restart, "brokers can only be restarted");
        let (source, target) = clusters();
        let cluster = if broker == Whom::Source { source } else { target };
        cluster.kill();
        return cluster.start_again();
    }
    match act {
        Act::Kill => kill(fleet, victims),
        Act::Restart => {
            kill(fleet, victims);
            each(fleet, victims, Node::start);
        }
        Act::Stop => {
            each(fleet, victims, |node| node.signal(Signal::Terminate));
            each(fleet, victims, stop);
        }
        Act::Start => each(fleet, victims, Node::start),
        Act::Roll => roll(fleet, victims),
        Act::Freeze => each(fleet, victims, |node| node.signal(Signal::Stop)),
        Act::Continue => each(fleet, victims, |node| node.signal(Signal::Continue)),
        Act::Cut => {
            let mut pids = Vec::new();
            each(fleet, victims, |node| pids.push(node.process().pid()));
            pids.into_iter().for_each(|pid| fleet.cut_off(pid));
        }
        Act::Mend => fleet.mend(),
        Act::Move => {
            let (topic, partition) = victims.partition.clone().expect("a partition is moved");
            let owner = &table.rows[&(topic.clone(), partition)].owner.worker;
            let to = fleet.workers.iter().map(Node::name).find(|name| name != owner).expect("another worker");
            let partition = partition.to_string();
            let place = ["--route", route, "--topic", &topic, "--partition", &partition, "--to", to];
            fleet.ok(&[&["assignment", "move"], &place[..]].concat());
        }
    }
}

/// Sends all signals first, so that the victims die together.
fn kill(fleet: &mut Fleet, victims: &Victims) {
    each(fleet, victims, |node| node.signal(Signal::Kill));
    each(fleet, victims, |node| {
        node.kill();
    });
}

fn stop(node: &mut Node) {
    let exit = node.process().wait(STOP_DEADLINE);
    assert_eq!(exit.code, Some(0), "{} must exit with code 0\n{}", node.name(), node.tail());
}

fn roll(fleet: &mut Fleet, victims: &Victims) {
    for index in &victims.controllers {
        fleet.controllers[*index].signal(Signal::Terminate);
        stop(&mut fleet.controllers[*index]);
        fleet.controllers[*index].start();
        fleet.leader();
        fleet.wait_until_alike();
    }
}

fn each(fleet: &mut Fleet, victims: &Victims, mut act: impl FnMut(&mut Node)) {
    for index in &victims.controllers {
        act(&mut fleet.controllers[*index]);
    }
    for worker in &victims.workers {
        act(fleet.worker(worker));
    }
}
