//! Implements openraft's state machine on the table: applies committed entries, creates and installs snapshots.

use std::io;
use std::sync::Arc;

use common::ids::FleetId;
use futures_util::{Stream, TryStreamExt};
use model::table::stored::{PREVIOUS, format_of};
use model::table::{Outcome, Rejection, State};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, RaftSnapshotBuilder};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

use super::downgrade_backup;
use super::table::Table;
use crate::backup::Backup;
use crate::storage::backend::access;
use crate::storage::snapshot_file::SnapshotFile;
use crate::types::{Entry, LogId, Snapshot, SnapshotMeta, StoredMembership, StoredSnapshot, Types};

/// How many characters of the lowest initial member's store id become the fleet id. The end of a store id is random.
const FLEET_ID_CHARS: usize = 8;

/// The table and its position in the log.
#[derive(Debug)]
pub(crate) struct StateMachine {
    pub table: Arc<Table>,
    file: Arc<SnapshotFile>,
    node: u64,
    applied: Option<LogId>,
    membership: StoredMembership,
}

impl StateMachine {
    /// The table from the stored snapshot, or an empty one.
    pub fn new(
        table: Arc<Table>,
        file: Arc<SnapshotFile>,
        node: u64,
        held: Option<StoredSnapshot>,
    ) -> io::Result<Self> {
        let mut machine = Self { table, file, node, applied: None, membership: StoredMembership::default() };
        if let Some((meta, bytes)) = held {
            machine.adopt(&meta, State::from_bytes(&bytes)?);
        }
        Ok(machine)
    }

    fn adopt(&mut self, meta: &SnapshotMeta, table: State) {
        self.table.replace(table);
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
    }

    /// Backs up the table if this entry, which is applied next, enables a format that the previous release cannot read.
    async fn back_up_before(&mut self, entry: &Entry) -> io::Result<()> {
        if !matches!(&entry.payload, EntryPayload::Normal(batch) if format_of(&batch.envelopes) > PREVIOUS) {
            return Ok(());
        }
        let backup = {
            let table = self.table.read();
            // The backup of a new fleet would only tempt an operator to restore an empty table.
            if table.enabled_format() > PREVIOUS || table.is_new() {
                return Ok(());
            }
            Backup::of(table.clone(), self.node, entry.log_id.leader_id.term, self.applied.map_or(0, |last| last.index))
        };
        let storage = self.file.storage.clone();
        access(&*self.file.storage, move || downgrade_backup::write(&*storage, &backup)).await
    }

    fn apply_entry(&mut self, entry: Entry) -> Vec<Result<Outcome, Rejection>> {
        self.applied = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => Vec::new(),
            EntryPayload::Normal(batch) => self.table.apply(batch.envelopes),
            EntryPayload::Membership(membership) => {
                let founds = self.membership.log_id().is_none();
                self.membership = StoredMembership::new(Some(entry.log_id), membership);
                if founds && let Some(fleet) = fleet_id(&self.membership) {
                    self.table.found(fleet);
                }
                Vec::new()
            }
        }
    }
}

/// A change of the table waits for all its readers. Meanwhile, another thread runs the other tasks of the runtime.
fn without_blocking_heartbeats<T>(change: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => block_in_place(change),
        // A simulation has only one thread.
        _ => change(),
    }
}

/// The id of a fleet with these initial members.
fn fleet_id(membership: &StoredMembership) -> Option<FleetId> {
    let (_, lowest) = membership.nodes().min_by_key(|(id, _)| **id)?;
    let start = lowest.store.len().checked_sub(FLEET_ID_CHARS)?;
    FleetId::new(lowest.store.get(start..)?.to_lowercase()).ok()
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.back_up_before(&entry).await?;
            let outcomes = without_blocking_heartbeats(|| self.apply_entry(entry));
            if let Some(responder) = responder {
                responder.send(outcomes);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        // No entry is applied before this function returns, so this is the table at that log index. Encoding needs less
        // memory than a copy.
        let table = self.table.clone();
        let table = access(&*self.file.storage, move || Ok(table.read().to_bytes())).await;
        Builder { meta, table: Some(table), file: self.file.clone() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, bytes: Vec<u8>) -> io::Result<()> {
        let file = self.file.clone();
        let kept = meta.clone();
        let install = move || {
            let table = State::from_bytes(&bytes)?;
            file.save(&kept, &bytes)?;
            Ok(table)
        };
        let table = access(&*self.file.storage, install).await?;
        without_blocking_heartbeats(|| self.adopt(meta, table));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let file = self.file.clone();
        let held = access(&*self.file.storage, move || file.load()).await?;
        Ok(held.map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}

/// An encoded table that is stored in the background.
#[derive(Debug)]
pub(crate) struct Builder {
    meta: SnapshotMeta,
    /// The encoded table, until it is stored.
    table: Option<io::Result<Vec<u8>>>,
    file: Arc<SnapshotFile>,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let table = self.table.take().expect("openraft builds one snapshot with a builder")?;
        let meta = self.meta.clone();
        let file = self.file.clone();
        let keep = move || {
            file.save(&meta, &table)?;
            Ok(table)
        };
        let kept = access(&*self.file.storage, keep).await?;
        Ok(Snapshot { meta: self.meta.clone(), snapshot: kept })
    }
}
