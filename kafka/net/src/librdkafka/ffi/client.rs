//! A consumer or a producer: assign, poll, produce and purge.

use std::ffi::{CString, c_int};
use std::ptr;
use std::sync::Arc;
use std::time::Duration;

use common::offsets::Position;
use kafka_core::client::record::Record;
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::types::RDKafkaType;
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use rdkafka_sys::{
    self as sys, rd_kafka_vtype_t as Field, rd_kafka_vu_s__bindgen_ty_1 as Value,
    rd_kafka_vu_s__bindgen_ty_1__bindgen_ty_1 as RawBytes,
};

use super::event::Event;
use super::failure::Failure;
use super::handle::{Handle, SharedClient};
use super::{callbacks, tcp, timestamp, tls};
use crate::code::Code;
use crate::librdkafka::context::Context;

/// A client with the one queue that returns all its events.
pub struct Client {
    queue: Handle<sys::rd_kafka_queue_t>,
    inner: SharedClient,
}

/// A topic to produce to. Producing by name would search all topics of the client for each record.
pub struct Topic(Handle<sys::rd_kafka_topic_t>);

/// What a consumer can do with a list of partitions.
#[derive(Clone, Copy, Debug)]
pub enum Operation {
    /// Adds them to the assignment.
    Assign,
    /// Removes them from the assignment.
    Unassign,
    /// Unlike `Assign`, makes the broker check leader epochs. Waits up to this time until the seek has started.
    Seek(Duration),
    Pause,
    Resume,
}

/// The steps of a transactional producer.
#[derive(Clone, Copy, Debug)]
pub enum TransactionCall {
    Init,
    Begin,
    /// This and `Abort` wait until `Client::poll` has returned all delivery reports.
    Commit,
    Abort,
}

impl Client {
    /// Starts the client's threads. They connect in the background.
    pub fn new(config: &ClientConfig, kind: RDKafkaType, context: Context) -> KafkaResult<Self> {
        tls::start_openssl();
        let native_config = config.create_native_config()?;
        callbacks::register(&native_config, &context);
        if context.local_certificates.is_some() {
            tls::register(&native_config);
        }
        let inner = Arc::new(rdkafka::client::Client::new(config, native_config, kind, context)?);
        let client = inner.native_ptr();
        // SAFETY: the client is alive, and we own the queue and the error that it returns. `callbacks::on_new` has
        // added a reference to the context.
        let (queue, sasl_result) = unsafe {
            Arc::decrement_strong_count(Arc::as_ptr(inner.context()));
            let queue = if kind == RDKafkaType::RD_KAFKA_CONSUMER {
                sys::rd_kafka_poll_set_consumer(client);
                sys::rd_kafka_queue_get_consumer(client)
            } else {
                sys::rd_kafka_queue_get_main(client)
            };
            let sasl_result = match inner.context().provider {
                Some(_) => Failure::take(sys::rd_kafka_sasl_background_callbacks_enable(client)),
                None => Ok(()),
            };
            (Handle::new(&inner, queue, sys::rd_kafka_queue_destroy), sasl_result)
        };
        let client = Self { queue: queue.expect("a consumer has a group id, and so a queue"), inner };
        sasl_result.map_err(|failure| KafkaError::ClientCreation(failure.text))?;
        Ok(client)
    }

    pub fn context(&self) -> &Context {
        self.inner.context()
    }

    /// The next event. Waits up to `timeout` for it.
    pub fn poll(&self, timeout: Duration) -> Option<Event> {
        // SAFETY: the queue is alive, and we own the event that it returns.
        let event = unsafe {
            let event = sys::rd_kafka_queue_poll(self.queue.as_ptr(), millis(timeout));
            Handle::new(&self.inner, event, sys::rd_kafka_event_destroy)
        };
        Some(Event::read(event?, self.context()))
    }

    /// Closes connections that await a response and have received no data for `response_timeout`. Returns whether a
    /// healthy connection was found.
    pub fn check_connections(&self, response_timeout: Duration) -> bool {
        self.context().sockets.check(response_timeout, |socket| tcp::is_idle(socket, response_timeout))
    }

