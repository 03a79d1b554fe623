//! Gives the target the ACLs of the copied topics and groups, and follows their withdrawal.
//!
//! ```text
//! new at the source        -> recorded in the table, then added
//! withdrawn at the source  -> removed if the route has added it, else reported
//! ```
//!
//! Kafka does not tell who has added an ACL. The table has those of the route; the rest of the
//! history is kept in memory. So an ACL that the target lacks may be new at the source, or withdrawn at the target. A
//! route whose target is, or was, a source of ACLs adds only those that it has seen appear, and reports the others.
//!
//! A withdrawn ACL stays, and is only reported, if the route added it before `--acls off`, before the source topic was
//! created again, or after the backup from which the fleet was restored. It also stays if the route is switched within
//! seconds of the withdrawal, as does the ACL of a group while only some topics are switched.

mod check;
pub(crate) mod denied_writes;
pub(crate) mod exposure;
pub(crate) mod exposures;
pub(crate) mod permissions;
pub(crate) mod without_fence;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use common::command;
use common::ids::{TopicId, TopicName};
use common::plural::counted_with;
use kafka_core::client::acl::{Acl, AclIndex, Resource};
use kafka_core::error::{Error, ErrorKind};
use model::command_log::CommandLog;
use model::condition::{Code, Condition};
use model::fence::{OwnAcls, copies_of_a_fence};
use model::table::{AddedAcl, EventKind, NewEvent, SyncChange};
use tokio::time::Instant;

use super::outcome::Inspection;
use super::view::RouteView;
use crate::clusters::Cluster;
use crate::routes::readers;
use permissions::{Names, is_for_fleet};

pub(crate) use check::check;
pub use check::{Access, forecast};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How many ACLs one inspection adds, and how many it removes. Kafka's controller accepts 10,000 changes at a time.
const CHANGES_MAX: usize = 1_000;

/// The ACLs of one route.
#[derive(Debug, Default)]
pub(crate) struct Acls {
    inspected: Option<Instant>,
    history: History,
    /// The ids of the source topics at the last inspection.
    source_ids: BTreeMap<TopicName, TopicId>,
    /// What was wrong at the last inspection.
    problems: Vec<Condition>,
    /// Whether the last inspection has added ACLs, or has prepared that.
    is_adding: bool,
    /// The groups that read the topics of the route when the latest of them was about to be copied.
    first_readers: BTreeSet<String>,
}

/// What earlier inspections have seen. Pure.
#[derive(Debug, Default)]
struct History {
    /// ACLs of the target that follow one of the source.
    copies: BTreeMap<Acl, Follower>,
    /// ACLs of the source that are not added, because the target may have withdrawn them. `None` before the source was read.
    withheld: Option<BTreeSet<Acl>>,
}

#[derive(Debug)]
struct Follower {
    /// The ACL of the source.
    of: Acl,
    /// Whether the route has asked the target to add it.
    is_ours: bool,
    /// Whether the target is known to have had it.
    has_arrived: bool,
}

/// What a route may change. Names are those of the target.
#[derive(Default)]
struct Scope {
    /// The topics that are being copied, and the selected groups.
    topics: BTreeSet<String>,
    groups: BTreeSet<String>,
    /// Its other topics, such as paused ones. Their applications may have moved to the target.
    other_topics: BTreeSet<String>,
    /// The topics that are known to be newer than the switch.
    new_topics: BTreeSet<String>,
    /// Whether the target is, or was, a source of ACLs.
    target_withdraws: bool,
}

/// The result of a comparison, as ACLs of the target.
#[derive(PartialEq, Eq, Debug, Default)]
struct Steps {
    add: Vec<Acl>,
    remove: Vec<Acl>,
    /// Withdrawn at the source, but not the route's to remove.
    remaining: Vec<Acl>,
    withheld: Vec<Acl>,
}

impl Acls {
    /// Starts with the ACLs that earlier leaders have added. The first comparison drops those that the target lacks.
    pub fn restore(added: &BTreeSet<AddedAcl>) -> Self {
        let mut acls = Self::default();
        for added in added {
            let follower = Follower { of: added.source(), is_ours: true, has_arrived: false };
            acls.history.copies.insert(added.acl.clone(), follower);
        }
        acls
    }

