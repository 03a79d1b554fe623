//! The dedicated connection for Metadata requests. It decides which broker gets them, and when.
//!
//! A partition leader has *failed* if it has rejected a request of this client, or the connection to it was lost. A
//! response that still names it with the same leader epoch counts as *stale*.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use common::backoff::Backoff;

use super::connection::{Connection, ConnectionContext};
use super::messages::Versions;
use super::settings::Address;

/// The backoff between requests while the leader of a partition is unknown.
const BACKOFF: Backoff = Backoff::from_millis(20, 1_000);
/// The interval between requests while all leaders are known.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// After this many stale responses in a row, the client switches to another broker.
const STALE_RESPONSES_MAX: u32 = 5;

#[derive(Debug)]
pub(super) struct MetadataConnection {
    pub connection: Connection,
    /// Addresses in the order in which they are tried.
    pub addresses: VecDeque<Address>,
    pub is_in_flight: bool,
    /// When the last response arrived.
    last_response_at: Option<Instant>,
    /// How many responses in a row were incomplete or stale.
    retries: u32,
    /// How many responses in a row were stale, that is, named a leader that has failed.
    stale_responses: u32,
}

impl MetadataConnection {
    pub(super) fn new(bootstrap: &[Address]) -> Self {
        let addresses = bootstrap.iter().cloned().collect();
        Self {
            connection: Connection::default(),
            addresses,
            is_in_flight: false,
            last_response_at: None,
            retries: 0,
            stale_responses: 0,
        }
    }

    /// The earliest time for the next request. `None` means at once.
    pub(super) fn next_request_at(&self, is_leader_missing: bool) -> Option<Instant> {
        self.last_response_at.map(|last_response_at| {
            last_response_at + if is_leader_missing { BACKOFF.delay(self.retries) } else { REFRESH_INTERVAL }
        })
    }

    /// Switches to the next broker, because a broker that is partitioned from its cluster returns stale leaders.
    pub(super) fn choose_another_broker(&mut self) {
        if self.addresses.len() > 1 && self.last_response_at.is_some() {
            self.last_response_at = None;
            self.connection.close();
            self.addresses.rotate_left(1);
        }
    }

    /// Handles an established connection, and moves its address to the front.
    pub(super) fn on_opened(&mut self, address: &Address, versions: Versions, now: Instant) {
        let index = self.addresses.iter().position(|other| other == address);
        self.addresses.rotate_left(index.unwrap_or(0));
        self.connection.on_opened(versions, now);
    }

    /// Resets the backoff, because one more partition needs a leader.
    pub(super) fn reset_backoff(&mut self) {
        self.retries = 0;
    }

    /// Sets the addresses, and keeps the order of the known ones. Brokers that left the cluster are forgotten.
    pub(super) fn set_addresses(&mut self, addresses: Vec<Address>) {
        self.addresses.retain(|other| addresses.contains(other));
        for address in addresses {
            if !self.addresses.contains(&address) {
                self.addresses.push_back(address);
            }
        }
    }

    /// Handles a response. It is complete if no leader is missing, and stale if it names a leader that has failed.
    pub(super) fn on_response(&mut self, is_complete: bool, is_stale: bool, context: &ConnectionContext, now: Instant) {
        self.is_in_flight = false;
        self.last_response_at = Some(now);
        self.connection.on_response(now);
        self.retries = if is_complete && !is_stale { 0 } else { self.retries.saturating_add(1) };
        self.stale_responses = if is_stale { self.stale_responses + 1 } else { 0 };
        if self.stale_responses >= STALE_RESPONSES_MAX {
            self.stale_responses = 0;
            self.on_closed(context, now);
        }
    }

    /// Handles the end of the connection. The next request goes to the next broker.
    pub(super) fn on_closed(&mut self, context: &ConnectionContext, now: Instant) {
        self.is_in_flight = false;
        self.connection.on_closed(context, now);
        self.addresses.rotate_left(1);
    }
}
