//! The credentials for a schema registry, with the names of Confluent's clients. Each name can have the prefix
//! `schema.registry.`.

use std::collections::BTreeMap;

use super::{Given, Role, oauth};

pub(super) const PREFIX: &str = "schema.registry.";
pub(super) const USER_INFO: &str = "basic.auth.user.info";
pub const ISSUER_URL: &str = "bearer.auth.issuer.endpoint.url";
const TOKEN: &str = "bearer.auth.token";
const CLIENT_SECRET: &str = "bearer.auth.client.secret";
const SCOPE: &str = "bearer.auth.scope";
const LOGICAL_CLUSTER: &str = "bearer.auth.logical.cluster";
const IDENTITY_POOL: &str = "bearer.auth.identity.pool.id";
const BASIC_SOURCE: &str = "basic.auth.credentials.source";
const BEARER_SOURCE: &str = "bearer.auth.credentials.source";
/// The value of `BEARER_SOURCE` with which the settings of the brokers are the defaults.
const INHERIT: &str = "SASL_OAUTHBEARER_INHERIT";
/// The properties of OAuth, each with its name for brokers.
const OAUTH_SETTINGS: [(&str, &str); 4] = [
    (ISSUER_URL, "sasl.oauthbearer.token.endpoint.url"),
    ("bearer.auth.client.id", "sasl.oauthbearer.client.id"),
    (CLIENT_SECRET, "sasl.oauthbearer.client.secret"),
    (SCOPE, "sasl.oauthbearer.scope"),
];

/// Contains secrets.
pub enum Credentials {
    /// `USER:PASSWORD`.
    Basic(String),
    Bearer(String),
    /// The settings of a token provider, by their names for brokers.
    OAuth(BTreeMap<String, String>),
}

pub(super) fn is_property(key: &str) -> bool {
    let name = key.trim_start_matches(PREFIX);
    [USER_INFO, TOKEN, LOGICAL_CLUSTER, IDENTITY_POOL, BASIC_SOURCE, BEARER_SOURCE].contains(&name)
        || OAUTH_SETTINGS.iter().any(|(property, _)| name == *property)
}

pub(super) fn credentials(given: &Given<'_>) -> Result<Option<Credentials>, String> {
    match (value(given, USER_INFO)?, value(given, TOKEN)?) {
        (Some(_), Some(_)) => Err(format!("properties {USER_INFO} and {TOKEN} exclude each other: keep one of them")),
        (Some(user_info), None) if user_info.contains(':') => Ok(Some(Credentials::Basic(user_info))),
        (Some(_), None) => Err(format!("property {USER_INFO}: its value must be USER:PASSWORD")),
        (None, Some(token)) if token.bytes().all(|byte| byte.is_ascii_graphic()) => {
            Ok(Some(Credentials::Bearer(token)))
        }
        (None, Some(_)) => Err(format!("property {TOKEN}: its value must be one word of ASCII characters")),
        (None, None) => credentials_by_source(given),
    }
}

/// Only Confluent Cloud has one.
pub(super) fn has_logical_cluster(given: &Given<'_>) -> Result<bool, String> {
    Ok(value(given, LOGICAL_CLUSTER)?.is_some())
}

/// The HTTP headers that Confluent Cloud needs with a token.
pub(super) fn headers(given: &Given<'_>, credentials: &Credentials) -> Result<Vec<(&'static str, String)>, String> {
    let extensions = match credentials {
        Credentials::Basic(_) => return Ok(Vec::new()),
        Credentials::Bearer(_) => None,
        Credentials::OAuth(settings) => settings.get("sasl.oauthbearer.extensions"),
    };
    let pool_of_brokers =
        extensions.and_then(|pairs| pairs.split(',').find_map(|pair| pair.trim().strip_prefix("identityPoolId=")));
    let mut headers = Vec::new();
    for (property, header, default) in
        [(LOGICAL_CLUSTER, "target-sr-cluster", None), (IDENTITY_POOL, "confluent-identity-pool-id", pool_of_brokers)]
    {
        let Some(text) = value(given, property)?.or(default.map(str::to_owned)) else { continue };
        if !text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) {
            return Err(format!("property {property}: its value must be one line of ASCII characters"));
        }
        headers.push((header, text));
    }
    Ok(headers)
}

/// `URL` is the default source of Java's client.
fn credentials_by_source(given: &Given<'_>) -> Result<Option<Credentials>, String> {
    match value(given, BEARER_SOURCE)?.as_deref() {
        Some("OAUTHBEARER") => oauth_credentials(given, BTreeMap::new()).map(Some),
        Some(INHERIT) => oauth_credentials(given, settings_of_brokers(given)?).map(Some),
        None if value(given, CLIENT_SECRET)?.is_some() => oauth_credentials(given, BTreeMap::new()).map(Some),
        None | Some("STATIC_TOKEN" | "URL") => match value(given, BASIC_SOURCE)?.as_deref() {
            None | Some("USER_INFO" | "URL") => Ok(None),
            Some(_) => Err(format!("property {BASIC_SOURCE}: only USER_INFO is supported: set {USER_INFO}")),
        },
        Some(_) => Err(format!("property {BEARER_SOURCE}: must be one of STATIC_TOKEN, OAUTHBEARER, {INHERIT}")),
    }
}

