//! Errors of requests, and their mapping to gRPC status codes.

use common::ids::InvalidName;
use proto::{LEADER_METADATA, Malformed};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};

use crate::command_log::ProposeError;
use crate::state::Rejection;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ApiError {
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The request names something that does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The request conflicts with the current state.
    #[error("{0}")]
    Conflict(String),
    /// The call needs a data format that the fleet has not enabled. To a client, that is like an earlier release.
    #[error("{0}")]
    NotEnabled(String),
    /// This node does not lead, or cannot confirm it.
    #[error("{0}")]
    NotLeading(String),
    /// The change may or may not have been applied.
    #[error(
        "the outcome is unknown: {0}; the change may be applied, now or later: repeat the command, which is safe, or \
         check: `replisome event list`"
    )]
    Unknown(String),
}

impl ApiError {
    /// The status for the client. Contains the leader's address if another node must respond.
    pub fn into_status(self, leader: Option<&str>) -> Status {
        let code = match self {
            Self::Invalid(_) => Code::InvalidArgument,
            Self::NotFound(_) => Code::NotFound,
            Self::Conflict(_) => Code::FailedPrecondition,
            Self::NotEnabled(_) => Code::Unimplemented,
            Self::NotLeading(_) => Code::Unavailable,
            Self::Unknown(_) => Code::DeadlineExceeded,
        };
        let mut status = Status::new(code, self.to_string());
        if let Some(leader) = leader.filter(|_| code == Code::Unavailable) {
            put_leader(status.metadata_mut(), leader);
        }
        status
    }
}

/// Adds the leader's address to a response.
pub fn put_leader(metadata: &mut MetadataMap, leader: &str) {
    // Ignore addresses that are not valid in a header.
    if let Ok(leader) = MetadataValue::try_from(leader) {
        metadata.insert(LEADER_METADATA, leader);
    }
}

impl From<Rejection> for ApiError {
    fn from(rejection: Rejection) -> Self {
        let text = rejection.to_string();
        match rejection {
            Rejection::UnknownCluster(_)
            | Rejection::UnknownRoute(_)
            | Rejection::UnknownTopic { .. }
            | Rejection::UnknownPartition(_)
            | Rejection::UnknownWorker(_)
            | Rejection::UnknownSession(_)
            | Rejection::UnknownToken(_) => Self::NotFound(text),
            _ => Self::Conflict(text),
        }
    }
}

impl From<ProposeError> for ApiError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Rejected(rejection) => rejection.into(),
            ProposeError::NotLeader => Self::NotLeading(error.to_string()),
            ProposeError::Unknown(why) => Self::Unknown(why),
        }
    }
}

impl From<InvalidName> for ApiError {
    fn from(error: InvalidName) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<Malformed> for ApiError {
    fn from(error: Malformed) -> Self {
        Self::Invalid(error.to_string())
    }
}
