//! The problems of a fleet with their remedies and severities, as text for operators. Similar ones are one
//! problem, with a count and an example. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::command;
use common::ids::{
    ClusterName, FleetId, Partition, PoolName, RouteName, RoutePartition, SessionId, TopicName, WorkerId,
};
use common::plural::{counted, counted_with, listed_up_to};
use common::reason::{Reason, Side};
use common::states::Severity;
use kafka::error::{Error, ErrorKind};
use proto::v1;
use proto::v1::Problem;

use crate::api::base::releases;
use crate::leader::observed::incidents::{Kind, Subject};
use crate::leader::topics::decide::choices;
use crate::leader::topics::notes::Notes;
use crate::raft::RaftStatus;
use crate::state::{Balance, ReassignmentDelay, Retired, State};

/// The last error of each route whose inspection, claims or group sync failed.
pub type RouteErrors = BTreeMap<RouteName, Error>;

/// A topic or partition that is not copied.
pub struct Stall {
    /// The route.
    pub route: RouteName,
    /// The topic.
    pub topic: TopicName,
    /// The partition; `None` for the whole topic.
    pub partition: Option<Partition>,
    /// The reason.
    pub reason: Reason,
    /// If the source does not have the topic: its topics with similar names.
    pub similar: Vec<TopicName>,
}

