//! Sends requests about groups to their coordinators: to all brokers at once, and for many groups in one round trip.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;
use std::{mem, slice, thread};

use common::backoff::Backoff;
use kafka_core::error::Error;
use kafka_protocol::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::Request;
use tokio::time::Instant;

use super::pool::{Broker, Pool, Reply, is_unreachable};
use super::responses::{check_code, deadline_after, in_order, omitted_error, str_bytes};
use crate::wire::messages::Versioned;

/// The backoff before a retry when a coordinator is loading or has moved.
pub(super) const BACKOFF: Backoff = Backoff::from_millis(20, 200);
/// How long a call retries its failed queries once others have succeeded.
const PARTIAL_RETRY_MAX: Duration = Duration::from_secs(1);
/// The maximum number of groups in one request.
const GROUPS_MAX: usize = 200;
/// The maximum number of connections that one call uses to one broker.
const CONNECTIONS_MAX: usize = 8;

/// A request about one group.
pub(super) trait Query {
    type Request: Versioned;
    type Output: Clone;
    /// What the request does to the group, for error messages.
    const ACTION: &'static str;
    /// The ACL operation that the request needs.
    const ACL_OPERATION: &'static str;
    /// The first version in which a request has many groups. In earlier ones, each query is a request.
    const FIRST_BATCHED_VERSION: i16 = i16::MAX;
    /// More queries than this are spread over connections. A broker serves the requests of a connection one by one.
    const QUERIES_PER_CONNECTION: usize = GROUPS_MAX;
    /// The `key_type` of FindCoordinator. The default, 0, is a group id. `group` returns the key.
    const KEY_TYPE: i8 = 0;

    fn group(&self) -> &str;

    fn request(queries: &[&Self], version: i16) -> Self::Request;

    /// Returns one result for each query.
    fn results(
        queries: &[&Self],
        response: <Self::Request as Request>::Response,
        version: i16,
    ) -> Vec<Result<Self::Output, Error>>;
}

/// The outer error means that no response was received. The inner result is from the broker's response.
type Attempt<T> = Result<Result<T, Error>, Error>;

/// Sends each query to its group's coordinator, and retries while that is loading or has moved. A broker that fails
/// affects only its own groups.
pub(super) fn query_all<Q: Query>(pool: &Pool, queries: &[Q], deadline: Instant) -> Vec<Result<Q::Output, Error>> {
    let mut partial_deadline = None;
    let mut results = vec![Err(omitted_error()); queries.len()];
    let mut pending: Vec<usize> = (0..queries.len()).collect();
    for retries in 0.. {
        let attempts = attempt(pool, &Vec::from_iter(pending.iter().map(|index| &queries[*index])), deadline);
        for (index, attempt) in mem::take(&mut pending).into_iter().zip(attempts) {
            // A cached coordinator may be gone, so the first connection error is retried. A broker that fails after a
            // new lookup is down.
            let group = queries[index].group();
            let may_retry = attempt.is_ok() || retries == 0;
            let with_context = |error: Error| {
                error.context(format_args!("{} group {group}", Q::ACTION)).with_acl_hint(Q::ACL_OPERATION)
            };
            results[index] = attempt.and_then(|result| result.map_err(with_context));
            if is_unreachable(&results[index]) {
                pool.coordinators.lock().remove(group);
                if may_retry {
                    pending.push(index);
                }
            }
        }
        let backoff = BACKOFF.delay(retries);
        let partial_deadline = *partial_deadline.get_or_insert_with(|| deadline.min(deadline_after(PARTIAL_RETRY_MAX)));
        let retry_deadline = if results.iter().any(Result::is_ok) { partial_deadline } else { deadline };
        if pending.is_empty() || deadline_after(2 * backoff) > retry_deadline {
            break;
        }
        pool.prefer_another_broker();
        thread::sleep(backoff);
    }
    results
}

/// Like `query_all`, for a single query.
pub(super) fn query_one<Q: Query>(pool: &Pool, query: Q, deadline: Instant) -> Result<Q::Output, Error> {
    query_all(pool, slice::from_ref(&query), deadline).remove(0)
}

