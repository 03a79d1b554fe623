//! The commands of a log entry as a `Commands` message.

use std::collections::BTreeMap;

use common::ids::Partition;
use prost::Message;
use proto::store as m;

use super::message::{Stored, choices, messages, required};
use super::read;
use crate::table::stored::Item;
use crate::table::types::checkpoint::{NotedCheckpoint, NotedSource};
use crate::table::types::command::{
    ClaimBegin, ClaimEnd, ClaimOutcome, Command, Envelope, Exchange, Finding, Given, Move, NotedOffset, PartitionFacts,
    Release, Step, SwitchCommand, TopicReport,
};
use crate::table::types::event::NewEvent;
use crate::table::types::format::Unreadable;
use crate::table::types::switch::{Cutover, SwitchChange};

messages! {
    Envelope as Envelope { request, actor, time_ms, command, address };
    TopicReport as TopicReport { route, incarnation, seen, topic, target, finding, leader_racks };
    PartitionFacts as NewPartition { stored_epoch, start };
    Move as Move { partition, planned_on, step, cause };
    Given as Given { partition, planned_on };
    Release as Release { partition, epoch, clean };
    ClaimBegin as ClaimBegin { partition, planned_on };
    ClaimEnd as ClaimEnd { partition, epoch, outcome };
    NotedOffset as NotedOffset { partition, epoch, stored };
    NotedCheckpoint as NotedCheckpoint { partition, epoch, checkpoint, stored };
    NotedSource as NotedSource { route, seen };
    Cutover as Cutover { partition, start_offset, checkpoint };
    SwitchCommand as Switch {
        route, reverse_route as back, settings, topics, named, is_whole, paused, left_out, rolling, staying_groups,
        returning_groups,
        own_topics, is_adopted,
    };
}

choices! {
    Command as Command { command: command::Command }
    flags { BeginLeadership, Freeze, Unfreeze }
    values {
        AddCluster, ReportTopics, Moves, Exchange, Released, BeginClaims, EndClaims, NoteOffsets, RecordEvents,
        NoteCheckpoints, NoteSources, Switch,
    }
    fields {
        RemoveCluster as RemoveCluster { cluster },
        AddRoute as AddRoute { route, settings },
        RemoveRoute as RemoveRoute { route, keep_offsets },
        ImportsEnded as ImportsEnded { route, changed },
        OffsetsDeleted as OffsetsDeleted { route, incarnation },
        PauseRoute as PauseRoute { route, reason },
        ResumeRoute as ResumeRoute { route },
        AddTopic as AddTopic { route, topic, target, start },
        RemoveTopic as RemoveTopic { route, topic },
        PauseTopic as PauseTopic { route, topic, partition, reason },
        ResumeTopic as ResumeTopic { route, topic, partition, accept_foreign_offsets },
        MovePartition as MovePartition { partition, to },
        PinPartition as PinPartition { partition, to },
        UnpinPartition as UnpinPartition { partition },
        SurveyRoute as SurveyRoute { route, incarnation },
        UpdateSynced as UpdateSynced { route, incarnation, changes },
        UpdateFence as UpdateFence { cluster, topics },
        RegisterSession as RegisterSession { session, worker, address, software, weight, pool, replaces, rack },
        NoteLeaderRacks as NoteLeaderRacks { route, topic, racks },
        NoteRack as NoteRack { session, rack },
        DrainSession as DrainSession { session },
        DrainWorker as DrainWorker { worker },
        UndrainWorker as UndrainWorker { worker },
        Rebalance as RunRebalance { moves_max },
        RemoveWorker as RemoveWorker { worker },
        Settle as Settle { sessions, run, seen },
        ExpireSession as ExpireSession { session, reason, moves },
        HoldMoves as HoldMoves { pool, lost, registered, lasts },
        EndHold as EndHold { pool, reason },
        RaiseEpoch as RaiseEpoch { partition, granted, stored },
        NoteMissedSwitch as NoteMissedSwitch { route, revision },
        IdentifyCluster as IdentifiedCluster { cluster, identity },
        UpdateCluster as UpdateCluster { from, to },
        UpdateRoute as UpdateRoute { route, from, to, unmatched },
        AddToken as AddToken { name, role, hash, expires_ms },
        RemoveToken as RemoveToken { name },
        ForgetStarts as ForgetStarts { route, topic },
        ForgetTopic as ForgetTopic { route, topic },
        Stranded as Stranded { route, action },
        JoinRolling as JoinRolling { route, topic },
        MoveGroups as MoveGroups { routes, groups, to },
        EnableFormat as EnableFormat { format },
        NoteTombstones as NoteTombstones { route, topic, facts, checks },
        NoteSchemaIds as NoteSchemaIds { route, topic, facts, ids },
        DismissSchemaIds as DismissSchemaIds { route },
        NoteAudit as NoteAudit { route, added, progress, differences },
        DismissAudit as DismissAudit { route },
        RetireAudit as RetireAudit { routes },
        StartSwitch as StartSwitch { route, plan },
        ChangeSwitch as ChangeSwitch { route, id, change },
        CancelSwitch as CancelSwitch { route, topics },
    }
}

