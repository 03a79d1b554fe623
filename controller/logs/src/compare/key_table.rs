//! The last records of the keys of a partition, in bounded memory.
//!
//! A full table is sorted and appended to one anonymous file, as a *run*. Reading merges the runs. Rows have hashes,
//! offsets and timestamps, and never a key or a value.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use common::by_side::BySide;
use common::reason::Side;
use kafka_core::error::{Error, ErrorKind};

use super::filtered::FilterCounts;

/// The memory for the last record of one key on one side.
pub const ROW_BYTES: usize = size_of::<Row>();
const ENCODED_BYTES: usize = 34;

pub struct KeyTable {
    rows: Vec<Row>,
    rows_max: usize,
    spill: Option<Spill>,
    /// What the filter did with the source records that were read.
    pub(super) filtered: FilterCounts,
    /// The next offset of each `Side`.
    pub(super) read_until: BySide<i64>,
    /// The size of the batches before it.
    pub(super) read_bytes: BySide<usize>,
    /// Only a key that differs needs the sources of other routes.
    pub(super) may_differ: bool,
}

/// The last records of a key.
#[derive(Default)]
pub(super) struct Entry {
    pub source: Option<Last>,
    pub target: Option<Last>,
    pub is_at_other_source: bool,
}

/// Of two records of a key, the greater one counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct Last {
    pub offset: i64,
    /// Whether the route copies it, or has written it.
    pub is_copy: bool,
    /// A hash of key, value and headers.
    pub body: u64,
    pub timestamp_ms: i64,
    pub has_append_time: bool,
    pub is_tombstone: bool,
    pub is_foreign: bool,
    pub is_stranded: bool,
    /// Whether the route's filter drops it. The target may then have an earlier value of its key.
    pub is_dropped: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Origin {
    Source = 0,
    Target = 1,
    OtherSource = 2,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Row {
    hash: u64,
    origin: Origin,
    last: Last,
}

struct Spill {
    directory: PathBuf,
    file: Option<File>,
    /// Positions in the file.
    runs: Vec<Range<u64>>,
}

struct RunReader {
    unread: Range<u64>,
    /// In reverse order.
    rows: Vec<Row>,
}

impl KeyTable {
    /// Beyond this memory, it fails with `BudgetExhausted`.
    pub fn in_memory(bytes_max: usize) -> Self {
        Self {
            rows: Vec::new(),
            rows_max: (bytes_max / ROW_BYTES).max(1),
            spill: None,
            filtered: FilterCounts::default(),
            read_until: BySide::default(),
            read_bytes: BySide::default(),
            may_differ: true,
        }
    }

    /// Beyond this memory, it opens a file in the directory.
    pub fn spilling(bytes_max: usize, directory: PathBuf) -> Self {
        Self { spill: Some(Spill { directory, file: None, runs: Vec::new() }), ..Self::in_memory(bytes_max) }
    }

    /// How many entries fit into the same memory, in a tree whose nodes are half full.
    pub(super) fn entries_max(&self) -> usize {
        self.rows_max * ROW_BYTES / (2 * size_of::<(u64, Entry)>())
    }

    pub(super) fn push(&mut self, hash: u64, origin: Origin, last: Last) {
        self.rows.push(Row { hash, origin, last });
    }

    /// Call it after each batch.
    pub(super) fn make_room(&mut self) -> Result<(), Error> {
        if self.rows.len() < self.rows_max {
            return Ok(());
        }
        self.compact();
        // With less room, sorting would repeat too often.
        if self.rows.len() <= self.rows_max / 4 * 3 {
            return Ok(());
        }
        let Some(spill) = &mut self.spill else {
            return Err(Error::new(ErrorKind::BudgetExhausted, "the keys do not fit into memory"));
        };
        spill.append(&self.rows).map_err(|error| spill.error(&error))?;
        self.rows.clear();
        Ok(())
    }

    /// Visits each key once, with its hash.
    pub(super) fn each_entry(&mut self, mut visit: impl FnMut(u64, Entry)) -> Result<(), Error> {
        self.compact();
        let mut current: Option<(u64, Entry)> = None;
        let add = |row: Row| {
            if let Some((hash, entry)) = current.take_if(|(hash, _)| *hash != row.hash) {
                visit(hash, entry);
            }
            current.get_or_insert_with(|| (row.hash, Entry::default())).1.set(row.origin, row.last);
        };
        match &mut self.spill {
            Some(spill) if spill.file.is_some() => {
                spill.append(&self.rows).map_err(|error| spill.error(&error))?;
                self.rows = Vec::new();
                spill.merge(self.rows_max, add).map_err(|error| spill.error(&error))?;
            }
            _ => self.rows.iter().copied().for_each(add),
        }
        if let Some((hash, entry)) = current {
            visit(hash, entry);
        }
        Ok(())
    }

    /// Sorts the rows, and keeps the last one of each key and origin.
    fn compact(&mut self) {
        self.rows.sort_unstable_by_key(|row| (row.hash, row.origin, Reverse(row.last)));
        self.rows.dedup_by_key(|row| (row.hash, row.origin));
    }
}

impl Spill {
    fn append(&mut self, rows: &[Row]) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile_in(&self.directory)?),
        };
        let mut writer = BufWriter::new(file);
        for row in rows {
            writer.write_all(&row.encode())?;
        }
        let start = self.runs.last().map_or(0, |run| run.end);
        self.runs.push(start..start + (rows.len() * ENCODED_BYTES) as u64);
        writer.flush()
    }

    /// Visits all rows in the order of their hashes.
    fn merge(&self, rows_max: usize, mut visit: impl FnMut(Row)) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        let rows_per_run = rows_max.div_ceil(self.runs.len());
        let mut readers =
            Vec::from_iter(self.runs.iter().map(|run| RunReader { unread: run.clone(), rows: Vec::new() }));
        let mut heads = BinaryHeap::new();
        for (index, reader) in readers.iter_mut().enumerate() {
            heads.extend(reader.next_row(file, rows_per_run)?.map(|row| Reverse((row, index))));
        }
        while let Some(Reverse((row, index))) = heads.pop() {
            visit(row);
            if let Some(next) = readers[index].next_row(file, rows_per_run)? {
                heads.push(Reverse((next, index)));
            }
        }
        Ok(())
    }

    fn error(&self, error: &io::Error) -> Error {
        let directory = self.directory.display();
        let remedy =
            format!("set TMPDIR to a directory with {ENCODED_BYTES} free bytes for each record of both clusters");
        Error::new(ErrorKind::Other, format!("keeping hashes of keys in a file in {directory}: {error}; {remedy}"))
    }
}

