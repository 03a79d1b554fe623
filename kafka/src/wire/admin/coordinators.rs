//! Sends requests about groups to their coordinators: to all brokers at once, and for many groups in one round trip.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;
use std::{mem, slice, thread};

use common::backoff::Backoff;
use kafka_protocol::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::Request;
use tokio::time::Instant;

use super::answers::{after, check, in_order, left_out, text};
use super::pool::{Broker, Pool, is_unreachable};
use crate::error::Error;
use crate::wire::messages::Versioned;

/// The pause before a coordinator that starts or has moved is asked again.
pub(super) const BACKOFF: Backoff = Backoff::from_millis(20, 200);
/// How long a call repeats some of its queries, if others have their answers.
const PARTIAL_RETRY_MAX: Duration = Duration::from_secs(1);
/// The groups in one request.
const GROUPS_MAX: usize = 200;
/// The connections of one call to one broker.
const CONNECTIONS_MAX: usize = 8;

/// A request about one group.
pub(super) trait Query {
    type Request: Versioned;
    type Answer: Clone;
    /// For errors: what is done to the group, and the ACL operation that this needs.
    const ACTION: (&'static str, &'static str);
    /// The first version in which a request has many groups. In earlier ones, each query is a request.
    const BATCHED_SINCE: i16 = i16::MAX;
    /// More queries than this are spread over connections. A broker serves the requests of a connection one by one.
    const PER_CONNECTION: usize = GROUPS_MAX;
    /// The kind of coordinator, as in FindCoordinator. `group` returns its key.
    const KEY_TYPE: i8 = 0;

    fn group(&self) -> &str;

    fn request(queries: &[&Self], version: i16) -> Self::Request;

    /// One result for each query.
    fn answers(
        queries: &[&Self],
        response: <Self::Request as Request>::Response,
        version: i16,
    ) -> Vec<Result<Self::Answer, Error>>;
}

/// The result from a broker, or why none was received.
type Attempt<T> = Result<Result<T, Error>, Error>;

/// Asks the coordinator of each group, again while it starts or has moved. A broker that fails concerns only its groups.
pub(super) fn ask<Q: Query>(pool: &Pool, queries: &[Q], deadline: Instant) -> Vec<Result<Q::Answer, Error>> {
    let ((action, operation), mut partial_deadline) = (Q::ACTION, None);
    let mut results = vec![Err(left_out()); queries.len()];
    let mut open: Vec<usize> = (0..queries.len()).collect();
    for retries in 0.. {
        let attempts = attempt(pool, &Vec::from_iter(open.iter().map(|at| &queries[*at])), deadline);
        for (at, attempt) in mem::take(&mut open).into_iter().zip(attempts) {
            // A remembered coordinator may be gone. A broker that fails after a new lookup is down.
            let (group, may_repeat) = (queries[at].group(), attempt.is_ok() || retries == 0);
            let named = |error: Error| error.context(format_args!("{action} group {group}")).needing(operation);
            results[at] = attempt.and_then(|result| result.map_err(named));
            if is_unreachable(&results[at]) {
                pool.coordinators.lock().remove(group);
                open.extend(may_repeat.then_some(at));
            }
        }
        let pause = BACKOFF.delay(retries);
        let partial_deadline = *partial_deadline.get_or_insert_with(|| deadline.min(after(PARTIAL_RETRY_MAX)));
        let end = if results.iter().any(Result::is_ok) { partial_deadline } else { deadline };
        if open.is_empty() || after(2 * pause) > end {
            break;
        }
        pool.prefer_another_broker();
        thread::sleep(pause);
    }
    results
}

/// The same for one query.
pub(super) fn ask_one<Q: Query>(pool: &Pool, query: Q, deadline: Instant) -> Result<Q::Answer, Error> {
    ask(pool, slice::from_ref(&query), deadline).remove(0)
}

