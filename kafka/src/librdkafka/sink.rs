//! The producer of one lane.

use std::ffi::CString;
use std::time::{Duration, Instant};

use common::ids::TopicPartition;
use tracing::warn;

use super::clients::SILENCE_MAX;
use super::outage::Outage;
use super::{clients, errors};
use crate::client::record::{Record, Slot};
use crate::client::sink::{Delivery, Sink, SinkBounds};
use crate::error::{Error, ErrorKind};
use crate::ffi::client::Client;
use crate::ffi::code::{Code, Failure};
use crate::ffi::event::{Happened, Trouble};
use crate::ffi::producer::Producer;
use crate::ffi::zstd;

/// Bits of a delivery's number that hold the offset; the slot is above them.
const OFFSET_BITS: u32 = 48;

/// Memory that a queued record takes beside its key and value, about (`rd_kafka_msg_t` and the allocator's part).
const RECORD_OVERHEAD_BYTES: usize = 192;

/// How long a record may wait for the client to learn of a partition that was added to its topic. The lane waits with
/// it, and an answer that comes later is learnt all the same.
const LEARN_WAIT: Duration = Duration::from_millis(200);

/// What `compression.type` says.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Compression {
    /// It names a codec.
    On,
    /// It is not set.
    Unset,
    /// It is `none`.
    Forbidden,
}

/// What a slot stands for.
#[derive(Debug)]
struct Place {
    topic: CString,
    partition: i32,
}

/// An idempotent, gapless producer.
#[derive(Debug)]
pub struct LibrdkafkaSink {
    producer: Producer,
    /// What each open slot stands for.
    places: Vec<Option<Place>>,
    compression: Compression,
    queued_bytes_max: usize,
    queued_bytes: usize,
    outstanding: usize,
    /// Why nothing more is produced.
    end: Option<Error>,
    /// The last error of the cluster since a record arrived.
    trouble: Option<String>,
    outage: Outage,
}

impl LibrdkafkaSink {
    pub(super) fn new(client: Client, bounds: SinkBounds, compression: Compression, outage: Outage) -> Self {
        Self {
            producer: Producer::new(client),
            places: Vec::new(),
            compression,
            queued_bytes_max: bounds.queued_bytes,
            queued_bytes: 0,
            outstanding: 0,
            end: None,
            trouble: None,
            outage,
        }
    }

    /// What a failure of the C library's `produce` means.
    #[cold]
    fn refused(&mut self, slot: Slot, record: &Record<'_>, failure: &Failure) -> Error {
        if self.producer.client().fatal_error().is_some() {
            return self.end(failure);
        }
        if failure.code == Code::UNSUPPORTED_FEATURE && record.timestamp_ms == Some(0) {
            return Error::new(ErrorKind::InvalidTimestamp, "this version of the client cannot carry the timestamp 0");
        }
        errors::error(format_args!("producing the record at offset {} for slot {}", record.offset, slot.0), failure)
    }

    /// Asks for a topic that has fewer partitions as far as the client knows: it would learn of a growth within minutes.
    #[cold]
    fn learns_of(&self, place: &Place) -> bool {
        let count = self.producer.client().learn_topic(&place.topic, LEARN_WAIT);
        matches!((count, u32::try_from(place.partition)), (Some(Ok(count)), Ok(partition)) if partition < count)
    }

    /// Ends the sink: a record failed for good.
    fn end(&mut self, failure: &Failure) -> Error {
        let text = format!("the producer cannot go on: {}", failure.text);
        self.end.get_or_insert_with(|| Error::new(ErrorKind::ProducerFatal, text)).clone()
    }

    /// Takes in an error of the cluster or of the whole producer.
    fn note(&mut self, trouble: &Trouble) {
        let fatal = if trouble.is_fatal { self.producer.client().fatal_error() } else { None };
        let failure = fatal.as_ref().unwrap_or(&trouble.failure);
        // The one request of a producer that needs a right on the cluster is InitProducerId.
        let error = Error::new(failure.code.kind(), errors::text(failure)).needing("IdempotentWrite");
        if trouble.is_fatal || error.kind == ErrorKind::ProducerFatal {
            warn!(%error, "a producer cannot go on");
            self.end(failure);
        } else {
            self.outage.report(failure);
        }
        // Each attempt to connect fails in other words: the first ones are enough.
        if error.kind != ErrorKind::Unreachable || self.trouble.is_none() {
            let cause = self.outage.cause().filter(|_| failure.code == Code::ALL_BROKERS_DOWN);
            self.trouble = Some(cause.map_or(error.text, str::to_owned));
        }
    }

