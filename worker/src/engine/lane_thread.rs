//! Runs a lane. This is the only place that reads clocks and creates clients for lanes.
//!
//! ```text
//! commands -> connecting: create clients, with retries -> copying: run steps, report to the board, replace the sink
//! ```

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use common::assignment::Grant;
use common::config::RouteConfig;
use common::ids::RoutePartition;
use common::pace::report_interval;
use crossbeam_channel::{Receiver, Sender, TryRecvError, unbounded};
use kafka::batch::Provenance;
use kafka::client::Clients;
use kafka::client::sink::{Sink, SinkBounds};
use kafka::client::source::{Source, SourceBounds};
use kafka::error::Error;
use kafka::form::{Form, InBatches, OneByOne};
use tokio::time::Instant;

use crate::batches::{self, Intake, Outlet};
use crate::engine::Released;
use crate::engine::board::{Board, Watchdog};
use crate::host::{Host, Turn, Work};
use crate::lane::{Lane, LaneBounds, Now, PartitionStatus, Wait};
use crate::offsets::committer::LedgerHandle;
use crate::offsets::ends::Ends;

/// How long a quota is reported after its last pause. Brokers average over eleven seconds, so pauses can be that far apart.
const THROTTLED_FOR: Duration = Duration::from_secs(15);

/// The maximum batch size in bytes, unless a topic accepts less. This is librdkafka's default (`batch.size`).
const BATCH_BYTES: usize = 1_000_000;
/// The codec for records that are otherwise too large for the target. No other codec of Kafka makes smaller batches.
const COMPRESSION: &str = "zstd";
/// The delay after a failure to create clients. A property is wrong, or a file is missing.
const CONNECT_AGAIN: Duration = Duration::from_secs(5);
/// How long commands may wait while a lane has no clients.
const LISTEN_EVERY: Duration = Duration::from_millis(20);
/// The minimum memory of a lane in bytes. With less, batches would be too small to be efficient.
const MEMORY_MIN: usize = 2 * 1024 * 1024;

/// The parts that a lane's loop needs.
pub(crate) struct LaneSetup<K> {
    pub kit: K,
    pub route: RouteConfig,
    /// The memory limit for its source and sink together, in bytes.
    pub memory_bytes: usize,
    pub ledger: LedgerHandle,
    pub board: Arc<Board>,
    pub source_ends: Arc<Ends>,
    pub target_ends: Arc<Ends>,
}

/// Creates the clients of lanes that copy records in one form.
pub(crate) trait Kit: Send + 'static {
    type Form: Form;
    type Source: Source<Self::Form> + 'static;
    type Sink: Sink<Self::Form> + 'static;

    /// The maximum batch size of the first sink in bytes; 0 if the sink finds it out by itself.
    const BATCH_BYTES: usize;
    /// The memory of the lane is divided by these numbers: for reading, and for the records in flight.
    const MEMORY_DIVISORS: [usize; 2];

    fn make(
        &self,
        route: &RouteConfig,
        source: SourceBounds,
        sink: SinkBounds,
    ) -> Result<(Self::Source, Self::Sink), Error>;

    /// A new sink for a lane whose sink has broken.
    fn replace(&self, route: &RouteConfig, bounds: SinkBounds) -> Result<Self::Sink, Error>;
}

/// Copies records one by one.
pub(crate) struct ByRecords<C>(pub Arc<C>);

/// Copies whole batches.
pub(crate) struct ByBatches<C>(pub Arc<C>);

impl<C: Clients> Kit for ByRecords<C> {
    type Form = OneByOne;
    type Source = C::Source;
    type Sink = C::Sink;

    const BATCH_BYTES: usize = BATCH_BYTES;
    /// The rest is for what librdkafka keeps beside each record, and for answers with few records left.
    const MEMORY_DIVISORS: [usize; 2] = [3, 4];

    fn make(&self, route: &RouteConfig, source: SourceBounds, sink: SinkBounds) -> Result<(C::Source, C::Sink), Error> {
        Ok((self.0.source(&route.source, source)?, self.replace(route, sink)?))
    }

    fn replace(&self, route: &RouteConfig, bounds: SinkBounds) -> Result<C::Sink, Error> {
        self.0.sink(&route.target, bounds)
    }
}

impl<C: Clients> Kit for ByBatches<C> {
    type Form = InBatches;
    type Source = Intake<C::BatchClient>;
    type Sink = Outlet<C::BatchClient>;

    const BATCH_BYTES: usize = 0;
    const MEMORY_DIVISORS: [usize; 2] = [2, 2];

