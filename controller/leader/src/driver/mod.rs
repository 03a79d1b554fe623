//! Drives a task for each route, so that neither a cluster that does not respond nor a panic affects another route.
//!
//! ```text
//!   new state ──> round ──> wait for the timer, a change or a request ──┐
//!       ^          │ ^──────────────────────────────────────────────────┘
//!       │          └── fails or panics ──> a condition, backoff ──┐
//!       └─────────────────────────────────────────────────────────┘
//! ```
//!
//! - A restart is like an election for that task: all that it needs is in the table or in Kafka.
//! - An error of a cluster is no failure of the task. Its round reports that, and chooses when to retry.

pub(crate) mod checker;
pub(crate) mod handle;
pub(crate) mod latest;
pub(crate) mod route_errors;
pub(crate) mod scope;
mod store;
pub(crate) mod task_health;

use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, ready};
use std::iter::from_fn;
use std::sync::Arc;
use std::time::Duration;

use common::backoff::Backoff;
use common::ids::{Revision, RouteName};
use kafka_core::error::Error;
use model::command_log::BoxFuture;
use model::condition::{Code, Condition};
use model::table::{Route, State};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tracing::error;

use crate::LeaderHandle;
use crate::base::catch_panic::catch_panic;
use crate::base::context::Context;
use crate::base::tasks::{End, Tasks};
use latest::{Channel, Latest, Round};
use task_health::Health;

/// Without jitter: routes that restart together share their requests.
const RESTART_BACKOFF: Backoff = Backoff::from_millis(1_000, 60_000);

/// See `linger`. The tasks of one kind wake at most 4,000 times a second.
const LINGER_PER_ROUTE: Duration = Duration::from_micros(250);
const LINGER_MIN: Duration = Duration::from_millis(5);

/// A route and its incarnation.
pub(crate) type Incarnation = (RouteName, Revision);

/// The future that drives one task for all routes. Its result ends the leadership.
pub(crate) type Driving = BoxFuture<'static, Option<End>>;

/// The state of one task for one route.
pub(crate) trait RouteTask: Send + 'static {
    /// The label `task` of the metrics.
    const NAME: &'static str;
    /// What a switch reports as unknown while the task has failed. With the code of what the task finds, an operator can
    /// accept that risk as usual. `None` if a switch does not depend on the task.
    const CODE_IF_FAILED: Option<Code> = Some(Code::TaskFailed);
    /// A mirror has no `status` and no switch, so it does without the tasks that serve only those.
    const RUNS_IN_MIRROR: bool = true;
    /// What a round returns and the driver stores. The simplest is `Vec<Condition>`.
    type Output: Clone + Send + Sync + 'static;

    fn round(&mut self, round: &Round<Self::Output>) -> impl Future<Output = RoundResult<Self::Output>> + Send;

    /// The conditions in the last results of all routes. Each read calls it, so it must not wait.
    fn conditions(results: &Latest<Self::Output>, handle: &LeaderHandle, state: &State) -> Vec<Condition>;

    /// Waits for a change, usually of the table, that needs a round. The timer and requests cancel the wait.
    fn changed(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }

    /// Invalidates what the task shares with others, before its state is dropped.
    fn on_failure(&mut self, _error: &Error) {}
}

pub(crate) type RoundResult<T> = Result<(RoundOutcome<T>, Next), Stop>;

pub(crate) enum RoundOutcome<T> {
    Complete(T),
    /// Requests for a result wait for a later round.
    Incomplete,
    /// Like `Incomplete`, for a round that has only found that it is too early. Its duration does not count.
    NotDue,
    /// There is nothing to do. Requests end without a result.
    Idle,
}

/// When the next round starts at the latest.
pub(crate) enum Next {
    /// Routes share their requests if this comes from `Pools::next_tick`.
    At(Instant),
    OnChange,
}

/// Why there is no next round with this state.
pub(crate) enum Stop {
    /// The route no longer needs the task.
    Done,
    Failed(Error),
    Leadership(End),
}

impl From<End> for Stop {
    fn from(end: End) -> Self {
        Self::Leadership(end)
    }
}

