//! Reads the events of a client: records, errors, delivery reports and log lines.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::{iter, ptr, slice};

use common::offsets::LeaderEpoch;
use kafka_core::client::record::{Header, Record};
use rdkafka::util::cstr_to_owned;
use rdkafka_sys as sys;
use rdkafka_sys::rd_kafka_resp_err_t::{RD_KAFKA_RESP_ERR__NOENT as NO_ENTRY, RD_KAFKA_RESP_ERR_NO_ERROR as OK};
use tracing::{debug, warn};

use super::failure::Failure;
use super::handle::Handle;
use crate::code::Code;
use crate::librdkafka::context::Context;

type RawEvent = Handle<sys::rd_kafka_event_t>;

/// The syslog level "warning".
const WARNING: c_int = 4;

/// Log lines that repeat an error event, or that comment on settings which are chosen on purpose.
const NOISY_FACILITIES: [&str; 10] =
    ["FAIL", "ERROR", "DISCONN", "REQTMOUT", "TIMEOUT", "FATAL", "GETPID", "CONFWARN", "SSL", "SSLCERTVRFY"];

unsafe extern "C" {
    fn rd_kafka_event_error(event: *mut sys::rd_kafka_event_t) -> i32;
}

pub enum Event {
    Message(Message),
    Error(ErrorEvent),
    /// The delivery reports of one batch.
    Reports(Vec<Report>),
    /// Needs no action.
    Other,
}

/// A fetched record.
pub struct Message {
    pub partition: i32,
    /// `NONE` if the record is readable.
    pub code: Code,
    // These three point into the event. Methods lend them only for the lifetime of `self`.
    topic: &'static str,
    record: Record<'static>,
    headers: Vec<Header<'static>>,
    _event: RawEvent,
}

/// An error of the client or of a partition. librdkafka also reports the end of a partition this way (`PARTITION_EOF`).
pub struct ErrorEvent {
    pub failure: Failure,
    /// Whether the client can no longer be used.
    pub is_fatal: bool,
    /// `None` if the error concerns the whole client.
    pub location: Option<ErrorLocation>,
}

/// The partition and the offset of an error.
pub struct ErrorLocation {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

/// The outcome of one produced record.
pub struct Report {
    /// The value that was passed to `Client::produce`.
    pub opaque: usize,
    pub code: Code,
    /// The target offset. If the broker has returned none, the offsets of the batch start below 0.
    pub offset: i64,
    /// The size of the key and the value.
    pub payload_bytes: usize,
}

impl Event {
    pub(super) fn read(event: RawEvent, context: &Context) -> Self {
        // SAFETY: the event is alive.
        match unsafe { sys::rd_kafka_event_type(event.as_ptr()) } {
            sys::RD_KAFKA_EVENT_FETCH => Message::read(event).map_or(Self::Other, Self::Message),
            sys::RD_KAFKA_EVENT_ERROR => Self::Error(ErrorEvent::read(&event, context)),
            sys::RD_KAFKA_EVENT_DR => Self::Reports(iter::from_fn(|| Report::next(&event)).collect()),
            _ => {
                log(&event);
                Self::Other
            }
        }
    }
}

impl Message {
    pub fn topic(&self) -> &str {
        self.topic
    }

    pub fn record(&self) -> Record<'_> {
        Record { headers: &self.headers, ..self.record }
    }

