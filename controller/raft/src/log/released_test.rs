//! Replays the logs that earlier releases have left. Controllers have their snapshots at different indexes, so each must
//! arrive at the table that the release itself has built.

use std::fs;
use std::path::{Path, PathBuf};

use model::table::fixtures::envelope;
use model::table::stored::NEWEST;
use model::table::{Command, Envelope, State};
use openraft::EntryPayload;

use crate::backup::Backup;
use crate::storage::data_dir::DataDir;

/// Release 0.5.0, with format 16.
const FORMAT_16: &str = "c43455d";
/// Release 0.6.0, with format 17. Its log has a switch and a switch back.
const FORMAT_17: &str = "7066d6c";

/// What one controller of a release has written.
struct Released {
    snapshot: State,
    /// The commands after the snapshot.
    log: Vec<Envelope>,
    /// The table at a later revision than the snapshot.
    backup: State,
}

impl Released {
    fn read(release: &str) -> Self {
        let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../cli/tests/commands/released").join(release);
        // Opening a directory writes to it.
        let copy = tempfile::tempdir().unwrap();
        fs::create_dir(copy.path().join("log")).unwrap();
        for file in ["log/conf", "log/db", "store", "syncs", "table.snapshot"].map(PathBuf::from) {
            fs::copy(from.join("data").join(&file), copy.path().join(&file)).unwrap();
        }
        let DataDir { disk, held, .. } = DataDir::open(copy.path(), 1).unwrap();
        let (meta, snapshot) = held.unwrap();
        let entries = disk.entries(meta.last_log_id.unwrap().index + 1..=u64::MAX, usize::MAX).unwrap();
        let log = entries.into_iter().flat_map(|entry| match entry.payload {
            EntryPayload::Normal(batch) => batch.envelopes,
            EntryPayload::Blank | EntryPayload::Membership(_) => Vec::new(),
        });
        Self {
            snapshot: State::from_bytes(&snapshot).unwrap(),
            log: log.collect(),
            backup: Backup::from_bytes(&fs::read(from.join("fleet.backup")).unwrap()).unwrap().table,
        }
    }
}

fn apply(table: &mut State, envelope: &Envelope) {
    // A log also has the commands that were refused.
    let _either = table.apply(table.revision().next(), envelope.clone());
}

/// Prints only the first difference, because a table has thousands of lines.
#[track_caller]
fn assert_same(replayed: &State, stored: &State, ignored_field: Option<&str>) {
    if replayed == stored {
        return;
    }
    let [revision, format] = [replayed.revision().0, replayed.enabled_format().into()];
    let (replayed, stored) = (format!("{replayed:#?}"), format!("{stored:#?}"));
    let is_ignored = |line: &str| ignored_field.is_some_and(|field| line.trim_start().starts_with(field));
    let differs = |(one, other): &(&str, &str)| one != other && !(is_ignored(one) && is_ignored(other));
    let first = replayed.lines().zip(stored.lines()).find(differs);
    assert!(ignored_field.is_some() && first.is_none(), "at revision {revision} in format {format}: {first:?}");
}

/// One controller replays the whole log. The other starts from the table in the backup, as from a later snapshot.
fn assert_replay_agrees(
    Released { snapshot: mut replayed, log, backup: mut stored }: Released,
    ignored_field: Option<&str>,
) {
    assert!(replayed.revision() < stored.revision(), "the backup must be younger than the snapshot");
    let mut log = log.iter();
    while replayed.revision() < stored.revision() {
        apply(&mut replayed, log.next().expect("the log reaches the backup"));
    }
    assert_same(&replayed, &stored, ignored_field);

    let upgrade = [Command::EnableFormat { format: NEWEST }, Command::BeginLeadership].map(envelope);
    for envelope in log.chain(&upgrade) {
        apply(&mut replayed, envelope);
        apply(&mut stored, envelope);
        stored = State::from_bytes(&stored.to_bytes()).unwrap();
        assert_same(&replayed, &stored, ignored_field);
    }
    assert!(replayed.has_newest_format());
}

#[test]
fn a_log_of_format_17_gives_the_table_of_its_release_before_and_after_an_upgrade() {
    let released = Released::read(FORMAT_17);
    let since = released.snapshot.revision();
    assert!(released.backup.routes().values().any(|route| route.last_switch > since), "no switch is replayed");
    assert_replay_agrees(released, None);
}

#[test]
fn a_log_of_format_16_gives_the_table_of_its_release_before_and_after_an_upgrade() {
    // That release has computed other fingerprints of requests. So they are compared only from format 17 on.
    assert_replay_agrees(Released::read(FORMAT_16), Some("fingerprint:"));
}
