//! Values that rows and commands share.

use common::config::{ClusterConfig, Engine, NameFilter, RouteSettings};
use common::ids::RoutePartition;
use common::known_clusters::ClusterIdentity;
use common::member::Role;
use common::offset_syncs::{DivergedRange, OffsetSync};
use common::offsets::StartPosition;
use common::protection::{Protection, Protections};
use common::route_options::{
    GivenOptions, Offsets, OnDelete, OnExistingCopies, OnPurge, Provenance, Purpose, Rate, ReplicationFactor,
    RouteOptions, Schemas, WidenTopics,
};
use proto::store as m;

use super::message::{Stored, choices, enumerations, messages, required};
use crate::table::stored::in_text::InText;
use crate::table::types::checkpoint::{Checkpoint, ShortOffsetSyncs, SourceSeen};
use crate::table::types::command::{Cause, TopicFacts};
use crate::table::types::event::{Change, EventKind, NewEvent};
use crate::table::types::format::Unreadable;
use crate::table::types::switch::{Risk, SwitchKind, SwitchPlan};
use crate::table::types::tombstones::TombstoneCheck;

messages! {
    RoutePartition as Partition { route, topic, partition };
    ClusterConfig as Cluster { name, properties };
    ClusterIdentity as ClusterIdentity { id, brokers };
    NameFilter as Filter { include, exclude };
    TombstoneCheck as TombstoneCheck { partition, unchecked_from, stale_keys, first_copy_ms, compared_until };
    TopicFacts as TopicFacts { source_topic_id, target_topic_id, partitions };
    NewEvent as NewEvent { kind, route, topic, partition, text, detail, change } + pause_reason => InText::unpacked;
    Change as Change { address, request, old, new };
    Checkpoint as Checkpoint { next_offset, source_end, offset_syncs as trail, records_beyond };
    ShortOffsetSyncs as ShortTrail { producer, first, newest, diverged as differing, hides_sequences, foreign_until };
    OffsetSync as Mark { source, sequence, target };
    DivergedRange as Differing { from, until };
    SourceSeen as SourceSeen { at_ms, lag_time };
}

impl Stored<Option<m::SwitchPlan>> for SwitchPlan {
    fn store(&self) -> Option<m::SwitchPlan> {
        let Self { topics, reverse_route, kind: _, accepted, accepted_codes, detached } = self;
        Some(m::SwitchPlan {
            topics: topics.store(),
            back: reverse_route.store(),
            now: self.is_failover(),
            rolling: self.starts_rolling(),
            accepted: accepted.store(),
            accepted_codes: accepted_codes.store(),
            detached: *detached,
        })
    }

    fn load(message: Option<m::SwitchPlan>) -> Result<Self, Unreadable> {
        let m::SwitchPlan { topics, back, now, rolling, accepted, accepted_codes, detached } = required(message)?;
        Ok(Self {
            topics: Stored::load(topics)?,
            reverse_route: Stored::load(back)?,
            kind: SwitchKind::from_flags(now, rolling),
            accepted: Stored::load(accepted)?,
            accepted_codes: Stored::load(accepted_codes)?,
            detached,
        })
    }
}

enumerations! {
    Engine { Records, Batches }
    OnDelete { Stop, Keep, Delete }
    Schemas { None, Check, Copy, Translate }
    WidenTopics { Auto, On, Off }
    Purpose { Auto, Standby, Feed }
    Cause { New, Released, SessionLost, Returned, Drain, Balance, Load, Paused, Removed, Operator, Pinned, Rack, Undivided }
    EventKind { Topic, Pause, Move, Session, Fence, Admin, Audit }
    Role { Controller, Worker, Operator, Viewer }
    Risk { GroupsAhead, UnreadRecords, LostRecords, OtherCluster, SplitGroups, OffsetsDiffer, StrandedRecords,
        SharedTarget, FedSource, StaleKeys, MissingSchemas, OpenTransactions, RepeatedRecords }
}

choices! {
    StartPosition as Start { at: start::At }
    flags { Earliest, Latest }
    values { Offset, Time }
    fields {}
}

