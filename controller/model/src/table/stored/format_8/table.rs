//! The table as a `Table` message, written and read row by row. Each row is a message with the fields of its key and its
//! content.

use std::collections::BTreeMap;

use common::config::ClusterConfig;
use common::ids::RoutePartition;
use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use proto::store as m;

use super::message::{Stored, choices, damaged, enumerations, messages, required};
use super::read;
use crate::table::rows::requests::RequestResult;
use crate::table::rows::{
    Accept, Accepting, AssignmentState, Balance, Destination, HomeCause, LeaderClaim, LeftImport, PartitionRow,
    Presence, ReassignmentDelay, Retired, Rolling, Route, Run, Session, State, Switch, SwitchPause, Token, Topic,
    UnassignedReason, UntaggedCopies, Worker,
};
use crate::table::types::event::Event;
use crate::table::types::format::Unreadable;
use crate::table::types::leader_racks::LeaderRacks;
use crate::table::types::synced::FormerCopy;
use crate::table::types::two_way::{FirstRolling, TwoWayStart};

messages! {
    Route as Route {
        settings, incarnation, offsets_since, paused, has_discovered_topics as surveyed,
        removed_topics, sources, partitions as slots,
        epoch_floor, leaving, keep_offsets, switched, source_seen, switches, handovers, recovers, synced,
        has_outlived_original, settled, rolling, groups_at_target, audit, last_switch, missed_switch,
    };
    Rolling as Rolling { reverse_route as back, topics, is_whole, started_ms, started_by, started, own_topics };
    Switch as SwitchInProgress { id, plan, started_ms, started_by, pause };
    SwitchPause as SwitchPause { route, topics, start_offsets, copies_ahead, copied_ahead };
    Topic as Topic {
        target, by_name, start, paused, paused_partitions, facts, waiting, extra_partitions as beyond, leaving,
        accepting, switched,
        tombstones, former_writers, first_copies, follows_deleted_topic, found_at, waiting_since, schema_ids,
        untagged_copies, may_join_rolling, first_rolling, first_copies_since_switch, copied_back_until, leader_racks,
    };
    LeaderRacks as LeaderRacks { racks, positions };
    FirstRolling as FirstRolling { source_topic_id, target_topic_id, starts };
    TwoWayStart as TwoWayStart { source_offset, target_offset, producer };
    UntaggedCopies as UntaggedCopies { origin, producers };
    Accepting as Accepting { requested as asked, partitions };
    PartitionRow as Slot {
        epoch, assignment as life, start, noted_offset, destination, pin, accept, leader_claim, checkpoint,
        checkpoint_epoch_min,
    };
    Destination as Destination { session, cause, why };
    Retired as RetiredRoute { incarnation, source, group };
    LeftImport as LeftImport { route, settings, sources, changed };
    Session as Session {
        worker, address, software, weight, pool, draining, registered, moves_left as owed, rack, owed_since,
    };
    Worker as Worker { session, presence, drained, pool, address, software, since, rack };
    ReassignmentDelay as Hold { since, lost, registered, lasts };
    Run as Rebalance { since, moves_max, moves };
    RequestResult as Answer { fingerprint, revision, existed };
    Event as Event { revision, time_ms, actor, event };
    Token as Token { role, hash, expires_ms, created_ms, created_by };
}

enumerations! {
    UnassignedReason as Vacancy { New, Released, Unclean, Lost }
}

enumerations! {
    HomeCause { Moved, Stayed }
    LeaderClaim { Begun, Ended }
    Presence { Registered, Left, Lost }
}

choices! {
    AssignmentState as Life { life: life::Life }
    flags {}
    values { Unassigned }
    fields { Assigned as Assigned { session, epoch }, Releasing as Releasing { session, epoch, since } }
}

choices! {
    Accept as Accept { accept: accept::Accept }
    flags { Next }
    values { Under }
    fields {}
}

impl Stored<Option<m::Balance>> for Balance {
    fn store(&self) -> Option<m::Balance> {
        let state = match self {
            Self::Idle => return None,
            Self::Running(run) => m::balance::State::Running(run.store()),
            Self::Frozen { since } => m::balance::State::Frozen(since.store()),
        };
        Some(m::Balance { state: Some(state) })
    }