    /// Notes the ACLs that the source has at first, if the target may have withdrawn some. Needs no response of the target, which may be
    /// lost.
    pub fn begin(&mut self, log: &dyn CommandLog, view: &RouteView, source: &Cluster) {
        if !view.settings.options.acls {
            // An operator who switches the copy on asks for all ACLs.
            *self = Self::default();
            self.history.withheld = Some(BTreeSet::new());
        } else if self.history.withheld.is_none() {
            let has_past = view.settings.reverse_of.is_some() || view.gets_acls_back && view.has_discovered_topics;
            // After a failure, a later read withholds more.
            let found = if has_past { without_fence::read_shared(log, &view.source.name, source) } else { Ok(None) };
            self.history.withheld = found.ok().map(|acls| acls.map(Cow::into_owned).unwrap_or_default());
        }
        // A source with other topics may be a rebuilt one, which has lost its ACLs and withdrawn none.
        let ids = view.topics.iter().filter_map(|(name, topic)| Some((name.clone(), topic.facts?.source_topic_id)));
        let before = std::mem::replace(&mut self.source_ids, ids.collect());
        if before.iter().any(|(topic, id)| self.source_ids.get(topic).is_some_and(|now| now != id)) {
            self.history.copies.values_mut().for_each(|copy| copy.is_ours = false);
        }
    }

    /// Whether the target will show further ACLs in a moment.
    pub fn is_adding(&self) -> bool {
        self.is_adding
    }

