//! Splits a snapshot into chunks, and joins them again. Pure.

use super::messages::{Chunk, UnexpectedChunk};
use crate::types::{Snapshot, SnapshotMeta, TRANSFER_BYTES, Vote};

/// The chunks of a snapshot in their order. A table is never empty, so there is at least one.
pub(crate) fn split(vote: Vote, snapshot: &Snapshot) -> impl Iterator<Item = Chunk> {
    let Snapshot { meta, snapshot: table } = snapshot;
    let snapshot_id = format!("{}-{:08x}", meta.last_log_id.map_or(0, |last| last.index), crc32fast::hash(table));
    (0..).step_by(TRANSFER_BYTES).zip(table.chunks(TRANSFER_BYTES)).map(move |(offset, data)| Chunk {
        vote,
        last_log_id: meta.last_log_id,
        membership: meta.last_membership.clone(),
        snapshot_id: snapshot_id.clone(),
        offset: offset as u64,
        data: data.to_vec(),
        is_last: offset + data.len() == table.len(),
    })
}

/// The part of a snapshot that has arrived.
#[derive(Default, Debug)]
pub(crate) struct Incoming {
    /// Identifies the transfer. Two leaders of an earlier release can give different bytes the same id.
    transfer: Option<(Vote, String)>,
    table: Vec<u8>,
}

impl Incoming {
    /// Adds a chunk, which may be a repeated one. Returns the snapshot after its last chunk.
    pub fn add(&mut self, chunk: Chunk) -> Result<Option<Snapshot>, UnexpectedChunk> {
        let transfer = Some((chunk.vote, chunk.snapshot_id.clone()));
        let received = if self.transfer == transfer { self.table.len() } else { 0 };
        let offset = usize::try_from(chunk.offset).ok().filter(|offset| *offset <= received);
        self.table.truncate(offset.ok_or_else(|| UnexpectedChunk::from(&chunk))?);
        self.table.extend(chunk.data);
        self.transfer = transfer;
        let meta = SnapshotMeta { last_log_id: chunk.last_log_id, last_membership: chunk.membership };
        Ok(chunk.is_last.then(|| Snapshot { meta, snapshot: std::mem::take(self).table }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(seed: u8) -> Vec<u8> {
        (seed..=250).cycle().take(2 * TRANSFER_BYTES + 1).collect()
    }

    fn chunks(seed: u8) -> Vec<Chunk> {
        split(Vote::new(1, 1), &Snapshot { meta: SnapshotMeta::default(), snapshot: table(seed) }).collect()
    }

    /// The result of the last chunk.
    fn join(chunks: &[&Chunk]) -> Result<Option<Vec<u8>>, UnexpectedChunk> {
        let mut incoming = Incoming::default();
        chunks.iter().try_fold(None, |_, &chunk| Ok(incoming.add(chunk.clone())?.map(|whole| whole.snapshot)))
    }

    #[test]
    fn a_snapshot_arrives_whole_after_repeated_chunks_and_an_interrupted_transfer() {
        let (own, other) = (chunks(0), chunks(1));
        assert_eq!(join(&[&own[0], &own[1]]), Ok(None));
        assert_eq!(join(&[&own[0], &own[1], &own[2]]), Ok(Some(table(0))));
        assert_eq!(join(&[&other[0], &other[1], &own[0], &own[1], &own[1], &own[2]]), Ok(Some(table(0))));
    }

    #[test]
    fn a_chunk_is_refused_without_those_before_it() {
        let (own, other) = (chunks(0), chunks(1));
        assert!(join(&[&own[1]]).is_err(), "the follower has restarted");
        assert!(join(&[&own[0], &own[2]]).is_err());
        assert!(join(&[&other[0], &own[1]]).is_err());
        assert!(join(&[&own[0], &Chunk { vote: Vote::new(2, 2), ..own[1].clone() }]).is_err());
    }
}
