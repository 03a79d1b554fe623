//! Amazon MSK with IAM. Clients of Java use the mechanism `AWS_MSK_IAM`, or `OAUTHBEARER` with Amazon's class. MSK
//! accepts tokens from both, so both become `OAUTHBEARER` here.

use std::collections::BTreeMap;

use super::jaas::Login;
use super::{Given, Refusal};

/// Java's name of the mechanism.
pub(super) const MECHANISM: &str = "AWS_MSK_IAM";
pub(super) const MODULE: &str = "software.amazon.msk.auth.iam.IAMLoginModule";
/// The prefix of Amazon's classes.
const CLASSES: &str = "software.amazon.msk.auth.iam.";
const PREFIX: &str = "sasl.oauthbearer.aws.";

/// The options of `sasl.jaas.config`, and the settings that they become.
const OPTIONS: [(&str, &str); 5] = [
    ("awsProfileName", "profile"),
    ("awsRoleArn", "role"),
    ("awsRoleSessionName", "session"),
    ("awsRoleExternalId", "external.id"),
    ("awsStsRegion", "sts.region"),
];
/// Options without effect.
const IGNORED: [&str; 3] = ["awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs"];

/// Whether the property with Java's class for tokens names Amazon's.
pub(super) fn is_chosen(given: &Given<'_>) -> bool {
    given
        .value("sasl.login.callback.handler.class")
        .is_ok_and(|class| class.is_some_and(|class| class.starts_with(CLASSES)))
}

/// Adds the settings for tokens. `login` is the content of `sasl.jaas.config`.
pub(super) fn translate(
    given: &Given<'_>,
    login: Option<Login>,
    config: &mut BTreeMap<String, String>,
    refusals: &mut Vec<Refusal>,
) {
    let mut refuse = |key: &str, text: String| refusals.push(Refusal::new(key, format!("property {key}: {text}")));
    for key in super::sasl::HANDLERS {
        if given.raw(key).is_some_and(|class| !class.trim().starts_with(CLASSES)) {
            refuse(key, format!("it must be a class of {CLASSES}* for {MECHANISM}: remove it"));
        }
    }
    config.insert(format!("{PREFIX}region"), region(&given.bootstrap()).unwrap_or_default().to_owned());
    let options = login.map(|login| login.options).unwrap_or_default();
    for (name, value) in &options {
        let known = OPTIONS.iter().find(|(option, _)| option == name);
        match (known, given.follow("sasl.jaas.config", value)) {
            (Some((_, setting)), Ok(value)) => drop(config.insert(format!("{PREFIX}{setting}"), value)),
            (Some(_), Err(text)) => refusals.push(Refusal::new("sasl.jaas.config", text)),
            (None, _) if IGNORED.contains(&name.as_str()) => {}
            (None, _) => {
                let text = format!("the option {name} is not supported: use a profile or a role of AWS");
                refusals.push(Refusal::new("sasl.jaas.config", format!("property sasl.jaas.config: {text}")));
            }
        }
    }
    if options.contains_key("awsRoleSessionName") && !options.contains_key("awsRoleArn") {
        let text = "property sasl.jaas.config: the option awsRoleSessionName needs awsRoleArn";
        refusals.push(Refusal::new("sasl.jaas.config", text));
    }
}

/// The region in the address of a broker such as `b-1.main.abc.c2.kafka.eu-west-1.amazonaws.com:9098`.
fn region(bootstrap: &str) -> Option<&str> {
    let hosts = bootstrap.split(',').filter_map(|address| address.rsplit_once(':').map(|(host, _)| host));
    let mut regions = hosts.filter_map(|host| {
        let (name, rest) = host.trim().rsplit_once(".amazonaws.com")?;
        matches!(rest, "" | ".cn").then(|| name.rsplit('.').next())?
    });
    regions.next()
}

#[cfg(test)]
mod tests {
    use super::region;

    #[test]
    fn the_address_of_a_broker_contains_the_region() {
        assert_eq!(region("b-1.m.abc.c2.kafka.eu-west-1.amazonaws.com:9098"), Some("eu-west-1"));
        assert_eq!(region("boot-x.c1.kafka-serverless.us-east-1.amazonaws.com:9098,x:1"), Some("us-east-1"));
        assert_eq!(region("b-1.m.abc.c2.kafka.cn-north-1.amazonaws.com.cn:9098"), Some("cn-north-1"));
        assert_eq!(region("kafka.internal:9098"), None);
        assert_eq!(region(""), None);
    }
}
