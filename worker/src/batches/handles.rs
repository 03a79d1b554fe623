//! The two handles of a `Copier`: a lane uses them as its source and its sink.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use common::offsets::Position;
use common::reason::Side;
use common::trail::Trail;
use kafka::batch::Provenance;
use kafka::client::batches::BatchClient;
use kafka::client::record::Slot;
use kafka::client::sink::{Delivery, Sink};
use kafka::client::source::{Polled, Source, SourceBounds};
use kafka::error::Error;
use kafka::form::{InBatches, Piece};

use super::partition::Line;
use super::writer::Writer;
use super::{Copier, SLOW_FOR};

/// The source and the sink of a lane that copies whole batches. Both belong to one thread.
pub(crate) fn connect<R: BatchClient>(
    relay: R,
    provenance: Option<Provenance>,
    bounds: SourceBounds,
) -> (Intake<R>, Outlet<R>) {
    let copier = Arc::new(Mutex::new(Copier::new(relay, provenance, bounds.queued_bytes)));
    (Intake(copier.clone()), Outlet(copier))
}

/// Reads batches.
pub(crate) struct Intake<R>(Arc<Mutex<Copier<R>>>);

/// Writes batches.
pub(crate) struct Outlet<R>(Arc<Mutex<Copier<R>>>);

fn lock<R>(copier: &Mutex<Copier<R>>) -> MutexGuard<'_, Copier<R>> {
    // One thread uses both handles, so a panic ends both.
    copier.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<R: BatchClient> Source<InBatches> for Intake<R> {
    fn assign(&mut self, assignments: &[(Slot, TopicPartition, Position)]) -> Result<(), Error> {
        let mut copier = lock(&self.0);
        assignments.iter().for_each(|(slot, place, position)| copier.assign(*slot, place, *position));
        Ok(())
    }

    fn unassign(&mut self, slots: &[Slot]) -> Result<(), Error> {
        let mut copier = lock(&self.0);
        slots.iter().for_each(|slot| copier.unassign(*slot));
        Ok(())
    }

    fn pause(&mut self, slot: Slot) -> Result<(), Error> {
        let mut copier = lock(&self.0);
        copier.stop(slot, Line::pause);
        copier.slow_until = Some(copier.now + SLOW_FOR);
        Ok(())
    }

    fn resume(&mut self, slot: Slot) -> Result<(), Error> {
        let mut copier = lock(&self.0);
        if copier.change(slot, |line| (line.is_paused, line.stalled_bytes) = (false, 0)).is_some() {
            copier.turns.push_back(slot);
            copier.stirred.insert(slot);
        }
        Ok(())
    }

    fn throttled_until(&self) -> Option<Instant> {
        lock(&self.0).requests.batch_client().throttled_until(Side::Source)
    }

    fn poll(&mut self, wait: Duration) -> Option<Polled<'_, InBatches>> {
        lock(&self.0).poll(wait)
    }

    fn silence(&self, slot: Slot) -> Option<(Instant, String)> {
        let copier = lock(&self.0);
        let id = copier.lines.get(&slot).filter(|line| line.is_reading())?.request?;
        copier.requests.batch_client().delay(id).map(|(since, why)| (since, why.to_owned()))
    }
}

impl<R: BatchClient> Sink<InBatches> for Outlet<R> {
    fn open(&mut self, slot: Slot, target: &TopicPartition) -> Result<(), Error> {
        let mut copier = lock(&self.0);
        let line = Line::new(target.clone(), copier.now);
        copier.lines.insert(slot, line);
        Ok(())
    }

    fn close(&mut self, slot: Slot) {
        let mut copier = lock(&self.0);
        copier.stop(slot, Line::stop_reading);
        copier.stop(slot, |line| line.read_back.clear());
        copier.lines.remove(&slot);
    }

    fn produce(&mut self, slot: Slot, piece: &Piece) -> Result<(), Error> {
        let mut copier = lock(&self.0);
        let line = copier.lines.get_mut(&slot).expect("a batch is produced for an open slot only");
        line.writer.push(piece.clone());
        line.is_taken = false;
        copier.outstanding += 1;
        copier.stirred.insert(slot);
        Ok(())
    }

    fn serve(&mut self, deliveries: &mut Vec<Delivery>) {
        lock(&self.0).serve(deliveries);
    }

    fn outstanding(&self) -> usize {
        lock(&self.0).outstanding
    }

    fn isolates_failures(&self) -> bool {
        true
    }

    fn wait(&mut self, time: Duration) -> bool {
        let mut copier = lock(&self.0);
        let waits = copier.requests.batch_client().waits();
        if waits {
            copier.wait(time);
        }
        waits
    }

    fn wakes_source(&self) -> bool {
        lock(&self.0).requests.batch_client().waits()
    }

    fn set_time(&mut self, now: Instant, wall_ms: i64) {
        let mut copier = lock(&self.0);
        (copier.now, copier.wall_ms) = (now, wall_ms);
    }

    fn silence(&self, slot: Slot) -> Option<(Instant, String)> {
        let copier = lock(&self.0);
        let (line, relay) = (copier.lines.get(&slot)?, copier.requests.batch_client());
        let delay = line.request.and_then(|id| relay.delay(id)).map(|(_, why)| why);
        line.silence(copier.now, delay.or(relay.trouble(Side::Target)))
    }

    fn throttled_until(&self) -> Option<Instant> {
        lock(&self.0).requests.batch_client().throttled_until(Side::Target)
    }

    fn abandon(&mut self, slot: Slot) {
        let mut copier = lock(&self.0);
        copier.stop(slot, |line| line.read_back.clear());
        copier.give_up(slot, Writer::clear);
    }

    fn follow(&mut self, slot: Slot, trail: Trail) {
        if let Some(line) = lock(&self.0).lines.get_mut(&slot) {
            line.trail = Some(trail);
        }
    }

    fn trail(&mut self, slot: Slot) -> Option<Trail> {
        let mut copier = lock(&self.0);
        let line = copier.lines.get_mut(&slot)?;
        line.pass_left_out();
        let trail = line.trail.as_mut()?;
        trail.keep();
        Some(*trail)
    }

    fn is_counted(&self, slot: Slot) -> bool {
        lock(&self.0).lines.get(&slot).is_some_and(Line::is_counted)
    }

    fn take_lost(&mut self, slot: Slot) -> u64 {
        lock(&self.0).lines.get_mut(&slot).map_or(0, |line| std::mem::take(&mut line.lost))
    }

    fn purge(&mut self) {
        let slots: Vec<Slot> = lock(&self.0).lines.keys().copied().collect();
        slots.into_iter().for_each(|slot| self.abandon(slot));
    }
}
