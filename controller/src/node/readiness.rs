//! Reports to operators and load balancers whether this controller takes part in a fleet with a quorum, or is ready to
//! create one.

use std::convert::Infallible;

use proto::v1::admin_server::AdminServer;
use proto::v1::fleet_server::FleetServer;
use tokio::sync::watch;
use tonic::server::NamedService;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use crate::api::Seat;
use crate::raft::{RaftNode, Standing};

/// Keeps `readiness` and the gRPC health service up to date. The services for operators and workers are healthy only on
/// the leader, so that a load balancer finds it.
pub async fn tell(
    raft: &RaftNode,
    seat: &Seat,
    readiness: &watch::Sender<Option<String>>,
    health: &HealthReporter,
) -> Infallible {
    let (mut standing, mut seats) = (raft.standing(), seat.changes());
    loop {
        let now = standing.borrow_and_update().clone();
        let is_seated = seats.borrow_and_update().is_some();
        let missing = missing(&now, is_seated);
        let status = |is_serving| if is_serving { ServingStatus::Serving } else { ServingStatus::NotServing };
        health.set_service_status("", status(missing.is_none())).await;
        for service in [AdminServer::<()>::NAME, FleetServer::<()>::NAME] {
            health.set_service_status(service, status(is_seated)).await;
        }
        readiness.send_if_modified(|before| {
            let is_new = *before != missing;
            *before = missing;
            is_new
        });
        tokio::select! {
            Ok(()) = standing.changed() => {}
            Ok(()) = seats.changed() => {}
            else => std::future::pending().await,
        }
    }
}

/// The reason why the controller is not ready; `None` if it is ready.
fn missing(standing: &Standing, is_seated: bool) -> Option<String> {
    let is_led = standing.has_quorum && standing.leader.is_some();
    match &standing.trouble {
        // A StatefulSet or a rolling deployment may start the other members only when this one is ready.
        Some(_) if standing.awaits_others => None,
        Some(trouble) => Some(trouble.clone()),
        None if !standing.initialized => Some("the fleet is not created yet".to_owned()),
        None if !is_led => Some("no leader with a quorum is known".to_owned()),
        None if standing.leads.is_some() && !is_seated => Some("its leadership is starting".to_owned()),
        None => None,
    }
}
