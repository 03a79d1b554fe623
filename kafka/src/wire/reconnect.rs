//! A connection to one broker that is opened when it is needed, and again after a pause when it has failed.

use std::time::{Duration, Instant};

use bytes::Bytes;

use super::Opener;
use super::connection::Connection;
use super::link::unreachable;
use super::messages::{self, Frame, Versioned, Versions};
use super::settings::Address;
use crate::error::Error;
use crate::throttle;

/// A connection that is opened when it is needed.
#[derive(Debug, Default)]
pub(super) struct Reconnecting {
    connection: Option<Connection>,
    /// What the broker supports. Known while the connection accepts requests.
    pub versions: Option<Versions>,
    correlation: i32,
    /// How many attempts have failed since the last answer, and when the next one may follow.
    failures: u32,
    retry_at: Option<Instant>,
    /// When the broker last answered on this connection.
    heard: Option<Instant>,
    /// The end of the last pause that the broker has announced.
    pub throttled_until: Option<Instant>,
}

impl Reconnecting {
    /// Starts to connect to one of the addresses if the connection is closed. Returns whether it accepts requests, or when the
    /// next attempt is due.
    pub(super) fn open(
        &mut self,
        addresses: &[Address],
        numbers: &mut u64,
        opener: &Opener,
        now: Instant,
    ) -> Result<bool, Instant> {
        if self.connection.is_none() {
            if let Some(retry_at) = self.retry_at.filter(|retry_at| *retry_at > now) {
                return Err(retry_at);
            }
            *numbers += 1;
            self.connection = Some(Connection::open(addresses.to_vec(), *numbers, opener));
        }
        Ok(self.versions.is_some())
    }

    pub(super) fn opened(&mut self, versions: Versions, now: Instant) {
        (self.versions, self.heard) = (Some(versions), Some(now));
    }

    pub(super) fn is(&self, number: u64) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.number == number)
    }

    /// The version in which requests of this kind are sent.
    pub(super) fn version<R: Versioned>(&self) -> Result<i16, Error> {
        self.versions.as_ref().ok_or_else(|| unreachable("the connection is not open"))?.of::<R>()
    }

    /// Sends a request that the broker may answer after this wait. Returns its correlation id.
    pub(super) fn ask<R: Versioned>(&mut self, request: &R, wait: Duration, opener: &Opener) -> Result<i32, Error> {
        let version = self.version::<R>()?;
        self.send(wait, |correlation| messages::request(request, version, correlation, &opener.settings.client_id))
    }

    /// The same for a request that is written for its correlation id.
    pub(super) fn send(
        &mut self,
        wait: Duration,
        frame: impl FnOnce(i32) -> Result<Frame, Error>,
    ) -> Result<i32, Error> {
        self.correlation = self.correlation.wrapping_add(1);
        let frame = frame(self.correlation)?;
        self.connection.as_ref().expect("requests follow `open`").send(self.correlation, frame, wait);
        Ok(self.correlation)
    }

    /// Reads the answer to a request of this kind.
    pub(super) fn answer<R: Versioned>(&self, bytes: Bytes) -> Result<R::Response, String> {
        messages::answer::<R>(bytes, self.version::<R>().map_err(|error| error.text)?)
    }

    /// Ends the connection. The next one is opened without a pause.
    pub(super) fn close(&mut self) {
        (self.connection, self.versions, self.heard) = (None, None, None);
    }

    /// Ends the connection if it was not used for long. No request may be open.
    pub(super) fn close_if_idle(&mut self, opener: &Opener, now: Instant) {
        if self.heard.is_some_and(|heard| now.duration_since(heard) >= opener.settings.idle_max) {
            self.close();
        }
    }

    /// Called when the connection has failed.
    pub(super) fn closed(&mut self, opener: &Opener, now: Instant) {
        let (first, longest) = opener.settings.reconnect;
        self.close();
        self.retry_at = Some(now + first.saturating_mul(1 << self.failures.min(16)).min(longest));
        self.failures += 1;
    }

    /// Takes in the `throttle_time_ms` of an answer. Returns the pause.
    pub(super) fn throttle(&mut self, time_ms: i32, now: Instant) -> Option<Duration> {
        let pause = throttle::pause(time_ms)?;
        self.throttled_until = Some(now + pause);
        self.connection.as_ref()?.throttle(pause);
        Some(pause)
    }

    pub(super) fn answered(&mut self, now: Instant) {
        (self.failures, self.retry_at, self.heard) = (0, None, Some(now));
    }
}