    /// Requests a topic's metadata, which also updates the client's partition leaders. Returns `None` if no broker
    /// responds within `timeout`.
    pub fn partition_count(&self, topic: &str, timeout: Duration) -> Option<Result<usize, Code>> {
        let metadata = self.inner.fetch_metadata(Some(topic), timeout).ok()?;
        let topic = metadata.topics().first()?;
        Some(topic.error().map_or_else(|| Ok(topic.partitions().len()), |code| Err(Code(code as i32))))
    }

    pub fn has_fatal_error(&self) -> bool {
        self.inner.fatal_error().is_some()
    }

    /// Fails if the operation fails for any of the partitions.
    pub fn apply(&self, operation: Operation, partitions: &mut TopicPartitionList) -> Result<(), Failure> {
        let client = self.inner.native_ptr();
        let list = partitions.ptr();
        // SAFETY: the client and the list are alive, and the list is borrowed mutably for the results. We own the
        // error.
        unsafe {
            match operation {
                Operation::Assign => Failure::take(sys::rd_kafka_incremental_assign(client, list))?,
                Operation::Unassign => Failure::take(sys::rd_kafka_incremental_unassign(client, list))?,
                Operation::Seek(timeout) => {
                    Failure::take(sys::rd_kafka_seek_partitions(client, list, millis(timeout)))?;
                }
                Operation::Pause => _ = sys::rd_kafka_pause_partitions(client, list),
                Operation::Resume => _ = sys::rd_kafka_resume_partitions(client, list),
            }
        }
        Ok(partitions.elements().iter().try_for_each(|element| element.error())?)
    }

    /// `None` if the name is not valid.
    pub fn topic(&self, name: &str) -> Option<Topic> {
        let name = CString::new(name).ok()?;
        // SAFETY: the client is alive and copies the name. We own the topic that it returns.
        unsafe {
            let topic = sys::rd_kafka_topic_new(self.inner.native_ptr(), name.as_ptr(), ptr::null_mut());
            Handle::new(&self.inner, topic, sys::rd_kafka_topic_destroy).map(Topic)
        }
    }

    /// Queues a copy of a record. Its delivery report returns `opaque`.
    pub fn produce(&self, topic: &Topic, partition: i32, record: &Record<'_>, opaque: usize) -> Result<(), Failure> {
        let timestamp = timestamp::prepare(record.timestamp_ms)?;
        // SAFETY: the client and the topic are alive, all bytes are copied, and each value has the type of its field.
        // The message owns the headers only after a success.
        unsafe {
            let headers = match record.headers.len() {
                0 => ptr::null_mut(),
                count => sys::rd_kafka_headers_new(count),
            };
            for header in record.headers {
                let name = raw_bytes(Some(header.name));
                let value = raw_bytes(header.value);
                sys::rd_kafka_header_add(headers, name.ptr.cast(), name.size as isize, value.ptr, value.size as isize);
            }
            let fields = [
                (Field::RD_KAFKA_VTYPE_RKT, Value { rkt: topic.0.as_ptr() }),
                (Field::RD_KAFKA_VTYPE_PARTITION, Value { i32_: partition }),
                (Field::RD_KAFKA_VTYPE_MSGFLAGS, Value { i: sys::RD_KAFKA_MSG_F_COPY }),
                (Field::RD_KAFKA_VTYPE_KEY, Value { mem: raw_bytes(record.key) }),
                (Field::RD_KAFKA_VTYPE_VALUE, Value { mem: raw_bytes(record.value) }),
                (Field::RD_KAFKA_VTYPE_HEADERS, Value { headers }),
                (Field::RD_KAFKA_VTYPE_TIMESTAMP, Value { i64_: timestamp }),
                (Field::RD_KAFKA_VTYPE_OPAQUE, Value { ptr: ptr::without_provenance_mut(opaque) }),
            ]
            .map(|(vtype, u)| sys::rd_kafka_vu_t { vtype, u });
            let error = sys::rd_kafka_produceva(self.inner.native_ptr(), fields.as_ptr(), fields.len());
            if !error.is_null() && !headers.is_null() {
                sys::rd_kafka_headers_destroy(headers);
            }
            Failure::take(error)
        }
    }

