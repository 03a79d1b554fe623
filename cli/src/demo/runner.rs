//! Owns all parts of the demo, monitors them and draws the page.

use std::cell::RefCell;
use std::time::Duration;

use common::ids::TopicPartition;
use tokio::time::{Instant, sleep, timeout};

use super::clusters::{self, BRISK, Clusters};
use super::fleet::{self, Controller, Fleet};
use super::page::{ControllerRow, Copied, Page, ScriptStep, TopicRow, WorkerRow};
use super::rates::Rates;
use super::screen::{Screen, Style, StyledLine};
use crate::output::failure::Failure;
use crate::trial::arrivals::Arrivals;
use crate::trial::claims::Owners;
use crate::trial::producer::Producer;
use crate::trial::reader::Reader;

/// How often the fleet is queried.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// How often the page is drawn.
const DRAW_INTERVAL: Duration = Duration::from_millis(200);
/// How often the state of the workers is printed without a terminal.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(5);
/// How often a condition is checked.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for each step. Long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Runner {
    // Dropped in this order: clients of the clusters before the clusters.
    pub fleet: Fleet,
    /// The producer for the source.
    pub producer: RefCell<Producer>,
    /// The consumer of the target.
    pub arrivals: Arrivals,
    pub clusters: Clusters,
    started: Instant,
    seen: RefCell<LastState>,
}

/// The last known state.
struct LastState {
    screen: Screen,
    steps: Vec<ScriptStep>,
    controllers: Vec<Controller>,
    owners: Owners,
    rates: Rates,
}

impl Runner {
    /// Starts all parts.
    pub fn start(screen: Screen) -> Result<Self, Failure> {
        let clusters = Clusters::build()?;
        let seen = LastState {
            screen,
            steps: Vec::new(),
            controllers: Vec::new(),
            owners: Owners::new(),
            rates: Rates::default(),
        };
        let [_, target] = clusters.configs();
        Ok(Self {
            fleet: Fleet::start()?,
            producer: RefCell::new(clusters.producer(BRISK)?),
            arrivals: Arrivals::watch(Reader::from_start(&target, &clusters::partitions())?),
            clusters,
            started: Instant::now(),
            seen: RefCell::new(seen),
        })
    }

    /// Monitors all parts and draws the page until one of them fails. Returns the error.
    pub async fn watch(&self) -> Failure {
        tokio::select! {
            failure = self.check() => failure,
            never = self.follow_controllers() => never,
            never = self.follow_owners() => never,
            never = self.draw() => never,
        }
    }

    /// Adds a new step.
    pub fn begin(&self, text: impl Into<String>) {
        self.seen.borrow_mut().steps.push(ScriptStep { text: text.into(), is_done: false });
    }

    /// Marks the last step as done.
    pub fn done(&self, text: impl Into<String>) {
        let step = ScriptStep { text: text.into(), is_done: true };
        if !self.seen.borrow().screen.is_live() {
            self.announce(&step.text);
        }
        if let Some(last) = self.seen.borrow_mut().steps.last_mut() {
            *last = step;
        }
    }

    /// Shows the page for the last time.
    pub fn leave(&self) {
        let lines = self.page().lines();
        let mut seen = self.seen.borrow_mut();
        if seen.screen.is_live() {
            seen.screen.leave(&lines);
        }
    }

    /// Prints a permanent line.
    pub fn print(&self, line: &StyledLine) -> Result<(), Failure> {
        self.seen.borrow_mut().screen.print(line)
    }

    /// Waits until `probe` returns a value.
    pub async fn until<T>(&self, what: &str, mut probe: impl AsyncFnMut() -> Option<T>) -> Result<T, Failure> {
        let waiting = async {
            loop {
                if let Some(measured) = probe().await {
                    return measured;
                }
                sleep(PROBE_INTERVAL).await;
            }
        };
        timeout(TIMEOUT, waiting).await.map_err(|_| {
            let (max_wait, busy, lines) = (TIMEOUT.as_secs(), super::busy(), self.fleet.children.last_lines());
            Failure::failed(format!("{what}: not within {max_wait} s{busy}; the last log lines of the processes:"))
                .with_lines(lines)
        })
    }

