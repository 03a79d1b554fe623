//! One inspection of a route. Blocks.
//!
//! ```text
//! observe --> plan (pure) --> search targets --> apply: settings, ACLs, deletions, new topics --> check --> admit
//! ```

mod advice;
mod first_copies;
mod plan;
pub(crate) mod report;
mod reverse_start;
pub(crate) mod rolling;
pub(crate) mod tool_state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use common::ids::{RouteName, SessionId, TopicId, TopicName};
use common::reason::Reason;
use kafka_core::error::{Error, ErrorKind};
use model::command_log::CommandLog;
use model::table::command::{Finding, TopicReport};
use model::table::{EventKind, NewEvent, State};
use model::topology::{Flow, Topology};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::debug;

use super::acls::Acls;
use super::excluded_changelogs;
use super::existing_copies::CopyFinder;
use super::loops::announcement;
use super::loops::opposite::{Opposite, Verdict};
use super::markers::watch::{MarkerWatch, held_for};
use super::notes;
use super::observe::{Observed, Observer};
use super::outcome::{Findings, Inspection, is_known};
use super::racks;
use super::settings::comparison::Contents;
use super::settings::gap_report::Reporter;
use super::settings::intent::Intent;
use super::settings::late_start::{self, CutCache};
use super::settings::read::contents;
use super::settings::replicas::Replicas;
use super::settings::shared_target::peers;
use super::settings::sync::{ConfigSync, Mode, Rules};
use super::targets::create::{TopicCreator, grow};
use super::targets::deletions::Deletions;
use super::targets::missing::Missing;
use super::view::RouteView;
use crate::clusters::{Cluster, Expected};
use advice::Advisor;
use first_copies::FirstCopies;
use plan::{Plan, Planner};

/// The number of missing topics with suggestions. Each is compared with all topics of the source.
const MISSING_NAMED_MAX: usize = 10;
/// How long a route waits before it uses a topic that another route may just have created: a target topic with a shorter
/// retention, or a source topic of another region. By then, the table has the topic of that route.
const ADOPTION_DELAY: Duration = Duration::from_secs(2);

/// Inspects one route repeatedly, and remembers what it must not request or report again.
pub(crate) struct Inspector {
    is_mirror: bool,
    observer: Observer,
    creator: TopicCreator,
    deletions: Deletions,
    advisor: Advisor,
    markers: MarkerWatch,
    copies: CopyFinder,
    cuts: CutCache,
    /// The topics that are about to use an existing target topic which may be shared, and since when.
    adopting: BTreeMap<TopicName, Instant>,
    /// The new source topics of a reverse route that may be those of another region, and since when.
    unattributed: BTreeMap<TopicName, Instant>,
    log: Arc<dyn CommandLog>,
    pub opposite: Opposite,
    memory: Arc<Mutex<Memory>>,
}

/// What the next incarnation of a route must know, so that it misses no change at the source.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    config_sync: ConfigSync,
    acls: Acls,
}

impl Memory {
    /// Continues where the previous leader has stopped. The baseline of a topic is restored when its settings are read.
    pub fn restore(state: &State, route: &RouteName) -> Self {
        let acls = state.routes().get(route).map(|known| Acls::restore(&known.synced.acls));
        Self { config_sync: ConfigSync::default(), acls: acls.unwrap_or_default() }
    }
}

impl Inspector {
    pub fn new(is_mirror: bool, memory: Arc<Mutex<Memory>>, log: Arc<dyn CommandLog>) -> Self {
        let (observer, creator, deletions) = Default::default();
        let opposite = Opposite::new(is_mirror.then(|| announcement::session(SessionId::generate())));
        Self {
            is_mirror,
            observer,
            creator,
            deletions,
            advisor: Advisor::new(is_mirror),
            markers: MarkerWatch::new(is_mirror),
            copies: CopyFinder::new(is_mirror, log.clone()),
            cuts: CutCache::default(),
            adopting: BTreeMap::new(),
            unattributed: BTreeMap::new(),
            log,
            opposite,
            memory,
        }
    }

    /// After a panic, which may have left the memory inconsistent.
    pub fn restore_memory(&self, route: &RouteName) {
        let restored = Memory::restore(&self.log.read(), route);
        // Another incarnation may hold the lock during a request, for which the runtime must not wait.
        if let Some(mut memory) = self.memory.try_lock() {
            *memory = restored;
        }
    }

