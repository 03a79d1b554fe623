//! Reports stranded records: the list, the problems in `status`, and the check before a switch back.

use std::cmp::Reverse;
use std::time::Duration;

use common::clock::now_ms;
use common::command;
use common::config::Engine;
use common::ids::{RouteName, TopicName};
use common::plural::{counted, listed};
use model::condition::{Code, Condition, ConditionState};
use model::table::{HandedTopic, Handover, Route, State, SwitchPlan};
use proto::v1::{self, ListStrandedReply, StrandedTopic};
use tokio::time::Instant;

use crate::Checker;
use crate::base::errors::RequestError;
use crate::base::lookup;
use crate::routes::open_transactions;
use crate::routes::stranded::{Findings, Obstacle, Report, Reports};

/// The stranded records of a route, from a count that is at most `age_max` old.
pub async fn list(checker: &Checker, route: RouteName, age_max: Duration) -> Result<ListStrandedReply, RequestError> {
    let now = Instant::now();
    let since = now.checked_sub(age_max).unwrap_or(now);
    let mut account = counted_since(checker, route.clone(), since).await?;
    account.notes.extend(note_on_cancelled_switch(&checker.handle.state(), &route));
    Ok(account)
}

/// `route switch NAME --cancel` switches the other route of a rolling switch, so that one has the account.
fn note_on_cancelled_switch(state: &State, name: &RouteName) -> Option<String> {
    if !state.routes().get(name)?.settings.tags_copies {
        return None;
    }
    let needs_recovery = |handover: &Handover| {
        let has_records = handover.topics.values().any(|topic| topic.records() > 0);
        handover.reverse == *name && (has_records || handover.has_unconfirmed_failure())
    };
    let (other, row) =
        state.routes().iter().find(|(_, row)| !row.is_leaving() && row.handovers.iter().any(needs_recovery))?;
    let list = command!("replisome route recover {}", other);
    Some(format!("the stranded records on cluster {} belong to route {other}: {list}", row.settings.source))
}

async fn counted_since(checker: &Checker, route: RouteName, since: Instant) -> Result<ListStrandedReply, RequestError> {
    let handle = &checker.handle;
    let is_scanned = lookup::route(&handle.state(), &route)?.handovers_changed().is_some();
    if is_scanned {
        checker.wait_for_task(&route, handle.stranded().refresh_unless(&route, |report| report.begun >= since)).await;
    }
    // An earlier failure still explains why there is no newer count.
    let report = handle.stranded().last(&route).filter(|report| report.begun >= since || report.findings.is_err());
    checker
        .read_table(move |handle| {
            let state = handle.state();
            Ok(account(&state, &route, lookup::route(&state, &route)?, report))
        })
        .await
}

/// The stranded records of each route that has an account, as of its last scan.
fn all<'a>(state: &'a State, reports: &'a Reports) -> impl Iterator<Item = (&'a RouteName, ListStrandedReply)> {
    let switched = state.routes().iter().filter(|(_, route)| !route.handovers.is_empty() && !route.is_leaving());
    switched.map(|(name, route)| (name, account(state, name, route, reports.last(name))))
}

