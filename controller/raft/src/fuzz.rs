//! Handles bytes as what controllers store and send to each other, for fuzzing.

use model::table::State;
use model::table::stored::{NEWEST, OLDEST};
use proto::v1::RaftRequest;

use crate::Backup;
use crate::peers::append;
use crate::storage::checksum;
use crate::types::{StoredSnapshot, decode, decode_entry, encode_entry};

/// Reads a backup, a snapshot, a table, a log entry and an append request.
///
/// # Panics
/// If a table cannot be stored again without a change.
pub fn stored(bytes: &[u8]) {
    // A fuzzer cannot guess a checksum.
    let backup = Backup::from_bytes(&[bytes, &checksum::of(bytes)].concat()).map(|backup| backup.table);
    for table in State::from_bytes(bytes).into_iter().chain(backup) {
        assert_eq!(
            State::from_bytes(&table.to_bytes()).as_ref(),
            Ok(&table),
            "the table changes when it is stored again"
        );
    }
    let _ = (decode::<StoredSnapshot>(bytes), decode_entry(bytes).map(|entry| encode_entry(&entry)));
    for format in [OLDEST, NEWEST] {
        let _ =
            append::decode(&RaftRequest { format: format.into(), payload: bytes.to_vec(), ..RaftRequest::default() });
    }
}
