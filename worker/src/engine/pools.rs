//! The engine: opens a pool for each layout, and closes it when it is no longer needed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use common::assignment::{Grant, UncleanRelease};
use common::config::RouteConfig;
use common::ids::RoutePartition;
use kafka::client::Clients;
use kafka::error::Error;
use tokio::time::Instant;

use super::Engine;
use super::board::{Board, Status};
use super::layout::{Bounds, Layout, layouts};
use super::pool::{Environment, Pool};
use crate::offsets::request::Assignment;

pub struct Pools<C> {
    env: Environment<C>,
    bounds: Bounds,
    board: Arc<Board>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The layouts for the wanted partitions.
    layouts: Vec<Layout>,
    pools: Vec<Pool>,
    /// Threads of closed pools that may not have ended yet. Closing a client can take a second.
    ending: Vec<JoinHandle<()>>,
}

impl<C> Pools<C> {
    pub fn new(env: Environment<C>, bounds: Bounds) -> Self {
        Self { env, bounds, board: Arc::default(), state: Mutex::default() }
    }

    /// The state, without the partitions that were released.
    fn state(&self) -> MutexGuard<'_, State> {
        // A panic here ends the worker.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        for partition in self.board.take_released() {
            state.pools.iter_mut().for_each(|pool| pool.forget(&partition));
        }
        state
    }
}

impl<C> Drop for Pools<C> {
    fn drop(&mut self) {
        for thread in std::mem::take(&mut self.state().ending) {
            let name = thread.thread().name().unwrap_or_default().to_owned();
            if thread.join().is_err() {
                tracing::error!(name, "a thread panicked");
            }
        }
    }
}

impl<C: Clients> Engine for Pools<C> {
    fn prepare(&self, wanted: &[(&RouteConfig, &Grant)], by: Instant) {
        let State { layouts: needed, pools, ending } = &mut *self.state();
        *needed = layouts(wanted, self.bounds);
        for pool in pools.iter().filter(|pool| pool.is_retired() || !needed.contains(&pool.layout)) {
            pool.retire(by);
        }
        ending.retain(|thread| !thread.is_finished());
        ending.extend(pools.extract_if(.., |pool| pool.is_retired() && pool.is_empty()).flat_map(Pool::close));
    }

    fn start(&self, route: &Arc<RouteConfig>, grant: Grant) -> Result<(), Error> {
        let State { layouts, pools, .. } = &mut *self.state();
        let index = match pools.iter().position(|pool| !pool.is_retired() && pool.layout.serves(route)) {
            Some(index) => index,
            None => {
                let layout = layouts.iter().find(|layout| layout.serves(route)).expect("the partition is wanted");
                pools.push(Pool::open(layout.clone(), &self.env, self.board.clone())?);
                pools.len() - 1
            }
        };
        pools[index].start(Assignment { route: route.clone(), grant }, &self.env)
    }

    fn stop(&self, partition: &RoutePartition, by: Instant) {
        self.state().pools.iter().for_each(|pool| pool.stop(partition, by));
    }

    fn statuses(&self) -> Vec<Status> {
        self.board.statuses()
    }

    fn unclean(&self) -> Vec<UncleanRelease> {
        self.board.unclean()
    }

    async fn changed(&self) {
        self.board.changed().await;
    }

    async fn broken(&self) -> String {
        self.board.broken().await
    }
}
