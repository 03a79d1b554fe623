//! The records of applications. The id of a record, such as `west-17`, names the cluster that it was written to. Its key, value
//! and headers follow from the id.

use super::Side;
use crate::contents::Record;
use crate::journal::Journal;
use crate::produce::NewRecord;

pub(super) fn new_ids(journal: &Journal<String, String>, origin: Side, count: usize) -> Vec<String> {
    journal.new_numbers(count).map(|number| format!("{origin}-{number}")).collect()
}

/// Records for the partitions in turn.
pub(super) fn records(ids: &[String], partitions: i32) -> Vec<NewRecord> {
    ids.iter().zip((0..partitions).cycle()).map(|(id, partition)| record(id, partition)).collect()
}

fn record(id: &str, partition: i32) -> NewRecord {
    let headers = vec![("trace".to_owned(), Some(id.into())), ("trace".to_owned(), None)];
    NewRecord { headers, ..NewRecord::new(partition, id, id) }
}

/// # Panics
/// If the record has changed.
pub(super) fn id_of(found: &Record) -> String {
    let id = String::from_utf8_lossy(found.value.as_deref().unwrap_or_default()).into_owned();
    let written = record(&id, found.partition);
    assert!(found.key == written.key && found.headers == written.headers, "record {id} has changed: {found:?}");
    id
}
