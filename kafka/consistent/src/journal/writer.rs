//! Appends messages to the journal. It does no I/O: it returns batches to send, and takes their results.

use std::collections::VecDeque;

use bytes::Bytes;
use kafka_core::batch::{Builder, Codec, RawRecord, SequencedBatch, body};
use kafka_core::client::batches::Written;
use kafka_core::error::{Error, ErrorKind};
use kafka_core::record::Record;
use prost::Message;

use super::format::{Kind, Part};

/// Half of Kafka's default for `max.message.bytes`.
const PART_BYTES_MAX: usize = 512 << 10;
/// These are 8 MiB, which fill a link of 50 ms.
const IN_FLIGHT_MAX: i64 = 16;

/// After any failure it is useless, because its later parts would land at other offsets.
#[derive(Debug)]
pub struct Writer {
    unsent: VecDeque<Part>,
    /// The offsets of the next part to acknowledge, to send, and to append.
    acked: i64,
    sent: i64,
    end: i64,
}

impl Writer {
    pub fn at(end: i64) -> Self {
        Self { unsent: VecDeque::new(), acked: end, sent: end, end }
    }

    /// Where the next message begins.
    pub fn end(&self) -> i64 {
        self.end
    }

    /// Whether all messages have landed.
    pub fn is_idle(&self) -> bool {
        self.acked == self.end
    }

    pub fn append(&mut self, kind: Kind, message: Vec<u8>) {
        let mut message = Bytes::from(message);
        let count = message.len().div_ceil(PART_BYTES_MAX).max(1) as u32;
        for index in 0..count {
            let bytes = message.split_to(message.len().min(PART_BYTES_MAX));
            self.unsent.push_back(Part { offset: self.end, kind: kind.into(), index, count, bytes });
            self.end += 1;
        }
    }

    pub fn next_batch(&mut self, now_ms: i64) -> Option<SequencedBatch> {
        if self.sent - self.acked >= IN_FLIGHT_MAX {
            return None;
        }
        let value = self.unsent.pop_front()?.encode_to_vec();
        self.sent += 1;
        let record =
            Record { offset: 0, leader_epoch: None, timestamp_ms: None, key: None, value: Some(&value), headers: &[] };
        let mut builder = Builder::new(Codec::None);
        builder.reserve(value.len() + 128);
        builder.push(&RawRecord { offset: 0, timestamp_ms: now_ms, body: &body(&record) });
        Some(builder.finish(0, -1).expect("there is no codec").without_sequence())
    }

    /// Takes the results in the order of the batches.
    pub fn on_written(&mut self, outcome: Result<Written, Error>) -> Result<(), Error> {
        if outcome?.offset != self.acked {
            return Err(Error::new(ErrorKind::Other, "somebody else has written to it"));
        }
        self.acked += 1;
        Ok(())
    }
}
