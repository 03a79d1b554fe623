//! Reads the stored offsets of a route and the ends of the source's partitions. Blocks, so it runs outside of the runtime's
//! threads.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::identity::StoredOffset;
use common::ids::{Partition, TopicName, TopicPartition};
use common::lag::{Basis, Lag};
use common::offsets::{NextOffset, StartPosition};
use common::reason::{Reason, Side};
use kafka::client::admin::{ClusterAdmin, OffsetQuery};
use kafka::client::offsets::GroupStore;
use kafka::error::{Error, ErrorKind};

use super::RouteLags;
use super::unreported::{LagQuery, Listing, Unreported};
use crate::leader::clusters::ClusterAccess;
use crate::leader::topics::NameMatcher;

/// The number of partitions in one request.
const PARTITIONS_MAX: usize = 1_000;

/// The clients for the source.
pub(super) struct Clients {
    source: Arc<dyn ClusterAdmin>,
    offsets: GroupStore,
}

impl Clients {
    /// Connects in the background.
    pub fn new(access: &dyn ClusterAccess, query: &LagQuery) -> Result<Self, Error> {
        Ok(Self { source: access.admin(&query.source)?, offsets: access.offsets(&query.source, &query.group)? })
    }
}

/// Reads the lag once. An error means that nothing was read.
pub(super) fn read(query: &LagQuery, clients: &mut Clients) -> Result<RouteLags, Error> {
    let beyond = match &query.listing {
        Some(listing) => Some(topics_beyond(listing, query, clients)?),
        None => None,
    };
    let lags = lags(&query.partitions, query, clients)?;
    let partitions = query.partitions.iter().map(|unreported| unreported.partition.clone()).zip(lags).collect();
    Ok(RouteLags { partitions, beyond, ..RouteLags::default() })
}

/// The lag of the partitions that the source has and the table does not, by topic.
fn topics_beyond(
    listing: &Listing,
    query: &LagQuery,
    clients: &mut Clients,
) -> Result<BTreeMap<TopicName, Lag>, Error> {
    let matcher = NameMatcher::new(&listing.filter).map_err(|error| Error::new(ErrorKind::Config, error))?;
    let mut partitions = Vec::new();
    for (topic, count) in clients.source.topics()? {
        let known = listing.known.get(&topic);
        if listing.removed.contains(&topic) || (known.is_none() && !matcher.matches(&topic)) {
            continue;
        }
        let (first, start) = known.copied().unwrap_or_default();
        partitions.extend((first..count).map(|partition| Unreported {
            partition: TopicPartition::new(topic.clone(), Partition(partition)),
            identity: listing.identity.clone(),
            noted: None,
            start: start.or(listing.start),
        }));
    }
    let mut topics = BTreeMap::new();
    for (Unreported { partition, .. }, lag) in partitions.iter().zip(lags(&partitions, query, clients)?) {
        let sum = topics.entry(partition.topic.clone()).or_insert(Lag::ZERO);
        *sum = *sum + lag;
    }
    Ok(topics)
}

/// The lag of each partition, in the same order.
fn lags(partitions: &[Unreported], query: &LagQuery, clients: &mut Clients) -> Result<Vec<Lag>, Error> {
    let mut lags = Vec::with_capacity(partitions.len());
    for partitions in partitions.chunks(PARTITIONS_MAX) {
        let places: Vec<TopicPartition> = partitions.iter().map(|unreported| unreported.partition.clone()).collect();
        let stored = clients.offsets.read(&places)?.into_iter();
        let stored = stored.map(|offset| {
            offset.map(|offset| StoredOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata))
        });
        let nexts: Vec<Next> = partitions.iter().zip(stored).map(|(one, stored)| next(one, query, stored)).collect();
        let mut queries = Vec::new();
        for (place, next) in places.iter().zip(&nexts) {
            queries.push((place.clone(), OffsetQuery::HighWatermark));
            if let Next::Ask(offset_query) = next {
                queries.push((place.clone(), *offset_query));
            }
        }
        let mut answers = clients.source.offsets(&queries)?.into_iter().map(Result::ok);
        lags.extend(nexts.into_iter().map(|next| {
            let end = answers.next().flatten();
            let next = match next {
                Next::At(next) => Some(next),
                Next::Ask(_) => answers.next().flatten(),
                Next::Unknown => None,
            };
            next.zip(end).map_or(Lag::UNKNOWN, |(next, end)| Lag::new(next.lag_to(end), Basis::Current))
        }));
    }
    Ok(lags)
}

/// The first record of a partition that is not at the target.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Next {
    At(NextOffset),
    Ask(OffsetQuery),
    Unknown,
}

/// Where a worker would continue. Decides as a claim does, except for cases that need an operator.
fn next(unreported: &Unreported, query: &LagQuery, stored: Option<StoredOffset>) -> Next {
    let Unreported { identity, noted, start, .. } = unreported;
    let Some(StoredOffset { position, stored_by, .. }) = stored else {
        return match noted.map(StartPosition::Offset).or(*start) {
            Some(StartPosition::Offset(offset)) => Next::At(offset),
            Some(StartPosition::Earliest) => Next::Ask(OffsetQuery::Earliest),
            Some(StartPosition::Time(ms)) => Next::Ask(OffsetQuery::Time(ms)),
            // The end of the partition when a worker claims it.
            Some(StartPosition::Latest) | None => Next::Unknown,
        };
    };
    match identity.mismatch(&stored_by, query.offsets_since) {
        // Nothing of the topic that has the name now was copied.
        Some(Reason::TopicRecreated { side: Side::Source, .. }) => Next::Ask(OffsetQuery::Earliest),
        Some(_) if !query.accept_foreign => Next::Unknown,
        _ => Next::At(position.next_offset),
    }
}
