//! What the callbacks of a client do: they open its sockets, check certificates and provide tokens. No `unsafe` code;
//! `ffi` connects them to the C library.

mod sockets;

use std::sync::Arc;

use parking_lot::Mutex;
use rdkafka::ClientContext;
use tokio::sync::Notify;

use crate::auth::oauth::Provider;
use crate::auth::tls::{self, LocalCertificates, RejectedCertificate};
pub use sockets::Sockets;

/// The state that the threads of one client share.
#[derive(Default)]
pub struct Context {
    pub sockets: Sockets,
    /// The trusted CAs and the client certificate, if the client uses TLS.
    pub local_certificates: Option<LocalCertificates>,
    /// Why the last certificate of a broker was rejected. librdkafka's error does not say that.
    rejection: Mutex<Option<String>>,
    /// The token provider, if the client uses SASL/OAUTHBEARER.
    pub provider: Option<Arc<Provider>>,
    /// Interrupts the wait for a token.
    pub closed: Notify,
}

impl ClientContext for Context {}

impl Context {
    pub fn new(local_certificates: Option<LocalCertificates>, provider: Option<Arc<Provider>>) -> Self {
        Self { local_certificates, provider, ..Self::default() }
    }

    /// Whether to accept a certificate that OpenSSL rejects. If not, stores the reason.
    pub fn accepts_certificate(&self, certificate: &RejectedCertificate<'_>) -> bool {
        let Some(local_certificates) = &self.local_certificates else { return false };
        let Some(rejection) = tls::explain_broker_certificate(local_certificates, certificate) else { return true };
        *self.rejection.lock() = Some(rejection);
        false
    }

    /// The cause and the remedy, if an error of the client is about a certificate.
    pub fn explain_certificate(&self, error: &str) -> Option<String> {
        let local_certificates = self.local_certificates.as_ref()?;
        if error.contains("certificate verify failed") {
            return self.rejection.lock().clone();
        }
        tls::explain_client_certificate(local_certificates, error)
    }

    /// Interrupts all callbacks that wait, because the client joins its threads when it is destroyed.
    pub fn close(&self) {
        self.sockets.interrupt();
        self.closed.notify_one();
    }
}
