//! Reports to operators and load balancers whether this controller takes part in a fleet with a quorum, or is ready to
//! create one.

use proto::v1::admin_server::AdminServer;
use proto::v1::fleet_server::FleetServer;
use raft::{RaftNode, RaftStatus};
use tokio::sync::watch;
use tonic::server::NamedService;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use crate::base::CurrentLeader;

/// Keeps `readiness` and the gRPC health service up to date. The services for operators and workers are healthy only on
/// the leader, so that a load balancer finds it.
pub async fn report(
    raft: &RaftNode,
    current_leader: &CurrentLeader,
    readiness: &watch::Sender<Option<String>>,
    health: &HealthReporter,
) -> ! {
    let mut status = raft.status();
    let mut leaders = current_leader.changes();
    loop {
        let now = status.borrow_and_update().clone();
        let is_leading = leaders.borrow_and_update().is_some();
        let missing = missing(&now, is_leading);
        let serving = |is_serving| if is_serving { ServingStatus::Serving } else { ServingStatus::NotServing };
        health.set_service_status("", serving(missing.is_none())).await;
        for service in [AdminServer::<()>::NAME, FleetServer::<()>::NAME] {
            health.set_service_status(service, serving(is_leading)).await;
        }
        readiness.send_if_modified(|before| {
            let is_new = *before != missing;
            *before = missing;
            is_new
        });
        tokio::select! {
            Ok(()) = status.changed() => {}
            Ok(()) = leaders.changed() => {}
            else => std::future::pending().await,
        }
    }
}

/// The reason why the controller is not ready; `None` if it is ready.
fn missing(status: &RaftStatus, is_leading: bool) -> Option<String> {
    let is_led = status.has_quorum && status.leader.is_some();
    match &status.trouble {
        // A StatefulSet or a rolling deployment may start the other members only when this one is ready.
        Some(_) if status.awaits_others => None,
        Some(trouble) => Some(trouble.clone()),
        None if !status.initialized => Some("the fleet is not created yet".to_owned()),
        None if !is_led => Some("no leader with a quorum is known".to_owned()),
        None if status.leads.is_some() && !is_leading => Some("its leadership is starting".to_owned()),
        None => None,
    }
}
