//! Checks the controllers: one leader per term, one active leadership at a time, one table per revision.

use std::collections::BTreeMap;

use common::ids::{ControllerEpoch, Revision};
use model::table::{State, invariants};

use crate::site::{Controller, Site};

/// The observations of the controllers so far.
#[derive(Debug, Default)]
pub struct Controllers {
    /// The leader of each term.
    leaders: BTreeMap<u64, String>,
    /// The term of the leadership that started each controller epoch.
    epochs: BTreeMap<ControllerEpoch, u64>,
    /// The greatest known term of each controller.
    terms: BTreeMap<String, u64>,
    /// The hash of the table at each revision.
    tables: BTreeMap<Revision, u64>,
    /// The revision of each controller at its last check.
    looked: BTreeMap<String, Revision>,
    newest: Option<State>,
}

impl Controllers {
    /// Checks all running controllers. Returns whether there is a newer table.
    pub fn look(&mut self, site: &Site) -> bool {
        let (running, known) = (site.running(), self.newest.as_ref().map(State::revision));
        self.look_at_seats(site, &running);
        for (name, controller) in &running {
            self.look_at_terms(site, name, controller);
            self.look_at_table(site, name, controller);
        }
        self.looked.retain(|name, _| running.contains_key(name));
        self.newest.as_ref().map(State::revision) > known
    }

    /// The number of terms with a leader.
    pub fn elections(&self) -> usize {
        self.leaders.len()
    }

    /// The newest table.
    pub fn newest(&self) -> Option<&State> {
        self.newest.as_ref()
    }

    fn look_at_seats(&mut self, site: &Site, running: &BTreeMap<String, Controller>) {
        let seats: Vec<_> =
            running.iter().filter_map(|(name, it)| Some((name, it.current_leader.leading()?))).collect();
        if seats.len() > 1 {
            let who: Vec<String> = seats.iter().map(|(name, seat)| format!("{name} in term {}", seat.term)).collect();
            site.world.violated("R4", "only one controller acts as the leader at a time", who.join(", "));
        }
        for (name, seat) in seats {
            let epoch = seat.handle.state().controller_epoch();
            let term = *self.epochs.entry(epoch).or_insert(seat.term);
            if term != seat.term {
                let found =
                    format!("{name} in term {} acts in epoch {epoch:?}, as the leader of {term} did", seat.term);
                site.world.violated("R5", "each leadership has its own controller epoch", found);
            }
        }
    }

    fn look_at_terms(&mut self, site: &Site, name: &str, controller: &Controller) {
        let (term, _) = controller.raft.position();
        let known = self.terms.entry(name.to_owned()).or_insert(term);
        if term < *known {
            let found = format!("{name} went from term {known} back to {term}");
            site.world.violated("R1", "a term never decreases, not even after a crash", found);
        }
        *known = term;
        if let Some(term) = controller.raft.status().borrow().leads {
            let leader = self.leaders.entry(term).or_insert_with(|| {
                site.world.note(name, format_args!("leads in term {term}"));
                name.to_owned()
            });
            if leader != name {
                site.world.violated("R2", "a term has one leader", format!("{leader} and {name} lead in term {term}"));
            }
        }
    }

    fn look_at_table(&mut self, site: &Site, name: &str, controller: &Controller) {
        let log = controller.raft.log();
        let state = log.read();
        let revision = state.revision();
        // The table gets its fleet id before its first change.
        if revision == Revision::default() || self.looked.insert(name.to_owned(), revision) == Some(revision) {
            return;
        }
        if let Err(violation) = invariants::check(&state) {
            site.world.report(violation);
        }
        let hash = hash(&state);
        if *self.tables.entry(revision).or_insert(hash) != hash {
            let found = format!("{name} has a different table at revision {revision}");
            site.world.violated("R3", "all controllers have the same table at the same revision", found);
        }
        if self.newest.as_ref().is_none_or(|newest| newest.revision() < revision) {
            site.world.note("table", format_args!("revision {revision}, {hash:016x}"));
            self.newest = Some(state.clone());
        }
    }
}

fn hash(state: &State) -> u64 {
    let bytes = state.to_bytes();
    bytes.iter().fold(0xCBF2_9CE4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01B3))
}
