//! The event history for operators. Each kind has its own limit, so many moves never displace a data gap.

use std::collections::{BTreeMap, VecDeque};

use crate::table::types::event::{Event, EventKind, NewEvent, Stamp};

/// The oldest events beyond this limit are deleted.
pub const EVENTS_PER_KIND_MAX: usize = 2_000;

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Events {
    pub(in crate::table) by_kind: BTreeMap<EventKind, VecDeque<Event>>,
}

impl Events {
    /// Records an event and deletes the oldest ones of its kind beyond the limit.
    pub fn record(&mut self, stamp: &Stamp, event: NewEvent) {
        let kept = self.by_kind.entry(event.kind).or_default();
        let Stamp { revision, time_ms, actor } = stamp.clone();
        kept.push_back(Event { revision, time_ms, actor, event });
        while kept.len() > EVENTS_PER_KIND_MAX {
            kept.pop_front();
        }
    }

    /// Adds a stored event as the newest of its kind.
    pub(in crate::table) fn load(&mut self, event: Event) {
        self.by_kind.entry(event.event.kind).or_default().push_back(event);
    }

    /// All events, oldest first.
    pub fn list(&self) -> Vec<&Event> {
        let mut all: Vec<&Event> = self.by_kind.values().flatten().collect();
        all.sort_by_key(|event| event.revision);
        all
    }

    /// The number of events of the most frequent kind.
    pub fn longest(&self) -> usize {
        self.by_kind.values().map(VecDeque::len).max().unwrap_or(0)
    }
}