    /// Adds and removes ACLs if that is due, as it is before each first copy. `topics` must be the same topics as ever: a rebuilt source has withdrawn nothing.
    pub fn inspect<'a>(
        &mut self,
        log: &dyn CommandLog,
        view: &RouteView,
        clusters: &[Cluster; 2],
        topics: impl Iterator<Item = (&'a TopicName, &'a TopicName)>,
        inspection: &mut Inspection,
    ) {
        let topics = Vec::from_iter(topics);
        let has_first_copy = view.settings.options.acls && topics.iter().any(|(topic, _)| view.facts(topic).is_none());
        let is_due = has_first_copy || self.inspected.is_none_or(|inspected| inspected.elapsed() >= CHECK_INTERVAL);
        self.is_adding = false;
        if view.settings.options.acls && is_due && !topics.is_empty() {
            self.inspected = Some(Instant::now());
            let problems = self.follow(log, view, clusters, topics.into_iter(), inspection).unwrap_or_else(|error| {
                let remedy = "both clusters need an authorizer, and the fleet needs Describe on both clusters and Alter on the \
                              target cluster";
                vec![not_synced(view, format!("ACLs are not copied: {error}"), remedy)]
            });
            let news = problems.iter().filter(|problem| !self.problems.contains(problem));
            let event = |problem: &Condition| NewEvent::new(EventKind::Topic, problem.note());
            inspection.warnings.extend(news.map(|problem| event(problem).on_route(&view.route)));
            self.problems = problems;
        }
        if is_due {
            inspection.synced.extend(self.history.unrecorded(&view.synced.acls));
        }
        inspection.notes.conditions.extend_from_slice(&self.problems);
    }

    /// Makes the changes, and returns the problems that remain.
    fn follow<'a, 'c>(
        &mut self,
        log: &dyn CommandLog,
        view: &RouteView,
        [source, target]: &'c [Cluster; 2],
        topics: impl Iterator<Item = (&'a TopicName, &'a TopicName)>,
        inspection: &mut Inspection,
    ) -> Result<Vec<Condition>, Error> {
        let read = |name, cluster: &'c Cluster, side: &str| {
            without_fence::read_shared(log, name, cluster)?
                .ok_or_else(|| Error::new(ErrorKind::Unsupported, format_args!("the {side} has no authorizer")))
        };
        let here = &*read(&view.source.name, source, "source")?;
        let there = &*read(&view.target.name, target, "target")?;
        let groups = if view.settings.groups.is_some() { source.groups()? } else { &[] };
        let topics: BTreeMap<_, _> = topics.collect();
        let names = Names::new(&view.settings, topics.clone().into_iter(), groups, here.iter().chain(there));
        let is_reverse = view.settings.reverse_of.is_some() && !has_rebuilt_target(view);
        let others = view.topics.iter().filter(|(name, _)| !topics.contains_key(name)).map(|(_, topic)| &topic.target);
        let new = topics.iter().filter(|(name, _)| !view.originals.is_empty() && !view.originals.contains_key(**name));
        // The applications of switched topics run at the target, and any group can be one of theirs.
        let switched = view.sources.iter().filter(|(_, source)| view.removed_topics.contains(*source));
        let switched: Vec<&TopicName> = switched.map(|(target, _)| target).collect();
        let scope = Scope {
            topics: topics.values().map(ToString::to_string).collect(),
            groups: names.groups().filter(|_| switched.is_empty()).cloned().collect(),
            other_topics: others.chain(&view.removed_topics).chain(switched).map(ToString::to_string).collect(),
            new_topics: new.map(|(_, target)| target.to_string()).collect(),
            target_withdraws: is_reverse || view.gets_acls_back,
        };
        match scope.target_withdraws {
            true => _ = self.history.withheld.get_or_insert_with(|| here.clone()),
            false => self.history.withheld = Some(BTreeSet::new()),
        }
        // The sync finds the readers of a topic only after its first copy, and such a group can move at once.
        if view.settings.has_unnamed_groups() && topics.keys().any(|topic| view.facts(topic).is_none()) {
            let mut groups = readers::read(source.admin(), |_| true)?;
            groups.retain(|_, read| read.iter().any(|topic| topics.contains_key(topic)));
            self.first_readers = groups.into_keys().collect();
        }
        let is_reader = |group: &str| {
            view.synced.has_group(group) || view.groups_at_target.contains(group) || self.first_readers.contains(group)
        };
        let mut wanted = names.with_readers(&view.settings, is_reader).translate(here);
        // After a restore, the denials at the source can be those of the fence, and would close the active cluster.
        if target.acls()?.is_some_and(|acls| OwnAcls::of(&log.read(), &view.target.name).is_lifted(acls)) {
            wanted.retain(|acl, _| !acl.is_write_denial());
        }
        let of_fence = copies_of_a_fence(&log.read(), &view.settings, [here, there], &wanted);
        wanted.retain(|acl, _| !of_fence.contains(acl));
        let mut steps = self.history.compare(here, there, wanted, &scope);
        steps.withheld.extend(of_fence);
        if !self.history.are_recorded(&steps.add, &view.synced.acls) {
            // A later leader would never remove an ACL that the table lacks. Removals wait too, to keep their order.
            self.inspected = None;
            self.is_adding = true;
            inspection.again = true;
            return Ok(self.problems.clone());
        }
        let mut tell = |acls: &[Acl], what: &str| {
            let text = format!("{} at the target: {}", counted(acls, what), examples(acls));
            inspection.events.push(NewEvent::new(EventKind::Topic, text).on_route(&view.route));
        };
        if !steps.add.is_empty() {
            target.admin().add_acls(&steps.add)?;
            self.history.arrived(&steps.add);
            self.is_adding = true;
            tell(&steps.add, "added");
        }
        if !steps.remove.is_empty() {
            target.admin().remove_acls(&steps.remove)?;
            tell(&steps.remove, "withdrawn at the source, and removed");
        }
        steps.withheld.retain(|acl| !is_for_fleet(acl, &view.source));
        let source = &view.settings.source;
        let target = &view.settings.target;
        let plan = command!("replisome route plan {}", view.route);
        let remaining = (
            format!("{} at cluster {source}, but not at cluster {target}", counted(&steps.remaining, "withdrawn")),
            format!("unless they are intended, remove these with kafka-acls; to list them: {plan}"),
            steps.remaining,
        );
        let withheld = (
            format!("{} to cluster {target}, which may have withdrawn them", counted(&steps.withheld, "not copied")),
            format!(
                "with kafka-acls, remove them at cluster {source} or add them at cluster {target}; to list them: {plan}"
            ),
            steps.withheld,
        );
        let problems = [remaining, withheld].into_iter().filter(|(.., acls)| !acls.is_empty());
        Ok(problems
            .map(|(what, remedy, acls)| not_synced(view, format!("{what}: {}", examples(&acls)), &remedy))
            .collect())
    }
}

