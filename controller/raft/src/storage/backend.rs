//! The storage below a data directory: two ordered maps and a few small files. `disk`, `snapshot_file` and `store_id`
//! define the content.

use std::fmt::Debug;
use std::io;
use std::ops::RangeInclusive;

use common::blocking::{self, Blocking};

/// An ordered map of byte strings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Tree {
    Log,
    /// Values about the log, such as the vote.
    Meta,
}

pub type Pair = (Vec<u8>, Vec<u8>);

/// The pairs of a range, in order.
pub type Pairs<'a> = Box<dyn DoubleEndedIterator<Item = io::Result<Pair>> + 'a>;

/// Access to the storage. All functions block: call them through `access`.
pub trait Storage: Blocking + Debug + 'static {
    fn get(&self, tree: Tree, key: &[u8]) -> io::Result<Option<Vec<u8>>>;

    fn range(&self, tree: Tree, range: RangeInclusive<&[u8]>) -> Pairs<'_>;

    /// Sets or removes (`None`) values of keys, all or none. Writes become durable in order, at the latest with the
    /// next `sync`.
    fn write(&self, tree: Tree, changes: Vec<(Vec<u8>, Option<Vec<u8>>)>) -> io::Result<()>;

    /// Makes all previous writes durable.
    fn sync(&self) -> io::Result<()>;

    /// The content of a file, if it exists.
    fn read_file(&self, name: &str) -> io::Result<Option<Vec<u8>>>;

    /// Replaces a file atomically and durably.
    fn replace_file(&self, name: &str, parts: &[&[u8]]) -> io::Result<()>;

    /// The free space in bytes, if known.
    fn room(&self) -> Option<u64> {
        None
    }
}

/// Runs an access where it may block.
pub(crate) async fn access<T: Send + 'static>(
    storage: &dyn Storage,
    access: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    blocking::call(storage, access).await.map_err(io::Error::other).flatten()
}
