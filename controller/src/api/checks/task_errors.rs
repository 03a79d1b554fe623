//! The failures of the leader's tasks and of their requests. Pure.

use std::collections::BTreeMap;

use common::ids::RouteName;
use common::plural::counted_with;
use common::route_options::OnPurge;
use kafka_core::error::{Error, ErrorKind};

use crate::condition::{Code, Condition, ConditionState};
use crate::leader::{Health, TaskId, TaskName};
use crate::state::{Retired, State};

/// The last error of each route whose inspection, claims or group sync failed.
pub type RouteErrors = BTreeMap<RouteName, Error>;

/// Tasks that have panicked or cannot start.
pub fn of_tasks(tasks: &BTreeMap<TaskId, Health>) -> Vec<Condition> {
    tasks.iter().filter_map(|(id, health)| of_task(id, health)).collect()
}

/// What these tasks check is unknown. If that has its own code, an operator can accept the risk as usual.
pub fn of_tasks_at_switch(tasks: &BTreeMap<TaskId, Health>) -> Vec<Condition> {
    let describe = |(id, health): (&TaskId, &Health)| {
        let code = match id.0 {
            TaskName::Tombstones => Code::StaleKeys,
            TaskName::Schemas => Code::SchemasMissing,
            TaskName::Imports => Code::ImportMode,
            TaskName::SchemaIds => Code::WrongSchemaIds,
            TaskName::Stranded => Code::StrandedRecords,
            TaskName::Purges => Code::TargetGrows,
            // The switch runs these checks itself.
            TaskName::Checks => return None,
            TaskName::Topics | TaskName::Groups | TaskName::Lag | TaskName::Claims | TaskName::Retire => {
                Code::TaskFailed
            }
        };
        Some(Condition { code, state: ConditionState::Unknown, ..of_task(id, health)? })
    };
    tasks.iter().filter_map(describe).collect()
}

fn of_task((task, route): &TaskId, health: &Health) -> Option<Condition> {
    let detail = format!("the leader's task {task} has failed: {}", health.failure.as_ref()?);
    let remedy = "it restarts within a minute; correct the cause, or report a panic as a bug, with the leader's log";
    Some(Condition::failed(Code::TaskFailed, detail, remedy).on_route(route))
}

/// Clusters whose client properties are wrong. The errors name them.
pub fn of_clusters(errors: Vec<Error>) -> impl Iterator<Item = Condition> {
    errors.into_iter().map(|error| {
        Condition::failed(
            Code::ClusterMisconfigured,
            error.text,
            "correct the client property, or the file that it names on every controller and worker; to change a property: \
             `replisome cluster update`",
        )
    })
}

/// Routes whose topics cannot be inspected.
pub fn of_routes(state: &State, errors: &RouteErrors) -> Vec<Condition> {
    let describe = |(route, error): (&RouteName, &Error)| {
        let settings = &state.routes().get(route)?.settings;
        let source = &settings.source;
        let target = &settings.target;
        let remedy = match error.kind {
            ErrorKind::Unreachable => {
                format!(
                    "check that the brokers of clusters {source} and {target} run, and that the controllers can reach them"
                )
            }
            ErrorKind::Authentication | ErrorKind::Protocol | ErrorKind::Config => {
                format!("correct the client properties of clusters {source} and {target}, or the files that they name")
            }
            ErrorKind::TopicDenied | ErrorKind::GroupDenied | ErrorKind::ClusterDenied => {
                format!("grant the missing permission to the users of clusters {source} and {target}")
            }
            _ => format!("correct the cause on clusters {source} and {target}"),
        };
        let remedy = format!("{remedy}; assigned partitions are copied meanwhile");
        Some(
            Condition::failed(Code::InspectionFailed, format!("its topics cannot be inspected: {error}"), remedy)
                .on_route(route),
        )
    };
    errors.iter().filter_map(describe).collect()
}

/// Routes with partitions that lost their worker and cannot be claimed.
pub fn of_claims(state: &State, errors: &RouteErrors) -> Vec<Condition> {
    let describe = |(route, error): (&RouteName, &Error)| {
        let claimed = state.partitions().iter().filter(|(id, row)| id.route == *route && row.owes_claim());
        let source = &state.routes().get(route)?.settings.source;
        let what = format!(
            "{} worker and cannot be claimed, so a worker without connection may still copy there: {error}",
            counted_with(
                claimed.filter(|(_, row)| row.leader_claim.is_some()).count(),
                "partition",
                ["lost its", "lost their"]
            )
        );
        Some(Condition::failed(
            Code::ClaimsFailed,
            what,
            format!(
                "check that the controllers can reach cluster {source} and have the permission to commit offsets there"
            ),
        ).on_route(route))
    };
    errors.iter().filter_map(describe).collect()
}

/// Routes that cannot keep consumer groups at the target.
pub fn of_groups(errors: &RouteErrors) -> impl Iterator<Item = Condition> {
    errors.iter().map(|(route, error)| {
        Condition::failed(
            Code::GroupSyncFailed,
            format!("the offsets of consumer groups do not reach the target: {error}"),
            format!("correct the cause; to see which groups are concerned: `replisome group list --route {route}`"),
        )
        .on_route(route)
    })
}

/// Routes that cannot find out what their sources have purged.
pub fn of_purges(state: &State, errors: &RouteErrors) -> Vec<Condition> {
    let describe = |(route, error): (&RouteName, &Error)| {
        let settings = &state.routes().get(route)?.settings;
        let (code, what) = match settings.options.on_purge {
            OnPurge::Keep => (Code::TargetGrows, "it is not known whether copies of purged topics grow for ever"),
            OnPurge::Delete => (Code::PurgeBlocked, "purges of the source are not followed"),
        };
        let remedy = format!("correct the cause on cluster {} or {}", settings.source, settings.target);
        Some(Condition::unknown(code, format!("{what}: {error}")).with_remedy(remedy).on_route(route))
    };
    errors.iter().filter_map(describe).collect()
}

/// Removed routes whose offsets cannot be deleted.
pub fn of_retired(state: &State, errors: &RouteErrors) -> Vec<Condition> {
    let describe = |(route, Retired { source, group, .. }): (&RouteName, &Retired)| {
        let error = errors.get(route)?;
        let what = format!("removed route {route}: its offsets (group {group} on cluster {source}) cannot be deleted");
        let leave = format!("`replisome route remove {route} --keep-offsets`");
        Some(Condition::failed(
            Code::OffsetsNotDeleted,
            format!("{what}: {error}"),
            format!("correct the cause on cluster {source}, or keep the offsets: {leave}"),
        ))
    };
    state.retired().iter().filter_map(describe).collect()
}