fn attempt<Q: Query>(pool: &Pool, queries: &[&Q], deadline: Instant) -> Vec<Attempt<Q::Output>> {
    let coordinators =
        find_coordinators(pool, Q::KEY_TYPE, queries.iter().map(|query| query.group()).collect(), deadline);
    let mut attempts = Vec::with_capacity(queries.len());
    let mut by_broker = BTreeMap::<&Broker, Vec<(usize, &Q)>>::new();
    for (index, query) in queries.iter().enumerate() {
        match &coordinators[query.group()] {
            Ok(Ok(broker)) => by_broker.entry(broker).or_default().push((index, query)),
            Ok(Err(error)) => attempts.push((index, Ok(Err(error.clone())))),
            Err(error) => attempts.push((index, Err(error.clone()))),
        }
    }
    let mut calls = Vec::new();
    for (broker, queries) in &by_broker {
        let chunks = queries.chunks(queries.len().div_ceil(CONNECTIONS_MAX).max(Q::QUERIES_PER_CONNECTION));
        calls.extend(chunks.map(|chunk| (Some(*broker), chunk.iter().map(|(_, query)| *query).collect())));
    }
    attempts.extend(by_broker.values().flatten().map(|(index, _)| *index).zip(send(pool, &calls, deadline)));
    attempts.sort_by_key(|(index, _)| *index);
    attempts.into_iter().map(|(_, attempt)| attempt).collect()
}

/// Returns the coordinator of each group. Looks up those that are not cached.
fn find_coordinators<'a>(
    pool: &Pool,
    key_type: i8,
    groups: BTreeSet<&'a str>,
    deadline: Instant,
) -> BTreeMap<&'a str, Attempt<Broker>> {
    let mut coordinators = BTreeMap::new();
    let mut uncached = Vec::new();
    for group in groups {
        match pool.coordinators.lock().get(group) {
            Some(broker) => {
                coordinators.insert(group, Ok(Ok(broker.clone())));
            }
            None => uncached.push(FindCoordinator { key: group, key_type }),
        }
    }
    if !uncached.is_empty() {
        for (find, attempt) in uncached.iter().zip(send(pool, &[(None, uncached.iter().collect())], deadline)) {
            if let Ok(Ok(broker)) = &attempt {
                pool.coordinators.lock().insert(find.key.to_owned(), broker.clone());
            }
            coordinators.insert(find.key, attempt);
        }
    }
    coordinators
}

/// Sends each list of queries over one connection. Returns the results of all queries, in order.
fn send<Q: Query>(pool: &Pool, calls: &[(Option<&Broker>, Vec<&Q>)], deadline: Instant) -> Vec<Attempt<Q::Output>> {
    let queries_per_request = |version| if version >= Q::FIRST_BATCHED_VERSION { GROUPS_MAX } else { 1 };
    let requests = calls.iter().map(|(broker, queries)| {
        let build = move |version| {
            queries.chunks(queries_per_request(version)).map(|chunk| Q::request(chunk, version)).collect()
        };
        (*broker, build)
    });
    let mut attempts = Vec::new();
    for ((_, queries), outcome) in calls.iter().zip(pool.request_each(requests, deadline)) {
        match outcome {
            Ok(Reply { responses, version }) => {
                let chunks = queries.chunks(queries_per_request(version)).zip(responses);
                attempts.extend(chunks.flat_map(|(chunk, response)| Q::results(chunk, response, version)).map(Ok));
            }
            Err(error) => attempts.extend(queries.iter().map(|_| Err(error.clone()))),
        }
    }
    attempts
}

/// A query for the coordinator of a group.
struct FindCoordinator<'a> {
    key: &'a str,
    key_type: i8,
}

impl Versioned for FindCoordinatorRequest {
    const SUPPORTED_VERSIONS: RangeInclusive<i16> = 0..=6;
}

impl Query for FindCoordinator<'_> {
    type Request = FindCoordinatorRequest;
    type Output = Broker;
    const ACTION: &'static str = "finding the coordinator of";
    const ACL_OPERATION: &'static str = "Describe";
    const FIRST_BATCHED_VERSION: i16 = 4;

    fn group(&self) -> &str {
        self.key
    }

    fn request(queries: &[&Self], version: i16) -> Self::Request {
        let request = Self::Request::default().with_key_type(queries[0].key_type);
        if version >= Self::FIRST_BATCHED_VERSION {
            request.with_coordinator_keys(queries.iter().map(|find| str_bytes(find.key)).collect())
        } else {
            request.with_key(str_bytes(queries[0].key))
        }
    }

    fn results(queries: &[&Self], response: FindCoordinatorResponse, version: i16) -> Vec<Result<Broker, Error>> {
        let broker = |code, id, host, port| check_code(code).map(|()| Broker::new(id, host, port));
        if version < Self::FIRST_BATCHED_VERSION {
            return vec![broker(response.error_code, response.node_id, &response.host, response.port)];
        }
        let coordinators = response.coordinators.iter();
        let coordinators = coordinators
            .map(|entry| (entry.key.as_str(), broker(entry.error_code, entry.node_id, &entry.host, entry.port)));
        in_order(queries.iter().map(|find| find.key), coordinators)
    }
}