/// Starts a task for each route that `which` returns. It runs until it returns `Stop::Done`, so it can clean up.
pub(crate) fn each_route<T: RouteTask>(
    handle: &LeaderHandle,
    which: fn(&State) -> BTreeSet<Incarnation>,
    new_task: impl Fn(Incarnation) -> T + Send + Sync + 'static,
) -> Driving {
    if handle.config().is_mirror && !T::RUNS_IN_MIRROR {
        return Box::pin(ready(None));
    }
    // Before the first poll, so that even the first request to a new leader gets the conditions in the table.
    handle.store.register::<T>();
    Box::pin(follow_routes(handle.clone(), which, Arc::new(new_task)))
}

async fn follow_routes<T: RouteTask>(
    handle: LeaderHandle,
    which: fn(&State) -> BTreeSet<Incarnation>,
    new_task: Arc<dyn Fn(Incarnation) -> T + Send + Sync>,
) -> Option<End> {
    let context = &handle.context;
    let latest = handle.results::<T>();
    let mut known = BTreeMap::new();
    let mut tasks = Tasks::default();
    let mut revisions = context.log.revisions();
    loop {
        revisions.mark_unchanged();
        let routes = which(&context.log.read());
        for route in keep_only(&mut known, routes) {
            known.entry(route).or_insert_with_key(|route: &Incarnation| {
                let removed = CancellationToken::new();
                let driver = Driver::<T> {
                    route: route.clone(),
                    new_task: new_task.clone(),
                    channel: latest.open(&route.0),
                    health: handle.store.health.open(T::NAME, &route.0),
                    removed: removed.clone(),
                };
                tasks.spawn(driver.run());
                removed.drop_guard()
            });
        }
        tokio::select! {
            changed = revisions.changed() => if changed.is_err() { return Some(End::NotLeader) },
            end = tasks.ended() => return Some(end),
        }
    }
}

/// Removes the entries of other routes, in one pass over both. Returns the routes without an entry.
fn keep_only<V>(known: &mut BTreeMap<Incarnation, V>, routes: BTreeSet<Incarnation>) -> Vec<Incarnation> {
    let mut routes = routes.into_iter().peekable();
    let mut added = Vec::new();
    known.retain(|route, _| {
        if routes.next_if_eq(route).is_some() {
            return true;
        }
        added.extend(from_fn(|| routes.next_if(|other| other < route)));
        routes.next_if_eq(route).is_some()
    });
    added.extend(routes);
    added
}

/// Waits for further changes, after one of the table has woken the task of each route. Otherwise a command for each of
/// many routes would wake them all that many times. A few routes do not wait.
pub(crate) async fn linger(context: &Context) {
    let routes = context.log.read().routes().len();
    let time = LINGER_PER_ROUTE.saturating_mul(u32::try_from(routes).unwrap_or(u32::MAX));
    if time >= LINGER_MIN {
        sleep(time).await;
    }
}

/// All routes of the table.
pub(crate) fn all(state: &State) -> BTreeSet<Incarnation> {
    state.routes().iter().map(|(name, route)| (name.clone(), route.incarnation)).collect()
}

/// All routes with the revisions that added them, for tasks that continue after a change of settings.
pub(crate) fn all_as_added(state: &State) -> BTreeSet<Incarnation> {
    state.routes().iter().map(|(name, route)| (name.clone(), route.offsets_since)).collect()
}

/// The route of a task that was started for `all_as_added`. `Stop::Done` if it is gone.
pub(crate) fn as_added<'a>(state: &'a State, (name, added): &Incarnation) -> Result<&'a Route, Stop> {
    state.routes().get(name).filter(|route| route.offsets_since == *added).ok_or(Stop::Done)
}

/// The route, unless it is being removed, was switched, or was replaced by a route with the same name.
pub(crate) fn current_route<'a>(state: &'a State, (name, incarnation): &Incarnation) -> Option<&'a Route> {
    state.routes().get(name).filter(|route| route.incarnation == *incarnation && route.is_active())
}

struct Driver<T: RouteTask> {
    route: Incarnation,
    new_task: Arc<dyn Fn(Incarnation) -> T + Send + Sync>,
    channel: Arc<Channel<T::Output>>,
    health: Arc<Mutex<Health>>,
    removed: CancellationToken,
}

