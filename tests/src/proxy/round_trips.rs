//! Counts sequential round trips: the longest chain of requests in which each was sent after the response to the one
//! before. Only Fetch and ListOffsets count. A request that repeats an earlier one is a poll, and does not count.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest};
use kafka_protocol::protocol::Request;

use super::Proxy;

#[derive(Clone, Default)]
pub struct RoundTrips(Arc<Mutex<Chain>>);

#[derive(Default)]
struct Chain {
    length: u64,
    /// The API key, the proxy and the partitions of each request.
    seen: BTreeSet<(i16, String, String)>,
}

impl RoundTrips {
    pub fn watch(&self, proxy: &Proxy) {
        self.watch_requests(proxy, |request: &FetchRequest| format!("{:?}", request.topics));
        self.watch_requests(proxy, |request: &ListOffsetsRequest| format!("{:?}", request.topics));
    }

    pub fn during(&self, operation: impl FnOnce()) -> u64 {
        // An operation can fetch what an earlier one has fetched.
        self.lock().seen.retain(|(key, ..)| *key != FetchRequest::KEY);
        let before = self.lock().length;
        operation();
        self.lock().length - before
    }

    fn watch_requests<R: Request + 'static>(&self, proxy: &Proxy, partitions: fn(&R) -> String) {
        let address = proxy.bootstrap().to_owned();
        let requests = self.clone();
        let responses = self.clone();
        proxy.intercept::<R, u64>(
            move |request, _| {
                let mut chain = requests.lock();
                let is_new = chain.seen.insert((R::KEY, address.clone(), partitions(request)));
                chain.length + u64::from(is_new)
            },
            move |_, length| {
                let mut chain = responses.lock();
                chain.length = chain.length.max(length);
            },
        );
    }

    fn lock(&self) -> MutexGuard<'_, Chain> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
