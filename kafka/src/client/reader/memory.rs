//! Counts the bytes that the searches of a reader hold.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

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
