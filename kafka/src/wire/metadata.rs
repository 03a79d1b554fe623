//! Which broker is asked for the leaders of partitions, and when. Over a connection of its own.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use common::backoff::Backoff;

use super::connection::{Connection, Opener};
use super::messages::Versions;
use super::settings::Address;

/// The pause between requests while a leader is missing.
const BACKOFF: Backoff = Backoff::from_millis(20, 1_000);
/// The pause between requests while no leader is missing.
const REFRESH: Duration = Duration::from_secs(30);
/// After so many answers with failed leaders, another broker is asked.
const OLD_MAX: u32 = 5;

#[derive(Debug)]
pub(super) struct Metadata {
    pub connection: Connection,
    /// Addresses in the order in which they are tried.
    pub addresses: VecDeque<Address>,
    pub is_asked: bool,
    /// When the last answer came, and how many in a row have not helped.
    answered: Option<Instant>,
    retries: u32,
    /// How many answers in a row have named failed leaders.
    old: u32,
}

impl Metadata {
    pub(super) fn new(bootstrap: &[Address]) -> Self {
        let addresses = bootstrap.iter().cloned().collect();
        Self { connection: Connection::default(), addresses, is_asked: false, answered: None, retries: 0, old: 0 }
    }

    /// When the next request may be sent. `is_missing` tells whether a leader is not known.
    pub(super) fn due(&self, is_missing: bool) -> Option<Instant> {
        self.answered.map(|answered| answered + if is_missing { BACKOFF.delay(self.retries) } else { REFRESH })
    }

    /// One broker alone may be cut off from its cluster, and name old leaders.
    pub(super) fn choose_another_broker(&mut self) {
        if self.addresses.len() > 1 && self.answered.take().is_some() {
            self.connection.close();
            self.addresses.rotate_left(1);
        }
    }

    /// Called when this broker was the first to accept the connection.
    pub(super) fn opened(&mut self, address: &Address, versions: Versions, now: Instant) {
        let at = self.addresses.iter().position(|known| known == address);
        self.addresses.rotate_left(at.unwrap_or(0));
        self.connection.opened(versions, now);
    }

    /// Called when another leader is missing.
    pub(super) fn hurry(&mut self) {
        self.retries = 0;
    }

    /// Sets the addresses, and keeps the order of the known ones. Brokers that left the cluster are forgotten.
    pub(super) fn set_addresses(&mut self, addresses: Vec<Address>) {
        self.addresses.retain(|known| addresses.contains(known));
        for address in addresses {
            if !self.addresses.contains(&address) {
                self.addresses.push_back(address);
            }
        }
    }

    /// Called after an answer. It is complete if no leader is missing, and old if it names one that has failed.
    pub(super) fn answered(&mut self, is_complete: bool, is_old: bool, opener: &Opener, now: Instant) {
        self.is_asked = false;
        self.answered = Some(now);
        self.connection.answered(now);
        self.retries = if is_complete && !is_old { 0 } else { self.retries.saturating_add(1) };
        self.old = if is_old { self.old + 1 } else { 0 };
        if self.old >= OLD_MAX {
            self.old = 0;
            self.closed(opener, now);
        }
    }

    /// Called when the connection has ended. The next broker is asked.
    pub(super) fn closed(&mut self, opener: &Opener, now: Instant) {
        self.is_asked = false;
        self.connection.closed(opener, now);
        self.addresses.rotate_left(1);
    }
}
