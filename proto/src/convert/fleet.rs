//! Converts the messages between a worker and its leader.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use common::assignment::{
    Demand, Down, Heartbeat, Hello, Incident, Inventory, Phase, Progress, Refusal, RefusalKind, Renewal, Running,
    UncleanRelease, Up,
};
use common::id_ranges::IdRanges;
use common::ids::{Epoch, InvalidName, RouteName};
use common::offset_syncs::OffsetSyncs;
use common::offsets::NextOffset;
use common::schema_id::{Field, IdPair, SchemaId, WrittenIds};
use common::weight::Weight;

use super::malformed::Malformed;
use super::types::{name, required, topic_id};
use crate::v1;
use crate::v1::leader_message::Message as FromLeader;
use crate::v1::worker_message::Message as FromWorker;

impl From<Up> for v1::WorkerMessage {
    fn from(from: Up) -> Self {
        let message = match from {
            Up::Hello(hello) => FromWorker::Hello(v1::Hello {
                worker: hello.worker.into(),
                session: hello.session.to_string(),
                address: hello.address,
                software: hello.software,
                weight: hello.weight.number(),
                fleet: hello.fleet.map(String::from).unwrap_or_default(),
                pool: hello.pool.into(),
                rack: hello.rack.map(|rack| rack.to_string()).unwrap_or_default(),
            }),
            Up::Inventory(inventory) => FromWorker::Inventory(v1::Inventory {
                applied: Some(inventory.applied.into()),
                running: inventory.running.into_iter().map(Into::into).collect(),
                unclean: inventory.unclean.into_iter().map(Into::into).collect(),
                is_preparing: inventory.is_preparing,
                more: false,
            }),
            Up::Heartbeat(Heartbeat { number, rss_bytes, demands, complete_at_ms }) => {
                let demand = |(route, Demand { used, live, has_waited, has_live_waited }): (RouteName, Demand)| {
                    (route.into(), v1::Demand { used, live, has_waited, has_live_waited })
                };
                FromWorker::Heartbeat(v1::Heartbeat {
                    number,
                    rss_bytes,
                    demands: demands.into_iter().map(demand).collect(),
                    complete: Some(v1::CompleteTimes {
                        at_ms: complete_at_ms.into_iter().map(|(route, at_ms)| (route.into(), at_ms)).collect(),
                    }),
                })
            }
            Up::Progress(partitions) => FromWorker::Progress(v1::ProgressReport {
                partitions: partitions.into_iter().map(Into::into).collect(),
            }),
            Up::Draining => FromWorker::Draining(v1::Draining {}),
        };
        Self { message: Some(message) }
    }
}

impl TryFrom<v1::WorkerMessage> for Up {
    type Error = Malformed;

    fn try_from(from: v1::WorkerMessage) -> Result<Self, Malformed> {
        Ok(match from.message.ok_or_else(|| Malformed::missing("message"))? {
            FromWorker::Hello(hello) => Self::Hello(Hello {
                worker: name("worker", &hello.worker)?,
                session: name("session", &hello.session)?,
                address: hello.address,
                software: hello.software,
                weight: weight(hello.weight)?,
                pool: given("pool", &hello.pool)?.unwrap_or_default(),
                rack: given("rack", &hello.rack)?,
                fleet: given("fleet", &hello.fleet)?,
            }),
            FromWorker::Inventory(inventory) => Self::Inventory(Inventory {
                applied: inventory.applied.ok_or_else(|| Malformed::missing("applied"))?.into(),
                running: inventory.running.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
                unclean: inventory.unclean.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
                is_preparing: inventory.is_preparing,
            }),
            FromWorker::Heartbeat(v1::Heartbeat { number, rss_bytes, demands, complete }) => {
                let demand = |v1::Demand { used, live, has_waited, has_live_waited }| Demand {
                    used,
                    live,
                    has_waited,
                    has_live_waited,
                };
                let demands = by_route("demands", demands, demand)?;
                let complete_at_ms = by_route("complete", complete.unwrap_or_default().at_ms, |at_ms| at_ms)?;
                Self::Heartbeat(Heartbeat { number, rss_bytes, demands, complete_at_ms })
            }
            FromWorker::Progress(report) => {
                Self::Progress(report.partitions.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?)
            }
            FromWorker::Draining(v1::Draining {}) => Self::Draining,
        })
    }
}