choices! {
    SwitchChange as SwitchChange { change: switch_change::Change }
    flags { Pause, Drain }
    values { NoteCutovers }
    fields { PauseTopics as PauseTopics { topics }, CopyAhead as CopyAhead { copied } }
}

choices! {
    Finding as Finding { finding: finding::Finding }
    flags {}
    values { Waiting }
    fields { Ready as Ready { facts, new_partitions, extra_partitions as beyond } }
}

choices! {
    ClaimOutcome as ClaimOutcome { outcome: claim_outcome::Outcome }
    flags { NothingStored, GivenUp }
    values { Stands }
    fields {}
}

impl Stored<Option<m::Step>> for Step {
    fn store(&self) -> Option<m::Step> {
        let step = match self {
            Self::Release { from } => m::step::Step::Release(from.store()),
            Self::Assign { to } => m::step::Step::Assign(to.store()),
        };
        Some(m::Step { step: Some(step) })
    }

    fn load(message: Option<m::Step>) -> Result<Self, Unreadable> {
        match required(message)?.step {
            Some(m::step::Step::Release(from)) => Ok(Self::Release { from: Stored::load(from)? }),
            Some(m::step::Step::Assign(to)) => Ok(Self::Assign { to: Stored::load(to)? }),
            None => Err(Unreadable::Later("an unknown step")),
        }
    }
}

impl Stored<m::Exchange> for Exchange {
    fn store(&self) -> m::Exchange {
        let Self { from, to, gives, gets, rates: (from_rate, to_rate) } = self;
        let from_rate = *from_rate;
        let to_rate = *to_rate;
        m::Exchange { from: from.store(), to: to.store(), gives: gives.store(), gets: gets.store(), from_rate, to_rate }
    }

    fn load(message: m::Exchange) -> Result<Self, Unreadable> {
        let m::Exchange { from, to, gives, gets, from_rate, to_rate } = message;
        let from = Stored::load(from)?;
        let to = Stored::load(to)?;
        Ok(Self { from, to, gives: Stored::load(gives)?, gets: Stored::load(gets)?, rates: (from_rate, to_rate) })
    }
}

impl Stored<Vec<m::NewPartition>> for BTreeMap<Partition, PartitionFacts> {
    fn store(&self) -> Vec<m::NewPartition> {
        let entry = |(partition, facts): (&Partition, &PartitionFacts)| m::NewPartition {
            partition: partition.store(),
            ..facts.store()
        };
        self.iter().map(entry).collect()
    }

    fn load(entries: Vec<m::NewPartition>) -> Result<Self, Unreadable> {
        entries.into_iter().map(|entry| Ok((Stored::load(entry.partition)?, Stored::load(entry)?))).collect()
    }
}

/// Lists as messages: the fields of a `oneof` cannot repeat.
macro_rules! lists {
    ($($item:ident as $list:ident),+ $(,)?) => {$(
        impl Stored<m::$list> for Vec<$item> {
            fn store(&self) -> m::$list {
                m::$list { items: self.store() }
            }

            fn load(list: m::$list) -> Result<Self, Unreadable> {
                Stored::load(list.items)
            }
        }
    )+};
}

lists! {
    TopicReport as TopicReports,
    Move as Moves,
    Exchange as Exchanges,
    Release as Releases,
    ClaimBegin as ClaimBegins,
    ClaimEnd as ClaimEnds,
    NotedOffset as NotedOffsets,
    NewEvent as NewEvents,
    NotedCheckpoint as NotedCheckpoints,
    NotedSource as NotedSources,
    Cutover as Cutovers,
}

macro_rules! items {
    ($($item:ident),+) => {$(
        impl Item for $item {
            fn stored_len(&self) -> usize {
                let message: m::$item = self.store();
                prost::encoding::message::encoded_len(1, &message)
            }
        }
    )+};
}

items!(
    Envelope,
    TopicReport,
    Move,
    Exchange,
    Release,
    ClaimBegin,
    ClaimEnd,
    NewEvent,
    NotedCheckpoint,
    NotedSource,
    Cutover
);

/// The encoded command.
pub fn encode_command(command: &Command) -> Vec<u8> {
    let command: m::Command = command.store();
    command.encode_to_vec()
}

/// The encoded commands.
pub fn encode_commands(envelopes: &[Envelope]) -> Vec<u8> {
    m::Commands { envelopes: envelopes.iter().map(Stored::store).collect() }.encode_to_vec()
}

/// Decodes the output of `encode_commands`. Refuses unknown commands and fields.
pub fn decode_commands(bytes: &[u8]) -> Result<Vec<Envelope>, Unreadable> {
    Stored::load(read::<m::Commands>(bytes)?.envelopes)
}
