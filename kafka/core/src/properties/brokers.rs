//! Broker addresses, as in `bootstrap.servers`.

use std::net::Ipv6Addr;

/// librdkafka's default port.
const DEFAULT_PORT: u16 = 9092;

/// Protocols before an address, as in a broker's `listeners`: `SASL_SSL://broker-1:9094`. Other listener names are
/// allowed too.
const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
/// Protocols that are not Kafka's.
const OTHER_PROTOCOLS: [&str; 2] = ["http", "https"];

/// One address.
struct Broker<'a> {
    /// The name or protocol of the listener.
    listener: Option<&'a str>,
    host: &'a str,
    port: Option<u16>,
}

/// The list for librdkafka: `HOST:PORT`, separated by commas.
///
/// Java ignores a protocol before an address. librdkafka drops the address if its protocol differs from
/// `security.protocol`. Some users separate addresses by spaces or semicolons.
pub(super) fn normalized(list: &str) -> Result<String, String> {
    let brokers = items(list).map(|text| Broker::of(text).ok_or_else(|| no_address(text)));
    let brokers = brokers.collect::<Result<Vec<_>, _>>()?;
    if brokers.is_empty() {
        return Err(no_address(list));
    }
    let address = |broker: &Broker<'_>| format!("{}:{}", broker.host, broker.port.unwrap_or(DEFAULT_PORT));
    Ok(brokers.iter().map(address).collect::<Vec<_>>().join(","))
}

/// Checks that each address has a port. This detects mistyped addresses.
pub(super) fn check_ports(list: &str) -> Result<(), String> {
    let portless = items(list).find(|text| Broker::of(text).is_some_and(|broker| broker.port.is_none()));
    portless.map_or(Ok(()), |text| Err(no_address(text)))
}

/// The security protocol before the first address that has one.
pub(super) fn protocol(list: &str) -> Option<&'static str> {
    let mut listeners = items(list).filter_map(|text| Broker::of(text)?.listener);
    listeners.find_map(|name| PROTOCOLS.into_iter().find(|protocol| protocol.eq_ignore_ascii_case(name)))
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(|c: char| c.is_whitespace() || matches!(c, ',' | ';')).filter(|item| !item.is_empty())
}

fn no_address(text: &str) -> String {
    format!("{text:?} is not a broker address: use HOST:PORT, such as broker-1:9092")
}

impl<'a> Broker<'a> {
    fn of(text: &'a str) -> Option<Self> {
        let (listener, address) = match text.split_once("://") {
            // A path after the address is ignored.
            Some((listener, rest)) => (Some(listener), rest.split_once('/').map_or(rest, |(address, _)| address)),
            None => (None, text),
        };
        let is_other = |name: &str| OTHER_PROTOCOLS.iter().any(|other| other.eq_ignore_ascii_case(name));
        if listener.is_some_and(|name| !is_name(name) || is_other(name)) {
            return None;
        }
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !address.ends_with(']') => (host, Some(port.parse().ok().filter(|port| *port > 0)?)),
            _ => (address, None),
        };
        let is_host = match host.strip_prefix('[') {
            Some(inner) => inner.strip_suffix(']').is_some_and(|inner| inner.parse::<Ipv6Addr>().is_ok()),
            // A number would be an IPv4 address. It is a port that was separated from its host.
            None => is_name(host) && !host.bytes().all(|byte| byte.is_ascii_digit()),
        };
        is_host.then_some(Self { listener, host, port })
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_spellings_of_addresses_are_accepted() {
        for (list, expected) in [
            ("a:9092", "a:9092"),
            ("127.0.0.1:1, [::1]:9092 ,", "127.0.0.1:1,[::1]:9092"),
            ("PLAINTEXT://a:1,b:2", "a:1,b:2"),
            ("sasl_ssl://a:9093/", "a:9093"),
            ("EXTERNAL://a:9094", "a:9094"),
            ("a:1;b:2; c:3", "a:1,b:2,c:3"),
            ("a:1 b:2\tc:3", "a:1,b:2,c:3"),
            ("a,[::1]", "a:9092,[::1]:9092"),
        ] {
            assert_eq!(normalized(list).as_deref(), Ok(expected), "{list}");
        }
    }

    #[test]
    fn an_invalid_address_is_named() {
        for (list, named) in [
            ("a:1,b:x", "b:x"),
            ("127.0.0.1:99999", "127.0.0.1:99999"),
            ("a:0", "a:0"),
            ("http://a:9092", "http://a:9092"),
            ("::1:9092", "::1:9092"),
            ("a 9092", "9092"),
            ("a\u{200B}:1", "a\u{200B}:1"),
            (" ,", " ,"),
        ] {
            let error = normalized(list).unwrap_err();
            assert!(error.starts_with(&format!("{named:?} is not a broker address")), "{error}");
        }
    }

    #[test]
    fn a_missing_port_is_found() {
        assert_eq!(check_ports("a:1,SSL://b:2"), Ok(()));
        for (list, named) in [("foo", "foo"), ("a:9092,b", "b"), ("SSL://a", "SSL://a")] {
            assert!(check_ports(list).unwrap_err().starts_with(&format!("{named:?} is not")), "{list}");
        }
    }

    #[test]
    fn the_protocol_before_an_address_is_known() {
        assert_eq!(protocol("a:1,ssl://b:2"), Some("SSL"));
        assert_eq!(protocol("EXTERNAL://a:1,b:2"), None);
    }
}
