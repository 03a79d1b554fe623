//! Enables the newest data format in an upgraded fleet, and suggests that.

use proto::v1;

use super::engines;
use crate::api::base::errors::RequestError;
use crate::api::base::{Api, parse};
use crate::state::stored::{FAILOVER, NEWEST, TARGETS, TOPOLOGIES};
use crate::state::{Command, State};

pub async fn upgrade(api: &Api, request: v1::UpgradeFormatRequest) -> Result<v1::ChangeReply, RequestError> {
    let context = parse::context(request.context)?;
    // Such workers would copy the late copies of a lost worker back.
    if let Some(older) = engines::older_workers(api, |worker| worker.batch_filters).await? {
        return Err(RequestError::Conflict(older));
    }
    api.change(context, Command::EnableFormat { format: NEWEST }, Vec::new()).await
}

/// The note for `status`.
pub fn note(state: &State) -> Option<String> {
    let lack = if !state.keeps_failover_state() {
        format!("without data format {FAILOVER}, the fleet cannot account for records after the loss of a site")
    } else if !state.keeps_topology_state() {
        format!("without data format {TOPOLOGIES}, an election loses some of what the fleet knows about its topics")
    } else if !state.keeps_target_state() {
        format!(
            "without data format {TARGETS}, new routes neither widen target topics nor give them the source's replicas"
        )
    } else {
        return None;
    };
    Some(format!(
        "{lack}; when all members are upgraded and you no longer need a downgrade, enable it: \
         `replisome controller upgrade-format`"
    ))
}
