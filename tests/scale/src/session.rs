//! A simulated worker session. It finds the leader, keeps its lease, and reports progress of all granted partitions,
//! but copies nothing. It sends the same messages at the same intervals as a real worker; see `worker/src/session`.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use common::assignment::{Down, Heartbeat, Hello, Inventory, Phase, Progress, Running, Snapshot, Up, Version};
use common::ids::{PoolName, RoutePartition, SessionId};
use common::net::{Closed, LeaderLink};
use common::offset_syncs::{OffsetSync, OffsetSyncs, computed_producer_id};
use common::offsets::NextOffset;
use common::weight::Weight;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};
use worker::dial::{Controllers, Dial};

use crate::shape;

const HEARTBEAT_EVERY: Duration = Duration::from_secs(1);
const DIAL_AGAIN: Duration = Duration::from_millis(50);
const DIAL_AGAIN_MAX: Duration = Duration::from_secs(1);
/// The reported throughput of each partition.
const RECORDS_PER_SECOND: i64 = 1_000;
/// The source offset at which copying began. Offsets have a realistic size, because small numbers need fewer bytes.
const FIRST_OFFSET: i64 = 1_000_000_000;
/// How far each partition is behind the end of its source.
const LAG_RECORDS: i64 = 100;

/// When copying began. All sessions share it, so that the offsets of a partition do not go back when it moves.
static COPYING_SINCE: LazyLock<Instant> = LazyLock::new(Instant::now);

/// A session that runs until it is dropped. Its connection is then closed, like that of a dead process.
pub struct Session {
    told: watch::Receiver<Option<Arc<Snapshot>>>,
    task: tokio::task::JoinHandle<()>,
}

impl Session {
    /// Starts a session. `tick` delays its periodic messages, so that the sessions do not send them at the same time.
    pub fn begin(number: usize, controllers: &[String], tick: Duration) -> Self {
        let hello = Hello {
            worker: shape::worker(number),
            session: SessionId::generate(),
            address: format!("127.0.0.1:{number}"),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            weight: Weight::default(),
            rack: None,
            pool: PoolName::default(),
            fleet: None,
        };
        let (sender, told) = watch::channel(None);
        let begun = Instant::now();
        let simulated = Simulated { hello, told: sender, begun, tick };
        let task = tokio::spawn(simulated.live(Controllers::new(controllers.to_vec())));
        Self { told, task }
    }

    /// The last received snapshot.
    pub fn told(&self) -> Option<Arc<Snapshot>> {
        self.told.borrow().clone()
    }

    /// The number of granted partitions.
    pub fn granted(&self) -> usize {
        self.told.borrow().as_ref().map_or(0, |told| told.grants.len())
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The state of a simulated worker.
struct Simulated {
    hello: Hello,
    told: watch::Sender<Option<Arc<Snapshot>>>,
    begun: Instant,
    tick: Duration,
}

impl Simulated {
    async fn live(self, mut controllers: Controllers) {
        let mut again = DIAL_AGAIN;
        loop {
            if let Ok(mut link) = controllers.dial().await {
                again = DIAL_AGAIN;
                // Search the leader again, whatever ended the connection.
                let _ = self.attached(&mut link).await;
            }
            sleep(again).await;
            again = (again * 2).min(DIAL_AGAIN_MAX);
        }
    }

    async fn attached(&self, link: &mut LeaderLink) -> Result<(), Closed> {
        link.send(Up::Hello(self.hello.clone())).await?;
        link.send(Up::Inventory(self.inventory())).await?;
        let mut heartbeat = self.every(HEARTBEAT_EVERY);
        let mut progress_every = HEARTBEAT_EVERY;
        let mut progress = self.every(progress_every);
        let mut inventory = self.every(worker::session::INVENTORY_EVERY);
        let mut number = 0;
        loop {
            tokio::select! {
                message = link.receive() => match message? {
                    Down::Snapshot(snapshot) => {
                        self.told.send_replace(Some(snapshot));
                        link.send(Up::Inventory(self.inventory())).await?;
                    }
                    Down::Renewed(renewal) if renewal.progress_every != progress_every => {
                        progress_every = renewal.progress_every;
                        progress = self.every(progress_every);
                    }
                    Down::Renewed(_) => {}
                    Down::Refused(refusal) => {
                        eprintln!("{} was refused: {}", self.hello.worker, refusal.text);
                        return Err(Closed);
                    }
                },
                _ = heartbeat.tick() => {
                    number += 1;
                    link.send(Up::Heartbeat(Heartbeat { number, rss_bytes: 64 << 20, ..Default::default() })).await?;
                }
                _ = progress.tick() => link.send(Up::Progress(self.progress())).await?,
                _ = inventory.tick() => link.send(Up::Inventory(self.inventory())).await?,
            }
        }
    }

    /// A timer with the delay of this session.
    fn every(&self, period: Duration) -> tokio::time::Interval {
        let mut ticks = interval_at(Instant::now() + self.tick.min(period), period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks
    }

    fn inventory(&self) -> Inventory {
        let told = self.told.borrow();
        let Some(snapshot) = told.as_ref() else {
            return Inventory { applied: Version::default(), ..Inventory::default() };
        };
        let running = snapshot.grants.iter().map(|grant| Running {
            partition: grant.partition.clone(),
            epoch: grant.epoch,
            phase: Phase::Copying,
        });
        Inventory { applied: snapshot.version, running: running.collect(), ..Inventory::default() }
    }

    /// Progress reports in which every partition is busy.
    fn progress(&self) -> Vec<Progress> {
        let told = self.told.borrow();
        let grants = told.iter().flat_map(|told| told.grants.iter());
        let records = i64::try_from(self.begun.elapsed().as_millis()).unwrap_or(i64::MAX) * RECORDS_PER_SECOND / 1_000;
        let offset_syncs = offset_syncs_after(COPYING_SINCE.elapsed());
        let offset_syncs_of = |partition: &RoutePartition| {
            let mut offset_syncs = offset_syncs;
            offset_syncs.producer = computed_producer_id(&partition.to_string());
            offset_syncs
        };
        let next = Some(NextOffset(offset_syncs.newest().source));
        let end = Some(NextOffset(offset_syncs.newest().source + LAG_RECORDS));
        let of = |grant: &common::assignment::Grant| Progress {
            next_offset: next,
            stored_offset: next,
            source_end: end,
            source_high_watermark: end,
            offset_syncs: Some(offset_syncs_of(&grant.partition)),
            records: records.unsigned_abs(),
            bytes: records.unsigned_abs() * 1_000,
            ..Progress::unknown(grant.partition.clone(), grant.epoch)
        };
        grants.map(of).collect()
    }
}

/// The trail of a partition without gaps. It starts with five minutes of history, so that all its marks differ.
fn offset_syncs_after(elapsed: Duration) -> OffsetSyncs {
    let mut offset_syncs = OffsetSyncs::at(0, OffsetSync { source: FIRST_OFFSET, sequence: 0, target: 0 });
    for second in 1..=300 + elapsed.as_secs().cast_signed() {
        let records = second * RECORDS_PER_SECOND;
        offset_syncs.rotate();
        offset_syncs.advance_to(OffsetSync {
            source: FIRST_OFFSET + records,
            sequence: records.unsigned_abs(),
            target: records,
        });
    }
    offset_syncs
}
