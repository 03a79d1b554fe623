//! Divides the rate limit of a route between its workers, by what they report with each heartbeat.
//!
//! - A worker whose partitions have not waited gets what it uses, and some room.
//! - The others get what their live partitions need, and equal parts of the rest.
//! - A share grows only after the others have shrunk, so all together keep to the limit. Only the room comes on top.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::assignment::Demand;
use common::ids::{RouteName, SessionId};
use common::route_options::Rate;
use model::table::State;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// The room of all workers together is at least this part of the limit.
const ROOM_DIVISOR: u64 = 4;

#[derive(Debug, Default)]
pub(crate) struct Shares(Mutex<BTreeMap<RouteName, Workers>>);

#[derive(Debug, Default)]
struct Workers(BTreeMap<SessionId, Worker>);

#[derive(Clone, Copy, Debug)]
struct Worker {
    demand: Demand,
    share: u64,
    /// Without a further heartbeat, the others get its share at this time.
    until: Instant,
}

impl Shares {
    /// The shares of a session for the demands in its heartbeat.
    pub fn grant(
        &self,
        state: &State,
        session: SessionId,
        demands: &BTreeMap<RouteName, Demand>,
        (now, lasts): (Instant, Duration),
    ) -> BTreeMap<RouteName, u64> {
        let limit_of = |route: &RouteName| state.routes().get(route)?.settings.options.rate_limit;
        let mut routes = self.routes();
        routes.retain(|route, _| limit_of(route).is_some());
        let share = |(route, demand): (&RouteName, &Demand)| {
            let limit = limit_of(route)?;
            let workers = routes.entry(route.clone()).or_default();
            workers.0.retain(|_, worker| now < worker.until);
            Some((route.clone(), workers.grant(session, *demand, limit, now + lasts)))
        };
        demands.iter().filter_map(share).collect()
    }

    /// Gives the shares of a session to the others. A killed worker closes its connection long before it is missed.
    pub fn forget(&self, session: SessionId) {
        self.routes().values_mut().for_each(|workers| _ = workers.0.remove(&session));
    }

    /// The routes whose partitions wait for the limit.
    pub fn exhausted(&self, now: Instant) -> BTreeSet<RouteName> {
        let waits = |workers: &Workers| workers.0.values().any(|worker| worker.demand.has_waited && now < worker.until);
        self.routes().iter().filter(|(_, workers)| waits(workers)).map(|(route, _)| route.clone()).collect()
    }

    fn routes(&self) -> MutexGuard<'_, BTreeMap<RouteName, Workers>> {
        self.0.lock()
    }
}

impl Workers {
    fn grant(&mut self, session: SessionId, demand: Demand, limit: Rate, until: Instant) -> u64 {
        let limit = limit.bytes();
        self.0.insert(session, Worker { demand, share: 0, until });
        let sum = |of: &dyn Fn(&Worker) -> u64| self.0.values().map(of).fold(0, u64::saturating_add);
        let needed = sum(&|worker| need(worker.demand));
        let waiting = sum(&|worker| worker.demand.has_waited.into());
        let rest = limit.saturating_sub(needed);
        let fitted = (u128::from(need(demand)) * u128::from(limit) / u128::from(needed.max(limit))) as u64;
        let share = if demand.has_waited {
            let taken =
                sum(&|other| if other.demand.has_waited { other.share } else { other.share.min(other.demand.used) });
            (fitted + rest / waiting).min(limit.saturating_sub(taken))
        } else {
            let room = if waiting == 0 { rest.max(limit / ROOM_DIVISOR) } else { limit / ROOM_DIVISOR };
            fitted.saturating_add(room / (self.0.len() as u64 - waiting)).min(limit)
        };
        self.0.insert(session, Worker { demand, share, until });
        share
    }
}

/// What a worker gets before any backlog.
fn need(demand: Demand) -> u64 {
    match demand {
        Demand { has_waited: false, used, .. } => used,
        Demand { has_live_waited: false, live, .. } => live,
        // It is unknown how much more they want.
        Demand { live, .. } => live.saturating_mul(2),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: u64 = 12_000;
    const BACKLOG: u64 = u64::MAX;

    /// What workers copy after some heartbeats, if their live partitions and their backlogs want so much.
    fn copied(wants: &[(u64, u64)]) -> Vec<u64> {
        let (mut workers, mut shares) = (Workers::default(), vec![0; wants.len()]);
        let used = |(live, backlog): (u64, u64), share: u64| live.saturating_add(backlog).min(share);
        for _ in 0..8 {
            for (number, &(live, backlog)) in wants.iter().enumerate() {
                let share = shares[number];
                let demand = Demand {
                    used: used((live, backlog), share),
                    live: live.min(share),
                    has_waited: live.saturating_add(backlog) > share,
                    has_live_waited: live > share,
                };
                let session = SessionId::from_number(number as u128);
                shares[number] = workers.grant(session, demand, Rate::new(LIMIT).unwrap(), Instant::now());
                let all: u64 = wants.iter().zip(&shares).map(|(wants, share)| used(*wants, *share)).sum();
                assert!(all <= LIMIT + LIMIT / ROOM_DIVISOR, "{shares:?}");
            }
        }
        wants.iter().zip(shares).map(|(wants, share)| used(*wants, share)).collect()
    }

    #[test]
    fn backlogs_share_what_live_partitions_leave() {
        assert_eq!(copied(&[(0, BACKLOG); 3]), [4_000; 3]);
        assert_eq!(copied(&[(0, BACKLOG), (0, 0), (0, 0)]), [LIMIT, 0, 0]);
        assert_eq!(copied(&[(0, BACKLOG), (0, BACKLOG), (8_000, 0)]), [2_000, 2_000, 8_000]);
        assert_eq!(copied(&[(6_000, BACKLOG), (0, BACKLOG)]), [9_000, 3_000]);
    }

    #[test]
    fn live_partitions_alone_keep_to_the_limit() {
        let all: u64 = copied(&[(9_000, 0); 3]).into_iter().sum();
        assert!((LIMIT - 10..=LIMIT).contains(&all), "{all}");
    }
}
