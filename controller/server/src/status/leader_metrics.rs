//! The leader's metrics: what `status` and the lists show, as series. Reads no partition by itself.

use std::collections::{BTreeMap, BTreeSet};

use common::clock::now_ms;
use common::failover::{FailoverLoss, GroupLoss};
use common::ids::{ClusterName, RouteName, TopicName};
use common::lag::Lag;
use common::reason::Side;
use common::scrape::{Label, Scrape};
use common::states::{self, ControllerRole, PartitionState, ReadinessState, RouteState, Severity};
use kafka_core::error::ErrorKind;
use leader::observed::incidents;
use leader::routes::groups::SyncResult;
use leader::routes::{schemas, stranded};
use leader::{Health, TaskId};
use model::condition::{Area, Condition};
use proto::v1;

use super::{Overview, all_conditions, overview};
use crate::base::reachability::{Reachability, Responses};
use crate::base::{Leadership, Server};
use crate::metrics::*;
use crate::views::partitions::Sum;
use crate::views::{clusters, groups, tokens};

/// So many groups have a series of their own, those that are not `synced` first.
const GROUPS_MAX: usize = 1_000;

/// What the leader knows at one time.
#[derive(Default)]
pub struct Metrics {
    pub page: v1::GetStatusReply,
    conditions: Vec<Condition>,
    /// An area is missing until all its requests have a response.
    observed: Vec<Area>,
    controllers: Vec<v1::Controller>,
    routes: BTreeMap<RouteName, Sum>,
    lags: BTreeMap<(RouteName, TopicName), Lag>,
    waiting: BTreeSet<(RouteName, TopicName, &'static str)>,
    incidents: BTreeMap<incidents::Subject, u64>,
    schemas: Vec<schemas::Gauges>,
    stranded: Vec<(RouteName, f64)>,
    groups: Vec<(RouteName, SyncResult)>,
    reachable: BTreeMap<ClusterName, bool>,
    /// The clusters that routes use.
    throttled: BTreeMap<ClusterName, bool>,
    tokens: Vec<v1::Token>,
    tasks: BTreeMap<TaskId, Health>,
}

impl Metrics {
    /// Visits each partition of the table.
    pub fn of(server: &Server, leading: &Leadership) -> Self {
        let Responses { controllers, clusters: reachability, .. } = leading.responses.borrow().clone();
        let Overview { page, conditions, topics, throttled, unused } = overview(leading);
        let has_all_clusters = leading.handle.state().clusters().keys().all(|name| reachability.contains_key(name));
        let misconfigured = unused.iter().filter_map(|cluster| reachability.get(&cluster.name)?.error().cloned());
        let misconfigured = misconfigured.filter(|error| error.kind == ErrorKind::Config).collect();
        let known = controllers.as_deref().unwrap_or_default();
        let mut conditions = all_conditions(server, &page, conditions, known, misconfigured);
        let mut observed = Area::ALL.to_vec();
        observed.retain(|area| match area {
            Area::Controllers | Area::Versions => controllers.is_some(),
            Area::Clusters => has_all_clusters,
            _ => true,
        });
        leading.onsets.lock().update(&mut conditions, &observed, now_ms());

        let handle = &leading.handle;
        let mut routes = BTreeMap::<RouteName, Sum>::new();
        topics.iter().for_each(|((route, _), sum)| routes.entry(route.clone()).or_default().add(*sum));
        let mut lags: BTreeMap<_, _> = topics.into_iter().map(|(topic, sum)| (topic, sum.lag)).collect();
        let mut looked = handle.groups();
        let state = handle.state();
        for (route, _) in state.routes().iter().filter(|(_, route)| !route.is_switched()) {
            let (new, _) = handle.new_topics(&state, route);
            lags.extend(new.into_iter().map(|(topic, lag)| ((route.clone(), topic), lag)));
        }
        let waiting = state.waiting_topics().map(|(route, name, reason)| (route.clone(), name.clone(), reason.kind()));
        let groups = groups::keepers(&state).map(|route| (route.clone(), looked.remove(route).unwrap_or_default()));
        let mut tasks = handle.tasks();
        // A task can take minutes to notice the end of its route.
        tasks.retain(|(_, route), _| state.routes().contains_key(route) || state.retired().contains_key(route));
        let used = clusters::users(&state).into_keys();
        let reachable = |name: &ClusterName| Some((name.clone(), *reachability.get(name)? == Reachability::AllBrokers));
        Self {
            page,
            conditions,
            observed,
            controllers: controllers.unwrap_or_default(),
            routes,
            lags,
            waiting: waiting.collect(),
            incidents: handle.incidents(&state),
            schemas: schemas::gauges(&state, &handle.schemas()),
            stranded: stranded::gauges(&state, &handle.stranded()),
            groups: groups.collect(),
            reachable: state.clusters().keys().filter_map(reachable).collect(),
            throttled: used.map(|name| (name.clone(), throttled.contains(&name))).collect(),
            tokens: tokens::all(&state),
            tasks,
        }
    }

