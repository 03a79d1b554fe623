//! The latest result of a task for each route or cluster, and requests for a newer one. A result ends with its task.
//!
//! Requests are numbered, because a clock cannot tell whether a round started just before a request or just after it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use common::ids::RouteName;
use model::condition::Condition;
use parking_lot::Mutex;
use tokio::sync::watch;

/// Clones share the results.
#[derive(Clone, Debug)]
pub struct Latest<T, K = RouteName>(Arc<Mutex<Channels<T, K>>>);

type Channels<T, K> = BTreeMap<K, Weak<Channel<T>>>;

pub(crate) struct Channel<T> {
    published: watch::Sender<Published<T>>,
    last_request: watch::Sender<u64>,
}

struct Published<T> {
    result: Option<T>,
    /// The last request before the start of the last complete round.
    completed: u64,
    /// The same, including idle rounds.
    served: u64,
    /// Whether the task waits for its restart.
    is_stopped: bool,
}

/// A running round's access to the result and the requests.
pub(crate) struct Round<T> {
    channel: Arc<Channel<T>>,
    last_request: u64,
}

impl<T, K> Default for Latest<T, K> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Clone, K: Ord + Clone> Latest<T, K> {
    pub fn last(&self, key: &K) -> Option<T> {
        self.channel(key)?.published.borrow().result.clone()
    }

    /// The last result of each key that has one.
    pub fn all(&self) -> BTreeMap<K, T> {
        let last = |channel: &Weak<Channel<T>>| channel.upgrade()?.published.borrow().result.clone();
        self.0.lock().iter().filter_map(|(key, channel)| Some((key.clone(), last(channel)?))).collect()
    }

    /// Waits for the result of a round that starts after this call. `None` if the task is idle, has failed or has
    /// ended. The caller must limit the wait.
    pub async fn refresh(&self, key: &K) -> Option<T> {
        self.refresh_unless(key, |_| false).await
    }

    /// Like `refresh`, but accepts an earlier result that is recent enough.
    pub async fn refresh_unless(&self, key: &K, is_recent: impl Fn(&T) -> bool) -> Option<T> {
        if let Some(result) = self.last(key).filter(&is_recent) {
            return Some(result);
        }
        let (request, mut receiver) = self.channel(key)?.request();
        let has_result = |it: &Published<T>| it.completed >= request || it.result.as_ref().is_some_and(&is_recent);
        let published = receiver.wait_for(|it| has_result(it) || it.served >= request || it.is_stopped).await.ok()?;
        if has_result(&published) { published.result.clone() } else { None }
    }

    pub(crate) fn open(&self, key: &K) -> Arc<Channel<T>> {
        let published = watch::Sender::new(Published { result: None, completed: 0, served: 0, is_stopped: false });
        let channel = Arc::new(Channel { published, last_request: watch::Sender::new(0) });
        let mut channels = self.0.lock();
        if is_sweep_due(channels.len()) {
            channels.retain(|_, channel| channel.strong_count() > 0);
        }
        channels.insert(key.clone(), Arc::downgrade(&channel));
        channel
    }

    fn channel(&self, key: &K) -> Option<Arc<Channel<T>>> {
        self.0.lock().get(key)?.upgrade()
    }
}

/// Whether to remove the ended entries of a map before the next one is added. A large map does that seldom, so that the
/// start of many routes takes linear time.
pub(super) fn is_sweep_due(entries: usize) -> bool {
    entries.is_multiple_of(entries.next_power_of_two().div_ceil(8))
}

impl<T: Clone + Default> Latest<T> {
    /// The last result, or an empty one.
    pub fn of(&self, route: &RouteName) -> T {
        self.last(route).unwrap_or_default()
    }

    /// Changes the last result between rounds. Does nothing if the route has no such task.
    pub(crate) fn amend(&self, route: &RouteName, change: impl FnOnce(&mut T)) {
        if let Some(channel) = self.channel(route) {
            channel.published.send_modify(|published| change(published.result.get_or_insert_default()));
        }
    }
}

impl Latest<Vec<Condition>> {
    /// The conditions that `selects` accepts, each on its route.
    pub(crate) fn select(&self, selects: impl Fn(&RouteName, &Condition) -> bool) -> Vec<Condition> {
        let mut selected = Vec::new();
        for (route, conditions) in self.all() {
            selected.extend(conditions.into_iter().filter(|one| selects(&route, one)).map(|one| one.on_route(&route)));
        }
        selected
    }
}

impl<T: Clone + Default> Round<T> {
    /// The stored result, or an empty one.
    pub fn last(&self) -> T {
        self.channel.published.borrow().result.clone().unwrap_or_default()
    }
}

impl<T> Channel<T> {
    pub fn set_stopped(&self, is_stopped: bool) {
        self.published.send_modify(|published| published.is_stopped = is_stopped);
    }

    fn request(&self) -> (u64, watch::Receiver<Published<T>>) {
        self.last_request.send_modify(|request| *request += 1);
        (*self.last_request.borrow(), self.published.subscribe())
    }
}

impl<T> Round<T> {
    /// Whether somebody has requested this round's result.
    pub fn is_awaited(&self) -> bool {
        self.last_request > self.channel.published.borrow().served
    }

    /// Returns once somebody has requested this round's result, or the next one.
    pub async fn awaited(&self) {
        if !self.is_awaited() {
            self.next_request().await;
        }
    }

    /// Shows a partial result. Requests continue to wait.
    pub fn publish(&self, result: T) {
        self.channel.published.send_modify(|published| published.result = Some(result));
    }

    pub(crate) fn start(channel: Arc<Channel<T>>) -> Self {
        let last_request = *channel.last_request.borrow();
        Self { channel, last_request }
    }

    pub(crate) fn complete(&self, result: T) {
        self.channel.published.send_modify(|published| {
            published.served = self.last_request;
            published.completed = self.last_request;
            published.result = Some(result);
        });
    }

    pub(super) fn end_idle(&self) {
        self.channel.published.send_modify(|published| published.served = self.last_request);
    }

    /// Waits for a request that came too late for this round.
    pub(crate) async fn next_request(&self) {
        let _ = self.channel.last_request.subscribe().wait_for(|request| *request > self.last_request).await;
    }
}
