//! Handles deliveries: acknowledgements advance the floor, and the first failure breaks the sink.

use common::reason::{Reason, Side};
use kafka::client::record::Slot;
use kafka::client::sink::{Delivery, Sink};
use kafka::client::source::Source;
use kafka::error::ErrorKind;
use kafka::form::Form;

use crate::lane::partition::{LanePartition, Stage};
use crate::lane::{Lane, Now, SinkState};
use crate::say::say;

impl<F: Form> Lane<F> {
    /// Handles all available deliveries.
    pub(super) fn serve(&mut self, now: Now, source: &mut impl Source<F>, sink: &mut impl Sink<F>) {
        let mut deliveries = std::mem::take(&mut self.deliveries);
        sink.serve(&mut deliveries);
        if sink.outstanding() == 0 || !deliveries.is_empty() {
            self.delivered = now.instant;
        }
        let mut failed: Vec<Slot> = Vec::new();
        let mut guilty: Vec<(Slot, Reason)> = Vec::new();
        let is_by_records = !sink.isolates_failures();
        for Delivery { slot, offset, target_offset, outcome } in deliveries.drain(..) {
            let partition = self.partitions[usize::from(slot.0)].as_mut().expect("a slot is kept while outstanding");
            let before = partition.flight.bytes();
            match outcome {
                Ok(()) => {
                    partition.arrived(offset, now.instant);
                    if is_by_records {
                        count(partition, offset, target_offset, now);
                    }
                    self.sink_failures = 0;
                    self.sink_trouble = None;
                    if let SinkState::Narrowing { since } = &mut self.sink {
                        *since = now.instant;
                    }
                }
                Err(kind) => {
                    if !failed.contains(&slot) {
                        failed.push(slot);
                    }
                    partition.flight.fail(offset);
                    partition.tally.expect_strays(is_by_records.into(), now.instant);
                    let blamed = guilty.iter().any(|(other, _)| *other == slot);
                    if !blamed && !matches!(kind, ErrorKind::ProducerFatal | ErrorKind::Purged) {
                        guilty.push((slot, refusal(kind, offset, "refused when it was written")));
                    }
                }
            }
            let weight = before - partition.flight.bytes();
            self.in_flight_bytes -= weight;
            if partition.kept_back {
                self.kept_back_bytes -= weight;
            }
            if partition.flight.outstanding() == 0 {
                self.attention = true;
            }
        }
        self.deliveries = deliveries;
        self.note_trouble(sink);
        match sink.isolates_failures() {
            true => failed.into_iter().for_each(|slot| self.rewind(slot, None, source)),
            false if !failed.is_empty() => self.break_sink(now, source),
            false => {}
        }
        for (slot, reason) in guilty {
            self.blame(slot, reason, now, source);
        }
    }

    /// Stores why the target accepts no records, because the next sink does not know it. Logs each cause once.
    fn note_trouble(&mut self, sink: &impl Sink<F>) {
        let Some(trouble) = sink.trouble().filter(|trouble| self.sink_trouble.as_deref() != Some(trouble)) else {
            return;
        };
        tracing::warn!(error = trouble, "trouble with the target cluster");
        self.sink_trouble = Some(trouble.to_owned());
    }

    /// Holds the partition of a refused record. If the cause concerns the whole topic, holds all its partitions,
    /// because each of them would break another sink.
    fn blame(&mut self, slot: Slot, reason: Reason, now: Now, source: &mut impl Source<F>) {
        let topic = self.partition_mut(slot).grant.target_topic.clone();
        let of_topic = matches!(reason, Reason::Denied { .. } | Reason::TopicMissing { .. });
        // A partition without a claim continues to claim, and one that needs an operator keeps its reason.
        let shares = |partition: &LanePartition| {
            let heals = !matches!(&partition.stage, Stage::Held(hold) if !hold.reason.heals());
            of_topic && partition.grant.target_topic == topic && partition.is_claimed() && heals
        };
        let blamed = self.entries().filter(|(other, partition)| *other == slot || shares(partition));
        let slots: Vec<Slot> = blamed.map(|(slot, _)| slot).collect();
        for slot in slots {
            self.hold(slot, reason.clone(), None, now, source);
        }
    }
}

/// Counts an acknowledged record, and logs the loss that its target offset shows.
#[inline]
fn count(partition: &mut LanePartition, offset: i64, target_offset: Option<i64>, now: Now) {
    // An acknowledgement that overtakes an earlier one would make that one look like a step back.
    let is_in_order = partition.flight.floor().next_offset.0 > offset;
    if let Some(lost) = partition.tally.acknowledge(target_offset.filter(|_| is_in_order), now) {
        say!(
            error,
            partition.grant.partition,
            partition.grant.epoch,
            "the target has lost its offsets {} to {}, which it had acknowledged. They had records from before source offset \
             {offset}, and are not copied again",
            lost.start,
            lost.end - 1
        );
    }
}

/// The reason for a failed delivery. The broker returns only the kind of error. The committer checks the topic afterwards.
pub(super) fn refusal(kind: ErrorKind, offset: i64, text: &str) -> Reason {
    match kind {
        ErrorKind::TopicDenied => Reason::Denied { side: Side::Target },
        ErrorKind::UnknownTopic => Reason::TopicMissing { side: Side::Target },
        ErrorKind::RecordTooLarge => Reason::RecordRefused {
            offset,
            error: format!("larger than max.message.bytes of the target topic, {text}"),
        },
        ErrorKind::InvalidTimestamp => Reason::RecordRefused { offset, error: format!("its timestamp, {text}") },
        ErrorKind::InvalidRecord => Reason::RecordRefused { offset, error: format!("an invalid record, {text}") },
        _ => Reason::RecordRefused { offset, error: format!("{kind:?}, {text}") },
    }
}
