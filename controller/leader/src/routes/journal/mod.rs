//! The journal of a route with `--consistent on`: creates it, and reads whether a failover would keep the promise.
//!
//! Workers write and trim the journal. The server completes its last cut in a failover, and deletes it with the route.

mod topic;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::clock::utc;
use common::command;
use common::config::{ClusterConfig, RouteSettings};
use common::ids::{Partition, RouteName, TopicName, TopicPartition};
use consistent::failover::{Scope, TargetTopic, Topics};
use consistent::journal::{self, Journal, Kind, Tail};
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::client::batches::BatchClient;
use kafka_core::client::reader::{IsolationLevel, ReadClusters, Reader};
use kafka_core::error::{Error, ErrorKind};
use model::condition::{Code, Condition};
use model::table::{HandedTopic, Route, SettledRecords, State, SwitchPlan};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::clusters::{Cluster, ClusterAccess, Pools};
use crate::driver::latest::{Latest, Round};
use crate::driver::{Driving, Incarnation, Next, RoundOutcome, RoundResult, RouteTask, Stop, each_route};
use crate::{Checker, LeaderHandle};

const INTERVAL: Duration = Duration::from_secs(2);
/// How often the ACLs of the journal are compared with those of the same topics.
const PROTECTION_INTERVAL: Duration = Duration::from_secs(60);

/// What a failover would deliver, by the last round.
#[derive(Clone, PartialEq, Debug)]
enum Outlook {
    Consistent { point_ms: i64, text: String },
    NoPromise(String),
    Unknown(String),
}

#[derive(Clone, Debug)]
struct Findings {
    outlook: Outlook,
    waiting_for: Option<String>,
}

/// What the table says about a route's journal.
#[derive(Clone)]
pub struct JournalView {
    pub partition: TopicPartition,
    pub target: ClusterConfig,
    pub scope: Scope,
    settings: RouteSettings,
    /// Whether applications have failed over from the target, which then keeps what was stranded.
    follows_failover: bool,
    /// Whether workers should write it.
    is_running: bool,
}

impl JournalView {
    /// `None` unless the route is consistent, and can fail over.
    pub fn of(state: &State, name: &RouteName) -> Option<Self> {
        let route =
            state.routes().get(name).filter(|route| route.settings.options.consistent && route.is_in_service())?;
        let deleted = state.deleted_topics(name);
        let topics =
            state.active_topics(name).filter(|(source, _)| !deleted.contains(*source)).map(|(source, topic)| {
                let id = topic.facts.map(|facts| facts.target_topic_id).unwrap_or_default();
                (source.clone(), TargetTopic { name: topic.target.clone(), id })
            });
        let topics = Topics::from_iter(topics);
        let opposite = || state.routes().iter().filter(|(_, other)| other.settings.source == route.settings.target);
        let has_stranded = |topic: &HandedTopic| topic.records() > 0 || !topic.is_confirmed();
        let stranded =
            opposite().filter(|(_, other)| failed_over(other, &topics).any(has_stranded)).map(|(name, _)| {
                format!(
                    "the target may have stranded records; see them with {}",
                    command!("replisome route recover {}", name)
                )
            });
        let flaws = stranded.collect();
        let is_target = |settled: &SettledRecords| topics.values().any(|topic| topic.name == settled.topic);
        let follows_failover = opposite()
            .any(|(_, other)| failed_over(other, &topics).next().is_some() || other.settled.iter().any(is_target));
        Some(Self {
            partition: journal::partition(TopicName::journal(state.fleet(), name)),
            target: state.clusters().get(&route.settings.target)?.clone(),
            scope: Scope { topics, last_switch: route.knows_marks_until(), flaws },
            settings: route.settings.clone(),
            follows_failover,
            is_running: route.is_running() && !route.fails_over(&BTreeSet::new()),
        })
    }

    /// For display.
    pub fn consistent_as_of(&self, point_ms: i64) -> String {
        let exception = ", but keeps what an earlier failover has stranded, so its older output can repeat";
        format!("consistent as of {}{}", utc(point_ms), if self.follows_failover { exception } else { "" })
    }

