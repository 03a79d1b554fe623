//! The checks of a switch for schemas, and the step that hands them over.

use std::collections::BTreeSet;
use std::time::Duration;

use common::ids::{RouteName, TopicName};
use common::plural::counted;
use common::route_options::Schemas;
use kafka::registry::Report;
use proto::v1::advance_switch_reply::Obstacle;
use tokio::time::timeout;

use super::summary::{doubtful, summaries};
use crate::api::base::Api;
use crate::api::base::errors::ApiError;
use crate::api::base::probes::{BRIEFLY, TIMEOUT};
use crate::condition::{Code, Condition};
use crate::leader::LeaderHandle;
use crate::leader::schemas::{LastPass, LastPassResult, View};
use crate::state::{Risk, SwitchPlan};
use crate::switch::refusal_by;

/// How long one step waits for the last pass.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// `moving` is empty for the whole route.
pub async fn check(api: &Api, route: &RouteName, moving: &BTreeSet<TopicName>) -> Result<Vec<Condition>, ApiError> {
    let handle = api.leading().await?.handle;
    let Some(view) = View::of(&handle.state(), route).filter(|view| view.scope.is_some()) else {
        return Ok(Vec::new());
    };
    let mode = view.setup.options.schemas;
    let is_failover = api.probes.has_lost_cluster();
    if !is_failover
        && let Ok(Some(result)) = timeout(TIMEOUT, handle.schemas().refresh(route)).await
        && let Some(report) = result.report
    {
        return Ok(checks(&report, mode, moving));
    }
    // A pass over many subjects never ends in time. The previous one will do, because the last pass decides.
    let last = handle.schemas().of(route);
    let Some((report, started_at)) = last.report.zip(last.started_at).filter(|_| is_failover || last.took > BRIEFLY)
    else {
        return Ok(vec![doubtful("the schema registries have not been compared in time")]);
    };
    let mut checks = checks(&report, mode, moving);
    for check in &mut checks {
        check.detail += &format!(" (as of {} s ago)", started_at.elapsed().as_secs());
    }
    Ok(checks)
}

fn checks(report: &Report, mode: Schemas, moving: &BTreeSet<TopicName>) -> Vec<Condition> {
    let mut checks = Vec::from_iter(report.doubt(moving).map(doubtful));
    checks.extend(summaries(report, mode, moving));
    if checks.iter().all(|check| matches!(check.code, Code::SchemaKeys | Code::SchemaSettings)) {
        checks.push(match report.subject_count() {
            0 => Condition::unknown(
                Code::SubjectsNotFound,
                "no subject is named after a topic of the route; name others with --subjects",
            ),
            count if report.is_list_cut => {
                let doubt = "the source does not list all subjects, so some named TOPIC-RECORDNAME may be missing";
                Condition::unknown(
                    Code::SubjectsNotFound,
                    format_args!("the target has {}, but {doubt}", counted(count, "subject")),
                )
            }
            count => Condition::ok(
                Code::SchemasMissing,
                format_args!("the target has the schemas of {}", counted(count, "subject")),
            ),
        });
    }
    checks
}

/// Starts or continues the last pass. Returns notes for the operator once the switch may complete.
pub async fn hand_over(
    api: &Api,
    handle: &LeaderHandle,
    route: &RouteName,
    plan: &SwitchPlan,
    running: &mut Option<LastPass>,
) -> Result<Vec<String>, Obstacle> {
    let Some(view) = View::of(&handle.state(), route) else { return Ok(Vec::new()) };
    let mode = view.setup.options.schemas;
    let previous = handle.schemas().of(route).report.unwrap_or_default();
    let mut last_pass = match running.take() {
        Some(last_pass) if last_pass.serves(plan) => last_pass,
        _ => LastPass::start(api.probes.access(), view, plan.clone(), previous),
    };
    let result = last_pass.result(STEP_TIMEOUT).await;
    let unwritable = "the target may refuse new schemas until the leader has ended the IMPORT mode of its subjects";
    let Some(LastPassResult { report, writable }) = result else {
        *running = Some(last_pass);
        if plan.now {
            return Ok(vec![format!("{unwritable}; see `replisome status`")]);
        }
        return Err(Obstacle::WaitingFor("the last pass over the schemas is running".to_owned()));
    };
    let doubt = report.doubt(&plan.topics);
    let mut notes = Vec::from_iter(doubt.map(|why| format!("the target may lack the newest schemas: {why}")));
    match writable {
        Some(Ok(note)) => notes.extend(note),
        Some(Err(error)) if plan.now || plan.accepted.contains(&Risk::MissingSchemas) => {
            notes.push(format!("{unwritable}: {error}"));
        }
        Some(Err(error)) => {
            let accept = format!("to switch anyway, add --accept {}", Risk::MissingSchemas);
            return Err(Obstacle::WaitingFor(format!("subjects are still in IMPORT mode: {error}; {accept}")));
        }
        None => {
            let why = refusal_by(&checks(&report, mode, &plan.topics), plan).unwrap_or_default();
            return Err(if doubt.is_some() { Obstacle::WaitingFor(why) } else { Obstacle::Refusal(why) });
        }
    }
    *running = Some(last_pass);
    Ok(notes)
}