impl From<Down> for v1::LeaderMessage {
    fn from(from: Down) -> Self {
        let message = match from {
            Down::Snapshot(snapshot) => FromLeader::Snapshot(snapshot.as_ref().into()),
            Down::Renewed(Renewal { heartbeat, every, progress_every, lease, controllers, shares, sent_ms }) => {
                FromLeader::Renewed(v1::Renewed {
                    heartbeat,
                    every_ms: millis(every),
                    progress_every_ms: millis(progress_every),
                    lease_ms: millis(lease),
                    controllers,
                    shares: shares.into_iter().map(|(route, share)| (route.into(), share)).collect(),
                    sent_ms: Some(sent_ms),
                })
            }
            Down::Refused(Refusal { kind, lease, text }) => {
                let kind = v1::RefusalKind::from(kind).into();
                FromLeader::Refused(v1::Refused { kind, text, lease_ms: millis(lease) })
            }
        };
        Self { message: Some(message) }
    }
}

impl TryFrom<v1::LeaderMessage> for Down {
    type Error = Malformed;

    fn try_from(from: v1::LeaderMessage) -> Result<Self, Malformed> {
        Ok(match from.message.ok_or_else(|| Malformed::missing("message"))? {
            FromLeader::Snapshot(snapshot) => Self::Snapshot(Arc::new(snapshot.try_into()?)),
            FromLeader::Renewed(renewed) => Self::Renewed(Renewal {
                heartbeat: renewed.heartbeat,
                every: span("every_ms", renewed.every_ms)?,
                progress_every: span("progress_every_ms", renewed.progress_every_ms)?,
                lease: span("lease_ms", renewed.lease_ms)?,
                controllers: renewed.controllers,
                shares: by_route("shares", renewed.shares, |share| share)?,
                sent_ms: renewed.sent_ms.unwrap_or_default(),
            }),
            FromLeader::Refused(refused) => Self::Refused(Refusal {
                kind: refused.kind().into(),
                lease: Duration::from_millis(refused.lease_ms),
                text: refused.text,
            }),
        })
    }
}

impl From<RefusalKind> for v1::RefusalKind {
    fn from(from: RefusalKind) -> Self {
        match from {
            RefusalKind::InUse => Self::InUse,
            RefusalKind::SessionEnded => Self::SessionEnded,
            RefusalKind::Fatal => Self::Fatal,
            RefusalKind::OtherFleet => Self::OtherFleet,
        }
    }
}

impl From<v1::RefusalKind> for RefusalKind {
    /// An unknown kind is fatal.
    fn from(from: v1::RefusalKind) -> Self {
        match from {
            v1::RefusalKind::InUse => Self::InUse,
            v1::RefusalKind::SessionEnded => Self::SessionEnded,
            v1::RefusalKind::OtherFleet => Self::OtherFleet,
            v1::RefusalKind::Fatal | v1::RefusalKind::Unspecified => Self::Fatal,
        }
    }
}

impl From<Running> for v1::Running {
    fn from(from: Running) -> Self {
        let (phase, reason) = match from.phase {
            Phase::Claiming => (v1::Phase::Claiming, None),
            Phase::Copying => (v1::Phase::Copying, None),
            Phase::Held(reason) => (v1::Phase::Held, Some((*reason).into())),
            Phase::Draining => (v1::Phase::Draining, None),
        };
        Self { partition: Some(from.partition.into()), epoch: from.epoch.0, phase: phase.into(), reason }
    }
}

impl TryFrom<v1::Running> for Running {
    type Error = Malformed;

    fn try_from(from: v1::Running) -> Result<Self, Malformed> {
        let phase = match from.phase() {
            v1::Phase::Claiming => Phase::Claiming,
            v1::Phase::Copying => Phase::Copying,
            v1::Phase::Held => Phase::held(from.reason.ok_or_else(|| Malformed::missing("reason"))?.into()),
            v1::Phase::Draining => Phase::Draining,
            v1::Phase::Unspecified => return Err(Malformed::missing("phase")),
        };
        Ok(Self { partition: required("partition", from.partition)?, epoch: Epoch(from.epoch), phase })
    }
}

impl From<UncleanRelease> for v1::UncleanRelease {
    fn from(from: UncleanRelease) -> Self {
        Self { partition: Some(from.partition.into()), epoch: from.epoch.0 }
    }
}

impl TryFrom<v1::UncleanRelease> for UncleanRelease {
    type Error = Malformed;

    fn try_from(from: v1::UncleanRelease) -> Result<Self, Malformed> {
        Ok(Self { partition: required("partition", from.partition)?, epoch: Epoch(from.epoch) })
    }
}

