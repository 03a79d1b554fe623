//! The data of a client's callbacks. librdkafka passes the same pointer to all of them.

use std::ffi::c_void;
use std::sync::Arc;

use rdkafka_sys as sys;
use tokio::sync::Notify;

use super::handshake::Handshakes;
use super::sockets::Sockets;
use super::tokens;
use crate::auth::oauth::Provider;
use crate::auth::tls::Parties;

/// Boxed, so that its address stays the same as long as the client lives.
#[derive(Debug)]
pub(super) struct Callbacks {
    pub sockets: Sockets,
    /// With TLS.
    pub handshakes: Option<Handshakes>,
    /// With SASL/OAUTHBEARER.
    pub provider: Option<Arc<Provider>>,
    /// Notified when the client ends.
    pub ended: Notify,
}

impl Callbacks {
    /// Registers the callbacks with the configuration of a future client. The result must outlive that client.
    pub fn register(
        parties: Option<Parties>,
        provider: Option<Arc<Provider>>,
        config: *mut sys::rd_kafka_conf_t,
    ) -> Box<Self> {
        let handshakes = parties.map(Handshakes::new);
        let callbacks = Box::new(Self { sockets: Sockets::default(), handshakes, provider, ended: Notify::new() });
        // SAFETY: the configuration is alive, and keeps the pointer for the callbacks.
        unsafe { sys::rd_kafka_conf_set_opaque(config, (&raw const *callbacks).cast_mut().cast()) };
        Sockets::register(config);
        if callbacks.handshakes.is_some() {
            Handshakes::register(config);
        }
        if callbacks.provider.is_some() {
            tokens::register(config);
        }
        callbacks
    }

    /// The data for a callback.
    ///
    /// # Safety
    /// `opaque` is the pointer that librdkafka passes to a callback of a client, and that client is alive.
    pub unsafe fn of<'a>(opaque: *mut c_void) -> &'a Self {
        // SAFETY: `register` stored a pointer to the box's content, which outlives the client and is only read.
        unsafe { &*opaque.cast::<Self>() }
    }
}
