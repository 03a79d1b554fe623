//! The service for operators: which function serves each call. The files here convert the calls that need no decision.

mod assignments;
mod backup;
mod events;
mod rebalance;
mod route_reads;
mod switches;
mod tokens;
mod workers;

use proto::v1;
use tls::Peer;
use tonic::{Request, Response, Status};

use crate::base::Server;
use crate::{operations, status, views};

/// The gRPC service for operators.
pub struct Service(pub Server);

/// Routes each call to its function. The event history names who made a change.
///
/// The futures are boxed because some are large, and a build without optimisation copies them on the stack at each call.
macro_rules! service {
    (
        calls { $($call:ident: $request:ident => $reply:ident by $function:path;)* }
        changes { $($change:ident: $change_request:ident by $change_function:path;)* }
    ) => {
        #[tonic::async_trait]
        impl v1::admin_server::Admin for Service {
            $(
                async fn $call(&self, request: Request<v1::$request>) -> Result<Response<v1::$reply>, Status> {
                    let server = self.0.for_request(request.extensions().get::<Peer>());
                    server.respond(Box::pin($function(&server, request.into_inner()))).await
                }
            )*

            $(
                async fn $change(
                    &self,
                    request: Request<v1::$change_request>,
                ) -> Result<Response<v1::ChangeReply>, Status> {
                    let server = self.0.for_request(request.extensions().get::<Peer>());
                    let request = request.into_inner();
                    server.respond_to_change(request.context.clone(), Box::pin($change_function(&server, request))).await
                }
            )*

            type ListEventsStream = events::Stream;

            async fn list_events(
                &self,
                request: Request<v1::ListEventsRequest>,
            ) -> Result<Response<Self::ListEventsStream>, Status> {
                let server = self.0.for_request(request.extensions().get::<Peer>());
                server.respond(events::list(&server, request.into_inner())).await
            }

            type BackupStream = backup::Stream;

            async fn backup(
                &self,
                request: Request<v1::BackupRequest>,
            ) -> Result<Response<Self::BackupStream>, Status> {
                self.0.respond(backup::make(&self.0, request.into_inner())).await
            }

            async fn get_status(
                &self,
                request: Request<v1::GetStatusRequest>,
            ) -> Result<Response<v1::GetStatusReply>, Status> {
                let server = self.0.for_request(request.extensions().get::<Peer>());
                Ok(server.with_hint(status::get(&server).await))
            }
        }
    };
}

service! {
    calls {
        list_clusters: ListClustersRequest => ListClustersReply by views::clusters::list;
        check_cluster: CheckClusterRequest => CheckClusterReply by operations::clusters::check::check;
        list_routes: ListRoutesRequest => ListRoutesReply by route_reads::list;
        get_history: GetHistoryRequest => GetHistoryReply by views::routes::history;
        get_topology: GetTopologyRequest => GetTopologyReply by views::topology::get;
        get_migration: GetMigrationRequest => GetMigrationReply by views::migration::get;
        plan_route: PlanRouteRequest => PlanRouteReply by operations::routes::plan::plan;
        check_route: CheckRouteRequest => CheckRouteReply by operations::switch::checks::check;
        read_positions: ReadPositionsRequest => ReadPositionsReply by operations::routes::positions::read;
        translate_offsets: TranslateOffsetsRequest => TranslateOffsetsReply by operations::offsets::translate;
        list_stranded: ListStrandedRequest => ListStrandedReply by route_reads::stranded;
        get_audit: GetAuditRequest => GetAuditReply by views::audits::get;
        list_topics: ListTopicsRequest => ListTopicsReply by views::topics::list;
        list_groups: ListGroupsRequest => ListGroupsReply by views::groups::list;
        list_assignments: ListAssignmentsRequest => ListAssignmentsReply by views::assignments::list;
        plan_rebalance: PlanRebalanceRequest => PlanRebalanceReply by views::rebalance::plan;
        list_workers: ListWorkersRequest => ListWorkersReply by views::workers::list;
        list_controllers: ListControllersRequest => ListControllersReply by views::controllers::list;
        list_tokens: ListTokensRequest => ListTokensReply by views::tokens::list;
        get_coverage: GetCoverageRequest => GetCoverageReply by route_reads::coverage;
        check_switch: StartSwitchRequest => CheckSwitchReply by switches::check;
        preview_switch: StartSwitchRequest => CheckSwitchReply by switches::preview;
        start_switch: StartSwitchRequest => StartSwitchReply by switches::start;
        advance_switch: AdvanceSwitchRequest => AdvanceSwitchReply by switches::advance;
        report_audit: ReportAuditRequest => ReportAuditReply by operations::audits::report;
        move_groups: MoveGroupsRequest => MoveGroupsReply by operations::group_move::move_groups;
        add_controller: AddControllerRequest => ControllerChangeReply by operations::controllers::add;
        remove_controller: RemoveControllerRequest => ControllerChangeReply by operations::controllers::remove;
    }
    changes {
        add_cluster: AddClusterRequest by operations::clusters::add;
        update_cluster: UpdateClusterRequest by operations::clusters::update;
        remove_cluster: RemoveClusterRequest by operations::clusters::remove;
        add_route: AddRouteRequest by operations::routes::add;
        update_route: UpdateRouteRequest by operations::routes::update;
        remove_route: RemoveRouteRequest by operations::routes::remove;
        pause_route: PauseRouteRequest by operations::routes::pause;
        resume_route: ResumeRouteRequest by operations::routes::resume;
        cancel_switch: CancelSwitchRequest by switches::cancel;
        recover_stranded: RecoverStrandedRequest by operations::routes::recover::recover;
        dismiss_stranded: DismissStrandedRequest by operations::routes::recover::dismiss;
        dismiss_schema_ids: DismissSchemaIdsRequest by operations::routes::recover::dismiss_schema_ids;
        dismiss_audit: DismissAuditRequest by operations::audits::dismiss;
        retire_audit: RetireAuditRequest by operations::audits::retire;
        add_topic: AddTopicRequest by operations::topics::add;
        remove_topic: RemoveTopicRequest by operations::topics::remove;
        pause_topic: PauseTopicRequest by operations::topics::pause;
        resume_topic: ResumeTopicRequest by operations::resume::resume;
        move_assignment: MoveAssignmentRequest by assignments::change_owner;
        pin_assignment: PinAssignmentRequest by assignments::pin;
        unpin_assignment: UnpinAssignmentRequest by assignments::unpin;
        run_rebalance: RunRebalanceRequest by rebalance::run;
        freeze_rebalance: FreezeRebalanceRequest by rebalance::freeze;
        unfreeze_rebalance: UnfreezeRebalanceRequest by rebalance::unfreeze;
        drain_worker: DrainWorkerRequest by workers::drain;
        undrain_worker: UndrainWorkerRequest by workers::undrain;
        remove_worker: RemoveWorkerRequest by workers::remove;
        release_hold: ReleaseHoldRequest by workers::release_hold;
        upgrade_format: UpgradeFormatRequest by operations::format::upgrade;
        create_token: CreateTokenRequest by tokens::create;
        revoke_token: RevokeTokenRequest by tokens::revoke;
    }
}
