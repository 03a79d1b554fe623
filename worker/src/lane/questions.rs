//! Decides when a lane asks its ledger and what, and handles the answers.

use std::sync::Arc;
use std::time::Duration;

use common::offsets::Position;
use common::reason::Reason;
use kafka::client::record::Slot;
use kafka::client::sink::Sink;
use kafka::client::source::Source;
use kafka::form::Form;
use tokio::time::Instant;

use crate::crash_point;
use crate::lane::partition::{Doubt, LanePartition, Stage};
use crate::lane::tally::Tally;
use crate::lane::{Lane, Now};
use crate::offsets::limits::Limits;
use crate::offsets::request::{Answer, Ask, AskResult, Ledger, Question, SourceRange};
use crate::say::say;

/// The delay before an unanswered claim or a failed commit of a last floor is retried.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// How often a lane checks its partitions, even if it stores offsets less often. This limits how long re-created
/// topics, other owners and fixed causes stay undetected.
pub(super) const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A lane with more partitions than this checks the idle ones only every `LOOK_AT_IDLE_EVERY`. With its next record, a
/// partition is part of each check again. So it still writes for at most `LOOK_EVERY` without a check.
const MANY_PARTITIONS: usize = 500;
const LOOK_AT_IDLE_EVERY: Duration = Duration::from_secs(2);

/// The open questions, and when the next ones are due.
#[derive(Debug)]
pub(super) struct Open {
    /// When the open questions were sent; `None` if there are none.
    asked: Option<Instant>,
    /// When the next check of all partitions is due.
    look_due: Instant,
    /// Checks before this time leave out idle partitions.
    idle_due: Instant,
    /// When the next offset commit is due.
    store_due: Instant,
    /// When the next urgent questions may be sent: claims, last floors, lost positions.
    urgent_due: Instant,
    /// No urgent question is sent before this time, because the last ones were not answered.
    not_before: Instant,
}

impl Open {
    pub(super) fn new(now: Instant) -> Self {
        Self { asked: None, look_due: now, idle_due: now, store_due: now, urgent_due: now, not_before: now }
    }

    /// Whether the ledger may still store an offset for the lane.
    pub(super) fn is_open(&self) -> bool {
        self.asked.is_some()
    }
}

impl<F: Form> Lane<F> {
    /// Asks about all partitions if a check or a commit is due, otherwise only about urgent ones.
    pub(super) fn ask(&mut self, now: Now, sink: &mut impl Sink<F>, ledger: &mut impl Ledger) {
        let open = &self.questions;
        let next = open.urgent_due.max(open.not_before).min(open.look_due).min(open.store_due);
        if open.asked.is_some() || now.instant < next {
            return;
        }
        let store_due = now.instant >= open.store_due;
        let all = store_due || now.instant >= open.look_due;
        let with_idle = now.instant >= open.idle_due;
        let due = |(slot, partition): (Slot, &mut LanePartition)| {
            let drained = partition.is_drained();
            let keep = Ask::Keep { floor: partition.flight.floor(), store: store_due || drained };
            let (ask, urgent, closely) = match &partition.stage {
                Stage::Claiming(_) if partition.stop_by.is_some() => return None,
                Stage::Claiming(_) => (Ask::Claim, true, false),
                Stage::Held(hold) if !hold.may_store() || !partition.is_claimed() => return None,
                Stage::Held(hold) if hold.awaits_an_offset() => {
                    (Ask::Yield { floor: partition.flight.floor() }, false, false)
                }
                // After a refused commit, only another commit can show that the cause is fixed.
                Stage::Held(hold) => {
                    let keep = Ask::Keep { floor: partition.flight.floor(), store: true };
                    (keep, drained, hold.needs_fresh_limits())
                }
                Stage::Rewinding { doubt: Some(_) } if partition.flight.outstanding() > 0 => return None,
                Stage::Rewinding { doubt: Some(_) } => (keep, true, true),
                Stage::Copying if !with_idle && !drained && partition.is_idle() => return None,
                Stage::Copying | Stage::Rewinding { doubt: None } => (keep, drained, false),
                Stage::Released { .. } => return None,
            };
            let stalled = partition.is_stalled(now.instant);
            (all || urgent).then(|| {
                // Any check can store the floor: before the offset expires, or over a late commit of a previous owner.
                let trail = if ask == Ask::Claim { None } else { partition.claimed_trail.or_else(|| sink.trail(slot)) };
                trail.inspect(|trail| partition.tally.follow(trail, now.instant));
                partition.tally.lose(sink.take_lost(slot), now);
                if partition.is_read() && sink.is_counted(slot) {
                    partition.tally.review(partition.flight.floor().next_offset, partition.end, now);
                }
                Question { slot, grant: partition.grant.clone(), ask, trail, closely, stalled }
            })
        };
        let questions: Vec<Question> = self.entries().filter_map(due).collect();
        if store_due {
            self.questions.store_due = now.instant + self.bounds.commit_interval;
        }
        if all {
            self.questions.look_due = now.instant + LOOK_EVERY;
        }
        if all && with_idle && questions.len() > MANY_PARTITIONS {
            self.questions.idle_due = now.instant + LOOK_AT_IDLE_EVERY;
        }
        self.questions.urgent_due = self.questions.look_due;
        if !questions.is_empty() {
            self.questions.asked = Some(now.instant);
            ledger.ask(questions);
        }
    }

