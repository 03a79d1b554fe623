//! Locations of certificates and keys, from the properties. `kafka_net::auth::tls` reads the files.

use super::{Given, shown};

/// The certificates and keys of a client.
#[derive(Clone, PartialEq, Eq)]
pub struct Tls {
    /// The certificates that the client trusts.
    pub trust: Trust,
    /// The certificate and key of this client, for brokers that ask for them.
    pub identity: Option<Identity>,
}

/// Trusted certificates.
#[derive(Clone, PartialEq, Eq)]
pub struct Trust {
    /// Their locations. If there are none, the system's trust store is used.
    pub sources: Vec<Source>,
    /// The password of the trust store.
    pub password: Option<String>,
}

/// A certificate with its private key.
#[derive(Clone, PartialEq, Eq)]
pub struct Identity {
    /// The location of the certificate and the certificates of its CAs.
    pub certificate: Source,
    /// The location of the key. In a key store, both have the same location.
    pub key: Source,
    /// The password of the key store.
    pub store_password: Option<String>,
    /// The password of the key, if it has its own.
    pub key_password: Option<String>,
}

/// A property that names certificates or keys.
#[derive(Clone, PartialEq, Eq)]
pub struct Source {
    /// The property as errors show it, without secrets.
    pub shown: String,
    /// The location.
    pub location: Location,
}

/// A file, or the value itself.
#[derive(Clone, PartialEq, Eq)]
pub enum Location {
    /// The path of a file.
    File(String),
    /// Text in PEM format; a secret if it holds a key.
    Text(String),
}

/// Finds the locations of certificates and keys. Errors contain no secrets.
pub(super) fn find(given: &Given<'_>) -> Result<Tls, String> {
    Ok(Tls { trust: trust(given)?, identity: identity(given)? })
}

fn trust(given: &Given<'_>) -> Result<Trust, String> {
    let mut sources = Vec::new();
    for key in ["ssl.truststore.location", "ssl.ca.location"] {
        // "probe" is librdkafka's word for the system's certificates.
        sources.extend(file(given, key)?.filter(|source| source.location != Location::File("probe".to_owned())));
    }
    for key in ["ssl.truststore.certificates", "ssl.ca.pem"] {
        sources.extend(text(given, key)?);
    }
    Ok(Trust { sources, password: given.value("ssl.truststore.password")? })
}

fn identity(given: &Given<'_>) -> Result<Option<Identity>, String> {
    let store_password = given.value("ssl.keystore.password")?;
    let key_password = given.value("ssl.key.password")?;
    if let Some(store) = file(given, "ssl.keystore.location")? {
        return Ok(Some(Identity { certificate: store.clone(), key: store, store_password, key_password }));
    }
    let first = |java, own, location| -> Result<_, String> {
        Ok(text(given, java)?.or(text(given, own)?).or(file(given, location)?))
    };
    let certificate = first("ssl.keystore.certificate.chain", "ssl.certificate.pem", "ssl.certificate.location")?;
    let key = first("ssl.keystore.key", "ssl.key.pem", "ssl.key.location")?;
    // One file may hold both.
    let both = certificate.clone().or(key.clone()).zip(key.or(certificate));
    Ok(both.map(|(certificate, key)| Identity { certificate, key, store_password, key_password }))
}

fn file(given: &Given<'_>, key: &str) -> Result<Option<Source>, String> {
    let Some(path) = given.value(key)? else { return Ok(None) };
    let shown = shown(key, given.raw(key).unwrap_or_default());
    Ok(Some(Source { shown, location: Location::File(path.trim().to_owned()) }))
}

fn text(given: &Given<'_>, key: &str) -> Result<Option<Source>, String> {
    let text = given.value(key)?;
    Ok(text.map(|text| Source { shown: key.to_owned(), location: Location::Text(text) }))
}

#[cfg(test)]
mod tests {
    use common::config::ClusterConfig;
    use common::ids::ClusterName;

    use super::super::client_tls;
    use super::*;

    fn found(pairs: &[(&str, &str)]) -> Result<Tls, String> {
        let name = ClusterName::new("east").unwrap();
        let properties = pairs.iter().copied().collect();
        client_tls(&ClusterConfig { name, properties }).map_err(|error| error.text)
    }

    fn file(key: &str, path: &str) -> Source {
        Source { shown: format!("{key}={path}"), location: Location::File(path.to_owned()) }
    }

    fn text(key: &str, text: &str) -> Source {
        Source { shown: key.to_owned(), location: Location::Text(text.to_owned()) }
    }

    #[test]
    fn trusted_certificates_are_where_any_of_the_properties_says() {
        for (pairs, sources) in [
            (&[][..], vec![]),
            (&[("ssl.ca.location", "probe")], vec![]),
            (
                &[("ssl.truststore.location", " t.jks "), ("ssl.truststore.type", "JKS")],
                vec![file("ssl.truststore.location", "t.jks")],
            ),
            (
                &[("ssl.ca.location", "ca.pem"), ("ssl.truststore.certificates", "C")],
                vec![file("ssl.ca.location", "ca.pem"), text("ssl.truststore.certificates", "C")],
            ),
        ] {
            assert!(found(pairs).unwrap().trust.sources == sources, "{pairs:?}");
        }
    }

    #[test]
    fn a_certificate_and_its_key_come_from_a_store_or_from_two_places() {
        for (pairs, expected) in [
            (&[("ssl.key.password", "x")][..], None),
            (&[("ssl.keystore.location", "k"), ("ssl.key.location", "old")], {
                let store = file("ssl.keystore.location", "k");
                Some((store.clone(), store))
            }),
            (
                &[("ssl.keystore.key", "K"), ("ssl.keystore.certificate.chain", "C")],
                Some((text("ssl.keystore.certificate.chain", "C"), text("ssl.keystore.key", "K"))),
            ),
            (&[("ssl.certificate.location", "both")], {
                let one = file("ssl.certificate.location", "both");
                Some((one.clone(), one))
            }),
            (
                &[("ssl.certificate.location", "c"), ("ssl.key.pem", "K")],
                Some((file("ssl.certificate.location", "c"), text("ssl.key.pem", "K"))),
            ),
        ] {
            let identity = found(pairs).unwrap().identity;
            assert!(identity.map(|identity| (identity.certificate, identity.key)) == expected, "{pairs:?}");
        }
    }
}