impl Stored<Option<m::Settings>> for RouteSettings {
    fn store(&self) -> Option<m::Settings> {
        let Self {
            source,
            target,
            pool,
            group,
            engine,
            filter,
            start,
            manage_topics,
            accept_foreign_offsets,
            commit_interval,
            groups,
            rename,
            options,
            reverse_of,
            had_record_filter,
            translates_since_update,
            has_target_defaults,
            holds_ambiguous_ids,
            recompresses,
            tags_copies,
            chosen,
            declined,
        } = self;
        let RouteOptions {
            purpose,
            group_id,
            provenance,
            on_delete,
            on_delete_after,
            on_purge,
            existing_copies,
            acls,
            fence,
            consistent,
            fleet_principal,
            rewind_groups,
            mm2_checkpoints,
            offsets,
            rate_limit,
            follow_settings,
            widen_topics,
            shorter_retention,
            replication_factor,
            keep_header,
            drop_header,
            keep_key,
            drop_key,
            drop_tombstones,
            schemas,
            schema_context,
            translate_keys,
            subjects,
            schema_topics,
            schemaless_topics,
            ignore_schema_id,
        } = options.clone();
        Some(m::Settings {
            source: source.store(),
            target: target.store(),
            pool: pool.store(),
            group: group.store(),
            purpose: purpose.store(),
            group_id,
            delivery: m::Delivery::AtLeastOnce.into(),
            engine: engine.store(),
            filter: filter.store(),
            start: start.store(),
            manage_topics: *manage_topics,
            accept_foreign_offsets: *accept_foreign_offsets,
            commit_interval: commit_interval.store(),
            groups: groups.store(),
            rename: rename.store(),
            way_back_of: reverse_of.store(),
            had_record_filter: *had_record_filter,
            translates_since_update: *translates_since_update,
            holds_ambiguous_ids: *holds_ambiguous_ids,
            recompresses: *recompresses,
            tags_copies: *tags_copies,
            chosen: chosen.iter().map(ToString::to_string).collect(),
            declined: declined.iter().map(ToString::to_string).collect(),
            provenance: provenance == Provenance::Header,
            on_delete: on_delete.store(),
            on_delete_after: (on_delete_after != RouteOptions::default().on_delete_after)
                .then(|| on_delete_after.store()),
            copy_again: existing_copies == OnExistingCopies::CopyAgain,
            follow_purges: on_purge == OnPurge::Delete,
            acls,
            fence,
            consistent,
            fleet_principal,
            rewind_groups,
            mm2_checkpoints,
            identical_offsets: offsets == Offsets::Identical,
            rate_limit: rate_limit.map_or(0, Rate::bytes),
            leave_settings: !follow_settings,
            widen_topics: widen_topics.store(),
            shorter_retention,
            replication_factor: (replication_factor != ReplicationFactor::Auto).then(|| replication_factor.to_string()),
            has_target_defaults: *has_target_defaults,
            keep_header,
            drop_header,
            keep_key,
            drop_key,
            drop_tombstones,
            schemas: schemas.store(),
            schema_context,
            translate_keys,
            subjects,
            schema_topics,
            schemaless_topics,
            ignore_schema_id,
        })
    }

    fn load(message: Option<m::Settings>) -> Result<Self, Unreadable> {
        let message = required(message)?;
        if message.delivery() != m::Delivery::AtLeastOnce {
            return Err(Unreadable::Later("a value of Delivery"));
        }
        let replication_factor = message.replication_factor.as_deref().map(str::parse).transpose();
        Ok(Self {
            source: Stored::load(message.source)?,
            target: Stored::load(message.target)?,
            pool: Stored::load(message.pool)?,
            group: message.group,
            engine: Stored::load(message.engine)?,
            filter: Stored::load(message.filter)?,
            start: Stored::load(message.start)?,
            manage_topics: message.manage_topics,
            accept_foreign_offsets: message.accept_foreign_offsets,
            commit_interval: Stored::load(message.commit_interval)?,
            groups: Stored::load(message.groups)?,
            rename: message.rename,
            reverse_of: Stored::load(message.way_back_of)?,
            had_record_filter: message.had_record_filter,
            translates_since_update: message.translates_since_update,
            has_target_defaults: message.has_target_defaults,
            holds_ambiguous_ids: message.holds_ambiguous_ids,
            recompresses: message.recompresses,
            tags_copies: message.tags_copies,
            chosen: load_protections(&message.chosen)?,
            declined: load_protections(&message.declined)?,
            options: RouteOptions::default().with(GivenOptions {
                purpose: Some(Stored::load(message.purpose)?),
                group_id: Some(message.group_id),
                provenance: message.provenance.then_some(Provenance::Header),
                on_delete: Some(Stored::load(message.on_delete)?),
                on_delete_after: Stored::load(message.on_delete_after)?,
                existing_copies: message.copy_again.then_some(OnExistingCopies::CopyAgain),
                on_purge: message.follow_purges.then_some(OnPurge::Delete),
                acls: Some(message.acls),
                fence: Some(message.fence),
                consistent: Some(message.consistent),
                fleet_principal: Some(message.fleet_principal),
                rewind_groups: Some(message.rewind_groups),
                mm2_checkpoints: Some(message.mm2_checkpoints),
                offsets: message.identical_offsets.then_some(Offsets::Identical),
                rate_limit: Some(Rate::new(message.rate_limit)),
                follow_settings: Some(!message.leave_settings),
                widen_topics: Some(Stored::load(message.widen_topics)?),
                shorter_retention: Some(message.shorter_retention),
                replication_factor: replication_factor.map_err(|_| Unreadable::Later("a replication factor"))?,
                keep_header: Some(message.keep_header),
                drop_header: Some(message.drop_header),
                keep_key: Some(message.keep_key),
                drop_key: Some(message.drop_key),
                drop_tombstones: Some(message.drop_tombstones),
                schemas: Some(Stored::load(message.schemas)?),
                schema_context: Some(message.schema_context),
                translate_keys: Some(message.translate_keys),
                subjects: Some(message.subjects),
                schema_topics: Some(message.schema_topics),
                schemaless_topics: Some(message.schemaless_topics),
                ignore_schema_id: Some(message.ignore_schema_id),
            }),
        })
    }
}

fn load_protections(names: &[String]) -> Result<Protections, Unreadable> {
    names.iter().map(|name| Protection::parse(name).ok_or(Unreadable::Later("a protection of a route"))).collect()
}