pub fn account(state: &State, name: &RouteName, route: &Route, report: Option<Report>) -> ListStrandedReply {
    let report = report.filter(|report| Some(report.revision) >= route.handovers_changed() || report.findings.is_err());
    let findings = report.map_or(Err(Obstacle::Outdated), |report| report.findings);
    let open = match &findings {
        Ok(findings) if route.handovers_changed().is_some() => {
            Vec::from_iter(findings.open_transactions.values().flatten())
        }
        _ => Vec::new(),
    };
    let mut obstacles = Vec::new();
    let mut topics = Vec::new();
    let mut notes = Vec::new();
    for handover in route.open_handovers() {
        match &findings {
            Ok(findings) => obstacles.extend(findings.obstacles.values()),
            Err(obstacle) => obstacles.push(obstacle),
        }
        for (topic, handed) in &handover.topics {
            let row = topic_row(route, handover, topic, handed, findings.as_ref());
            if !handed.is_confirmed() && row.unknown.is_empty() {
                obstacles.push(&Obstacle::Outdated);
            }
            if row.records > 0 || !row.loss.is_empty() || !row.unknown.is_empty() && findings.is_ok() {
                topics.push(row);
            }
        }
    }
    for handover in &route.handovers {
        if state.routes().get(&handover.reverse).is_some_and(|reverse| reverse.settings.engine == Engine::Records) {
            notes.push(format!(
                "route {} has the engine records, so records that were written after it started cannot be told from its \
                 copies and are not counted",
                handover.reverse
            ));
        }
    }
    notes.dedup();
    notes.extend(open.first().map(|open| open.remedy(&route.settings.source)));
    let failure = obstacles.iter().find(|obstacle| matches!(obstacle, Obstacle::Failed(_)));
    let unknown = match failure.or(obstacles.first()) {
        Some(obstacle) => obstacle.to_string(),
        None if has_unaccounted_switch(state, name, route) => {
            "the route was switched before the fleet kept an account of stranded records".to_owned()
        }
        None => open.first().map(|open| open.describe(now_ms())).unwrap_or_default(),
    };
    let is_known = unknown.is_empty() && topics.iter().all(|topic| topic.loss.is_empty());
    let mut account = ListStrandedReply {
        cluster: route.settings.source.to_string(),
        records: is_known.then(|| route.stranded_records()),
        topics,
        unknown,
        counting: failure.is_none() && !obstacles.is_empty(),
        recovery: state.recovery_of(name).map(|(recovery, _)| recovery.to_string()).unwrap_or_default(),
        notes,
        open_transactions: open.len() as u32,
        removal_refusal: String::new(),
    };
    account.removal_refusal = removal_refusal(name, route, &account).unwrap_or_default();
    account
}

/// Only the route knows where its copies end, so its removal would hide stranded records for good. A planned switch has
/// waited for all records, so its old source may be retired without a count.
fn removal_refusal(name: &RouteName, route: &Route, account: &ListStrandedReply) -> Option<String> {
    if let Some(stranded) = describe_stranded(account.topics.iter()) {
        return Some(format!("route {name} has {stranded}; {}", remedy(name, account)));
    }
    let needs_count =
        |handover: &Handover| !handover.accepts_unknown && (handover.is_failover || handover.has_unconfirmed_failure());
    (!account.unknown.is_empty() && route.open_handovers().any(needs_count)).then(|| {
        format!(
            "route {name} may have stranded records on cluster {}, which nothing would report without the route: {}; \
             keep it until they are counted: {}; or, if the cluster is gone for good, give them up: {}",
            account.cluster,
            account.unknown,
            command!("replisome route recover {}", name),
            command!("replisome route recover {} --dismiss", name)
        )
    })
}

fn has_unaccounted_switch(state: &State, name: &RouteName, route: &Route) -> bool {
    route.is_switched() && route.handovers.is_empty()
        || state.topics_of(name).any(|(name, topic)| topic.is_switched() && route.handed_over(name).is_none())
}

fn topic_row(
    route: &Route,
    handover: &Handover,
    name: &TopicName,
    topic: &HandedTopic,
    findings: Result<&Findings, &Obstacle>,
) -> StrandedTopic {
    let cursors = (0..).zip(&topic.cursors).filter(|(_, cursor)| cursor.records > 0 && !topic.is_missing);
    let cleanup = findings.ok().and_then(|findings| findings.cleanups.get(name)).copied().unwrap_or_default();
    let obstacle = findings.map_or_else(Some, |findings| findings.obstacles.get(name));
    let open = findings.ok().and_then(|findings| findings.open_transactions.get(name)?.first());
    let oldest_ms = cursors.clone().filter_map(|(_, cursor)| cursor.oldest_ms).min();
    StrandedTopic {
        topic: name.to_string(),
        switch_revision: handover.id.0,
        active_cluster: route.active_cluster(name).to_string(),
        records: topic.records(),
        at_most: cursors.clone().any(|(_, cursor)| cursor.is_upper_bound),
        unknown: obstacle.map(Obstacle::to_string).or(open.map(|open| open.describe(now_ms()))).unwrap_or_default(),
        loss: topic.loss.as_ref().map(ToString::to_string).unwrap_or_default(),
        expires_ms: oldest_ms.zip(cleanup.retention_ms).and_then(|(oldest, retention)| oldest.checked_add(retention)),
        retention_bytes: cleanup.retention_bytes,
        compacted: cleanup.is_compacted,
        partitions: cursors
            .map(|(partition, cursor)| v1::StrandedPartition {
                partition,
                records: cursor.records,
                start_offset: cursor.from,
                end_offset: cursor.until,
            })
            .collect(),
    }
}

