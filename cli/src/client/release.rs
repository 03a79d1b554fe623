//! Refuses to change a fleet whose leader is older than the previous release. It would ignore the fields of a request
//! that it does not know, and report success.

use std::error::Error;

use common::states::ControllerRole;
use common::version::{self, PREVIOUS, RELEASE};
use proto::v1::{Controller, ListControllersRequest, StartSwitchRequest};
use tonic::{Code, Status};

use super::attempt::Admin;

/// Only the list of controllers has their versions, and it waits for lost ones, which would delay a failover. So this
/// first sends a call that came with `PREVIOUS`. A controller that knows it refuses the empty request, and asks no cluster.
pub async fn check(admin: &mut Admin) -> Result<(), Status> {
    match admin.preview_switch(StartSwitchRequest::default()).await {
        // The connection has failed.
        Err(status) if status.source().is_some() => Err(status),
        // With TLS, a controller denies the calls that it does not know.
        Err(status) if matches!(status.code(), Code::Unimplemented | Code::PermissionDenied) => {
            let Ok(reply) = admin.list_controllers(ListControllersRequest {}).await else {
                // The change itself gets the better error.
                return Ok(());
            };
            refusal(&reply.get_ref().controllers).map_or(Ok(()), |text| Err(Status::failed_precondition(text)))
        }
        _ => Ok(()),
    }
}

fn refusal(controllers: &[Controller]) -> Option<String> {
    let leader = controllers.iter().find(|controller| controller.role == ControllerRole::Leader.name())?;
    version::is_older(&leader.version, PREVIOUS).then(|| {
        format!(
            "the leader runs release {}, and this CLI of release {RELEASE} changes only fleets of {PREVIOUS} or \
             later: use that fleet's own CLI, or stop all its members and start this release; see docs/upgrading.md",
            leader.version
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leader_before_the_previous_release_is_refused() {
        let fleet = |leader: &str| {
            [("follower", "0.3.0"), ("leader", leader)].map(|(role, version)| Controller {
                role: role.into(),
                version: version.into(),
                ..Controller::default()
            })
        };
        let text = refusal(&fleet("0.5.0+1a2b3c4")).unwrap();
        assert!(text.contains("0.5.0+1a2b3c4") && text.contains(RELEASE), "{text}");
        for version in [PREVIOUS, RELEASE, "99.0.0"] {
            assert_eq!(refusal(&fleet(version)), None, "{version}");
        }
    }
}
