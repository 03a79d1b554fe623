//! Kerberos, for the SASL mechanism GSSAPI.
//!
//! ```text
//! exchange.rs   the messages of one authentication
//! mod.rs        one Login for all connections to a cluster
//! calls.rs      the thread for its blocking calls
//! tickets.rs    requests and keeps the tickets
//! renewal.rs    the thread that replaces them
//! schedule.rs   when tickets are replaced, and the backoff after a failure
//! config.rs     the principal and its files
//! errors.rs     the remedy for each failure
//! gssapi.rs     the system's library
//! ```
//!
//! A call of the library cannot be cancelled, and a silent KDC blocks it for half a minute or more. So each `Login` has
//! one thread, which owns its tickets. It waits for no other cluster, and for no client that has stopped polling.

mod calls;
mod config;
mod errors;
mod exchange;
mod gssapi;
mod renewal;
mod schedule;
mod tickets;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kafka_core::error::Error;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use calls::{Call, Calls};
use tickets::Tickets;

pub use config::Config;
pub use exchange::Exchange;

/// How long a connection waits for a ticket. Admin requests wait longer, so that their errors name the KDC. A slower
/// call continues, and the next connection finds its result.
const KDC_TIMEOUT: Duration = Duration::from_secs(3);
/// Logins outlive their clients, and with them the tickets and the backoff. At this number, the unused ones are dropped.
const LOGINS_MAX: usize = 100;

/// The Kerberos identity of this process at one cluster.
pub struct Login {
    config: Config,
    calls: Mutex<Calls>,
}

impl Login {
    /// The login that all clients with these settings share. `None` for other mechanisms.
    pub fn of(values: &BTreeMap<String, String>) -> Option<Arc<Self>> {
        static LOGINS: Mutex<Vec<Arc<Login>>> = Mutex::new(Vec::new());
        let config = Config::read(values)?;
        let mut logins = LOGINS.lock();
        if let Some(login) = logins.iter().find(|login| login.config == config) {
            return Some(login.clone());
        }
        if logins.len() >= LOGINS_MAX {
            logins.retain(|login| Arc::strong_count(login) > 1);
        }
        let login = Arc::new(Self { config, calls: Mutex::default() });
        logins.push(login.clone());
        Some(login)
    }

    /// Runs `call` on the thread, and waits up to `KDC_TIMEOUT` for its result.
    async fn run<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Config, &mut Tickets) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, receiver) = oneshot::channel();
        self.queue(Box::new(move |config, tickets| {
            // The connection can give up before the call, and during it.
            if !sender.is_closed() {
                let _ = sender.send(call(config, tickets));
            }
        }))?;
        match tokio::time::timeout(KDC_TIMEOUT, receiver).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => Err(errors::timed_out(&self.config, KDC_TIMEOUT)),
        }
    }

    fn queue(&self, call: Call) -> Result<(), Error> {
        self.calls.lock().queue(&self.config, call, Instant::now())
    }
}