impl History {
    /// Compares both clusters. `wanted` has the ACLs for the target with those that they follow.
    fn compare(
        &mut self,
        source: &BTreeSet<Acl>,
        target: &BTreeSet<Acl>,
        wanted: BTreeMap<Acl, &Acl>,
        scope: &Scope,
    ) -> Steps {
        let withheld = self.withheld.get_or_insert_default();
        for (_, gone) in self.copies.extract_if(.., |acl, _| !target.contains(acl)) {
            withheld.extend((gone.has_arrived && scope.target_withdraws).then_some(gone.of));
        }
        withheld.retain(|acl| source.contains(acl));
        let mut steps = Steps::default();
        for (acl, copy) in &mut self.copies {
            copy.has_arrived = true;
            if !source.contains(&copy.of) && !wanted.contains_key(acl) {
                if copy.is_ours && scope.may_remove(acl) { &mut steps.remove } else { &mut steps.remaining }
                    .push(acl.clone());
            }
        }
        let index = AclIndex::of(target);
        for (acl, of) in wanted {
            let has_arrived = target.contains(&acl);
            if !has_arrived && withheld.contains(of) && !scope.is_new(&acl) {
                steps.withheld.extend((!index.covers(&acl)).then_some(acl));
                continue;
            }
            steps.add.extend((!has_arrived).then(|| acl.clone()));
            let is_ours = self.copies.get(&acl).map_or(!has_arrived, |known| known.is_ours);
            self.copies.insert(acl, Follower { of: of.clone(), is_ours, has_arrived });
        }
        // Denials come first and go last, so that nobody has more rights in between.
        steps.add.sort_by_key(|acl| acl.allows);
        steps.remove.sort_by_key(|acl| !acl.allows);
        steps.remove.truncate(CHANGES_MAX);
        for later in steps.add.drain(CHANGES_MAX.min(steps.add.len())..) {
            self.copies.remove(&later);
        }
        steps
    }

    /// The changes after which the table has exactly the ACLs that the route has added, or is about to add.
    fn unrecorded(&self, recorded: &BTreeSet<AddedAcl>) -> Vec<SyncChange> {
        let ours = self.copies.iter().filter(|(_, copy)| copy.is_ours);
        let ours: BTreeSet<AddedAcl> = ours.map(|(acl, copy)| AddedAcl::new(acl, &copy.of)).collect();
        let added = ours.difference(recorded).cloned().map(SyncChange::AddAcl);
        let gone = recorded.difference(&ours).cloned().map(SyncChange::ForgetAcl);
        added.chain(gone).collect()
    }

    fn are_recorded(&self, acls: &[Acl], recorded: &BTreeSet<AddedAcl>) -> bool {
        acls.iter().all(|acl| recorded.contains(&AddedAcl::new(acl, &self.copies[acl].of)))
    }

    fn arrived(&mut self, acls: &[Acl]) {
        for acl in acls {
            self.copies.entry(acl.clone()).and_modify(|copy| copy.has_arrived = true);
        }
    }
}

impl Scope {
    fn may_remove(&self, acl: &Acl) -> bool {
        let concerns =
            |names: &BTreeSet<String>| names.range(acl.name.clone()..).next().is_some_and(|name| acl.applies_to(name));
        match acl.resource {
            Resource::Topic => concerns(&self.topics) && !concerns(&self.other_topics),
            _ => concerns(&self.groups),
        }
    }

    /// Whether the target cannot have withdrawn the ACL before the switch.
    fn is_new(&self, acl: &Acl) -> bool {
        acl.resource == Resource::Topic && !acl.is_prefix && self.new_topics.contains(&acl.name)
    }
}

/// Whether the target of a reverse route has none of the topics from before the switch. Then its ACLs were lost, not withdrawn.
fn has_rebuilt_target(view: &RouteView) -> bool {
    let ids = |(topic, original): (&TopicName, &TopicId)| Some((*original, view.facts(topic)?.target_topic_id));
    let mut ids = view.originals.iter().filter_map(ids).peekable();
    ids.peek().is_some() && ids.all(|(original, found)| original.contradicts(found))
}