    /// What the next inspection will probably request.
    pub fn expect(&self, view: &RouteView, [source, target]: &mut [Expected; 2]) {
        let topics = view.topics.iter().filter(|(_, topic)| !topic.is_leaving());
        source.descriptions.extend(topics.clone().map(|(name, _)| name.clone()));
        target.descriptions.extend(topics.clone().map(|(_, topic)| topic.target.clone()));
        // The previous incarnation may hold the lock while it waits for a cluster.
        if let Some(memory) = self.memory.try_lock() {
            let copied = topics.filter(|(_, topic)| topic.facts.is_some() && topic.waiting.is_none());
            for (topic, name) in memory.config_sync.due(view, copied.map(|(name, topic)| (name, &topic.target))) {
                source.configs.insert(topic.clone());
                target.configs.insert(name.clone());
            }
        }
    }

    /// Inspects once. An error means that there are no results.
    pub fn inspect(&mut self, view: &RouteView, clusters: &[Cluster; 2]) -> Result<Inspection, Error> {
        let [source, target] = clusters;
        let mut inspection = Inspection::default();
        let listing = source.topics()?;
        inspection.source_partitions = source.topic_listing()?.partitions;
        inspection.notes.excluded_changelogs = excluded_changelogs::find(view, source);
        self.memory.lock().acls.begin(&*self.log, view, source);
        let mut observed = self.observer.observe(view, clusters, &mut inspection)?;
        // A topic that is added again, or that the source gets again, has the copies of its first time.
        let existing =
            observed.selected.topics.iter().filter(|(topic, _)| !matches!(observed.source[*topic], Ok(None)));
        let targets = BTreeSet::from_iter(existing.map(|(_, name)| name));
        self.creator.created.retain(|name| targets.contains(name));
        self.recognize_created(view, target, &mut observed);
        let left_out = tool_state::remove_observed(view, &mut observed, &self.creator.created);
        inspection.warnings.extend(self.advisor.left_out(view, &left_out));
        inspection.notes.conditions.extend(left_out.iter().map(|topic| topic.condition(view, self.is_mirror)));

        let first = self.observer.first.as_ref();
        let created = &self.creator.created;
        let planner = Planner { view, observed: &observed, first, created, is_mirror: self.is_mirror };
        let Plan { mut findings, mut create, grow: too_small, adopted } = planner.plan();
        inspection.warnings.extend(self.advisor.warnings(view, &observed, &adopted));
        let missing = observed.source.iter().filter(|(_, described)| matches!(described, Ok(None)));
        for (topic, _) in missing.take(MISSING_NAMED_MAX) {
            inspection.notes.similar.insert(topic.clone(), notes::similar(topic, listing.keys()));
        }

        grow(&view.route, target.admin(), too_small, &mut findings, &mut inspection);
        let searches = self.copies.inspect(view, clusters, &self.creator.created, &observed, &findings);
        let first_copies = FirstCopies { view, observed: &observed, is_mirror: self.is_mirror, searches };
        if !view.is_recovery {
            self.record_adopted(view, &adopted);
            let untouchable = first_copies.untouchable(&findings);
            // Without a finding, their settings and ACLs are only read.
            let set_aside = Findings::from_iter(findings.extract_if(.., |topic, _| untouchable.contains(topic)));
            self.follow(view, clusters, &observed, &mut findings, &mut inspection);
            findings.extend(set_aside);
        }
        first_copies.admit_missing(&mut create, &mut findings);
        inspection.awaits_topics |= self.delay_unattributed(view, &mut create);
        // The table of a mirror ends with its leader.
        if !self.is_mirror {
            let reports = tool_state::take_unrecorded(view, &mut create);
            inspection.again |= !reports.is_empty();
            inspection.reports.extend(reports);
        }
        self.creator.create(&view.route, clusters, create, &mut findings, &mut inspection);

        reverse_start::check(view, clusters, &observed, &mut findings, &mut inspection)?;
        if view.settings.options.keeps_offsets() {
            let sync = &mut self.memory.lock().config_sync;
            self.markers.inspect(view, clusters, &observed, sync, &mut findings, &mut inspection);
        }
        self.search_opposite(view, clusters, &observed, &findings)?;
        for (topic, finding) in std::mem::take(&mut findings) {
            if let Some(finding) = self.check_opposite(view, &topic, finding, &mut inspection) {
                findings.insert(topic, finding);
            }
        }
        let is_adding_acls = self.memory.lock().acls.is_adding();
        let admitted = first_copies.admit(&*self.log, clusters, is_adding_acls, &mut findings, &mut inspection);
        self.copies.start(view, clusters, admitted, &mut observed, &mut findings, &mut inspection)?;
        inspection.committed = observed.committed(&findings);
        Self::report(view, observed, findings, &mut inspection);
        Ok(inspection)
    }

