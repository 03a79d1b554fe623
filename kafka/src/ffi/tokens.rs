//! Gives clients their tokens for SASL/OAUTHBEARER. librdkafka asks for one at the start, and again before it expires, in a thread
//! of its own.

use std::ffi::{CString, c_char, c_void};
use std::ptr;

use rdkafka_sys as sys;

use super::callbacks::Callbacks;
use super::code;
use crate::auth::oauth::{Provider, Token};

/// Registers the callback with the configuration of a future client.
pub(super) fn register(config: *mut sys::rd_kafka_conf_t) {
    // SAFETY: the configuration is alive; the callback has the declared type and is a function, so it lives on.
    unsafe {
        sys::rd_kafka_conf_enable_sasl_queue(config, 1);
        sys::rd_kafka_conf_set_oauthbearer_token_refresh_cb(config, Some(refresh));
    }
}

/// Starts the thread of a new client that runs the callback.
pub(super) fn start(client: *mut sys::rd_kafka_t) -> Result<(), String> {
    // SAFETY: the client is alive, and the error object is handed to us.
    unsafe { code::take(sys::rd_kafka_sasl_background_callbacks_enable(client)) }.map_err(|failure| failure.text)
}

unsafe extern "C" fn refresh(client: *mut sys::rd_kafka_t, _: *const c_char, opaque: *mut c_void) {
    // SAFETY: librdkafka passes the pointer of a client that is alive.
    let callbacks = unsafe { Callbacks::of(opaque) };
    let Some(provider) = &callbacks.provider else { return };
    let given = provider.token_blocking(&callbacks.ended).map_err(|error| error.text).and_then(|token| {
        // SAFETY: as above.
        unsafe { give(client, provider, &token) }
    });
    if let Err(why) = given {
        // librdkafka reports the reason, and asks again after ten seconds.
        let why = CString::new(why.replace('\0', "")).expect("without NUL");
        // SAFETY: the client is alive, and the text is copied.
        unsafe { rd_kafka_oauthbearer_set_token_failure(client, why.as_ptr()) };
    }
}

/// # Safety
/// The client must be alive.
unsafe fn give(client: *mut sys::rd_kafka_t, provider: &Provider, token: &Token) -> Result<(), String> {
    let text = |text: &str| CString::new(text).map_err(|_| "the token contains a NUL character".to_owned());
    let (value, name) = (text(&token.value)?, text(provider.client())?);
    let extensions = provider.extensions().flat_map(|(name, value)| [name, value]);
    let extensions: Vec<CString> = extensions.map(text).collect::<Result<_, _>>()?;
    let mut pointers: Vec<*const c_char> = extensions.iter().map(|part| part.as_ptr()).collect();
    let first = if pointers.is_empty() { ptr::null_mut() } else { pointers.as_mut_ptr() };
    let mut reason = [0 as c_char; 512];
    // SAFETY: the client is alive, all strings are copied, and the true sizes of the list and the buffer are given.
    let code = unsafe {
        rd_kafka_oauthbearer_set_token(
            client,
            value.as_ptr(),
            token.expires_ms,
            name.as_ptr(),
            first,
            pointers.len(),
            reason.as_mut_ptr(),
            reason.len(),
        )
    };
    if code == 0 { Ok(()) } else { Err(super::client::text_of(&reason)) }
}

// Declared here with plain numbers as results: see `code`.
unsafe extern "C" {
    fn rd_kafka_oauthbearer_set_token(
        client: *mut sys::rd_kafka_t,
        token: *const c_char,
        expires_ms: i64,
        principal: *const c_char,
        extensions: *mut *const c_char,
        extensions_len: usize,
        reason: *mut c_char,
        reason_bytes: usize,
    ) -> i32;
    fn rd_kafka_oauthbearer_set_token_failure(client: *mut sys::rd_kafka_t, reason: *const c_char) -> i32;
}
