//! Admits the `--group-id` of a new route. The route overwrites the offsets of that group, and deletes them when it is
//! removed, so nobody else may use it. A source that does not tell is a reason to refuse.

use std::collections::BTreeSet;
use std::time::Duration;

use common::config::{ClusterConfig, RouteSettings};
use common::plural::listed;
use common::shell;
use kafka_core::client::admin::ClusterAdmin;
use kafka_core::error::{Error, ErrorKind};
use leader::base::errors::RequestError;
use leader::clusters::probes::TIMEOUT;
use leader::routes::readers::{ROUTE_GROUP_PREFIX, is_of_replisome};
use leader::routes::topics::notes::remedy_for_denied_group;
use model::condition::{Code, Condition};
use model::table::{Rejection, State};
use tokio::time::timeout;

use crate::base::Server;

/// The workers of a removed route release its partitions, and then the leader deletes its group.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(8);

/// Refuses the group of another route. Waits for one that is being removed, as when `apply` renames a route.
pub async fn check_in_fleet(server: &Server, settings: &RouteSettings) -> Result<(), RequestError> {
    if settings.options.group_id.is_empty() {
        return Ok(());
    }
    let handle = server.leading().await?.handle;
    let is_decided =
        |state: &State| matches!(state.check_group_id(settings), Ok(()) | Err(Rejection::GroupInUse { .. }));
    let _ = timeout(REMOVAL_TIMEOUT, handle.wait_until(is_decided)).await;
    let state = handle.state();
    let reserved = format!("{ROUTE_GROUP_PREFIX}{}.", state.fleet());
    if settings.group.starts_with(&reserved) {
        return Err(refusal(
            settings,
            &format!("the fleet gives ids that begin with {reserved} itself; choose another id"),
        ));
    }
    Ok(state.check_group_id(settings)?)
}

/// Refuses a group that somebody else uses. `taken_over` is the value of `--take-over-group`.
pub async fn check_at_source(
    server: &Server,
    settings: &RouteSettings,
    taken_over: String,
    source: ClusterConfig,
) -> Result<(), RequestError> {
    if settings.options.group_id.is_empty() {
        return Ok(());
    }
    let route = settings.clone();
    let cluster = &settings.source;
    let why = match server.probes.send(source, TIMEOUT, move |admin| other_use(admin, &route, &taken_over)).await {
        Ok(None) => return Ok(()),
        Ok(Some(why)) => why,
        Err(error) if error.kind == ErrorKind::GroupDenied => {
            format!(
                "cluster {cluster} denies it: {error}; check the spelling, and that the user has Read on this group"
            )
        }
        Err(error) => format!(
            "it is not known whether an application uses this group: {error}; repeat the command when cluster {cluster} responds"
        ),
    };
    Err(refusal(settings, &why))
}

/// Set if the source denies the group that the fleet has named for a route.
pub async fn denial(server: &Server, settings: &RouteSettings, source: ClusterConfig) -> Option<Condition> {
    let group = settings.group.clone();
    let error = server.probes.send(source, TIMEOUT, move |admin| admin.group_offsets(&group)).await.err()?;
    let detail = format!("the route cannot copy, because it may not use its own consumer group: {error}");
    (error.kind == ErrorKind::GroupDenied)
        .then(|| Condition::failed(Code::InspectionFailed, detail, remedy_for_denied_group(settings)))
}

/// Who else uses the group, with the remedy.
fn other_use(admin: &dyn ClusterAdmin, route: &RouteSettings, taken_over: &str) -> Result<Option<String>, Error> {
    if !admin.group_members(&route.group)?.is_empty() {
        return Ok(Some(
            "this group has members; choose an unused id, or stop the tool that the route replaces".to_owned(),
        ));
    }
    let offsets = admin.group_offsets(&route.group)?;
    if offsets.is_empty() || taken_over == route.group {
        return Ok(None);
    }
    if is_of_replisome(&offsets) {
        let why = "this group has the offsets of another route, fleet or mirror; if that has stopped and had the same target, \
                   add --continue; otherwise choose an unused id";
        return Ok((!route.accept_foreign_offsets).then(|| why.to_owned()));
    }
    if !taken_over.is_empty() {
        // An earlier attempt may have copied some of them.
        let originals = admin.group_offsets(taken_over)?;
        let originals =
            BTreeSet::from_iter(originals.iter().map(|(partition, offset)| (partition, offset.next_offset)));
        if offsets.iter().all(|(partition, offset)| originals.contains(&(partition, offset.next_offset))) {
            return Ok(None);
        }
    }
    Ok(Some(format!(
        "this group has offsets in {}, which the route would overwrite or delete; name an application's group in --groups \
         instead, or continue where another replicator has stopped: --take-over-group {}",
        listed(BTreeSet::from_iter(offsets.iter().map(|(partition, _)| &partition.topic))),
        shell::word(&route.group)
    )))
}

fn refusal(settings: &RouteSettings, why: &str) -> RequestError {
    RequestError::Conflict(format!("--group-id {}: {why}", shell::word(&settings.group)))
}
