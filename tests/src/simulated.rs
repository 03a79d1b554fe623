//! What the helpers use in place of brokers and processes while a scenario runs in simulated time. The crate
//! `replisome-scenario` implements it, so this crate still knows none of the product's code.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use proto::wire::Wire;

use crate::admin::Administration;
use crate::child::{Exit, Signal};
use crate::consumer::Consume;
use crate::contents::Record;
use crate::produce::Produce;
use crate::socket_client::AclEntry;

static CURRENT: OnceLock<&'static dyn Simulation> = OnceLock::new();

/// Clusters and processes in memory. They have addresses like real ones.
pub trait Simulation: Sync {
    /// Starts a cluster of one broker with these server properties.
    fn start_cluster(&self, address: &str, properties: &[(&str, &str)]);

    /// Gives a cluster a further address.
    fn start_proxy(&self, address: &str, broker: &str);

    /// Whether no request reaches this address. For that of a cluster, it also applies to its proxies.
    fn set_down(&self, address: &str, is_down: bool);

    /// Whether Produce requests to this address wait.
    fn hold_writes(&self, address: &str, holds: bool);

    fn admin(&self, bootstrap: &str) -> Box<dyn Administration>;

    /// The properties are librdkafka's.
    fn producer(&self, bootstrap: &str, properties: &[(&str, &str)]) -> Box<dyn Produce>;

    fn consumer(&self, bootstrap: &str, group: &str, topic: &str) -> Box<dyn Consume>;

    /// The committed records of a topic, by partition and offset. `is_wanted` selects them by their producer id.
    fn read(&self, bootstrap: &str, topic: &str, is_wanted: fn(i64) -> bool) -> Vec<Record>;

    fn add_acls(&self, bootstrap: &str, acls: &[AclEntry]);

    fn acls(&self, bootstrap: &str) -> Vec<AclEntry>;

    /// Starts `replisome` with these arguments.
    fn start_process(&self, args: Vec<String>, environment: &[(&str, &str)]) -> Box<dyn Process>;

    /// The status and the body of an HTTP response from a controller or a worker.
    fn http_get(&self, address: &str, path: &str) -> Option<(u16, String)>;

    /// For a test that speaks gRPC itself.
    fn wire(&self) -> Arc<dyn Wire>;

    fn block_on(&self, work: Pin<&mut dyn Future<Output = ()>>);

    /// Lets a new thread take part, which must run its work through the result.
    fn admit_thread(&self) -> Admission;
}

/// Runs the work of a thread in the turns that the simulation gives it.
pub type Admission = Box<dyn FnOnce(&mut dyn FnMut()) + Send>;

/// A controller, a worker or a command. It is killed when dropped.
pub trait Process: std::fmt::Debug + Send + Sync {
    fn signal(&mut self, signal: Signal);

    /// `None` if it still runs after this time.
    fn wait(&mut self, deadline: Duration) -> Option<Exit>;

    fn stdout(&self) -> String;

    fn stderr(&self) -> String;
}

/// The simulation of this process, if it runs a scenario in simulated time.
pub fn current() -> Option<&'static dyn Simulation> {
    CURRENT.get().copied()
}

/// # Panics
/// If it is called twice.
pub fn set_current(simulation: &'static dyn Simulation) {
    assert!(CURRENT.set(simulation).is_ok(), "a process runs only one scenario");
}

/// Stops a scenario at a helper that needs real brokers or processes.
#[track_caller]
pub fn refuse(what: &str) {
    assert!(current().is_none(), "{what} is not simulated: mark this test with #[test] instead of #[scenario]");
}
