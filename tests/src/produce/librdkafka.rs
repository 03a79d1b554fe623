//! The producer for a real cluster.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rdkafka::client::ClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::{DeliveryResult, Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _, ProducerContext};
use rdkafka::{Offset, TopicPartitionList};

use super::{NewRecord, Produce};
use crate::admin::{CALL_DEADLINE, client_config};
use crate::wait;

pub struct RealProducer {
    bootstrap: String,
    inner: BaseProducer<Failures>,
}

#[derive(Default)]
struct Failures(AtomicU64);

impl ClientContext for Failures {}

impl ProducerContext for Failures {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        if result.is_err() {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl RealProducer {
    pub fn new(bootstrap: &str, properties: &[(&str, &str)]) -> Self {
        let mut config = client_config(bootstrap);
        for (key, value) in properties {
            config.set(*key, *value);
        }
        let inner = config.create_with_context(Failures::default()).expect("create a producer");
        Self { bootstrap: bootstrap.to_owned(), inner }
    }
}

impl Produce for RealProducer {
    fn send(&self, topic: &str, record: &NewRecord) -> KafkaResult<()> {
        let headers = record
            .headers
            .iter()
            .fold(OwnedHeaders::new(), |headers, (key, value)| headers.insert(Header { key, value: value.as_deref() }));
        let mut message = BaseRecord::<[u8], [u8]>::to(topic).partition(record.partition);
        message.timestamp = record.timestamp;
        message.key = record.key.as_deref();
        message.payload = record.value.as_deref();
        message.headers = (!record.headers.is_empty()).then_some(headers);
        while let Err((error, unsent)) = self.inner.send(message) {
            if !matches!(error, KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull)) {
                return Err(error);
            }
            self.inner.poll(Duration::from_millis(10));
            message = unsent;
        }
        Ok(())
    }

    fn flush(&self) -> KafkaResult<()> {
        self.inner.flush(CALL_DEADLINE)?;
        match self.inner.context().0.swap(0, Ordering::Relaxed) {
            0 => Ok(()),
            _ => Err(KafkaError::MessageProduction(RDKafkaErrorCode::Fail)),
        }
    }

    fn await_responses(&self) {
        wait::until_true("the records are acknowledged", CALL_DEADLINE, || {
            self.inner.poll(Duration::from_millis(1));
            self.inner.in_flight_count() == 0
        });
    }

    fn init_transactions(&self) -> KafkaResult<()> {
        self.inner.init_transactions(CALL_DEADLINE)
    }

    fn begin_transaction(&self) -> KafkaResult<()> {
        self.inner.begin_transaction()
    }

    fn send_offset(&self, group: &str, topic: &str, partition: i32, offset: i64) -> KafkaResult<()> {
        let consumer: BaseConsumer = client_config(&self.bootstrap).set("group.id", group).create()?;
        let mut offsets = TopicPartitionList::new();
        offsets.add_partition_offset(topic, partition, Offset::Offset(offset))?;
        self.inner.send_offsets_to_transaction(
            &offsets,
            &consumer.group_metadata().expect("it has a group"),
            CALL_DEADLINE,
        )
    }

    fn end_transaction(&self, commits: bool) -> KafkaResult<()> {
        match commits {
            true => self.inner.commit_transaction(CALL_DEADLINE),
            false => self.inner.abort_transaction(CALL_DEADLINE),
        }
    }
}
