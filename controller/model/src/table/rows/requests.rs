//! The results of operators' requests by request id, so that an operator can safely repeat a request. A request id
//! belongs to one command: another command with the same id is refused.

use std::collections::{BTreeMap, VecDeque};

use common::ids::Revision;

use crate::table::types::outcome::{Effect, Outcome, Rejection};
use crate::table::types::request_id::RequestId;

/// The limit on stored results. Clients repeat a request within seconds, not after ten thousand other commands.
pub const REQUESTS_MAX: usize = 10_000;

/// Distinguishes commands.
pub type Fingerprint = u64;

/// The result of a request that was applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RequestResult {
    pub fingerprint: Fingerprint,
    pub revision: Revision,
    /// Whether nothing was changed.
    pub existed: bool,
}

/// The stored results. A refused request is not stored, because it changed nothing and may be repeated.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Requests {
    results: BTreeMap<RequestId, RequestResult>,
    /// Each key of `results`, once.
    oldest_first: VecDeque<RequestId>,
}

impl Requests {
    /// The result of a repeated request; `None` if the request is new. Without a fingerprint, the id alone decides.
    pub fn result(&self, request: RequestId, of_request: Option<Fingerprint>) -> Option<Result<Outcome, Rejection>> {
        let RequestResult { fingerprint, revision, existed } = *self.results.get(&request)?;
        let effect = if existed { Effect::Exists } else { Effect::Done };
        Some(if of_request.is_none_or(|of_request| of_request == fingerprint) {
            Ok(Outcome { revision, effect })
        } else {
            Err(Rejection::RequestReused(request))
        })
    }

    /// Stores a result and deletes the oldest ones beyond the limit.
    pub fn remember(&mut self, request: RequestId, fingerprint: Fingerprint, outcome: &Outcome) {
        let existed = outcome.effect == Effect::Exists;
        self.insert(request, RequestResult { fingerprint, revision: outcome.revision, existed });
        while self.oldest_first.len() > REQUESTS_MAX {
            if let Some(oldest) = self.oldest_first.pop_front() {
                self.results.remove(&oldest);
            }
        }
    }

    /// Adds the newest result, or replaces that of a known request.
    pub(in crate::table) fn insert(&mut self, request: RequestId, result: RequestResult) {
        if self.results.insert(request, result).is_none() {
            self.oldest_first.push_back(request);
        }
    }

    pub(in crate::table) fn oldest_first(&self) -> impl Iterator<Item = (&RequestId, &RequestResult)> {
        self.oldest_first.iter().map(|request| (request, &self.results[request]))
    }

    pub fn len(&self) -> usize {
        self.results.len()
    }
}
