//! Lists the controllers. That needs no leader.

use leader::base::errors::RequestError;
use proto::v1;
use raft::ControllerView;

use crate::base::Server;

/// Lists the controllers. A removed controller knows only the members at the time of its removal, so it refers to a
/// current member.
pub async fn list(server: &Server, _: v1::ListControllersRequest) -> Result<v1::ListControllersReply, RequestError> {
    if server.raft_status().referral.is_some() {
        return Err(RequestError::NotLeading(server.why_not_leading()));
    }
    Ok(v1::ListControllersReply { controllers: all(server).await })
}

/// All controllers by id, with their current status.
pub async fn all(server: &Server) -> Vec<v1::Controller> {
    server.raft.controllers().await.into_iter().map(row).collect()
}

/// For the status, which the console requests every second.
pub async fn all_at_once(server: &Server) -> Vec<v1::Controller> {
    server.raft.controllers_at_once().await.into_iter().map(row).collect()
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