impl<T: RouteTask> Driver<T> {
    async fn run(self) -> Option<End> {
        let mut restarts = 0_u32;
        loop {
            let started_at = Instant::now();
            let is_last_attempt = self.removed.is_cancelled();
            let mut task = None;
            let error = match catch_panic(Box::pin(self.run_rounds(&mut task))).await.unwrap_or_else(Stop::Failed) {
                Stop::Done => return None,
                Stop::Leadership(end) => return Some(end),
                Stop::Failed(error) => error,
            };
            error!(route = %self.route.0, task = %T::NAME, %error, "a task of the leader failed");
            if let Some(mut task) = task {
                task.on_failure(&error);
            }
            if is_last_attempt {
                return None;
            }
            self.health.lock().failure = Some(error);
            self.channel.set_stopped(true);
            if started_at.elapsed() > RESTART_BACKOFF.max {
                restarts = 0;
            }
            let _ = timeout(RESTART_BACKOFF.delay(restarts), self.removed.cancelled()).await;
            restarts = restarts.saturating_add(1);
            self.channel.set_stopped(false);
        }
    }

    /// The caller owns the state, so that it outlives a panic.
    async fn run_rounds(&self, task: &mut Option<T>) -> Stop {
        let task = task.insert((self.new_task)(self.route.clone()));
        loop {
            let was_removed = self.removed.is_cancelled();
            let round = Round::start(self.channel.clone());
            let started_at = Instant::now();
            self.health.lock().current_at.get_or_insert(started_at);
            // Boxed, so that a task needs the memory of a round only during one.
            let (outcome, next) = match Box::pin(task.round(&round)).await {
                Ok(finished) => finished,
                Err(stop) => return stop,
            };
            let duration = started_at.elapsed();
            match outcome {
                RoundOutcome::Complete(result) => {
                    *self.health.lock() = Health { current_at: Some(started_at), duration, failure: None };
                    round.complete(result);
                }
                RoundOutcome::Idle => {
                    *self.health.lock() = Health { current_at: None, duration, failure: None };
                    round.end_idle();
                }
                RoundOutcome::Incomplete => self.health.lock().duration = duration,
                RoundOutcome::NotDue => {}
            }
            tokio::select! {
                biased;
                () = next.elapsed() => {}
                () = round.next_request() => {}
                () = task.changed() => {}
                // A late cleanup would remove the results of the next incarnation.
                () = self.removed.cancelled(), if !was_removed => {}
            }
        }
    }
}

impl Next {
    pub fn now() -> Self {
        Self::At(Instant::now())
    }

