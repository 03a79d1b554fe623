//! Decides which partitions to exchange to balance the throughput of workers: a pure function of rates.
//!
//! `plan` balances partition counts and ignores rates. This module balances rates and keeps the counts: a busy
//! partition is exchanged for a quiet one, or moves alone to a session with fewer partitions. So neither undoes the
//! other's work. Balancing starts when a session is far above its share. It continues until no session is much above,
//! because rates always fluctuate.
//!
//! ```text
//!   rates --leader/traffic--> Traffic --even_out--> Evening { exchanges, .. } --> Command::Exchange --> plan assigns
//! ```
//!
//! Invariants, each with a property test. The *load* of a session is its throughput divided by its weight:
//!
//! - T1 partition counts stay as even as before
//! - T2 an exchange reduces the greater load of its two sessions, so the greatest load never grows
//! - T3 with constant rates, repeated balancing ends
//! - T4 the number of moves stays within the budget, and only free partitions move, each once
//! - T5 nothing moves until a session exceeds `BEGINS_ABOVE` of its share
//! - T6 the same input yields the same exchanges

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use common::ids::{Epoch, RoutePartition, SessionId};
use common::weight::Weight;

use crate::table::{Exchange, Given};

/// Balancing starts when a session exceeds this percentage of its share.
pub const BEGINS_ABOVE: u128 = 150;
/// Balancing ends when no session exceeds this percentage of its share. The gap to `BEGINS_ABOVE` prevents moves for
/// small or temporary differences.
pub const ENDS_BELOW: u128 = 120;
/// A session within this many bytes per second and weight above its share is not busy, whatever the percentage.
pub const EXCESS_MIN: u64 = 1 << 20;

/// The complete input.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Traffic {
    /// The sessions that accept partitions.
    pub sessions: BTreeMap<SessionId, Weight>,
    pub flows: Vec<Flow>,
    /// Whether balancing has started already.
    pub is_under_way: bool,
    /// How many partitions may move.
    pub budget: usize,
}

/// The throughput of one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Flow {
    pub partition: RoutePartition,
    pub epoch: Epoch,
    pub session: SessionId,
    /// Bytes per second.
    pub rate: u64,
    /// Whether it may move.
    pub is_free: bool,
}

/// The result.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LoadPlan {
    pub exchanges: Vec<Exchange>,
    /// Whether a session will still exceed `ENDS_BELOW`.
    pub is_under_way: bool,
}

/// A session during the calculation.
struct SessionLoad {
    id: SessionId,
    weight: Weight,
    /// The measured rate, and the rate after the exchanges so far.
    seen: u64,
    rate: u64,
    count: usize,
    /// The partitions that may move.
    free: BTreeSet<Free>,
}

/// A partition that may move: its rate and its index in `flows`.
type Free = (u64, usize);

/// Decides which partitions to exchange.
pub fn even_out(traffic: &Traffic) -> LoadPlan {
    let mut hands = hands(traffic);
    let share = Share::of(&hands);
    let begins = if traffic.is_under_way { ENDS_BELOW } else { BEGINS_ABOVE };
    if !hands.iter().any(|hand| share.is_exceeded(hand, begins)) {
        return LoadPlan::default();
    }
    let mut exchanges = Vec::new();
    let mut budget = traffic.budget;
    while let Some((from, to, gives, gets)) = next(&mut hands, share, budget) {
        exchanges.push(exchange(&traffic.flows, &mut hands, (from, to, gives, gets)));
        budget -= 1 + usize::from(gets.is_some());
    }
    let is_under_way = hands.iter().any(|hand| share.is_exceeded(hand, ENDS_BELOW));
    LoadPlan { exchanges, is_under_way }
}

fn hands(traffic: &Traffic) -> Vec<SessionLoad> {
    let hand = |(&id, &weight)| (id, SessionLoad { id, weight, seen: 0, rate: 0, count: 0, free: BTreeSet::new() });
    let mut hands: BTreeMap<SessionId, SessionLoad> = traffic.sessions.iter().map(hand).collect();
    for (place, flow) in traffic.flows.iter().enumerate() {
        let Some(hand) = hands.get_mut(&flow.session) else { continue };
        hand.rate += flow.rate;
        hand.seen = hand.rate;
        hand.count += 1;
        if flow.is_free {
            hand.free.insert((flow.rate, place));
        }
    }
    hands.into_values().collect()
}

/// The even share: total throughput by total weight.
#[derive(Clone, Copy)]
struct Share {
    rate: u128,
    weight: u128,
}

impl Share {
    fn of(hands: &[SessionLoad]) -> Self {
        let rate = hands.iter().map(|hand| u128::from(hand.rate)).sum();
        let weight = hands.iter().map(|hand| u128::from(hand.weight.number())).sum();
        Self { rate, weight }
    }

