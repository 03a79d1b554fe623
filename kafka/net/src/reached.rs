//! Remembers the listeners that have responded to this process. Their address and protocol are right, so a later
//! failure gets no advice on settings.
//!
//! The memory belongs to the process, because clients are replaced after failures.

use std::collections::BTreeSet;

use parking_lot::Mutex;

/// Further listeners get advice as if they had never responded.
const LISTENERS_MAX: usize = 10_000;

static REACHED: Mutex<BTreeSet<Listener>> = Mutex::new(BTreeSet::new());

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Listener {
    /// `HOST:PORT`
    pub address: String,
    pub has_tls: bool,
}

impl Listener {
    pub fn on_response(self) {
        let mut reached = REACHED.lock();
        if reached.len() < LISTENERS_MAX {
            reached.insert(self);
        }
    }

    pub fn has_responded(&self) -> bool {
        REACHED.lock().contains(self)
    }
}
