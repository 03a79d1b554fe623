//! Streams a backup of the table.

use leader::base::errors::RequestError;
use proto::v1;
use tokio::task::spawn_blocking;
use tokio_stream::Iter;
use tonic::Status;

use crate::base::Server;

/// The maximum size of one message.
const PIECE_BYTES: usize = 1024 * 1024;

/// The messages of a backup.
pub type Stream = Iter<std::vec::IntoIter<Result<v1::BackupPiece, Status>>>;

/// Creates a backup of the current local table.
pub async fn make(server: &Server, request: v1::BackupRequest) -> Result<Stream, RequestError> {
    let led = match server.confirmed().await {
        Ok(_) => true,
        Err(_) if request.unled => false,
        Err(error) => return Err(error),
    };
    let raft = server.raft.clone();
    // Encoding a large table takes too long for the runtime's threads.
    let bytes = spawn_blocking(move || raft.backup().map(|backup| backup.to_bytes())).await.expect("it panics not");
    let bytes =
        bytes.ok_or_else(|| RequestError::NotLeading("this controller does not belong to a fleet yet".into()))?;
    let piece = |bytes: &[u8]| Ok(v1::BackupPiece { bytes: bytes.to_vec(), led });
    Ok(tokio_stream::iter(bytes.chunks(PIECE_BYTES).map(piece).collect::<Vec<_>>()))
}
