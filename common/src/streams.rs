//! The names that Kafka Streams gives to the internal topics of an application. Its consumer group has the application's id.

/// State stores, repartitioning, and the two topics of a foreign-key join.
const SUFFIXES: [&str; 4] =
    ["-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];

/// A topic of the application `a-b` also passes for one of `a`.
pub fn is_internal_topic(application_id: &str, topic: &str) -> bool {
    let Some(name) = topic.strip_prefix(application_id).and_then(|rest| rest.strip_prefix('-')) else { return false };
    let is_of_unnamed_join = name.starts_with("KTABLE-FK-JOIN-SUBSCRIPTION-") && name.ends_with("-topic");
    is_of_unnamed_join || SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// The group that owns an internal topic. Of the groups `a` and `a-b`, the second owns `a-b-sum-changelog`.
pub fn owner(topic: &str, is_group: impl Fn(&str) -> bool) -> Option<&str> {
    application_ids(topic).rfind(|id| is_group(id))
}

/// The ids that the application can have which purges this topic after reading it. None for other kinds of topics.
pub fn purging_applications(topic: &str) -> impl Iterator<Item = &str> {
    application_ids(topic).filter(|_| !topic.ends_with("-changelog"))
}

fn application_ids(topic: &str) -> impl DoubleEndedIterator<Item = &str> {
    let prefixes = topic.match_indices('-').map(|(end, _)| &topic[..end]);
    prefixes.filter(|id| !id.is_empty() && is_internal_topic(id, topic))
}

/// Whether Kafka Streams purges a topic with such a name.
pub fn is_purged(topic: &str) -> bool {
    purging_applications(topic).next().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_with_the_longest_id_owns_a_topic() {
        for (topic, expected) in [("a-b-sum-changelog", Some("a-b")), ("a-b-changelog", Some("a")), ("a-totals", None)]
        {
            assert_eq!(owner(topic, |_| true), expected, "{topic}");
        }
        assert_eq!(owner("a-b-sum-changelog", |id| id == "a"), Some("a"));
    }

    #[test]
    fn all_internal_topics_but_changelogs_are_purged() {
        assert_eq!(Vec::from_iter(purging_applications("my-app-sum-repartition")), ["my", "my-app"]);
        assert!(is_purged("app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-07-topic"));
        assert!(!["app-sum-changelog", "app-repartition", "app-sum-topic"].into_iter().any(is_purged));
    }

    #[test]
    fn internal_topics_begin_with_the_application_id() {
        for topic in
            ["app-sum-changelog", "app-by-region-repartition", "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-07-topic"]
        {
            assert!(is_internal_topic("app", topic), "{topic}");
        }
        for topic in ["app-totals", "app-changelog", "apple-sum-changelog", "app"] {
            assert!(!is_internal_topic("app", topic), "{topic}");
        }
    }
}
