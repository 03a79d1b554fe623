//! Which broker is asked for the leaders of partitions, and when. Over a connection of its own.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use common::backoff::Backoff;

use super::connection::{Connection, ConnectionContext};
use super::messages::Versions;
use super::settings::Address;

/// The pause between requests while a leader is missing.
const BACKOFF: Backoff = Backoff::from_millis(20, 1_000);
/// The pause between requests while no leader is missing.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// After so many answers with failed leaders, another broker is asked.
const STALE_RESPONSES_MAX: u32 = 5;

#[derive(Debug)]
pub(super) struct MetadataConnection {
    pub connection: Connection,
    /// Addresses in the order in which they are tried.
    pub addresses: VecDeque<Address>,
    pub is_in_flight: bool,
    /// When the last answer came, and how many in a row have not helped.
    last_response_at: Option<Instant>,
    retries: u32,
    /// How many answers in a row have named failed leaders.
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

    /// When the next request may be sent. `is_leader_missing` tells whether a leader is not known.
    pub(super) fn next_request_at(&self, is_leader_missing: bool) -> Option<Instant> {
        self.last_response_at.map(|last_response_at| {
            last_response_at + if is_leader_missing { BACKOFF.delay(self.retries) } else { REFRESH_INTERVAL }
        })
    }

    /// One broker alone may be cut off from its cluster, and name old leaders.
    pub(super) fn choose_another_broker(&mut self) {
        if self.addresses.len() > 1 && self.last_response_at.take().is_some() {
            self.connection.close();
            self.addresses.rotate_left(1);
        }
    }

    /// Called when this broker was the first to accept the connection.
    pub(super) fn on_opened(&mut self, address: &Address, versions: Versions, now: Instant) {
        let index = self.addresses.iter().position(|other| other == address);
        self.addresses.rotate_left(index.unwrap_or(0));
        self.connection.on_opened(versions, now);
    }

    /// Called when another leader is missing.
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

    /// Called after an answer. It is complete if no leader is missing, and old if it names one that has failed.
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

    /// Called when the connection has ended. The next broker is asked.
    pub(super) fn on_closed(&mut self, context: &ConnectionContext, now: Instant) {
        self.is_in_flight = false;
        self.connection.on_closed(context, now);
        self.addresses.rotate_left(1);
    }
}
