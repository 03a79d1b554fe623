//! SASL/GSSAPI: the principal, and its keytab or ticket cache. Java has them in the options of `Krb5LoginModule`, and
//! librdkafka in properties.

use std::collections::BTreeMap;

use super::jaas::Login;
use super::{Given, Refusal, Translated, reference};

pub const MECHANISM: &str = "GSSAPI";
pub(super) const MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule";

pub const PRINCIPAL: &str = "sasl.kerberos.principal";
pub const KEYTAB: &str = "sasl.kerberos.keytab";
pub const SERVICE_NAME: &str = "sasl.kerberos.service.name";
pub const DOMAIN_NAME: &str = "sasl.kerberos.domain.name";
/// The setting for the option `ticketCache`. It is no property.
pub const TICKET_CACHE: &str = "sasl.kerberos.ticket.cache";
/// None of these contains a secret.
pub(super) const PROPERTIES: [&str; 4] = [PRINCIPAL, KEYTAB, SERVICE_NAME, DOMAIN_NAME];

const JAAS: &str = "sasl.jaas.config";
/// Options that only concern Java's own login process.
const IGNORED_OPTIONS: [&str; 10] = [
    "clearPass",
    "client",
    "debug",
    "doNotPrompt",
    "isInitiator",
    "refreshKrb5Config",
    "storeKey",
    "storePass",
    "tryFirstPass",
    "useFirstPass",
];
/// The second is no option of Java, but many examples have it.
const RENEWAL_OPTIONS: [&str; 2] = ["renewTGT", "renewTicket"];

/// Whether properties without `sasl.mechanism` can mean its default, GSSAPI. Otherwise it was forgotten.
pub(super) fn is_implied(given: &Given<'_>) -> Result<bool, String> {
    Ok(match given.value(JAAS)? {
        Some(login) => login.contains("Krb5LoginModule") || reference::is_whole(&login),
        None => given.raw("sasl.username").is_none() && PROPERTIES.iter().any(|key| given.raw(key).is_some()),
    })
}

/// Notes the properties of Kerberos as ignored, for another mechanism.
pub(super) fn ignore(given: &Given<'_>, translated: &mut Translated) {
    for key in PROPERTIES.into_iter().filter(|key| given.raw(key).is_some()) {
        translated.ignored.insert(key.to_owned(), "only Kerberos (GSSAPI) uses it");
    }
}

/// Adds the settings of Kerberos. `login` is the content of `sasl.jaas.config`.
pub(super) fn translate(given: &Given<'_>, login: Option<Login>, translated: &mut Translated) -> Result<(), Refusal> {
    if let Some(key) = super::sasl::HANDLERS.into_iter().find(|key| given.raw(key).is_some()) {
        return Err(refusal(key, "Java classes cannot run here: remove it"));
    }
    if given.raw("sasl.password").is_some() {
        return Err(refusal("sasl.password", "GSSAPI takes no password: remove it, and name a keytab"));
    }
    let mut settings = match login {
        Some(login) => read_options(given, &login, &mut translated.notes)?,
        None => BTreeMap::new(),
    };
    for key in PROPERTIES {
        let Some(value) = given.value(key).map_err(|text| Refusal::new(key, text))? else { continue };
        let contradicts =
            |option: &String| *option != value && !reference::is_reference(option) && !reference::is_reference(&value);
        if settings.get(key).is_some_and(contradicts) {
            return Err(refusal(key, "sasl.jaas.config has another value for it: keep one of them"));
        }
        settings.insert(key, value);
    }
    if settings.contains_key(KEYTAB) && !settings.contains_key(PRINCIPAL) {
        let text = format!("property {PRINCIPAL} is missing: a keytab needs it, or the option principal in {JAAS}");
        return Err(Refusal::new(PRINCIPAL, text));
    }
    if settings.get(SERVICE_NAME).is_some_and(|name| name.contains(['/', '@']) && !reference::is_reference(name)) {
        return Err(refusal(SERVICE_NAME, "give only the first part of the brokers' principal, such as kafka"));
    }
    for (key, value) in &settings {
        let value = if [KEYTAB, TICKET_CACHE].contains(key) { path(value) } else { value };
        translated.config.insert((*key).to_owned(), value.to_owned());
    }
    Ok(())
}