fn not_synced(view: &RouteView, detail: String, remedy: &str) -> Condition {
    Condition::failed(Code::AclsNotSynced, detail, remedy).on_route(&view.route)
}

fn counted(acls: &[Acl], what: &str) -> String {
    format!("{} {what}", counted_with(acls.len(), "ACL", ["was", "were"]))
}

fn examples(acls: &[Acl]) -> String {
    const SHOWN_MAX: usize = 3;
    let shown = acls.iter().take(SHOWN_MAX).map(Acl::to_string).collect::<Vec<_>>().join(", ");
    if acls.len() > SHOWN_MAX { format!("{shown} and more") } else { shown }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::topics::acls::permissions::tests::{acls, names};

    const APP: &str = "app topic orders";
    const OLD: &str = "old topic orders";

    fn compare(history: &mut History, source: &[&str], target: &[&str], target_withdraws: bool) -> Steps {
        let source = acls(source);
        let scope = Scope { topics: ["orders".to_owned()].into(), target_withdraws, ..Scope::default() };
        history.compare(&source, &acls(target), names("orders", &source).translate(&source), &scope)
    }

    fn list(texts: &[&str]) -> Vec<Acl> {
        acls(texts).into_iter().collect()
    }

    #[test]
    fn a_withdrawn_acl_is_removed_if_the_route_has_added_it_and_reported_otherwise() {
        let history = &mut History::default();
        let own = "local topic orders";
        assert_eq!(compare(history, &[APP, OLD], &[OLD, own], false), Steps { add: list(&[APP]), ..Steps::default() });
        let expected = Steps { remove: list(&[APP]), remaining: list(&[OLD]), ..Steps::default() };
        assert_eq!(compare(history, &[], &[APP, OLD, own], false), expected);
        assert_eq!(compare(history, &[], &[APP, OLD, own], false), expected, "the removal has failed");
        assert_eq!(compare(history, &[], &[own], false), Steps::default());
    }

    #[test]
    fn an_acl_stays_while_the_source_grants_it_in_any_form_or_its_topic_is_not_copied() {
        let history = &mut History::default();
        compare(history, &[APP], &[], false);
        assert_eq!(compare(history, &["app topic *"], &[APP], false), Steps::default());
        let paused = Scope {
            topics: ["other".to_owned()].into(),
            other_topics: ["orders".to_owned()].into(),
            ..Scope::default()
        };
        let steps = history.compare(&acls(&[]), &acls(&[APP]), BTreeMap::new(), &paused);
        assert_eq!(steps, Steps { remaining: list(&[APP]), ..Steps::default() });
        assert!(!paused.may_remove(&list(&["app topic o+"])[0]), "the prefix is also for the paused topic");
        assert_eq!(compare(history, &[], &[APP], false).remove, list(&[APP]));
    }

    #[test]
    fn a_reverse_route_gives_old_acls_to_a_new_topic() {
        let source = acls(&["app topic *"]);
        let mut history = History { withheld: Some(source.clone()), ..History::default() };
        let scope = Scope { new_topics: ["orders".to_owned()].into(), target_withdraws: true, ..Scope::default() };
        let steps = history.compare(&source, &acls(&[]), names("orders", &source).translate(&source), &scope);
        assert_eq!(steps.add, list(&[APP]));
    }

    #[test]
    fn a_reverse_route_adds_new_acls_and_restores_none() {
        let history = &mut History { withheld: Some(acls(&[OLD])), ..History::default() };
        let expected = Steps { add: list(&[APP]), withheld: list(&[OLD]), ..Steps::default() };
        assert_eq!(compare(history, &[APP, OLD], &[], true), expected);
        assert_eq!(compare(history, &[APP, OLD], &[], true), expected, "adding has failed");
        history.arrived(&expected.add);
        assert_eq!(compare(history, &[APP, OLD], &[], true), Steps { withheld: list(&[APP, OLD]), ..Steps::default() });
        compare(history, &[], &[], true);
        assert_eq!(compare(history, &[OLD], &[], true).add, list(&[OLD]), "it was granted again");
    }
}