impl From<Progress> for v1::Progress {
    fn from(from: Progress) -> Self {
        let number = |offset: Option<NextOffset>| offset.map(|offset| offset.0);
        let incident = |Incident { records, at_ms }| v1::Incident { records, at_ms };
        Self {
            partition: Some(from.partition.into()),
            epoch: from.epoch.0,
            next_offset: number(from.next_offset),
            stored_offset: number(from.stored_offset),
            source_end: number(from.source_end),
            source_high_watermark: number(from.source_high_watermark),
            source_silent: from.source_silent,
            source_throttled: from.source_throttled,
            target_throttled: from.target_throttled,
            transaction_since_ms: from.transaction_since_ms,
            lag_time_ms: millis(from.lag_time),
            records: from.records,
            bytes: from.bytes,
            copied_again: from.copied_again.unwrap_or_default(),
            foreign: from.foreign.map(incident),
            lost: from.lost.map(incident),
            trail: from.offset_syncs.map(OffsetSyncs::to_text).unwrap_or_default(),
            offsets_to_fill: from.offsets_to_fill,
            gaps_too_slow: from.gaps_too_slow,
            offsets_event: from.offsets_event.unwrap_or_default(),
            schema_ids: from.schema_ids.map(|ids| v1::WrittenIds::from(*ids)),
        }
    }
}

impl TryFrom<v1::Progress> for Progress {
    type Error = Malformed;

    fn try_from(from: v1::Progress) -> Result<Self, Malformed> {
        let incident = |v1::Incident { records, at_ms }| Incident { records, at_ms };
        Ok(Self {
            partition: required("partition", from.partition)?,
            epoch: Epoch(from.epoch),
            next_offset: from.next_offset.map(NextOffset),
            stored_offset: from.stored_offset.map(NextOffset),
            source_end: from.source_end.map(NextOffset),
            source_high_watermark: from.source_high_watermark.map(NextOffset),
            source_silent: from.source_silent,
            source_throttled: from.source_throttled,
            target_throttled: from.target_throttled,
            transaction_since_ms: from.transaction_since_ms,
            lag_time: Duration::from_millis(from.lag_time_ms),
            records: from.records,
            bytes: from.bytes,
            copied_again: Some(from.copied_again).filter(|text| !text.is_empty()),
            repeated: 0,
            dropped: None,
            foreign: from.foreign.map(incident),
            lost: from.lost.map(incident),
            offset_syncs: OffsetSyncs::parse(&from.trail),
            offsets_to_fill: from.offsets_to_fill,
            gaps_too_slow: from.gaps_too_slow,
            offsets_event: Some(from.offsets_event).filter(|text| !text.is_empty()),
            schema_ids: from.schema_ids.map(WrittenIds::try_from).transpose()?.map(Box::new),
        })
    }
}

impl From<WrittenIds> for v1::WrittenIds {
    fn from(from: WrittenIds) -> Self {
        let pairs = from.until.into_iter().map(|(pair, until)| v1::WrittenPair {
            is_key: pair.field == Field::Key,
            source: pair.source.to_bytes(),
            target: pair.target.to_bytes(),
            until,
        });
        Self {
            target_topic_id: from.target_topic_id.0.as_bytes().to_vec(),
            pairs: pairs.collect(),
            passed_keys: from.passed_keys.ranges().as_flattened().to_vec(),
        }
    }
}

impl TryFrom<v1::WrittenIds> for WrittenIds {
    type Error = Malformed;

    fn try_from(from: v1::WrittenIds) -> Result<Self, Malformed> {
        let id = |bytes: &[u8]| SchemaId::from_bytes(bytes).map_err(|error| Malformed::new("pairs", error.to_string()));
        let mut until = BTreeMap::new();
        for pair in &from.pairs {
            let field = if pair.is_key { Field::Key } else { Field::Value };
            until.insert(IdPair { field, source: id(&pair.source)?, target: id(&pair.target)? }, pair.until);
        }
        let passed_keys = IdRanges::of(from.passed_keys.as_chunks::<2>().0);
        Ok(Self { target_topic_id: topic_id("target_topic_id", &from.target_topic_id)?, until, passed_keys })
    }
}

/// The maximum duration in a message. A longer one could overflow when it is added to a clock.
const SPAN_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// Converts an interval or a timeout.
fn span(field: &'static str, millis: u64) -> Result<Duration, Malformed> {
    match millis {
        1..=SPAN_MS_MAX => Ok(Duration::from_millis(millis)),
        _ => Err(Malformed::new(field, format!("{millis} ms is not between 1 ms and a day"))),
    }
}

/// Parses an optional name.
fn given<T: FromStr<Err = InvalidName>>(field: &'static str, value: &str) -> Result<Option<T>, Malformed> {
    if value.is_empty() { Ok(None) } else { name(field, value).map(Some) }
}

fn by_route<T, U>(
    field: &'static str,
    values: impl IntoIterator<Item = (String, T)>,
    convert: impl Fn(T) -> U,
) -> Result<BTreeMap<RouteName, U>, Malformed> {
    values.into_iter().map(|(route, value)| Ok((name(field, &route)?, convert(value)))).collect()
}

fn weight(number: u32) -> Result<Weight, Malformed> {
    match number {
        0 => Ok(Weight::default()),
        _ => Weight::try_from(number).map_err(|error| Malformed::new("weight", error)),
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
