//! What `--consistent on` means for adding, changing, planning and removing a route.

use std::collections::{BTreeMap, BTreeSet};

use common::config::RouteSettings;
use common::ids::{Partition, RouteName, TopicName, TopicPartition};
use common::offset_syncs::is_computed;
use common::plural::listed;
use common::route_options::{OnPurge, Provenance, RouteOptions, Schemas};
use kafka_core::batch::Header;
use kafka_core::client::admin::{ClusterAdmin, OffsetQuery};
use kafka_core::error::ErrorKind;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::clusters::probes::TIMEOUT;
use leader::routes::topics::view::RouteView;
use model::condition::{Code, Condition};

use crate::base::Server;
use crate::operations::batch_headers;

/// A plan reads the last batch of the first partition of so many topics.
const SAMPLES_MAX: usize = 100;

/// Refuses the options with which a failover could not complete the copies from the journal.
pub fn check_options(options: &RouteOptions) -> Result<(), RequestError> {
    match conflict(options).filter(|_| options.consistent) {
        Some(other) => {
            Err(RequestError::Invalid(format!("--consistent on does not work with {other}; leave out one of the two")))
        }
        None => Ok(()),
    }
}

fn conflict(options: &RouteOptions) -> Option<&'static str> {
    let conflicts = [
        (options.keeps_offsets(), "--offsets identical: a failover leaves unfinished transactions out"),
        (!options.record_filter().is_empty(), "a record filter (--keep-…, --drop-…): it would tear transactions"),
        (options.schemas == Schemas::Translate, "--schemas translate: a failover appends records unchanged"),
        (options.provenance == Provenance::Header, "--provenance header: such a route has no failover"),
        (options.on_purge == OnPurge::Delete, "--on-purge delete: groups may need the purged records after a failover"),
    ];
    conflicts.into_iter().find_map(|(is_set, text)| is_set.then_some(text))
}

/// Deletes the journal of a route that had these settings. Returns a note, unless there was none.
pub async fn delete_journal(server: &Server, route: &RouteName, settings: &RouteSettings) -> Option<String> {
    if !settings.options.consistent {
        return None;
    }
    let (topic, target) = {
        let handle = server.leading().await.ok()?.handle;
        let state = handle.state();
        (TopicName::journal(state.fleet(), route), lookup::cluster(&state, &settings.target).ok()?)
    };
    let name = topic.clone();
    match server.probes.send(target, TIMEOUT, move |admin| admin.delete_topic(&name)).await {
        Ok(()) => Some("the journal is deleted; only the source can give the route a new consistent point".to_owned()),
        Err(error) if error.kind == ErrorKind::UnknownTopic => None,
        Err(error) => {
            Some(format!("the journal remains at cluster {} ({error}); delete topic {topic} there", settings.target))
        }
    }
}

/// The row of a plan that names the option, if the route could have it and its topics are written in transactions.
pub async fn advice(server: &Server, view: &RouteView, topics: &BTreeMap<TopicName, TopicName>) -> Option<Condition> {
    let settings = &view.settings;
    if settings.options.consistent || settings.groups.is_none() || conflict(&settings.options).is_some() {
        return None;
    }
    let samples = topics.keys().take(SAMPLES_MAX).map(|topic| TopicPartition::new(topic.clone(), Partition(0)));
    let samples = Vec::from_iter(samples);
    let (access, source) = (server.probes.access(), view.clusters().source);
    let read = server.probes.send(source.clone(), TIMEOUT, move |admin: &dyn ClusterAdmin| {
        let ends = samples.iter().zip(admin.partition_offsets(&samples, OffsetQuery::HighWatermark)?);
        let lasts =
            Vec::from_iter(ends.filter_map(|(partition, end)| Some((partition, (0..end.ok()?.0).next_back()?))));
        let headers = lasts.iter().zip(batch_headers::read(&*access, &source, &lasts)?);
        // The markers of a route with identical offsets have computed producer ids.
        let is_of_application = |header: Header| header.is_transactional() && !is_computed(header.producer);
        let found = headers.filter(|(_, header)| header.is_some_and(is_of_application));
        Ok(BTreeSet::from_iter(found.map(|((partition, _), _)| partition.topic.clone())))
    });
    let transactional = read.await.ok().filter(|topics| !topics.is_empty())?;
    let detail = format!("a failover can tear the transactions in {}, and repeat their output", listed(transactional));
    let remedy = "--consistent on prevents that; the route then runs on one worker, waits for its slowest partition, and \
                  lags by about two more round trips to the source";
    Some(Condition::failed(Code::TransactionsTorn, detail, remedy))
}