    /// Lets urgent questions be sent from this time on.
    pub(super) fn ask_soon(&mut self, at: Instant) {
        self.questions.urgent_due = self.questions.urgent_due.min(at);
    }

    /// Asks again after a delay, because there was no answer.
    fn ask_again(&mut self, now: Instant) {
        self.questions.not_before = now + ASK_AGAIN;
        self.ask_soon(now + ASK_AGAIN);
    }

    /// Handles the answers, if they have arrived.
    pub(super) fn hear(&mut self, now: Now, source: &mut impl Source<F>, ledger: &mut impl Ledger) {
        let Some(asked) = self.questions.asked else { return };
        let Some(answers) = ledger.answers() else { return };
        self.questions.asked = None;
        self.attention = true;
        let mut logged = Vec::new();
        for answer in answers {
            self.answer(answer, asked, now, source, &mut logged);
        }
    }

    /// `logged` contains the reasons that were already logged for this set of answers. If a cluster does not answer,
    /// one line covers all partitions.
    fn answer(
        &mut self,
        answer: Answer,
        asked: Instant,
        now: Now,
        source: &mut impl Source<F>,
        logged: &mut Vec<Reason>,
    ) {
        let Answer { slot, grant, verdict, trail, has_rival, limits, range, target_trouble } = answer;
        let was_suspended = self.was_suspended_since(asked);
        let asked_about = |partition: &&mut LanePartition| Arc::ptr_eq(&partition.grant, &grant);
        let Some(partition) = self.partitions[usize::from(slot.0)].as_mut().filter(asked_about) else { return };
        let limits_before = partition.limits;
        partition.limits = limits.unwrap_or(partition.limits);
        if let Some(trouble) = target_trouble.filter(|_| partition.flight.outstanding() > 0) {
            partition.target_trouble = Some(trouble);
        }
        let limits = partition.limits;
        let claiming = matches!(partition.stage, Stage::Claiming(_));
        if !matches!(verdict, AskResult::Unanswered(_)) {
            partition.unanswered = None;
        }
        match verdict {
            AskResult::Claimed(position) => {
                crash_point::pass("after-claim");
                partition.claimed(position, limits);
                partition.claimed_trail = trail;
                partition.tally = Tally::new(now.instant);
                trail.inspect(|trail| partition.tally.follow(trail, now.instant));
                if has_rival {
                    partition.tally.expect_rival(position.next_offset.0, now.instant);
                }
                if was_suspended {
                    partition.stage = Stage::Rewinding { doubt: Some(Doubt::Suspended) };
                }
                self.changed = true;
            }
            AskResult::Stored(next_offset) => {
                partition.stored = Some(next_offset);
                partition.note_stored();
                partition.tally.confirm(asked);
                self.check_succeeded(slot, asked, range, now, source);
            }
            AskResult::Obstacle(reason) if claiming => self.claim_waits(slot, reason, now, logged),
            AskResult::Unanswered(reason) if claiming => self.claim_waits(slot, reason, now, logged),
            AskResult::Obstacle(reason) => self.obstacle(slot, reason, now, source),
            AskResult::Unanswered(reason) => {
                if partition.unanswered.is_none() {
                    if is_new(&reason, logged) {
                        let grant = &partition.grant;
                        say!(warn, grant.partition, grant.epoch, %reason, "offset not stored; will retry");
                    }
                    partition.unanswered = Some((now.instant, reason));
                }
                self.ask_again(now.instant);
                return;
            }
        }
        if limits != limits_before {
            self.fit_batches(limits, now);
        }
    }

