//! A consuming client that lends its current record.

use std::mem;
use std::time::Duration;

use super::client::Client;
use super::code::Code;
use super::event::{Happened, Trouble};
use super::fetched::{Fetched, HeaderList, TopicKey};
use crate::client::record::Record;

/// A consumer that keeps its current record until the next poll.
#[derive(Debug)]
pub struct Reader {
    /// Belongs to `client`. Declared before it, so it is dropped first.
    current: Option<Fetched<'static>>,
    headers: HeaderList,
    client: Client,
}

/// The result of a poll.
#[derive(Debug)]
pub enum Polled {
    /// A record, which is now the current one.
    Record {
        topic: TopicKey,
        partition: i32,
        offset: i64,
        /// `NONE` for a valid record.
        code: Code,
    },
    /// An error, or the end of a partition.
    Trouble(Box<Trouble>),
    /// Another event, which can be ignored.
    Other,
}

impl Reader {
    pub fn new(client: Client) -> Self {
        Self { current: None, headers: HeaderList::default(), client }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Drops the current record and waits for the next event.
    #[inline]
    pub fn poll(&mut self, wait: Duration) -> Option<Polled> {
        self.headers.clear();
        self.current = None;
        Some(match self.client.poll(wait)?.happened() {
            Happened::Fetched(fetched) => {
                let (topic, partition) = fetched.origin();
                let (offset, code) = (fetched.offset(), fetched.code());
                // SAFETY: only the lifetime changes. The client that the record must not outlive is this value's own:
                // it is dropped after `current`, never replaced, and `current` is lent with `self` borrowed only.
                self.current = Some(unsafe { mem::transmute::<Fetched<'_>, Fetched<'static>>(fetched) });
                Polled::Record { topic, partition, offset, code }
            }
            Happened::Trouble(trouble) => Polled::Trouble(trouble),
            _ => Polled::Other,
        })
    }

    /// The name of the current record's topic.
    pub fn topic(&self) -> Option<String> {
        Some(self.current.as_ref()?.topic())
    }

    #[inline]
    pub fn record(&mut self) -> Option<Record<'_>> {
        Some(self.current.as_ref()?.record(&mut self.headers))
    }
}
