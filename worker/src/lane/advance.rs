//! Advances partitions: holds, rewinds, reads, keeps back and releases them. Also replaces the sink.

use std::time::Duration;

use common::ids::TopicPartition;
use common::offsets::Position;
use common::reason::{Reason, Side};
use kafka::client::record::Slot;
use kafka::client::sink::Sink;
use kafka::client::source::Source;
use kafka::form::Form;

use crate::crash_point;
use crate::engine::Released;
use crate::lane::hold::Hold;
use crate::lane::partition::{Doubt, LanePartition, Stage};
use crate::lane::questions::LOOK_EVERY;
use crate::lane::{Lane, Now, STALL_MAX, SinkState};
use crate::offsets::limits::{Limits, RecordShape};
use crate::say::say;

/// The delay before a new sink, if the last one broke without an acknowledgement. It doubles each time.
const SINK_BACK_OFF_MIN: Duration = Duration::from_millis(50);
/// The maximum of this delay.
const SINK_BACK_OFF_MAX: Duration = Duration::from_secs(5);
/// How long to wait for the last results of a broken sink. Each acknowledgement avoids a duplicate.
const LAST_ANSWERS_MAX: Duration = Duration::from_secs(1);
/// How long to wait for the committer after the deadline of a release. It may still store the last floor or a claim. The
/// next owner overwrites a commit that arrives even later.
const LAST_STORE_MAX: Duration = Duration::from_secs(5);
/// The minimum batch size, even if a topic's limit is smaller. An empty batch has 61 bytes.
const BATCH_BYTES_MIN: usize = 256;
/// The partitions that one step starts to read. librdkafka needs over a second for ten thousand, which would look like a suspension.
const READS_PER_STEP: usize = 250;

impl<F: Form> Lane<F> {
    /// Advances all partitions that can continue. Returns immediately if nothing has happened.
    pub(super) fn advance(&mut self, now: Now, source: &mut impl Source<F>, sink: &mut impl Sink<F>) {
        let waiting = self.sink != SinkState::Working;
        if !std::mem::take(&mut self.attention) && !waiting {
            return;
        }
        let mut reads = Vec::new();
        let mut urgent = false;
        let mut overdue = false;
        let working = self.sink == SinkState::Working;
        for index in 0..self.partitions.len() {
            let slot = super::slot(index);
            let Some(partition) = self.partitions[index].as_mut() else { continue };
            // A release has a deadline, so each step checks it.
            self.attention |= partition.stop_by.is_some();
            if partition.is_drained() && sink.isolates_failures() {
                // The next owner asks the target what has arrived, so records that were given up are no loose end.
                partition.flight.rewind();
            }
            match (&partition.stage, partition.stop_by) {
                (Stage::Released { clean }, _) if partition.flight.outstanding() == 0 => {
                    if partition.open {
                        sink.close(slot);
                    }
                    let (partition, epoch) = (partition.grant.partition.clone(), partition.grant.epoch);
                    self.released.push(Released { partition, epoch, clean: *clean });
                    self.partitions[index] = None;
                    self.changed = true;
                }
                (Stage::Released { .. }, _) => {}
                // The committer may still be storing the claim.
                (_, Some(by))
                    if !partition.is_claimed() && self.questions.is_open() && now.instant < by + LAST_STORE_MAX => {}
                (_, Some(_)) if !partition.is_claimed() => {
                    partition.release(self.questions.is_open());
                }
                (Stage::Held(hold), Some(_))
                    if partition.is_drained() && (!hold.may_store() || hold.awaits_an_offset()) =>
                {
                    partition.release(false);
                }
                (_, Some(by)) if partition.is_drained() => {
                    crash_point::pass("in-release");
                    urgent = true;
                    // Try at least once to store the last floor, but do not wait forever.
                    let in_vain = partition.unanswered.is_some() || now.instant >= by + LAST_STORE_MAX;
                    if now.instant >= by && in_vain {
                        let grant = &partition.grant;
                        say!(warn, grant.partition, grant.epoch, "released without storing its last offset");
                        partition.release(true);
                    }
                }
                (_, Some(by)) if now.instant >= by && sink.isolates_failures() => sink.abandon(slot),
                (_, Some(by)) => overdue |= now.instant >= by,
                (Stage::Claiming(None) | Stage::Rewinding { doubt: Some(_) }, None) => urgent = true,
                (Stage::Rewinding { doubt: None }, None) if reads.len() >= READS_PER_STEP => self.attention = true,
                (Stage::Rewinding { doubt: None }, None) if partition.flight.outstanding() == 0 && working => {
                    let opened = if partition.open { Ok(()) } else { sink.open(slot, &partition.grant.target()) };
                    if let Some(trail) = partition.claimed_trail.take() {
                        sink.follow(slot, trail);
                    }
                    match opened {
                        Ok(()) => {
                            partition.open = true;
                            reads.push((slot, partition.grant.partition.source(), partition.flight.rewind()));
                        }
                        Err(error) => {
                            let grant = &partition.grant;
                            say!(warn, grant.partition, grant.epoch, %error, "cannot open the target partition");
                        }
                    }
                }
                _ => {}
            }
        }
        self.read(&reads, now, source);
        if urgent {
            self.ask_soon(now.instant);
        }
        let narrowing_too_long = match self.sink {
            SinkState::Narrowing { since } => now.instant.saturating_duration_since(since) > STALL_MAX,
            SinkState::Working | SinkState::Broken { .. } => false,
        };
        if narrowing_too_long {
            tracing::info!(
                "a topic needs smaller batches, but in-flight records are not acknowledged; discarding them"
            );
            self.break_sink(now, source);
        }
        if overdue && !matches!(self.sink, SinkState::Broken { .. }) {
            tracing::warn!("a release has reached its deadline; discarding in-flight records");
            self.break_sink(now, source);
        }
        self.purge_broken_sink(overdue || narrowing_too_long, now, sink);
    }