    fn make(
        &self,
        route: &RouteConfig,
        bounds: SourceBounds,
        _: SinkBounds,
    ) -> Result<(Self::Source, Self::Sink), Error> {
        let relay = self.0.batch_client(&route.source, &route.target, bounds)?;
        Ok(batches::connect(relay, Provenance::of(route), bounds))
    }

    fn replace(&self, _: &RouteConfig, _: SinkBounds) -> Result<Self::Sink, Error> {
        unreachable!("its failures concern single partitions")
    }
}

enum Command {
    Start(Arc<Grant>),
    Stop(RoutePartition, Instant),
}

/// A running lane. It ends after the handle is dropped and its last partition is released.
pub(crate) struct LaneHandle {
    commands: Sender<Command>,
    thread: Option<JoinHandle<()>>,
}

impl LaneHandle {
    /// Starts the lane, which creates its own clients.
    pub(crate) fn start<K: Kit>(name: String, setup: LaneSetup<K>, host: &dyn Host) -> Self {
        // The content limits the queue: one start and one stop for each granted partition.
        let (commands, incoming) = unbounded();
        let watchdog = setup.board.watch(&name);
        let stage = Stage::Connecting(Connecting::default());
        let work = LaneLoop { setup, commands: incoming, stage, _watchdog: watchdog };
        Self { commands, thread: host.start(name, Box::new(work)) }
    }

    pub(crate) fn give(&self, grant: Grant) {
        self.send(Command::Start(Arc::new(grant)));
    }

    pub(crate) fn take(&self, partition: &RoutePartition, by: Instant) {
        self.send(Command::Stop(partition.clone(), by));
    }

    /// Makes the lane end, and returns its thread. All its partitions must be released or stopping.
    pub(crate) fn end(self) -> Option<JoinHandle<()>> {
        self.thread
    }

    fn send(&self, command: Command) {
        if self.commands.send(command).is_err() {
            tracing::error!("cannot send a command to a lane, because its thread has ended");
        }
    }
}

struct LaneLoop<K: Kit> {
    setup: LaneSetup<K>,
    commands: Receiver<Command>,
    stage: Stage<K>,
    _watchdog: Watchdog,
}

enum Stage<K: Kit> {
    Connecting(Connecting),
    Copying(Box<Copying<K>>),
}

/// A lane without clients.
#[derive(Default)]
struct Connecting {
    /// Grants that wait for the clients.
    waiting: Vec<Arc<Grant>>,
    /// The time and the error of the last attempt.
    failed: Option<(Instant, String)>,
}

/// A lane with clients.
struct Copying<K: Kit> {
    lane: Lane<K::Form>,
    source: K::Source,
    sink: K::Sink,
    memory_bytes: usize,
    reported: Instant,
    /// When to create a new sink, and its maximum batch size.
    new_sink: Option<(Instant, usize)>,
}

impl<K: Kit> Work for LaneLoop<K> {
    fn turn(&mut self, patience: Duration) -> Turn {
        match &mut self.stage {
            Stage::Copying(copying) => copying.turn(&mut self.setup, &self.commands, patience),
            Stage::Connecting(connecting) => match connecting.turn(&self.setup, &self.commands) {
                Ok(copying) => {
                    self.stage = Stage::Copying(Box::new(copying));
                    Turn::Next(Duration::ZERO)
                }
                Err(turn) => turn,
            },
        }
    }
}

impl Connecting {
    /// Creates the lane's clients, or returns what to do next.
    fn turn<K: Kit>(&mut self, setup: &LaneSetup<K>, commands: &Receiver<Command>) -> Result<Copying<K>, Turn> {
        let mut heard = false;
        loop {
            match commands.try_recv() {
                Ok(Command::Start(grant)) => self.waiting.push(grant),
                Ok(Command::Stop(partition, _)) => {
                    let stopped = self.waiting.extract_if(.., |grant| grant.partition == partition);
                    let released =
                        |grant: Arc<Grant>| Released { partition: partition.clone(), epoch: grant.epoch, clean: true };
                    setup.board.update(Vec::new(), stopped.map(released).collect());
                }
                Err(TryRecvError::Disconnected) if self.waiting.is_empty() => return Err(Turn::End),
                Err(_) => break,
            }
            heard = true;
        }
        let now = Instant::now();
        let is_due = self.failed.as_ref().is_none_or(|(at, _)| now.saturating_duration_since(*at) >= CONNECT_AGAIN);
        if is_due {
            match make_clients(setup) {
                Ok(clients) => return Ok(Copying::new(clients, std::mem::take(&mut self.waiting), now)),
                Err(error) => {
                    if self.failed.as_ref().is_none_or(|(_, known)| *known != error.text) {
                        tracing::error!(route = %setup.route.name, %error, "cannot create the Kafka clients of a lane; will retry");
                    }
                    self.failed = Some((now, error.text));
                }
            }
        }
        if let Some((_, why)) = self.failed.as_ref().filter(|_| is_due || heard) {
            let held = |grant: &Arc<Grant>| PartitionStatus::waiting(grant, why);
            setup.board.update(self.waiting.iter().map(held).collect(), Vec::new());
        }
        Err(Turn::Pause(LISTEN_EVERY))
    }
}

