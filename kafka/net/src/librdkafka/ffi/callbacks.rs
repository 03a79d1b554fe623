//! Connects the callbacks and interceptors of the C library to a [`Context`].
//!
//! `rdkafka::client::Client::new` stores a pointer to its context as the client's `opaque`, and drops the context after
//! the client. So a callback can receive that pointer as a reference.

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::sync::Arc;

use libc::addrinfo;
use rdkafka::config::NativeClientConfig;
use rdkafka_sys as sys;
use rdkafka_sys::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR as OK;
use rdkafka_sys::{rd_kafka_conf_t as Config, rd_kafka_resp_err_t as ErrorCode, rd_kafka_t as Client};

use super::timestamp;
use crate::auth::oauth::Provider;
use crate::librdkafka::context::Context;

type CStrPtr = *const c_char;
type Resolve = unsafe extern "C" fn(CStrPtr, CStrPtr, *const addrinfo, *mut *mut addrinfo, &Context) -> c_int;
type OnRequest = extern "C" fn(*mut Client, c_int, CStrPtr, i32, i16, i16, i32, usize, &Context) -> ErrorCode;
type OnResponse =
    extern "C" fn(*mut Client, c_int, CStrPtr, i32, i16, i16, i32, usize, i64, i32, &Context) -> ErrorCode;

const INTERCEPTOR_NAME: &CStr = c"replisome";

/// The size of an error text in librdkafka.
const ERROR_BUFFER_BYTES: usize = 512;

// As in `rdkafka.h`, but with `&Context` for `opaque`, and `i32` for error codes of brokers.
#[expect(improper_ctypes, reason = "the C library only passes the pointer on")]
unsafe extern "C" {
    fn rd_kafka_conf_set_socket_cb(_: *mut Config, _: extern "C" fn(c_int, c_int, c_int, &Context) -> c_int);
    fn rd_kafka_conf_set_closesocket_cb(_: *mut Config, _: extern "C" fn(c_int, &Context) -> c_int);
    fn rd_kafka_conf_set_resolve_cb(_: *mut Config, _: Resolve);
    fn rd_kafka_conf_set_throttle_cb(_: *mut Config, _: extern "C" fn(*mut Client, CStrPtr, i32, c_int, &Context));
    fn rd_kafka_conf_set_oauthbearer_token_refresh_cb(
        _: *mut Config,
        _: unsafe extern "C" fn(*mut Client, CStrPtr, &Context),
    );
    fn rd_kafka_interceptor_add_on_request_sent(
        _: *mut Client,
        _: CStrPtr,
        _: OnRequest,
        _: *const Context,
    ) -> ErrorCode;
    fn rd_kafka_interceptor_add_on_response_received(
        _: *mut Client,
        _: CStrPtr,
        _: OnResponse,
        _: *const Context,
    ) -> ErrorCode;
}

/// Prepares the configuration of a client that gets this context.
pub fn register(config: &NativeClientConfig, context: &Context) {
    let config = config.ptr();
    // SAFETY: the configuration is alive, and each callback has the signature of `rdkafka.h`.
    unsafe {
        sys::rd_kafka_conf_set_events(config, sys::RD_KAFKA_EVENT_DR | sys::RD_KAFKA_EVENT_ERROR);
        // Log lines are events. Without this, a consumer prints those that are left when it closes.
        sys::rd_kafka_conf_set_log_cb(config, None);
        sys::rd_kafka_conf_interceptor_add_on_new(
            config,
            INTERCEPTOR_NAME.as_ptr(),
            Some(on_new),
            std::ptr::null_mut(),
        );
        rd_kafka_conf_set_socket_cb(config, open_socket);
        rd_kafka_conf_set_closesocket_cb(config, close_socket);
        rd_kafka_conf_set_resolve_cb(config, resolve);
        rd_kafka_conf_set_throttle_cb(config, on_throttle);
        if context.provider.is_some() {
            sys::rd_kafka_conf_enable_sasl_queue(config, 1);
            rd_kafka_conf_set_oauthbearer_token_refresh_cb(config, refresh_token);
        }
    }
}

/// Adds the interceptors, which is possible only while the client is created.
///
/// Also adds a reference to the context, which `Client::new` removes after a success. The reference is leaked on
/// purpose after a failure: if librdkafka times out waiting for its threads to start, the creation fails, but they keep
/// running and use the context.
unsafe extern "C" fn on_new(
    client: *mut Client,
    _: *const Config,
    _: *mut c_void,
    _: *mut c_char,
    _: usize,
) -> ErrorCode {
    // SAFETY: the client is being created, and its `opaque` points into the `Arc` of its context.
    unsafe {
        let context = sys::rd_kafka_opaque(client).cast::<Context>();
        Arc::increment_strong_count(context);
        rd_kafka_interceptor_add_on_request_sent(client, INTERCEPTOR_NAME.as_ptr(), on_request, context);
        rd_kafka_interceptor_add_on_response_received(client, INTERCEPTOR_NAME.as_ptr(), on_response, context);
        sys::rd_kafka_interceptor_add_on_send(
            client,
            INTERCEPTOR_NAME.as_ptr(),
            Some(timestamp::on_send),
            context.cast(),
        )
    }
}

