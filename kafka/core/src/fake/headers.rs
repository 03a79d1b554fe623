//! Headers with a static lifetime, so that a source can lend them together with its record.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::client::record::Header;

type Owned = Vec<(Vec<u8>, Option<Vec<u8>>)>;

static KEPT: Mutex<BTreeMap<Owned, &'static [Header<'static>]>> = Mutex::new(BTreeMap::new());

/// Returns the same headers with a static lifetime. A source that owned the bytes and the slices into them would borrow
/// from itself. Tests use few different headers, so storing each combination once is cheap.
pub(super) fn keep(headers: &[Header<'_>]) -> &'static [Header<'static>] {
    if headers.is_empty() {
        return &[];
    }
    let owned: Owned = headers.iter().map(|header| (header.name.to_vec(), header.value.map(<[u8]>::to_vec))).collect();
    let mut kept = KEPT.lock();
    kept.entry(owned).or_insert_with(|| {
        let bytes = |bytes: &[u8]| -> &'static [u8] { Box::leak(bytes.into()) };
        headers
            .iter()
            .map(|header| Header { name: bytes(header.name), value: header.value.map(bytes) })
            .collect::<Vec<_>>()
            .leak()
    })
}
