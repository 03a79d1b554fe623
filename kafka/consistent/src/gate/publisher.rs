//! Decides when a hold requests a barrier, and when it writes a cut or a note to the journal. Pure.

use std::time::{Duration, Instant};

use common::assignment::OPEN_TRANSACTION_MAX;
use prost::Message;

use super::hold::Hold;
use crate::journal::{Cut, Kind, Writer};

/// The least time between two barriers, and between two cuts.
const INTERVAL_MIN: Duration = Duration::from_millis(20);
/// A barrier costs the brokers some work for each partition.
const INTERVAL_PER_PARTITION: Duration = Duration::from_micros(100);
/// Each cut repeats all frontiers and offsets, so these take at most 500 kB/s.
const INTERVAL_PER_CUT_BYTE: Duration = Duration::from_micros(2);
/// Keeps the point of an idle route current.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Publisher {
    barrier_at: Option<Instant>,
    /// When the last cut was written, and the earliest time for the next attempt.
    cut_at: Instant,
    next_cut_at: Instant,
    /// The last cut that was written, and whether the journal has yet to acknowledge it.
    last: Option<Cut>,
    is_in_flight: bool,
    /// When the point has last advanced, or the hold has begun.
    advanced_at: Instant,
    has_note: bool,
    /// Why the last barrier has failed.
    pub obstacle: Option<String>,
}

impl Publisher {
    pub fn new(now: Instant) -> Self {
        Self {
            barrier_at: None,
            cut_at: now,
            next_cut_at: now,
            last: None,
            is_in_flight: false,
            advanced_at: now,
            has_note: false,
            obstacle: None,
        }
    }

    /// Whether to request a barrier now.
    pub fn take_barrier(&mut self, hold: &Hold, now: Instant) -> bool {
        let busy_interval = INTERVAL_MIN.max(INTERVAL_PER_PARTITION * hold.partitions.len() as u32);
        let interval = match &self.obstacle {
            Some(_) => busy_interval.max(IDLE_INTERVAL / 5),
            None if hold.cut.needs_barrier() => busy_interval,
            None => busy_interval.max(IDLE_INTERVAL / 2),
        };
        let is_due = self.barrier_at.is_none_or(|last| now >= last + interval);
        if is_due {
            self.barrier_at = Some(now);
        }
        is_due
    }

    /// Returns the cut that was in flight, once the writer is idle.
    pub fn take_journaled(&mut self, writer: &Writer) -> Option<&Cut> {
        self.last.as_ref().filter(|_| writer.is_idle() && std::mem::take(&mut self.is_in_flight))
    }

    /// Writes the next cut if it is due. Returns true if it was due, and there was none to write.
    pub fn publish(&mut self, hold: &mut Hold, writer: &mut Writer, now: Instant) -> bool {
        if !writer.is_idle() || self.is_in_flight || now < self.next_cut_at {
            return false;
        }
        self.next_cut_at = now + INTERVAL_MIN;
        let Some((batches, cut)) = hold.next_cut(writer.end()) else {
            self.write_note(hold, writer, now);
            return true;
        };
        let has_advanced = self.last.as_ref().is_none_or(|last| last.point_ms != cut.point_ms);
        let has_content = !batches.logs.is_empty() || self.last.as_ref().is_none_or(|last| differs(last, &cut));
        self.next_cut_at = now + INTERVAL_MIN.max(INTERVAL_PER_CUT_BYTE * cut.encoded_len() as u32);
        if !(has_content || has_advanced && now >= self.cut_at + IDLE_INTERVAL) {
            self.write_note(hold, writer, now);
            return true;
        }
        if !batches.logs.is_empty() {
            writer.append(Kind::Batches, batches.encode_to_vec());
        }
        writer.append(Kind::Cut, cut.encode_to_vec());
        if has_advanced {
            self.advanced_at = now;
        }
        (self.last, self.is_in_flight, self.cut_at, self.has_note) = (Some(cut), true, now, false);
        self.write_note(hold, writer, now);
        false
    }

    /// Says once what the cut waits for, when that takes longer than a transaction should.
    fn write_note(&mut self, hold: &Hold, writer: &mut Writer, now: Instant) {
        if !self.has_note && now >= self.advanced_at + OPEN_TRANSACTION_MAX {
            let awaited = hold.awaited().map(|partition| format!("{partition} has an open transaction, or is slow"));
            if let Some(text) = self.obstacle.clone().or(awaited) {
                writer.append(Kind::Note, text.into());
                self.has_note = true;
            }
        }
    }
}

/// Whether more has changed than the time, and what the target has acknowledged.
fn differs(last: &Cut, next: &Cut) -> bool {
    fn offsets(cut: &Cut) -> impl Iterator<Item = (&String, u32, i64, &String)> {
        cut.groups.iter().flat_map(|group| {
            group.offsets.iter().map(|offset| (&group.name, offset.log, offset.source_offset, &offset.metadata))
        })
    }
    last.flaws != next.flaws
        || last.partitions().zip(next.partitions()).any(|((.., last), (.., next))| last.frontier != next.frontier)
        || !offsets(last).eq(offsets(next))
}