    pub fn reader(&self, access: &dyn ClusterAccess) -> Result<Reader, Error> {
        access.reader("journal", ReadClusters::Target(&self.target, IsolationLevel::ReadUncommitted))
    }

    /// The source may be lost together with the files that its properties name, so the client does not get those.
    pub fn writer(&self, access: &dyn ClusterAccess) -> Result<Box<dyn BatchClient>, Error> {
        access.batch_client(&self.target, &self.target)
    }
}

/// The target topics that a failover of the opposite route has handed over.
fn failed_over<'a>(opposite: &'a Route, topics: &'a Topics) -> impl Iterator<Item = &'a HandedTopic> {
    let failovers = opposite.handovers.iter().filter(|handover| handover.is_failover);
    failovers.flat_map(|handover| topics.values().filter_map(|topic| handover.topics.get(&topic.name)))
}

pub(crate) fn start(handle: &LeaderHandle, pools: Pools<1>) -> Driving {
    let consistent_routes = |state: &State| {
        let routes =
            state.routes().iter().filter(|(_, route)| route.settings.options.consistent && route.is_in_service());
        routes.map(|(name, route)| (name.clone(), route.incarnation)).collect()
    };
    let leader = handle.clone();
    each_route(handle, consistent_routes, move |route| JournalTask {
        handle: leader.clone(),
        pools: pools.clone(),
        route,
        memory: Arc::default(),
    })
}

struct JournalTask {
    handle: LeaderHandle,
    pools: Pools<1>,
    route: Incarnation,
    memory: Arc<Mutex<Memory>>,
}

#[derive(Default)]
struct Memory {
    reader: Option<(ClusterConfig, Reader)>,
    /// When the journal was last found to be as protected as these topics.
    protected: Option<(Instant, Topics)>,
}

impl RouteTask for JournalTask {
    const NAME: &'static str = "journal";
    const CODE_IF_FAILED: Option<Code> = None;
    const RUNS_IN_MIRROR: bool = false;
    type Output = Findings;

    async fn round(&mut self, _: &Round<Findings>) -> RoundResult<Findings> {
        let (view, copied) = {
            let state = self.handle.state();
            let (name, incarnation) = &self.route;
            state.routes().get(name).filter(|route| route.incarnation == *incarnation).ok_or(Stop::Done)?;
            // These are read before the journal, so a valid cut is never behind them.
            let rows = state.partitions_with_topics_of(name);
            let copied =
                rows.filter_map(|(id, row, _)| Some((id.source(), self.handle.reached(id, row)?.next_offset.0)));
            (JournalView::of(&state, name).ok_or(Stop::Done)?, BTreeMap::from_iter(copied))
        };
        let (memory, access, target) = (self.memory.clone(), self.pools.access(), view.target.clone());
        let read = move |[target]: &[Cluster; 1]| memory.lock().round(&view, &copied, target.admin(), &*access);
        let findings = self.pools.run([&target], |_| (), read).await.unwrap_or_else(|error| {
            let why = format!("the journal at the target: {error}");
            Findings::of(if error.is_retryable() { Outlook::Unknown(why) } else { Outlook::NoPromise(why) })
        });
        Ok((RoundOutcome::Complete(findings), Next::At(self.pools.next_tick(INTERVAL, Duration::ZERO))))
    }

    fn conditions(results: &Latest<Findings>, _: &LeaderHandle, state: &State) -> Vec<Condition> {
        let mut conditions = Vec::new();
        for (name, route) in
            state.routes().iter().filter(|(_, it)| it.settings.options.consistent && it.is_in_service())
        {
            let findings = results.last(name);
            let waiting_for = findings.as_ref().and_then(|it| it.waiting_for.as_ref()).filter(|_| route.is_running());
            conditions.extend(waiting_for.map(|why| {
                let detail = format!("with --consistent on, all partitions wait for one: {why}");
                Condition::failed(Code::ConsistencyWaits, detail, "").on_route(name)
            }));
            conditions.push(condition(findings).on_route(name));
        }
        conditions
    }
}

