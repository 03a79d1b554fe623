//! The payload of append requests. Format 7 is openraft's request in postcard. In a request with commands, the entries have
//! the same form as on disk, and a controller that does not know their format refuses the request.

use std::io;

use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use proto::v1::RaftRequest;
use serde::{Deserialize, Serialize};

use crate::types::{FORMAT, LogId, Types, Vote, decode_entry, encode_entry};

/// An append request with stored entries.
#[derive(Serialize, Deserialize)]
struct Stored {
    vote: Vote,
    prev_log_id: Option<LogId>,
    entries: Vec<Vec<u8>>,
    leader_commit: Option<LogId>,
}

/// The format and the payload of a request.
pub fn encode(request: &AppendEntriesRequest<Types>) -> (u8, Vec<u8>) {
    if !request.entries.iter().any(|entry| matches!(entry.payload, EntryPayload::Normal(_))) {
        return (FORMAT, postcard::to_vec(request).expect("openraft's values can be encoded"));
    }
    let AppendEntriesRequest { vote, prev_log_id, entries, leader_commit } = request;
    let entries: Vec<Vec<u8>> = entries.iter().map(encode_entry).collect();
    // Each entry begins with its format.
    let format = entries.iter().filter_map(|entry| entry.first()).max().copied().unwrap_or(FORMAT);
    let stored = Stored { vote: *vote, prev_log_id: *prev_log_id, entries, leader_commit: *leader_commit };
    (format, postcard::to_vec(&stored).expect("bytes and log ids can be encoded"))
}

/// Decodes a request in a supported format.
pub fn decode(request: &RaftRequest) -> io::Result<AppendEntriesRequest<Types>> {
    let invalid =
        |error: postcard::DeserializerError<_, _>| io::Error::new(io::ErrorKind::InvalidData, error.to_string());
    if request.format == u32::from(FORMAT) {
        return postcard::from_bytes(&request.payload).map_err(invalid);
    }
    let Stored { vote, prev_log_id, entries, leader_commit } =
        postcard::from_bytes(&request.payload).map_err(invalid)?;
    let entries = entries.iter().map(|entry| decode_entry(entry)).collect::<io::Result<_>>()?;
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}
