//! The sessions of workers: their connections, their deadlines, the last snapshot sent to them, and their reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::assignment::{Down, Heartbeat, Inventory, Phase, Progress, Refusal, RefusalKind, Renewal, Snapshot};
use common::bug::{self, Bug};
use common::clock::now_ms;
use common::ids::{Epoch, Revision, RouteName, RoutePartition, SessionId};
use common::net::ToWorker;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::Instant;

use super::reports::Reports;
use super::throughput::Copied;

/// Each call holds the lock only briefly.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    live: Mutex<BTreeMap<SessionId, Live>>,
    changed: watch::Sender<u64>,
    attached: watch::Sender<u64>,
    reported: watch::Sender<u64>,
}

#[derive(Debug)]
struct Live {
    /// When the session is lost, unless a message arrives before.
    deadline: Instant,
    /// The time of its last message, or of its entry in the registry.
    last_contact: Instant,
    rss_bytes: u64,
    link: Option<Link>,
    /// The number of its connections so far.
    links: u64,
    /// Set while it registers again. It is not lost before this time.
    held_until: Option<Instant>,
    /// Whether it has connected to this leader, even if it is not registered yet.
    has_connected: bool,
    /// Whether its deadline had passed at the last call of `overdue`.
    was_overdue: bool,
    reports: Reports,
}

#[derive(Debug)]
struct Link {
    number: u64,
    down: ToWorker,
    sent: Option<Sent>,
}

/// The last snapshot that a session was sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    /// The revision of the table that it was built from.
    pub revision: Revision,
    /// A digest of its content.
    pub digest: u64,
}

/// A grant that could not be claimed, because an equal or greater epoch is stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Superseded {
    pub session: SessionId,
    pub partition: RoutePartition,
    pub granted: Epoch,
    pub stored: Epoch,
}

/// The state of a session's connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Liveness {
    pub connected: bool,
    /// The time since its last message.
    pub silent_for: Duration,
    /// Resident memory of its process in bytes; 0 before its first heartbeat.
    pub rss_bytes: u64,
}

