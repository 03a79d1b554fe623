//! Reads the committed offsets of a route and the ends of the source's partitions. Blocks, so it runs outside of the runtime's
//! threads.

use std::collections::BTreeMap;

use common::continuation::{Continuation, StartPolicy, continuation};
use common::identity::CommittedOffset;
use common::ids::{Partition, TopicName, TopicPartition};
use common::lag::{Basis, Lag};
use common::offset_syncs::OffsetSyncs;
use common::offsets::{NextOffset, StartPosition};
use common::reason::{Reason, Side};
use kafka_core::client::admin::OffsetQuery;
use kafka_core::client::offsets::GroupOffset;
use kafka_core::error::{Error, ErrorKind};
use model::name_matcher::NameMatcher;

use super::results::RouteLags;
use super::unreported::{LagQuery, Listing, Unreported};
use crate::clusters::{Cluster, Expected};
use crate::observed::positions::Reached;

/// The result of one read.
pub(super) struct Found {
    pub lags: RouteLags,
    pub positions: Vec<(TopicPartition, Reached)>,
}

/// The offsets of one partition.
#[derive(Clone, Copy)]
struct Offsets {
    next: NextOffset,
    end: NextOffset,
    offset_syncs: Option<OffsetSyncs>,
}

/// What `read` will request.
pub(super) fn expect(query: &LagQuery, source: &mut Expected) {
    for Unreported { partition, .. } in &query.partitions {
        source.stored.insert((query.group.clone(), partition.clone()));
        source.partitions.insert(partition.clone());
    }
}

/// Reads the lag once. An error means that nothing was read.
pub(super) fn read(query: &LagQuery, source: &Cluster) -> Result<Found, Error> {
    let beyond = match &query.listing {
        Some(listing) => Some(topics_beyond(listing, query, source)?),
        None => None,
    };
    let mut found = Found { lags: RouteLags { beyond, ..RouteLags::default() }, positions: Vec::new() };
    for (unreported, offsets) in query.partitions.iter().zip(offsets(&query.partitions, query, source)?) {
        let TopicPartition { topic, partition } = &unreported.partition;
        // The new topic can have fewer partitions.
        let is_gone = unreported.is_recreated && source.topics()?.get(topic).is_none_or(|count| partition.0 >= *count);
        found.lags.partitions.insert(unreported.partition.clone(), if is_gone { Lag::ZERO } else { lag(offsets) });
        if let Some((epoch, Offsets { next, end, offset_syncs })) = unreported.checkpoint_epoch.zip(offsets) {
            let reached =
                Reached { epoch, next_offset: next, source_end: Some(end).into(), offset_syncs, offsets_to_fill: 0 };
            found.positions.push((unreported.partition.clone(), reached));
        }
    }
    Ok(found)
}

fn lag(offsets: Option<Offsets>) -> Lag {
    offsets.map_or(Lag::UNKNOWN, |offsets| Lag::new(offsets.next.lag_to(offsets.end), Basis::Current))
}

/// The lag of the partitions that the source has and the table does not, by topic.
fn topics_beyond(listing: &Listing, query: &LagQuery, source: &Cluster) -> Result<BTreeMap<TopicName, Lag>, Error> {
    let matcher = NameMatcher::new(&listing.filter).map_err(|error| Error::new(ErrorKind::Config, error))?;
    let mut partitions = Vec::new();
    for (topic, &count) in source.topics()? {
        let known = listing.known.get(topic);
        if listing.removed.contains(topic) || (known.is_none() && !matcher.always_matches(topic)) {
            continue;
        }
        let (first, start) = known.copied().unwrap_or_default();
        partitions.extend((first..count).map(|partition| Unreported {
            partition: TopicPartition::new(topic.clone(), Partition(partition)),
            is_recreated: false,
            checkpoint_epoch: None,
            identity: listing.identity.clone(),
            noted: None,
            start: start.or(listing.start),
        }));
    }
    let mut topics = BTreeMap::new();
    for (Unreported { partition, .. }, offsets) in partitions.iter().zip(offsets(&partitions, query, source)?) {
        let sum = topics.entry(partition.topic.clone()).or_insert(Lag::ZERO);
        *sum = *sum + lag(offsets);
    }
    Ok(topics)
}

/// The offsets of each partition, in the same order. `None` if they are unknown.
fn offsets(unreported: &[Unreported], query: &LagQuery, source: &Cluster) -> Result<Vec<Option<Offsets>>, Error> {
    let partitions: Vec<TopicPartition> = unreported.iter().map(|one| one.partition.clone()).collect();
    let keys: Vec<_> = partitions.iter().map(|partition| (query.group.clone(), partition.clone())).collect();
    let parse = |offset: GroupOffset| CommittedOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata);
    let mut nexts = Vec::new();
    let mut lookups = BTreeMap::<OffsetQuery, Vec<TopicPartition>>::new();
    for (one, stored) in unreported.iter().zip(source.stored(&keys)?) {
        let next = next(one, query, stored?.map(parse));
        if let Next::LookUp(lookup) = next {
            lookups.entry(lookup).or_default().push(one.partition.clone());
        }
        nexts.push(next);
    }
    let mut looked_up = BTreeMap::new();
    for (lookup, partitions) in lookups {
        looked_up.insert(lookup, source.admin().partition_offsets(&partitions, lookup)?.into_iter());
    }
    let offsets = |(next, end): (Next, Result<NextOffset, Error>)| {
        let (next, offset_syncs) = match next {
            Next::At(next, offset_syncs) => (next, offset_syncs),
            Next::LookUp(lookup) => (looked_up.get_mut(&lookup)?.next()?.ok()?, None),
            Next::Unknown => return None,
        };
        Some(Offsets { next, end: end.ok()?, offset_syncs })
    };
    Ok(nexts.into_iter().zip(source.ends(&partitions)?).map(offsets).collect())
}

/// The first record of a partition that is not at the target.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Next {
    At(NextOffset, Option<OffsetSyncs>),
    LookUp(OffsetQuery),
    Unknown,
}

/// Where a worker would continue.
fn next(unreported: &Unreported, query: &LagQuery, stored: Option<CommittedOffset>) -> Next {
    if unreported.is_recreated {
        return Next::LookUp(OffsetQuery::Earliest);
    }
    let policy = StartPolicy {
        // An unknown start and `Latest` both result in an unknown offset.
        start: unreported.start.unwrap_or(StartPosition::Latest),
        noted_offset: unreported.noted,
        offsets_since: query.offsets_since,
        accept_foreign: query.accept_foreign,
    };
    match continuation(stored.as_ref(), Some(&*unreported.identity), policy) {
        Ok(Continuation::At(position)) => Next::At(position.next_offset, stored.and_then(|offset| offset.offset_syncs)),
        Ok(Continuation::Earliest) => Next::LookUp(OffsetQuery::Earliest),
        Ok(Continuation::Time(timestamp_ms)) => Next::LookUp(OffsetQuery::Time(timestamp_ms)),
        // The partition waits for an operator, but its lag is known: no record of the new topic was copied.
        Err(Reason::TopicRecreated { side: Side::Source, .. }) => Next::LookUp(OffsetQuery::Earliest),
        Ok(Continuation::Latest) | Err(_) => Next::Unknown,
    }
}
