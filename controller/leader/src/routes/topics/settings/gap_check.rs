//! Compares the topics of a switch with their copies afresh, because the last inspection may precede a change or an
//! election. Without the source, its last known settings can still show a gap, or its end.

use std::collections::{BTreeMap, BTreeSet};

use common::ids::{RouteName, TopicName};
use kafka_core::client::admin::{ClusterAdmin, TopicConfigs};
use kafka_core::error::Error;
use model::condition::{Code, Condition, ConditionState};
use model::table::{ConfigBaseline, State};

use crate::LeaderHandle;
use crate::routes::topics::config_keys::inheriting;
use crate::routes::topics::settings::comparison::Comparison;
use crate::routes::topics::settings::gap_report::{Reporter, cleared};
use crate::routes::topics::settings::in_use::drop_gaps_of_held;
use crate::routes::topics::settings::intent::{Intent, Widening};
use crate::routes::topics::settings::late_start::{self, Cuts, Starts};
use crate::routes::topics::settings::replicas::Replicas;
use crate::routes::topics::settings::shared_target::peers_of;
use crate::routes::topics::settings::sync::changed;
use crate::routes::topics::view::RouteView;

/// The codes that need only the values of the source's settings, which the table has.
pub const DECIDED_WITHOUT_SOURCE: [Code; 4] =
    [Code::TargetKeepsLess, Code::TargetNotCompacted, Code::TargetAcceptsLess, Code::TargetRestamps];

/// What the leader knows of the topics that move.
pub struct GapCheck {
    view: RouteView,
    topics: Vec<(TopicName, Intent)>,
    /// The topics in which an inspection has left a gap that loses records.
    known_to_lose: BTreeSet<TopicName>,
    /// The conditions of the inspections about the topics with a held setting.
    of_held: Vec<Condition>,
}

/// What the table knows about the keys that the start of a route can leave out.
#[derive(Default)]
pub struct LateStarts {
    starts: Starts,
    copies_of_compacted: BTreeSet<TopicName>,
}

/// The responses of one cluster, in the order of the topics.
#[derive(Clone)]
pub struct Responses {
    pub configs: Vec<Result<TopicConfigs, Error>>,
    factors: Vec<Option<u16>>,
    cuts: Cuts,
}

impl GapCheck {
    /// The table must have the facts of the topics. `None` if the route has ended, or recovers stranded records.
    pub fn new(handle: &LeaderHandle, state: &State, route: &RouteName, topics: Vec<TopicName>) -> Option<Self> {
        let view =
            RouteView::of(state, route, state.routes().get(route)?.incarnation).filter(|view| !view.is_recovery)?;
        let with_intent = |topic: TopicName| {
            let name = &view.topics.get(&topic)?.target;
            let facts = view.facts(&topic)?;
            let is_shared = !peers_of(state, &view, &topic, name, facts.ids()).is_empty();
            let intent = Intent::of(&view, &topic, (name, facts.target_topic_id), is_shared);
            Some((topic, intent))
        };
        let topics = topics.into_iter().map(with_intent).collect::<Option<_>>()?;
        let mut standing = handle.topic_notes_of(route).conditions;
        let known_to_lose =
            standing.iter().filter(|one| is_loss(one)).flat_map(|one| one.scope.topics.clone()).collect();
        let held = standing.iter().filter(|one| one.code == Code::LimitNotFollowed);
        let held = BTreeSet::from_iter(held.flat_map(|one| one.scope.topics.clone()));
        standing.retain(|one| !one.scope.topics.is_disjoint(&held));
        Some(Self { view, topics, known_to_lose, of_held: standing })
    }

    pub fn late_starts(&self) -> LateStarts {
        let starts = late_start::starts_of(&self.view, self.topics.iter().map(|(topic, _)| topic));
        LateStarts { starts, copies_of_compacted: self.view.copies_of_compacted.clone() }
    }

