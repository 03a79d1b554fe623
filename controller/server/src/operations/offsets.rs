//! Translates source offsets of a route for an operator.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::ids::{Partition, RouteName, RoutePartition, TopicName};
use kafka_core::client::reader::Cancellation;
use leader::base::errors::RequestError;
use leader::base::lookup;
use leader::routes::offset_lookup::{CopiedTopic, InexactReason, Lookup, LookupResult};
use logs::translation::flows::Flows;
use model::topology::Topology;
use proto::v1;

use crate::base::{Leadership, Server, parse};

const OFFSETS_MAX: usize = 100_000;
/// Short, because the source may be lost.
const TIMEOUT: Duration = Duration::from_secs(8);

pub async fn translate(
    server: &Server,
    request: v1::TranslateOffsetsRequest,
) -> Result<v1::TranslateOffsetsReply, RequestError> {
    if request.offsets.len() > OFFSETS_MAX {
        return Err(RequestError::Invalid(format!(
            "offsets: the limit is {OFFSETS_MAX}; send the rest in another request"
        )));
    }
    // With an empty request, a client finds out whether the leader knows this release's calls and options.
    if request == v1::TranslateOffsetsRequest::default() {
        return server.read_table(|_| v1::TranslateOffsetsReply::default()).await;
    }
    let route: RouteName = parse::name(&request.route)?;
    let other_writers = server.read_table(move |leading| other_writers(leading, &route)).await?;
    let (lookup, is_running) = server.read_table(move |leading| lookup(leading, &request)).await??;
    let lookup = Arc::new(lookup);
    let access = server.probes.access();
    let to_search = lookup.clone();
    let to_estimate = lookup.clone();
    let _cancel_on_drop = lookup.cancellation.on_drop();
    let target_access = access.clone();
    // At the same time, because a lost source uses up the timeout.
    let (found, estimated) = tokio::join!(
        server.probes.send_to_both(
            common::by_side::BySide { source: lookup.source.clone(), target: lookup.target.clone() },
            TIMEOUT,
            move |source, target| to_search.search(&*access, source, target)
        ),
        server.probes.send(lookup.target.clone(), TIMEOUT, move |target| to_estimate.estimate(&*target_access, target))
    );
    let estimated =
        estimated.map_err(|error| RequestError::Conflict(format!("cluster {}: {error}", lookup.target.name)));
    let (translated, source_error) = match found {
        Ok(translated) => (translated, None),
        Err(error) => (estimated?, Some(error)),
    };
    let may_improve = |inexact: &InexactReason| match &source_error {
        Some(error) => error.is_retryable(),
        None => inexact.may_end(is_running),
    };
    let row = |LookupResult { target, offset, inexact }| v1::TargetOffset {
        shared_with: other_writers.get(&target).cloned().unwrap_or_default(),
        topic: target.into(),
        offset: offset.get(),
        may_improve: inexact.as_ref().is_some_and(may_improve),
        inexact: inexact.map(|why| why.to_string()).unwrap_or_default(),
    };
    let source_trouble = source_error.as_ref().map(ToString::to_string).unwrap_or_default();
    Ok(v1::TranslateOffsetsReply { offsets: translated.into_iter().map(row).collect(), source_trouble })
}

/// The other routes with copies in each target topic.
fn other_writers(leading: &Leadership, route: &RouteName) -> BTreeMap<TopicName, Vec<String>> {
    let mut writers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let links = Topology::of(&leading.handle.state()).other_copies(route);
    for link in links {
        writers.entry(link.own.target.topic).or_default().push(link.other.route.to_string());
    }
    writers
}

/// Also returns whether all the topics are still being copied.
fn lookup(leading: &Leadership, request: &v1::TranslateOffsetsRequest) -> Result<(Lookup, bool), RequestError> {
    let name: RouteName = parse::name(&request.route)?;
    let state = leading.handle.state();
    let route = lookup::route(&state, &name)?;
    if route.settings.has_provenance() {
        return Err(RequestError::Conflict(format!(
            "route {name} has --provenance header, so the clusters have the records in different orders, and no offset corresponds"
        )));
    }
    leading.handle.prune_reached(&state);
    let mut offsets = Vec::new();
    let mut topics = BTreeMap::new();
    let mut reached = BTreeMap::new();
    let mut is_running = route.is_running();
    for &v1::SourceOffset { ref topic, partition, offset } in &request.offsets {
        let id = RoutePartition { route: name.clone(), topic: parse::name(topic)?, partition: Partition(partition) };
        if offset < 0 {
            return Err(RequestError::Invalid(format!(
                "partition {partition} of topic {topic}: offset {offset} is negative"
            )));
        }
        let row = state.topics().get(&(name.clone(), id.topic.clone()));
        let facts = row.and_then(|row| row.facts);
        let (Some(row), Some(facts), Some(partition_row)) = (row, facts, state.partitions().get(&id)) else {
            return Err(RequestError::NotFound(format!(
                "route {name} does not copy partition {partition} of topic {topic}"
            )));
        };
        is_running &= row.is_running();
        reached.extend(leading.handle.reached(&id, partition_row).map(|reached| (id.source(), reached)));
        offsets.push((id.source(), offset));
        topics.insert(id.topic, CopiedTopic { target_name: row.target.clone(), facts });
    }
    let source = lookup::cluster(&state, &route.settings.source)?;
    let target = lookup::cluster(&state, &route.settings.target)?;
    let flows = Flows::of(&state, &name);
    let cancellation = Cancellation::default();
    Ok((Lookup { source, target, offsets, topics, reached, flows, cancellation }, is_running))
}