    fn load(message: Option<m::Balance>) -> Result<Self, Unreadable> {
        let Some(message) = message else { return Ok(Self::Idle) };
        match message.state {
            Some(m::balance::State::Running(run)) => Ok(Self::Running(Stored::load(run)?)),
            Some(m::balance::State::Frozen(since)) => Ok(Self::Frozen { since: Stored::load(since)? }),
            None => Err(Unreadable::Later("a state of balancing")),
        }
    }
}

/// The field numbers of `Table`.
mod field {
    pub const FLEET: u32 = 1;
    pub const CLUSTER: u32 = 2;
    pub const ROUTE: u32 = 3;
    pub const TOPIC: u32 = 4;
    pub const SLOT: u32 = 5;
    pub const RETIRED_ROUTE: u32 = 6;
    pub const SESSION: u32 = 7;
    pub const ENDED_SESSION: u32 = 8;
    pub const WORKER: u32 = 9;
    pub const HOLD: u32 = 10;
    pub const ANSWER: u32 = 11;
    pub const EVENT: u32 = 12;
    pub const TOKEN: u32 = 13;
    pub const LEFT_IMPORT: u32 = 14;
    pub const FENCE: u32 = 15;
    pub const IDENTITY: u32 = 16;
    pub const FORMER_COPY: u32 = 17;
}

/// Appends rows.
struct Writer(Vec<u8>);

impl Writer {
    fn row(&mut self, field: u32, row: &impl Message) {
        encode_key(field, WireType::LengthDelimited, &mut self.0);
        encode_varint(row.encoded_len() as u64, &mut self.0);
        row.encode(&mut self.0).expect("a Vec accepts every write");
    }
}

/// Appends the table to `out`.
pub fn encode_table(state: &State, out: Vec<u8>) -> Vec<u8> {
    let mut out = Writer(out);
    let fleet = m::Fleet {
        id: state.fleet.store(),
        incarnation: state.incarnation.store(),
        controller_epoch: state.controller_epoch.store(),
        revision: state.revision.store(),
        balance: state.balance.store(),
        enabled_format: state.enabled_format.store(),
    };
    out.row(field::FLEET, &fleet);
    for cluster in state.clusters.values() {
        let cluster: m::Cluster = cluster.store();
        out.row(field::CLUSTER, &cluster);
    }
    for (name, route) in &state.routes {
        out.row(field::ROUTE, &m::Route { name: name.store(), ..route.store() });
    }
    for ((route, name), topic) in &state.topics {
        let row = m::Topic { route: route.store(), name: name.store(), ..topic.store() };
        out.row(field::TOPIC, &row);
    }
    for (id, partition_row) in &state.partitions {
        out.row(field::SLOT, &m::Slot { id: id.store(), ..partition_row.store() });
    }
    for (name, retired) in &state.retired {
        out.row(field::RETIRED_ROUTE, &m::RetiredRoute { name: name.store(), ..retired.store() });
    }
    for (id, session) in &state.sessions {
        out.row(field::SESSION, &m::Session { id: id.store(), ..session.store() });
    }
    for id in &state.ended_sessions {
        out.row(field::ENDED_SESSION, &m::EndedSession { id: id.store() });
    }
    for (id, worker) in &state.workers {
        out.row(field::WORKER, &m::Worker { id: id.store(), ..worker.store() });
    }
    for (pool, hold) in &state.holds {
        out.row(field::HOLD, &m::Hold { pool: pool.store(), ..hold.store() });
    }
    for (request, result) in state.requests.oldest_first() {
        out.row(field::ANSWER, &m::Answer { request: request.store(), ..result.store() });
    }
    for event in state.events.by_kind.values().flatten() {
        let event: m::Event = event.store();
        out.row(field::EVENT, &event);
    }
    for (name, token) in &state.tokens {
        out.row(field::TOKEN, &m::Token { name: name.store(), ..token.store() });
    }
    for left in &state.left_imports {
        let left: m::LeftImport = left.store();
        out.row(field::LEFT_IMPORT, &left);
    }
    for (cluster, fence) in &state.fences {
        out.row(field::FENCE, &m::Fence { cluster: cluster.store(), topics: fence.store() });
    }
    for (cluster, identity) in &state.identities {
        out.row(field::IDENTITY, &m::IdentifiedCluster { cluster: cluster.store(), identity: identity.store() });
    }
    for FormerCopy { ids: (source, target), groups } in &state.former_copies {
        let row =
            m::FormerCopy { source_topic_id: source.store(), target_topic_id: target.store(), groups: groups.clone() };
        out.row(field::FORMER_COPY, &row);
    }
    out.0
}