    /// The greatest lag of all partitions for which `counts` returns true, measured at the target. `None` until records
    /// of all of them have arrived.
    pub fn lag_max(&self, counts: impl Fn(&TopicPartition) -> bool) -> Option<u64> {
        let produced = self.producer.borrow().records();
        let log = self.arrivals.log();
        let counted = clusters::partitions().into_iter().filter(counts);
        let mut lags =
            counted.map(|partition| log.get(&partition).map(|arrived| produced.saturating_sub(arrived.next)));
        lags.try_fold(0, |max, lag| lag.map(|lag| max.max(lag)))
    }

    /// The time since the start.
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Monitors the processes, the producer and the consumer.
    async fn check(&self) -> Failure {
        loop {
            let fleet = self.fleet.children.check();
            let clients = || self.producer.borrow().thread.check().and_then(|()| self.arrivals.thread.check());
            if let Err(failure) = fleet.and_then(|()| clients()) {
                return failure;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    async fn follow_controllers(&self) -> ! {
        loop {
            // Keep the last answer while there is no new one.
            if let Ok(controllers) = self.fleet.controllers().await {
                self.seen.borrow_mut().controllers = controllers;
            }
            sleep(LOOK_INTERVAL).await;
        }
    }

    async fn follow_owners(&self) -> ! {
        loop {
            if let Ok(owners) = self.fleet.owners().await {
                self.seen.borrow_mut().owners = owners;
            }
            sleep(LOOK_INTERVAL).await;
        }
    }

    async fn draw(&self) -> ! {
        let mut next_summary = self.started + SUMMARY_INTERVAL;
        loop {
            self.seen.borrow_mut().rates.take(&self.arrivals.log(), Instant::now());
            if self.seen.borrow().screen.is_live() {
                let lines = self.page().lines();
                self.seen.borrow_mut().screen.show(&lines);
            } else if Instant::now() >= next_summary {
                next_summary += SUMMARY_INTERVAL;
                self.announce(&self.page().summary());
            }
            sleep(DRAW_INTERVAL).await;
        }
    }

    /// Prints a plain line with the time.
    fn announce(&self, text: &str) {
        // This is only progress, so errors are ignored. Writing the final result reports them.
        let _ = self.print(&StyledLine::new(Style::Plain, format!("{:>4.0} s  {text}", self.elapsed().as_secs_f64())));
    }

    fn page(&self) -> Page {
        let (seen, children, produced) = (self.seen.borrow(), &self.fleet.children, self.producer.borrow().records());
        let copied = |counts: &dyn Fn(&TopicPartition) -> bool| {
            let partitions = seen.owners.keys().filter(|partition| counts(partition));
            partitions.fold(Copied::default(), |sum, partition| sum.and(seen.rates.of(partition, produced)))
        };
        let controller = |id| {
            let name = fleet::controller_name(id);
            let role = seen.controllers.iter().find(|controller| controller.id == id);
            let role = role.map_or("starting", |controller| controller.role.as_str());
            let role = if children.is_killed(&name) { "killed" } else { role };
            ControllerRow { id, process: children.id(&name), role: role.to_owned() }
        };
        let worker = |number| {
            let id = fleet::worker_name(number);
            let copied = copied(&|name| seen.owners.get(name).is_some_and(|owner| owner.worker == id));
            WorkerRow { process: children.id(&id), killed: children.is_killed(&id), copied, id }
        };
        let topic = |(name, partitions): (&'static str, u32)| TopicRow {
            name,
            produced: produced * u64::from(partitions),
            copied: copied(&|partition| partition.topic.as_str() == name),
        };
        Page {
            elapsed: self.elapsed(),
            controllers: (1..=fleet::CONTROLLERS).map(controller).collect(),
            workers: (1..=fleet::WORKERS).map(worker).collect(),
            topics: clusters::topics().map(topic).collect(),
            steps: seen.steps.clone(),
        }
    }
}
