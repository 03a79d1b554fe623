//! The client's messages in the SASL mechanism GSSAPI (RFC 4752).
//!
//! ```text
//! client                          broker
//! the service ticket      ──>
//!                         <──     proof that it has the service's key
//! an empty message        ──>
//!                         <──     its security layers, signed
//! "no layer", signed      ──>
//!                         <──     an empty message
//! ```

use std::sync::Arc;

use kafka_core::error::{Error, ErrorKind};

use super::gssapi::Context;
use super::schedule::Cause;
use super::{Login, errors};

/// The bit for "no security layer". Kafka never wraps requests: it uses TLS instead.
const NO_SECURITY_LAYER: u8 = 1;

pub struct Exchange {
    login: Arc<Login>,
    /// `None` after the client's last message.
    context: Option<Context>,
}

impl Exchange {
    /// Starts an exchange with the broker on this host, and returns its first message.
    pub async fn begin(login: &Arc<Login>, host: &str) -> Result<(Self, Vec<u8>), Error> {
        let service = login.config.service(host);
        let credential = login.run(|config, tickets| tickets.credential(config)).await?;
        let starting = login.run(move |config, tickets| tickets.start_context(config, credential, &service));
        let (context, token) = starting.await?;
        Ok((Self { login: login.clone(), context: Some(context) }, token))
    }

    /// Handles a message of the broker. Returns the next message to send, or `None` when authentication is complete.
    pub async fn respond(&mut self, token: Vec<u8>) -> Result<Option<Vec<u8>>, Error> {
        let Some(mut context) = self.context.take() else { return Ok(None) };
        // These calls need no KDC, but the library can resolve the host again, and wait for the lock of the credential.
        let responding = self.login.run(move |_, _| {
            if context.is_established() {
                return Ok((None, select_security_layer(context, token)?));
            }
            let message = context.step(&token).map_err(errors::invalid_token)?;
            Ok((Some(context), message))
        });
        let (context, message) = responding.await?;
        self.context = context;
        Ok(Some(message))
    }

    /// Handles a refusal by the broker, and returns the remedy.
    pub fn on_refused(&self) -> &'static str {
        // If the queue is full, the next refusal has the same effect.
        let _ = self.login.queue(Box::new(|_, tickets| tickets.on_failure(Cause::Refusal)));
        errors::BROKER_REMEDY
    }
}

/// The offer and the selection both consist of a bit mask, and three bytes with the greatest size of a wrapped message.
fn select_security_layer(mut context: Context, offer: Vec<u8>) -> Result<Vec<u8>, Error> {
    let offer = context.unwrap_token(offer).map_err(errors::invalid_token)?;
    if !matches!(offer[..], [layers, _, _, _] if layers & NO_SECURITY_LAYER != 0) {
        let text = "the broker requires a SASL security layer; let it accept the quality of protection \"auth\"";
        return Err(Error::new(ErrorKind::Protocol, text));
    }
    context.wrap_message(&[NO_SECURITY_LAYER, 0, 0, 0]).map_err(errors::invalid_token)
}
