//! Tells a running drill from one that has crashed. A drill keeps raising an offset in a group of its own, at both clusters.
//! That needs no common clock, and also works between fleets.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use common::ids::{TopicPartition, drill_in};
use common::offsets::NextOffset;
use leader::routes::readers::ROUTE_GROUP_PREFIX;

use super::plan::{Plan, Site};
use crate::output::failure::Failure;
use crate::trial::background::Background;

/// A drill whose offsets stand still for so long is dead.
pub const TIMEOUT: Duration = Duration::from_secs(6);
const INTERVAL: Duration = Duration::from_millis(300);
const SUFFIX: &str = ".pulse";

/// No route keeps the offsets of a group with this prefix.
pub fn group(plan: &Plan) -> String {
    format!("{ROUTE_GROUP_PREFIX}{}.{}{SUFFIX}", plan.fleet_id, plan.name)
}

pub fn start(plan: &Plan, site: &Site, partition: &TopicPartition) -> Background {
    let admin = site.admin.clone();
    let group = group(plan);
    let partition = partition.clone();
    Background::start(move |may_go_on| {
        for count in (1..).take_while(|_| may_go_on()) {
            // The cluster may be down, or not have the topic yet. The other one then has the pulse.
            let _ = admin.set_group_offsets(&group, &[(partition.clone(), NextOffset(count))]);
            thread::sleep(INTERVAL);
        }
        Ok(())
    })
}

/// The sum of the offsets of each drill that has any.
pub fn read(plan: &Plan) -> Result<BTreeMap<String, i64>, Failure> {
    let mut pulses = BTreeMap::new();
    for site in plan.both_sites() {
        for group in site.request(|| site.admin.groups())? {
            let Some(drill) = drill_in(&group).filter(|_| group.ends_with(SUFFIX)) else { continue };
            let offsets = site.request(|| site.admin.group_offsets(&group))?;
            *pulses.entry(drill.to_owned()).or_default() += offsets.iter().map(|(_, at)| at.next_offset.0).sum::<i64>();
        }
    }
    Ok(pulses)
}