    pub fn conditions(&self, source: &Responses, target: &Responses) -> Vec<Condition> {
        let mut conditions = Vec::new();
        let mut compared = BTreeSet::new();
        let mut compared_with_table = BTreeSet::new();
        for (index, (topic, intent)) in self.topics.iter().enumerate() {
            let name = &self.view.topics[topic].target;
            let reporter = Reporter { view: &self.view, is_mirror: false, topic, name };
            conditions.extend(source.cuts.get(topic).map(|cut| late_start::condition(&reporter, cut)));
            let replicas =
                source.factors[index].zip(target.factors[index]).map(|(source, target)| Replicas { source, target });
            match (&source.configs[index], &target.configs[index], self.baseline(topic)) {
                (Ok(source), Ok(target), _) => {
                    let comparison = Comparison { source, target, intent };
                    let mut found = reporter.conditions(comparison, replicas, &BTreeMap::new());
                    drop_gaps_of_held(&mut found, &self.of_held);
                    if let Some(loss) = found.iter_mut().find(|one| is_loss(one))
                        && self.may_mend(topic, comparison)
                    {
                        *loss = reporter.unknown(Code::TargetKeepsLess, "the route is about to change its settings");
                    }
                    conditions.extend(found);
                    compared.insert(topic);
                }
                (Err(error), Ok(target), Some(baseline)) => {
                    let comparison = Comparison { source: &inheriting(&baseline.at_source()), target, intent };
                    let mut found = reporter.conditions(comparison, None, &BTreeMap::new());
                    drop_gaps_of_held(&mut found, &self.of_held);
                    conditions.extend(found);
                    conditions.push(reporter.unread(error));
                    // A pending or shared baseline can lack a change that an inspection has seen.
                    if error.is_retryable() && baseline.pending.is_empty() && !intent.is_shared {
                        compared_with_table.insert(topic);
                    }
                }
                (Err(error), ..) | (_, Err(error), _) => conditions.push(reporter.unread(error)),
            }
        }
        conditions.extend(cleared(&compared));
        if !compared_with_table.is_empty() {
            let clear = |code| Condition::cleared(code).on_topics(compared_with_table.iter().copied());
            conditions.extend(DECIDED_WITHOUT_SOURCE.map(clear));
        }
        conditions
    }

    /// Whether the next inspection tries to end the loss. After that, the loss has ended or is known.
    fn may_mend(&self, topic: &TopicName, comparison: Comparison<'_>) -> bool {
        let widening = comparison.intent.widening;
        let changes = self.baseline(topic).map(|baseline| changed(baseline, comparison)).unwrap_or_default();
        let followed = Comparison { target: &comparison.target.with(&changes), ..comparison };
        let mut losses = followed.gaps().into_iter().filter(|gap| gap.code == Code::TargetKeepsLess);
        widening != Widening::Forbidden
            && !self.known_to_lose.contains(topic)
            && losses.all(|gap| widening == Widening::Active && followed.is_widened(&gap))
    }

    fn baseline(&self, topic: &TopicName) -> Option<&ConfigBaseline> {
        self.view.synced.baseline(topic)
    }
}

impl Responses {
    pub fn read(admin: &dyn ClusterAdmin, topics: &[TopicName], late: &LateStarts) -> Result<Self, Error> {
        let configs = admin.topic_configs(topics)?;
        let factors = admin.describe_topics(topics)?.into_iter().map(|topic| topic.ok()?.replication_factor).collect();
        let compacted =
            topics.iter().zip(&configs).filter(|(_, configs)| configs.as_ref().is_ok_and(TopicConfigs::is_compacted));
        let compacted = BTreeSet::from_iter(compacted.map(|(topic, _)| topic).chain(&late.copies_of_compacted));
        let mut starts = late.starts.clone();
        starts.retain(|partition, _| compacted.contains(&partition.topic));
        Ok(Self { cuts: late_start::cuts(admin, &starts), configs, factors })
    }

    pub fn failed(error: Error, topics: usize) -> Self {
        Self { configs: vec![Err(error); topics], factors: vec![None; topics], cuts: Cuts::new() }
    }
}

fn is_loss(condition: &Condition) -> bool {
    condition.code == Code::TargetKeepsLess && condition.state == ConditionState::Failed
}
