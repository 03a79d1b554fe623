//! Lists the controllers. That needs no leader.

use proto::v1;

use crate::api::base::Api;
use crate::api::base::errors::RequestError;
use crate::raft::ControllerView;

/// Lists the controllers. A removed controller knows only the members at the time of its removal, so it refers to a
/// current member.
pub async fn list(api: &Api, _: v1::ListControllersRequest) -> Result<v1::ListControllersReply, RequestError> {
    if api.raft_status().referral.is_some() {
        return Err(RequestError::NotLeading(api.why_not_leading()));
    }
    Ok(v1::ListControllersReply { controllers: all(api).await })
}

/// All controllers by id, with their current status.
pub async fn all(api: &Api) -> Vec<v1::Controller> {
    api.raft.controllers().await.into_iter().map(row).collect()
}

fn row(view: ControllerView) -> v1::Controller {
    let ControllerView { id, address, role, term, applied, software, votes, warning, trouble, format, entries_behind } =
        view;
    v1::Controller {
        id,
        address,
        role,
        term,
        applied,
        version: software,
        votes,
        warning,
        trouble,
        format,
        entries_behind,
    }
}
