//! Tests against loopback listeners that respond as Kafka's do.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

use openssl::pkcs12::Pkcs12;
use openssl::ssl::{SslAcceptor, SslMethod};

use super::*;

/// A listener that sends these responses on each connection, in order. Like a broker, it closes a connection that
/// begins with another protocol.
fn listener(responses: &'static [&'static [u8]]) -> Address {
    serve(move |stream| drop(respond(stream, responses)))
}

/// Like `listener`, but with TLS.
fn tls_listener(responses: &'static [&'static [u8]]) -> Address {
    let store = Pkcs12::from_der(include_bytes!("../../tests/stores/keys.p12")).unwrap();
    let store = store.parse2("store-secret").unwrap();
    let mut acceptor = SslAcceptor::mozilla_intermediate_v5(SslMethod::tls_server()).unwrap();
    acceptor.set_certificate(&store.cert.unwrap()).unwrap();
    acceptor.set_private_key(&store.pkey.unwrap()).unwrap();
    let acceptor = acceptor.build();
    serve(move |stream| drop(acceptor.accept(stream).map(|stream| respond(stream, responses))))
}

fn serve(handle: impl Fn(TcpStream) + Send + 'static) -> Address {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            handle(stream);
        }
    });
    Address { host: "127.0.0.1".to_owned(), port }
}

fn respond(mut stream: impl Read + Write, responses: &[&[u8]]) -> io::Result<()> {
    for response in responses {
        let mut size = [0; 4];
        stream.read_exact(&mut size)?;
        let size = u32::from_be_bytes(size) as usize;
        if size > 1024 {
            break;
        }
        stream.read_exact(&mut vec![0; size])?;
        stream.write_all(response)?;
    }
    Ok(())
}

/// An address without a listener.
fn closed_port() -> Address {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    Address { host: "127.0.0.1".to_owned(), port: listener.local_addr().unwrap().port() }
}

/// Why no address can be used.
async fn failure(addresses: &str, protocol: &str) -> Option<Error> {
    let values = [
        ("bootstrap.servers", addresses),
        ("security.protocol", protocol),
        ("enable.ssl.certificate.verification", "false"),
        ("sasl.mechanisms", "PLAIN"),
        ("sasl.username", "user"),
        ("sasl.password", "password"),
    ];
    let settings = Settings::read(&values.map(|(name, value)| (name.to_owned(), value.to_owned())).into()).unwrap();
    let deadline = Instant::now() + Duration::from_secs(20);
    match Link::open_any(&settings.bootstrap, deadline, &settings).await.map(|link| link.address) {
        Ok(address) => Link::check_sasl_required(&address, deadline, &settings).await.err(),
        Err(error) => Some(error),
    }
}

/// ApiVersions with SaslHandshake and Metadata.
const BROKER: &[u8] = &[0, 0, 0, 22, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 17, 0, 0, 0, 1, 0, 3, 0, 0, 0, 12];
/// ApiVersions with Vote alone.
const CONTROLLER: &[u8] = &[0, 0, 0, 16, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 52, 0, 0, 0, 1];
/// SaslHandshake with ILLEGAL_SASL_STATE.
const NO_SASL: &[u8] = &[0, 0, 0, 10, 0, 0, 0, 0, 0, 34, 0, 0, 0, 0];
/// SaslHandshake with UNSUPPORTED_SASL_MECHANISM and the mechanism SCRAM-SHA-512.
const SCRAM_ONLY: &[u8] = b"\0\0\0\x19\0\0\0\0\0\x21\0\0\0\x01\0\x0dSCRAM-SHA-512";
/// A fatal alert, unexpected_message.
const ALERT: &[u8] = &[21, 3, 3, 0, 2, 2, 10];

/// The responses of a listener, the client's security protocol, and the expected error text.
type Case = (&'static [&'static [u8]], &'static str, Option<&'static str>);

#[tokio::test]
async fn a_protocol_that_the_listener_does_not_speak_is_named_with_the_property_to_set() {
    let plain: [Case; 10] = [
        (&[ALERT], "plaintext", Some("requires TLS; set security.protocol=SSL")),
        (&[ALERT], "sasl_plaintext", Some("requires TLS; set security.protocol=SASL_SSL")),
        (&[CONTROLLER], "ssl", Some("not that of a Kafka broker")),
        (&[BROKER, NO_SASL], "ssl", Some("does not use TLS; set security.protocol=PLAINTEXT")),
        (&[BROKER, NO_SASL], "plaintext", None),
        (&[BROKER, NO_SASL], "sasl_plaintext", Some("does not use SASL; set security.protocol=PLAINTEXT")),
        (&[BROKER, SCRAM_ONLY], "plaintext", Some("security.protocol=SASL_PLAINTEXT, sasl.mechanism=SCRAM-SHA-512")),
        (&[BROKER, SCRAM_ONLY], "sasl_plaintext", Some("does not accept the SASL mechanism, only SCRAM-SHA-512")),
        (&[CONTROLLER], "plaintext", Some("not that of a Kafka broker")),
        (&[b"HTTP/1.1 400 Bad Request\r\n\r\n"], "plaintext", Some("not that of a Kafka broker")),
    ];
    let tls: [Case; 4] = [
        (&[BROKER, NO_SASL], "ssl", None),
        (&[BROKER, NO_SASL], "sasl_ssl", Some("does not use SASL; set security.protocol=SSL")),
        (&[BROKER, SCRAM_ONLY], "ssl", Some("security.protocol=SASL_SSL, sasl.mechanism=SCRAM-SHA-512")),
        (&[BROKER, SCRAM_ONLY], "sasl_ssl", Some("does not accept the SASL mechanism, only SCRAM-SHA-512")),
    ];
    let plain = plain.map(|(responses, protocol, expected)| (listener(responses), protocol, expected));
    let tls = tls.map(|(responses, protocol, expected)| (tls_listener(responses), protocol, expected));
    for (address, protocol, expected) in plain.into_iter().chain(tls) {
        let address = address.to_string();
        let failure = failure(&address, protocol).await;
        match (&failure, expected) {
            (None, None) => {}
            (Some(error), Some(expected)) => {
                assert_eq!(error.kind, ErrorKind::Protocol, "{error}");
                assert!(error.text.starts_with(&address) && error.text.contains(expected), "{error}");
            }
            _ => panic!("{protocol}, {expected:?}: {failure:?}"),
        }
    }
}

#[tokio::test]
async fn a_closed_port_and_an_unknown_host_are_distinguished() {
    let closed = closed_port();
    let failure = failure(&format!("no such host:9092,{closed}"), "plaintext").await.unwrap();
    assert_eq!(failure.kind, ErrorKind::Unreachable);
    let unknown = "no such host:9092: the host name does not resolve (Name or service not known)";
    assert_eq!(failure.text, format!("{closed}: Connection refused; {unknown}"));
}

#[tokio::test]
async fn a_listener_that_closes_or_never_responds_is_no_wrong_setting() {
    let closing = listener(&[ALERT]);
    let silent = serve(|mut stream| drop(stream.read_to_end(&mut Vec::new())));
    for address in [closing, silent] {
        assert_eq!(failure(&address.to_string(), "ssl").await.unwrap().kind, ErrorKind::Unreachable);
    }
}

#[tokio::test]
async fn one_address_that_works_is_enough() {
    let works = listener(&[BROKER, NO_SASL]);
    assert_eq!(failure(&format!("{},{works}", closed_port()), "plaintext").await, None);
}