/// After a failure, librdkafka reads the cause from `errno`.
extern "C" fn open_socket(domain: c_int, _kind: c_int, _protocol: c_int, context: &Context) -> c_int {
    context.sockets.open(domain == libc::AF_INET6).unwrap_or(-1)
}

extern "C" fn close_socket(socket: c_int, context: &Context) -> c_int {
    context.sockets.close(socket);
    0
}

/// Like `getaddrinfo`. With a null host, like `freeaddrinfo`.
unsafe extern "C" fn resolve(
    host: CStrPtr,
    port: CStrPtr,
    hints: *const addrinfo,
    result: *mut *mut addrinfo,
    context: &Context,
) -> c_int {
    // SAFETY: librdkafka passes valid arguments of these functions.
    unsafe {
        if host.is_null() {
            libc::freeaddrinfo(*result);
            return 0;
        }
        context.sockets.resolve(|| libc::getaddrinfo(host, port, hints, result))
    }
}

extern "C" fn on_throttle(_: *mut Client, _broker: CStrPtr, _broker_id: i32, time_ms: c_int, context: &Context) {
    context.sockets.on_throttle(time_ms);
}

extern "C" fn on_request(
    _: *mut Client,
    socket: c_int,
    _broker: CStrPtr,
    _broker_id: i32,
    _api_key: i16,
    _api_version: i16,
    _correlation_id: i32,
    _bytes: usize,
    context: &Context,
) -> ErrorCode {
    context.sockets.on_request(socket);
    OK
}

/// Also called, with no bytes, for a request that has failed without a response.
extern "C" fn on_response(
    _: *mut Client,
    _socket: c_int,
    _broker: CStrPtr,
    _broker_id: i32,
    _api_key: i16,
    _api_version: i16,
    _correlation_id: i32,
    bytes: usize,
    _round_trip_us: i64,
    _code: i32,
    context: &Context,
) -> ErrorCode {
    if bytes > 0 {
        context.sockets.on_response();
    }
    OK
}

/// Called in a background thread at the start, before a token expires, and ten seconds after a failure.
unsafe extern "C" fn refresh_token(client: *mut Client, _config: CStrPtr, context: &Context) {
    let Some(provider) = &context.provider else { return };
    let mut error_buffer = [0 as c_char; ERROR_BUFFER_BYTES];
    // SAFETY: the client is alive and copies all texts. The list and the buffer have the given sizes.
    unsafe {
        match token(provider, context) {
            Ok(NativeToken { strings, expires_ms }) => {
                let mut strings: Vec<CStrPtr> = strings.iter().map(|text| text.as_ptr()).collect();
                let value = strings[0];
                let principal = strings[1];
                let extensions = &mut strings[2..];
                let list = extensions.as_mut_ptr();
                let count = extensions.len();
                let buffer = error_buffer.as_mut_ptr();
                let code = sys::rd_kafka_oauthbearer_set_token(
                    client,
                    value,
                    expires_ms,
                    principal,
                    list,
                    count,
                    buffer,
                    ERROR_BUFFER_BYTES,
                );
                if code != OK {
                    sys::rd_kafka_oauthbearer_set_token_failure(client, buffer);
                }
            }
            Err(message) => _ = sys::rd_kafka_oauthbearer_set_token_failure(client, message.as_ptr()),
        }
    }
}

/// A token in the form that librdkafka needs.
struct NativeToken {
    /// The token, the principal, and then the name and the value of each extension.
    strings: Vec<CString>,
    expires_ms: i64,
}

fn token(provider: &Provider, context: &Context) -> Result<NativeToken, CString> {
    let token = provider.token_blocking(&context.closed);
    let token = token.map_err(|error| CString::new(error.text.replace('\0', "")).unwrap_or_default())?;
    let extensions = provider.extensions().flat_map(|(name, value)| [name, value]);
    let strings = [token.value.as_str(), provider.client()].into_iter().chain(extensions).map(CString::new);
    let strings = strings.collect::<Result<_, _>>().map_err(|_| c"the token contains a NUL character".to_owned())?;
    Ok(NativeToken { strings, expires_ms: token.expires_ms })
}