    /// Call it after a failed inspection: time without responses does not count for a grace period.
    pub fn restart_grace_periods(&mut self) {
        self.deletions = Deletions::default();
    }

    /// Finds the state topics whose creation an election or a timeout has hidden. One with records is a tool's own.
    fn recognize_created(&mut self, view: &RouteView, target: &Cluster, observed: &mut Observed) {
        let mut unconfirmed = Vec::new();
        for (topic, name) in &observed.selected.topics {
            if tool_state::is_being_created(view, topic)
                && !self.creator.created.contains(name)
                && let Ok(Some(description)) = &observed.target[name]
            {
                unconfirmed.push((name, description.partitions));
            }
        }
        for (name, found) in contents(target.admin(), unconfirmed.into_iter()) {
            match found {
                Ok(Contents::Empty) => _ = self.creator.created.insert(name),
                Ok(Contents::Records) => {}
                // The next inspection decides.
                Err(error) => _ = observed.target.insert(name, Err(Error::new(ErrorKind::Unreachable, error))),
            }
        }
    }

    fn record_adopted(&mut self, view: &RouteView, adopted: &[TopicName]) {
        let may_be_shared = view.may_share_targets && view.settings.reverse_of.is_none();
        if !may_be_shared {
            self.adopting.clear();
            return;
        }
        let since = |topic: &TopicName| self.adopting.get(topic).copied().unwrap_or_else(Instant::now);
        self.adopting = adopted.iter().map(|topic| (topic.clone(), since(topic))).collect();
    }

    /// Removes the topics that must not be created yet. Returns whether there are any.
    fn delay_unattributed(&mut self, view: &RouteView, create: &mut Vec<Missing>) -> bool {
        let may_be_foreign = view.origins.may_find_foreign_topics(&view.settings);
        let new = create
            .iter()
            .map(|missing| &missing.topic)
            .filter(|topic| may_be_foreign && !view.topics.contains_key(*topic));
        let since = |topic: &TopicName| self.unattributed.get(topic).copied().unwrap_or_else(Instant::now);
        self.unattributed = new.map(|topic| (topic.clone(), since(topic))).collect();
        let count = create.len();
        create.retain(|missing| {
            self.unattributed.get(&missing.topic).is_none_or(|since| since.elapsed() >= ADOPTION_DELAY)
        });
        create.len() < count
    }

    /// Lets the target topics follow their source topics: settings, ACLs and deletion.
    fn follow(
        &mut self,
        view: &RouteView,
        clusters: &[Cluster; 2],
        observed: &Observed,
        findings: &mut Findings,
        inspection: &mut Inspection,
    ) {
        let ids = observed.ids();
        let existing = observed.selected.topics.iter().filter(|(topic, _)| ids.contains_key(*topic));
        let memory = self.memory.clone();
        let Memory { config_sync, acls } = &mut *memory.lock();
        self.sync_settings(view, clusters, observed, config_sync, findings, inspection);
        inspection.may_roll = rolling::candidates(view, ids.keys(), config_sync);
        let is_starting = |topic: &TopicName| {
            view.facts(topic).is_none()
                && !view.is_paused(topic)
                && matches!(findings.get(topic), Some(Finding::Ready { .. }))
        };
        let following = existing.filter(|(topic, _)| {
            (is_copying(view, topic, ids[*topic]) || is_starting(topic)) && !view.rolls_back(topic)
        });
        acls.inspect(&*self.log, view, clusters, following, inspection);
        self.deletions.inspect(view, clusters, (&observed.source, &observed.target), inspection);
    }