/// Decodes the output of `encode_table`.
pub fn decode_table(bytes: &[u8]) -> Result<State, Unreadable> {
    let mut state = State::unfounded();
    let mut partitions = Vec::new();
    let mut rest = bytes;
    while !rest.is_empty() {
        let (field, wire_type) = decode_key(&mut rest).map_err(damaged)?;
        if wire_type != WireType::LengthDelimited {
            return Err(Unreadable::Later("a row"));
        }
        let length = usize::try_from(decode_varint(&mut rest).map_err(damaged)?).map_err(damaged)?;
        let (row, after) = rest.split_at_checked(length).ok_or_else(|| damaged("its end is missing"))?;
        rest = after;
        match field {
            field::SLOT => {
                let row = read::<m::Slot>(row)?;
                let id: RoutePartition = Stored::load(row.id.clone())?;
                partitions.push((id, Stored::load(row)?));
            }
            field if field <= field::FORMER_COPY => load_row(&mut state, field, row)?,
            _ => return Err(Unreadable::Later("a row")),
        }
    }
    state.partitions = partitions.into_iter().collect::<BTreeMap<_, _>>().into();
    Ok(state)
}

/// Adds a row to the table.
fn load_row(state: &mut State, field: u32, row: &[u8]) -> Result<(), Unreadable> {
    match field {
        field::FLEET => {
            let fleet = read::<m::Fleet>(row)?;
            state.fleet = Stored::load(fleet.id)?;
            state.incarnation = Stored::load(fleet.incarnation)?;
            state.controller_epoch = Stored::load(fleet.controller_epoch)?;
            state.revision = Stored::load(fleet.revision)?;
            state.balance = Stored::load(fleet.balance)?;
            state.enabled_format = Stored::load(fleet.enabled_format)?;
        }
        field::CLUSTER => {
            let cluster = ClusterConfig::load(read::<m::Cluster>(row)?)?;
            state.clusters.insert(cluster.name.clone(), cluster);
        }
        field::ROUTE => {
            let row = read::<m::Route>(row)?;
            state.routes.load(Stored::load(row.name.clone())?, Stored::load(row)?);
        }
        field::TOPIC => {
            let row = read::<m::Topic>(row)?;
            let key = (Stored::load(row.route.clone())?, Stored::load(row.name.clone())?);
            state.topics.load(key, Stored::load(row)?);
        }
        field::RETIRED_ROUTE => {
            let row = read::<m::RetiredRoute>(row)?;
            state.retired.insert(Stored::load(row.name.clone())?, Stored::load(row)?);
        }
        field::SESSION => {
            let row = read::<m::Session>(row)?;
            state.sessions.load(Stored::load(row.id.clone())?, Stored::load(row)?);
        }
        field::ENDED_SESSION => {
            state.ended_sessions.push_back(Stored::load(read::<m::EndedSession>(row)?.id)?);
        }
        field::WORKER => {
            let row = read::<m::Worker>(row)?;
            state.workers.load(Stored::load(row.id.clone())?, Stored::load(row)?);
        }
        field::HOLD => {
            let row = read::<m::Hold>(row)?;
            state.holds.insert(Stored::load(row.pool.clone())?, Stored::load(row)?);
        }
        field::ANSWER => {
            let row = read::<m::Answer>(row)?;
            state.requests.insert(Stored::load(row.request.clone())?, Stored::load(row)?);
        }
        field::LEFT_IMPORT => state.left_imports.push(LeftImport::load(read::<m::LeftImport>(row)?)?),
        field::FENCE => {
            let row = read::<m::Fence>(row)?;
            state.fences.insert(Stored::load(row.cluster)?, Stored::load(row.topics)?);
        }
        field::IDENTITY => {
            let row = read::<m::IdentifiedCluster>(row)?;
            state.identities.insert(Stored::load(row.cluster)?, Stored::load(row.identity)?);
        }
        field::FORMER_COPY => {
            let row = read::<m::FormerCopy>(row)?;
            let ids = (Stored::load(row.source_topic_id)?, Stored::load(row.target_topic_id)?);
            state.former_copies.push_back(FormerCopy { ids, groups: row.groups });
        }
        field::TOKEN => {
            let row = read::<m::Token>(row)?;
            state.tokens.insert(Stored::load(row.name.clone())?, Stored::load(row)?);
        }
        _ => state.events.load(Event::load(read::<m::Event>(row)?)?),
    }
    Ok(())
}
