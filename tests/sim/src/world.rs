//! The shared state of a run: the time, the trace, violations and the effects of faults.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model::table::invariants::Violation;

use crate::dice::Dice;
use crate::scenario::Scenario;
use crate::trace::Trace;

#[derive(Debug)]
pub struct World {
    pub seed: u64,
    /// Microseconds since the start of the run.
    clock: AtomicU64,
    trace: Mutex<Trace>,
    violation: Mutex<Option<Violation>>,
    bites: Mutex<BTreeMap<String, u64>>,
}

impl World {
    pub fn new(seed: u64, prints: bool) -> Self {
        let (clock, violation, bites) = Default::default();
        Self { seed, clock, trace: Mutex::new(Trace::new(prints)), violation, bites }
    }

    pub fn scenario(&self) -> Scenario {
        Scenario::of(self.seed)
    }

    /// The random generator for one use.
    pub fn dice(&self, of: &str) -> Dice {
        Dice::new(self.seed, of)
    }

    /// The simulated time since the start.
    pub fn now(&self) -> Duration {
        Duration::from_micros(self.clock.load(Ordering::Relaxed))
    }

    pub fn set_now(&self, now: Duration) {
        self.clock.store(u64::try_from(now.as_micros()).expect("no run takes so long"), Ordering::Relaxed);
    }

    /// Records an event that must be the same in each run of the seed.
    pub fn note(&self, who: &str, what: impl Display) {
        lock(&self.trace).note(self.now(), who, what);
    }

    /// The hash of all recorded events.
    pub fn hash(&self) -> u64 {
        lock(&self.trace).hash()
    }

    /// Reports a violation. The first one ends the run.
    pub fn violated(&self, invariant: &'static str, rule: &'static str, found: impl Into<String>) {
        self.report(Violation { invariant, rule, found: found.into() });
    }

    /// Reports a violation of the product's own invariants.
    pub fn report(&self, violation: Violation) {
        self.note("check", &violation);
        lock(&self.violation).get_or_insert(violation);
    }

    /// The first violation, if any.
    pub fn violation(&self) -> Option<Violation> {
        lock(&self.violation).clone()
    }

    /// Records that a fault of this kind had an effect, or that a case has occurred.
    pub fn bit(&self, kind: &str) {
        *lock(&self.bites).entry(kind.to_owned()).or_default() += 1;
    }

    /// How often each kind of fault had an effect.
    pub fn bites(&self) -> BTreeMap<String, u64> {
        lock(&self.bites).clone()
    }
}

/// Locks a mutex. Its state is still useful after a panic.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
