//! Runs a lane: reads the clock, and connects the lane with its commands, the committer and the board.

use std::sync::Arc;
use std::time::Duration;

use common::ids::RoutePartition;
use common::pace::report_interval;
use crossbeam_channel::{Receiver, TryRecvError};
use tokio::time::Instant;

use super::board::Board;
use crate::clock::Now;
use crate::host::{Turn, Work};
use crate::lane::Lane;
use crate::lease::Lease;
use crate::offsets::ends::Ends;
use crate::offsets::queue::CommitQueue;
use crate::offsets::request::Assignment;

pub(super) enum Command {
    Start(Arc<Assignment>),
    Stop(RoutePartition, Instant),
}

/// The connections of a lane to other threads.
pub(super) struct LaneLinks {
    pub commands: Receiver<Command>,
    pub commits: CommitQueue,
    /// Of the source and of the target.
    pub ends: [Arc<Ends>; 2],
    pub board: Arc<Board>,
    pub lease: Arc<Lease>,
}

/// It ends when it has no partition, and no further command can come.
pub(super) struct LaneThread<L> {
    lane: L,
    links: LaneLinks,
    reported: Instant,
}

impl<L: Lane> LaneThread<L> {
    pub(super) fn new(lane: L, links: LaneLinks, now: Now) -> Self {
        Self { lane, links, reported: now.instant }
    }

    /// Reports changes at once, and the progress of all partitions regularly.
    fn report(&mut self, now: Now) {
        let partitions = self.lane.partitions();
        let (mut slots, released) = (partitions.take_changed(), partitions.take_released());
        if now.instant - self.reported >= report_interval(partitions.len()) {
            let [source, target] = &self.links.ends;
            (slots, self.reported) = (partitions.slots(), now.instant);
            self.lane.see_ends(
                |partition, fetched| source.of(partition, fetched),
                |partition| target.of(partition, None),
                now,
            );
        }
        if !slots.is_empty() || !released.is_empty() {
            self.links.board.update(self.lane.statuses(slots, now), released);
        }
    }
}

impl<L: Lane> Work for LaneThread<L> {
    fn turn(&mut self, timeout: Duration) -> Turn {
        let now = Now::read();
        if self.links.lease.is_detached(now.moment) {
            self.lane.partitions().idle_checks.suspect(now.instant);
        }
        let requests = self.lane.check(self.links.commits.responses(), now);
        self.links.commits.send(requests);
        loop {
            match self.links.commands.try_recv() {
                Ok(Command::Start(assignment)) => self.lane.start(assignment, now),
                Ok(Command::Stop(partition, by)) => self.lane.stop(&partition, by, now),
                Err(TryRecvError::Disconnected) if self.lane.partitions().is_empty() => return Turn::End,
                Err(_) => break,
            }
        }
        self.report(now);
        self.lane.copy(now, timeout)
    }
}