    /// Assigns partitions at the source in one call.
    fn read(&mut self, reads: &[(Slot, TopicPartition, Position)], now: Now, source: &mut impl Source<F>) {
        if reads.is_empty() {
            return;
        }
        let outcome = source.assign(reads);
        for (slot, ..) in reads {
            match &outcome {
                Ok(()) => {
                    let partition = self.partition_mut(*slot);
                    partition.stage = Stage::Copying;
                    partition.last_arrival = now.instant;
                }
                Err(error) => {
                    let reason = Reason::Unreachable { side: Side::Source, error: error.text.clone() };
                    self.hold(*slot, reason, None, now, source);
                }
            }
        }
        self.changed = true;
    }

    /// Stops reading a partition, in any stage.
    pub(super) fn unread(&mut self, slot: Slot, source: &mut impl Source<F>) {
        let partition = self.partition_mut(slot);
        if !matches!(partition.stage, Stage::Copying) {
            return;
        }
        if std::mem::take(&mut partition.kept_back) {
            self.kept_back -= 1;
            let partition = self.partition_mut(slot);
            let bytes = partition.flight.bytes();
            self.kept_back_bytes -= bytes;
        }
        if let Err(error) = source.unassign(&[slot]) {
            tracing::warn!(%error, "cannot unassign a partition; its records are ignored");
        }
    }

    /// Holds a partition.
    pub(super) fn hold(
        &mut self,
        slot: Slot,
        reason: Reason,
        record: Option<RecordShape>,
        now: Now,
        source: &mut impl Source<F>,
    ) {
        self.unread(slot, source);
        let partition = self.partition_mut(slot);
        match &partition.stage {
            Stage::Released { .. } => return,
            // Partitions of one topic fail together, and each failure holds all of them.
            Stage::Held(held) if held.since == now.instant && held.reason.kind() == reason.kind() => return,
            _ => {}
        }
        let limits = partition.limits;
        let (attempts, is_stored) = (partition.attempts, partition.is_stored());
        let grant = &partition.grant;
        match partition.last_reason.as_ref() == Some(&reason) {
            true => say!(debug, grant.partition, grant.epoch, %reason, "partition is still held"),
            false => say!(warn, grant.partition, grant.epoch, %reason, "partition is held"),
        }
        partition.hold(Hold { reason, since: now.instant, record, limits, attempts, is_stored });
        self.changed = true;
        self.attention = true;
    }

    /// Detects a suspension of the process. Steps are much shorter than `LOOK_EVERY` otherwise. After a suspension, all
    /// partitions are checked before they are read again.
    pub(super) fn detect_suspension(&mut self, now: Now, source: &mut impl Source<F>) {
        let stood = now.moment.since(std::mem::replace(&mut self.stepped, now.moment));
        if stood <= LOOK_EVERY || self.is_empty() {
            return;
        }
        tracing::warn!(?stood, "the process was suspended; checking its partitions before it reads more records");
        self.woke = Some(now.instant);
        for index in 0..self.partitions.len() {
            if let Some(LanePartition { stage: Stage::Copying | Stage::Rewinding { doubt: None }, .. }) =
                &self.partitions[index]
            {
                self.unread(super::slot(index), source);
                self.partition_mut(super::slot(index)).stage = Stage::Rewinding { doubt: Some(Doubt::Suspended) };
            }
        }
        self.attention = true;
    }

    /// Reads a partition again from its floor, when nothing is outstanding.
    pub(super) fn rewind(&mut self, slot: Slot, doubt: Option<Doubt>, source: &mut impl Source<F>) {
        self.unread(slot, source);
        let partition = self.partition_mut(slot);
        if matches!(partition.stage, Stage::Copying) {
            partition.stage = Stage::Rewinding { doubt };
        }
        self.attention = true;
    }