    /// Whether a session exceeds this percentage of its share, and also `EXCESS_MIN`.
    fn is_exceeded(self, hand: &SessionLoad, percent: u128) -> bool {
        let own = u128::from(hand.rate);
        let weight = u128::from(hand.weight.number());
        let is_ahead = own * self.weight * 100 > self.rate * weight * percent;
        is_ahead && own * self.weight > (self.rate + u128::from(EXCESS_MIN) * self.weight) * weight
    }

    fn is_reached(self, hand: &SessionLoad) -> bool {
        u128::from(hand.rate) * self.weight >= self.rate * u128::from(hand.weight.number())
    }
}

impl SessionLoad {
    /// Orders by load, then by age.
    fn by_load(&self, other: &Self) -> Ordering {
        let load = |hand: &Self, weight: Weight| u128::from(hand.rate) * u128::from(weight.number());
        load(self, other.weight).cmp(&load(other, self.weight)).then(self.id.cmp(&other.id))
    }
}

/// The indexes of both sessions, the partition to give, and the one to get in exchange.
type Swap = (usize, usize, Free, Option<Free>);

/// The first useful exchange. Starts with the busiest session as the giver and the least busy one as the receiver.
fn next(hands: &mut [SessionLoad], share: Share, budget: usize) -> Option<Swap> {
    hands.sort_by(SessionLoad::by_load);
    let mut busy = (0..hands.len()).rev().take_while(|from| share.is_exceeded(&hands[*from], ENDS_BELOW));
    busy.find_map(|from| {
        let mut idle = (0..from).take_while(|to| !share.is_reached(&hands[*to]));
        idle.find_map(|to| {
            let (gives, gets) = deal(&hands[from], &hands[to], budget)?;
            Some((from, to, gives, gets))
        })
    })
}

/// The exchange that brings the loads of two sessions closest together.
fn deal(from: &SessionLoad, to: &SessionLoad, budget: usize) -> Option<(Free, Option<Free>)> {
    let give = u128::from(from.weight.number());
    let take = u128::from(to.weight.number());
    let ahead = (u128::from(from.rate) * take).checked_sub(u128::from(to.rate) * give)?;
    let wanted = u64::try_from(ahead / (give + take)).unwrap_or(u64::MAX);
    // If both sessions have the same weight, swapping their counts keeps counts as even as before.
    let goes_alone = from.weight == to.weight && from.count > to.count;
    let mut best: Option<(u64, Free, Option<Free>)> = None;
    for &gives in &from.free {
        let (rate, _) = gives;
        let target = rate.saturating_sub(wanted);
        // Only the two neighbours of the ideal rate can be best: other partitions transfer even less or even more.
        let quieter = to.free.range(..=(target, usize::MAX)).next_back();
        let busier = to.free.range((target, usize::MAX)..).next();
        let for_it = quieter.into_iter().chain(busier).filter(|_| budget >= 2).map(|gets| Some(*gets));
        for gets in for_it.chain((goes_alone && budget >= 1).then_some(None)) {
            let carried = rate.saturating_sub(gets.map_or(0, |(quiet, _)| quiet));
            if is_worth_it(from, carried) && lowers(from, to, carried) {
                let misses = carried.abs_diff(wanted);
                if best.is_none_or(|(least, ..)| misses < least) {
                    best = Some((misses, gives, gets));
                }
            }
        }
    }
    best.map(|(_, gives, gets)| (gives, gets))
}

/// At least half of the session's average partition. Smaller differences are noise and would cause endless moves.
fn is_worth_it(from: &SessionLoad, carried: u64) -> bool {
    carried > 0 && u128::from(carried) * 2 * from.count as u128 >= u128::from(from.rate)
}

/// Whether the greater of both loads falls by at least a quarter of the transferred rate. Otherwise the receiver would
/// become about as busy as the giver is now.
fn lowers(from: &SessionLoad, to: &SessionLoad, carried: u64) -> bool {
    let before = u128::from(from.rate);
    let carried = u128::from(carried);
    let after = u128::from(to.rate) + carried;
    4 * after * u128::from(from.weight.number()) <= (4 * before - carried) * u128::from(to.weight.number())
}

/// Applies an exchange to the calculation. The exchanged partitions do not move again.
fn exchange(flows: &[Flow], hands: &mut [SessionLoad], (from, to, gives, gets): Swap) -> Exchange {
    let given = |(_, place): Free| {
        let Flow { partition, epoch, .. } = &flows[place];
        Given { partition: partition.clone(), planned_on: *epoch }
    };
    let rates = (hands[from].seen, hands[to].seen);
    let gives_it = given(gives);
    let gets_it = gets.map(given);
    let carried = gives.0 - gets.map_or(0, |(quiet, _)| quiet);
    hands[from].free.remove(&gives);
    hands[from].rate -= carried;
    hands[to].rate += carried;
    match gets {
        Some(gets) => _ = hands[to].free.remove(&gets),
        None => (hands[from].count, hands[to].count) = (hands[from].count - 1, hands[to].count + 1),
    }
    Exchange { from: hands[from].id, to: hands[to].id, gives: gives_it, gets: gets_it, rates }
}
