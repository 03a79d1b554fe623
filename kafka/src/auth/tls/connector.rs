//! TLS with the same OpenSSL, certificates and keys as librdkafka.

use std::collections::BTreeMap;
use std::fmt;

use openssl::error::ErrorStack;
use openssl::pkey::PKey;
use openssl::ssl::{SslConnector, SslFiletype, SslMethod, SslVerifyMode};
use openssl::x509::X509;
use openssl::x509::store::{X509Lookup, X509StoreBuilder};
use openssl::x509::verify::X509VerifyFlags;
use tokio::net::TcpStream;
use tokio_openssl::SslStream;

use crate::error::{Error, ErrorKind};

/// Makes TLS connections.
pub struct Connector {
    connector: SslConnector,
    checks_host: bool,
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").field("checks_host", &self.checks_host).finish_non_exhaustive()
    }
}

impl Connector {
    pub fn new(values: &BTreeMap<String, String>) -> Result<Self, Error> {
        let checks_host = values.get("ssl.endpoint.identification.algorithm").is_none_or(|value| value != "none");
        match connector(values) {
            Ok(connector) => Ok(Self { connector, checks_host }),
            Err(error) => Err(Error::new(ErrorKind::Config, format_args!("cannot prepare TLS: {error}"))),
        }
    }

    /// Encrypts a connection.
    pub async fn connect(&self, host: &str, socket: TcpStream) -> Result<SslStream<TcpStream>, Error> {
        let failed = |why: String| Error::new(ErrorKind::Protocol, format_args!("the TLS handshake failed: {why}"));
        let mut configuration = self.connector.configure().map_err(|error| failed(error.to_string()))?;
        configuration.set_verify_hostname(self.checks_host);
        let ssl = configuration.into_ssl(host).map_err(|error| failed(error.to_string()))?;
        let mut stream = SslStream::new(ssl, socket).map_err(|error| failed(error.to_string()))?;
        std::pin::Pin::new(&mut stream).connect().await.map_err(|error| {
            let verified = stream.ssl().verify_result();
            let why = match verified == openssl::x509::X509VerifyResult::OK {
                true => error.to_string(),
                false => format!("the certificate of {host} is rejected: {verified}"),
            };
            failed(why)
        })?;
        Ok(stream)
    }
}

fn connector(values: &BTreeMap<String, String>) -> Result<SslConnector, ErrorStack> {
    let text = |name: &str| values.get(name).map(String::as_str).filter(|value| !value.is_empty());
    let mut builder = SslConnector::builder(SslMethod::tls_client())?;
    if text("enable.ssl.certificate.verification") == Some("false") {
        builder.set_verify(SslVerifyMode::NONE);
    }
    let trusted = text("ssl.ca.pem").map(|pem| X509::stack_from_pem(pem.as_bytes())).transpose()?.unwrap_or_default();
    let location = text("ssl.ca.location");
    if !trusted.is_empty() || location.is_some_and(|location| location != "probe") {
        // Only the given certificates count, not the system's.
        let mut store = X509StoreBuilder::new()?;
        for certificate in trusted {
            store.add_cert(certificate)?;
        }
        if let Some(directory) = location.filter(|location| *location != "probe") {
            store.add_lookup(X509Lookup::hash_dir())?.add_dir(directory, SslFiletype::PEM)?;
        }
        // An authority that the user names need not be a root.
        store.set_flags(X509VerifyFlags::PARTIAL_CHAIN)?;
        builder.set_cert_store(store.build());
    } else {
        let probed = openssl_probe::probe();
        if let Some(file) = probed.cert_file {
            builder.set_ca_file(file)?;
        } else {
            builder.set_default_verify_paths()?;
        }
    }
    if let Some(revoked) = text("ssl.crl.location") {
        let store = builder.cert_store_mut();
        store.add_lookup(X509Lookup::file())?.load_crl_file(revoked, SslFiletype::PEM)?;
        store.set_flags(X509VerifyFlags::CRL_CHECK)?;
    }
    if let Some(pem) = text("ssl.certificate.pem") {
        let mut chain = X509::stack_from_pem(pem.as_bytes())?.into_iter();
        if let Some(own) = chain.next() {
            builder.set_certificate(&own)?;
        }
        for authority in chain {
            builder.add_extra_chain_cert(authority)?;
        }
    }
    if let Some(pem) = text("ssl.key.pem") {
        let key = PKey::private_key_from_pem(pem.as_bytes())?;
        builder.set_private_key(&key)?;
    }
    if let Some(ciphers) = text("ssl.cipher.suites") {
        builder.set_cipher_list(ciphers)?;
    }
    if let Some(curves) = text("ssl.curves.list") {
        builder.set_groups_list(curves)?;
    }
    if let Some(algorithms) = text("ssl.sigalgs.list") {
        builder.set_sigalgs_list(algorithms)?;
    }
    Ok(builder.build())
}
