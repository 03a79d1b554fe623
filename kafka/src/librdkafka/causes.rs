//! Why a cluster gives no answer: what the client reported of its connections, and what a look at the brokers shows.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use super::errors;
use crate::error::{Error, ErrorKind};
use crate::ffi::admin;
use crate::ffi::client::Client;
use crate::ffi::code::{Code, Failure};
use crate::ffi::event::Happened;
use crate::reach::{self, Reach};

/// How long a report stays true without another one: the client repeats an identical one after 30 s
/// (`rd_kafka_broker_set_error`).
const REPEATED_AFTER: Duration = Duration::from_secs(30);

/// How long a cluster that answers may take to list its brokers.
const BROKERS_WAIT: Duration = Duration::from_millis(500);

/// How long a look at the brokers counts.
const FRESH_FOR: Duration = Duration::from_secs(1);

/// Finds causes for one client.
#[derive(Debug)]
pub(super) struct Causes {
    reach: Reach,
    /// The last report that tells a cause.
    report: Mutex<Option<(Instant, Failure)>>,
    /// When the last look at the brokers ended, and the cause that it showed.
    last_look: Mutex<Option<(Instant, Option<Error>)>>,
    /// A broker that can be reached, if others cannot.
    detour: Mutex<Option<i32>>,
}

/// Whether an error code says only that no answer came.
fn is_silence(code: Code) -> bool {
    [Code::TIMED_OUT, Code::TIMED_OUT_QUEUE, Code::TRANSPORT, Code::ALL_BROKERS_DOWN, Code::WAIT_COORD].contains(&code)
}

/// Whether a report names a cause that connecting again does not remove.
fn is_lasting(report: &Failure) -> bool {
    report.code == Code::SSL || report.code.kind() == ErrorKind::Authentication
}

impl Causes {
    pub(super) fn new(reach: Reach) -> Self {
        Self { reach, report: Mutex::default(), last_look: Mutex::default(), detour: Mutex::default() }
    }

    /// The error of a request. If no answer came, the cause is looked for, which may take two seconds.
    pub(super) fn error(&self, client: &Client, doing: impl fmt::Display, failure: &Failure) -> Error {
        if !is_silence(failure.code) {
            return errors::error(doing, failure);
        }
        self.find(client).unwrap_or_else(|| {
            let mut error = errors::error(doing, failure);
            // Without any answer the client knows no cluster id.
            if admin::cluster_id(client).is_none() {
                error.text.push_str(reach::HINT);
            }
            error
        })
    }

    /// Why the cluster gives no answer, if that can be found out. May take two seconds. Requests that fail at the same time
    /// share one look.
    pub(super) fn find(&self, client: &Client) -> Option<Error> {
        let mut last = locked(&self.last_look);
        if let Some((at, cause)) = &*last
            && at.elapsed() < FRESH_FOR
        {
            return cause.clone();
        }
        let cause = self.look(client);
        *last = Some((Instant::now(), cause.clone()));
        cause
    }

    fn look(&self, client: &Client) -> Option<Error> {
        // Without a cluster id there never was an answer, and none is waited for.
        let knows_brokers = admin::cluster_id(client).is_some();
        let metadata = knows_brokers.then(|| admin::metadata(client, false, BROKERS_WAIT).ok()).flatten();
        let seen = match metadata {
            Some(metadata) => {
                let found = reach::check_advertised(&metadata.brokers);
                *locked(&self.detour) = found.as_ref().and_then(|found| found.reachable);
                found.map(|found| found.error)
            }
            // A client that knows the brokers no longer uses `bootstrap.servers`.
            None => thread::scope(|scope| {
                let tried = client.tried().filter(|_| knows_brokers);
                let advertised = tried.map(|address| scope.spawn(|| self.reach.advertised_failure(address)));
                self.reach.bootstrap_failure().or_else(|| advertised?.join().ok()?)
            }),
        };
        let report = self.listen(client);
        match (seen, report) {
            (Some(seen), Some(report)) if seen.kind == ErrorKind::Protocol || !is_lasting(&report) => Some(seen),
            (_, Some(report)) => Some(Error::new(report.code.kind(), errors::text(&report))),
            (seen, None) => seen,
        }
    }

    /// The broker to ask where any will do: the client might choose one that it cannot reach.
    pub(super) fn detour(&self) -> Option<i32> {
        *locked(&self.detour)
    }

    /// Takes in what the client reported, so that reports do not pile up, and gives the last one that tells a cause. A
    /// lasting cause counts more than a lost connection.
    pub(super) fn listen(&self, client: &Client) -> Option<Failure> {
        let mut report = locked(&self.report);
        report.take_if(|(at, _)| at.elapsed() > REPEATED_AFTER);
        while let Some(event) = client.poll(Duration::ZERO) {
            let Happened::Trouble(trouble) = event.happened() else { continue };
            let failure = trouble.failure;
            let is_connection = failure.code.kind() == ErrorKind::Unreachable && failure.code != Code::ALL_BROKERS_DOWN;
            let is_better = report.as_ref().is_none_or(|(_, last)| !is_lasting(last));
            if is_lasting(&failure) || is_connection && is_better {
                *report = Some((Instant::now(), failure));
            }
        }
        report.as_ref().map(|(_, failure)| failure.clone())
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