/// `settings` has the defaults.
fn oauth_credentials(given: &Given<'_>, mut settings: BTreeMap<String, String>) -> Result<Credentials, String> {
    for (property, setting) in OAUTH_SETTINGS {
        match value(given, property)? {
            Some(url) if property == ISSUER_URL && !oauth::is_url(&url) => {
                return Err(format!("property {property}: must have the form https://HOST/PATH, without a password"));
            }
            Some(text) => {
                settings.insert(setting.to_owned(), text);
            }
            None if property == SCOPE || settings.contains_key(setting) => {}
            None => return Err(format!("property {property} is missing: OAuth needs it")),
        }
    }
    for key in oauth::TRUST {
        settings.extend(given.value(key)?.map(|text| (key.to_owned(), text)));
    }
    Ok(Credentials::OAuth(settings))
}

fn settings_of_brokers(given: &Given<'_>) -> Result<BTreeMap<String, String>, String> {
    let mut settings = given.translate(Role::Admin).map_err(|refusals| refusals.to_string())?.config;
    settings.retain(|name, _| oauth::SETTINGS.iter().any(|(setting, ..)| name == setting));
    Ok(settings)
}

fn value(given: &Given<'_>, name: &str) -> Result<Option<String>, String> {
    match given.value(&format!("{PREFIX}{name}"))? {
        None => given.value(name),
        prefixed => Ok(prefixed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::properties::registry::{RegistryConfig, URL};

    const OAUTH: [(&str, &str); 4] = [
        (BEARER_SOURCE, "OAUTHBEARER"),
        (ISSUER_URL, "https://id/token"),
        ("schema.registry.bearer.auth.client.id", "copier"),
        (CLIENT_SECRET, "canary"),
    ];

    fn read(pairs: &[(&str, &str)], changes: &[(&str, &str)]) -> Result<RegistryConfig, String> {
        RegistryConfig::read(&[(URL, "https://a")].iter().chain(pairs).chain(changes).copied().collect())
    }

    /// The values in the order of their names.
    fn oauth_values(config: RegistryConfig) -> Vec<String> {
        let Some(Credentials::OAuth(settings)) = config.credentials else { panic!("it has no OAuth") };
        settings.into_values().collect()
    }

    #[test]
    fn each_kind_of_token_gets_the_headers_of_confluent_cloud() {
        let cloud = [(LOGICAL_CLUSTER, "lsrc-1"), (IDENTITY_POOL, "pool-1")];
        let expected =
            [("target-sr-cluster", "lsrc-1".to_owned()), ("confluent-identity-pool-id", "pool-1".to_owned())];
        assert_eq!(read(&[(TOKEN, "t")], &cloud).unwrap().headers, expected);
        assert!(read(&[(USER_INFO, "u:p")], &cloud).unwrap().headers.is_empty());
        let config = read(&OAUTH, &cloud).unwrap();
        assert_eq!(config.headers, expected);
        assert_eq!(oauth_values(config), ["copier", "canary", "https://id/token"]);
    }

    #[test]
    fn the_login_of_the_brokers_can_be_inherited() {
        let login = format!("{} required clientId=a clientSecret=b scope=c extension_identityPoolId=p;", oauth::MODULE);
        let brokers = [
            ("bootstrap.servers", "b:1"),
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.oauthbearer.token.endpoint.url", "https://id"),
            ("sasl.jaas.config", login.as_str()),
        ];
        assert!(read(&brokers, &[]).unwrap().credentials.is_none());
        let config = read(&brokers, &[(BEARER_SOURCE, INHERIT), (SCOPE, "own")]).unwrap();
        assert_eq!(config.headers, [("confluent-identity-pool-id", "p".to_owned())]);
        assert_eq!(oauth_values(config), ["a", "b", "identityPoolId=p", "own", "https://id"]);
    }

    #[test]
    fn a_mistake_is_named_without_its_value() {
        for (key, text) in [
            (CLIENT_SECRET, ""),
            (ISSUER_URL, "https://u:canary@id"),
            (BEARER_SOURCE, "canary"),
            (LOGICAL_CLUSTER, "canary\nsecond line"),
        ] {
            let error = read(&OAUTH, &[(key, text)]).err().unwrap();
            assert!(error.contains(key) && !error.contains("canary"), "{error}");
        }
    }
}