impl RunReader {
    fn next_row(&mut self, file: &File, rows_max: usize) -> io::Result<Option<Row>> {
        if self.rows.is_empty() {
            let length = (self.unread.end - self.unread.start).min((rows_max * ENCODED_BYTES) as u64);
            let mut bytes = vec![0_u8; length as usize];
            file.read_exact_at(&mut bytes, self.unread.start)?;
            self.unread.start += length;
            self.rows.extend(bytes.as_chunks::<ENCODED_BYTES>().0.iter().rev().map(Row::decode));
        }
        Ok(self.rows.pop())
    }
}

impl Row {
    fn encode(&self) -> [u8; ENCODED_BYTES] {
        let last = self.last;
        let flags =
            [last.is_copy, last.has_append_time, last.is_tombstone, last.is_foreign, last.is_stranded, last.is_dropped];
        let mut bytes = [0_u8; ENCODED_BYTES];
        bytes[..8].copy_from_slice(&self.hash.to_le_bytes());
        bytes[8..16].copy_from_slice(&last.offset.to_le_bytes());
        bytes[16..24].copy_from_slice(&last.body.to_le_bytes());
        bytes[24..32].copy_from_slice(&last.timestamp_ms.to_le_bytes());
        bytes[32] = self.origin as u8;
        bytes[33] = flags.into_iter().rfold(0_u8, |bits, flag| (bits << 1) | u8::from(flag));
        bytes
    }

    fn decode(bytes: &[u8; ENCODED_BYTES]) -> Self {
        let words = bytes.as_chunks::<8>().0;
        let flag = |bit: u8| (bytes[33] >> bit) & 1 == 1;
        let origin = match bytes[32] {
            0 => Origin::Source,
            1 => Origin::Target,
            _ => Origin::OtherSource,
        };
        let last = Last {
            offset: i64::from_le_bytes(words[1]),
            body: u64::from_le_bytes(words[2]),
            timestamp_ms: i64::from_le_bytes(words[3]),
            is_copy: flag(0),
            has_append_time: flag(1),
            is_tombstone: flag(2),
            is_foreign: flag(3),
            is_stranded: flag(4),
            is_dropped: flag(5),
        };
        Self { hash: u64::from_le_bytes(words[0]), origin, last }
    }
}

impl Entry {
    pub fn set(&mut self, origin: Origin, last: Last) {
        match origin {
            Origin::Source => self.source = self.source.max(Some(last)),
            Origin::Target => self.target = self.target.max(Some(last)),
            Origin::OtherSource => self.is_at_other_source = true,
        }
    }

    pub fn side_mut(&mut self, side: Side) -> &mut Option<Last> {
        if side == Side::Source { &mut self.source } else { &mut self.target }
    }
}

impl From<Side> for Origin {
    fn from(side: Side) -> Self {
        if side == Side::Source { Self::Source } else { Self::Target }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(mut table: KeyTable, keys: u64) -> Result<(), Error> {
        (0..100_u64).try_for_each(|record| {
            table.push(record % keys, Origin::Source, Last::default());
            table.make_room()
        })
    }

    #[test]
    fn only_distinct_keys_exhaust_the_memory() {
        assert_eq!(fill(KeyTable::in_memory(8 * ROW_BYTES), 6), Ok(()));
        assert_eq!(fill(KeyTable::in_memory(8 * ROW_BYTES), 9).unwrap_err().kind, ErrorKind::BudgetExhausted);
    }

    #[test]
    fn an_unusable_directory_is_named_with_the_remedy() {
        let parent = tempfile::tempdir().unwrap();
        let error = fill(KeyTable::spilling(1, parent.path().join("absent")), 9).unwrap_err();
        assert!(error.text.contains("absent") && error.text.contains("TMPDIR"), "{error}");
    }

    #[test]
    fn each_field_survives_the_file() {
        for bit in 0..6_u8 {
            let mut bytes: [u8; ENCODED_BYTES] = std::array::from_fn(|index| index as u8);
            bytes[32] = bit % 3;
            bytes[33] = 1 << bit;
            assert_eq!(Row::decode(&bytes).encode(), bytes);
        }
    }
}
