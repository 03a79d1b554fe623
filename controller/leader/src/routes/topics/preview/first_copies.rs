//! The part of a plan about first copies: where they would start, and which topics would wait. It changes nothing.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use common::config::RouteConfig;
use common::ids::{RouteName, TopicName};
use common::reason::{Reason, Side};
use common::states::PlanAction;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::error::Error;
use model::command_log::CommandLog;
use model::condition::{Code, Condition, ConditionState, Note, merge_topics};
use tokio::time::{Instant, timeout_at};

use crate::Checker;
use crate::clusters::ClusterAccess;
use crate::clusters::probes::TIMEOUT;
use crate::routes::topics::acls::permissions::Names;
use crate::routes::topics::acls::{exposures, without_fence};
use crate::routes::topics::admission::{Evidence, admit, compares_acls};
use crate::routes::topics::change::Change;
use crate::routes::topics::existing_copies::forecast::{Searches, not_searched};
use crate::routes::topics::existing_copies::has_other_route;
use crate::routes::topics::existing_copies::report::{CopyCount, continues};
use crate::routes::topics::selection::{Selected, describe_with_permissions};
use crate::routes::topics::settings::gap_report::Reporter;
use crate::routes::topics::view::RouteView;

pub const PLAN_TIMEOUT: Duration = Duration::from_secs(15);
const NOTES_TIMEOUT: Duration = Duration::from_secs(3);
/// From the start of the request. A CLI waits two minutes for the response to a change.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(40);

pub struct Forecast {
    view: RouteView,
    /// The topics without a first copy, with their target names.
    topics: BTreeMap<TopicName, (TopicName, Evidence)>,
    /// How many copies their targets have, if they have records.
    copies: BTreeMap<TopicName, CopyCount>,
    conditions: Vec<Condition>,
}

pub async fn forecast(checker: &Checker, view: RouteView, config: RouteConfig, timeout: Duration) -> Forecast {
    let access = checker.probes.access();
    let log = checker.handle.context.log.clone();
    let planned = view.clone();
    let response = checker.probes.send_to_both(view.clusters(), timeout + TIMEOUT, move |source, target| {
        Forecast::of(planned, &config, (&*log, &*access), [source, target], timeout)
    });
    response.await.unwrap_or_else(|error| Forecast {
        view,
        topics: BTreeMap::new(),
        copies: BTreeMap::new(),
        conditions: vec![not_searched(&error)],
    })
}

/// For a route that was just added. Its events have the result if that takes too long for a response.
pub async fn notes(checker: &Checker, route: &RouteName, received_at: Instant) -> Vec<Note> {
    let name = route.clone();
    let found = checker.read_table(move |handle| {
        let state = handle.state();
        let config = state.route_config(&name)?;
        Some((RouteView::of(&state, &name, config.incarnation)?, config))
    });
    let Some((view, config)) = found.await else { return Vec::new() };
    let forecast = timeout_at(received_at + RESPONSE_TIME_MAX, forecast(checker, view, config, NOTES_TIMEOUT));
    forecast.await.map(Forecast::notes).unwrap_or_default()
}