/// The value of the metric for each route. Counted records are shown even while the count is incomplete.
pub fn gauges(state: &State, reports: &Reports) -> Vec<(RouteName, f64)> {
    let gauge = |account: ListStrandedReply| match account.topics.iter().map(|topic| topic.records).sum::<u64>() {
        0 if account.records.is_none() => f64::NAN,
        records => records as f64,
    };
    all(state, reports).map(|(route, account)| (route.clone(), gauge(account))).collect()
}

pub fn current_conditions(state: &State, reports: &Reports) -> Vec<Condition> {
    let mut problems = Vec::new();
    for (route, account) in all(state, reports) {
        let cluster = &account.cluster;
        let dismiss = command!("replisome route recover {} --dismiss", route);
        if let Some(stranded) = describe_stranded(account.topics.iter()) {
            let holds_copies = account.topics.iter().any(|topic| topic.compacted && topic.records > 0);
            let effect = if holds_copies { "; in compacted topics, the reverse route waits for them" } else { "" };
            problems.push(
                Condition::failed(
                    Code::StrandedRecords,
                    format!("cluster {cluster} has {stranded}{effect}"),
                    remedy(route, &account),
                )
                .on_route(route),
            );
        }
        let lost = account.topics.iter().filter(|topic| !topic.loss.is_empty());
        if let Some(lost) = listed_if_any(lost.map(|topic| format!("topic {} ({})", topic.topic, topic.loss))) {
            problems.push(
                Condition::failed(
                    Code::StrandedLost,
                    format!("cluster {cluster} has lost an unknown number of stranded records: {lost}"),
                    format!("they cannot be recovered; to acknowledge that, after recovering all others: {dismiss}"),
                )
                .on_route(route),
            );
        }
        if account.open_transactions > 0
            && let Some(Report { findings: Ok(findings), .. }) = reports.last(route)
            && let Some(blocked) = open_transactions::condition(cluster, findings.open_transactions.values().flatten())
            && blocked.state == ConditionState::Failed
        {
            problems.push(blocked.on_route(route));
            if findings.obstacles.is_empty() {
                // Nothing else keeps the count from being complete.
                continue;
            }
        }
        // The first count after a planned switch or an election takes a moment, and is no problem.
        let handovers = &state.routes()[route].handovers;
        let is_obstructed = !account.counting || handovers.iter().any(Handover::has_unconfirmed_failure);
        if !account.unknown.is_empty() && is_obstructed && !handovers.iter().all(|handover| handover.accepts_unknown) {
            problems.push(
                Condition::unknown(
                    Code::StrandedRecords,
                    format!("the number of stranded records on cluster {cluster} is unknown: {}", account.unknown),
                )
                .with_remedy(format!(
                    "they are counted as soon as possible; if the cluster is gone for good: {dismiss}"
                ))
                .on_route(route),
            );
        }
    }
    problems
}

