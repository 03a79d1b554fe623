//! Enables the newest data format in an upgraded fleet.

use common::command;
use common::plural::listed;
use common::states::ControllerRole;
use leader::base::errors::RequestError;
use model::table::stored::{NEWEST, PREVIOUS};
use model::table::{Command, State};
use proto::v1;
use raft::ControllerView;

use crate::base::{Server, parse, releases};

pub async fn upgrade(server: &Server, request: v1::UpgradeFormatRequest) -> Result<v1::ChangeReply, RequestError> {
    let context = parse::context(request.context)?;
    let handle = server.confirmed().await?.handle;
    let mut notes = Vec::new();
    if !handle.state().has_newest_format() {
        let mut controllers = server.raft.controllers().await;
        controllers.retain(|one| one.id != server.raft.id());
        check_members(&controllers, &handle.state()).map_err(RequestError::Conflict)?;
        notes.push(format!("for a downgrade, each controller keeps format-{PREVIOUS}.backup in its data directory"));
    }
    server.change(context, Command::EnableFormat { format: NEWEST }, notes).await
}

/// Refuses unless each member is known to run this release.
fn check_members(controllers: &[ControllerView], state: &State) -> Result<(), String> {
    if let Some(ControllerView { id, .. }) =
        controllers.iter().find(|one| one.role == ControllerRole::Unreachable.name())
    {
        return Err(format!(
            "controller {id} does not respond, so its release is unknown: start it, or remove it: {}",
            command!("replisome controller remove {}", id)
        ));
    }
    let controllers = controllers.iter().filter(|one| one.lacks_format(NEWEST));
    let workers = state.sessions().values().filter(|session| releases::is_older(&session.software));
    let older = Vec::from_iter(
        controllers
            .map(|one| format!("controller {} ({})", one.id, one.software))
            .chain(workers.map(|one| format!("worker {} ({})", one.worker, one.software))),
    );
    if older.is_empty() { Ok(()) } else { Err(format!("upgrade these members first: {}", listed(older))) }
}

#[cfg(test)]
mod tests {
    use model::table::fixtures::fleet;

    use super::*;

    #[test]
    fn each_member_must_be_known_to_run_this_release() {
        let controller = |role: ControllerRole, format: u8| {
            [ControllerView { id: 2, role: role.name().into(), format: format.into(), ..ControllerView::default() }]
        };
        let current = controller(ControllerRole::Follower, NEWEST);
        assert_eq!(check_members(&current, &State::unfounded()), Ok(()));
        for (controllers, state, expected) in [
            (controller(ControllerRole::Unreachable, 0), State::unfounded(), "controller 2 does not respond"),
            (controller(ControllerRole::Follower, NEWEST - 1), State::unfounded(), "first: controller 2"),
            (current, fleet(), "first: worker w0 (0)"),
        ] {
            let refusal = check_members(&controllers, &state).unwrap_err();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}
