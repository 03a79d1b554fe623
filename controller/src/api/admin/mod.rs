//! The service for operators. Each file handles the calls for one noun; this one only routes calls to them.

mod assignments;
mod backup;
mod cluster_check;
mod clusters;
mod controllers;
mod deprecated;
mod engines;
mod events;
pub(crate) mod failover_loss;
mod format;
mod group_move;
pub(crate) mod groups;
mod migration;
mod offsets;
mod path_change;
pub(crate) mod pauses;
mod rebalance;
mod record_options;
mod resume;
mod rolling_limits;
mod route_conflicts;
mod route_group;
mod route_plan;
mod route_positions;
mod route_reads;
mod route_recover;
mod route_settings;
mod route_start;
mod routes;
mod same_cluster;
pub(crate) mod status;
pub(crate) mod switch;
mod tokens;
mod topics;
mod topology;
mod workers;

use proto::v1;
use tls::Peer;
use tonic::{Request, Response, Status};

use crate::api::base::Api;
use crate::api::checks::route_check;
use crate::api::views;

pub use cluster_check::{REGISTRY_FINDING, check_cluster};
pub use route_recover::check_recovery_template;
pub use route_settings::check_new_route;

/// The gRPC service for operators.
pub struct Service(pub Api);

/// Routes each call to its function. The event history names who made a change.
macro_rules! service {
    (
        reads { $($read:ident: $read_request:ident => $read_reply:ident by $reader:path;)* }
        changes { $($change:ident: $request:ident => $reply:ident by $function:path;)* }
    ) => {
        #[tonic::async_trait]
        impl v1::admin_server::Admin for Service {
            $(
                async fn $read(&self, request: Request<v1::$read_request>) -> Result<Response<v1::$read_reply>, Status> {
                    self.0.respond($reader(&self.0, request.into_inner())).await
                }
            )*

            $(
                async fn $change(&self, request: Request<v1::$request>) -> Result<Response<v1::$reply>, Status> {
                    let api = self.0.of(request.extensions().get::<Peer>());
                    api.respond($function(&api, request.into_inner())).await
                }
            )*

            type ListEventsStream = events::Stream;

            async fn list_events(
                &self,
                request: Request<v1::ListEventsRequest>,
            ) -> Result<Response<Self::ListEventsStream>, Status> {
                let api = self.0.of(request.extensions().get::<Peer>());
                api.respond(events::list(&api, request.into_inner())).await
            }

            type BackupStream = backup::Stream;

            async fn backup(
                &self,
                request: Request<v1::BackupRequest>,
            ) -> Result<Response<Self::BackupStream>, Status> {
                self.0.respond(backup::make(&self.0, request.into_inner())).await
            }

            async fn get_coverage(
                &self,
                request: Request<v1::GetCoverageRequest>,
            ) -> Result<Response<v1::GetCoverageReply>, Status> {
                let api = self.0.of(request.extensions().get::<Peer>());
                api.respond(route_reads::coverage(&api, request.into_inner())).await
            }

            async fn get_status(
                &self,
                request: Request<v1::GetStatusRequest>,
            ) -> Result<Response<v1::GetStatusReply>, Status> {
                let api = self.0.of(request.extensions().get::<Peer>());
                Ok(api.with_hint(status::get(&api).await))
            }
        }
    };
}