    /// Handles a successful check: both topics are unchanged, and the floor is stored. Only the source offsets that
    /// this check has found decide a doubt: earlier ones can be far off.
    fn check_succeeded(
        &mut self,
        slot: Slot,
        asked: Instant,
        range: Option<SourceRange>,
        now: Now,
        source: &mut impl Source<F>,
    ) {
        let partition = self.partition_mut(slot);
        if partition.is_drained() {
            // Records that were acknowledged after the question must still be stored.
            match partition.is_stored() {
                true => partition.release(false),
                false => self.ask_soon(now.instant),
            }
            self.changed = true;
            return;
        }
        if self.was_suspended_since(asked) {
            return self.ask_soon(now.instant);
        }
        // Otherwise the records can be in the client's queue. Discarding them there frees no memory, but makes it read further.
        let is_drained = self.drained >= asked;
        let partition = self.partition_mut(slot);
        match &partition.stage {
            Stage::Held(hold)
                if asked >= hold.since && hold.can_resume(&partition.limits, now.instant, now.wall_ms) =>
            {
                let grant = &partition.grant;
                match partition.attempts {
                    0 | 1 => say!(info, grant.partition, grant.epoch, reason = %hold.reason, "partition resumes"),
                    _ => say!(debug, grant.partition, grant.epoch, reason = %hold.reason, "retrying the partition"),
                }
                partition.stage = Stage::Rewinding { doubt: None };
                self.changed = true;
            }
            Stage::Rewinding { doubt: Some(doubt) } => {
                let Position { next_offset: next, leader_epoch } = partition.flight.floor();
                let reason = match (*doubt, range) {
                    (Doubt::Suspended, _) => None,
                    (Doubt::Packing, _) if partition.limits.source_batch_bytes_max.is_none() => {
                        return self.ask_again(now.instant);
                    }
                    (Doubt::Packing, _) => None,
                    (_, None) => return self.ask_again(now.instant),
                    (Doubt::Truncated, Some(range)) => Some(Reason::Truncated { next, log_end: range.high_watermark }),
                    // Records before `next` were read, so the source has lost them.
                    (Doubt::OutOfRange, Some(range)) if next > range.high_watermark && leader_epoch.is_some() => {
                        Some(Reason::Truncated { next, log_end: range.high_watermark })
                    }
                    (Doubt::OutOfRange, Some(range)) if next < range.start || next > range.high_watermark => {
                        Some(Reason::OutOfRange { next, log_start: range.start, log_end: range.high_watermark })
                    }
                    (Doubt::OutOfRange, Some(_)) => None,
                };
                match reason {
                    Some(reason) => self.hold(slot, reason, None, now, source),
                    None => partition.stage = Stage::Rewinding { doubt: None },
                }
            }
            Stage::Copying if F::LOSES_TRACK && is_drained && partition.is_deaf(now.instant) => {
                let grant = &partition.grant;
                say!(
                    warn,
                    grant.partition,
                    grant.epoch,
                    "the source has more records but delivers none; reading the partition again"
                );
                partition.nudges += 1;
                partition.last_arrival = now.instant;
                self.rewind(slot, None, source);
            }
            _ => {}
        }
    }

    /// Whether the lane was suspended after this time. Answers to earlier questions are then outdated.
    fn was_suspended_since(&self, asked: Instant) -> bool {
        self.woke.is_some_and(|woke| asked < woke)
    }

    /// Handles a claim that is not possible now. It is retried if the reason heals by itself.
    fn claim_waits(&mut self, slot: Slot, reason: Reason, now: Now, logged: &mut Vec<Reason>) {
        let partition = self.partition_mut(slot);
        let heals = reason.heals();
        if !matches!(&partition.stage, Stage::Claiming(Some(known)) if *known == reason) {
            if is_new(&reason, logged) {
                say!(warn, partition.grant.partition, partition.grant.epoch, %reason, "partition cannot be claimed yet");
            }
            self.changed = true;
        }
        let partition = self.partition_mut(slot);
        match heals {
            true => partition.stage = Stage::Claiming(Some(reason)),
            false => partition.hold(super::Hold {
                reason,
                since: now.instant,
                record: None,
                limits: Limits::NONE,
                attempts: 0,
                is_stored: false,
            }),
        }
        self.ask_soon(now.instant + ASK_AGAIN);
    }

    /// Handles a failed check of a claimed partition.
    fn obstacle(&mut self, slot: Slot, reason: Reason, now: Now, source: &mut impl Source<F>) {
        let partition = self.partition_mut(slot);
        if partition.is_drained() {
            partition.release(false);
            self.changed = true;
        } else if matches!(&partition.stage, Stage::Held(hold) if hold.reason == reason || !hold.reason.heals()) {
            // The reason is already known, or the current one needs an operator.
        } else {
            self.hold(slot, reason, None, now, source);
        }
    }
}

/// Whether a reason was not logged yet. Adds it to `logged`. One error stands for all of its cluster, because each names its partition.
fn is_new(reason: &Reason, logged: &mut Vec<Reason>) -> bool {
    let is_new = !logged.iter().any(|known| match (known, reason) {
        (Reason::Unreachable { side: known, .. }, Reason::Unreachable { side, .. }) => known == side,
        _ => known == reason,
    });
    if is_new {
        logged.push(reason.clone());
    }
    is_new
}
