//! Errors of the C library. `rdkafka_sys` declares their codes as a Rust enum, but a broker can send any number. So
//! each code that can come from a broker is read as an `i32`.

use rdkafka::error::KafkaError;
use rdkafka::util::cstr_to_owned;
use rdkafka_sys as sys;

use crate::code::Code;

unsafe extern "C" {
    fn rd_kafka_error_code(error: *const sys::rd_kafka_error_t) -> i32;
}

/// An error code with librdkafka's text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    pub code: Code,
    pub text: String,
}

impl Failure {
    /// Creates a failure with the generic description of the code.
    pub fn of(code: Code) -> Self {
        Self { code, text: code.to_string() }
    }

    /// Converts and destroys an error object. Null means success.
    ///
    /// # Safety
    /// The caller owns the object.
    pub(super) unsafe fn take(error: *mut sys::rd_kafka_error_t) -> Result<(), Self> {
        if error.is_null() {
            return Ok(());
        }
        // SAFETY: the text is copied before the object is destroyed.
        unsafe {
            let text = cstr_to_owned(sys::rd_kafka_error_string(error));
            let failure = Self { code: Code(rd_kafka_error_code(error)), text };
            sys::rd_kafka_error_destroy(error);
            Err(failure)
        }
    }
}

impl From<KafkaError> for Failure {
    fn from(error: KafkaError) -> Self {
        Self::of(error.rdkafka_error_code().map_or(Code::INVALID_ARG, |code| Code(code as i32)))
    }
}
