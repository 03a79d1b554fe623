//! The payloads that controllers exchange, in postcard. Append requests are in `append`.
//!
//! Controllers of two releases work together during an upgrade. So these layouts are fixed, also those of the votes, log
//! ids and memberships in them, which openraft serialises.

use openraft::raft::{AppendError, AppendResult};
use serde::{Deserialize, Serialize};

use crate::types::{LogId, StoredMembership, Types, Vote};

/// The payload of each response. Only a chunk of a snapshot can get the error.
pub(crate) type Reply<T> = Result<T, UnexpectedChunk>;

#[derive(Serialize, Deserialize, PartialEq, Debug)]
pub(crate) struct VoteRequest {
    pub vote: Vote,
    pub last_log_id: Option<LogId>,
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
pub(crate) struct VoteResponse {
    pub vote: Vote,
    pub is_granted: bool,
    pub last_log_id: Option<LogId>,
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
pub(crate) enum AppendResponse {
    Accepted,
    AcceptedUpTo(Option<LogId>),
    /// The follower does not have the entry before those of the request.
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<Types>> for AppendResponse {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Accepted,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl AppendResponse {
    /// The result of a request for the entries after `previous` up to `last`. `None` if this response is impossible for it.
    pub fn into_result(self, previous: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<Types>> {
        match self {
            Self::Accepted => Some(Ok(last)),
            Self::AcceptedUpTo(accepted) => (previous..=last).contains(&accepted).then_some(Ok(accepted)),
            Self::Conflict => previous.map(|log_id| Err(AppendError::Conflict { log_id, hint: None })),
            Self::HigherVote(vote) => Some(Err(AppendError::HigherVote(vote))),
        }
    }
}

/// A part of a snapshot. The response is the vote of the follower.
#[derive(Serialize, Deserialize, Clone, PartialEq, Debug)]
pub(crate) struct Chunk {
    pub vote: Vote,
    pub last_log_id: Option<LogId>,
    pub membership: StoredMembership,
    /// Equal only for equal snapshots.
    pub snapshot_id: String,
    pub offset: u64,
    pub data: Vec<u8>,
    pub is_last: bool,
}

/// The follower lacks the chunks before this one, so the transfer must start again.
#[derive(Serialize, Deserialize, PartialEq, Debug, thiserror::Error)]
#[error("the peer expects the snapshot from byte {}, not from byte {}", expected.1, received.1)]
pub(crate) struct UnexpectedChunk {
    reserved: [u8; 2],
    /// The id of a snapshot, and an offset.
    expected: (String, u64),
    received: (String, u64),
}

impl From<&Chunk> for UnexpectedChunk {
    fn from(chunk: &Chunk) -> Self {
        let id = &chunk.snapshot_id;
        Self { reserved: [0; 2], expected: (id.clone(), 0), received: (id.clone(), chunk.offset) }
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use openraft::testing::log_id;
    use serde::de::DeserializeOwned;

    use super::*;

    #[track_caller]
    fn assert_layout<T: Serialize + DeserializeOwned + PartialEq + Debug>(message: T, bytes: &[u8]) {
        assert_eq!(postcard::to_vec(&message).expect("it can be encoded"), bytes);
        assert_eq!(postcard::from_bytes::<T>(bytes).expect("it can be decoded"), message);
    }

    #[test]
    fn the_messages_have_the_layouts_of_format_7() {
        let (vote, last_log_id) = (Vote::new(5, 2), Some(log_id::<Types>(4, 3, 9)));
        assert_layout(VoteRequest { vote, last_log_id }, &[5, 2, 0, 1, 4, 3, 9]);
        assert_layout(Reply::Ok(VoteResponse { vote, is_granted: true, last_log_id }), &[0, 5, 2, 0, 1, 1, 4, 3, 9]);
        assert_layout(Reply::Ok(AppendResponse::Accepted), &[0, 0]);
        assert_layout(Reply::Ok(AppendResponse::Conflict), &[0, 2]);
        assert_layout(Reply::Ok(AppendResponse::HigherVote(vote)), &[0, 3, 5, 2, 0]);

        let (membership, snapshot_id) = (StoredMembership::default(), "s".to_owned());
        let chunk = Chunk { vote, last_log_id, membership, snapshot_id, offset: 7, data: vec![8], is_last: true };
        assert_layout(Reply::<Vote>::Err((&chunk).into()), &[1, 0, 0, 1, b's', 0, 1, b's', 7]);
        assert_layout(chunk, &[5, 2, 0, 1, 4, 3, 9, 0, 0, 0, 1, b's', 7, 1, 8, 1]);
    }

    #[test]
    fn an_impossible_response_to_an_append_is_no_result() {
        let at = |index| Some(log_id::<Types>(1, 1, index));
        assert_eq!(AppendResponse::Accepted.into_result(at(3), at(5)), Some(Ok(at(5))));
        assert_eq!(AppendResponse::AcceptedUpTo(at(6)).into_result(at(3), at(5)), None);
        assert_eq!(AppendResponse::Conflict.into_result(None, at(5)), None);
    }
}
