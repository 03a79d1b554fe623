//! Small tables and commands for tests.
#![allow(clippy::unwrap_used, reason = "only tests use this")]

use common::config::{ClientProperties, ClusterConfig, RouteSettings};
use common::ids::{
    ClusterName, Epoch, FleetId, FleetIncarnation, Partition, PoolName, Revision, RouteName, RoutePartition, SessionId,
    TopicId, TopicName, WorkerId,
};
use common::offsets::StartPosition;
use common::rack::Rack;
use common::reason::Reason;
use common::weight::Weight;

use super::types::command::{Finding, TopicReport};
use super::*;

pub fn route(number: u8) -> RouteName {
    RouteName::new(format!("r{number}")).unwrap()
}

pub fn topic(number: u8) -> TopicName {
    TopicName::new(format!("t{number}")).unwrap()
}

pub fn session(number: u8) -> SessionId {
    SessionId::from_number(u128::from(number) + 1)
}

pub fn id(partition: u32) -> RoutePartition {
    RoutePartition { route: route(0), topic: topic(0), partition: Partition(partition) }
}

pub fn cluster(name: &str) -> ClusterConfig {
    ClusterConfig { name: ClusterName::new(name).unwrap(), properties: ClientProperties::default() }
}

pub fn settings() -> RouteSettings {
    RouteSettings {
        start: StartPosition::Latest,
        ..RouteSettings::new(cluster("a").name, cluster("b").name, "g".into())
    }
}

pub fn register(number: u8, worker: u8, replaces: Option<SessionId>) -> Command {
    register_in(PoolName::default(), number, worker, replaces)
}

pub fn register_in(pool: PoolName, number: u8, worker: u8, replaces: Option<SessionId>) -> Command {
    Command::RegisterSession {
        session: session(number),
        worker: WorkerId::new(format!("w{worker}")).unwrap(),
        address: "here".into(),
        software: "0".into(),
        weight: Weight::default(),
        pool,
        replaces,
        rack: None,
    }
}

pub fn ready(state: &State, route: RouteName, topic: TopicName, ids: u128, partitions: u32, stored: u64) -> Command {
    let incarnation = state.routes.get(&route).map_or(Revision(0), |route| route.incarnation);
    let facts = TopicFacts {
        source_topic_id: TopicId(uuid::Uuid::from_u128(ids)),
        target_topic_id: TopicId(uuid::Uuid::from_u128(ids + 100)),
        partitions,
    };
    let new = PartitionFacts { stored_epoch: Epoch(stored), start: StartPosition::Earliest };
    let new_partitions = (0..partitions).map(|partition| (Partition(partition), new)).collect();
    let finding = Finding::Ready { facts, new_partitions, extra_partitions: None };
    Command::ReportTopics(vec![TopicReport {
        route,
        incarnation,
        seen: state.revision,
        leader_racks: None,
        target: topic.clone(),
        topic,
        finding,
    }])
}

pub fn rack(number: u8) -> Rack {
    Rack::new(format!("z{number}")).unwrap()
}

/// Gives a registration a rack.
pub fn in_rack(mut command: Command, number: u8) -> Command {
    let Command::RegisterSession { rack: own, .. } = &mut command else { panic!("{command:?}") };
    *own = Some(rack(number));
    command
}

/// Gives a report a rack for each partition.
pub fn led_from(mut command: Command, numbers: &[u8]) -> Command {
    let Command::ReportTopics(reports) = &mut command else { panic!("{command:?}") };
    let racks = Vec::from_iter(numbers.iter().copied().map(rack));
    reports[0].leader_racks = Some(racks.iter().map(Some).collect());
    command
}

pub fn waiting(state: &State, reason: Reason) -> Command {
    let incarnation = state.routes[&route(0)].incarnation;
    let finding = Finding::Waiting(reason);
    Command::ReportTopics(vec![TopicReport {
        route: route(0),
        incarnation,
        seen: state.revision,
        leader_racks: None,
        target: topic(0),
        topic: topic(0),
        finding,
    }])
}

pub fn resume(partition: Option<Partition>, accept_foreign_offsets: bool) -> Command {
    Command::ResumeTopic { route: route(0), topic: topic(0), partition, accept_foreign_offsets }
}

pub fn step(state: &State, partition: u32, step: Step) -> Command {
    let planned_on = state.partitions[&id(partition)].epoch;
    Command::Moves(vec![Move { partition: id(partition), planned_on, step, cause: Cause::New }])
}

pub fn envelope(command: Command) -> Envelope {
    Envelope { request: None, actor: "test".into(), address: None, time_ms: 0, command }
}

pub fn try_do(state: &mut State, command: Command) -> Result<Outcome, Rejection> {
    let revision = state.revision.next();
    state.apply(revision, envelope(command))
}

#[track_caller]
pub fn done(state: &mut State, command: Command) {
    let outcome = try_do(state, command).unwrap();
    if let Effect::Batch { refused, .. } = outcome.effect {
        assert_eq!(refused, vec![]);
    }
}

/// The rejection of a batch with one refused item.
#[track_caller]
pub fn refused(state: &mut State, command: Command) -> Rejection {
    match try_do(state, command).unwrap().effect {
        Effect::Batch { applied: 0, mut refused } if refused.len() == 1 => refused.remove(0).rejection,
        effect => panic!("{effect:?}"),
    }
}

/// A route with one topic of two partitions with the stored epoch 4, and two sessions.
pub fn fleet() -> State {
    let mut state = State::new(FleetId::new("f").unwrap(), FleetIncarnation(0));
    for command in [
        Command::BeginLeadership,
        Command::AddCluster(cluster("a")),
        Command::AddCluster(cluster("b")),
        Command::AddRoute { route: route(0), settings: settings() },
        register(0, 0, None),
        register(1, 1, None),
    ] {
        done(&mut state, command);
    }
    let report = ready(&state, route(0), topic(0), 1, 2, 4);
    done(&mut state, report);
    state
}

pub fn assignment(state: &State, partition: u32) -> &'static str {
    state.partitions[&id(partition)].assignment.name()
}