fn attempt<Q: Query>(pool: &Pool, queries: &[&Q], deadline: Instant) -> Vec<Attempt<Q::Answer>> {
    let coordinators = find(pool, Q::KEY_TYPE, queries.iter().map(|query| query.group()).collect(), deadline);
    let mut attempts = Vec::with_capacity(queries.len());
    let mut by_broker = BTreeMap::<&Broker, Vec<(usize, &Q)>>::new();
    for (at, query) in queries.iter().enumerate() {
        match &coordinators[query.group()] {
            Ok(Ok(broker)) => by_broker.entry(broker).or_default().push((at, query)),
            Ok(Err(error)) => attempts.push((at, Ok(Err(error.clone())))),
            Err(error) => attempts.push((at, Err(error.clone()))),
        }
    }
    let mut calls = Vec::new();
    for (broker, queries) in &by_broker {
        let parts = queries.chunks(queries.len().div_ceil(CONNECTIONS_MAX).max(Q::PER_CONNECTION));
        calls.extend(parts.map(|part| (Some(*broker), part.iter().map(|(_, query)| *query).collect())));
    }
    attempts.extend(by_broker.values().flatten().map(|(at, _)| *at).zip(send(pool, &calls, deadline)));
    attempts.sort_by_key(|(at, _)| *at);
    attempts.into_iter().map(|(_, attempt)| attempt).collect()
}

/// The coordinator of each group. Looks up those that are not remembered.
fn find<'a>(
    pool: &Pool,
    key_type: i8,
    groups: BTreeSet<&'a str>,
    deadline: Instant,
) -> BTreeMap<&'a str, Attempt<Broker>> {
    let (mut found, mut unknown) = (BTreeMap::new(), Vec::new());
    for group in groups {
        match pool.coordinators.lock().get(group) {
            Some(broker) => drop(found.insert(group, Ok(Ok(broker.clone())))),
            None => unknown.push(Find { key: group, key_type }),
        }
    }
    if !unknown.is_empty() {
        for (find, attempt) in unknown.iter().zip(send(pool, &[(None, unknown.iter().collect())], deadline)) {
            if let Ok(Ok(broker)) = &attempt {
                pool.coordinators.lock().insert(find.key.to_owned(), broker.clone());
            }
            found.insert(find.key, attempt);
        }
    }
    found
}

/// Sends each list of queries over one connection. Returns the results of all queries, in order.
fn send<Q: Query>(pool: &Pool, calls: &[(Option<&Broker>, Vec<&Q>)], deadline: Instant) -> Vec<Attempt<Q::Answer>> {
    let per_request = |version| if version >= Q::BATCHED_SINCE { GROUPS_MAX } else { 1 };
    let requests = calls.iter().map(|(broker, queries)| {
        let write = move |version| queries.chunks(per_request(version)).map(|part| Q::request(part, version)).collect();
        (*broker, write)
    });
    let mut attempts = Vec::new();
    for ((_, queries), answers) in calls.iter().zip(pool.ask_each(requests, deadline)) {
        match answers {
            Ok((responses, version)) => {
                let parts = queries.chunks(per_request(version)).zip(responses);
                attempts.extend(parts.flat_map(|(part, response)| Q::answers(part, response, version)).map(Ok));
            }
            Err(error) => attempts.extend(queries.iter().map(|_| Err(error.clone()))),
        }
    }
    attempts
}

/// Which broker coordinates a group?
struct Find<'a> {
    key: &'a str,
    key_type: i8,
}

impl Versioned for FindCoordinatorRequest {
    const USED: RangeInclusive<i16> = 0..=6;
}

impl Query for Find<'_> {
    type Request = FindCoordinatorRequest;
    type Answer = Broker;
    const ACTION: (&'static str, &'static str) = ("finding the coordinator of", "Describe");
    const BATCHED_SINCE: i16 = 4;

    fn group(&self) -> &str {
        self.key
    }

    fn request(queries: &[&Self], version: i16) -> Self::Request {
        let request = Self::Request::default().with_key_type(queries[0].key_type);
        match version >= Self::BATCHED_SINCE {
            true => request.with_coordinator_keys(queries.iter().map(|find| text(find.key)).collect()),
            false => request.with_key(text(queries[0].key)),
        }
    }

    fn answers(queries: &[&Self], response: FindCoordinatorResponse, version: i16) -> Vec<Result<Broker, Error>> {
        let broker = |code, id, host, port| check(code).map(|()| Broker::new(id, host, port));
        if version < Self::BATCHED_SINCE {
            return vec![broker(response.error_code, response.node_id, &response.host, response.port)];
        }
        let found = response.coordinators.iter();
        let found = found.map(|one| (one.key.as_str(), broker(one.error_code, one.node_id, &one.host, one.port)));
        in_order(queries.iter().map(|find| find.key), found)
    }
}
