//! Advances the switches that operators have left to the leader, and the interrupted starts of rolling switches. Opens
//! the source of each other interrupted switch.

use std::time::Duration;

use futures_util::future::join_all;
use leader::RequestContext;
use model::table::{RequestId, State};
use tokio::time::sleep;

use super::step::{self, StepRequest};
use crate::base::Server;
use crate::base::switches::SwitchRuns;
use crate::status::switches::is_advanced_by_leader;

const STEP_INTERVAL: Duration = Duration::from_millis(500);

/// Runs as long as the controller, and acts while it leads.
pub async fn advance_detached(server: Server) {
    loop {
        sleep(STEP_INTERVAL).await;
        let Some(leading) = server.current_leader.leading() else { continue };
        leading.switches.forget_ended(&leading.handle.state());
        open_interrupted_sources(&leading.handle.state(), &leading.switches);
        let requests = requests(&leading.handle.state(), &leading.switches);
        let server = server.for_request(None);
        // A step that fails is a problem in `status`, and is repeated.
        join_all(requests.into_iter().map(|request| step::run(&server, request))).await;
    }
}

fn open_interrupted_sources(state: &State, runs: &SwitchRuns) {
    let switches = state.routes().values().flat_map(|route| &route.switches);
    for switch in switches.filter(|switch| !is_advanced_by_leader(switch)) {
        runs.of(switch.id).open_source_if_interrupted();
    }
}

fn requests(state: &State, runs: &SwitchRuns) -> Vec<StepRequest> {
    let mut requests = Vec::new();
    for (name, route) in state.routes() {
        for switch in route.switches.iter().filter(|switch| is_advanced_by_leader(switch)) {
            if !switch.plan.detached && !runs.of(switch.id).is_interrupted() {
                continue;
            }
            let context = RequestContext {
                request: RequestId(ulid::Ulid::generate()),
                actor: switch.started_by.clone(),
                address: None,
            };
            requests.push(StepRequest {
                context,
                route: name.clone(),
                topics: switch.plan.topics.clone(),
                keep_draining: false,
                starts_rolling: switch.plan.starts_rolling(),
                is_from_leader: true,
            });
        }
    }
    requests
}