impl<K: Kit> Copying<K> {
    fn new((source, sink, bounds): (K::Source, K::Sink, LaneBounds), grants: Vec<Arc<Grant>>, now: Instant) -> Self {
        let mut lane = Lane::new(bounds, now);
        for grant in grants {
            lane.start(grant, now);
        }
        Self { lane, source, sink, memory_bytes: bounds.in_flight_bytes, reported: now, new_sink: None }
    }

    fn turn(&mut self, setup: &mut LaneSetup<K>, commands: &Receiver<Command>, patience: Duration) -> Turn {
        let Self { lane, source, sink, .. } = self;
        loop {
            match commands.try_recv() {
                Ok(Command::Start(grant)) => lane.start(grant, Instant::now()),
                Ok(Command::Stop(partition, by)) => lane.stop(&partition, by, source),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) if lane.is_empty() => return Turn::End,
                Err(TryRecvError::Disconnected) => break,
            }
        }
        let now = Now::at(Instant::now(), wall_ms());
        if let Some((due, batch_bytes)) = self.new_sink
            && now.instant >= due
        {
            let bounds = SinkBounds { queued_bytes: self.memory_bytes, batch_bytes };
            if lane.must_compress() {
                let properties = &mut setup.route.target.properties.0;
                properties.entry("compression.type".to_owned()).or_insert_with(|| COMPRESSION.to_owned());
            }
            match setup.kit.replace(&setup.route, bounds) {
                Ok(made) => {
                    *sink = made;
                    lane.sink_replaced(batch_bytes);
                    self.new_sink = None;
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot create a new producer; will retry");
                    self.new_sink = Some((now.instant + CONNECT_AGAIN, batch_bytes));
                }
            }
        }
        let wait = lane.step(now, patience, source, sink, &mut setup.ledger);
        let due = now.instant.saturating_duration_since(self.reported) >= report_interval(lane.slots());
        if due {
            lane.see_ends(|source| setup.source_ends.of(source), |target| setup.target_ends.of(target));
        }
        if let Some(mut statuses) = lane.statuses(now, due, source, sink) {
            let throttled = [source.throttled_until(), sink.throttled_until()]
                .map(|until| until.is_some_and(|until| now.instant.into_std() < until + THROTTLED_FOR));
            for PartitionStatus { progress, .. } in &mut statuses {
                [progress.source_throttled, progress.target_throttled] = throttled;
            }
            setup.board.update(statuses, lane.take_released());
            self.reported = now.instant;
        }
        match wait {
            Wait::Ready => Turn::Next(Duration::ZERO),
            Wait::Source(longest) => Turn::Next(longest),
            Wait::Deliveries(pause) if sink.wait(pause) => Turn::Next(Duration::ZERO),
            Wait::Deliveries(pause) => Turn::Pause(pause),
            Wait::Sink { batch_bytes, back_off } => {
                let due = self.new_sink.map_or(now.instant + back_off, |(due, _)| due);
                self.new_sink = Some((due, batch_bytes));
                Turn::Pause(Duration::from_millis(1))
            }
        }
    }
}

fn make_clients<K: Kit>(setup: &LaneSetup<K>) -> Result<(K::Source, K::Sink, LaneBounds), Error> {
    let [queued_bytes, in_flight_bytes] =
        K::MEMORY_DIVISORS.map(|divisor| setup.memory_bytes.max(MEMORY_MIN) / divisor);
    let reading = SourceBounds { queued_bytes };
    let writing = SinkBounds { queued_bytes: in_flight_bytes, batch_bytes: K::BATCH_BYTES };
    let (source, sink) = setup.kit.make(&setup.route, reading, writing)?;
    let bounds =
        LaneBounds { in_flight_bytes, batch_bytes: K::BATCH_BYTES, commit_interval: setup.route.commit_interval };
    Ok((source, sink, bounds))
}

/// The wall clock in milliseconds since the Unix epoch.
pub(crate) fn wall_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}
