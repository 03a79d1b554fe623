//! Tracks the in-flight records of one partition, and its *acked offset*: the source offset below which the target has
//! acknowledged all records. The module does no I/O.
//!
//! ```text
//!   begin(7) begin(8) begin(9)      ack(8)           ack(7)            fail(9)
//!   [7 .] [8 .] [9 .]               [7 .] [8 x]      [9 .]             [9 !]   rewind() -> read again from 9
//!   acked offset 7                  acked offset 7   acked offset 9    acked offset 9
//! ```
//! `.` is outstanding (no delivery report yet), `x` is acknowledged, and `!` has failed.
//!
//! Invariant: the acked offset never passes an unacknowledged record. Offsets only grow. Gaps between them (compaction,
//! control records) need no acknowledgement.

use std::collections::VecDeque;

use common::bug::{self, Bug};
use common::offsets::{LeaderEpoch, NextOffset, Position};

/// The in-flight records of one partition.
#[derive(Debug)]
pub struct InFlight {
    /// All records below are acknowledged. Copying continues here after a crash.
    acked_offset: Position,
    /// One past the last offset that was produced or skipped.
    read_offset: NextOffset,
    /// Records from the acked offset on, ordered by offset. The first one is not acknowledged.
    entries: VecDeque<Entry>,
    /// The total memory of outstanding records.
    bytes: usize,
    /// The number of outstanding records.
    outstanding: usize,
}

#[derive(Debug)]
struct Entry {
    offset: i64,
    leader_epoch: Option<LeaderEpoch>,
    memory_bytes: u32,
    is_acked: bool,
}

impl InFlight {
    /// Starts without in-flight records. The first record has the offset `start` or a greater one.
    pub fn new(start: Position) -> Self {
        Self { acked_offset: start, read_offset: start.next_offset, entries: VecDeque::new(), bytes: 0, outstanding: 0 }
    }

    /// Adds a record that was produced. `memory_bytes` is what it counts towards the memory limit.
    ///
    /// # Panics
    /// If the offset is not greater than all previous ones: the source must deliver each offset once, in order.
    pub fn begin(&mut self, offset: i64, leader_epoch: Option<LeaderEpoch>, memory_bytes: u32) {
        assert!(offset >= self.read_offset.0, "offset {offset} begun after everything below {}", self.read_offset);
        self.entries.push_back(Entry { offset, leader_epoch, memory_bytes, is_acked: false });
        self.read_offset = NextOffset::after(offset);
        self.bytes += memory_bytes as usize;
        self.outstanding += 1;
    }

    /// Records an acknowledgement.
    ///
    /// # Panics
    /// If the record is not in flight, because a delivery was counted twice or for the wrong partition.
    pub fn ack(&mut self, offset: i64) {
        let entry = self.complete_delivery(offset);
        entry.is_acked = true;
        self.advance_acked_offset();
    }

    /// Records a failed delivery. The record stays in the list until `rewind`, so the acked offset cannot pass it.
    ///
    /// # Panics
    /// Like `ack`.
    pub fn fail(&mut self, offset: i64) {
        self.complete_delivery(offset);
    }

    /// The source has no more records below this offset. The acked offset passes this gap when all records before it
    /// are acknowledged.
    pub fn skip_to(&mut self, next_offset: NextOffset) {
        let leader_epoch = self.entries.back().map_or(self.acked_offset.leader_epoch, |last| last.leader_epoch);
        if next_offset <= self.read_offset {
            return;
        }
        self.read_offset = next_offset;
        let gap = Entry { offset: next_offset.0 - 1, leader_epoch, memory_bytes: 0, is_acked: true };
        if self.entries.is_empty() {
            self.acked_offset = Position { next_offset, leader_epoch };
        } else {
            self.entries.push_back(gap);
        }
    }

    /// Discards all records from the acked offset on. They must be read again from there.
    ///
    /// # Panics
    /// If records are outstanding: their late delivery would be counted for the repeated ones.
    pub fn rewind(&mut self) -> Position {
        assert_eq!(self.outstanding, 0, "rewound while records are outstanding");
        self.entries.clear();
        self.bytes = 0;
        if bug::is(Bug::NoRewind) {
            self.acked_offset.next_offset = self.read_offset;
        }
        self.read_offset = self.acked_offset.next_offset;
        self.acked_offset
    }

    /// The offset that may be committed: all records below are acknowledged.
    pub fn acked_offset(&self) -> Position {
        if bug::is(Bug::CommitsAhead) {
            return Position { next_offset: self.read_offset, ..self.acked_offset };
        }
        self.acked_offset
    }

    /// Where the next record is read.
    pub fn read_offset(&self) -> NextOffset {
        self.read_offset
    }

    /// Whether all records are acknowledged.
    pub fn is_settled(&self) -> bool {
        self.acked_offset.next_offset == self.read_offset
    }

    /// The number of records that are neither acknowledged nor failed.
    pub fn outstanding(&self) -> usize {
        self.outstanding
    }

    /// The total memory of outstanding records in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Marks the record at `offset` as no longer outstanding. Checks the front first, because acknowledgements arrive
    /// nearly in order.
    fn complete_delivery(&mut self, offset: i64) -> &mut Entry {
        let index = match self.entries.front() {
            Some(front) if front.offset == offset => 0,
            _ => match self.entries.binary_search_by_key(&offset, |entry| entry.offset) {
                Ok(index) => index,
                Err(_) => panic!("offset {offset} settled, which is not in flight"),
            },
        };
        let entry = &mut self.entries[index];
        assert!(!entry.is_acked, "offset {offset} settled twice");
        self.bytes -= entry.memory_bytes as usize;
        self.outstanding -= 1;
        entry.memory_bytes = 0;
        entry
    }

    fn advance_acked_offset(&mut self) {
        while let Some(entry) = self.entries.front()
            && entry.is_acked
        {
            let leader_epoch = entry.leader_epoch.or(self.acked_offset.leader_epoch);
            self.acked_offset = Position { next_offset: NextOffset::after(entry.offset), leader_epoch };
            self.entries.pop_front();
        }
    }
}

#[cfg(test)]
#[path = "in_flight_test.rs"]
mod tests;
