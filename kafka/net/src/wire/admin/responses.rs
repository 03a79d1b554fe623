//! What all requests of the admin client share: error codes, and the order of results.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Duration;

use common::ids::TopicPartition;
use kafka_core::error::Error;
use kafka_protocol::protocol::StrBytes;
use tokio::time::Instant;

use crate::code::Code;
use crate::wire::link::unreachable;

/// The timeout of a request that changes nothing. A healthy broker responds in milliseconds.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of a request that changes metadata. The Kafka controller waits until all brokers know of it.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn deadline_after(timeout: Duration) -> Instant {
    Instant::now() + timeout
}

/// Turns an error code other than 0 into an error.
pub(super) fn check_code(code: i16) -> Result<(), Error> {
    check_code_and_message(code, &None)
}

/// Like `check_code`, but uses the broker's error message if there is one.
pub(super) fn check_code_and_message(code: i16, message: &Option<StrBytes>) -> Result<(), Error> {
    let code = Code(code.into());
    match message.as_deref().filter(|message| !message.is_empty()) {
        _ if code == Code::NONE => Ok(()),
        Some(message) => Err(Error::new(code.kind(), message)),
        None => Err(Error::new(code.kind(), code)),
    }
}

/// Returns the result for each key, in the order of the keys. A key that the response omits gets an error, because the
/// omission does not prove that the resource is absent.
pub(super) fn in_order<K: Hash + Eq, T: Clone>(
    keys: impl IntoIterator<Item = K>,
    results: impl IntoIterator<Item = (K, Result<T, Error>)>,
) -> Vec<Result<T, Error>> {
    let results: HashMap<_, _> = results.into_iter().collect();
    keys.into_iter().map(|key| results.get(&key).cloned().unwrap_or_else(|| Err(omitted_error()))).collect()
}

pub(super) fn omitted_error() -> Error {
    unreachable("the broker's response omits it")
}

/// The topic name and the partition index, as responses have them.
pub(super) fn key(partition: &TopicPartition) -> (&str, i32) {
    (partition.topic.as_str(), partition.partition.0.cast_signed())
}

pub(super) fn str_bytes(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