    fn read(event: RawEvent) -> Option<Self> {
        // SAFETY: the message, its topic and its headers live as long as the event, which the result owns. Each length
        // belongs to its pointer. There is no reference to the whole message, because its code may be invalid for the
        // enum.
        unsafe {
            let message = sys::rd_kafka_event_message_next(event.as_ptr());
            if message.is_null() {
                return None;
            }
            let mut code = Code((&raw const (*message).err).cast::<i32>().read());
            let mut list = ptr::null_mut();
            let mut headers = Vec::new();
            match sys::rd_kafka_message_headers(message, &mut list) {
                OK => {
                    let mut name = ptr::null();
                    let mut value = ptr::null();
                    let mut size = 0;
                    while sys::rd_kafka_header_get_all(list, headers.len(), &mut name, &mut value, &mut size) == OK {
                        // The value follows the name and its terminator (`rdkafka_header.h`). That gives the length of
                        // a name that contains NUL. If the value is null, the name is cut at its first NUL.
                        let name = if value.is_null() {
                            CStr::from_ptr(name).to_bytes()
                        } else {
                            slice::from_raw_parts(name.cast(), value.addr() - name.addr() - 1)
                        };
                        headers.push(Header { name, value: bytes(value, size) });
                    }
                }
                NO_ENTRY => {}
                _ => code = Code::BAD_MSG,
            }
            let timestamp = sys::rd_kafka_message_timestamp(message, ptr::null_mut());
            let epoch = sys::rd_kafka_message_leader_epoch(message);
            let record = Record {
                offset: (*message).offset,
                leader_epoch: (epoch >= 0).then_some(LeaderEpoch(epoch)),
                timestamp_ms: (timestamp != -1).then_some(timestamp),
                key: bytes((*message).key, (*message).key_len),
                value: bytes((*message).payload, (*message).len),
                headers: &[],
            };
            let topic = CStr::from_ptr(sys::rd_kafka_topic_name((*message).rkt)).to_str().ok()?;
            Some(Self { partition: (*message).partition, code, topic, record, headers, _event: event })
        }
    }
}

impl ErrorEvent {
    fn read(event: &RawEvent, context: &Context) -> Self {
        let event = event.as_ptr();
        // SAFETY: this is a live error event. We own the element that it returns. All texts are copied.
        let (code, text, is_fatal, location) = unsafe {
            let element = sys::rd_kafka_event_topic_partition(event);
            let location = (!element.is_null()).then(|| {
                let location = ErrorLocation {
                    topic: cstr_to_owned((*element).topic),
                    partition: (*element).partition,
                    offset: (*element).offset,
                };
                sys::rd_kafka_topic_partition_destroy(element);
                location
            });
            let text = cstr_to_owned(sys::rd_kafka_event_error_string(event));
            (Code(rd_kafka_event_error(event)), text, sys::rd_kafka_event_error_is_fatal(event) != 0, location)
        };
        let failure = match context.explain_certificate(&text) {
            Some(text) => Failure { code: Code::SSL, text },
            None => Failure { code, text },
        };
        Self { failure, is_fatal, location }
    }
}

impl Report {
    fn next(event: &RawEvent) -> Option<Self> {
        // SAFETY: the message lives as long as the event. As in `Message::read`, there is no reference to it.
        unsafe {
            let message = sys::rd_kafka_event_message_next(event.as_ptr());
            (!message.is_null()).then(|| Self {
                opaque: (*message)._private.addr(),
                code: Code((&raw const (*message).err).cast::<i32>().read()),
                offset: (*message).offset,
                payload_bytes: (*message).key_len + (*message).len,
            })
        }
    }
}

/// Passes the event to `tracing` if it is a log line.
fn log(event: &RawEvent) {
    let mut facility = ptr::null::<c_char>();
    let mut text = ptr::null::<c_char>();
    let mut level = 0;
    // SAFETY: the event is alive. After a success both texts are set, and they are copied.
    let (kind, text) = unsafe {
        if sys::rd_kafka_event_log(event.as_ptr(), &mut facility, &mut text, &mut level) != 0 {
            return;
        }
        (cstr_to_owned(facility), cstr_to_owned(text))
    };
    if level <= WARNING && !NOISY_FACILITIES.contains(&kind.as_str()) {
        warn!(target: "librdkafka", kind, "{}", text.trim());
    } else {
        debug!(target: "librdkafka", kind, "{}", text.trim());
    }
}

/// # Safety
/// `start` is null, or points to `length` bytes that outlive the result.
unsafe fn bytes(start: *const c_void, length: usize) -> Option<&'static [u8]> {
    // SAFETY: see above.
    (!start.is_null()).then(|| unsafe { slice::from_raw_parts(start.cast(), length) })
}
