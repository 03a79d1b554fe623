//! Converts results and errors to gRPC responses and status codes.

use common::clock::now_ms;
use leader::base::errors::RequestError;
use model::table::Rejection;
use proto::{LEADER_METADATA, v1};
use tls::{Who, token};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Response, Status};

use crate::base::{NO_TOKEN, Server, parse};

impl Server {
    /// The owner of a token.
    ///
    /// # Errors
    /// If it is not valid, or not known here although it may be known to the leader.
    pub fn owner_of_token(&self, token: &str) -> Result<Who, Status> {
        let hash = token::hash(token);
        let owner = self.raft.log().read().owner_of_token(&hash, now_ms());
        let unknown = "this controller does not lead, and does not know the token";
        match (owner, self.raft_status().leads) {
            (Some(member), _) => Ok(Who::Token { member, hash }),
            (None, Some(_)) => Err(Status::unauthenticated(NO_TOKEN)),
            (None, None) => Err(self.status(RequestError::NotLeading(unknown.into()))),
        }
    }

    pub(super) fn status(&self, error: RequestError) -> Status {
        status_of(error, self.other_leader().as_deref())
    }

    /// A response that every node can give, with the address of the leader, if another node leads.
    pub(super) fn with_hint<T>(&self, reply: T) -> Response<T> {
        let mut response = Response::new(reply);
        if let Some(leader) = self.other_leader().as_deref() {
            put_leader(response.metadata_mut(), leader);
        }
        response
    }

    pub(super) async fn respond<T>(
        &self,
        work: impl Future<Output = Result<T, RequestError>>,
    ) -> Result<Response<T>, Status> {
        work.await.map(Response::new).map_err(|error| self.status(error))
    }

    /// A client repeats a request whose response was lost. Once the change is stored, no later check can refuse it.
    pub(super) async fn respond_to_change(
        &self,
        context: Option<v1::RequestContext>,
        work: impl Future<Output = Result<v1::ChangeReply, RequestError>>,
    ) -> Result<Response<v1::ChangeReply>, Status> {
        self.respond(async {
            let context = parse::context(context)?;
            let refusal = match work.await {
                Err(refusal @ (RequestError::Invalid(_) | RequestError::NotFound(_) | RequestError::Conflict(_))) => {
                    refusal
                }
                result => return result,
            };
            if refusal == Rejection::RequestReused(context.request).into() {
                return Err(refusal);
            }
            // A handler may refuse a request that has changed nothing, such as the cancellation of a finished switch.
            self.repeated(&context).await?.filter(|first| !first.existed).ok_or(refusal)
        })
        .await
    }
}

/// The status for the client. Contains the leader's address if another node must respond.
pub fn status_of(error: RequestError, leader: Option<&str>) -> Status {
    let code = match error {
        RequestError::Invalid(_) => Code::InvalidArgument,
        RequestError::NotFound(_) => Code::NotFound,
        RequestError::Conflict(_) => Code::FailedPrecondition,
        RequestError::NotLeading(_) => Code::Unavailable,
        RequestError::Unknown(_) => Code::DeadlineExceeded,
    };
    let mut status = Status::new(code, error.to_string());
    if let Some(leader) = leader.filter(|_| code == Code::Unavailable) {
        put_leader(status.metadata_mut(), leader);
    }
    status
}

/// Adds the leader's address to a response.
fn put_leader(metadata: &mut MetadataMap, leader: &str) {
    // Ignore addresses that are not valid in a header.
    if let Ok(leader) = MetadataValue::try_from(leader) {
        metadata.insert(LEADER_METADATA, leader);
    }
}
