//! Which table the backup for a downgrade holds.

use std::fs;
use std::path::Path;

use model::table::Command;
use model::table::fixtures::{cluster, envelope};
use model::table::stored::PREVIOUS;
use openraft::EntryPayload;
use openraft::storage::RaftStateMachine;

use super::state_machine::StateMachine;
use crate::backup::Backup;
use crate::storage::data_dir::DataDir;
use crate::storage::store_test::{at, committed, parts};
use crate::types::{Batch, Entry};

/// Unlike the newest format, it always differs from that of the previous release.
const NEXT: u8 = PREVIOUS + 1;

fn file_name() -> String {
    format!("format-{PREVIOUS}.backup")
}

fn machine(dir: &Path) -> StateMachine {
    parts(DataDir::open(dir, 1).unwrap()).1
}

fn entry(index: u64, command: Command) -> Entry {
    Entry { log_id: at(index), payload: EntryPayload::Normal(Batch { envelopes: vec![envelope(command)] }) }
}

fn log() -> Vec<Entry> {
    vec![
        entry(1, Command::AddCluster(cluster("a"))),
        entry(2, Command::EnableFormat { format: PREVIOUS }),
        entry(3, Command::AddCluster(cluster("b"))),
        entry(4, Command::EnableFormat { format: NEXT }),
        entry(5, Command::AddCluster(cluster("c"))),
        entry(6, Command::EnableFormat { format: NEXT }),
    ]
}

fn backups(dir: &Path) -> Vec<String> {
    let names = fs::read_dir(dir).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(".backup")).collect()
}

#[tokio::test]
async fn the_one_backup_has_the_last_table_of_the_previous_format_also_after_a_replay() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        machine(dir.path()).apply(committed(log())).await.unwrap();
        assert_eq!(backups(dir.path()), [file_name()]);
        let table = Backup::from_bytes(&fs::read(dir.path().join(file_name())).unwrap()).unwrap().table;
        assert_eq!((table.to_bytes()[0], table.clusters().len()), (PREVIOUS, 2));
    }
}

#[tokio::test]
async fn the_format_of_the_previous_release_needs_no_backup() {
    let dir = tempfile::tempdir().unwrap();
    machine(dir.path()).apply(committed(log().into_iter().take(3))).await.unwrap();
    assert!(backups(dir.path()).is_empty());
}

#[tokio::test]
async fn a_new_fleet_gets_no_backup() {
    let dir = tempfile::tempdir().unwrap();
    machine(dir.path()).apply(committed([entry(1, Command::EnableFormat { format: NEXT })])).await.unwrap();
    assert!(backups(dir.path()).is_empty());
}

#[tokio::test]
async fn the_format_is_not_enabled_without_its_backup() {
    let dir = tempfile::tempdir().unwrap();
    let mut machine = machine(dir.path());
    fs::create_dir(dir.path().join(file_name())).unwrap();
    machine.apply(committed(log())).await.unwrap_err();
    assert_eq!(machine.table.read().enabled_format(), PREVIOUS);
}
