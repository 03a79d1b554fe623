//! Produces records with timestamp 0, which means "now" to the C library (`rdkafka_msg.c: rd_kafka_msg_new0`).
//!
//! Such a record gets a placeholder, and an interceptor overwrites it before the message is queued. The field is
//! private, but the library's version is pinned. If the public getter returns another value than the field, the process
//! aborts: a wrong timestamp must not be written.

use std::cell::Cell;
use std::ffi::c_void;
use std::ptr;
use std::sync::LazyLock;

use rdkafka_sys as sys;

use super::failure::Failure;
use crate::code::Code;

const PLACEHOLDER: i64 = i64::MIN + 1;

/// The offset of the timestamp in `rd_kafka_msg_t` (`rdkafka_msg.h`): after the public message, two pointers and two
/// `int`s.
const FIELD_OFFSET: usize = size_of::<sys::rd_kafka_message_t>() + 2 * size_of::<*const ()>() + 2 * size_of::<i32>();

/// Whether the library is version 2.16.0, which has this layout.
static IS_KNOWN_VERSION: LazyLock<bool> = LazyLock::new(|| rdkafka::util::get_rdkafka_version().0 == 0x0210_00ff);

thread_local! {
    /// Whether the record that this thread produces has timestamp 0.
    static IS_ZERO: Cell<bool> = const { Cell::new(false) };
}

/// The timestamp to pass with the next record that this thread produces.
pub fn prepare(timestamp_ms: Option<i64>) -> Result<i64, Failure> {
    let is_zero = timestamp_ms == Some(0);
    if is_zero && !*IS_KNOWN_VERSION {
        let text = "this version of librdkafka cannot write timestamp 0".to_owned();
        return Err(Failure { code: Code::INVALID_TIMESTAMP, text });
    }
    IS_ZERO.set(is_zero);
    Ok(if is_zero { PLACEHOLDER } else { timestamp_ms.unwrap_or(-1) })
}

/// The interceptor. Runs in the producing thread.
pub unsafe extern "C" fn on_send(
    _: *mut sys::rd_kafka_t,
    message: *mut sys::rd_kafka_message_t,
    _: *mut c_void,
) -> sys::rd_kafka_resp_err_t {
    let is_zero = IS_ZERO.take();
    if is_zero {
        // SAFETY: the message is the first field of a new `rd_kafka_msg_t` that no other thread knows. `prepare` has
        // checked the version, so an `int64_t` is at this offset.
        unsafe {
            let public_timestamp = || sys::rd_kafka_message_timestamp(message, ptr::null_mut());
            let field = message.byte_add(FIELD_OFFSET).cast::<i64>();
            assert_eq!(
                (field.read(), public_timestamp()),
                (PLACEHOLDER, PLACEHOLDER),
                "the timestamp is in another field"
            );
            field.write(0);
            assert_eq!(public_timestamp(), 0, "the timestamp is in another field");
        }
    }
    sys::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR
}
