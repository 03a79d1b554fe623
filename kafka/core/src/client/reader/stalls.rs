//! The partitions for which runs no longer wait. A *probe* repeats their reads on a thread and connections of its own.
//!
//! ```text
//!   a run defers a read ──> Deferred ── the probe times out ──> Failed
//!                              │                                 │  ^
//!                              └─────── it gets a response ──────┤  │ a read times out
//!                                                                v  │
//!                                                                Slow
//! ```

use std::collections::BTreeMap;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::reason::Side;

use super::scheduler::ReadRequest;
use super::{Budget, CancelOnDrop, Reader};
use crate::error::{Error, ErrorKind};

/// After this time, a partition is read as usual again, because searches may need other offsets by now.
const STALL_TIME_MAX: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(super) struct Stalls {
    /// Indexed by `Side`.
    sides: [BTreeMap<TopicPartition, Stall>; 2],
    probe: Option<Probe>,
}

struct Stall {
    request: ReadRequest,
    since: Instant,
    state: State,
}

enum State {
    Deferred,
    Failed(Error),
    /// Reads get their whole timeout, so that a search with several slow reads can end.
    Slow,
}

struct Probe {
    thread: JoinHandle<Vec<(ReadRequest, Option<Error>)>>,
    _cancel_on_drop: CancelOnDrop,
}

impl Stalls {
    /// The error with which a read fails at once.
    pub fn error(&self, side: Side, partition: &TopicPartition) -> Option<Error> {
        let stall = self.sides[side as usize].get(partition)?;
        match &stall.state {
            State::Deferred => Some(stall.request.error(ErrorKind::BudgetExhausted, "no response so far")),
            State::Failed(error) => Some(error.clone()),
            State::Slow => None,
        }
    }

    /// Returns the error of the read, or `None` if the run must wait for it.
    pub fn defer(&mut self, request: &ReadRequest) -> Option<Error> {
        let stall = || Stall { request: request.clone(), since: Instant::now(), state: State::Deferred };
        self.sides[request.side as usize].entry(request.partition.clone()).or_insert_with(stall);
        self.error(request.side, &request.partition)
    }

    /// Takes the result of a read or a probe. An error of the broker is a response, which the next search reports.
    pub fn on_result(&mut self, request: ReadRequest, error: Option<&Error>) {
        let Some(stall) = self.sides[request.side as usize].get_mut(&request.partition) else { return };
        stall.state = match error {
            Some(error) if matches!(error.kind, ErrorKind::BudgetExhausted | ErrorKind::Cancelled) => return,
            Some(error) if error.kind == ErrorKind::Unreachable => State::Failed(error.clone()),
            _ => State::Slow,
        };
        stall.request = request;
    }

    /// See `Reader::probe_stalls`.
    pub fn probe(&mut self, connect: &dyn Fn() -> Result<Reader, Error>, read_timeout: Duration) -> Result<(), Error> {
        if let Some(probe) = self.probe.take_if(|probe| probe.thread.is_finished()) {
            for (request, error) in probe.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                self.on_result(request, error.as_ref());
            }
        }
        for stalls in &mut self.sides {
            stalls.retain(|_, stall| stall.since.elapsed() < STALL_TIME_MAX);
        }
        let stalled = self.sides.iter().flat_map(BTreeMap::values).filter(|stall| !matches!(stall.state, State::Slow));
        let requests = Vec::from_iter(stalled.map(|stall| stall.request.clone()));
        if self.probe.is_none() && !requests.is_empty() {
            self.probe = Some(Probe::start(connect()?, read_timeout, requests)?);
        }
        Ok(())
    }
}

impl Probe {
    fn start(reader: Reader, read_timeout: Duration, requests: Vec<ReadRequest>) -> Result<Self, Error> {
        let budget = Budget { read_timeout, ..Budget::default() };
        let cancel_on_drop = budget.cancellation.on_drop();
        let run = move || reader.run(&budget, requests.into_iter().map(|request| read_first_offset(&reader, request)));
        let spawned = std::thread::Builder::new().name("fetch-probe".to_owned()).spawn(run);
        let thread = spawned.map_err(|error| Error::new(ErrorKind::Other, format!("starting a thread: {error}")))?;
        Ok(Self { thread, _cancel_on_drop: cancel_on_drop })
    }
}

async fn read_first_offset(reader: &Reader, request: ReadRequest) -> (ReadRequest, Option<Error>) {
    let offset = request.offsets.start;
    let result = reader.read_or_end(request.side, &request.partition, offset..offset + 1).await;
    (request, result.err())
}
