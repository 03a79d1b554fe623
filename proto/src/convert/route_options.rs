//! Converts the options of a route. A value that this release does not know counts as not given.

use std::time::Duration;

use common::offsets::StartPosition;
use common::route_options::{
    Delivery, EngineChoice, GivenOptions, GivenSpec, Offsets, OnDelete, OnExistingCopies, OnPurge, Provenance, Purpose,
    Rate, RouteOptions, RouteSpec, Schemas, WidenTopics,
};

use crate::v1;

impl From<GivenOptions> for v1::RouteOptions {
    fn from(from: GivenOptions) -> Self {
        Self {
            purpose: from.purpose.map(|purpose| match purpose {
                Purpose::Auto => v1::Purpose::Auto.into(),
                Purpose::Standby => v1::Purpose::Standby.into(),
                Purpose::Feed => v1::Purpose::Feed.into(),
            }),
            group_id: from.group_id,
            provenance_header: from.provenance.map(|provenance| provenance == Provenance::Header),
            on_delete: from.on_delete.map(|on_delete| match on_delete {
                OnDelete::Stop => v1::OnDelete::Stop.into(),
                OnDelete::Keep => v1::OnDelete::Keep.into(),
                OnDelete::Delete => v1::OnDelete::Delete.into(),
            }),
            copy_again: from.existing_copies.map(|choice| choice == OnExistingCopies::CopyAgain),
            follow_purges: from.on_purge.map(|on_purge| on_purge == OnPurge::Delete),
            on_delete_after_ms: from.on_delete_after.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX)),
            acls: from.acls,
            fence: from.fence,
            consistent: from.consistent,
            fleet_principal: from.fleet_principal.map(patterns_field),
            rewind_groups: from.rewind_groups,
            mm2_checkpoints: from.mm2_checkpoints,
            identical_offsets: from.offsets.map(|offsets| offsets == Offsets::Identical),
            rate_limit_bytes: from.rate_limit.map(|rate| rate.map_or(0, Rate::bytes)),
            follow_settings: from.follow_settings,
            widen_topics: from.widen_topics.map(|widen| match widen {
                WidenTopics::Auto => v1::WidenTopics::Auto.into(),
                WidenTopics::On => v1::WidenTopics::On.into(),
                WidenTopics::Off => v1::WidenTopics::Off.into(),
            }),
            shorter_retention: from.shorter_retention.map(patterns_field),
            replication_factor: from.replication_factor.map(|factor| factor.to_string()),
            keep_header: from.keep_header.map(patterns_field),
            drop_header: from.drop_header.map(patterns_field),
            keep_key: from.keep_key.map(patterns_field),
            drop_key: from.drop_key.map(patterns_field),
            drop_tombstones: from.drop_tombstones,
            schemas: from.schemas.map(|schemas| match schemas {
                Schemas::None => v1::Schemas::None.into(),
                Schemas::Check => v1::Schemas::Check.into(),
                Schemas::Copy => v1::Schemas::Copy.into(),
                Schemas::Translate => v1::Schemas::Translate.into(),
            }),
            schema_context: from.schema_context,
            translate_keys: from.translate_keys,
            subjects: from.subjects.map(patterns_field),
            schema_topics: from.schema_topics.map(patterns_field),
            schemaless_topics: from.schemaless_topics.map(patterns_field),
            ignore_schema_id: from.ignore_schema_id.map(patterns_field),
        }
    }
}

impl From<v1::RouteOptions> for GivenOptions {
    fn from(from: v1::RouteOptions) -> Self {
        Self {
            purpose: from.purpose.and_then(|number| number.try_into().ok()).map(|purpose| match purpose {
                v1::Purpose::Auto => Purpose::Auto,
                v1::Purpose::Standby => Purpose::Standby,
                v1::Purpose::Feed => Purpose::Feed,
            }),
            group_id: from.group_id,
            provenance: from.provenance_header.map(|has| if has { Provenance::Header } else { Provenance::None }),
            on_delete: from.on_delete.and_then(|number| number.try_into().ok()).map(|on_delete| match on_delete {
                v1::OnDelete::Stop => OnDelete::Stop,
                v1::OnDelete::Keep => OnDelete::Keep,
                v1::OnDelete::Delete => OnDelete::Delete,
            }),
            existing_copies: from
                .copy_again
                .map(|again| if again { OnExistingCopies::CopyAgain } else { OnExistingCopies::Continue }),
            on_purge: from.follow_purges.map(|follows| if follows { OnPurge::Delete } else { OnPurge::Keep }),
            on_delete_after: from.on_delete_after_ms.map(Duration::from_millis),
            acls: from.acls,
            fence: from.fence,
            consistent: from.consistent,
            fleet_principal: from.fleet_principal.map(|list| list.patterns),
            rewind_groups: from.rewind_groups,
            mm2_checkpoints: from.mm2_checkpoints,
            offsets: from.identical_offsets.map(|are| if are { Offsets::Identical } else { Offsets::Translated }),
            rate_limit: from.rate_limit_bytes.map(Rate::new),
            follow_settings: from.follow_settings,
            widen_topics: from.widen_topics.and_then(|number| number.try_into().ok()).map(|widen| match widen {
                v1::WidenTopics::Auto => WidenTopics::Auto,
                v1::WidenTopics::On => WidenTopics::On,
                v1::WidenTopics::Off => WidenTopics::Off,
            }),
            shorter_retention: from.shorter_retention.map(|list| list.patterns),
            replication_factor: from.replication_factor.and_then(|text| text.parse().ok()),
            keep_header: from.keep_header.map(|list| list.patterns),
            drop_header: from.drop_header.map(|list| list.patterns),
            keep_key: from.keep_key.map(|list| list.patterns),
            drop_key: from.drop_key.map(|list| list.patterns),
            drop_tombstones: from.drop_tombstones,
            schemas: from.schemas.and_then(|number| number.try_into().ok()).map(|schemas| match schemas {
                v1::Schemas::None => Schemas::None,
                v1::Schemas::Check => Schemas::Check,
                v1::Schemas::Copy => Schemas::Copy,
                v1::Schemas::Translate => Schemas::Translate,
            }),
            schema_context: from.schema_context,
            translate_keys: from.translate_keys,
            subjects: from.subjects.map(|list| list.patterns),
            schema_topics: from.schema_topics.map(|list| list.patterns),
            schemaless_topics: from.schemaless_topics.map(|list| list.patterns),
            ignore_schema_id: from.ignore_schema_id.map(|list| list.patterns),
        }
    }
}