impl Sessions {
    fn live(&self) -> MutexGuard<'_, BTreeMap<SessionId, Live>> {
        self.live.lock()
    }

    /// Changes when a session connects, disconnects, or reports another inventory.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Changes when a session connects.
    pub fn attachments(&self) -> watch::Receiver<u64> {
        self.attached.subscribe()
    }

    /// Changes when progress is reported.
    pub fn reports(&self) -> watch::Receiver<u64> {
        self.reported.subscribe()
    }

    fn announce(&self) {
        self.changed.send_modify(|count| *count += 1);
    }

    pub fn liveness(&self, now: Instant) -> BTreeMap<SessionId, Liveness> {
        let look = |live: &Live| Liveness {
            connected: live.link.is_some(),
            silent_for: now.saturating_duration_since(live.last_contact),
            rss_bytes: live.rss_bytes,
        };
        self.live().iter().map(|(session, live)| (*session, look(live))).collect()
    }

    /// Connects a session, and closes its previous connection. Returns the number of the new one.
    pub fn attach(&self, session: SessionId, down: ToWorker, deadline: Instant) -> u64 {
        let mut all = self.live();
        let live = all.entry(session).or_insert_with(|| Live::until(deadline));
        live.links += 1;
        live.has_connected = true;
        let number = live.links;
        (live.deadline, live.last_contact, live.held_until) = (deadline, Instant::now(), None);
        live.link = Some(Link { number, down, sent: None });
        drop(all);
        self.attached.send_modify(|count| *count += 1);
        self.announce();
        number
    }

    /// Keeps a session that registers again until at least `deadline`.
    pub fn hold(&self, session: SessionId, deadline: Instant) {
        if let Some(live) = self.live().get_mut(&session) {
            live.deadline = live.deadline.max(deadline);
            live.held_until = Some(deadline);
            live.has_connected = true;
        }
    }

    /// A connection has ended. Its session must reconnect by `deadline`, unless it has a newer connection.
    pub fn detach(&self, session: SessionId, number: u64, deadline: Instant) {
        if let Some(live) = self.live().get_mut(&session).filter(|live| live.has(number)) {
            live.link = None;
            let deadline = live.held_until.map_or(deadline, |held| held.max(deadline));
            live.deadline = live.deadline.min(deadline);
        }
        self.announce();
    }

    /// Renews the lease after a message. False if the session has a newer connection.
    pub fn renew(&self, session: SessionId, number: u64, deadline: Instant) -> bool {
        let mut all = self.live();
        let Some(live) = all.get_mut(&session).filter(|live| live.has(number)) else { return false };
        (live.deadline, live.last_contact) = (deadline, Instant::now());
        true
    }

    /// Responds to a heartbeat.
    pub fn respond(&self, session: SessionId, heartbeat: &Heartbeat, renewal: Renewal) {
        if let Some(live) = self.live().get_mut(&session) {
            live.rss_bytes = heartbeat.rss_bytes;
            live.reports.record_complete(&heartbeat.complete_at_ms, now_ms());
            if let Some(link) = &live.link {
                link.down.send(Down::Renewed(renewal));
            }
        }
    }

    /// Whether an inventory differs from the previous one.
    pub fn is_new_inventory(&self, session: SessionId, inventory: &Inventory) -> bool {
        self.live().get(&session).is_some_and(|live| live.reports.is_new_inventory(inventory))
    }

    pub fn set_inventory(&self, session: SessionId, inventory: Inventory) {
        let mut all = self.live();
        let Some(live) = all.get_mut(&session) else { return };
        live.reports.set_inventory(inventory);
        drop(all);
        self.announce();
    }

    /// Stores progress, and returns what was copied since the previous report. The first report under a grant is announced,
    /// because it shows whether the claim has succeeded.
    pub fn add_progress(&self, session: SessionId, progress: Vec<Progress>) -> BTreeMap<RouteName, Copied> {
        let mut is_first = false;
        let mut copied = BTreeMap::new();
        if let Some(live) = self.live().get_mut(&session) {
            copied = live.reports.count(&progress);
            for progress in progress {
                is_first |= live.reports.add_progress(progress);
            }
        }
        self.reported.send_modify(|count| *count += 1);
        if is_first {
            self.announce();
        }
        copied
    }

    /// Removes an ended session, and notifies it if it is connected.
    pub fn remove(&self, session: SessionId, why: &str) {
        let link = self.live().remove(&session).and_then(|live| live.link);
        if let Some(link) = link {
            let kind = RefusalKind::SessionEnded;
            let lease = Duration::ZERO;
            link.down.send(Down::Refused(Refusal { kind, lease, text: why.to_owned() }));
        }
        self.announce();
    }

    pub fn is_attached(&self, session: SessionId) -> bool {
        self.live().get(&session).is_some_and(|live| live.link.is_some())
    }

    /// Whether a session has connected to the brokers of the expected partitions in its last snapshot.
    pub fn is_prepared(&self, session: SessionId) -> bool {
        let all = self.live();
        let Some(live) = all.get(&session) else { return false };
        let sent = live.link.as_ref().and_then(|link| link.sent);
        live.reports.is_prepared() && sent.is_none_or(|sent| sent.revision <= live.reports.applied().revision)
    }

    /// The connected sessions, each with its last snapshot.
    pub fn sent(&self) -> BTreeMap<SessionId, Option<Sent>> {
        let all = self.live();
        all.iter().filter_map(|(session, live)| Some((*session, live.link.as_ref()?.sent))).collect()
    }

    /// Sends a snapshot with this digest, if its session is connected. Returns whether it was sent.
    pub fn push(&self, snapshot: Snapshot, digest: u64) -> bool {
        let mut all = self.live();
        let Some(live) = all.get_mut(&snapshot.session) else { return false };
        let Some(link) = &mut live.link else { return false };
        link.sent = Some(Sent { revision: snapshot.version.revision, digest });
        link.down.send(Down::Snapshot(Arc::new(snapshot)));
        true
    }

    /// The sessions whose deadline has passed, with that deadline.
    pub fn overdue(&self, now: Instant) -> BTreeMap<SessionId, Instant> {
        let mut all = self.live();
        all.values_mut().for_each(|live| live.was_overdue = live.deadline <= now);
        all.iter().filter(|(_, live)| live.was_overdue).map(|(session, live)| (*session, live.deadline)).collect()
    }

    /// The sessions that have no connection or were not heard for `missing_after`.
    pub fn missing(&self, now: Instant, missing_after: Duration) -> BTreeSet<SessionId> {
        let is_missing =
            |live: &Live| live.link.is_none() || now.saturating_duration_since(live.last_contact) > missing_after;
        self.live().iter().filter(|(_, live)| is_missing(live)).map(|(session, _)| *session).collect()
    }

    /// The sessions that have not connected to this leader yet.
    pub fn awaited(&self) -> BTreeSet<SessionId> {
        self.live().iter().filter(|(_, live)| !live.has_connected).map(|(session, _)| *session).collect()
    }

    /// Moves the deadlines of these sessions to `deadline`, if that is earlier.
    pub fn shorten_deadlines(&self, sessions: &BTreeSet<SessionId>, deadline: Instant) {
        let mut all = self.live();
        for live in all.iter_mut().filter(|(session, _)| sessions.contains(session)).map(|(_, live)| live) {
            live.deadline = live.deadline.min(deadline);
        }
    }

    /// Why an overdue session is lost.
    pub fn why_lost(&self, session: SessionId) -> &'static str {
        match self.live().get(&session) {
            Some(live) if live.link.is_some() => "its lease ran out",
            Some(live) if !live.has_connected => "it did not come to the new leader",
            _ => "its stream broke and did not come back",
        }
    }

    /// Whether a session's deadline has passed.
    pub fn is_overdue(&self, session: SessionId, now: Instant) -> bool {
        self.live().get(&session).is_some_and(|live| live.deadline <= now)
    }

    /// Like `is_overdue`, but the last call of `overdue` must have found it too. After a pause of the leader, deadlines mean
    /// nothing until they are extended.
    pub fn was_overdue(&self, session: SessionId, now: Instant) -> bool {
        self.live().get(&session).is_some_and(|live| live.was_overdue && live.deadline <= now)
    }

    /// Adds the sessions of the table that are missing here, with `deadline` to connect. Returns the sessions that the table
    /// does not contain. The two can differ after a proposal with an unknown outcome.
    pub fn align<'a>(&self, sessions: impl Iterator<Item = &'a SessionId>, deadline: Instant) -> Vec<SessionId> {
        let sessions: BTreeSet<SessionId> = sessions.copied().collect();
        let mut all = self.live();
        for session in &sessions {
            all.entry(*session).or_insert_with(|| Live::until(deadline));
        }
        all.keys().filter(|session| !sessions.contains(session)).copied().collect()
    }

    /// Extends all deadlines.
    pub fn extend(&self, by: Duration) {
        for live in self.live().values_mut() {
            live.deadline += by;
            live.held_until.iter_mut().for_each(|held| *held += by);
        }
    }

    /// `Some` if a session has applied the release of revision `since` and no longer runs the partition. True if the release
    /// was clean.
    pub fn released(
        &self,
        session: SessionId,
        (partition, epoch): (&RoutePartition, Epoch),
        since: Revision,
    ) -> Option<bool> {
        let all = self.live();
        let reports = &all.get(&session)?.reports;
        let runs = reports.runs(partition) && !bug::is(Bug::GrantBeforeRelease);
        let is_current = reports.applied().revision >= since || bug::is(Bug::ReleaseByOldInventory);
        (is_current && !runs).then(|| !reports.is_unclean(partition, epoch))
    }

    /// Whether a session has applied a snapshot of this revision or a later one.
    pub fn has_applied(&self, session: SessionId, revision: Revision) -> bool {
        self.live().get(&session).is_some_and(|live| live.reports.applied().revision >= revision)
    }

    /// Whether a session runs nothing, by its latest inventory.
    pub fn runs_nothing(&self, session: SessionId) -> bool {
        self.live().get(&session).is_some_and(|live| live.reports.runs_nothing())
    }

    /// The grants that could not be claimed.
    pub fn superseded(&self) -> Vec<Superseded> {
        let all = self.live();
        let of = |(session, live): (&SessionId, &Live)| {
            let superseded = |(partition, granted, stored): (&RoutePartition, Epoch, Epoch)| Superseded {
                session: *session,
                partition: partition.clone(),
                granted,
                stored,
            };
            live.reports.superseded().map(superseded).collect::<Vec<_>>()
        };
        all.iter().flat_map(of).collect()
    }

    /// The phase and the progress of a partition, as its owner last reported them under this epoch.
    pub fn reported(
        &self,
        (session, epoch): (SessionId, Epoch),
        partition: &RoutePartition,
    ) -> (Option<Phase>, Option<Progress>) {
        self.live().get(&session).map(|live| live.reports.of(partition, epoch)).unwrap_or_default()
    }

    /// See `Heartbeat::complete_at_ms`.
    pub fn complete_at_ms(&self, session: SessionId, partition: &RoutePartition) -> Option<i64> {
        self.live().get(&session)?.reports.complete_at_ms(partition)
    }

    /// Whether a partition's owner has found its start, and reaches the source.
    pub fn reports_lag(&self, (session, epoch): (SessionId, Epoch), partition: &RoutePartition) -> bool {
        self.live().get(&session).is_some_and(|live| live.reports.reports_lag(partition, epoch))
    }

    pub fn is_copying(&self, session: SessionId, partition: &RoutePartition) -> bool {
        self.live().get(&session).is_some_and(|live| live.reports.is_copying(partition))
    }

    /// The number of sessions.
    pub fn registered(&self) -> u32 {
        u32::try_from(self.live().len()).unwrap_or(u32::MAX)
    }

    pub fn ids(&self) -> Vec<SessionId> {
        self.live().keys().copied().collect()
    }

    /// The progress of each partition of a session.
    pub fn progress_of(&self, session: SessionId) -> Vec<Progress> {
        self.live().get(&session).map(|live| live.reports.progress()).unwrap_or_default()
    }
}

