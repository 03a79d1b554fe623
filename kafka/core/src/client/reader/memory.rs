//! Counts the bytes that the searches of a reader hold, and divides memory among readers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

/// Memory that the runs of several readers divide equally. No run waits for another one, so a lost cluster blocks
/// nobody. A run that holds more than its part continues only its oldest search.
pub struct SharedMemory {
    bytes: usize,
    runs: AtomicUsize,
}

impl SharedMemory {
    pub const fn new(bytes: usize) -> Self {
        Self { bytes, runs: AtomicUsize::new(0) }
    }

    pub(super) fn start_run(&self) -> RunGuard<'_> {
        self.runs.fetch_add(1, Ordering::Relaxed);
        RunGuard(self)
    }

    pub(super) fn bytes_per_run(&self) -> usize {
        self.bytes / self.runs.load(Ordering::Relaxed).max(1)
    }
}

/// A run has a part of the memory until this is dropped.
pub(super) struct RunGuard<'a>(&'a SharedMemory);

impl Drop for RunGuard<'_> {
    fn drop(&mut self) {
        self.0.runs.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Default)]
pub(super) struct HeldMemory(Arc<AtomicUsize>);

impl HeldMemory {
    pub fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub fn hold(&self, bytes: usize) -> MemoryGuard {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        MemoryGuard { total: self.0.clone(), bytes }
    }

    /// Copies one partition's batches, so that they do not keep the whole response alive. The copy counts until its
    /// last slice is dropped.
    pub fn copy(&self, batches: &[u8]) -> Bytes {
        Bytes::from_owner(CountedBytes { bytes: batches.to_vec(), _guard: self.hold(batches.len()) })
    }
}

/// Bytes that count as held until this is dropped. The default belongs to no reader.
#[derive(Debug, Default)]
#[must_use = "the bytes count only while the guard lives"]
pub struct MemoryGuard {
    total: Arc<AtomicUsize>,
    bytes: usize,
}

impl MemoryGuard {
    pub fn resize(&mut self, bytes: usize) {
        self.total.fetch_add(bytes, Ordering::Relaxed);
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
        self.bytes = bytes;
    }
}

impl Drop for MemoryGuard {
    fn drop(&mut self) {
        self.resize(0);
    }
}

struct CountedBytes {
    bytes: Vec<u8>,
    _guard: MemoryGuard,
}

impl AsRef<[u8]> for CountedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