impl From<RouteOptions> for v1::RouteOptions {
    fn from(from: RouteOptions) -> Self {
        GivenOptions::from(from).into()
    }
}

impl From<v1::RouteOptions> for RouteOptions {
    /// Unset fields have their defaults.
    fn from(from: v1::RouteOptions) -> Self {
        Self::default().with(from.into())
    }
}

impl From<GivenSpec> for v1::AddRouteRequest {
    /// The caller adds the name of the route and its clusters.
    fn from(from: GivenSpec) -> Self {
        Self {
            include: from.include.unwrap_or_default(),
            exclude: from.exclude.unwrap_or_default(),
            engine: engine_field(from.engine.unwrap_or(EngineChoice::Auto)),
            delivery: from.delivery.map(delivery_field).unwrap_or_default(),
            start: from.start.map(Into::into),
            leave_topics: from.manage_topics == Some(false),
            manage_topics: from.manage_topics == Some(true),
            pool: from.pool.map(String::from).unwrap_or_default(),
            accept_foreign_offsets: from.accept_foreign_offsets.unwrap_or_default(),
            no_groups: from.groups.as_ref().is_some_and(Vec::is_empty),
            groups: from.groups.unwrap_or_default(),
            exclude_groups: from.exclude_groups.unwrap_or_default(),
            rename: from.rename.unwrap_or_default(),
            options: options_field(from.options),
            ..Self::default()
        }
    }
}

impl From<GivenSpec> for v1::UpdateRouteRequest {
    /// The caller adds the name of the route.
    fn from(from: GivenSpec) -> Self {
        Self {
            include: from.include.map(patterns_field),
            exclude: from.exclude.map(patterns_field),
            engine: from.engine.map(engine_field),
            delivery: from.delivery.map(delivery_field),
            start: from.start.map(Into::into),
            leave_topics: from.manage_topics.map(|manages| !manages),
            pool: from.pool.map(String::from).unwrap_or_default(),
            accept_foreign_offsets: from.accept_foreign_offsets,
            groups: from.groups.map(patterns_field),
            exclude_groups: from.exclude_groups.map(patterns_field),
            rename: from.rename,
            options: options_field(from.options),
            ..Self::default()
        }
    }
}

impl v1::Route {
    /// The options of the route, with the engine and the delivery guarantee that are in effect.
    pub fn spec(&self) -> RouteSpec {
        let route = self.clone();
        RouteSpec {
            include: route.include,
            exclude: route.exclude,
            engine: match self.engine() {
                v1::Engine::Records | v1::Engine::Unspecified => EngineChoice::Records,
                v1::Engine::Batches => EngineChoice::Batches,
            },
            delivery: match self.delivery() {
                v1::Delivery::AtLeastOnce | v1::Delivery::Unspecified => Delivery::AtLeastOnce,
                v1::Delivery::ExactlyOnce => Delivery::ExactlyOnce,
            },
            start: route.start.and_then(|start| StartPosition::try_from(start).ok()).unwrap_or(StartPosition::Earliest),
            manage_topics: !route.leave_topics,
            pool: route.pool.parse().unwrap_or_default(),
            accept_foreign_offsets: route.accept_foreign_offsets,
            groups: route.groups,
            exclude_groups: route.exclude_groups,
            rename: route.rename,
            options: route.options.unwrap_or_default().into(),
        }
    }
}

fn patterns_field(patterns: Vec<String>) -> v1::TopicPatterns {
    v1::TopicPatterns { patterns }
}

fn engine_field(engine: EngineChoice) -> i32 {
    match engine {
        EngineChoice::Auto => v1::Engine::Unspecified.into(),
        EngineChoice::Records => v1::Engine::Records.into(),
        EngineChoice::Batches => v1::Engine::Batches.into(),
    }
}

fn delivery_field(delivery: Delivery) -> i32 {
    match delivery {
        Delivery::AtLeastOnce => v1::Delivery::AtLeastOnce.into(),
        Delivery::ExactlyOnce => v1::Delivery::ExactlyOnce.into(),
    }
}

/// The field is unset if no extended option is given, so that the request also suits a leader that knows none.
fn options_field(options: GivenOptions) -> Option<v1::RouteOptions> {
    (options != GivenOptions::default()).then(|| options.into())
}