    /// Adds all series.
    pub fn write(&self, scrape: &mut Scrape) {
        self.write_conditions(scrape);
        for voter in self.controllers.iter().filter(|controller| controller.votes) {
            let is_available = voter.role != ControllerRole::Unreachable.name()
                && voter.trouble.is_empty()
                && voter.entries_behind == 0;
            scrape.add(VOTER_AVAILABLE, &[("controller", &voter.id)], is_available);
        }
        for (family, clusters) in [(CLUSTER_REACHABLE, &self.reachable), (CLUSTER_THROTTLED, &self.throttled)] {
            clusters.iter().for_each(|(cluster, is_so)| scrape.add(family, &[("cluster", cluster)], *is_so));
        }
        for v1::Token { name, role, created_ms, expires_ms, .. } in &self.tokens {
            for (family, time_ms) in [(TOKEN_START, created_ms), (TOKEN_EXPIRY, expires_ms)] {
                scrape.add(family, &[("token", name), ("role", role)], *time_ms as f64 / 1e3);
            }
        }
        self.page.workers.iter().for_each(|worker| write_worker(scrape, worker));
        self.page.routes.iter().for_each(|route| write_route(scrape, route));
        for ((task, route), health) in &self.tasks {
            let labels: [Label<'_>; 2] = [("task", task), ("route", route)];
            scrape.add(TASK_AGE, &labels, health.age().as_secs_f64());
            scrape.add(TASK_DURATION, &labels, health.duration.as_secs_f64());
        }
        self.write_topics(scrape);
        self.write_groups(scrape);
    }

    fn write_conditions(&self, scrape: &mut Scrape) {
        for area in &self.observed {
            let conditions = self.conditions.iter().filter(|condition| condition.code.rule().area == *area);
            let severities = Vec::from_iter(conditions.filter_map(Condition::severity));
            scrape.add(PROBLEMS, &[("kind", area)], severities.len() as f64);
            for severity in Severity::ALL {
                let count = severities.iter().filter(|other| *other == severity).count();
                scrape.add(PROBLEMS_BY_SEVERITY, &[("kind", area), ("severity", severity)], count as f64);
            }
        }
        let mut series = BTreeSet::new();
        for condition in &self.conditions {
            let severity = match condition.severity() {
                Some(severity) => severity.name(),
                None if condition.is_note() => "note",
                None => continue,
            };
            let mut routes = Vec::from_iter(condition.scope.routes().map(String::as_str));
            if routes.is_empty() {
                routes.push("");
            }
            series.extend(routes.into_iter().map(|route| (condition.code, route, condition.state, severity)));
        }
        for (code, route, state, severity) in &series {
            let area = code.rule().area;
            let labels: [Label<'_>; 5] =
                [("code", code), ("route", route), ("kind", &area), ("state", state), ("severity", severity)];
            scrape.add(CONDITION, &labels, 1);
        }
    }

    fn write_topics(&self, scrape: &mut Scrape) {
        for (route, sum) in &self.routes {
            for &condition in PartitionState::ALL {
                scrape.add(ROUTE_PARTITIONS, &[("route", route), ("state", &condition.name())], sum.count(condition));
            }
        }
        for ((route, topic), lag) in &self.lags {
            scrape.add(TOPIC_LAG_RECORDS, &[("route", route), ("topic", topic)], lag.gauge());
        }
        for (route, topic, reason) in &self.waiting {
            scrape.add(TOPIC_WAITING, &[("route", route), ("topic", topic), ("reason", reason)], 1);
        }
        for schemas::Gauges { route, subjects, missing } in &self.schemas {
            scrape.add(ROUTE_SCHEMA_SUBJECTS, &[("route", route)], *subjects);
            scrape.add(ROUTE_SCHEMAS_MISSING, &[("route", route)], *missing);
        }
        for (route, records) in &self.stranded {
            scrape.add(ROUTE_STRANDED_RECORDS, &[("route", route)], *records);
        }
        for ((kind, route, topic), records) in &self.incidents {
            let family = if *kind == incidents::Kind::Lost { TOPIC_LOST_RECORDS } else { TOPIC_FOREIGN_RECORDS };
            scrape.add(family, &[("route", route), ("topic", topic)], *records as f64);
        }
    }

    fn write_groups(&self, scrape: &mut Scrape) {
        let mut all = Vec::new();
        for (route, sync) in &self.groups {
            let SyncResult { groups, started_at, failure, .. } = sync;
            // The groups that an incomplete sync has found still count, because an alert needs the failing ones.
            let gauge = |count: usize| if count > 0 || sync.is_complete() { count as f64 } else { f64::NAN };
            let age = match started_at {
                Some(started_at) if sync.is_complete() => started_at.elapsed().as_secs_f64(),
                _ => f64::NAN,
            };
            scrape.add(ROUTE_GROUPS_AGE, &[("route", route)], age);
            let states = groups.iter().map(|group| (route, &group.name, groups::state(group, failure.as_ref()).name()));
            for state in states::GroupState::ALL.iter().map(|state| state.name()) {
                let count = states.clone().filter(|(.., other)| *other == state).count();
                scrape.add(ROUTE_GROUPS, &[("route", route), ("state", &state)], gauge(count));
            }
            let moved = groups.iter().filter(|group| group.home == Side::Target).count();
            scrape.add(ROUTE_GROUPS_AT_TARGET, &[("route", route)], gauge(moved));
            all.extend(states);
        }
        all.sort_by_key(|(.., state)| *state == states::GroupState::Synced.name());
        for (route, group, state) in all.into_iter().take(GROUPS_MAX) {
            scrape.add(GROUP_STATE, &[("route", route), ("group", group), ("state", &state)], 1);
        }
    }
}

fn write_worker(scrape: &mut Scrape, worker: &v1::Worker) {
    let id: Label<'_> = ("worker", &worker.id);
    scrape.add(WORKER_STATE, &[id, ("state", &worker.state)], 1);
    scrape.add(WORKER_PARTITIONS, &[id], worker.partitions);
    scrape.add(WORKER_BYTES_PER_SECOND, &[id], worker.bytes_per_second.map_or(f64::NAN, |rate| rate as f64));
}

fn write_route(scrape: &mut Scrape, route: &v1::Route) {
    let v1::Route { name, source, target, pool, .. } = route;
    let name: Label<'_> = ("route", name);
    let engine = if route.engine() == v1::Engine::Batches { "batches" } else { "records" };
    let purpose = if route.is_feed() { "feed" } else { "standby" };
    scrape.add(
        ROUTE_INFO,
        &[name, ("source", source), ("target", target), ("pool", pool), ("engine", &engine), ("purpose", &purpose)],
        1,
    );
    for state in RouteState::ALL {
        scrape.add(ROUTE_STATE, &[name, ("state", &state)], route.state == state.name());
    }
    scrape.add(ROUTE_TOPICS, &[name], route.topics);
    let number = |count: Option<u64>| count.map(|count| count as f64);
    let values = [
        (ROUTE_LAG_RECORDS, number(route.lag)),
        (ROUTE_LAG_SECONDS, route.lag_seconds),
        (ROUTE_BYTES_PER_SECOND, number(route.bytes_per_second)),
        (ROUTE_RECORDS_PER_SECOND, number(route.records_per_second)),
    ];
    for (family, value) in values {
        scrape.add(family, &[name], value.unwrap_or(f64::NAN));
    }
    if let Some(readiness) = route.readiness.as_ref().filter(|readiness| readiness.is_standby()) {
        let value = match readiness.state() {
            ReadinessState::Ready => 1.0,
            ReadinessState::NotReady => 0.0,
            ReadinessState::Unknown => f64::NAN,
        };
        scrape.add(FAILOVER_READY, &[name], value);
    }
    if let Some(loss) = route.failover_loss() {
        write_failover_loss(scrape, name, loss);
    }
    if let Some(audit) = &route.audit {
        scrape.add(AUDIT_DIFFERING, &[name], audit.differing_records as f64);
        // The times of a switched route stand still, which is no reason for an alert.
        if let Some(progress) = &audit.progress
            && !route.switched
        {
            write_audit(scrape, name, progress);
        }
    }
}

fn write_audit(scrape: &mut Scrape, route: Label<'_>, progress: &v1::AuditProgress) {
    let seconds = |time_ms: Option<i64>| time_ms.map_or(f64::NAN, |time_ms| time_ms as f64 / 1e3);
    scrape.add(AUDIT_VERIFIED, &[route], seconds(progress.verified_ms));
    scrape.add(AUDIT_REPORT, &[route], seconds(Some(progress.reported_ms)));
    scrape.add(AUDIT_PASS, &[route], seconds(progress.passed_ms));
    scrape.add(AUDIT_BEHIND, &[route], progress.behind_ms as f64 / 1e3);
    scrape.add(AUDIT_EQUAL, &[route], progress.equal_records as f64);
    scrape.add(AUDIT_READ, &[route, ("records", &"new")], progress.read_bytes as f64);
    scrape.add(AUDIT_READ, &[route, ("records", &"old")], progress.reread_bytes as f64);
}

fn write_failover_loss(scrape: &mut Scrape, route: Label<'_>, loss: FailoverLoss) {
    // A gauge cannot say "at least", so it is 0 only if that is certain.
    let gauge = |value: Option<f64>| value.filter(|value| *value > 0.0 || !loss.is_lower_bound()).unwrap_or(f64::NAN);
    let records = loss.records().filter(|records| *records > 0 || !loss.lacks_copies);
    scrape.add(FAILOVER_LOSS_RECORDS, &[route], gauge(records.map(|records| records as f64)));
    scrape.add(FAILOVER_LOSS_SECONDS, &[route], gauge(loss.rpo_seconds));
    if loss.groups != GroupLoss::NotKept {
        scrape.add(FAILOVER_LOSS_GROUPS, &[route], gauge(loss.groups.count().map(f64::from)));
        scrape.add(FAILOVER_GROUP_AGE, &[route], gauge(loss.group_age_seconds));
    }
    scrape.add(SOURCE_SEEN, &[route], loss.source_seen_ms.map_or(f64::NAN, |ms| ms as f64 / 1e3));
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;
    use leader::routes::groups::{GroupState, GroupStatus};
    use model::condition::Code;

    #[tokio::test(start_paused = true)]
    async fn a_task_ages_until_the_scrape_unless_it_is_idle() {
        let duration = std::time::Duration::from_millis(1_500);
        let busy = Health { current_at: Some(Instant::now()), duration, failure: None };
        let id = |task| (task, RouteName::new("r").unwrap());
        let tasks = [(id("groups"), busy), (id("lag"), Health::default())].into();
        let metrics = Metrics { tasks, ..Metrics::default() };
        tokio::time::advance(duration * 2).await;
        let mut scrape = Scrape::default();
        metrics.write(&mut scrape);
        let text = scrape.to_string();
        for expected in [
            r#"replisome_controller_task_age_seconds{task="groups",route="r"} 3"#,
            r#"replisome_controller_task_age_seconds{task="lag",route="r"} 0"#,
            r#"replisome_controller_task_duration_seconds{task="groups",route="r"} 1.5"#,
        ] {
            assert!(text.lines().any(|line| line == expected), "{expected} in {text}");
        }
    }

    #[test]
    fn a_failover_loses_nothing_only_if_that_is_certain_and_a_switched_route_has_no_such_series() {
        let losses = |lag_state: &str, switched| {
            let route = v1::Route {
                lag_state: lag_state.into(),
                rpo_seconds: Some(0.0),
                groups_not_current: Some(0),
                switched,
                ..Default::default()
            };
            let mut scrape = Scrape::default();
            write_route(&mut scrape, &route);
            let text = scrape.to_string();
            let series = text.lines().filter(|line| line.starts_with("replisome_route_failover_loss"));
            Vec::from_iter(series.filter_map(|line| line.rsplit(' ').next())).join(" ")
        };
        assert_eq!(losses("current", false), "0 0 0");
        assert_eq!(losses("last-known", false), "NaN NaN NaN");
        assert_eq!(losses("unknown", true), "");
    }

    #[test]
    fn problems_are_counted_by_severity_and_a_voter_with_a_slow_disk_is_available() {
        let voter = |id| v1::Controller { id, votes: true, role: "follower".into(), ..Default::default() };
        let controllers = vec![
            v1::Controller { warning: "slow".into(), ..voter(1) },
            v1::Controller { role: "unreachable".into(), ..voter(2) },
            v1::Controller { trouble: "empty".into(), ..voter(3) },
            v1::Controller { entries_behind: 9, ..voter(4) },
            v1::Controller { votes: false, ..voter(5) },
        ];
        let codes = [Code::OffsetsPreparing, Code::StaleKeys, Code::OffsetsPreparing];
        let conditions = codes.map(|code| Condition::failed(code, "", "").on_route("r")).into();
        let mut scrape = Scrape::default();
        Metrics { conditions, observed: vec![Area::Topics], controllers, ..Metrics::default() }.write(&mut scrape);
        let text = scrape.to_string();
        let expected = [
            r#"replisome_condition{code="offsets-preparing",route="r",kind="topics",state="failed",severity="info"} 1"#,
            r#"replisome_condition{code="stale-keys",route="r",kind="topics",state="failed",severity="critical"} 1"#,
            r#"replisome_problems{kind="topics"} 3"#,
            r#"replisome_problems_by_severity{kind="topics",severity="critical"} 1"#,
            r#"replisome_problems_by_severity{kind="topics",severity="warning"} 0"#,
            r#"replisome_problems_by_severity{kind="topics",severity="info"} 2"#,
            r#"replisome_voter_available{controller="1"} 1"#,
            r#"replisome_voter_available{controller="2"} 0"#,
            r#"replisome_voter_available{controller="3"} 0"#,
            r#"replisome_voter_available{controller="4"} 0"#,
        ];
        let series = text.lines().filter(|line| line.starts_with("replisome"));
        assert_eq!(BTreeSet::from_iter(series), BTreeSet::from(expected));
    }

    #[test]
    fn the_series_of_groups_are_bounded_and_unread_groups_are_not_zero() {
        let group = |number: usize| GroupStatus {
            state: if number == 2 * GROUPS_MAX { GroupState::Copying } else { GroupState::Synced },
            ..GroupStatus::new(&format!("g{number}"), Side::Source)
        };
        let read = SyncResult {
            groups: (0..=2 * GROUPS_MAX).map(group).collect(),
            started_at: Some(Instant::now()),
            ..SyncResult::default()
        };
        let empty = SyncResult { started_at: Some(Instant::now()), ..SyncResult::default() };
        let starting = SyncResult { awaits_topics: true, ..empty.clone() };
        let error = kafka_core::error::Error::new(kafka_core::error::ErrorKind::Unreachable, "timeout");
        let failing = GroupStatus { state: GroupState::Failing(error.clone()), ..group(0) };
        let partial = SyncResult { groups: [failing].into(), list_error: Some(error), ..empty.clone() };
        let groups = [
            ("read", read),
            ("unread", SyncResult::default()),
            ("empty", empty),
            ("starting", starting),
            ("partial", partial),
        ];
        let groups = groups.map(|(route, looked)| (RouteName::new(route).unwrap(), looked)).into();
        let mut scrape = Scrape::default();
        Metrics { groups, ..Metrics::default() }.write(&mut scrape);
        let text = scrape.to_string();
        assert_eq!(text.matches("replisome_group_state{").count(), GROUPS_MAX);
        for series in [
            r#"replisome_group_state{route="read",group="g2000",state="copying"} 1"#,
            r#"replisome_route_groups{route="read",state="synced"} 2000"#,
            r#"replisome_route_groups{route="unread",state="failing"} NaN"#,
            r#"replisome_route_groups_age_seconds{route="unread"} NaN"#,
            r#"replisome_route_groups{route="empty",state="synced"} 0"#,
            r#"replisome_route_groups_at_target{route="empty"} 0"#,
            r#"replisome_route_groups{route="starting",state="synced"} NaN"#,
            r#"replisome_route_groups_at_target{route="starting"} NaN"#,
            r#"replisome_route_groups_age_seconds{route="starting"} NaN"#,
            r#"replisome_route_groups{route="partial",state="failing"} 1"#,
            r#"replisome_route_groups{route="partial",state="synced"} NaN"#,
        ] {
            assert!(text.lines().any(|line| line == series), "{series}");
        }
    }
}
