//! The committer makes claims and stores floors for all lanes of a route, because these requests block.
//!
//! Owns the order of checks and commits. It stores a floor only after it has found both topics unchanged and no other
//! owner. All these checks start *after* the floor was reached. It never handles records, and does not decide which
//! partitions run.
//!
//! ```text
//! questions -> topics of both sides -> stored offsets -> judge -> where claims start -> store -> read claims back
//!              missing, denied,        greater pair               out of range
//!              re-created                                                        if requested:
//!                  `------------------------`-----------------------`-> Obstacle   available source offsets
//! ```
//!
//! Kafka cannot compare and store in one step. If more than a heartbeat interval passes between check and commit (the
//! machine was suspended, the process was stopped, or a cluster is slow), the committer first reads the stored offsets
//! again.
//!
//! If a request fails, its questions are `Unanswered`. The lane then asks again, which is always safe.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use common::assignment::Grant;
use common::bug::{self, Bug};
use common::config::RouteConfig;
use common::identity::{Identity, Owner, StoredBy, StoredOffset};
use common::ids::{SessionId, TopicName, TopicPartition};
use common::offsets::{NextOffset, Position};
use common::reason::{Reason, Side};
use common::trail::Trail;
use kafka::client::admin::ClusterAdmin;
use kafka::client::offsets::{GroupOffset, GroupStore};
use kafka::error::{Error, ErrorKind};
use tokio::time::Instant;

use crate::clock::Moment;
use crate::crash_point;
use crate::lease::Lease;
use crate::offsets::limits::Limits;
pub use crate::offsets::queue::LedgerHandle;
pub(crate) use crate::offsets::queue::{Desk, Exchange};
use crate::offsets::request::{Answer, Ask, AskResult, Question, SourceRange};
use crate::offsets::rules::{self, Keep, Start, Terms};
use crate::say::say;

/// How long an offset stays readable for earlier releases after a takeover. They look once a second.
const PLAIN_FOR: Duration = Duration::from_secs(3);
/// An unchanged offset is stored again after this time, because brokers delete offsets that nobody stores again
/// (`offsets.retention.minutes`, a week by default). One commit in ten minutes costs almost nothing.
const STORE_AGAIN_AFTER: Duration = Duration::from_secs(600);
/// How long the settings of a target topic are cached, unless a lane requests current ones.
pub(super) const LIMITS_GOOD_FOR: Duration = Duration::from_secs(10);

/// Makes claims and stores floors for one route.
pub struct Committer {
    pub(super) route: RouteConfig,
    pub(super) session: SessionId,
    pub(super) lease: Arc<Lease>,
    pub(super) source: Arc<dyn ClusterAdmin>,
    pub(super) target: Arc<dyn ClusterAdmin>,
    pub(super) offsets: GroupStore,
    /// Since when the stored offset of a partition cannot be read.
    pub(super) unreadable_since: BTreeMap<TopicPartition, Instant>,
    pub(super) limits: BTreeMap<TopicName, (Instant, Limits)>,
    /// `max.message.bytes` of source topics, if a lane has requested it.
    pub(super) source_batches: BTreeMap<TopicName, u64>,
    pub(super) stored_at: BTreeMap<TopicPartition, Instant>,
    /// Until when offsets are stored without a trail.
    pub(super) plain_until: BTreeMap<TopicPartition, Instant>,
}

/// A question and its intermediate results.
pub(super) struct Case<'a> {
    pub(super) question: &'a Question,
    pub(super) identity: Identity,
    pub(super) source: TopicPartition,
    pub(super) limits: Option<Limits>,
    pub(super) range: Option<SourceRange>,
    /// Whether the stored offset was read. `stored` is then the result.
    pub(super) looked: bool,
    pub(super) stored: Option<StoredOffset>,
    /// The position to store, if it is known.
    pub(super) store: Option<Position>,
    /// The trail to store with it, if the partition is copied in whole batches.
    pub(super) trail: Option<Trail>,
    /// Whether the offset is stored without it.
    pub(super) is_plain: bool,
    /// The end of the target partition before the stored offset was read, for a claim that begins a trail.
    pub(super) target_end: Option<NextOffset>,
    /// The answer, if it is known.
    pub(super) verdict: Option<AskResult>,
}