    async fn elapsed(self) {
        match self {
            Self::At(deadline) => sleep_until(deadline).await,
            Self::OnChange => pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use common::config::RouteSettings;
    use kafka_core::error::ErrorKind;
    use model::table::Command;
    use tokio::task::JoinHandle;
    use tokio::time::sleep;

    use super::*;
    use crate::fixtures::{clusters, lead, route, settings};

    const SECOND: Duration = Duration::from_secs(1);

    /// Gets the number of the round since the last restart.
    type Script = fn(u32) -> RoundResult<u32>;

    /// Each round takes a second.
    struct Scripted {
        script: Script,
        rounds: u32,
    }

    impl RouteTask for Scripted {
        const NAME: &'static str = "scripted";
        type Output = u32;

        fn conditions(_: &Latest<u32>, _: &LeaderHandle, _: &State) -> Vec<Condition> {
            Vec::new()
        }

        async fn round(&mut self, _: &Round<u32>) -> RoundResult<u32> {
            sleep(SECOND).await;
            self.rounds += 1;
            (self.script)(self.rounds)
        }
    }

    struct Driven {
        latest: Latest<u32>,
        health: Arc<Mutex<Health>>,
        removed: CancellationToken,
        start_seconds: Arc<Mutex<Vec<u64>>>,
        task: JoinHandle<Option<End>>,
    }

    fn drive(script: Script) -> Driven {
        let latest = Latest::default();
        let started_at = Instant::now();
        let start_seconds = Arc::new(Mutex::new(Vec::new()));
        let starts = start_seconds.clone();
        let driver = Driver::<Scripted> {
            route: (route(), Revision(1)),
            new_task: Arc::new(move |_| {
                starts.lock().push(started_at.elapsed().as_secs());
                Scripted { script, rounds: 0 }
            }),
            channel: latest.open(&route()),
            health: Arc::default(),
            removed: CancellationToken::new(),
        };
        let health = driver.health.clone();
        let removed = driver.removed.clone();
        Driven { latest, health, removed, start_seconds, task: tokio::spawn(driver.run()) }
    }

    #[tokio::test(start_paused = true)]
    async fn requests_during_a_round_share_the_next_one() {
        let Driven { latest, health, .. } = drive(|round| Ok((RoundOutcome::Complete(round), Next::OnChange)));
        let route = route();
        sleep(SECOND / 2).await;
        assert_eq!(tokio::join!(latest.refresh(&route), latest.refresh(&route)), (Some(2), Some(2)));
        sleep(SECOND * 10).await;
        assert_eq!(latest.last(&route), Some(2));
        assert_eq!(health.lock().age().as_secs(), 11);
        assert_eq!(health.lock().duration.as_secs(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_complete_round_is_a_new_result() {
        let Driven { latest, task, .. } = drive(|round| match round {
            1 => Ok((RoundOutcome::Incomplete, Next::now())),
            2 => Ok((RoundOutcome::Complete(round), Next::OnChange)),
            3 => Ok((RoundOutcome::Idle, Next::OnChange)),
            _ => Err(End::NotLeader.into()),
        });
        for expected in [Some(2), None, None] {
            assert_eq!(latest.refresh(&route()).await, expected);
        }
        assert_eq!(task.await.unwrap(), Some(End::NotLeader));
        assert_eq!(latest.last(&route()), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_panic_is_a_failure_until_fresh_state_has_a_result() {
        let Driven { latest, health, .. } = drive(|round| {
            assert_eq!(round, 1, "as the test wants");
            Ok((RoundOutcome::Complete(round), Next::OnChange))
        });
        assert_eq!(latest.refresh(&route()).await, Some(1));
        assert_eq!(latest.refresh(&route()).await, None);
        assert!(health.lock().failure.is_some());
        sleep(SECOND * 3).await;
        assert_eq!(health.lock().failure, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_panic_fails_only_the_task_of_its_route() {
        let fleet = lead(clusters(&[]), settings()).await;
        let other: RouteName = "other".parse().unwrap();
        let settings = RouteSettings { group: "other".into(), ..settings() };
        fleet.handle.propose("test", Command::AddRoute { route: other.clone(), settings }).await.unwrap();
        tokio::spawn(each_route(&fleet.handle, all, |(name, _)| {
            let panics: Script = |_| panic!("as the test wants");
            let works: Script = |round| Ok((RoundOutcome::Complete(round), Next::OnChange));
            Scripted { script: if name == route() { panics } else { works }, rounds: 0 }
        }));
        sleep(SECOND * 3 / 2).await;
        let conditions = fleet.handle.conditions(&fleet.handle.state());
        let failed = Vec::from_iter(conditions.iter().filter(|condition| condition.code == Code::TaskFailed));
        assert!(matches!(failed[..], [only] if only.is_on_route(&route())), "{failed:?}");
        assert_eq!(fleet.handle.results::<Scripted>().all(), [(other, 1)].into());
    }

    #[tokio::test(start_paused = true)]
    async fn a_removed_route_gets_one_round_at_once() {
        let driven = drive(|round| Ok((RoundOutcome::Complete(round), Next::OnChange)));
        sleep(SECOND * 5).await;
        driven.removed.cancel();
        sleep(SECOND * 5).await;
        assert_eq!(driven.latest.last(&route()), Some(2));
    }

    #[tokio::test(start_paused = true)]
    async fn restarts_back_off_and_a_removed_route_gets_a_last_attempt_at_once() {
        let driven = drive(|_| Err(Stop::Failed(Error::new(ErrorKind::Config, "no such file"))));
        sleep(SECOND * 12).await;
        driven.removed.cancel();
        assert_eq!(driven.task.await.unwrap(), None);
        assert_eq!(*driven.start_seconds.lock(), [0, 2, 5, 10, 12]);
    }
}