    /// Has what is left in the queue of an ended producer fail: it is never sent.
    fn hasten_the_end(&self) {
        if self.end.is_some() && self.outstanding > 0 {
            self.producer.purge(false);
        }
    }
}

impl Sink for LibrdkafkaSink {
    fn open(&mut self, slot: Slot, target: &TopicPartition) -> Result<(), Error> {
        let partition = clients::partition_number(target)?;
        let index = usize::from(slot.0);
        let refused = |text| Error::new(ErrorKind::Other, format!("opening {target} for writing: {text}"));
        self.producer.open(index, target.topic.as_str()).map_err(refused)?;
        if self.places.len() <= index {
            self.places.resize_with(index + 1, || None);
        }
        let topic = CString::new(target.topic.as_str()).map_err(|error| refused(error.to_string()))?;
        self.places[index] = Some(Place { topic, partition });
        Ok(())
    }

    fn close(&mut self, slot: Slot) {
        let index = usize::from(slot.0);
        self.producer.close(index);
        if let Some(place) = self.places.get_mut(index) {
            *place = None;
        }
    }

    #[inline]
    fn produce(&mut self, slot: Slot, record: &Record<'_>) -> Result<(), Error> {
        if let Some(end) = &self.end {
            return Err(end.clone());
        }
        let index = usize::from(slot.0);
        let place = self.places.get(index).and_then(Option::as_ref);
        let place = place.expect("a record is produced for an open slot only");
        let bytes = record_bytes(record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len));
        // Overshot by one record, so that a large one is not kept waiting by smaller ones of others.
        if self.is_full() {
            return Err(queue_full());
        }
        let number = delivery_number(slot, record.offset);
        let produce = || self.producer.produce(index, place.partition, record, number);
        let produced = match produce() {
            Err(failure) if failure.code == Code::UNKNOWN_PARTITION && self.learns_of(place) => produce(),
            produced => produced,
        };
        match produced {
            Ok(()) => {
                self.outstanding += 1;
                self.queued_bytes += bytes;
                Ok(())
            }
            Err(failure) => Err(self.refused(slot, record, &failure)),
        }
    }

    fn serve(&mut self, deliveries: &mut Vec<Delivery>) {
        let (mut failed, mut troubles) = (None, Vec::new());
        while let Some(event) = self.producer.client().poll(Duration::ZERO) {
            match event.happened() {
                Happened::Deliveries(reports) => {
                    let mut has_offsets = true;
                    for report in reports {
                        has_offsets &= report.offset >= 0 && report.code == Code::NONE;
                        let outcome = if report.code == Code::NONE {
                            self.trouble = None;
                            self.outage.end();
                            Ok(())
                        } else {
                            failed = failed.or(Some(report.code));
                            Err(report.code.kind())
                        };
                        self.outstanding -= 1;
                        self.queued_bytes -= record_bytes(report.payload_bytes);
                        let (slot, offset) = slot_and_offset(report.opaque);
                        deliveries.push(Delivery {
                            slot,
                            offset,
                            target_offset: has_offsets.then_some(report.offset),
                            outcome,
                        });
                    }
                }
                Happened::Trouble(trouble) => troubles.push(trouble),
                _ => {}
            }
        }
        troubles.iter().for_each(|trouble| self.note(trouble));
        // Also where the client would go on, as when a topic vanished: a later record must not overtake a failed one.
        if let Some(code) = failed {
            self.end(&Failure::of(code));
        }
        self.hasten_the_end();
        if self.producer.client().check_connections(SILENCE_MAX) == Some(true) {
            self.outage.end();
        }
    }

    fn outstanding(&self) -> usize {
        self.outstanding
    }

    fn trouble(&self) -> Option<&str> {
        self.trouble.as_deref()
    }

    fn throttled_until(&self) -> Option<Instant> {
        self.producer.client().throttled_until()
    }

    fn is_cut_off(&self) -> bool {
        self.outage.is_on()
    }

    fn is_full(&self) -> bool {
        self.queued_bytes >= self.queued_bytes_max
    }

    fn compresses(&self) -> bool {
        self.compression == Compression::On
    }

    fn compressed_bytes(&self, record: &Record<'_>) -> Option<u64> {
        let value = record.value.filter(|_| self.compression != Compression::Forbidden)?;
        let saved = value.len().saturating_sub(zstd::compressed_bytes(value)?);
        Some(record.batch_bytes() - saved as u64)
    }

    fn purge(&mut self) {
        self.producer.purge(true);
        let text = "the producer was told to throw its records away";
        self.end.get_or_insert_with(|| Error::new(ErrorKind::ProducerFatal, text));
    }
}

