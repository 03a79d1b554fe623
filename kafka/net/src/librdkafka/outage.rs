//! Logs outages of clusters: one line at the start and one at the end, however many clients notice.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use common::ids::ClusterName;
use kafka_core::error::ErrorKind;
use parking_lot::{Mutex, MutexGuard};
use tracing::{debug, info, warn};

use super::errors;
use super::ffi::Failure;
use crate::code::Code;

/// How many clients of each cluster in this process reach no broker.
static DISCONNECTED_CLIENTS: Mutex<BTreeMap<ClusterName, usize>> = Mutex::new(BTreeMap::new());

/// The minimum interval between a client's warnings about the same error, unless it is a connection failure.
const LOG_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// Tracks whether one client can reach its cluster.
#[derive(Debug)]
pub(super) struct Outage {
    cluster: ClusterName,
    is_active: bool,
    /// The error of the last failed connection, which explains why no broker is reachable.
    cause: Option<String>,
    /// The last logged error that was not a connection failure.
    last_logged: Option<LoggedError>,
}

#[derive(Clone, Copy, Debug)]
struct LoggedError {
    code: Code,
    at: Instant,
}

impl Outage {
    /// Creates the state for a new client of `cluster`.
    pub fn new(cluster: ClusterName) -> Self {
        Self { cluster, is_active: false, cause: None, last_logged: None }
    }

    /// Handles an error that concerns the whole client.
    pub fn report(&mut self, failure: &Failure) {
        let cluster = &self.cluster;
        let error = &*failure.text;
        if failure.code == Code::ALL_BROKERS_DOWN {
            self.begin(error);
            return;
        }
        let was_logged_recently = self
            .last_logged
            .is_some_and(|LoggedError { code, at }| code == failure.code && at.elapsed() < LOG_AGAIN_AFTER);
        if failure.code.kind() != ErrorKind::Unreachable && !was_logged_recently {
            warn!(%cluster, error, "the cluster reports an error");
            self.last_logged = Some(LoggedError { code: failure.code, at: Instant::now() });
        } else {
            debug!(%cluster, error, "a connection failed");
        }
        self.cause = Some(errors::text(failure));
    }

    /// Whether the client reaches no broker.
    pub fn is_active(&self) -> bool {
        self.is_active
    }

    /// The error of the last failed connection.
    pub fn cause(&self) -> Option<&str> {
        self.cause.as_deref()
    }

    fn begin(&mut self, error: &str) {
        if self.is_active {
            return;
        }
        self.is_active = true;
        let mut disconnected_clients = disconnected_clients();
        let clients = disconnected_clients.entry(self.cluster.clone()).or_default();
        *clients += 1;
        if *clients == 1 {
            let error = self.cause.as_deref().unwrap_or(error);
            warn!(cluster = %self.cluster, error, "no broker can be reached; copying resumes when one responds");
        }
    }

    /// Ends the outage for this client, because it has a working connection.
    pub fn end(&mut self) {
        let was_last = self.unregister();
        if was_last {
            info!(cluster = %self.cluster, "brokers can be reached again");
        }
    }

    /// Removes this client from the count of its cluster. Returns whether it was the last one without a broker.
    fn unregister(&mut self) -> bool {
        if !self.is_active {
            return false;
        }
        self.is_active = false;
        let mut disconnected_clients = disconnected_clients();
        let clients = disconnected_clients.get_mut(&self.cluster).expect("a client that begins an outage is counted");
        *clients -= 1;
        let is_last = *clients == 0;
        if is_last {
            disconnected_clients.remove(&self.cluster);
        }
        is_last
    }
}

impl Drop for Outage {
    fn drop(&mut self) {
        self.unregister();
    }
}

fn disconnected_clients() -> MutexGuard<'static, BTreeMap<ClusterName, usize>> {
    DISCONNECTED_CLIENTS.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_lasts_until_the_last_client_reaches_a_broker_again() {
        let cluster = ClusterName::new("outage-test").unwrap();
        let clients = || disconnected_clients().get(&cluster).copied();
        let [mut one, mut other, mut third] = [0; 3].map(|_| Outage::new(cluster.clone()));
        one.report(&Failure::of(Code::TRANSPORT));
        assert_eq!(clients(), None, "another broker may answer");
        for outage in [&mut one, &mut other, &mut third] {
            outage.report(&Failure::of(Code::ALL_BROKERS_DOWN));
            outage.report(&Failure::of(Code::ALL_BROKERS_DOWN));
        }
        assert_eq!(clients(), Some(3));
        one.end();
        one.end();
        drop(third);
        assert_eq!(clients(), Some(1));
        other.end();
        assert_eq!(clients(), None);
    }
}