impl Committer {
    /// A committer for the offsets of `route` that acts for `session`.
    pub fn new(
        route: RouteConfig,
        session: SessionId,
        lease: Arc<Lease>,
        source: Arc<dyn ClusterAdmin>,
        target: Arc<dyn ClusterAdmin>,
        offsets: GroupStore,
    ) -> Self {
        let (unreadable_since, limits, source_batches, stored_at, plain_until) = Default::default();
        Self {
            route,
            session,
            lease,
            source,
            target,
            offsets,
            unreadable_since,
            limits,
            source_batches,
            stored_at,
            plain_until,
        }
    }

    /// Answers questions in order. Blocks for up to the request timeouts of both clusters.
    pub fn answer(&mut self, questions: &[Question], now: Instant) -> Vec<Answer> {
        let mut cases: Vec<Case<'_>> = questions.iter().map(|question| self.case(question)).collect();
        if let Err(reason) = self.work(&mut cases, now) {
            let open = cases.iter_mut().filter(|case| case.verdict.is_none());
            open.for_each(|case| case.verdict = Some(AskResult::Unanswered(reason.clone())));
        }
        cases.iter_mut().for_each(|case| self.stop_if_unreadable(case, now));
        self.look_at_ranges(&mut cases);
        let stalled = questions.iter().any(|question| question.stalled);
        let target_trouble = if stalled { self.target.check_brokers().unwrap_or_else(Some) } else { None };
        let answer = |case: Case<'_>| Answer {
            slot: case.question.slot,
            grant: case.question.grant.clone(),
            trail: case.trail.filter(|_| case.question.ask == Ask::Claim),
            has_rival: case
                .stored
                .is_some_and(|stored| stored.epoch().0 > 0 && (case.trail.is_none() || case.trail != stored.trail)),
            verdict: case.verdict.expect("every case is answered or the work failed"),
            limits: case.limits,
            range: case.range,
            target_trouble: target_trouble.as_ref().filter(|_| case.question.stalled).map(|error| error.text.clone()),
        };
        cases.into_iter().map(answer).collect()
    }

    /// An unknown result alone stops no partition. But a detached worker may have lost its partitions long ago, and
    /// only the stored offsets can show that. So it stops a partition whose stored offset could not be read for a whole
    /// lease.
    fn stop_if_unreadable(&mut self, case: &mut Case<'_>, now: Instant) {
        if case.looked || case.question.ask == Ask::Claim {
            self.unreadable_since.remove(&case.source);
            return;
        }
        let Some(AskResult::Unanswered(reason)) = &case.verdict else { return };
        let since = *self.unreadable_since.entry(case.source.clone()).or_insert(now);
        let too_long = now.saturating_duration_since(since) >= self.lease.lease();
        if too_long && self.lease.is_detached(Moment::at(now)) {
            case.verdict = Some(AskResult::Obstacle(reason.clone()));
        }
    }

    /// Takes all cases through the steps. Answered cases skip the remaining steps. An error applies to all unanswered
    /// cases.
    fn work(&mut self, cases: &mut [Case<'_>], now: Instant) -> Result<(), Reason> {
        self.look_at_topics(cases)?;
        self.look_at_limits(cases, now);
        self.look_at_source_batches(cases);
        self.look_at_target_ends(cases)?;
        let looked = Moment::now();
        let stored = self.read_stored(cases)?;
        let detached = self.lease.is_detached(Moment::at(now));
        let mut starts = Vec::new();
        for (case, stored) in cases.iter_mut().filter(|case| case.verdict.is_none()).zip(stored) {
            let grant = &case.question.grant;
            (case.looked, case.stored) = (true, stored);
            let stored = case.stored.as_ref();
            let last = self.stored_at.get(&case.source);
            let again = last.is_none_or(|at| now.saturating_duration_since(*at) >= STORE_AGAIN_AFTER);
            let outcome = match case.question.ask {
                Ask::Claim => {
                    let terms = Terms {
                        start: grant.start,
                        noted: grant.noted_offset,
                        offsets_since: self.route.offsets_since,
                        accept_foreign: self.route.accept_foreign_offsets || grant.accept_foreign_offset,
                    };
                    let continues = |stored: &&StoredOffset| {
                        case.identity.mismatch(&stored.stored_by, terms.offsets_since).is_none()
                    };
                    case.trail = stored.filter(continues).and_then(|stored| stored.trail);
                    rules::claim(&case.identity, stored, terms, detached).map(|start| {
                        let position = if let Start::At(position) = start { Some(position) } else { None };
                        starts.push(start);
                        position
                    })
                }
                Ask::Keep { floor, store } => {
                    case.trail = case.question.trail;
                    case.keep(floor, (store, again), detached)
                }
                Ask::Yield { floor } => {
                    let position = rules::yielded(&case.identity, stored, floor);
                    let is_ours = position.next_offset == floor.next_offset;
                    case.trail = if is_ours { case.question.trail } else { stored.and_then(|stored| stored.trail) };
                    case.keep(position, (false, again), detached)
                }
            };
            match outcome {
                Ok(store) => case.store = store,
                Err(reason) => case.verdict = Some(AskResult::Obstacle(reason)),
            }
        }
        self.look_for_starts(cases, &starts)?;
        self.begin_trails(cases);
        if Moment::now().since(looked) > self.lease.every() {
            self.read_stored_again(cases)?;
        }
        self.store(cases, now)?;
        self.read_claims_back(cases)
    }

    /// Reads the stored offsets again. The process or the machine may have been suspended since the first read, and
    /// another owner may have stored an offset meanwhile.
    fn read_stored_again(&mut self, cases: &mut [Case<'_>]) -> Result<(), Reason> {
        let stored = self.read_stored(cases)?;
        for (case, stored) in cases.iter_mut().filter(|case| case.verdict.is_none()).zip(stored) {
            if case.stored != stored {
                let error = "the stored offset has changed since it was read".to_owned();
                case.verdict = Some(AskResult::Unanswered(Reason::Unreachable { side: Side::Source, error }));
            }
        }
        Ok(())
    }

    fn case<'a>(&self, question: &'a Question) -> Case<'a> {
        let grant = &question.grant;
        Case {
            question,
            identity: self.identity(grant),
            source: grant.partition.source(),
            limits: None,
            range: None,
            looked: false,
            stored: None,
            store: None,
            trail: None,
            is_plain: false,
            target_end: None,
            verdict: None,
        }
    }

    /// Begins the trails of claims that continue none.
    fn begin_trails(&self, cases: &mut [Case<'_>]) {
        let is_claim = |case: &&mut Case<'_>| case.verdict.is_none() && case.question.ask == Ask::Claim;
        for case in cases.iter_mut().filter(is_claim) {
            let Some((position, end)) = case.store.zip(case.target_end) else {
                case.trail = None;
                continue;
            };
            let grant = &case.question.grant;
            let partition = format!(
                "{} {} {} {} {} {}",
                self.route.fleet,
                self.route.group,
                case.source,
                grant.source_topic_id,
                grant.target(),
                grant.target_topic_id
            );
            case.trail.get_or_insert_with(|| Trail::begin(&partition, position.next_offset.0, end.0));
        }
    }

    fn identity(&self, grant: &Grant) -> Identity {
        Identity {
            fleet: self.route.fleet.clone(),
            route_incarnation: self.route.incarnation,
            source_topic_id: grant.source_topic_id,
            target_topic_id: grant.target_topic_id,
            owner: Owner { epoch: grant.epoch, session: self.session },
        }
    }

    /// The stored offsets of all unanswered cases, in order.
    fn read_stored(&mut self, cases: &[Case<'_>]) -> Result<Vec<Option<StoredOffset>>, Reason> {
        let undecided = cases.iter().filter(|case| case.verdict.is_none());
        let partitions: Vec<TopicPartition> = undecided.map(|case| case.source.clone()).collect();
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        let offsets = self.offsets.read(&partitions).map_err(|error| unreachable(Side::Source, &error))?;
        Ok(offsets.into_iter().map(|offset| offset.map(parse)).collect())
    }

    /// Stores the positions, and answers all remaining cases.
    fn store(&mut self, cases: &mut [Case<'_>], now: Instant) -> Result<(), Reason> {
        if bug::is(Bug::NoClaim) {
            let claims = cases.iter_mut().filter(|case| case.verdict.is_none() && case.question.ask == Ask::Claim);
            claims.for_each(|case| case.verdict = case.store.map(AskResult::Claimed));
        }
        self.keep_plain(cases, now);
        let stores = |case: &&Case<'_>| case.verdict.is_none() && case.store.is_some();
        let commits: Vec<(TopicPartition, GroupOffset)> = cases.iter().filter(stores).map(Case::commit).collect();
        let outcomes = if commits.is_empty() {
            Vec::new()
        } else {
            crash_point::pass("before-checkpoint");
            let outcomes = match self.offsets.commit(&commits) {
                Ok(outcomes) => outcomes,
                Err(error) if error.kind == ErrorKind::GroupHasMembers => {
                    let refused = |_: &_| Err(error.clone());
                    commits.iter().map(refused).collect()
                }
                Err(error) => return Err(unreachable(Side::Source, &error)),
            };
            crash_point::pass("after-checkpoint");
            outcomes
        };
        let mut outcomes = outcomes.into_iter();
        for case in cases.iter_mut().filter(|case| case.verdict.is_none()) {
            case.verdict = Some(match (case.store, case.question.ask) {
                (Some(position), ask) => match outcomes.next().expect("one outcome for each commit") {
                    Ok(()) => {
                        self.stored_at.insert(case.source.clone(), now);
                        match ask {
                            Ask::Claim => {
                                case.log_if_expired(position);
                                AskResult::Claimed(position)
                            }
                            Ask::Keep { .. } | Ask::Yield { .. } => AskResult::Stored(position.next_offset),
                        }
                    }
                    Err(error) => match error.kind {
                        ErrorKind::GroupHasMembers => AskResult::Obstacle(Reason::GroupHasMembers),
                        ErrorKind::UnknownTopic => AskResult::Obstacle(Reason::TopicMissing { side: Side::Source }),
                        ErrorKind::TopicDenied => AskResult::Obstacle(Reason::Denied { side: Side::Source }),
                        _ => AskResult::Unanswered(unreachable(Side::Source, &error)),
                    },
                },
                (None, _) => unreachable!("a case has something to store or a verdict"),
            });
        }
        Ok(())
    }

    /// After a claim of a partition that was copied one record at a time, offsets are stored without a trail for a while. The
    /// previous owner may be an earlier release, which cannot read trails. It must see that it was replaced.
    fn keep_plain(&mut self, cases: &mut [Case<'_>], now: Instant) {
        for case in cases {
            let is_by_records = |stored: &StoredOffset| {
                // Under epoch 0, a mirror has only announced the partition.
                stored.trail.is_none()
                    && stored.epoch().0 > 0
                    && matches!(&stored.stored_by, StoredBy::Us(by) if by.owner != case.identity.owner)
            };
            if case.question.ask == Ask::Claim && case.stored.as_ref().is_some_and(is_by_records) {
                self.plain_until.insert(case.source.clone(), now + PLAIN_FOR);
            }
            case.is_plain = self.plain_until.get(&case.source).is_some_and(|until| now < *until);
        }
    }

    /// A claim counts only after it was read back, because another owner may have overwritten it.
    fn read_claims_back(&mut self, cases: &mut [Case<'_>]) -> Result<(), Reason> {
        let claimed = |case: &Case<'_>| matches!(case.verdict, Some(AskResult::Claimed(_)));
        let partitions: Vec<_> = cases.iter().filter(|case| claimed(case)).map(|case| case.source.clone()).collect();
        if partitions.is_empty() || bug::is(Bug::NoClaim) {
            return Ok(());
        }
        let stored = self.offsets.read(&partitions);
        let mut stored = stored.map_err(|error| unreachable(Side::Source, &error)).map(Vec::into_iter);
        // The worker may have lost its leader during the commit, and then also the partition.
        let detached = self.lease.is_detached(Moment::now());
        for case in cases.iter_mut().filter(|case| claimed(case)) {
            if detached && !rules::restarts(&case.identity, case.stored.as_ref()) {
                case.verdict = Some(AskResult::Obstacle(rules::claims_nothing()));
                continue;
            }
            let stored = match &mut stored {
                Ok(stored) => stored.next().flatten().map(parse),
                Err(reason) => {
                    case.verdict = Some(AskResult::Unanswered(reason.clone()));
                    continue;
                }
            };
            let position = case.store.expect("a claim stores its position");
            match rules::keep(&case.identity, stored.as_ref(), position, (true, false), false) {
                Ok(Keep::Leave(_)) => {}
                Ok(Keep::Store) => {
                    let error = "the claim was overwritten before it could be read back".to_owned();
                    case.verdict = Some(AskResult::Unanswered(Reason::Unreachable { side: Side::Source, error }));
                }
                Err(reason) => case.verdict = Some(AskResult::Obstacle(reason)),
            }
        }
        Ok(())
    }
}

impl Case<'_> {
    /// The position to store, if the floor is not stored yet. Otherwise answers the case.
    fn keep(&mut self, floor: Position, wanted: (bool, bool), detached: bool) -> Result<Option<Position>, Reason> {
        Ok(match rules::keep(&self.identity, self.stored.as_ref(), floor, wanted, detached)? {
            Keep::Store => Some(floor),
            Keep::Leave(stored) => {
                self.verdict = Some(AskResult::Stored(stored));
                None
            }
        })
    }

    /// Logs an expired offset. Records that were copied after the last noted offset are copied again.
    fn log_if_expired(&self, claimed: Position) {
        let Grant { partition, epoch, noted_offset, .. } = &*self.question.grant;
        if self.stored.is_none() && noted_offset.is_some() {
            let offset = claimed.next_offset;
            say!(warn, partition, epoch, %offset, "its stored offset is gone; copying continues from the last noted offset");
        }
    }

    fn commit(&self) -> (TopicPartition, GroupOffset) {
        let position = self.store.expect("only cases with something to store are committed");
        let trail = self.trail.filter(|_| !self.is_plain);
        let stored = StoredOffset { position, trail, stored_by: StoredBy::Us(self.identity.clone()) };
        (self.source.clone(), stored.into())
    }

    /// Why the source cannot be read from `next`; `None` if it can.
    pub(super) fn out_of_range(&self, next: NextOffset) -> Option<Reason> {
        let range = self.range?;
        let outside = next < range.start || next > range.high_watermark;
        outside.then_some(Reason::OutOfRange { next, log_start: range.start, log_end: range.high_watermark })
    }
}

fn parse(offset: GroupOffset) -> StoredOffset {
    StoredOffset::parse(offset.next_offset, offset.leader_epoch, &offset.metadata)
}

pub(super) fn unreachable(side: Side, error: &Error) -> Reason {
    Reason::Unreachable { side, error: error.text.clone() }
}

#[cfg(test)]
#[path = "committer_test.rs"]
mod tests;