/// Stalls with the same key are one problem. Those that end by themselves come last.
type StallKey = (bool, &'static str, bool);

/// Puts the most severe first. A lost site also takes controllers and workers with it, but its cluster needs the first
/// decision, so unreachable clusters come before all others.
pub fn sort(problems: &mut [Problem]) {
    problems.sort_by_key(|problem| (problem.unreachable_cluster.is_empty(), problem.severity()));
}

/// The problems of the controllers, as controller `node` sees them.
pub fn of_controllers(controllers: &[v1::Controller], standing: &RaftStatus, node: u64, is_led: bool) -> Vec<Problem> {
    let mut problems = Vec::new();
    let all = controllers.iter().filter(|controller| controller.votes).count();
    let majority = all / 2 + 1;
    match reachable_leader(controllers, standing) {
        _ if is_led => {}
        Some((leader, address)) if leader != node && standing.has_quorum => problems.push(Problem::warning(
            format!("controller {node} does not lead, so this page is incomplete"),
            format!("ask controller {leader}, which leads: {}", command!("replisome status --controllers {}", address)),
        )),
        // The controller waits to join a fleet; its trouble says so.
        _ if !standing.initialized && controllers.is_empty() => {}
        _ if !standing.initialized => problems.push(Problem::warning(
            "the fleet does not exist yet",
            "start all controllers in initial-members; the one with the lowest id then creates the fleet",
        )),
        _ => problems.push(Problem::critical(
            "no controller leads; workers continue to copy, but nothing can be changed",
            format!(
                "start {majority} of the {all} controllers with their data directories, and check the network between them; if a \
                 majority is lost for ever, save the table of one that still runs: `replisome controller backup FILE`; then \
                 restore it: `replisome controller restore FILE`"
            ),
        )),
    }
    if let Some(trouble) = &standing.trouble {
        problems.push(Problem::warning(format!("controller {node} does not work"), trouble.clone()));
    }
    for controller in controllers.iter().filter(|controller| controller.role == "unreachable") {
        let v1::Controller { id, address, .. } = controller;
        problems.push(Problem::warning(
            format!("controller {id} at {address} does not respond"),
            format!("start it, or check the network; the fleet works while {majority} of {all} respond"),
        ));
    }
    for v1::Controller { id, address, trouble, .. } in controllers.iter().filter(|one| !one.trouble.is_empty()) {
        problems.push(Problem::warning(format!("controller {id} at {address} does not work"), trouble.clone()));
    }
    problems.extend(super::controller_lag::problems(controllers));
    for v1::Controller { id, address, warning, .. } in controllers.iter().filter(|one| !one.warning.is_empty()) {
        problems.push(Problem::warning(
            format!("controller {id} at {address}: {warning}"),
            "move its data directory to a larger or faster disk, or to a disk of its own",
        ));
    }
    for v1::Controller { id, address, .. } in controllers.iter().filter(|controller| !controller.votes) {
        problems.push(Problem::info(
            format!("controller {id} at {address} is a learner and has no vote"),
            format!(
                "to give it a vote: {}; to remove it: `replisome controller remove {id}`",
                command!("replisome controller add {} --address {}", id, address)
            ),
        ));
    }
    if all > 0 && all.is_multiple_of(2) {
        problems.push(Problem::info(
            format!("{all} controllers vote, which tolerates no more failures than {}", all - 1),
            "add one: `replisome controller add ID --address HOST:PORT`; or remove one: `replisome controller remove ID`",
        ));
    }
    problems
}

/// The id and the address of the leader. Raft names a dead leader until an election, so a leader that does not respond
/// is replaced by the controller that reports this role, if any.
fn reachable_leader(controllers: &[v1::Controller], status: &RaftStatus) -> Option<(u64, String)> {
    let (id, address) = status.leader.clone()?;
    if !controllers.iter().any(|controller| controller.id == id && controller.role == "unreachable") {
        return Some((id, address));
    }
    let leaders = controllers.iter().filter(|controller| controller.role == "leader");
    leaders.max_by_key(|leader| leader.term).map(|leader| (leader.id, leader.address.clone()))
}

/// Controllers and workers of an older release.
pub fn of_old_versions(controllers: &[v1::Controller], workers: &[v1::Worker]) -> Vec<Problem> {
    let controller = |v1::Controller { id, address, version, .. }: &v1::Controller| {
        Problem::info(
            format!("controller {id} at {address} runs an older release ({version}) than others"),
            "upgrade it; until then, commands that it does not know are refused",
        )
    };
    let mut problems: Vec<Problem> = releases::behind(controllers).map(controller).collect();
    let old: Vec<&v1::Worker> =
        workers.iter().filter(|worker| worker.state != "lost" && releases::is_older(&worker.version)).collect();
    if let Some(v1::Worker { id, version, .. }) = old.first() {
        let count = old.len();
        problems.push(Problem::info(
            format!(
                "{} an older release than the leader, for example {id} ({version})",
                counted_with(count, "worker", ["runs", "run"])
            ),
            "upgrade them one at a time",
        ));
    }
    problems
}

/// Pools that lost many workers at once. Their partitions do not move for a while.
pub fn of_holds(state: &State, workers: &[v1::Worker]) -> Vec<Problem> {
    let tell = |(pool, hold): (&PoolName, &ReassignmentDelay)| {
        let ReassignmentDelay { lost, registered, lasts, .. } = hold;
        let missing = named(workers, "suspect").filter(|worker| worker.pool == pool.as_str());
        let waiting: u32 = missing.map(|worker| worker.partitions).sum();
        Problem::critical(
            format!(
                "{lost} of {registered} workers of pool {pool} were lost at once: {} with the missing workers until \
                 these are back, at most for {lasts:?}",
                counted_with(waiting, "partition", ["stays", "stay"])
            ),
            format!(
                "check their hosts, and the network between them and the controllers; if they will not come back: `replisome \
                 worker release-hold --pool {pool}`"
            ),
        ).on_routes(routes_of_pool(state, pool))
    };
    state.holds().iter().map(tell).collect()
}

/// Pools without a worker that takes work, although partitions wait for one.
pub fn of_pools(state: &State, unassigned: &BTreeMap<PoolName, u32>, workers: &[v1::Worker]) -> Vec<Problem> {
    let is_served = |pool: &PoolName| named(workers, "live").any(|worker| worker.pool == pool.as_str());
    let tell = |(pool, partitions): (&PoolName, &u32)| {
        Problem::critical(
            format!(
                "no worker of pool {pool} takes work, and {} for one",
                counted_with(partitions, "partition", ["waits", "wait"])
            ),
            format!(
                "start one with pool = \"{pool}\": `replisome worker run --config FILE`; or end a drain: `replisome worker undrain ID`"
            ),
        ).on_routes(routes_of_pool(state, pool))
    };
    unassigned.iter().filter(|(pool, _)| !is_served(pool)).map(tell).collect()
}

/// The routes that need the workers of a pool.
fn routes_of_pool<'a>(state: &'a State, pool: &'a PoolName) -> impl Iterator<Item = &'a RouteName> {
    state
        .routes()
        .iter()
        .filter(move |(_, route)| route.settings.pool == *pool && !route.switched)
        .map(|(name, _)| name)
}

/// Lost workers, and workers that do not respond.
pub fn of_workers(workers: &[v1::Worker], holds: &BTreeMap<PoolName, ReassignmentDelay>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for v1::Worker { id, address, pool, .. } in named(workers, "lost") {
        let is_served = named(workers, "live").any(|worker| worker.pool == *pool);
        let others_have_them = if is_served { ", and other workers have its partitions" } else { "" };
        problems.push(Problem::warning(
            format!("worker {id} at {address} is lost{others_have_them}"),
            format!("start it again, or remove it from the list: `replisome worker remove {id}`"),
        ));
    }
    for v1::Worker { id, address, partitions, pool, .. } in named(workers, "suspect") {
        let remedy = match holds.keys().any(|held| held.as_str() == pool) {
            true => "it keeps them until it is back or the hold ends",
            false => {
                "wait some seconds: it comes back, or other workers get its partitions; otherwise check its host and the network"
            }
        };
        problems.push(Problem::warning(
            format!("worker {id} at {address} does not respond, and has {}", counted(partitions, "partition")),
            remedy,
        ));
    }
    problems
}

/// Connected workers that do not release partitions.
pub fn of_releases(
    state: &State,
    is_there: impl Fn(SessionId) -> bool,
    overdue: BTreeMap<RoutePartition, Duration>,
) -> Vec<Problem> {
    let mut of_worker = BTreeMap::<&WorkerId, (usize, RoutePartition, Duration)>::new();
    for (partition, waited) in overdue {
        let owner = state.slots().get(&partition).and_then(|slot| slot.life.owner());
        let Some((session, _)) = owner.filter(|(session, _)| is_there(*session)) else { continue };
        let Some(session) = state.sessions().get(&session) else { continue };
        let (count, _, longest) = of_worker.entry(&session.worker).or_insert((0, partition, waited));
        *count += 1;
        *longest = waited.max(*longest);
    }
    let describe = |(id, (count, example, waited)): (&WorkerId, (usize, RoutePartition, Duration))| {
        let seconds = waited.as_secs();
        Problem::warning(
            format!(
                "worker {id} has not released {} for {seconds} s, for example {example}",
                counted(count, "partition")
            ),
            "find the cause in its log; if the worker hangs, end its process: then other workers get the partitions, and copy \
             the records since its last committed offsets again",
        )
    };
    of_worker.into_iter().map(describe).collect()
}

/// Workers that restart again and again.
pub fn of_flapping(flapping: Vec<WorkerId>) -> impl Iterator<Item = Problem> {
    flapping.into_iter().map(|id| {
        Problem::warning(
            format!("worker {id} restarted three times or more within a minute"),
            "find the cause in its log; meanwhile, other workers get its partitions at each restart",
        )
    })
}

/// Workers of another fleet that try to register here.
pub fn of_foreign_workers(state: &State, foreign: &BTreeMap<WorkerId, FleetId>) -> Option<Problem> {
    let fleet = foreign.values().next()?;
    let workers = listed_up_to(1, foreign.keys());
    let verb = if foreign.len() == 1 { "belongs" } else { "belong" };
    let what = format!(
        "worker {workers} {verb} to fleet {fleet}, not to this one ({}), and cannot register here",
        state.fleet()
    );
    Some(Problem::warning(
        what,
        "if the controllers lost their data directories and created a new fleet: stop them, and restore a backup: \
         `replisome controller restore FILE`; if the workers are to join this fleet: restart them",
    ))
}

fn named<'a>(workers: &'a [v1::Worker], state: &'static str) -> impl Iterator<Item = &'a v1::Worker> {
    workers.iter().filter(move |worker| worker.state == state)
}

/// Clusters whose client properties are wrong. The errors name them.
pub fn of_clusters(errors: Vec<Error>) -> impl Iterator<Item = Problem> {
    errors.into_iter().map(|error| {
        Problem::warning(
            error.text,
            "correct the client property, or the file that it names on every controller and worker; to change a property, \
             remove the cluster and add it again",
        )
    })
}

/// Routes whose topics cannot be inspected.
pub fn of_routes(state: &State, troubles: &RouteErrors) -> Vec<Problem> {
    let describe = |(route, error): (&RouteName, &Error)| {
        let settings = &state.routes().get(route)?.settings;
        let (source, target) = (&settings.source, &settings.target);
        let remedy = match error.kind {
            ErrorKind::Unreachable => {
                format!(
                    "check that the brokers of clusters {source} and {target} run, and that the controllers can reach them"
                )
            }
            ErrorKind::Authentication | ErrorKind::Protocol | ErrorKind::Config => {
                format!("correct the client properties of clusters {source} and {target}, or the files that they name")
            }
            ErrorKind::TopicDenied | ErrorKind::GroupDenied | ErrorKind::ClusterDenied => {
                format!("grant the missing permission to the users of clusters {source} and {target}")
            }
            _ => format!("correct the cause on clusters {source} and {target}"),
        };
        let remedy = format!("{remedy}; assigned partitions are copied meanwhile");
        Some(
            Problem::warning(format!("route {route}: its topics cannot be inspected: {error}"), remedy).on_route(route),
        )
    };
    troubles.iter().filter_map(describe).collect()
}

/// Topics and partitions that are not copied.
pub fn of_stalls(mut stalls: Vec<Stall>) -> Vec<Problem> {
    drop_partitions_of_recreated_topics(&mut stalls);
    let mut alike = BTreeMap::<StallKey, Vec<Stall>>::new();
    for stall in stalls {
        let key = (stall.reason.heals(), stall.reason.kind(), stall.partition.is_none());
        alike.entry(key).or_default().push(stall);
    }
    let describe = |((heals, kind, is_topic), stalls): (StallKey, Vec<Stall>)| {
        let count = stalls.len();
        let example = &stalls[0];
        let routes = BTreeSet::from_iter(stalls.iter().map(|stall| &stall.route));
        let severity = if heals { Severity::Warning } else { Severity::Critical };
        let thing = match (is_topic, count) {
            (true, 1) => "topic",
            (true, _) => "topics",
            (false, 1) => "partition",
            (false, _) => "partitions",
        };
        let verb = match (heals, count) {
            (true, 1) => "waits",
            (true, _) => "wait",
            (false, 1) => "has failed",
            (false, _) => "have failed",
        };
        let such_as = if count == 1 { "" } else { "for example " };
        let text = format!("{count} {thing} {verb} ({kind}): {such_as}{}: {}", example.name(), example.reason);
        Problem::new(severity, text, remedy(example)).on_routes(routes)
    };
    alike.into_iter().map(describe).collect()
}

/// Topics that are not copied, or only in part, although nobody paused or removed them.
pub fn standing_topics(state: &State, notes: &BTreeMap<RouteName, Notes>) -> impl Iterator<Item = Stall> {
    state.waiting_topics().map(|(route, topic, reason)| Stall {
        route: route.clone(),
        topic: topic.clone(),
        partition: None,
        reason: reason.clone(),
        similar: notes.get(route).and_then(|notes| notes.similar.get(topic)).cloned().unwrap_or_default(),
    })
}

/// Target topics that have lost records, and those that other producers write to. Each route has its own problems.
pub fn of_incidents(state: &State, incidents: &BTreeMap<Subject, u64>) -> Vec<Problem> {
    let describe = |alike: &[(&Subject, &u64)]| {
        let ((kind, route, topic), records) = alike[0];
        let target = &state.topics().get(&(route.clone(), topic.clone()))?.target;
        let others = match alike.len() - 1 {
            0 => String::new(),
            count => format!(" (and {} too)", common::plural::counted(count, "other topic")),
        };
        let records = common::plural::counted(*records, "record");
        let verify = common::command!("replisome verify --route {}", route);
        Some(match kind {
            Kind::Lost => Problem::critical(
                format!("route {route}: target topic {target} has lost {records} that it had acknowledged{others}"),
                format!(
                    "this is shown for a day; they are not copied again, so set the route's offset back to \
                     the first of them; to find it: {verify}"
                ),
            ).on_route(route),
            Kind::Foreign => Problem::warning(
                format!("route {route}: another producer has written {records} to target topic {target}{others}"),
                format!(
                    "stop that producer, or let it write to the source; this is shown for an hour after its last record; to \
                     find its records: {verify}"
                ),
            ).on_route(route),
        })
    };
    let incidents = Vec::from_iter(incidents);
    incidents.chunk_by(|(one, _), (other, _)| (one.0, &one.1) == (other.0, &other.1)).filter_map(describe).collect()
}

/// Target topics that replace the timestamps of the records.
pub fn of_timestamps(state: &State, notes: &BTreeMap<RouteName, Notes>) -> Option<Problem> {
    let restamped = notes.iter().flat_map(|(route, notes)| notes.restamped.iter().map(move |topic| (route, topic)));
    let targets = restamped.filter_map(|(route, topic)| {
        let row = state.topics().get(&(route.clone(), topic.clone()))?;
        Some((&state.routes().get(route)?.settings.target, &row.target))
    });
    let targets: Vec<(&ClusterName, &TopicName)> = targets.collect();
    let (cluster, topic) = targets.first()?;
    let routes = notes.iter().filter(|(_, notes)| !notes.restamped.is_empty()).map(|(route, _)| route);
    let what = match targets.len() {
        1 => format!("target topic {topic} of cluster {cluster} replaces"),
        count => format!("{count} target topics, such as {topic} of cluster {cluster}, replace"),
    };
    Some(Problem::warning(
        format!("{what} the timestamps of the records by the time of the copy (message.timestamp.type=LogAppendTime)"),
        format!(
            "change it: `kafka-configs --bootstrap-server TARGET --alter --entity-type topics --entity-name {topic} --add-config \
             message.timestamp.type=CreateTime`; records that are there already keep their new timestamps"
        ),
    ).on_routes(routes))
}

/// ACLs that do not follow the source.
pub fn of_acls(notes: &BTreeMap<RouteName, Notes>) -> impl Iterator<Item = Problem> {
    notes.iter().flat_map(|(route, notes)| {
        notes
            .acls
            .iter()
            .map(move |(what, remedy)| Problem::warning(format!("route {route}: {what}"), remedy).on_route(route))
    })
}

/// Routes with partitions that lost their worker and cannot be claimed.
pub fn of_claims(state: &State, troubles: &RouteErrors) -> Vec<Problem> {
    let describe = |(route, error): (&RouteName, &Error)| {
        let claimed = state.slots().iter().filter(|(id, slot)| id.route == *route && slot.owes_claim());
        let source = &state.routes().get(route)?.settings.source;
        let what = format!(
            "route {route}: {} worker and cannot be claimed, so a worker without connection may still copy there: {error}",
            counted_with(
                claimed.filter(|(_, slot)| slot.leader_claim.is_some()).count(),
                "partition",
                ["lost its", "lost their"]
            )
        );
        Some(Problem::warning(
            what,
            format!(
                "check that the controllers can reach cluster {source} and have the permission to commit offsets there"
            ),
        ).on_route(route))
    };
    troubles.iter().filter_map(describe).collect()
}

/// Routes that cannot keep consumer groups at the target.
pub fn of_groups(troubles: &RouteErrors) -> impl Iterator<Item = Problem> {
    troubles.iter().map(|(route, error)| {
        Problem::warning(
            format!("route {route}: the offsets of consumer groups do not reach the target: {error}"),
            format!("correct the cause; to see which groups are concerned: `replisome group list --route {route}`"),
        )
        .on_route(route)
    })
}

/// Removed routes whose offsets cannot be deleted.
pub fn of_retired(state: &State, troubles: &RouteErrors) -> Vec<Problem> {
    let describe = |(route, Retired { source, group, .. }): (&RouteName, &Retired)| {
        let error = troubles.get(route)?;
        let what = format!("removed route {route}: its offsets (group {group} on cluster {source}) cannot be deleted");
        let leave = format!("`replisome route remove {route} --keep-offsets`");
        Some(Problem::warning(
            format!("{what}: {error}"),
            format!("correct the cause on cluster {source}, or keep the offsets: {leave}"),
        ))
    };
    state.retired().iter().filter_map(describe).collect()
}

/// A freeze of balancing, which somebody may have forgotten.
pub fn of_balance(balance: Balance) -> Option<Problem> {
    let Balance::Frozen { since } = balance else { return None };
    let what = format!(
        "balancing is frozen since revision {since}: a new worker gets only partitions without a worker, and pins wait"
    );
    Some(Problem::info(what, "to end it: `replisome rebalance unfreeze`"))
}

impl Stall {
    fn name(&self) -> String {
        let Self { route, topic, partition, .. } = self;
        partition.map_or_else(|| format!("{route}:{topic}"), |partition| format!("{route}:{topic}/{partition}"))
    }
}

/// The remedy for a stall.
fn remedy(stall: &Stall) -> String {
    let Stall { route, topic, partition, reason, similar } = stall;
    let partition = partition.map(|partition| format!(" --partition {partition}")).unwrap_or_default();
    let resume = format!("replisome topic resume --route {route} {topic}{partition}");
    match reason {
        Reason::TopicRecreated { side: Side::Target, .. } => choices(route, topic),
        Reason::TopicRecreated { .. } | Reason::ForeignOffset { .. } => {
            format!("if the current topics and offsets are correct: `{resume} --continue`")
        }
        Reason::OutOfRange { .. } | Reason::Truncated { .. } => format!(
            "set the offset on the source with --reset-offsets, for the group that this shows: `replisome route describe {route}`; \
             then: `{resume} --continue`"
        ),
        Reason::TopicMissing { side: Side::Source } => {
            let similar: Vec<&str> = similar.iter().map(TopicName::as_str).collect();
            let similar = match similar.len() {
                0 => String::new(),
                _ => format!("; similar topics of the source: {}", similar.join(", ")),
            };
            format!("create it at the source, or remove it: `replisome topic remove --route {route} {topic}`{similar}")
        }
        Reason::Superseded { .. } => {
            format!("find the other process that copies it, and stop one of the two; then `{resume} --continue`")
        }
        Reason::OpenTransaction { from, .. } => format!(
            "wait if its producer still runs; otherwise abort it on the source cluster of route {route}: `kafka-transactions \
             --bootstrap-server SOURCE abort --topic {topic}{partition} --start-offset {from}`"
        ),
        _ => "correct the cause; copying then continues by itself".to_owned(),
    }
}

/// The leader reports a re-created topic, and workers report each of its partitions. The topic's remedy covers both.
fn drop_partitions_of_recreated_topics(stalls: &mut Vec<Stall>) {
    let recreated_topic = |stall: &Stall| {
        matches!(stall.reason, Reason::TopicRecreated { .. }).then(|| (stall.route.clone(), stall.topic.clone()))
    };
    let topics: BTreeSet<_> =
        stalls.iter().filter(|stall| stall.partition.is_none()).filter_map(recreated_topic).collect();
    stalls.retain(|stall| {
        stall.partition.is_none() || recreated_topic(stall).is_none_or(|topic| !topics.contains(&topic))
    });
}