service! {
    reads {
        list_clusters: ListClustersRequest => ListClustersReply by views::clusters::list;
        check_cluster: CheckClusterRequest => CheckClusterReply by cluster_check::check;
        list_routes: ListRoutesRequest => ListRoutesReply by route_reads::list;
        get_history: GetHistoryRequest => GetHistoryReply by views::routes::history;
        get_topology: GetTopologyRequest => GetTopologyReply by topology::get;
        get_migration: GetMigrationRequest => GetMigrationReply by migration::get;
        plan_route: PlanRouteRequest => PlanRouteReply by route_plan::plan;
        check_route: CheckRouteRequest => CheckRouteReply by route_check::check;
        read_positions: ReadPositionsRequest => ReadPositionsReply by route_positions::read;
        translate_offsets: TranslateOffsetsRequest => TranslateOffsetsReply by offsets::translate;
        list_stranded: ListStrandedRequest => ListStrandedReply by route_reads::stranded;
        list_topics: ListTopicsRequest => ListTopicsReply by views::topics::list;
        list_groups: ListGroupsRequest => ListGroupsReply by groups::list;
        list_assignments: ListAssignmentsRequest => ListAssignmentsReply by views::assignments::list;
        plan_rebalance: PlanRebalanceRequest => PlanRebalanceReply by views::rebalance::plan;
        list_workers: ListWorkersRequest => ListWorkersReply by views::workers::list;
        list_controllers: ListControllersRequest => ListControllersReply by views::controllers::list;
        list_tokens: ListTokensRequest => ListTokensReply by views::tokens::list;
    }
    changes {
        add_cluster: AddClusterRequest => ChangeReply by clusters::add;
        update_cluster: UpdateClusterRequest => ChangeReply by clusters::update;
        remove_cluster: RemoveClusterRequest => ChangeReply by clusters::remove;
        add_route: AddRouteRequest => ChangeReply by routes::add;
        update_route: UpdateRouteRequest => ChangeReply by routes::update;
        remove_route: RemoveRouteRequest => ChangeReply by routes::remove;
        pause_route: PauseRouteRequest => ChangeReply by routes::pause;
        resume_route: ResumeRouteRequest => ChangeReply by routes::resume;
        switch_route: SwitchRouteRequest => ChangeReply by switch::unchecked;
        start_switch: StartSwitchRequest => StartSwitchReply by switch::start;
        advance_switch: AdvanceSwitchRequest => AdvanceSwitchReply by switch::advance;
        cancel_switch: CancelSwitchRequest => ChangeReply by switch::cancel;
        recover_stranded: RecoverStrandedRequest => ChangeReply by route_recover::recover;
        dismiss_stranded: DismissStrandedRequest => ChangeReply by route_recover::dismiss;
        dismiss_schema_ids: DismissSchemaIdsRequest => ChangeReply by route_recover::dismiss_schema_ids;
        add_topic: AddTopicRequest => ChangeReply by topics::add;
        remove_topic: RemoveTopicRequest => ChangeReply by topics::remove;
        pause_topic: PauseTopicRequest => ChangeReply by topics::pause;
        resume_topic: ResumeTopicRequest => ChangeReply by resume::resume;
        move_groups: MoveGroupsRequest => MoveGroupsReply by group_move::move_groups;
        move_assignment: MoveAssignmentRequest => ChangeReply by assignments::change_owner;
        pin_assignment: PinAssignmentRequest => ChangeReply by assignments::pin;
        unpin_assignment: UnpinAssignmentRequest => ChangeReply by assignments::unpin;
        run_rebalance: RunRebalanceRequest => ChangeReply by rebalance::run;
        freeze_rebalance: FreezeRebalanceRequest => ChangeReply by rebalance::freeze;
        unfreeze_rebalance: UnfreezeRebalanceRequest => ChangeReply by rebalance::unfreeze;
        drain_worker: DrainWorkerRequest => ChangeReply by workers::drain;
        undrain_worker: UndrainWorkerRequest => ChangeReply by workers::undrain;
        remove_worker: RemoveWorkerRequest => ChangeReply by workers::remove;
        release_hold: ReleaseHoldRequest => ChangeReply by workers::release_hold;
        add_controller: AddControllerRequest => ControllerChangeReply by controllers::add;
        remove_controller: RemoveControllerRequest => ControllerChangeReply by controllers::remove;
        upgrade_format: UpgradeFormatRequest => ChangeReply by format::upgrade;
        create_token: CreateTokenRequest => ChangeReply by tokens::create;
        revoke_token: RevokeTokenRequest => ChangeReply by tokens::revoke;
    }
}
