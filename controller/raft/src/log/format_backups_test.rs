//! Which table each `format-N.backup` holds.

use std::fs;
use std::path::Path;

use common::config::RouteSettings;
use common::route_options::Offsets;
use model::table::Command;
use model::table::fixtures::{cluster, envelope, route, settings};
use model::table::stored::format_of;
use openraft::EntryPayload;
use openraft::storage::RaftStateMachine;

use super::state_machine::StateMachine;
use crate::backup::Backup;
use crate::storage::data_dir::DataDir;
use crate::storage::store_test::{at, parts};
use crate::types::{Batch, Entry};

fn machine(dir: &Path) -> StateMachine {
    parts(DataDir::open(dir, 1).unwrap()).1
}

fn entry(index: u64, command: Command) -> Entry {
    Entry { log_id: at(index), payload: EntryPayload::Normal(Batch::new(vec![envelope(command)])) }
}

fn settings_in(format: u8, number: u8) -> RouteSettings {
    let mut settings = RouteSettings { group: format!("g{number}"), ..settings() };
    settings.options.acls = true;
    if format == 11 {
        settings.options.offsets = Offsets::Identical;
    }
    settings
}

fn add_route(format: u8, number: u8) -> Command {
    let command = Command::AddRoute { route: route(number), settings: settings_in(format, number) };
    assert_eq!(format_of(&command, false), format);
    command
}

/// Two clusters in format 7, two routes in format 10, and a route in format 11.
fn log() -> Vec<Entry> {
    vec![
        entry(1, Command::AddCluster(cluster("a"))),
        entry(2, Command::AddCluster(cluster("b"))),
        entry(3, add_route(10, 0)),
        entry(4, add_route(10, 1)),
        entry(5, add_route(11, 2)),
    ]
}

/// The number of routes in the backup for a format. Asserts that a release with this format can read it.
fn routes_in_backup(dir: &Path, format: u8) -> Option<usize> {
    let bytes = fs::read(dir.join(format!("format-{format}.backup"))).ok()?;
    let table = Backup::from_bytes(&bytes).unwrap().table;
    assert!(table.to_bytes()[0] <= format);
    Some(table.routes().len())
}

#[tokio::test]
async fn a_follower_that_catches_up_writes_the_last_table_of_each_format() {
    let dir = tempfile::tempdir().unwrap();
    machine(dir.path()).apply(log()).await.unwrap();
    let routes = [7, 8, 9, 10, 11].map(|format| routes_in_backup(dir.path(), format));
    assert_eq!(routes, [Some(0), Some(0), Some(0), Some(2), None]);
}

#[tokio::test]
async fn a_second_step_from_a_format_replaces_its_backup_and_a_replay_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let mut first = machine(dir.path());
    first.apply(log()).await.unwrap();
    let back = Command::UpdateRoute {
        route: route(2),
        from: settings_in(11, 2),
        to: settings_in(10, 2),
        unmatched: [].into(),
    };
    first.apply([entry(6, back)]).await.unwrap();
    drop(first.get_snapshot_builder().await);
    first.apply([entry(7, add_route(11, 3))]).await.unwrap();
    assert_eq!(routes_in_backup(dir.path(), 10), Some(3));

    drop(first);
    machine(dir.path()).apply(log()).await.unwrap();
    assert_eq!(routes_in_backup(dir.path(), 10), Some(3));
}

#[tokio::test]
async fn a_command_is_not_applied_without_its_backup() {
    let dir = tempfile::tempdir().unwrap();
    let mut machine = machine(dir.path());
    fs::create_dir(dir.path().join("format-10.backup")).unwrap();
    machine.apply(log()).await.unwrap_err();
    assert_eq!(machine.table.read().routes().len(), 2);
}
