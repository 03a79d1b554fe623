//! Finds the rolling topics whose sources have more than copies after the position of their route.
//!
//! It reads two batches of a partition, however many copies have arrived: if the first and the last one have the same
//! producer id, and their sequences are as far apart as their offsets, nothing else is between them. Each other case
//! counts as a write, and passes once the route has got past it.

use std::collections::BTreeSet;

use common::batch_filter::BatchFilter;
use common::config::ClusterConfig;
use common::ids::{RouteName, TopicName, TopicPartition};
use kafka_core::batch::Header;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::error::Error;
use leader::LeaderHandle;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::ClusterAccess;
use leader::clusters::probes::TIMEOUT;
use model::condition::{Code, Condition};
use model::switch::SourceWrites;

use crate::base::Server;
use crate::operations::batch_headers::{self, READ_TIMEOUT};

/// For a dry run. `None` if nothing was written.
pub async fn check(
    server: &Server,
    route: &RouteName,
    moving: &BTreeSet<TopicName>,
) -> Result<Option<Condition>, RequestError> {
    Ok(match find(server, route, moving).await? {
        Ok(topics) if topics.is_empty() => None,
        Ok(topics) => {
            let detail = "applications still write to the source, or have an open transaction there";
            Some(Condition::failed(Code::RecordsInFlight, detail, "").about_topics(&topics))
        }
        Err(error) => Some(Condition::unknown(Code::RecordsBehind, error)),
    })
}

/// `moving` is empty for the whole route.
pub async fn find(
    server: &Server,
    route: &RouteName,
    moving: &BTreeSet<TopicName>,
) -> Result<SourceWrites, RequestError> {
    let route = route.clone();
    let moving = moving.clone();
    let query = server.read_table(move |leading| Query::of(&leading.handle, &route, &moving)).await??;
    if query.positions.is_empty() {
        return Ok(Ok(query.incomplete));
    }
    let name = query.source.name.clone();
    Ok(query.run(server).await.map_err(|error| format!("reading the rolling topics of cluster {name}: {error}")))
}

struct Query {
    source: ClusterConfig,
    positions: Vec<Position>,
    /// The topics that may have records in partitions without a position.
    incomplete: BTreeSet<TopicName>,
}

struct Position {
    partition: TopicPartition,
    next_offset: i64,
    filter: BatchFilter,
}

impl Query {
    fn of(handle: &LeaderHandle, route: &RouteName, moving: &BTreeSet<TopicName>) -> Result<Self, RequestError> {
        let state = handle.state();
        let source = lookup::cluster(&state, &lookup::route(&state, route)?.settings.source)?;
        let deleted = state.deleted_topics(route);
        let mut query = Self { source, positions: Vec::new(), incomplete: BTreeSet::new() };
        for (name, topic) in state.switchable_topics(route) {
            let is_moving = moving.is_empty() || moving.contains(name);
            if !is_moving || state.rolling_role(route, name).is_none() || deleted.contains(name) {
                continue;
            }
            if topic.facts.is_none() || topic.extra_partitions.is_some() || topic.is_source_recreated() {
                query.incomplete.insert(name.clone());
                continue;
            }
            for (id, row) in state.partitions_of(route, name) {
                match handle.reached(id, row).zip(state.batch_filter(id, topic)) {
                    Some((reached, filter)) => {
                        query.positions.push(Position {
                            partition: id.source(),
                            next_offset: reached.next_offset.0,
                            filter,
                        });
                    }
                    None => _ = query.incomplete.insert(name.clone()),
                }
            }
        }
        Ok(query)
    }

    async fn run(self, server: &Server) -> Result<BTreeSet<TopicName>, Error> {
        let partitions = Vec::from_iter(self.positions.iter().map(|position| position.partition.clone()));
        let request = move |admin: &dyn ClusterAdmin| {
            let ends = admin.partition_offsets(&partitions, OffsetQuery::HighWatermark)?;
            ends.into_iter().map(|end| Ok(end?.0)).collect::<Result<Vec<i64>, Error>>()
        };
        let ends = server.probes.send(self.source.clone(), TIMEOUT, request).await?;
        let access = server.probes.access();
        server.probes.send(self.source.clone(), READ_TIMEOUT, move |_| self.written_topics(&*access, ends)).await
    }

    /// Blocks.
    fn written_topics(self, access: &dyn ClusterAccess, ends: Vec<i64>) -> Result<BTreeSet<TopicName>, Error> {
        let grown = Vec::from_iter(self.positions.iter().zip(ends).filter(|(at, end)| at.next_offset < *end));
        let firsts = grown.iter().map(|(at, _)| (&at.partition, at.next_offset));
        let lasts = grown.iter().map(|(at, end)| (&at.partition, end - 1));
        let headers = batch_headers::read(access, &self.source, &Vec::from_iter(firsts.chain(lasts)))?;
        let (firsts, lasts) = headers.split_at(grown.len());
        let mut written = self.incomplete;
        for ((at, _), (first, last)) in grown.iter().zip(firsts.iter().zip(lasts)) {
            if first.zip(*last).is_none_or(|(first, last)| !are_only_copies(&at.filter, &first, &last)) {
                written.insert(at.partition.topic.clone());
            }
        }
        Ok(written)
    }
}

fn are_only_copies(filter: &BatchFilter, first: &Header, last: &Header) -> bool {
    let sequences = last.base_sequence.wrapping_sub(first.base_sequence) & i32::MAX;
    filter.leaves_out(first.producer, first.base_offset)
        && last.producer == first.producer
        && i64::from(sequences) == last.base_offset - first.base_offset
}

#[cfg(test)]
mod tests {
    use kafka_core::batch::{Builder, Codec, RawRecord};

    use super::*;

    const COPY: i64 = 1 << 62;

    fn header(producer: i64, base_offset: i64, base_sequence: i32) -> Header {
        let mut builder = Builder::new(Codec::None);
        builder.push(&RawRecord { offset: 0, timestamp_ms: 0, body: &[1, 1, 0] });
        Header { producer, base_offset, base_sequence, ..builder.finish(0, 0).unwrap().header }
    }

    #[test]
    fn one_record_before_between_or_after_the_copies_is_found() {
        let filter = BatchFilter { producers: [COPY].into(), ..BatchFilter::default() };
        for (first, last, expected) in [
            (header(COPY, 100, 7), header(COPY, 100, 7), true),
            (header(COPY, 100, 7), header(COPY, 150, 57), true),
            (header(COPY, 100, i32::MAX), header(COPY, 102, 1), true),
            (header(COPY, 100, 7), header(COPY, 151, 57), false),
            (header(COPY, 100, 7), header(3, 150, 57), false),
            (header(3, 100, 7), header(COPY, 150, 57), false),
            (header(3, 100, 7), header(3, 150, 57), false),
        ] {
            assert_eq!(are_only_copies(&filter, &first, &last), expected, "{first:?} {last:?}");
        }
    }
}
