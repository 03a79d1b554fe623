//! The messages of switches and of their dry runs.

use common::ids::RouteName;
use common::lag::Lag;
use common::states::CheckResult;
use leader::base::errors::RequestError;
use model::switch::{Check, Obstacle, Report, SourcePosition, Verdict, advice, reverse, standby};
use model::table::{SwitchKind, SwitchPlan};
use proto::v1::{self, SwitchOutcome, advance_switch_reply};

use crate::base::{Server, parse};
use crate::operations::switch::{self, StepRequest};
use crate::views::routes;

pub async fn start(server: &Server, request: v1::StartSwitchRequest) -> Result<v1::StartSwitchReply, RequestError> {
    let route = parse::name(&request.name)?;
    let plan = parse_plan(server, &route, &request).await?;
    let Report { state, notes, .. } = switch::start(server, parse::context(request.context)?, route, plan).await?;
    Ok(v1::StartSwitchReply { state: state.to_string(), rolling: request.rolling, notes })
}

pub async fn advance(
    server: &Server,
    request: v1::AdvanceSwitchRequest,
) -> Result<v1::AdvanceSwitchReply, RequestError> {
    let request = StepRequest {
        context: parse::context(request.context)?,
        route: parse::name(&request.name)?,
        topics: parse::names(&request.topics)?,
        keep_draining: request.keep_draining,
        starts_rolling: request.rolling,
        is_from_leader: false,
    };
    let (report, back) = switch::advance(server, request).await?;
    Ok(v1::AdvanceSwitchReply { back: back.map(String::from).unwrap_or_default(), ..reply(report) })
}

pub async fn cancel(server: &Server, request: v1::CancelSwitchRequest) -> Result<v1::ChangeReply, RequestError> {
    let context = parse::context(request.context)?;
    switch::cancel(server, context, parse::name(&request.name)?, parse::names(&request.topics)?).await
}

pub async fn check(server: &Server, request: v1::StartSwitchRequest) -> Result<v1::CheckSwitchReply, RequestError> {
    dry_run(server, &request, true).await
}

pub async fn preview(server: &Server, request: v1::StartSwitchRequest) -> Result<v1::CheckSwitchReply, RequestError> {
    let mut reply = dry_run(server, &request, false).await?;
    reply.result.iter_mut().filter(|result| !result.checks.is_empty()).for_each(add_unchecked_clusters);
    Ok(reply)
}

async fn dry_run(
    server: &Server,
    request: &v1::StartSwitchRequest,
    checks_clusters: bool,
) -> Result<v1::CheckSwitchReply, RequestError> {
    // Before each change, the CLI sends an empty request to learn the release. That must not wait for a quorum.
    let route = parse::name(&request.name)?;
    let server = &server.confirmed_once().await?;
    let plan = parse_plan(server, &route, request).await?;
    let report = switch::dry_run(server, &route, &plan, checks_clusters).await?;
    // The checks have renewed the results behind the route's readiness.
    let failures = standby::failures(report.checks.iter().map(|check| &check.condition));
    let row = routes::rows(server, Some(route), failures).await?.routes.pop();
    Ok(v1::CheckSwitchReply { result: Some(reply(report)), route: row })
}

async fn parse_plan(
    server: &Server,
    route: &RouteName,
    request: &v1::StartSwitchRequest,
) -> Result<SwitchPlan, RequestError> {
    if request.rolling && request.now {
        return Err(RequestError::Invalid("rolling: it needs both clusters, so leave out either it or now".to_owned()));
    }
    let handle = server.leading().await?.handle;
    let state = handle.state();
    let back = match parse::filter(&request.back)?.or_else(|| state.rolling_partner(route).cloned()) {
        Some(back) => back,
        None => parse::name(&reverse::default_name(route.as_str()))?,
    };
    let mut plan = SwitchPlan {
        topics: parse::names(&request.topics)?,
        kind: SwitchKind::from_flags(request.now, request.rolling),
        detached: request.detach,
        ..SwitchPlan::whole(back)
    };
    for name in &request.accept {
        plan.accept(name).map_err(|why| RequestError::Invalid(format!("accept: {why}")))?;
    }
    Ok(plan)
}

fn reply(report: Report) -> v1::AdvanceSwitchReply {
    v1::AdvanceSwitchReply {
        state: report.state.to_string(),
        verdict: (!report.checks.is_empty()).then(|| verdict(&report)),
        obstacle: report.obstacle.map(obstacle),
        checks: report.checks.iter().map(check_row).collect(),
        lag_records: report.lag.map_or(0, Lag::records),
        lag_state: report.lag.map(Lag::state).unwrap_or_default().to_owned(),
        source_seen_ms: report.source_seen_ms,
        partitions: report.positions.into_iter().map(position).collect(),
        notes: report.notes,
        groups_left: report.groups_left as u32,
        awaits_fence: report.awaits_fence,
        back: String::new(),
    }
}

fn verdict(report: &Report) -> v1::SwitchVerdict {
    let outcome = match Verdict::of(&report.checks) {
        Verdict::Safe => SwitchOutcome::Safe,
        Verdict::Warns => SwitchOutcome::Warns,
        Verdict::WaitsForTraffic => SwitchOutcome::WaitsForTraffic,
        Verdict::Refused => SwitchOutcome::Refused,
    };
    v1::SwitchVerdict {
        outcome: outcome.into(),
        is_stopped_by_checks: report.is_stopped_by_checks(),
        advice: advice(&report.checks).unwrap_or_default(),
    }
}

fn obstacle(obstacle: Obstacle) -> advance_switch_reply::Obstacle {
    match obstacle {
        Obstacle::WaitingFor(what) => advance_switch_reply::Obstacle::WaitingFor(what),
        Obstacle::QuietFor(left) => advance_switch_reply::Obstacle::QuietLeftMs(left.as_millis() as u64),
        Obstacle::OtherRoutes => advance_switch_reply::Obstacle::Ready(true),
        Obstacle::Refusal(why) => advance_switch_reply::Obstacle::Refusal(why),
    }
}

fn check_row(check: &Check) -> v1::SwitchCheck {
    let code = check.condition.code;
    let names = check.condition.names();
    v1::SwitchCheck {
        check: check.name().to_owned(),
        code: code.to_string(),
        result: check.result.to_string(),
        detail: check.detail(),
        detail_with_findings: (code.rule().has_sentences && !names.is_empty()).then(|| check.text()),
        names,
        risk: check.risk().map(|risk| risk.to_string()).unwrap_or_default(),
        is_traffic: check.is_traffic(),
    }
}

fn position(SourcePosition { topic, partition, next_offset, end_offset }: SourcePosition) -> v1::SourcePosition {
    v1::SourcePosition { topic: topic.to_string(), partition: partition.0, next_offset, end_offset }
}

/// What was not checked is not safe.
fn add_unchecked_clusters(reply: &mut v1::AdvanceSwitchReply) {
    reply.checks.push(v1::SwitchCheck {
        check: "clusters".to_owned(),
        result: CheckResult::Warning.to_string(),
        detail: "unknown: clusters, permissions and users are checked only for an operator who may switch".to_owned(),
        ..v1::SwitchCheck::default()
    });
    let verdict = reply.verdict.get_or_insert_default();
    verdict.set_outcome(verdict.outcome().max(SwitchOutcome::Warns));
}
