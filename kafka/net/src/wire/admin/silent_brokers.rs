//! The brokers that have timed out while others responded. Calls to them fail at once, so they delay no other broker.
//!
//! A *probe* connects to such a broker on a thread of its own, until a call would no longer have to wait.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use kafka_core::error::Error;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::responses::{READ_TIMEOUT, deadline_after};
use crate::wire::link::{self, Link};
use crate::wire::messages;
use crate::wire::settings::{Address, Settings};

/// A failure after this time counts as a timeout.
pub(super) const SILENCE_MIN: Duration = Duration::from_secs(1);
/// Ends the probe of a broker that has left its cluster.
const PROBE_TIME_MAX: Duration = Duration::from_secs(300);
/// Bounds the threads. Calls wait for any further silent broker.
const PROBES_MAX: usize = 32;

#[derive(Default)]
pub(super) struct SilentBrokers(Mutex<HashMap<Address, Probe>>);

struct Probe {
    error: Error,
    started_at: Instant,
    thread: JoinHandle<()>,
    _cancel_on_drop: oneshot::Sender<()>,
}

impl SilentBrokers {
    /// Fails if the probe of this broker gets no response either. Until then, only a connection may have been dead.
    pub fn check(&self, address: &Address) -> Result<(), Error> {
        match self.0.lock().get(address) {
            Some(probe) if !probe.thread.is_finished() && probe.started_at.elapsed() >= SILENCE_MIN => {
                Err(probe.error.clone())
            }
            _ => Ok(()),
        }
    }

    pub fn on_response(&self, address: &Address) {
        self.0.lock().remove(address);
    }

    /// Starts a probe. If the system has no thread for it, calls keep waiting for the broker.
    pub fn on_timeout(&self, address: &Address, error: &Error, settings: &Arc<Settings>) {
        let mut probes = self.0.lock();
        probes.retain(|_, probe| !probe.thread.is_finished());
        if probes.len() < PROBES_MAX
            && !probes.contains_key(address)
            && let Ok(probe) = Probe::start(address.clone(), error.clone(), settings.clone())
        {
            probes.insert(address.clone(), probe);
        }
    }
}

impl Probe {
    fn start(address: Address, error: Error, settings: Arc<Settings>) -> std::io::Result<Self> {
        let (cancel_on_drop, cancelled) = oneshot::channel::<()>();
        let thread = thread::Builder::new().name("broker-probe".to_owned()).spawn(move || {
            let Ok(runtime) = link::runtime() else { return };
            runtime.block_on(async {
                tokio::select! {
                    _ = timeout(PROBE_TIME_MAX, cancelled) => {}
                    () = wait_while_silent(&address, &settings) => {}
                }
            });
            // An ordinary drop would wait for pending DNS lookups.
            runtime.shutdown_background();
        })?;
        Ok(Self { error, started_at: Instant::now(), thread, _cancel_on_drop: cancel_on_drop })
    }
}

/// Also returns after a quick failure, such as a refused connection.
async fn wait_while_silent(address: &Address, settings: &Settings) {
    loop {
        let started_at = Instant::now();
        if responds(address, settings).await || started_at.elapsed() < SILENCE_MIN {
            return;
        }
    }
}

/// Requests metadata, because some proxies respond to ApiVersions themselves. Refused credentials are a response.
async fn responds(address: &Address, settings: &Settings) -> bool {
    let requests = [messages::metadata([])];
    match Link::open(address, deadline_after(settings.connect_timeout), settings).await {
        Ok(mut link) => timeout(READ_TIMEOUT, link.request_all(&requests, settings, || ())).await.is_ok(),
        Err(error) => !error.is_outage(),
    }
}