impl Drop for LibrdkafkaSink {
    fn drop(&mut self) {
        // Else the client tries for as long as it takes to write what is queued.
        self.producer.purge(true);
    }
}

#[cold]
fn queue_full() -> Error {
    Error::new(ErrorKind::QueueFull, "the producer's queue is full")
}

fn record_bytes(payload_bytes: usize) -> usize {
    payload_bytes + RECORD_OVERHEAD_BYTES
}

fn delivery_number(slot: Slot, offset: i64) -> usize {
    let offset = usize::try_from(offset).expect("an offset is not negative");
    assert!(offset >> OFFSET_BITS == 0, "offset {offset} has more than {OFFSET_BITS} bits");
    usize::from(slot.0) << OFFSET_BITS | offset
}

fn slot_and_offset(number: usize) -> (Slot, i64) {
    let offset = number & ((1 << OFFSET_BITS) - 1);
    (Slot((number >> OFFSET_BITS) as u16), offset as i64)
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use common::config::ClusterConfig;
    use common::ids::{ClusterName, Partition, TopicName};
    use rdkafka::mocking::MockCluster;
    use rdkafka_sys::{RDKafkaApiKey, RDKafkaRespErr};

    use super::*;

    #[test]
    fn a_large_record_fits_beside_small_ones_and_nothing_fits_beside_it() {
        let properties = [("bootstrap.servers", "127.0.0.1:1")].into_iter().collect();
        let cluster = ClusterConfig { name: ClusterName::new("nowhere").unwrap(), properties };
        let bounds = SinkBounds { queued_bytes: 1000, batch_bytes: 1000 };
        let mut sink = clients::sink(&cluster, bounds).unwrap();
        sink.open(Slot(0), &TopicPartition::new(TopicName::new("t").unwrap(), Partition(0))).unwrap();
        let mut produce = |offset, bytes| {
            let value = Some(&[0; 5000][..bytes]);
            let record = Record { offset, leader_epoch: None, timestamp_ms: Some(1), key: None, value, headers: &[] };
            sink.produce(Slot(0), &record).map_err(|error| error.kind)
        };
        assert_eq!([produce(0, 100), produce(1, 5000)], [Ok(()); 2]);
        assert_eq!(produce(2, 1), Err(ErrorKind::QueueFull));
    }

    #[test]
    fn a_missing_right_to_produce_idempotently_is_named() {
        let brokers = MockCluster::new(1).unwrap();
        let denied = RDKafkaRespErr::RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED;
        brokers.request_errors(RDKafkaApiKey::InitProducerId, &[denied; 10]);
        let properties = [("bootstrap.servers", brokers.bootstrap_servers())].into_iter().collect();
        let cluster = ClusterConfig { name: ClusterName::new("old").unwrap(), properties };
        let bounds = SinkBounds { queued_bytes: 1000, batch_bytes: 1000 };
        let mut sink = clients::sink(&cluster, bounds).unwrap();
        let deadline = Instant::now() + Duration::from_secs(30);
        while sink.trouble().is_none_or(|trouble| !trouble.contains("grant IdempotentWrite on the cluster")) {
            assert!(Instant::now() < deadline, "{:?}", sink.trouble());
            sink.serve(&mut Vec::new());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    #[test]
    fn a_delivery_number_holds_slot_and_offset() {
        for (slot, offset) in [(0, 0), (1, 0), (u16::MAX, (1 << OFFSET_BITS) - 1), (7, 123_456_789_012)] {
            assert_eq!(slot_and_offset(delivery_number(Slot(slot), offset)), (Slot(slot), offset));
        }
    }
}