    /// Compares the settings of the topics that are due. A new topic is not reported as ready before that.
    fn sync_settings(
        &mut self,
        view: &RouteView,
        [source, target]: &[Cluster; 2],
        observed: &Observed,
        sync: &mut ConfigSync,
        findings: &mut Findings,
        inspection: &mut Inspection,
    ) {
        let ids = observed.ids();
        let names = &observed.selected.topics;
        let is_ready = |topic: &TopicName| matches!(findings.get(topic), Some(Finding::Ready { .. }));
        let starting = Vec::from_iter(ids.iter().filter(|(topic, ids)| is_new(view, topic, **ids) && is_ready(topic)));
        for (topic, ids) in &starting {
            sync.record_starting(topic, **ids);
        }
        let is_delayed =
            |topic: &TopicName| self.adopting.get(topic).is_some_and(|since| since.elapsed() < ADOPTION_DELAY);
        let compared = names.iter().filter(|(topic, _)| ids.contains_key(*topic) && !is_delayed(topic));
        let is_mirror = self.is_mirror;
        let news = sync.inspect(view, source, target, compared, |topic, name| {
            self.rules(Reporter { view, is_mirror, topic, name }, observed, is_ready(topic))
        });
        self.creator.written.retain(|topic, _| names.contains_key(topic) && !sync.is_compared(topic));
        // A topic that has never started has its own reason to wait, and is widened when that ends.
        let matters = |topic: &TopicName| is_ready(topic) || view.facts(topic).is_some();
        let mut conditions =
            Vec::from_iter(sync.conditions().filter(|one| one.scope.topics.iter().all(matters)).cloned());
        conditions.extend(rolling::compacted(view, sync));
        let copies = view.copies_of_compacted.iter();
        let existing_copies = copies.filter(|topic| names.contains_key(*topic) && ids.contains_key(*topic));
        let compacted = BTreeSet::from_iter(sync.compacted_sources().chain(existing_copies));
        let unchosen = ids.keys().filter(|topic| late_start::is_meant_to_be_whole(view, topic));
        let starts = late_start::starts_of(view, compacted.iter().copied().chain(unchosen));
        for (topic, cut) in self.cuts.get(source.admin(), starts) {
            let reporter = Reporter { view, is_mirror, topic, name: &names[topic] };
            let condition = if compacted.contains(topic) { late_start::condition } else { late_start::incomplete };
            conditions.push(condition(&reporter, cut));
        }
        for (topic, _) in starting.into_iter().filter(|(topic, _)| !sync.is_compared(topic)) {
            findings.remove(topic);
            inspection.awaits_topics = true;
        }
        inspection.synced.extend(news.synced);
        inspection.again |= news.awaits_table;
        let event = |(topic, text)| NewEvent::new(EventKind::Topic, text).on_topic(&view.route, &topic);
        inspection.events.extend(news.followed.into_iter().map(event));
        inspection.warnings.extend(news.warnings.into_iter().map(event));
        inspection.warnings.extend(self.advisor.new_conditions(view, &conditions));
        inspection.notes.conditions.extend(conditions);
    }

