//! Advances the switches of several routes until each has ended, and shows their progress.
//!
//! Planned switches pause only when all are ready, and are cancelled together before that. In a failover, no route
//! waits for another one.

use std::time::{Duration, Instant};

use common::lag::Lag;
use common::plural::counted;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use proto::v1::AdvanceSwitchReply;
use proto::v1::advance_switch_reply::Obstacle;
use tokio::time::sleep;

use super::POLL_INTERVAL;
use super::report::Report;
use super::route_switch::{Cause, RouteSwitch};
use super::select::Selected;
use crate::client::{Fleet, IN_FLIGHT_MAX};
use crate::daemon::signals::{Signals, unless_signal};
use crate::output::estimate::Estimate;
use crate::output::fit::{Part, Rank};
use crate::output::grouped;
use crate::output::live::Progress;

/// A signal leaves each switch as it is, because its last step may have taken effect. The report says how to go on.
pub async fn run(fleet: &Fleet, selected: Vec<Selected>, wait: Duration, signals: &mut Signals) -> Vec<Report> {
    let is_failover = selected.iter().any(|selected| selected.plan.is_failover());
    let mut switches = Vec::from_iter(selected.into_iter().map(|selected| RouteSwitch::new(fleet, selected, wait)));
    if let Err(signal) = unless_signal(end_all(&mut switches, is_failover), signals).await {
        open(&mut switches).into_iter().for_each(|switch| switch.interrupt(&signal));
    }
    switches.into_iter().map(RouteSwitch::into_report).collect()
}

async fn end_all(switches: &mut [RouteSwitch<'_>], is_failover: bool) {
    // While it is set, the leader pauses no route.
    let mut keep_draining = switches.len() > 1 && !is_failover;
    join_all(switches.iter_mut().map(RouteSwitch::start)).await;
    let mut estimate = Estimate::default();
    let mut progress = Progress::start();
    while switches.iter().any(RouteSwitch::is_open) {
        let has_failure = switches.iter().any(RouteSwitch::has_failed);
        let mut open = open(switches);
        if keep_draining && has_failure {
            join_all(open.iter_mut().map(|switch| switch.give_up(Cause::OtherRoute))).await;
            continue;
        }
        if is_failover {
            stream::iter(&mut open).for_each_concurrent(IN_FLIGHT_MAX, |switch| advance_until_waiting(switch)).await;
        } else {
            join_all(open.iter_mut().map(|switch| switch.advance(keep_draining))).await;
        }
        let waiting: Option<Vec<_>> = open.iter().map(|switch| switch.waiting_reply()).collect();
        if keep_draining && open.iter().all(|switch| switch.is_ready()) {
            keep_draining = false;
        } else if let Some(replies) = waiting {
            let lag: Lag = replies.iter().map(|reply| reply.lag()).sum();
            estimate.observe(lag.current(), Instant::now());
            progress.show(|| progress_line(&replies, lag, &estimate));
            let quiet_left = quiet_left_ms(&replies).map_or(POLL_INTERVAL, Duration::from_millis);
            sleep(quiet_left.min(POLL_INTERVAL)).await;
        }
    }
}

/// The checks of a step count only for some seconds. If the next step waited for those of 1,000 other routes, it could have
/// to repeat them without end.
async fn advance_until_waiting(switch: &mut RouteSwitch<'_>) {
    switch.advance(false).await;
    while switch.is_open() && switch.waiting_reply().is_none() {
        switch.advance(false).await;
    }
}

fn open<'a, 'f>(switches: &'a mut [RouteSwitch<'f>]) -> Vec<&'a mut RouteSwitch<'f>> {
    switches.iter_mut().filter(|switch| switch.is_open()).collect()
}

/// `None` if a switch waits for more than the end of its quiet period.
fn quiet_left_ms(replies: &[&AdvanceSwitchReply]) -> Option<u64> {
    replies.iter().try_fold(0_u64, |longest, reply| match reply.obstacle.as_ref()? {
        Obstacle::QuietLeftMs(left_ms) => Some(longest.max(*left_ms)),
        Obstacle::Ready(_) => Some(longest),
        Obstacle::WaitingFor(_) | Obstacle::Refusal(_) => None,
    })
}

fn progress_line(replies: &[&AdvanceSwitchReply], lag: Lag, estimate: &Estimate) -> Vec<Part> {
    if let Some(left_ms) = quiet_left_ms(replies) {
        let what = Part::new(Rank::Important, "all copied; checking that nothing changes");
        return vec![what, Part::new(Rank::Essential, format!("{} s left", u64::div_ceil(left_ms, 1_000)))];
    }
    let mut left = vec![Part::new(Rank::Important, format!("lag {}", lag.text(grouped)))];
    let groups: u32 = replies.iter().map(|reply| reply.groups_left).sum();
    if groups > 0 {
        left.push(Part::new(Rank::Important, format!("{} left", counted(groups, "group"))));
    }
    estimate.around(estimate.rate_part().into_iter().chain(left))
}
