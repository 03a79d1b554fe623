//! Explains failed TLS handshakes: the certificate, the property and the remedy. Pure.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

use openssl::asn1::Asn1TimeRef;
use openssl::x509::{X509, X509NameRef, X509Ref};
use openssl_sys as code;

use super::stores;

/// The certificates on this side of a connection.
#[derive(Clone, Default)]
pub struct LocalCertificates {
    /// The properties that name the trusted certificates.
    pub trusted_by: String,
    /// The trusted certificates; empty for the system's trust store.
    pub trusted: Vec<X509>,
    pub own: Option<ClientCertificate>,
}

/// The certificate with which this client authenticates.
#[derive(Clone)]
pub struct ClientCertificate {
    /// The property that names the certificate, for error texts.
    pub property: String,
    pub certificate: X509,
}

impl fmt::Debug for LocalCertificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Parties").field("trusted_by", &self.trusted_by).finish_non_exhaustive()
    }
}

/// A certificate of a broker's chain that OpenSSL rejects.
pub struct RejectedCertificate<'a> {
    /// The broker's address.
    pub broker: &'a str,
    /// OpenSSL's error code.
    pub error: i32,
    /// OpenSSL's error text.
    pub text: &'a str,
    /// The position in the chain; 0 is the broker's own certificate.
    pub depth: i32,
    /// The certificate, in DER.
    pub certificate: &'a [u8],
}

/// Why the certificate is rejected. `None` if Java would accept it: Java ignores the dates and the type of CA
/// certificates that are in the trust store.
pub fn explain_broker_certificate(
    local_certificates: &LocalCertificates,
    refused: &RejectedCertificate<'_>,
) -> Option<String> {
    let RejectedCertificate { broker, error, text, depth, certificate } = *refused;
    let Ok(certificate) = X509::from_der(certificate) else {
        return Some(format!("the certificate of broker {broker} is damaged"));
    };
    let is_ca = depth > 0;
    let tolerated_ca_errors =
        [code::X509_V_ERR_CERT_HAS_EXPIRED, code::X509_V_ERR_CERT_NOT_YET_VALID, code::X509_V_ERR_INVALID_CA];
    if is_ca && tolerated_ca_errors.contains(&error) && local_certificates.trusted.contains(&certificate) {
        return None;
    }
    let subject = name(certificate.subject_name());
    let which = if is_ca {
        format!("the certificate of CA {subject}, which signed the certificate of broker {broker},")
    } else {
        format!("the certificate of broker {broker}")
    };
    let trusted_by = &local_certificates.trusted_by;
    Some(match error {
        code::X509_V_ERR_CERT_HAS_EXPIRED => {
            format!("{which} expired on {}: renew it on the broker", date(certificate.not_after()))
        }
        code::X509_V_ERR_CERT_NOT_YET_VALID => {
            let from = date(certificate.not_before());
            format!("{which} is valid from {from} on: check the clocks of this machine and the broker")
        }
        code::X509_V_ERR_HOSTNAME_MISMATCH | code::X509_V_ERR_IP_ADDRESS_MISMATCH => format!(
            "the certificate of broker {broker} is not valid for this host name, but for {}: use such a name in \
             bootstrap.servers and in advertised.listeners of the broker, or renew the certificate with the right names \
             (an empty ssl.endpoint.identification.algorithm turns the check off)",
            names(&certificate)
        ),
        code::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT
        | code::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
        | code::X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE
        | code::X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT
        | code::X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN => format!(
            "the certificate of broker {broker} is not trusted: its CA, {}, is not in {trusted_by}: set \
             ssl.truststore.location to a file with the certificate of that CA",
            name(certificate.issuer_name())
        ),
        _ => format!("{which} is refused: {text}: renew it on the broker"),
    })
}

/// TLS alerts of brokers that reject the certificate of a client.
const ALERTS: [&str; 7] = [
    "alert certificate required",
    "alert bad certificate",
    "alert certificate unknown",
    "alert certificate expired",
    "alert certificate revoked",
    "alert unsupported certificate",
    "alert unknown ca",
];

/// Why a broker rejected the certificate of this client. `None` if the failure has another cause.
pub fn explain_client_certificate(local_certificates: &LocalCertificates, failure: &str) -> Option<String> {
    let alert = ALERTS.iter().find(|alert| failure.contains(**alert))?;
    // librdkafka begins with "ssl://ADDRESS/ID: "
    let broker = failure.strip_prefix("ssl://").or(failure.strip_prefix("sasl_ssl://"));
    let broker = broker.and_then(|text| text.split(['/', ' ']).next()).map_or(String::new(), |name| format!(" {name}"));
    Some(match &local_certificates.own {
        None => format!(
            "broker{broker} asks for a certificate of this client, and none is set: set ssl.keystore.location to a file \
             with the certificate and its key"
        ),
        Some(ClientCertificate { property, certificate }) if !stores::is_valid_now(certificate) => format!(
            "broker{broker} refuses the certificate of this client: it is valid from {} to {}: renew it in {property}",
            date(certificate.not_before()),
            date(certificate.not_after())
        ),
        Some(ClientCertificate { property, certificate }) => format!(
            "broker{broker} refuses the certificate of this client ({alert}): add the certificate of its CA, {}, to \
             the trust store of the broker, or to {property} if it is an intermediate CA",
            name(certificate.issuer_name())
        ),
    })
}

fn date(time: &Asn1TimeRef) -> String {
    time.to_string()
}

/// A name as `CN=x, O=y`.
fn name(name: &X509NameRef) -> String {
    let part = |entry: &openssl::x509::X509NameEntryRef| {
        let value = entry.data().to_string().unwrap_or_default();
        format!("{}={value}", entry.object().nid().short_name().unwrap_or("?"))
    };
    name.entries().map(part).collect::<Vec<_>>().join(", ")
}

/// The host names and addresses that a certificate is valid for.
fn names(certificate: &X509Ref) -> String {
    let mut names: Vec<String> = Vec::new();
    for entry in certificate.subject_alt_names().iter().flatten() {
        names.extend(entry.dnsname().map(str::to_owned));
        names.extend(entry.ipaddress().and_then(|bytes| match *bytes {
            [a, b, c, d] => Some(Ipv4Addr::new(a, b, c, d).to_string()),
            _ => <[u8; 16]>::try_from(bytes).ok().map(|bytes| Ipv6Addr::from(bytes).to_string()),
        }));
    }
    if names.is_empty() { name(certificate.subject_name()) } else { names.join(", ") }
}
