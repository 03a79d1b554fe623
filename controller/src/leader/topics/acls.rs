//! Gives target topics the ACLs of their source topics. Never removes one: nothing tells whether an operator of the target added it.

use std::collections::BTreeSet;
use std::time::Duration;

use common::ids::{RouteName, TopicName};
use kafka::admin::{ClusterAdmin, TopicAcl};
use kafka::error::Error;
use tokio::time::Instant;

use super::look::Look;
use crate::state::{EventKind, NewEvent};

const LOOK_EVERY: Duration = Duration::from_secs(10);
/// How many ACLs one look adds. Kafka's controller accepts 10,000 changes at a time.
const ADDED_MAX: usize = 1_000;

/// A source topic and its target topic.
type Pair<'a> = (&'a TopicName, &'a TopicName);

#[derive(Debug, Default)]
pub(super) struct Acls {
    looked: Option<Instant>,
    has_failed: bool,
}

impl Acls {
    /// Adds the missing ACLs if that is due. A lasting failure is reported once.
    pub fn look(
        &mut self,
        route: &RouteName,
        source: &dyn ClusterAdmin,
        target: &dyn ClusterAdmin,
        topics: Vec<Pair<'_>>,
        look: &mut Look,
    ) {
        if topics.is_empty() || self.looked.is_some_and(|looked| looked.elapsed() < LOOK_EVERY) {
            return;
        }
        let outcome = copy(source, target, &topics);
        self.looked = Some(Instant::now());
        let had_failed = std::mem::replace(&mut self.has_failed, outcome.is_err());
        let event = |text: String| NewEvent::new(EventKind::Topic, text).on_route(route);
        match outcome {
            Ok(0) => {}
            Ok(count) => look.events.push(event(format!("{count} ACLs of topics were added at the target"))),
            Err(_) if had_failed => {}
            Err(error) => look.warnings.push(event(format!(
                "ACLs are not copied: {error}; both clusters need an authorizer, and the fleet needs Describe on the source \
                 cluster and Alter on the target cluster"
            ))),
        }
    }
}

fn copy(source: &dyn ClusterAdmin, target: &dyn ClusterAdmin, topics: &[Pair<'_>]) -> Result<usize, Error> {
    let wanted = wanted(&source.topic_acls()?, topics);
    let existing: BTreeSet<TopicAcl> = target.topic_acls()?.into_iter().collect();
    let mut missing: Vec<TopicAcl> = wanted.difference(&existing).cloned().collect();
    // Denials first, so that nobody has more rights in between.
    missing.sort_by_key(|acl| acl.allows);
    missing.truncate(ADDED_MAX);
    if !missing.is_empty() {
        target.add_topic_acls(&missing)?;
    }
    Ok(missing.len())
}

/// The ACLs that the target topics need. A prefix stays one if the target name ends with the source name. Other prefixes, and `*`,
/// become ACLs of single topics.
fn wanted(acls: &[TopicAcl], topics: &[Pair<'_>]) -> BTreeSet<TopicAcl> {
    let at_target = |acl: &TopicAcl, source: &str, target: &str| {
        let applies = if acl.is_prefix { source.starts_with(&acl.name) } else { acl.name == source || acl.name == "*" };
        applies.then(|| match target.strip_suffix(source).filter(|_| acl.is_prefix) {
            Some(start) => TopicAcl { name: format!("{start}{}", acl.name), ..acl.clone() },
            None => TopicAcl { name: target.to_owned(), is_prefix: false, ..acl.clone() },
        })
    };
    let all = acls.iter().flat_map(|acl| topics.iter().map(move |topic| (acl, topic)));
    all.filter_map(|(acl, (source, target))| at_target(acl, source.as_str(), target.as_str())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acls_follow_the_names_of_copied_topics() {
        let acl = |(name, is_prefix): (&str, bool)| {
            let (principal, host) = ("User:a".to_owned(), "*".to_owned());
            TopicAcl { name: name.to_owned(), is_prefix, principal, host, operation: 3, allows: true }
        };
        for (given, target, expected) in [
            (("orders", false), "west.orders", Some(("west.orders", false))),
            (("ord", true), "orders", Some(("ord", true))),
            (("ord", true), "west.orders", Some(("west.ord", true))),
            (("ord", true), "orders.dr", Some(("orders.dr", false))),
            (("*", false), "orders", Some(("orders", false))),
            (("ord", false), "orders", None),
            (("pay", true), "orders", None),
        ] {
            let [source, target] = ["orders", target].map(|name| TopicName::new(name).unwrap());
            assert_eq!(wanted(&[acl(given)], &[(&source, &target)]), expected.map(acl).into_iter().collect());
        }
    }
}
