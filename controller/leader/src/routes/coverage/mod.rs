//! Reads what a route covers, for plans, changes, switches and `GetCoverage`. `model::coverage` has the rules.

mod read;
mod task;

use std::slice;
use std::time::Duration;

use common::by_side::BySide;
use common::config::{ClusterConfig, RouteSettings};
use common::ids::RouteName;
use model::condition::{Code, Condition, ConditionState, Note};
use model::coverage::{Coverage, Neighbours, Selection, findings, no_topics};
use model::table::{State, SwitchPlan};

use crate::base::errors::RequestError;
use crate::base::lookup;
use crate::clusters::probes::{BRIEFLY, TIMEOUT};
use crate::routes::groups::{GroupState, SyncResult};
use crate::{Checker, LeaderHandle};
use read::Groups;

pub use read::denied_groups;
pub(crate) use task::start;

/// For commands that can do without the coverage, so that a lost cluster delays them little.
const SHORT_TIMEOUT: Duration = Duration::from_secs(3);

pub struct Checked {
    pub coverage: Coverage,
    pub conditions: Vec<Condition>,
}

impl Checked {
    pub fn notes(&self) -> Vec<Note> {
        self.conditions.iter().filter(|one| one.state != ConditionState::Ok).map(Note::from).collect()
    }
}

/// For a route of the table. Without groups, it sends no request about them.
pub async fn of_route(checker: &Checker, route: &RouteName, without_groups: bool) -> Result<Checked, RequestError> {
    let mut settings = stored_settings(&checker.handle, route)?;
    let mut depth = Groups::Offsets;
    if without_groups {
        settings.groups = None;
        depth = Groups::Names;
    }
    let is_failing = checker.handle.has_topic_error(route);
    let max_wait = if is_failing { BRIEFLY } else { SHORT_TIMEOUT };
    let view = View::read(checker, route, settings).await?;
    Ok(view.check(checker, depth, max_wait).await)
}

/// For a route that would have these settings.
pub async fn of_change(
    checker: &Checker,
    route: &RouteName,
    settings: &RouteSettings,
) -> Result<Checked, RequestError> {
    let view = View::read(checker, route, settings.clone()).await?;
    Ok(view.check(checker, Groups::Offsets, SHORT_TIMEOUT).await)
}

/// A failover sends no request, and shows the last findings.
pub async fn for_switch(
    checker: &Checker,
    route: &RouteName,
    plan: &SwitchPlan,
) -> Result<Vec<Condition>, RequestError> {
    let view = View::read(checker, route, stored_settings(&checker.handle, route)?).await?;
    if plan.is_failover() {
        return Ok(view.for_switch(plan, Vec::new()));
    }
    let Checked { coverage, mut conditions } = view.check(checker, Groups::Offsets, TIMEOUT).await;
    conditions.insert(0, coverage.condition());
    Ok(view.for_switch(plan, conditions))
}

/// The findings that refuse a switch before it waits. A usual route needs no request for that.
pub async fn before_switch(
    checker: &Checker,
    route: &RouteName,
    plan: &SwitchPlan,
) -> Result<Vec<Condition>, RequestError> {
    if plan.is_failover() {
        return Ok(Vec::new());
    }
    let view = View::read(checker, route, stored_settings(&checker.handle, route)?).await?;
    let own = &view.own;
    if own.has_topics() && own.named_topics().is_empty() && own.named_groups().is_empty() {
        return Ok(Vec::new());
    }
    let checked = view.check(checker, Groups::Names, SHORT_TIMEOUT).await;
    Ok(view.for_switch(plan, checked.conditions))
}

fn stored_settings(handle: &LeaderHandle, route: &RouteName) -> Result<RouteSettings, RequestError> {
    Ok(lookup::route(&handle.state(), route)?.settings.clone())
}

fn selection(state: &State, sync: Option<&SyncResult>, route: &RouteName, settings: &RouteSettings) -> Selection {
    let groups = sync.into_iter().flat_map(|sync| sync.groups.iter());
    let synced = groups.filter(|group| !matches!(group.state, GroupState::Failing(_)));
    Selection::of(state, route, settings).with_synced_groups(synced.map(|group| group.name.clone()))
}

/// What the leader knows without a request.
struct View {
    own: Selection,
    clusters: BySide<ClusterConfig>,
}

impl View {
    async fn read(checker: &Checker, route: &RouteName, settings: RouteSettings) -> Result<Self, RequestError> {
        let route = route.clone();
        let view = checker.read_table(move |handle| {
            let sync = handle.groups_of(&route);
            let state = handle.state();
            let own = selection(&state, sync.as_ref(), &route, &settings);
            Ok(Self { own, clusters: lookup::clusters(&state, &settings)? })
        });
        view.await
    }

    async fn check(&self, checker: &Checker, depth: Groups, max_wait: Duration) -> Checked {
        let own = self.own.clone();
        let neighbours = checker.read_table(move |handle| Neighbours::of(&handle.state(), &own)).await;
        let listing =
            read::listing(&checker.probes, self.clusters.clone(), slice::from_ref(&self.own), depth, max_wait).await;
        Checked { coverage: Coverage::of(&self.own, &neighbours, &listing), conditions: findings(&self.own, &listing) }
    }

    fn for_switch(self, plan: &SwitchPlan, mut conditions: Vec<Condition>) -> Vec<Condition> {
        let is_reported = conditions.iter().any(|one| one.code == Code::NoTopics && one.state != ConditionState::Ok);
        if !self.own.has_topics() && !is_reported {
            conditions.push(if self.own.settings.filter.include.is_empty() {
                no_topics(&self.own)
            } else {
                Condition::unknown(Code::NoTopics, "the route has not begun to copy a topic")
            });
        }
        conditions.retain(|condition| condition.covers_any(&plan.topics));
        conditions
    }
}