    /// Gives up the sink. Its unsent records are discarded, and all partitions are read again from their floors.
    pub(super) fn break_sink(&mut self, now: Now, source: &mut impl Source<F>) {
        if matches!(self.sink, SinkState::Broken { .. }) {
            return;
        }
        self.sink = SinkState::Broken { purge_at: Some(now.instant + LAST_ANSWERS_MAX) };
        self.sink_failures += 1;
        self.attention = true;
        self.rewind_all(source);
    }

    /// Discards the outstanding records of a broken sink when that is due.
    fn purge_broken_sink(&mut self, overdue: bool, now: Now, sink: &mut impl Sink<F>) {
        if let SinkState::Broken { purge_at: Some(due) } = self.sink
            && (overdue || now.instant >= due)
        {
            sink.purge();
            self.sink = SinkState::Broken { purge_at: None };
        }
    }

    /// Replaces the sink if a topic accepts only smaller batches. In-flight records are completed first.
    pub(super) fn fit_batches(&mut self, limits: Limits, now: Now) {
        let fits = u64::try_from(self.batch_bytes).is_ok_and(|batch_bytes| batch_bytes <= limits.batch_bytes_max);
        if !fits && self.batch_bytes > BATCH_BYTES_MIN && self.sink == SinkState::Working {
            self.sink = SinkState::Narrowing { since: now.instant };
        }
    }

    pub(super) fn rewind_all(&mut self, source: &mut impl Source<F>) {
        for index in 0..self.partitions.len() {
            if matches!(&self.partitions[index], Some(LanePartition { stage: Stage::Copying, .. })) {
                self.rewind(super::slot(index), None, source);
            }
        }
    }

    /// The maximum batch size that all topics of the lane accept, in bytes.
    pub(super) fn narrowest_batch(&self) -> usize {
        let narrowest = self.partitions.iter().flatten().map(|partition| partition.limits.batch_bytes_max).min();
        let narrowest = usize::try_from(narrowest.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
        narrowest.clamp(BATCH_BYTES_MIN, self.bounds.batch_bytes.max(BATCH_BYTES_MIN))
    }

    pub(super) fn sink_back_off(&self) -> Duration {
        match self.sink_failures {
            0 | 1 => Duration::ZERO,
            failures => SINK_BACK_OFF_MIN.saturating_mul(1 << failures.min(8)).min(SINK_BACK_OFF_MAX),
        }
    }

    /// Keeps back partitions that fill the memory without acknowledgements, and resumes them after an acknowledgement. While no
    /// broker of the target can be reached, all partitions are kept back: their records cannot be delivered.
    pub(super) fn make_room(&mut self, now: Now, source: &mut impl Source<F>, sink: &impl Sink<F>) {
        let is_cut_off = self.is_silent(now) && sink.is_cut_off();
        if self.has_room() && self.kept_back == 0 && !is_cut_off {
            return;
        }
        let stalled = |partition: &LanePartition| {
            partition.flight.outstanding() > 0
                && now.instant.saturating_duration_since(partition.last_arrival) > STALL_MAX
        };
        let full = !self.has_room();
        // One line stands for all partitions that are paused together.
        let mut is_logged = false;
        let someone_moves = self.partitions.iter().flatten().any(|p| p.is_read() && !p.kept_back && !stalled(p));
        for index in 0..self.partitions.len() {
            let Some(partition) = self.partitions[index].as_ref().filter(|partition| partition.is_read()) else {
                continue;
            };
            let may_send = sink.isolates_failures() || partition.may_send();
            if partition.kept_back && !is_cut_off && !stalled(partition) && may_send {
                self.keep_back(super::slot(index), false, source);
            } else if !partition.kept_back && (is_cut_off || full && someone_moves && stalled(partition)) {
                if !is_cut_off && !std::mem::replace(&mut is_logged, true) {
                    let grant = &partition.grant;
                    say!(
                        info,
                        grant.partition,
                        grant.epoch,
                        "reading is paused, because the target acknowledges none of the partition's records"
                    );
                }
                self.keep_back(super::slot(index), true, source);
            }
        }
    }

    /// Pauses or resumes a partition at the source.
    pub(super) fn keep_back(&mut self, slot: Slot, is_kept_back: bool, source: &mut impl Source<F>) {
        let partition = self.partition_mut(slot);
        if std::mem::replace(&mut partition.kept_back, is_kept_back) == is_kept_back {
            return;
        }
        let bytes = partition.flight.bytes();
        let outcome = if is_kept_back {
            self.kept_back += 1;
            self.kept_back_bytes += bytes;
            source.pause(slot)
        } else {
            self.kept_back -= 1;
            self.kept_back_bytes -= bytes;
            source.resume(slot)
        };
        if let Err(error) = outcome {
            tracing::warn!(%error, "cannot pause or resume reading a partition");
        }
    }
}