    /// Blocks for up to `timeout`, during which the client retries.
    pub fn transaction(&self, call: TransactionCall, timeout: Duration) -> Result<(), Failure> {
        let client = self.inner.native_ptr();
        // SAFETY: the client is alive, and we own the error.
        unsafe {
            Failure::take(match call {
                TransactionCall::Init => sys::rd_kafka_init_transactions(client, millis(timeout)),
                TransactionCall::Begin => sys::rd_kafka_begin_transaction(client),
                TransactionCall::Commit => sys::rd_kafka_commit_transaction(client, millis(timeout)),
                TransactionCall::Abort => sys::rd_kafka_abort_transaction(client, millis(timeout)),
            })
        }
    }

    /// Fails all queued records, and with `in_flight` also those that wait for an acknowledgement. Does not block.
    pub fn purge(&self, in_flight: bool) {
        let in_flight = if in_flight { sys::RD_KAFKA_PURGE_F_INFLIGHT } else { 0 };
        let flags = sys::RD_KAFKA_PURGE_F_QUEUE | sys::RD_KAFKA_PURGE_F_NON_BLOCKING | in_flight;
        // SAFETY: the client is alive.
        unsafe { sys::rd_kafka_purge(self.inner.native_ptr(), flags) };
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.context().close();
    }
}

/// Appends a partition with its offset and leader epoch. Fails for a negative offset.
pub fn add_position(
    list: &mut TopicPartitionList,
    topic: &str,
    partition: i32,
    position: Position,
) -> Result<(), Failure> {
    list.add_partition(topic, partition).set_offset(Offset::Offset(position.next_offset.0))?;
    if let Some(epoch) = position.leader_epoch {
        // SAFETY: the last element was just added.
        unsafe { sys::rd_kafka_topic_partition_set_leader_epoch((*list.ptr()).elems.add(list.count() - 1), epoch.0) };
    }
    Ok(())
}

/// Converts `None` to a null pointer. An empty slice has a non-null pointer, so it stays distinct from null.
fn raw_bytes(bytes: Option<&[u8]>) -> RawBytes {
    let (ptr, size) = bytes.map_or((ptr::null(), 0), |bytes| (bytes.as_ptr(), bytes.len()));
    RawBytes { ptr: ptr.cast_mut().cast(), size }
}

fn millis(time: Duration) -> c_int {
    c_int::try_from(time.as_micros().div_ceil(1000)).unwrap_or(c_int::MAX)
}

#[cfg(test)]
mod tests {
    use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};

    use super::*;

    unsafe extern "C" {
        fn rd_kafka_mock_push_request_errors_array(_: *mut sys::rd_kafka_mock_cluster_t, _: i16, _: usize, _: &i32);
    }

    #[test]
    fn an_unknown_error_code_is_reported_as_it_is() {
        let unknown = 999;
        assert!(RDKafkaRespErr::try_from(unknown).is_err());
        let mut config = ClientConfig::new();
        config.set("test.mock.num.brokers", "1");
        let client = Client::new(&config, RDKafkaType::RD_KAFKA_PRODUCER, Context::default()).unwrap();
        // SAFETY: the client and its mock cluster are alive, and the one code is copied.
        unsafe {
            let brokers = sys::rd_kafka_handle_mock_cluster(client.inner.native_ptr());
            rd_kafka_mock_push_request_errors_array(brokers, RDKafkaApiKey::Produce.into(), 1, &unknown);
        }
        let record = Record { offset: 0, leader_epoch: None, timestamp_ms: None, key: None, value: None, headers: &[] };
        client.produce(&client.topic("t").unwrap(), 0, &record, 0).unwrap();
        let mut events = std::iter::from_fn(|| client.poll(Duration::from_secs(30)));
        let code =
            events.find_map(|event| if let Event::Reports(reports) = event { Some(reports[0].code) } else { None });
        assert_eq!(code, Some(Code(unknown)));
    }
}