/// The check before a route is switched. `None` unless it is the reverse route of an earlier switch.
pub async fn check(checker: &Checker, reverse: &RouteName, _: &SwitchPlan) -> Result<Option<Condition>, RequestError> {
    let handle = &checker.handle;
    let is_reversed =
        |route: &Route| !route.is_leaving() && route.handovers.iter().any(|handover| handover.reverse == *reverse);
    let switched = handle.state().routes().iter().find(|(_, route)| is_reversed(route)).map(|(name, _)| name.clone());
    let Some(route) = switched else { return Ok(None) };
    let account = counted_since(checker, route.clone(), Instant::now()).await?;
    let cluster = &account.cluster;
    // The others were accepted when their topics were switched back.
    let waiting = account.topics.iter().filter(|topic| topic.active_cluster != *cluster);
    let code = Code::StrandedRecords;
    Ok(Some(if let Some(stranded) = describe_stranded(waiting) {
        Condition::failed(code, format!("cluster {cluster} has {stranded}"), remedy(&route, &account))
    } else if !account.unknown.is_empty() {
        let findings = handle.stranded().last(&route).and_then(|report| report.findings.ok());
        let is_only_blocked = account.open_transactions > 0 && findings.is_some_and(|found| found.obstacles.is_empty());
        // The check of transactions describes them.
        let why = if is_only_blocked {
            "those behind open transactions are not counted yet"
        } else {
            account.unknown.as_str()
        };
        Condition::unknown(code, format!("cluster {cluster} may have stranded records: {why}"))
            .with_remedy(format!("to count them: {}", command!("replisome route recover {}", route)))
    } else if let Some(note) = account.notes.first() {
        Condition::unknown(Code::StrandedUncounted, format!("cluster {cluster} may have stranded records: {note}"))
    } else {
        Condition::ok(code, format!("cluster {cluster} has no stranded records to recover"))
    }))
}

/// Refuses to remove a route whose stranded records would be forgotten. Returns notes on the removal.
pub async fn check_removal(checker: &Checker, name: &RouteName) -> Result<Vec<String>, RequestError> {
    {
        let state = checker.handle.state();
        let Some(route) = state.routes().get(name).filter(|route| !route.is_leaving()) else { return Ok(Vec::new()) };
        if route.is_recovery() {
            return Ok(vec!["all its records remain stranded, and the next recovery copies them again".to_owned()]);
        }
        if route.handovers_changed().is_none() || common::ids::drill_in(name.as_str()).is_some() {
            return Ok(Vec::new());
        }
    }
    let account = counted_since(checker, name.clone(), Instant::now()).await?;
    if !account.removal_refusal.is_empty() {
        return Err(RequestError::Conflict(account.removal_refusal));
    }
    let mut note = format!("cluster {} is no longer checked for stranded records", account.cluster);
    if !account.unknown.is_empty() {
        note += &format!(", and their number is unknown: {}", account.unknown);
    }
    Ok(vec![note])
}

/// The total, and then the topics with the most records.
fn describe_stranded<'a>(topics: impl Iterator<Item = &'a StrandedTopic>) -> Option<String> {
    let mut topics = Vec::from_iter(topics.filter(|topic| topic.records > 0));
    topics.sort_by_key(|topic| Reverse(topic.records));
    let bound = if topics.iter().any(|topic| topic.at_most) { "at most " } else { "" };
    let total = counted(topics.iter().map(|topic| topic.records).sum::<u64>(), "stranded record");
    match topics[..] {
        [] => None,
        [only] => Some(format!("{bound}{total} in topic {}", only.topic)),
        _ => {
            let parts = topics.iter().map(|topic| format!("{} in topic {}", topic.records, topic.topic));
            Some(format!("{bound}{total}: {}", listed(parts)))
        }
    }
}

fn listed_if_any(topics: impl Iterator<Item = String>) -> Option<String> {
    Some(listed(topics)).filter(|text| !text.is_empty())
}

fn remedy(route: &RouteName, account: &ListStrandedReply) -> String {
    if !account.recovery.is_empty() {
        return format!("they are being recovered: {}", command!("replisome route describe {}", account.recovery));
    }
    format!(
        "copy them to the active cluster: {}; or give them up: {}",
        command!("replisome route recover {} --to {}", route, "{topic}.recovered"),
        command!("replisome route recover {} --dismiss", route)
    )
}