    /// What may be done with the settings of a topic that both clusters have.
    fn rules<'a>(&self, reporter: Reporter<'a>, observed: &Observed, is_ready: bool) -> Rules<'a> {
        let Reporter { view, topic, name, .. } = reporter;
        let (Ok(Some(source)), Ok(Some(target))) = (&observed.source[topic], &observed.target[name]) else {
            unreachable!("a cluster lacks topic {topic}")
        };
        let ids = (source.id, target.id);
        let mut mode = mode(view, topic, ids, is_ready);
        let mut others = Vec::new();
        if view.may_be_shared(topic, name) {
            let state = self.log.read();
            if let Some(route) = state.routes().get(&view.route) {
                let own = Flow::new(&view.route, route, topic, name, view.topics.get(topic)).with_ids(ids);
                others = peers(&state, &own);
                // A flow that will not be copied must change nothing.
                let topology = Topology::of(&state);
                if mode == Mode::Join && (topology.is_left_to_partner(&own) || topology.reason_to_wait(&own).is_some())
                {
                    mode = Mode::New;
                }
            }
        }
        let mut intent = Intent::of(view, topic, (name, target.id), !others.is_empty());
        // A mirror has no switch that would give its target the source's settings for timestamps.
        intent.is_standby &= !self.is_mirror;
        Rules {
            mode,
            peers: others,
            intent,
            created_with: self.creator.written.get(topic).cloned(),
            replicas: Replicas::of(source, target),
            target_partitions: target.partitions,
            reporter,
        }
    }

    /// Searches the target for copiers in the opposite direction, if it lists its groups. A mirror announces its new topics first.
    fn search_opposite(
        &mut self,
        view: &RouteView,
        [source, target]: &[Cluster; 2],
        observed: &Observed,
        findings: &Findings,
    ) -> Result<(), Error> {
        let mut announced = BTreeSet::new();
        if let Some(session) = self.opposite.session() {
            let is_new = |topic: &TopicName| view.facts(topic).is_none() && !self.opposite.has_announced(topic);
            announced = announcement::store(view, source, session, findings, is_new)?;
        }
        // Only responses from after an announcement count.
        let fresh = (!announced.is_empty()).then(|| target.fresh());
        self.opposite.announced(announced);
        let target = fresh.as_ref().unwrap_or(target);
        let now = Instant::now();
        if let Err(error) = self.opposite.search(target, observed.ids(), &view.groups_at_target, now) {
            debug!(route = %view.route, %error, "no search for copiers in the opposite direction");
        }
        self.opposite.forget_ended(target.admin(), now);
        Ok(())
    }

    /// Reports the findings that the table does not contain.
    fn report(view: &RouteView, observed: Observed, mut findings: Findings, inspection: &mut Inspection) {
        inspection.forget.extend(observed.selected.returning);
        inspection.stop.extend(observed.selected.misnamed.into_keys());
        inspection.is_complete = true;
        for (topic, target) in observed.selected.topics {
            let known = view.topics.get(&topic);
            let leader_racks = match observed.target.get(&target) {
                Some(Ok(Some(found))) if view.needs_racks => {
                    racks::changed(known.and_then(|known| known.leader_racks.as_ref()), &found.leader_racks)
                }
                _ => None,
            };
            match findings.remove(&topic) {
                Some(finding) if is_known(known, &finding) => {
                    inspection.leader_racks.extend(leader_racks.map(|racks| (topic, racks)));
                }
                Some(finding) => inspection.reports.push(TopicReport {
                    route: view.route.clone(),
                    incarnation: view.incarnation,
                    seen: view.revision,
                    topic,
                    target,
                    finding,
                    leader_racks,
                }),
                None => inspection.is_complete = false,
            }
        }
        inspection.again |= view.topics.is_empty() && !inspection.is_complete;
    }

    /// Makes a topic wait if another copier copies it in the opposite direction.
    fn check_opposite(
        &mut self,
        view: &RouteView,
        topic: &TopicName,
        finding: Finding,
        inspection: &mut Inspection,
    ) -> Option<Finding> {
        if !matches!(finding, Finding::Ready { .. }) {
            return Some(finding);
        }
        if view.is_accepting(topic) {
            self.opposite.forget(topic);
        }
        match self.opposite.judge(topic, view.sessions.get(topic).copied(), Instant::now()) {
            Verdict::Clear => {}
            Verdict::Respond => _ = inspection.stop.insert(topic.clone()),
            Verdict::Unchecked => inspection.warnings.push(Advisor::unchecked(view, topic)),
            Verdict::Unknown => {
                inspection.again = true;
                return None;
            }
            Verdict::Conflict(group) => {
                inspection.stop.insert(topic.clone());
                return Some(Finding::Waiting(Reason::Waiting { text: self.advisor.conflict(view, topic, &group) }));
            }
        }
        Some(finding)
    }
}

fn mode(view: &RouteView, topic: &TopicName, ids: (TopicId, TopicId), is_ready: bool) -> Mode {
    // A higher limit at the source must reach a topic that waits for it.
    let awaits_limit =
        is_ready && !view.is_paused(topic) && held_for(view, topic).is_some() && !view.is_accepting(topic);
    let may_change = !view.rolls_back(topic);
    if may_change && view.settings.follows_settings() && (is_copying(view, topic, ids) || awaits_limit) {
        Mode::Follow
    } else if !is_new(view, topic, ids) {
        Mode::Watch
    } else if may_change && view.settings.manage_topics && is_ready {
        Mode::Join
    } else {
        Mode::New
    }
}

/// The table records only after an inspection that a topic was created again, perhaps on a rebuilt cluster.
fn is_new(view: &RouteView, topic: &TopicName, ids: (TopicId, TopicId)) -> bool {
    view.facts(topic).is_none_or(|facts| facts.ids() != ids)
}

fn is_copying(view: &RouteView, topic: &TopicName, ids: (TopicId, TopicId)) -> bool {
    let is_running = view.topics.get(topic).is_some_and(|known| known.waiting.is_none() && known.is_running());
    is_running && !view.paused && !is_new(view, topic, ids)
}