/// The settings that the options of the login module stand for.
fn read_options(
    given: &Given<'_>,
    login: &Login,
    notes: &mut Vec<String>,
) -> Result<BTreeMap<&'static str, String>, Refusal> {
    let is_on = |name: &str| login.options.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let mut settings = BTreeMap::new();
    for (name, value) in &login.options {
        let key = match name.as_str() {
            "principal" => PRINCIPAL,
            "serviceName" => SERVICE_NAME,
            "keyTab" if is_on("useKeyTab") => KEYTAB,
            "ticketCache" => TICKET_CACHE,
            "keyTab" | "useKeyTab" | "useTicketCache" => continue,
            name if IGNORED_OPTIONS.contains(&name) || RENEWAL_OPTIONS.contains(&name) => continue,
            _ => {
                let known = "principal, useKeyTab, keyTab, useTicketCache, ticketCache or serviceName";
                return Err(refusal(JAAS, &format!("the option {name} is unknown: remove it, or use {known}")));
            }
        };
        settings.insert(key, given.follow(JAAS, value).map_err(|text| Refusal::new(JAAS, text))?);
    }
    if settings.contains_key(KEYTAB) || given.raw(KEYTAB).is_some() {
        return Ok(settings);
    }
    if !is_on("useTicketCache") {
        return Err(refusal(JAAS, "set useKeyTab=true and keyTab=\"PATH\", or useTicketCache=true"));
    }
    if RENEWAL_OPTIONS.into_iter().any(is_on) {
        notes.push(format!("property {JAAS}: a ticket cache is not renewed here: run kinit in time, or use a keytab"));
    }
    Ok(settings)
}

/// A path without the prefixes that Java accepts.
fn path(value: &str) -> &str {
    ["FILE:", "file://", "file:"].into_iter().find_map(|prefix| value.strip_prefix(prefix)).unwrap_or(value)
}

fn refusal(key: &str, why: &str) -> Refusal {
    Refusal::new(key, format!("property {key}: {why}"))
}

#[cfg(test)]
mod tests {
    use common::config::ClientProperties;

    use super::*;
    use crate::properties::{Role, check_for_table, uses_kerberos};

    fn properties(options: &str, more: &[(&str, &str)]) -> ClientProperties {
        let login = if options.is_empty() { String::new() } else { format!("{MODULE} required {options};") };
        let basics = [("bootstrap.servers", "b:1"), ("security.protocol", "SASL_PLAINTEXT"), (JAAS, &login)];
        basics.iter().chain(more).copied().collect()
    }

    /// The settings of Kerberos in one line, or the refusals.
    fn translated(options: &str, more: &[(&str, &str)]) -> Result<String, String> {
        let given = Given { properties: &properties(options, more), follows: true };
        let config = given.translate(Role::Admin).map_err(|refusals| refusals.to_string())?.config;
        assert_eq!(config["sasl.mechanisms"], MECHANISM);
        let setting = |(key, value): (String, String)| Some(format!("{}={value}", key.strip_prefix("sasl.kerberos.")?));
        Ok(config.into_iter().filter_map(setting).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn the_forms_of_java_and_librdkafka_give_the_same_settings() {
        let java = translated("useKeyTab=true storeKey=true keyTab=\"file:/k\" principal=\"a@R\" serviceName=s", &[]);
        assert_eq!(java.as_deref(), Ok("keytab=/k principal=a@R service.name=s"));
        assert_eq!(translated("", &[(KEYTAB, "/k"), (PRINCIPAL, "a@R"), (SERVICE_NAME, "s")]), java);
    }

    #[test]
    fn a_keytab_that_is_turned_off_is_not_used() {
        let options = "useKeyTab=false keyTab=\"/k\" useTicketCache=true ticketCache=\"FILE:/c\" renewTGT=true";
        assert_eq!(translated(options, &[]).unwrap(), "ticket.cache=/c");
        assert!(check_for_table(&properties(options, &[])).unwrap().concat().contains("is not renewed"));
    }

    #[test]
    fn references_are_not_compared_before_they_are_followed() {
        let properties = properties("useTicketCache=true serviceName=kafka", &[(SERVICE_NAME, "${file:/name}")]);
        assert_eq!(check_for_table(&properties), Ok(vec![]));
    }

    #[test]
    fn kerberos_is_the_default_mechanism_of_a_protocol_with_sasl() {
        assert!(uses_kerberos(&properties("useTicketCache=true", &[])));
        assert!(!uses_kerberos(&properties("useTicketCache=true", &[("security.protocol", "SSL")])));
        assert!(!uses_kerberos(&properties("", &[("sasl.mechanism", "PLAIN"), (SERVICE_NAME, "kafka")])));
    }

    #[test]
    fn an_incomplete_or_contradictory_login_is_refused() {
        for (options, more, part) in [
            ("keyTab=k principal=a", None, "set useKeyTab=true"),
            ("useKeyTab=true keytab=k principal=a", None, "the option keytab is unknown"),
            ("useKeyTab=true keyTab=k", None, "sasl.kerberos.principal is missing"),
            ("useTicketCache=true serviceName=a", Some((SERVICE_NAME, "b")), "keep one of them"),
            ("useTicketCache=true", Some((SERVICE_NAME, "kafka/host@R")), "only the first part"),
            ("useTicketCache=true", Some(("sasl.login.class", "a.B")), "Java classes"),
            ("", None, "sasl.mechanism is missing"),
        ] {
            let error = translated(options, more.as_slice()).unwrap_err();
            assert!(error.contains(part), "{options}: {error}");
        }
    }
}
