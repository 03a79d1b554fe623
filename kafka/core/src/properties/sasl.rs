//! SASL: the mechanism, the user name and the password.

use std::collections::BTreeMap;

use super::{Given, Refusal, Translated, jaas, kerberos, msk, oauth, reference, written};

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

/// Java classes for other SASL mechanisms.
pub(super) const HANDLERS: [&str; 3] =
    ["sasl.login.class", "sasl.login.callback.handler.class", "sasl.client.callback.handler.class"];

/// Adds mechanism, user name and password.
pub(super) fn translate(given: &Given<'_>, translated: &mut Translated, refusals: &mut Vec<Refusal>) {
    let (mechanism, module) = match mechanism(given) {
        Ok(Some(found)) => found,
        // The mechanism is a reference that was not followed, so the other properties cannot be checked.
        Ok(None) => return,
        // The other properties belong to this mechanism. One error is enough.
        Err(text) => return refusals.push(Refusal::new("sasl.mechanism", text)),
    };
    if module == kerberos::MODULE {
        let login = given.raw("sasl.jaas.config").map(|text| parse(given, text, module, &mechanism)).transpose();
        translated.config.insert("sasl.mechanisms".to_owned(), mechanism);
        match login {
            // The login is a reference that was not followed.
            Ok(Some(None)) => {}
            Ok(login) => refusals.extend(kerberos::translate(given, login.flatten(), translated).err()),
            Err(text) => refusals.push(Refusal::new("sasl.jaas.config", text)),
        }
        return;
    }
    kerberos::ignore(given, translated);
    let config = &mut translated.config;
    if module == oauth::MODULE || module == msk::MODULE {
        let login = given.raw("sasl.jaas.config").map(|text| parse(given, text, module, &mechanism)).transpose();
        config.insert("sasl.mechanisms".to_owned(), "OAUTHBEARER".to_owned());
        return match login {
            // The login is a reference that was not followed.
            Ok(Some(None)) => {}
            Ok(login) if module == msk::MODULE || msk::is_chosen(given) => {
                msk::translate(given, login.flatten(), config, refusals);
            }
            Ok(login) => oauth::translate(given, login.flatten(), config, refusals),
            Err(text) => refusals.push(Refusal::new("sasl.jaas.config", text)),
        };
    }
    for key in HANDLERS.into_iter().filter(|key| given.raw(key).is_some()) {
        let text =
            format!("property {key}: Java classes cannot run here: remove it, and set a user name and a password");
        refusals.push(Refusal::new(key, text));
    }
    if let Some(text) = given.raw("sasl.jaas.config") {
        if let Err(text) = login(given, text, module, &mechanism, config) {
            refusals.push(Refusal::new("sasl.jaas.config", text));
        }
        for key in ["sasl.username", "sasl.password"].into_iter().filter(|key| given.raw(key).is_some()) {
            let text = format!("properties sasl.jaas.config and {key} contradict each other: keep one of them");
            refusals.push(Refusal::new(key, text));
        }
    } else {
        for key in ["sasl.username", "sasl.password"] {
            let missing = || format!("property {key} is missing: {mechanism} needs a user name and a password");
            match given.value(key).and_then(|value| value.ok_or_else(missing)) {
                Ok(value) => drop(config.insert(key.to_owned(), value)),
                Err(text) => refusals.push(Refusal::new(key, text)),
            }
        }
    }
    config.insert("sasl.mechanisms".to_owned(), mechanism);
}

/// The mechanism and its login module; `None` if it is a reference that was not followed.
pub(super) fn mechanism(given: &Given<'_>) -> Result<Option<(String, &'static str)>, String> {
    let mechanism = match (given.value("sasl.mechanism")?, given.value("sasl.mechanisms")?) {
        (Some(java), Some(own)) if java != own => {
            return Err("properties sasl.mechanism and sasl.mechanisms differ: keep one of them".to_owned());
        }
        (Some(one), _) | (None, Some(one)) => one.to_uppercase(),
        (None, None) if kerberos::is_implied(given)? => kerberos::MECHANISM.to_owned(),
        (None, None) => {
            let default = "the default, GSSAPI, needs a Kerberos login";
            return Err(format!("property sasl.mechanism is missing: {default}; set it, for example to SCRAM-SHA-512"));
        }
    };
    match mechanism.as_str() {
        "PLAIN" => Ok(Some((mechanism, PLAIN_MODULE))),
        "OAUTHBEARER" => Ok(Some((mechanism, oauth::MODULE))),
        kerberos::MECHANISM => Ok(Some((mechanism, kerberos::MODULE))),
        msk::MECHANISM => Ok(Some((mechanism, msk::MODULE))),
        "SCRAM-SHA-256" | "SCRAM-SHA-512" => Ok(Some((mechanism, SCRAM_MODULE))),
        _ if reference::is_reference(&mechanism) => Ok(None),
        _ => {
            let supported = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, GSSAPI, OAUTHBEARER and AWS_MSK_IAM are";
            Err(format!("property sasl.mechanism: it is not supported, {supported}: set one of them"))
        }
    }
}

/// Reads user name and password from Java's login configuration.
fn login(
    given: &Given<'_>,
    text: &str,
    module: &str,
    mechanism: &str,
    config: &mut BTreeMap<String, String>,
) -> Result<(), String> {
    let Some(login) = parse(given, text, module, mechanism)? else { return Ok(()) };
    if login.options.get("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(wrong("delegation tokens (tokenauth) are not supported: use a name and a password"));
    }
    let missing: Vec<&str> =
        ["username", "password"].into_iter().filter(|option| !login.options.contains_key(*option)).collect();
    if !missing.is_empty() {
        return Err(wrong(&format!("the option {} is missing", missing.join(" and "))));
    }
    for option in ["username", "password"] {
        let value = given.follow("sasl.jaas.config", &login.options[option])?;
        config.insert(format!("sasl.{option}"), value);
    }
    Ok(())
}

fn wrong(why: &str) -> String {
    format!("property sasl.jaas.config: {why}")
}

/// Reads Java's login configuration. `None` if it is a reference that was not followed: then it is checked where it is
/// used.
fn parse(given: &Given<'_>, text: &str, module: &str, mechanism: &str) -> Result<Option<jaas::Login>, String> {
    let followed;
    let text = if reference::is_whole(text) {
        followed = given.follow("sasl.jaas.config", text)?;
        if reference::is_whole(&followed) {
            return Ok(None);
        }
        &followed
    } else {
        text
    };
    let login = jaas::parse(written::value("sasl.jaas.config", text)).map_err(wrong)?;
    if login.module != module {
        // A text that does not look like a class may be a misplaced secret, so it is not shown.
        let is_class = login.module.ends_with("LoginModule") && !login.module.contains(char::is_whitespace);
        let named = if is_class { login.module.as_str() } else { "what is given" };
        return Err(wrong(&format!("{named} is not the login module of {mechanism}, which is {module}")));
    }
    Ok(Some(login))
}