impl Live {
    fn until(deadline: Instant) -> Self {
        let (link, links, held_until, has_connected, was_overdue, reports, rss_bytes) = Default::default();
        let last_contact = Instant::now();
        Self { deadline, last_contact, rss_bytes, link, links, held_until, has_connected, was_overdue, reports }
    }

    fn has(&self, number: u64) -> bool {
        self.link.as_ref().is_some_and(|link| link.number == number)
    }
}

#[cfg(test)]
mod tests {
    use common::net::in_process;

    use super::*;

    #[test]
    fn who_is_back_before_its_old_connection_is_seen_to_end_is_not_lost_for_that() {
        let sessions = Sessions::default();
        let session = SessionId::from_number(1);
        let begun = Instant::now();
        let second = Duration::from_secs(1);
        let (_up, down) = in_process();
        let number = sessions.attach(session, down.split().1, begun + second * 5);
        sessions.hold(session, begun + second * 5);
        sessions.detach(session, number, begun + second);
        assert!(!sessions.is_overdue(session, begun + second * 4), "its registration may take as long as a lease");
        assert!(sessions.is_overdue(session, begun + second * 5));
        let (_up, down) = in_process();
        let number = sessions.attach(session, down.split().1, begun + second * 9);
        sessions.detach(session, number, begun + second * 7);
        assert!(sessions.is_overdue(session, begun + second * 7), "it was served and went again");
    }

    #[test]
    fn after_a_standstill_of_the_leader_nobody_is_overdue_before_all_deadlines_were_put_off() {
        let sessions = Sessions::default();
        let session = SessionId::from_number(1);
        let begun = Instant::now();
        let second = Duration::from_secs(1);
        let (_up, down) = in_process();
        sessions.attach(session, down.split().1, begun + second * 5);
        sessions.overdue(begun);
        let woke = begun + second * 60;
        assert!(!sessions.was_overdue(session, woke), "its words may wait to be read");
        sessions.extend(second * 60);
        assert!(sessions.overdue(woke).is_empty());
        let later = begun + second * 65;
        assert!(sessions.overdue(later).contains_key(&session) && sessions.was_overdue(session, later));
    }
}
