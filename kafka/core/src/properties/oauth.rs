//! SASL/OAUTHBEARER: where tokens come from. A client asks an identity provider with its own name and secret ("client
//! credentials"). The properties have other names in librdkafka, in Java before Kafka 4.1, and in Java since then.

use std::collections::BTreeMap;

use super::jaas::Login;
use super::{Given, Refusal, reference};

pub(super) const MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
/// Java's class for client credentials, which had two names.
const HANDLER: &str = "OAuthBearerLoginCallbackHandler";
/// The prefix of Java's options that a token brings along, such as `extension_logicalCluster`.
const EXTENSION: &str = "extension_";

/// The properties for the client: the name that it uses, other names, and the option in `sasl.jaas.config`.
pub(super) const SETTINGS: [(&str, &[&str], &str); 6] = [
    ("sasl.oauthbearer.token.endpoint.url", &[], ""),
    ("sasl.oauthbearer.client.id", &["sasl.oauthbearer.client.credentials.client.id"], "clientId"),
    ("sasl.oauthbearer.client.secret", &["sasl.oauthbearer.client.credentials.client.secret"], "clientSecret"),
    ("sasl.oauthbearer.scope", &[], "scope"),
    ("sasl.oauthbearer.extensions", &[], ""),
    ("sasl.oauthbearer.header.urlencode", &[], ""),
];
/// Other ways to get tokens.
const OTHER_WAYS: [&str; 4] = ["assertion", "grant.type", "metadata.authentication", "jwt.retriever"];
/// Certificates for the connection to the identity provider.
pub(super) const TRUST: [&str; 2] = ["https.ca.location", "https.ca.pem"];

/// Adds the settings for tokens. `login` is the content of `sasl.jaas.config`.
pub(super) fn translate(
    given: &Given<'_>,
    login: Option<Login>,
    config: &mut BTreeMap<String, String>,
    refusals: &mut Vec<Refusal>,
) {
    let options = login.map(|login| login.options).unwrap_or_default();
    let mut refuse = |key: &str, text: String| refusals.push(Refusal::new(key, text));
    for (key, others, option) in SETTINGS {
        let mut found = Vec::new();
        for key in [&[key], others].concat() {
            match given.value(key) {
                Ok(value) => found.extend(value),
                Err(text) => refuse(key, text),
            }
        }
        if let Some(value) = options.get(option) {
            match given.follow("sasl.jaas.config", value) {
                Ok(value) => found.push(value),
                Err(text) => refuse("sasl.jaas.config", text),
            }
        }
        found.dedup();
        match found.as_slice() {
            [] => {}
            [value] => drop(config.insert(key.to_owned(), value.clone())),
            _ => refuse(key, format!("property {key} is set twice, with different values: keep one of them")),
        }
    }
    let mut extensions = Vec::new();
    for (name, value) in options.iter().filter_map(|(name, value)| Some((name.strip_prefix(EXTENSION)?, value))) {
        match given.follow("sasl.jaas.config", value) {
            Ok(value) if value.contains(',') => {
                refuse("sasl.jaas.config", format!("property sasl.jaas.config: {EXTENSION}{name} contains a comma"));
            }
            Ok(value) => extensions.push(format!("{name}={value}")),
            Err(text) => refuse("sasl.jaas.config", text),
        }
    }
    if !extensions.is_empty() && config.insert("sasl.oauthbearer.extensions".to_owned(), extensions.join(",")).is_some()
    {
        let text = "property sasl.oauthbearer.extensions and the options extension_… in sasl.jaas.config contradict each other";
        refuse("sasl.oauthbearer.extensions", format!("{text}: keep one of them"));
    }
    if let Some(url) = config.get("sasl.oauthbearer.token.endpoint.url").filter(|url| !is_url(url)) {
        // It may contain a password.
        let form =
            if url.contains('@') { "must not contain a password" } else { "must have the form https://HOST/PATH" };
        let key = "sasl.oauthbearer.token.endpoint.url";
        refuse(key, format!("property {key}: {form}"));
    }
    let is_other = |key: &&String| {
        key.strip_prefix("sasl.oauthbearer.").is_some_and(|key| OTHER_WAYS.iter().any(|way| key.starts_with(way)))
    };
    for key in given.properties.0.keys().filter(is_other) {
        if given.raw(key) != Some("client_credentials") {
            refuse(key, format!("property {key}: only tokens for a client id and a secret are supported: remove it"));
        }
    }
    for key in TRUST {
        match given.value(key) {
            Ok(value) => config.extend(value.map(|value| (key.to_owned(), value))),
            Err(text) => refuse(key, text),
        }
    }
    for (key, option) in [
        ("sasl.oauthbearer.token.endpoint.url", ""),
        ("sasl.oauthbearer.client.id", "clientId"),
        ("sasl.oauthbearer.client.secret", "clientSecret"),
    ] {
        if !config.contains_key(key) {
            let or =
                if option.is_empty() { String::new() } else { format!(", or the option {option} in sasl.jaas.config") };
            refuse(key, format!("property {key} is missing: OAUTHBEARER needs it{or}"));
        }
    }
    if let Ok(Some(handler)) = given.value("sasl.login.callback.handler.class")
        && !handler.ends_with(HANDLER)
    {
        let text =
            format!("Java classes cannot run here; only tokens for client credentials are supported, as of {HANDLER}");
        refuse("sasl.login.callback.handler.class", format!("property sasl.login.callback.handler.class: {text}"));
    }
    if let Ok(Some(method)) = given.value("sasl.oauthbearer.method")
        && !method.eq_ignore_ascii_case("oidc")
    {
        refuse("sasl.oauthbearer.method", "property sasl.oauthbearer.method: only oidc is supported".to_owned());
    }
}

/// Whether the text is an address without a password, or a reference that was not followed.
pub(super) fn is_url(text: &str) -> bool {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let host = rest.map(|rest| rest.split(['/', '?']).next().unwrap_or_default());
    reference::is_reference(text) || host.is_some_and(|host| !host.is_empty() && !host.contains(['@', ' ']))
}
