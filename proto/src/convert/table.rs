//! Converts snapshots and their content.

use std::collections::BTreeMap;
use std::time::Duration;

use common::assignment::{ExpectedPartition, Grant, Snapshot};
use common::batch_filter::{BatchFilter, CopiedAhead};
use common::config::{Consistency, NameFilter, RouteConfig};
use common::ids::{Epoch, Revision};
use common::offsets::NextOffset;

use super::malformed::Malformed;
use super::types::{name, required, topic_id};
use crate::v1;

impl From<Grant> for v1::Grant {
    fn from(from: Grant) -> Self {
        Self {
            partition: Some(from.partition.into()),
            epoch: from.epoch.0,
            target_topic: from.target_topic.into(),
            source_topic_id: from.source_topic_id.0.as_bytes().to_vec(),
            target_topic_id: from.target_topic_id.0.as_bytes().to_vec(),
            start: Some(from.start.into()),
            accept_foreign_offset: from.accept_foreign_offset,
            is_rolling: from.is_rolling,
            noted_offset: from.noted_offset.map(|noted| noted.0),
            filter: from.filter.map(|filter| (*filter).into()),
        }
    }
}

impl TryFrom<v1::Grant> for Grant {
    type Error = Malformed;

    fn try_from(from: v1::Grant) -> Result<Self, Malformed> {
        Ok(Self {
            partition: required("partition", from.partition)?,
            epoch: Epoch(from.epoch),
            target_topic: name("target_topic", &from.target_topic)?,
            source_topic_id: topic_id("source_topic_id", &from.source_topic_id)?,
            target_topic_id: topic_id("target_topic_id", &from.target_topic_id)?,
            start: required("start", from.start)?,
            noted_offset: from.noted_offset.map(NextOffset),
            filter: from.filter.map(|filter| Box::new(filter.into())),
            accept_foreign_offset: from.accept_foreign_offset,
            is_rolling: from.is_rolling,
        })
    }
}

impl From<BatchFilter> for v1::BatchFilter {
    fn from(BatchFilter { producers, from_offset, end_offset, origin, copied_ahead }: BatchFilter) -> Self {
        let copied_ahead = copied_ahead.into_iter().map(|copied| (copied.producer, copied.until)).collect();
        Self { producers, from_offset, end_offset, origin: origin.map(Into::into), copied_ahead }
    }
}

impl From<v1::BatchFilter> for BatchFilter {
    fn from(v1::BatchFilter { producers, from_offset, end_offset, origin, copied_ahead }: v1::BatchFilter) -> Self {
        let copied_ahead = BTreeMap::from_iter(copied_ahead).into_iter();
        let copied_ahead = copied_ahead.map(|(producer, until)| CopiedAhead { producer, until }).collect();
        Self { producers, from_offset, end_offset, origin: origin.map(Into::into), copied_ahead }
    }
}

impl From<Consistency> for v1::Consistency {
    fn from(Consistency { topics, groups, last_switch }: Consistency) -> Self {
        let topics = topics.into_iter().map(|(topic, partitions)| (topic.into(), partitions)).collect();
        Self { topics, groups: groups.include, exclude_groups: groups.exclude, last_switch: last_switch.0 }
    }
}

impl TryFrom<v1::Consistency> for Consistency {
    type Error = Malformed;

    fn try_from(message: v1::Consistency) -> Result<Self, Malformed> {
        let v1::Consistency { topics, groups, exclude_groups, last_switch } = message;
        let topics = topics.into_iter().map(|(topic, partitions)| Ok((name("topics", &topic)?, partitions)));
        let groups = NameFilter { include: groups, exclude: exclude_groups };
        Ok(Self { topics: topics.collect::<Result<_, Malformed>>()?, groups, last_switch: Revision(last_switch) })
    }
}

impl From<RouteConfig> for v1::RouteConfig {
    fn from(from: RouteConfig) -> Self {
        Self {
            name: from.name.into(),
            fleet: from.fleet.into(),
            incarnation: from.incarnation.0,
            offsets_since: from.offsets_since.0,
            source: Some(from.source.into()),
            target: Some(from.target.into()),
            group: from.group,
            engine: v1::Engine::from(from.engine).into(),
            accept_foreign_offsets: from.accept_foreign_offsets,
            commit_interval_ms: u64::try_from(from.commit_interval.as_millis()).unwrap_or(u64::MAX),
            options: Some(from.options.into()),
            last_switch: from.last_switch.map(|revision| revision.0),
            consistency: from.consistency.map(Into::into),
            tags_copies: from.tags_copies,
            recovers: from.recovers.as_ref().map(ToString::to_string),
            origins: from
                .left_out
                .map(|left_out| v1::Origins { left_out: left_out.into_iter().map(Into::into).collect() }),
        }
    }
}

impl TryFrom<v1::RouteConfig> for RouteConfig {
    type Error = Malformed;

    fn try_from(from: v1::RouteConfig) -> Result<Self, Malformed> {
        let engine = from.engine().into();
        Ok(Self {
            name: name("name", &from.name)?,
            fleet: name("fleet", &from.fleet)?,
            incarnation: Revision(from.incarnation),
            offsets_since: Revision(from.offsets_since),
            source: required("source", from.source)?,
            target: required("target", from.target)?,
            group: from.group,
            engine,
            accept_foreign_offsets: from.accept_foreign_offsets,
            commit_interval: Duration::from_millis(from.commit_interval_ms),
            options: from.options.unwrap_or_default().into(),
            tags_copies: from.tags_copies,
            last_switch: from.last_switch.map(Revision),
            consistency: from.consistency.map(TryInto::try_into).transpose()?,
            recovers: from.recovers.map(|route| name("recovers", &route)).transpose()?,
            left_out: from
                .origins
                .map(|origins| origins.left_out.iter().map(|cluster| name("left_out", cluster)).collect())
                .transpose()?,
        })
    }
}

impl From<ExpectedPartition> for v1::ExpectedPartition {
    fn from(from: ExpectedPartition) -> Self {
        Self { partition: Some(from.partition.into()), target_topic: from.target_topic.into() }
    }
}

impl TryFrom<v1::ExpectedPartition> for ExpectedPartition {
    type Error = Malformed;

    fn try_from(from: v1::ExpectedPartition) -> Result<Self, Malformed> {
        Ok(Self {
            partition: required("partition", from.partition)?,
            target_topic: name("target_topic", &from.target_topic)?,
        })
    }
}

impl From<&Snapshot> for v1::Snapshot {
    fn from(from: &Snapshot) -> Self {
        Self {
            session: from.session.to_string(),
            fleet: from.fleet.to_string(),
            version: Some(from.version.into()),
            routes: from.routes.iter().cloned().map(Into::into).collect(),
            grants: from.grants.iter().cloned().map(Into::into).collect(),
            expected: from.expected.iter().cloned().map(Into::into).collect(),
            known_clusters: v1::KnownCluster::list(&from.known_clusters),
            more: false,
        }
    }
}

impl TryFrom<v1::Snapshot> for Snapshot {
    type Error = Malformed;

    fn try_from(from: v1::Snapshot) -> Result<Self, Malformed> {
        Ok(Self {
            session: name("session", &from.session)?,
            fleet: name("fleet", &from.fleet)?,
            version: from.version.ok_or_else(|| Malformed::missing("version"))?.into(),
            routes: from.routes.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            grants: from.grants.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            known_clusters: v1::KnownCluster::parse_list(from.known_clusters)?,
            expected: from.expected.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
        })
    }
}
