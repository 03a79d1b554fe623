//! Adjusts combinations of valid settings that librdkafka would reject, but Java accepts.

use std::collections::BTreeMap;

/// librdkafka's smallest `message.max.bytes`.
const MESSAGE_BYTES_MIN: &str = "1000";

/// Pauses with their upper limits, and librdkafka's defaults for these limits.
const PAUSES: [(&str, &str, u64); 2] =
    [("reconnect.backoff.ms", "reconnect.backoff.max.ms", 10_000), ("retry.backoff.ms", "retry.backoff.max.ms", 1_000)];

/// librdkafka's default for `socket.timeout.ms`.
const REQUEST_TIMEOUT_MS: u64 = 60_000;

/// Adjusts the settings of one client.
pub(super) fn reconcile(config: &mut BTreeMap<String, String>) {
    // Consumers use `message.max.bytes` only as the lower limit of `fetch.max.bytes`.
    if config.contains_key("fetch.max.bytes") {
        config.insert("message.max.bytes".to_owned(), MESSAGE_BYTES_MIN.to_owned());
    }
    let number = |config: &BTreeMap<String, String>, name: &str| config.get(name)?.parse::<u64>().ok();
    // The broker must answer before the request times out.
    let wait_max = number(config, "socket.timeout.ms").unwrap_or(REQUEST_TIMEOUT_MS) / 2;
    if number(config, "fetch.wait.max.ms").is_some_and(|wait| wait > wait_max) {
        config.insert("fetch.wait.max.ms".to_owned(), wait_max.to_string());
    }
    for (first, longest, default) in PAUSES {
        let number = |name: &str| number(config, name);
        if let Some(pause) = number(first).filter(|pause| *pause > number(longest).unwrap_or(default)) {
            config.insert(longest.to_owned(), pause.to_string());
        }
    }
}
