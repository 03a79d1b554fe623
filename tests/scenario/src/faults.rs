//! Counts the steps of a scenario, and injects one fault at one of them.
//!
//! A *step* is the start of a command, or a request to Kafka. Requests repeat all the time, so after each command only the first of a
//! kind counts: of one API, from controllers, workers or commands, to one address. A command that a wait repeats counts once.

use std::collections::BTreeSet;
use std::fmt;

use parking_lot::Mutex;

use crate::members;

/// What happens at one step of a scenario.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// The controllers are killed and start again.
    Election,
    /// A request to Kafka gets no response, and has no effect.
    FailedRequest,
}

static STEPS: Mutex<Steps> =
    Mutex::new(Steps { fault: None, faulty_step: None, count: 0, last_command: Vec::new(), requests: BTreeSet::new() });

struct Steps {
    fault: Option<Fault>,
    faulty_step: Option<usize>,
    count: usize,
    last_command: Vec<String>,
    /// Since the last command.
    requests: BTreeSet<(&'static str, &'static str, u16)>,
}

/// Counts the steps at which this fault can happen, and injects it at the step with this number, counted from 1.
pub fn plan(fault: Fault, step: Option<usize>) {
    let mut steps = STEPS.lock();
    steps.fault = Some(fault);
    steps.faulty_step = step;
}

pub fn step_count() -> usize {
    STEPS.lock().count
}

pub fn on_command(args: &[String]) {
    let mut steps = STEPS.lock();
    if steps.last_command == args {
        return;
    }
    steps.last_command = args.to_vec();
    steps.requests.clear();
    if steps.fault == Some(Fault::Election) && steps.is_faulty(format_args!("before `{}`", args.join(" "))) {
        members::restart_controllers();
    }
}

/// Returns whether the request fails.
pub fn on_request(sender: &'static str, api: &'static str, port: u16) -> bool {
    let mut steps = STEPS.lock();
    let Some(fault) = steps.fault else { return false };
    // Workers do not depend on the leader for their requests.
    let is_relevant = fault == Fault::FailedRequest || sender == "controller";
    if !is_relevant
        || !steps.requests.insert((sender, api, port))
        || !steps.is_faulty(format_args!("at {api} of a {sender} to port {port}"))
    {
        return false;
    }
    if fault == Fault::Election {
        members::restart_controllers();
    }
    fault == Fault::FailedRequest
}

impl Steps {
    /// Counts a step.
    fn is_faulty(&mut self, place: fmt::Arguments<'_>) -> bool {
        self.count += 1;
        let is_faulty = self.faulty_step == Some(self.count);
        if let Some(fault) = self.fault.filter(|_| is_faulty) {
            tracing::warn!("step {}: {} {place}", self.count, fault.name());
        }
        is_faulty
    }
}

impl Fault {
    pub(crate) const ALL: [Self; 2] = [Self::Election, Self::FailedRequest];

    /// Its value in `REPLISOME_FAULT`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Election => "election",
            Self::FailedRequest => "failed-request",
        }
    }
}
