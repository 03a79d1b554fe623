//! Error codes, as numbers. A broker may send a code that this binding does not know, so they are never read as the
//! binding's `enum`.

use std::ffi::CStr;

use rdkafka_sys::rd_kafka_error_t;
use rdkafka_sys::rd_kafka_resp_err_t as Known;

pub use crate::code::Code;

// The binding's declarations of these speak of its `enum`; the C functions take and return an `int`.
unsafe extern "C" {
    fn rd_kafka_error_code(error: *const rd_kafka_error_t) -> i32;
}

/// Reads the code in memory that the binding declares as its `enum`.
///
/// # Safety
/// `code` must point to a readable, aligned code.
pub(super) unsafe fn read(code: *const Known) -> Code {
    // SAFETY: the enum is `repr(i32)`, so the place is readable as one, whatever its value.
    Code(unsafe { code.cast::<i32>().read() })
}

/// A failure as the C library reports it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    /// Its code.
    pub code: Code,
    /// The client's words; a code's general text if there were none.
    pub text: String,
}

impl Failure {
    /// A failure of which only the code is known.
    pub fn of(code: Code) -> Self {
        Self { code, text: code.to_string() }
    }

    /// `Err` unless the code is `NONE`.
    pub fn check(code: Code) -> Result<(), Self> {
        if code == Code::NONE { Ok(()) } else { Err(Self::of(code)) }
    }
}

/// Takes an error object apart; null is no error.
///
/// # Safety
/// `error` must be null or an error object that nobody else destroys.
pub(super) unsafe fn take(error: *mut rd_kafka_error_t) -> Result<(), Failure> {
    if error.is_null() {
        return Ok(());
    }
    // SAFETY: not null, so a live error object; its text lives as long as it does and is copied before it is destroyed.
    let failure = unsafe {
        let text = CStr::from_ptr(rdkafka_sys::rd_kafka_error_string(error)).to_string_lossy().into_owned();
        Failure { code: Code(rd_kafka_error_code(error)), text }
    };
    // SAFETY: ours to destroy, by the caller's promise, and not used after this.
    unsafe { rdkafka_sys::rd_kafka_error_destroy(error) };
    Err(failure)
}

/// The failure in an error object that stays with its owner; null is no error.
///
/// # Safety
/// `error` must be null or point to a live error object.
pub(super) unsafe fn peek(error: *const rd_kafka_error_t) -> Result<(), Failure> {
    if error.is_null() {
        return Ok(());
    }
    // SAFETY: live by the caller's promise; the text is copied.
    let (code, text) = unsafe { (Code(rd_kafka_error_code(error)), rdkafka_sys::rd_kafka_error_string(error)) };
    // SAFETY: NUL-terminated and alive as long as the error object.
    Err(Failure { code, text: unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned() })
}
