//! Writes files atomically: after a power failure, a file is either complete or absent.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The path of the temporary file.
fn temporary(path: &Path) -> PathBuf {
    path.with_extension("tmp")
}

/// Replaces a file atomically.
pub(crate) fn replace(path: &Path, parts: &[&[u8]]) -> io::Result<()> {
    let temporary = temporary(path);
    let mut file = File::create(&temporary)?;
    for part in parts {
        file.write_all(part)?;
    }
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_dir(path.parent().expect("a file has a directory"))
}

/// Reads a file, if it exists, and removes the temporary file of an interrupted `replace`.
pub(crate) fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    unless_absent(fs::remove_file(temporary(path)))?;
    unless_absent(fs::read(path))
}

fn unless_absent<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Syncs a directory, which makes the names in it durable.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}