impl Forecast {
    /// Blocks.
    fn of(
        view: RouteView,
        config: &RouteConfig,
        (log, access): (&dyn CommandLog, &dyn ClusterAccess),
        [source, target]: [&dyn ClusterAdmin; 2],
        timeout: Duration,
    ) -> Result<Self, Error> {
        let Selected { topics: mut names, misnamed, .. } = Selected::of(&view, source, &source.topics()?)?;
        names.retain(|topic, _| view.facts(topic).is_none() && !misnamed.contains_key(topic));
        let at_source = describe_with_permissions(source, names.keys())?;
        let at_target = describe_with_permissions(target, names.values())?;
        let mut topics = BTreeMap::new();
        for (topic, name) in &names {
            if let (Ok(Some(source)), Ok(target)) = (&at_source[topic], &at_target[name]) {
                topics.insert(topic.clone(), (name.clone(), Evidence::new(source, target.as_ref())));
            }
        }
        let Searches { mut contents, copies, conditions } =
            Searches::run(&view, config, (log, access), [source, target], &topics, timeout)?;
        names.retain(|topic, _| compares_acls(&view, topic));
        let mut exposures = exposures::of_first_copies(&view, &names, [source, target], |side| {
            let here = without_fence::read(log, &view.source.name, source)?;
            if side == Side::Source {
                return Ok(here.map(Cow::Owned));
            }
            let mut there = without_fence::read(log, &view.target.name, target)?;
            if let (Some(here), Some(there), true) = (&here, &mut there, view.settings.options.acls) {
                there.extend(Names::new(&view.settings, names.iter(), &[], []).translate(here).into_keys());
            }
            Ok(there.map(Cow::Owned))
        })?;
        for (topic, (name, evidence)) in &mut topics {
            evidence.is_shared = evidence.is_target_wider() && has_other_route(&log.read(), &view, topic, name);
            evidence.contents = contents.remove(topic).unwrap_or_default();
            evidence.exposure = exposures.remove(topic);
        }
        Ok(Self { view, topics, copies, conditions })
    }

    /// Corrects the changes of a plan, and adds its conditions.
    pub fn add_to_plan(mut self, changes: &mut Vec<Change>, conditions: &mut Vec<Condition>) {
        let restamps =
            conditions.iter().filter(|one| one.code == Code::TargetRestamps && one.state == ConditionState::Failed);
        for topic in restamps.flat_map(|condition| &condition.scope.topics) {
            self.topics.entry(topic.clone()).and_modify(|(_, evidence)| evidence.restamps = true);
        }
        let waiting = self.waiting();
        let mut further = Vec::new();
        for change in changes.iter_mut() {
            let Some((topic, _)) = &change.topics else { continue };
            let wait = |reason: &Reason| Change {
                topics: change.topics.clone(),
                action: PlanAction::Wait,
                detail: reason.to_string(),
            };
            match (change.action, waiting.get(topic), self.copies.get(topic)) {
                (PlanAction::Copy, Some(reason), _) => *change = wait(reason),
                (PlanAction::Create, Some(reason), _) => further.push(wait(reason)),
                (PlanAction::Copy, None, Some(CopyCount { records: 0, .. })) => {
                    change.detail += "; behind the other records that the target has"
                }
                (PlanAction::Copy, None, Some(count)) => change.detail += &format!("; {}", continues(*count)),
                _ => {}
            }
        }
        changes.extend(further);
        conditions.extend(self.conditions);
    }

    /// For `route add`.
    fn notes(mut self) -> Vec<Note> {
        let waiting = self.waiting();
        self.copies.retain(|topic, count| count.records > 0 && !waiting.contains_key(topic));
        let total = self.copies.into_values().reduce(|one, other| CopyCount {
            records: one.records + other.records,
            is_unconfirmed: one.is_unconfirmed || other.is_unconfirmed,
        });
        let mut notes = Vec::from_iter(total.map(|total| Note::from(format!("the route {}", continues(total)))));
        notes.extend(merge_topics(self.conditions).iter().map(Note::from));
        // Only topics with the same cause share a note.
        let mut by_cause = BTreeMap::<_, Vec<_>>::new();
        for (topic, reason) in waiting {
            let waits = Condition::failed(Code::CopyingWaits, format!("topic {topic} waits: {reason}"), "");
            by_cause.entry(reason.stop_cause()).or_default().push(waits.on_topic(&topic));
        }
        notes.extend(by_cause.into_values().flat_map(merge_topics).map(|condition| Note::from(&condition)));
        notes
    }

    fn waiting(&self) -> BTreeMap<TopicName, Reason> {
        let reason = |(topic, (name, evidence)): (&TopicName, &(TopicName, Evidence))| {
            let reporter = Reporter { view: &self.view, is_mirror: false, topic, name };
            Some((topic.clone(), admit(&reporter, evidence)?))
        };
        self.topics.iter().filter_map(reason).collect()
    }
}
