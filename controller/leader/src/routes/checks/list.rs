//! The list of all checks, and how it is run.

use common::ids::RouteName;
use futures_util::future::join_all;
use model::command_log::BoxFuture;
use model::condition::{Code, Condition};
use model::table::SwitchPlan;

use super::results::Results;
use super::{deleted_records, identity, own_topics, purged_records, reverse_access, source_replicas, switch_kind};
use crate::Checker;
use crate::base::errors::RequestError;
use crate::driver::scope::{CheckOutput, CheckScope, Purpose};
use crate::routes::topics::{acls, markers, settings};
use crate::routes::{coverage, fence, filters, groups, journal, open_transactions, schemas, stranded, tombstones};

/// An `async fn(&CheckScope)`, for `status`, plans and switches. Its conditions replace the earlier ones with their codes and
/// topics, so it also reports that all is well. It returns none for a purpose that it does not serve.
macro_rules! always {
    ($check:path) => {
        Check::Always(|scope| Box::pin(async move { $check(scope).await.into_result() }))
    };
}

/// An `async fn(&Checker, &RouteName, &SwitchPlan)`, for switches only. Nothing keeps its conditions.
macro_rules! at_switch {
    ($check:path) => {
        at_switch!($check, replaces: &[])
    };
    ($check:path, replaces: $codes:expr) => {
        Check::AtSwitch {
            run: |checker, route, plan| Box::pin(async move { $check(checker, route, plan).await.into_result() }),
            replaces: $codes,
        }
    };
}

/// They run at the same time. A switch shows their conditions in this order.
const CHECKS: &[Check] = &[
    // The clusters, and who may use them
    at_switch!(identity::check, replaces: &[Code::InspectionFailed]),
    always!(acls::check),
    always!(fence::check),
    always!(acls::denied_writes::check),
    // The topics
    at_switch!(coverage::for_switch),
    at_switch!(markers::check),
    at_switch!(settings::check),
    always!(settings::partition_counts::check),
    at_switch!(schemas::check, replaces: schemas::CHECKED_CODES),
    at_switch!(own_topics::check),
    // The records
    at_switch!(source_replicas::check),
    at_switch!(purged_records::check),
    at_switch!(stranded::check, replaces: &[Code::StrandedRecords]),
    at_switch!(journal::check, replaces: &[Code::NotConsistent]),
    always!(deleted_records::check),
    at_switch!(open_transactions::check, replaces: &[Code::BlockingTransaction]),
    at_switch!(tombstones::check, replaces: &[Code::StaleKeys, Code::KeysNotCompared]),
    at_switch!(schemas::ids::check, replaces: &[Code::WrongSchemaIds]),
    at_switch!(filters::check, replaces: &[Code::FilterDropsAll]),
    // Other routes, and the groups
    at_switch!(switch_kind::check),
    always!(groups::check_unselected),
    at_switch!(reverse_access::check),
    at_switch!(groups::check, replaces: groups::CHECKED_CODES),
];

enum Check {
    Always(fn(&CheckScope) -> Running<'_>),
    AtSwitch {
        run: for<'a> fn(&'a Checker, &'a RouteName, &'a SwitchPlan) -> Running<'a>,
        /// A switch ignores what the tasks have found with these codes, even in a failover.
        replaces: &'static [Code],
    },
}

type Running<'a> = BoxFuture<'a, CheckOutput>;

/// Runs the checks of the scope's purpose. Each result is recorded at once, so that it replaces no newer one.
pub(super) async fn run(scope: &CheckScope, results: Option<&Results>) -> CheckOutput {
    let found = join_all(CHECKS.iter().map(|check| check.run(scope, results))).await;
    Ok(found.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
}

/// Whether a check of a switch replaces what the tasks have found with this code.
pub(super) fn replaces(code: Code) -> bool {
    CHECKS.iter().any(|check| matches!(check, Check::AtSwitch { replaces, .. } if replaces.contains(&code)))
}

impl Check {
    async fn run(&self, scope: &CheckScope, results: Option<&Results>) -> CheckOutput {
        match (self, &scope.purpose) {
            (Self::Always(run), _) => {
                let conditions = run(scope).await?;
                if let Some(results) = results {
                    results.record(&conditions, scope.moving());
                }
                Ok(conditions)
            }
            (Self::AtSwitch { run, .. }, Purpose::Switch(plan)) => run(&scope.checker, &scope.route, plan).await,
            (Self::AtSwitch { .. }, Purpose::Status { .. } | Purpose::Plan) => Ok(Vec::new()),
        }
    }
}

/// What a check may return.
trait IntoResult {
    fn into_result(self) -> CheckOutput;
}

impl IntoResult for Vec<Condition> {
    fn into_result(self) -> CheckOutput {
        Ok(self)
    }
}

impl IntoResult for Option<Condition> {
    fn into_result(self) -> CheckOutput {
        Ok(Vec::from_iter(self))
    }
}

impl<T: IntoResult> IntoResult for Result<T, RequestError> {
    fn into_result(self) -> CheckOutput {
        self?.into_result()
    }
}
