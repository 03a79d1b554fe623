//! A node that forwards writes to its leader, and serves reads from a copy that lags.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::api;
use super::error::{Error, NO_SUBJECT};
use super::server::Request;
use super::store::{Options, Store};

#[derive(Debug)]
pub struct Follower {
    copy: Store,
    lag: Duration,
    /// The leader's writes that the copy lacks, and when each is due.
    pending: VecDeque<(Instant, Request)>,
}

impl Follower {
    pub fn new(leader: &Store, lag: Duration) -> Self {
        Self { copy: leader.clone(), lag, pending: VecDeque::new() }
    }

    pub fn on_write(&mut self, request: &Request, now: Instant) {
        self.pending.push_back((now + self.lag, request.clone()));
    }

    /// Returns `None` for a request that it forwards.
    pub fn respond(&mut self, request: &Request, options: Options, now: Instant) -> Option<Result<Value, Error>> {
        self.copy.options = options;
        let due = self.pending.partition_point(|(due, _)| *due <= now);
        for (_, write) in self.pending.drain(..due) {
            api::call(&mut self.copy, &write).expect("the leader has accepted the same writes");
        }
        if !api::is_write(request) {
            return Some(api::call(&mut self.copy, request));
        }
        // It refuses to delete a setting that its copy lacks.
        let is_setting = request.path.iter().rev().nth(1).is_some_and(|name| name == "mode" || name == "config");
        if request.method == "DELETE" && is_setting {
            let read = Request { method: "GET".to_owned(), ..request.clone() };
            if api::call(&mut self.copy, &read).is_err() {
                return Some(Err(NO_SUBJECT));
            }
        }
        None
    }
}
