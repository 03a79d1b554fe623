//! Parses values of command lines and configuration files: sizes, durations, addresses and switches.
//!
//! This module owns the formats and their error messages. It does not know which setting a value belongs to.

use std::time::Duration;

use clap::ValueEnum;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use common::route_options::{Choice, Rate};
use common::telemetry::LogFormat;
use jiff::SignedDuration;

/// The smallest memory limit of a process. With less, a single large record does not fit into the client buffers.
const MEMORY_BYTES_MIN: usize = 16 << 20;

/// On or off.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Switch {
    On,
    Off,
}

/// The parser of a flag whose value is one of the names of an enum.
pub fn choice<T: Choice>() -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(T::NAMES).map(|name: String| T::from_name(&name).expect("clap has checked the name"))
}

/// The log format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum LogFormatArg {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}

impl From<LogFormatArg> for LogFormat {
    fn from(format: LogFormatArg) -> Self {
        match format {
            LogFormatArg::Text => Self::Text,
            LogFormatArg::Json => Self::Json,
        }
    }
}

/// An address with a host name or an IP address. Only the format is checked, so the name may not exist.
pub fn host_and_port(text: &str) -> Result<String, String> {
    match port(text) {
        Some(_) => Ok(text.to_owned()),
        None => Err("give a host and a port, such as 127.0.0.1:9404 or localhost:9404".to_owned()),
    }
}

/// The port of an address; `None` if the address is invalid.
fn port(text: &str) -> Option<u16> {
    let (host, port) = text.rsplit_once(':')?;
    is_host(host).then(|| port.parse().ok())?
}

/// Whether the text is a host name, an IPv4 address, or an IPv6 address in brackets.
fn is_host(host: &str) -> bool {
    let is_plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'));
    match host.strip_prefix('[') {
        Some(inner) => inner.strip_suffix(']').is_some_and(|inner| inner.parse::<std::net::Ipv6Addr>().is_ok()),
        None => !host.is_empty() && is_plain(host),
    }
}

/// A partition number.
pub fn partition(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| "a partition is a whole number from 0".to_owned())
}

/// A memory limit with its unit.
pub fn memory_bytes(text: &str) -> Result<usize, String> {
    match bytes(text)? {
        bytes if bytes >= MEMORY_BYTES_MIN => Ok(bytes),
        _ => Err(format!("the minimum is {}MiB", MEMORY_BYTES_MIN >> 20)),
    }
}

/// A size with its unit, more than 0.
pub fn bytes(text: &str) -> Result<usize, String> {
    let digits = text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len();
    let (number, unit) = text.split_at(digits);
    let shift = match unit.trim() {
        "KiB" => 10,
        "MiB" => 20,
        "GiB" => 30,
        _ => return Err("give a whole number with KiB, MiB or GiB, such as 96MiB".to_owned()),
    };
    let bytes = number.parse::<usize>().ok().and_then(|number| number.checked_mul(1 << shift));
    match bytes {
        Some(bytes) if bytes > 0 => Ok(bytes),
        _ => Err("give a whole number with KiB, MiB or GiB, such as 96MiB".to_owned()),
    }
}

/// Bytes per second, or `none`.
pub fn rate(text: &str) -> Result<Option<Rate>, String> {
    let size = text.strip_suffix("/s").unwrap_or(text);
    let plain = size.strip_suffix('B').and_then(|number| number.parse().ok());
    match (size, plain) {
        ("none" | "0", _) => Ok(None),
        (_, Some(number)) => Ok(Rate::new(number)),
        _ => bytes(size)
            .map(|number| Rate::new(number as u64))
            .map_err(|_| "give a whole number with KiB, MiB or GiB, such as 50MiB, or none".to_owned()),
    }
}

/// A positive duration with its unit.
pub fn duration(text: &str) -> Result<Duration, String> {
    let span = text.trim().parse::<SignedDuration>().ok().and_then(|span| Duration::try_from(span).ok());
    match span {
        Some(span) if !span.is_zero() => Ok(span),
        _ => Err("give a number with a unit, such as 500ms, 10s or 1m".to_owned()),
    }
}

/// A duration that can also be given in days.
pub fn long_duration(text: &str) -> Result<Duration, String> {
    let days = text.trim().strip_suffix('d').and_then(|days| days.parse::<u32>().ok()).filter(|days| *days > 0);
    let other = || {
        duration(text).map_err(|_| "give a time above 0 with its unit (d, h, m or s), such as 90d or 12h".to_owned())
    };
    days.map_or_else(other, |days| Ok(Duration::from_secs(86_400) * days))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_host_and_a_port() {
        for good in ["127.0.0.1:0", "localhost:9404", "[::1]:9404", "controller-1.svc:7401"] {
            assert_eq!(host_and_port(good), Ok(good.to_owned()));
        }
        for bad in ["nonsense", ":9404", "localhost:", "localhost:port", "127.0.0.1:70000", "", "http://a:1", "::1:1"] {
            assert!(host_and_port(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sizes_have_a_unit_and_a_minimum() {
        assert_eq!(memory_bytes("96MiB"), Ok(96 << 20));
        assert_eq!(memory_bytes("32768 KiB"), Ok(32 << 20));
        assert_eq!(memory_bytes("1GiB"), Ok(1 << 30));
        for bad in ["96", "96MB", "MiB", "-1MiB", "1MiB", "99999999999999999999GiB", "99999999999GiB", ""] {
            assert!(memory_bytes(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_rate_is_read_as_it_is_printed() {
        for (text, bytes) in [("50MiB", 50 << 20), ("1KiB/s", 1 << 10), ("1000B", 1_000), ("none", 0), ("0", 0)] {
            assert_eq!(rate(text), Ok(Rate::new(bytes)), "{text}");
            assert!(Rate::new(bytes).is_none_or(|read| rate(&read.to_string()) == Ok(Some(read))), "{text}");
        }
        assert!(["50", "50MB", "-1MiB", "1.5MiB", ""].iter().all(|bad| rate(bad).is_err()));
    }

    #[test]
    fn durations_have_a_unit_and_are_positive() {
        for (text, ms) in [("500ms", 500), ("10s", 10_000), ("1m 30s", 90_000), ("1.5s", 1_500)] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for bad in ["10", "", "0s", "-1s", "soon", "1 fortnight"] {
            assert!(duration(bad).is_err() && long_duration(bad).is_err(), "{bad}");
        }
        assert_eq!(long_duration("90d"), Ok(Duration::from_secs(90 * 86_400)));
        assert_eq!(long_duration("12h"), duration("12h"));
        assert!(long_duration("0d").is_err());
    }
}
