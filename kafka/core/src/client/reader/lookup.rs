//! Combines the admin requests of searches, such as ListOffsets by time.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;

use super::Reader;
use crate::error::{Error, ErrorKind};

/// One result for each key in order, unless the whole request has failed.
type Response<V> = Result<Vec<Result<V, Error>>, Error>;
type SendRequest<'a, K, V> = Box<dyn Fn(&[K]) -> Response<V> + 'a>;

/// One kind of request, which is sent once for all searches that wait for it. It keeps each result, also an error, so
/// it should live for one run.
pub struct Lookup<'a, K, V> {
    reader: &'a Reader,
    send: SendRequest<'a, K, V>,
    pending: RefCell<BTreeSet<K>>,
    results: RefCell<BTreeMap<K, Result<V, Error>>>,
}

impl<'a, K: Ord + Clone, V: Clone> Lookup<'a, K, V> {
    /// `send` blocks the whole run. That time does not count for the timeouts of reads.
    pub fn new(reader: &'a Reader, send: impl Fn(&[K]) -> Response<V> + 'a) -> Self {
        Self { reader, send: Box::new(send), pending: RefCell::default(), results: RefCell::default() }
    }

    pub async fn get(&self, key: K) -> Result<V, Error> {
        if let Some(result) = self.result(&key) {
            return result;
        }
        self.pending.borrow_mut().insert(key.clone());
        let scheduler = &self.reader.scheduler;
        let round = scheduler.borrow().lookup_round;
        poll_fn(|context| scheduler.borrow_mut().poll_lookup(round, context.waker())).await;
        if self.pending.borrow().contains(&key) {
            scheduler.borrow().check_budget()?;
            self.send_pending();
        }
        self.result(&key).unwrap_or_else(|| Err(Error::new(ErrorKind::Other, "the response is incomplete")))
    }

    fn result(&self, key: &K) -> Option<Result<V, Error>> {
        self.results.borrow().get(key).cloned()
    }

    fn send_pending(&self) {
        let keys = Vec::from_iter(self.pending.take());
        let results = (self.send)(&keys).unwrap_or_else(|error| vec![Err(error); keys.len()]);
        self.results.borrow_mut().extend(keys.into_iter().zip(results));
    }
}
