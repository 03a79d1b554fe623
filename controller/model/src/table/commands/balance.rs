//! The budget for balancing moves.
//!
//! ```text
//!                 rebalance run
//!        Idle <-----------------> Running
//!        ^  |   nothing is left      |
//!        |  |       to move          |
//! unfreeze  | freeze                 | freeze: the run is over
//!        |  v                        v
//!        Frozen <--------------------+
//! ```
//!
//! The budget has two sources: the share that a session is owed when it registers, accepts partitions again, or its rack
//! gets more partitions (`Session::moves_left`), and the rebalance that an operator runs. Each release for balance or for a
//! rack is charged to one of them, and refused if both are used up. The table stores the remaining budget, so it
//! survives a change of the leader.
//!
//! Load balancing exchanges partitions, so partition counts stay even and it needs no budget. The table refuses its
//! moves while this budget is not used up.
//!
//! A freeze is checked when a move is applied, so no optional move follows it even if a plan was under way. It ends a
//! running rebalance, so that `unfreeze` starts no moves that nobody expects any more.

use common::ids::{PoolName, Revision, RoutePartition, SessionId};

use crate::table::rows::{Balance, Run, Session, State};
use crate::table::types::command::Cause;
use crate::table::types::event::{EventKind, NewEvent, Stamp};
use crate::table::types::outcome::{Effect, Rejection};

impl State {
    /// How many partitions of a pool may still move for balance.
    pub fn budget(&self, pool: &PoolName) -> usize {
        let moves_left =
            self.sessions().values().filter(|session| session.pool == *pool).map(|session| session.moves_left as usize);
        let run = self.balance.run().map_or(0, |run| run.left());
        moves_left.fold(run, usize::saturating_add)
    }

    /// How many partitions a session may take from others to be as full as they are. With P partitions and N sessions
    /// in its pool, its weight w and the total weight W, this is w (P + N - 1) / W, rounded down. With equal weights
    /// that is P / N, rounded up. A larger share would make the session fuller than the others.
    ///
    /// In addition, each partition that is led from the session's rack may have to move there.
    pub(super) fn share(&self, session: SessionId) -> u32 {
        if self.is_draining(session) {
            return 0;
        }
        let Session { weight, pool, rack, .. } = &self.sessions()[&session];
        let working = self.working_in(pool);
        let (count, weights) =
            working.fold((0, 0), |(count, weights), session| (count + 1, weights + u64::from(session.weight.number())));
        let share = u64::from(weight.number()) * (self.partitions_in(pool) as u64 + count - 1) / weights;
        let of_rack = rack.as_ref().map_or(0, |rack| self.partitions_led_from(pool, rack));
        u32::try_from(share + of_rack as u64).unwrap_or(u32::MAX)
    }

    /// Starts a rebalance. It replaces a running one that has another limit.
    pub(super) fn rebalance(&mut self, stamp: &Stamp, moves_max: Option<u32>) -> Result<Effect, Rejection> {
        match self.balance {
            Balance::Frozen { .. } => return Err(Rejection::Frozen),
            Balance::Running(run) if run.moves_max == moves_max => return Ok(Effect::Exists),
            Balance::Running(run) => self.record_balance_event(stamp, run.ended()),
            Balance::Idle => {}
        }
        self.balance = Balance::Running(Run { since: stamp.revision, moves_max, moves: 0 });
        let most = moves_max.map(|max| format!("; move limit: {max}")).unwrap_or_default();
        self.record_balance_event(stamp, format!("a rebalance started{most}"));
        Ok(Effect::Done)
    }

    /// Stops optional moves, and ends a running rebalance.
    pub(super) fn freeze(&mut self, stamp: &Stamp) -> Effect {
        match self.balance {
            Balance::Frozen { .. } => return Effect::Exists,
            Balance::Running(run) => self.record_balance_event(stamp, run.ended()),
            Balance::Idle => {}
        }
        self.balance = Balance::Frozen { since: stamp.revision };
        self.record_balance_event(stamp, "moves for balance are frozen".into());
        Effect::Done
    }

    /// Allows optional moves again. Sessions then receive the shares that they are still owed.
    pub(super) fn unfreeze(&mut self, stamp: &Stamp) -> Effect {
        if !self.balance.is_frozen() {
            return Effect::Exists;
        }
        self.balance = Balance::Idle;
        self.record_balance_event(stamp, "moves for balance are no longer frozen".into());
        Effect::Done
    }

    /// Records that sessions have their even share, and that the rebalance started by `run` has nothing left to move.
    /// Ignores sessions and rebalances that have ended meanwhile.
    pub(super) fn settle(
        &mut self,
        stamp: &Stamp,
        sessions: &[SessionId],
        run: Option<Revision>,
        seen: Option<Revision>,
    ) -> Effect {
        for id in sessions {
            if self.sessions.get(id).is_some_and(|session| session.owed_since <= seen) {
                self.sessions.set_owed(*id, 0);
            }
        }
        if let Some(over) = self.balance.run().filter(|current| Some(current.since) == run) {
            self.balance = Balance::Idle;
            self.record_balance_event(stamp, over.ended());
        }
        Effect::Done
    }

    /// Why the table refuses an optional release, if it does.
    pub(super) fn stays(&self, id: &RoutePartition, from: SessionId, cause: Cause) -> Option<&'static str> {
        let pin = self.pinned_session(id, &self.partitions[id]);
        let pool = &self.sessions[&from].pool;
        match cause {
            _ if cause.is_choice() && self.balance.is_frozen() => Some("moves for balance are frozen"),
            Cause::Balance | Cause::Rack if pin == Some(from) => Some("it is pinned to its current worker"),
            Cause::Balance | Cause::Rack if self.budget(pool) == 0 => Some("the budget for balancing moves is used up"),
            Cause::Load if pin.is_some() => Some("it is pinned"),
            Cause::Load if self.budget(pool) > 0 => Some("partition counts are still being balanced"),
            Cause::Load if self.holds.contains_key(pool) => Some("moves are held"),
            Cause::Pinned if pin.is_none_or(|pin| pin == from) => Some("it is not pinned to another worker"),
            _ => None,
        }
    }

    /// Charges one move to the budget of a session's pool, which must not be empty. Shares that are owed to sessions
    /// are used first.
    pub(super) fn charge(&mut self, from: SessionId) {
        let pool = self.sessions[&from].pool.clone();
        if !self.sessions.charge(&pool)
            && let Balance::Running(run) = &mut self.balance
        {
            run.moves += 1;
        }
    }

    fn record_balance_event(&mut self, stamp: &Stamp, text: String) {
        self.events.record(stamp, NewEvent::new(EventKind::Admin, text));
    }
}