impl Memory {
    /// Blocks.
    fn round(
        &mut self,
        view: &JournalView,
        copied: &BTreeMap<TopicPartition, i64>,
        admin: &dyn ClusterAdmin,
        access: &dyn ClusterAccess,
    ) -> Result<Findings, Error> {
        let is_recent =
            |(at, topics): &(Instant, Topics)| at.elapsed() < PROTECTION_INTERVAL && *topics == view.scope.topics;
        if view.is_running && !self.protected.as_ref().is_some_and(is_recent) {
            if let Some(why) = topic::provide(view, admin)? {
                return Ok(Findings::of(Outlook::NoPromise(why)));
            }
            self.protected = Some((Instant::now(), view.scope.topics.clone()));
        }
        let reader = match self.reader.take() {
            Some((target, reader)) if target == view.target => reader,
            _ => view.reader(access)?,
        };
        let journal = Journal { partition: &view.partition, admin, reader: &reader };
        let tail = journal.tail().map_err(|error| match error.kind {
            // It is created again, or its brokers do not know of it yet.
            ErrorKind::UnknownTopic if view.is_running => {
                self.protected = None;
                Error::new(ErrorKind::Other, "it is missing, and is created again")
            }
            _ => error.with_acl_hint("Read"),
        })?;
        if tail.is_closed && view.is_running {
            journal.append(&mut *view.writer(access)?, &tail, Kind::Reopened)?;
        }
        self.reader = Some((view.target.clone(), reader));
        Ok(Findings { outlook: outlook(&tail, view, copied), waiting_for: tail.note })
    }
}

impl Findings {
    fn of(outlook: Outlook) -> Self {
        Self { outlook, waiting_for: None }
    }
}

/// `copied` has the acked offset of each source partition.
fn outlook(tail: &Tail, view: &JournalView, copied: &BTreeMap<TopicPartition, i64>) -> Outlook {
    let cut = match tail.cut(&view.scope) {
        Ok((_, cut)) => cut,
        Err(why) => return Outlook::NoPromise(why),
    };
    let is_overtaken = cut.partitions().any(|(topic, number, partition)| {
        let source = TopicName::new(&*topic.source).map(|topic| TopicPartition::new(topic, Partition(number)));
        source.is_ok_and(|source| copied.get(&source).is_some_and(|offset| *offset > partition.frontier))
    });
    let flaws = cut.flaws_for(&view.scope);
    if !flaws.is_empty() {
        Outlook::NoPromise(flaws.join("; "))
    } else if is_overtaken {
        Outlook::NoPromise("the worker copies without writing the journal; grant the fleet Write on it".to_owned())
    } else {
        Outlook::Consistent { point_ms: cut.point_ms, text: view.consistent_as_of(cut.point_ms) }
    }
}

fn condition(findings: Option<Findings>) -> Condition {
    match findings.map(|findings| findings.outlook) {
        Some(Outlook::Consistent { text, .. }) => {
            Condition::ok(Code::NotConsistent, format!("the target would be {text}"))
        }
        Some(Outlook::NoPromise(why)) => {
            Condition::failed(Code::NotConsistent, format!("there is no consistent point: {why}"), "")
        }
        Some(Outlook::Unknown(why)) => Condition::unknown(Code::NotConsistent, why),
        None => Condition::unknown(Code::NotConsistent, "the journal was not read yet"),
    }
}

/// For a failover and its dry run.
pub(crate) async fn check(checker: &Checker, route: &RouteName, _: &SwitchPlan) -> Option<Condition> {
    JournalView::of(&checker.handle.state(), route)?;
    let results = checker.handle.results::<JournalTask>();
    Some(condition(checker.wait_for_task(route, results.refresh(route)).await))
}

impl LeaderHandle {
    /// The time as of which a failover would leave the target consistent.
    pub fn consistent_point_ms(&self, state: &State, route: &RouteName) -> Option<i64> {
        state.routes().get(route).filter(|route| route.settings.options.consistent)?;
        match self.results::<JournalTask>().last(route)?.outlook {
            Outlook::Consistent { point_ms, .. } => Some(point_ms),
            Outlook::NoPromise(_) | Outlook::Unknown(_) => None,
        }
    }
}
