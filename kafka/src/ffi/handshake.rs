//! Checks brokers' certificates like Java, and keeps the reasons for rejected ones, which librdkafka's errors lack.
//!
//! OpenSSL accepts a chain only if it ends with a self-signed certificate. Java, Go and curl accept one that ends with any
//! trusted certificate, and so does this process.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::slice;
use std::sync::{Mutex, Once, PoisonError};

use openssl::x509::X509VerifyResult;
use openssl_sys as ssl;
use rdkafka_sys as sys;

use super::callbacks::Callbacks;
use super::code::{Code, Failure};
use crate::auth::tls::{self, Parties, Refused};

/// The handshakes of one client.
#[derive(Debug)]
pub(super) struct Handshakes {
    parties: Parties,
    refusal: Mutex<Option<String>>,
}

impl Handshakes {
    /// For a client with these certificates.
    pub(super) fn new(parties: Parties) -> Self {
        accept_any_trusted_certificate();
        Self { parties, refusal: Mutex::default() }
    }

    /// Registers the check of certificates with a configuration that has [`Callbacks`].
    pub(super) fn register(config: *mut sys::rd_kafka_conf_t) {
        // SAFETY: the configuration is alive. The callback has the declared type and is a function, so it lives on.
        unsafe { sys::rd_kafka_conf_set_ssl_cert_verify_cb(config, Some(check)) };
    }

    /// The failure with the reason, if a certificate was refused.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let text = if failure.text.contains("certificate verify failed") {
            self.refusal.lock().unwrap_or_else(PoisonError::into_inner).clone()
        } else {
            tls::of_own_certificate(&self.parties, &failure.text)
        };
        match text {
            Some(text) => Failure { code: Code::SSL, text },
            None => failure,
        }
    }
}

/// Called for each certificate of a broker's chain, and for each of its errors. Returns 1 to continue the handshake.
unsafe extern "C" fn check(
    _client: *mut sys::rd_kafka_t,
    broker: *const c_char,
    _broker_id: i32,
    error: *mut c_int,
    depth: c_int,
    certificate: *const c_char,
    certificate_bytes: usize,
    _reason: *mut c_char,
    _reason_bytes: usize,
    opaque: *mut c_void,
) -> c_int {
    // SAFETY: the pointer of a living client. The rest is alive during the call: the name is NUL-terminated, and the
    // certificate has this length.
    let (callbacks, error, broker, certificate) = unsafe {
        (
            Callbacks::of(opaque),
            &mut *error,
            CStr::from_ptr(broker).to_string_lossy(),
            slice::from_raw_parts(certificate.cast::<u8>(), certificate_bytes),
        )
    };
    let Some(handshakes) = callbacks.handshakes.as_ref().filter(|_| *error != 0) else { return 1 };
    // SAFETY: a number that OpenSSL gave.
    let text = unsafe { X509VerifyResult::from_raw(*error) }.error_string();
    let refused = Refused { broker: &broker, error: *error, text, depth, certificate };
    let refusal = tls::of_broker_certificate(&handshakes.parties, &refused);
    if refusal.is_none() {
        *error = 0;
        return 1;
    }
    *handshakes.refusal.lock().unwrap_or_else(PoisonError::into_inner) = refusal;
    0
}

/// Accepts chains that end with any trusted certificate. This applies to the whole process, because librdkafka gives no
/// access to the settings of one client: it replaces the rules for server certificates in OpenSSL's global table.
fn accept_any_trusted_certificate() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        openssl::init();
        // SAFETY: fresh parameters with OpenSSL's own values for servers; the table takes them over. OpenSSL reads the
        // table without a lock: no client that speaks TLS exists before this has returned.
        unsafe {
            let rules = ssl::X509_VERIFY_PARAM_new();
            X509_VERIFY_PARAM_set1_name(rules, c"ssl_server".as_ptr());
            ssl::X509_VERIFY_PARAM_set_purpose(rules, ssl::X509_PURPOSE_SSL_SERVER);
            X509_VERIFY_PARAM_set_trust(rules, X509_TRUST_SSL_SERVER);
            ssl::X509_VERIFY_PARAM_set_flags(rules, ssl::X509_V_FLAG_PARTIAL_CHAIN);
            X509_VERIFY_PARAM_add0_table(rules);
        }
    });
}

const X509_TRUST_SSL_SERVER: c_int = 3;

// Missing in `openssl_sys`.
unsafe extern "C" {
    fn X509_VERIFY_PARAM_set1_name(rules: *mut ssl::X509_VERIFY_PARAM, name: *const c_char) -> c_int;
    fn X509_VERIFY_PARAM_set_trust(rules: *mut ssl::X509_VERIFY_PARAM, trust: c_int) -> c_int;
    fn X509_VERIFY_PARAM_add0_table(rules: *mut ssl::X509_VERIFY_PARAM) -> c_int;
}
