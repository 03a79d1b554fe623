//! Turns librdkafka's failures into errors whose text stays the same when the failure repeats.

use std::fmt;

use common::ids::TopicPartition;
use kafka_core::error::{Error, ErrorKind, Suspect};

use super::ffi::Failure;
use crate::code::Code;
use crate::reached::Listener;

/// An error that names the operation and the failure.
pub(super) fn error(operation: impl fmt::Display, failure: &Failure) -> Error {
    Error::new(failure.code.kind(), format_args!("{operation}: {}", text(failure)))
}

/// The text of a failure without the part that varies: `(after 3ms in state CONNECT)`.
pub(super) fn text(failure: &Failure) -> String {
    let text = failure.text.trim_end();
    let text = text.rfind(" (after ").filter(|_| text.ends_with(')')).map_or(text, |end| &text[..end]);
    match failure.code {
        Code::TRANSPORT | Code::RESOLVE => explain_connection_error(text),
        // The broker has sent no message.
        _ if text.ends_with(':') => format!("{text} {}", failure.code),
        _ => text.to_owned(),
    }
}

/// Adds advice to a connection error if a broker has advertised an address that has never worked. librdkafka writes
/// such an error as `[PROTOCOL://]HOST:PORT/ID: CAUSE`, where the id is `bootstrap` for one of `bootstrap.servers`.
fn explain_connection_error(text: &str) -> String {
    let with_advice = || {
        let (name, cause) = text.split_once(": ")?;
        let (address, id) = name.rsplit_once('/')?;
        let (protocol, host_and_port) = address.split_once("://").unwrap_or(("", address));
        let listener = Listener { address: host_and_port.to_owned(), has_tls: protocol.ends_with("ssl") };
        if listener.has_responded() {
            // After this word, librdkafka guesses at `security.protocol`.
            let cause = if cause.starts_with("Disconnected") { "Disconnected" } else { cause };
            return Some(format!("{name}: {cause}"));
        }
        let advice = Suspect::AdvertisedListener.advice();
        Some(format!("broker {} advertises {address}: {cause}; {advice}", id.parse::<i32>().ok()?))
    };
    with_advice().unwrap_or_else(|| text.to_owned())
}

/// A partition's number in librdkafka's type.
pub(super) fn partition_number(partition: &TopicPartition) -> Result<i32, Error> {
    i32::try_from(partition.partition.0)
        .map_err(|_| Error::new(ErrorKind::UnknownTopic, format!("{partition}: no cluster has so many partitions")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(code: Code, text: &str) -> String {
        super::text(&Failure { code, text: text.to_owned() })
    }

    #[test]
    fn a_lost_connection_has_the_same_text_each_time() {
        for after in ["after 17ms in state UP", "after 3ms in state UP, 2 identical error(s) suppressed"] {
            assert_eq!(
                text(Code::TRANSPORT, &format!("a:1/bootstrap: Disconnected ({after})")),
                "a:1/bootstrap: Disconnected"
            );
        }
    }

    #[test]
    fn an_address_that_a_broker_advertises_is_called_so() {
        let text = text(Code::RESOLVE, "ssl://[::1]:9092/2: Failed to resolve (after 1ms in state CONNECT)");
        assert!(text.starts_with("broker 2 advertises ssl://[::1]:9092: Failed to resolve; "), "{text}");
        assert!(text.contains("advertised.listeners"), "{text}");
    }

    #[test]
    fn a_failure_without_words_has_those_of_its_code() {
        let expected = "ConsumerGroupDescribe: Broker: Not coordinator";
        assert_eq!(text(Code::NOT_COORDINATOR, "ConsumerGroupDescribe: "), expected);
    }
}
