//! Tests the data directory with openraft's own test suite, and the errors for unusable directories.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use futures_util::{Stream, stream};
use model::table::{Command, Envelope};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::testing::blank_ent;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftSnapshotBuilder, StorageError};
use tempfile::TempDir;

use super::data_dir::DataDir;
use super::disk::Disk;
use super::sled_dir::SledDir;
use crate::log::log_store::LogStore;
use crate::log::state_machine::StateMachine;
use crate::log::table::Table;
use crate::types::settings::OpenError;
use crate::types::{Batch, Entry, LogId, Types, Vote};

/// The entries as a follower's state machine gets them.
pub(crate) fn committed(
    entries: impl IntoIterator<Item = Entry>,
) -> impl Stream<Item = io::Result<EntryResponder<Types>>> + Unpin {
    stream::iter(Vec::from_iter(entries.into_iter().map(|entry| Ok((entry, None)))))
}

struct Builder;

impl StoreBuilder<Types, LogStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let (store, machine) = parts(open(dir.path(), 1).unwrap());
        Ok((dir, store, machine))
    }
}

fn open(dir: &Path, node: u64) -> Result<DataDir, OpenError> {
    DataDir::open(dir, node)
}

pub(crate) fn parts(data: DataDir) -> (LogStore, StateMachine) {
    let table = Arc::new(Table::empty(true));
    let machine = StateMachine::new(table, Arc::new(data.file), data.id.node, data.held).unwrap();
    (LogStore::new(Arc::new(data.disk)), machine)
}

fn refusal(dir: &Path, node: u64) -> String {
    open(dir, node).expect_err("it can't be used").to_string()
}

/// An entry with a command of about this size.
pub(crate) fn entry(index: u64, bytes: usize) -> Entry {
    let command = Command::BeginLeadership;
    let envelope = Envelope { request: None, actor: "x".repeat(bytes), address: None, time_ms: 0, command };
    Entry {
        payload: openraft::EntryPayload::Normal(Batch { envelopes: vec![envelope] }),
        ..blank_ent::<Types>(1, 1, index)
    }
}

pub(crate) fn at(index: u64) -> LogId {
    blank_ent::<Types>(1, 1, index).log_id
}

pub(crate) fn indexes(entries: &[Entry]) -> Vec<u64> {
    entries.iter().map(|entry| entry.log_id.index).collect()
}

/// A closed directory with a few entries and a vote.
pub(crate) fn used() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let data = open(dir.path(), 1).unwrap();
    data.disk.save_vote(&Vote::new(1, 1)).unwrap();
    data.disk.append(&(0..50).map(|index| entry(index, 100)).collect::<Vec<_>>()).unwrap();
    dir
}

#[tokio::test]
async fn the_store_passes_openrafts_own_suite() {
    Suite::test_all(Builder).await.unwrap();
}

#[test]
fn appended_entries_survive_a_restart_with_the_same_store_id() {
    let dir = used();
    let first = open(dir.path(), 1).unwrap().id;
    let data = open(dir.path(), 1).unwrap();
    assert_eq!(data.id, first);
    assert_eq!(data.disk.vote().unwrap(), Some(Vote::new(1, 1)));
    assert_eq!(indexes(&data.disk.entries(0..=100, usize::MAX).unwrap()), (0..50).collect::<Vec<_>>());
}

#[test]
fn large_entries_create_no_blobs_in_sled() {
    let dir = tempfile::tempdir().unwrap();
    let data = open(dir.path(), 1).unwrap();
    for index in 0..20 {
        data.disk.append(&[entry(index, 300_000)]).unwrap();
    }
    data.disk.truncate(18).unwrap();
    data.disk.purge(at(3)).unwrap();
    assert_eq!(data.disk.last().unwrap(), Some(at(17)));
    // Reads for replication are limited, and contain at least one entry.
    assert_eq!(indexes(&data.disk.some_entries(4, 18).unwrap()), [4, 5, 6, 7]);
    drop(data);
    let data = open_unchecked(dir.path());
    assert_eq!(indexes(&data.entries(0..=100, usize::MAX).unwrap()), (4..18).collect::<Vec<_>>());
    assert_eq!(fs::read_dir(dir.path().join("log/blobs")).unwrap().count(), 0);
}

/// The log without a snapshot, because this test purges it without one.
fn open_unchecked(dir: &Path) -> Disk {
    Disk::open(Arc::new(SledDir::open(dir).unwrap())).unwrap()
}

#[test]
fn a_directory_of_another_controller_is_refused() {
    let text = refusal(used().path(), 2);
    assert!(text.contains("belongs to controller 1, but this is controller 2"), "{text}");
}

#[test]
fn a_directory_in_use_is_refused() {
    let dir = used();
    let _open = open(dir.path(), 1).unwrap();
    let error = open(dir.path(), 1).expect_err("in use");
    assert!(matches!(error, OpenError::InUse { .. }), "{error}");
}

#[test]
fn an_incomplete_directory_is_refused_with_the_fix() {
    let dir = used();
    fs::remove_dir_all(dir.path().join("log")).unwrap();
    let text = refusal(dir.path(), 1);
    assert!(text.contains("its log is missing") && text.contains("controller remove 1"), "{text}");
    // A refusal does not change the directory.
    assert_eq!(refusal(dir.path(), 1), text);

    let dir = used();
    fs::remove_file(dir.path().join("store")).unwrap();
    let text = refusal(dir.path(), 1);
    assert!(text.contains("its file `store` is missing"), "{text}");

    let dir = used();
    open(dir.path(), 1).unwrap().disk.purge(at(20)).unwrap();
    let text = refusal(dir.path(), 1);
    assert!(text.contains("after a snapshot that is missing"), "{text}");
}

#[tokio::test]
async fn a_snapshot_survives_and_a_torn_one_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let (_, mut machine) = parts(open(dir.path(), 1).unwrap());
    machine.apply(committed((0..3).map(|index| entry(index, 10)))).await.unwrap();
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    drop(machine);

    fs::write(dir.path().join("table.tmp"), b"torn").unwrap();
    let reopened = tokio::task::spawn_blocking({
        let dir = dir.path().to_owned();
        move || open(&dir, 1)
    });
    let (_, mut machine) = parts(reopened.await.unwrap().unwrap());
    assert_eq!(machine.applied_state().await.unwrap().0, Some(at(2)));
    assert_eq!(machine.table.read().revision().0, 3);
    assert!(!dir.path().join("table.tmp").exists());
}

#[tokio::test]
async fn a_damaged_snapshot_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (_, mut machine) = parts(open(dir.path(), 1).unwrap());
    machine.apply(committed([entry(0, 10)])).await.unwrap();
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    drop(machine);
    let path = dir.path().join("table.snapshot");
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).unwrap();
    let text = refusal(dir.path(), 1);
    assert!(text.contains("table.snapshot is damaged"), "{text}");
}
